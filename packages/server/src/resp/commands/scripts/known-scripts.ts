/**
 * The Lua scripts that kvorum supports. There is no interpreter: each known script maps to conditional writes. Scripts
 * of lock libraries are recognized by their SHA1, and similar hand-written scripts by their normalized text (`formOf`).
 */
import { createHash } from "node:crypto";
import type { SentScripts } from "../../session/sent-scripts.ts";
import {
  EXTEND,
  OBTAIN,
  RELEASE,
  RELEASE_OR_ABSENT,
  RENEW_OR_ACQUIRE,
  TIME_LEFT,
  acquiring,
  releasing,
  renewing,
  type LockOperation,
} from "./lock-operations.ts";
import { formOf } from "./script-form.ts";

const RENEW = renewing("px", "pexpire");
const REPLACE = renewing("px", "set");
const ACQUIRE = acquiring((call, held) => call.integer(held ? 1 : 0));
const ACQUIRE_OK = acquiring((call, held) => call.ok(held));

/** Scripts of lock libraries by SHA1. Libraries try `EVALSHA` first, and some never send the text. */
const BY_DIGEST: ReadonlyMap<string, LockOperation> = new Map([
  // redis-py 4 to 8: release, extend, reacquire
  ["c3f8721cbb97f72bc19e972846bd7aaf91901658", RELEASE],
  ["a4e8783852e6b949f9ef3a97212805108459a890", EXTEND],
  ["1cac51482acf5858da00f6d685d68f886cd6b6b2", RENEW],
  // node-redlock 3. bsm/redislock uses the same release and renew scripts.
  ["862f31bf38e9b63ce28d6e9e5143551bb34ef981", ACQUIRE_OK],
  ["cf0e94b2e9ffc7e04395cf88f7583fc309985910", RELEASE],
  ["a7aba3bc5d6e99b3003da8b9d80a63b9f4092ecf", RENEW],
  // node-redlock 4
  ["e5a322e2634ef59a516e8ea150cb085afafee684", ACQUIRE],
  ["0f0f23b9048b36752b5be114f357ba083449f908", RELEASE],
  ["ce46f80993d5dac20dd066eb301a4e37994bdbed", REPLACE],
  // node-redlock 5
  ["96da70f7716f27d278a5218544df37fd8b0a5e4c", ACQUIRE],
  ["e4612211c9f8f51c257e26e056b0a654b3187242", RELEASE],
  ["aed6f382e410db8ba7926d4e5e9aab410bf2a78a", REPLACE],
  // bsm/redislock 0.9
  ["80a1b5f2cfccec3b7119ba7721d2127682b691a7", OBTAIN],
  ["6484da7d58920897fdc22b7f9afd1a3d47524ea8", TIME_LEFT],
  // go-redsync 4
  ["e950836ed1e694540c503ef9972b8de518044d3b", RELEASE_OR_ABSENT],
  ["d75bb8b5bd13532ddedd17762e772346e39b321e", RENEW],
  ["b6b55c439e02c6f52ffb8be7ec8c0d0ac816ea79", RENEW_OR_ACQUIRE],
]);

const GET = 'redis.call("get", KEYS[1])';
const HEADS = [`if ${GET} == ARGV[1] then`, `local held = ${GET} if held == ARGV[1] then`];
const TAILS = ["else return 0 end", "end return 0"];
const ACTIONS: readonly (readonly [action: string, operation: LockOperation])[] = [
  ['redis.call("del", KEYS[1])', RELEASE],
  ['redis.call("unlink", KEYS[1])', releasing(0, "unlink")],
  ['redis.call("pexpire", KEYS[1], ARGV[2])', RENEW],
  ['redis.call("expire", KEYS[1], ARGV[2])', renewing("ex", "expire")],
];

/** Hand-written lock scripts by normalized text: if the key's value is `ARGV[1]`, delete the key or set a new TTL. */
const BY_FORM: ReadonlyMap<string, LockOperation> = new Map(
  HEADS.flatMap((head) =>
    TAILS.flatMap((tail) =>
      ACTIONS.flatMap(([action, operation]) =>
        [`return ${action}`, `${action} return 1`].map(
          (body) => [formOf(`${head} ${body} ${tail}`), operation] as const,
        ),
      ),
    ),
  ),
);

/** The SHA1 of a script, as `SCRIPT LOAD` returns it. */
export function digestOf(text: string): string {
  return createHash("sha1").update(text, "latin1").digest("hex");
}

/** Looks up a script by SHA1, among library scripts and scripts that clients have sent. Null if it is unknown. */
export function scriptNamed(digest: string, sent: SentScripts): LockOperation | null {
  const name = digest.toLowerCase();
  return BY_DIGEST.get(name) ?? BY_FORM.get(sent.formOf(name)) ?? null;
}

/**
 * Looks up a script by its text; null if it is unsupported. A supported script is remembered, so that `EVALSHA` finds
 * it from now on.
 */
export function scriptOf(text: string, sent: SentScripts): LockOperation | null {
  const digest = digestOf(text);
  const named = scriptNamed(digest, sent);
  if (named !== null) return named;
  const form = formOf(text);
  const found = BY_FORM.get(form) ?? null;
  if (found !== null) sent.remember(digest, form);
  return found;
}
