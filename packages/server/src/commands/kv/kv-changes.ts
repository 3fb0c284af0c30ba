/**
 * KV.INCR and KV.FIELDS, with which HTTP and the TypeScript client change counters and hashes. A transaction
 * is not sufficient: it takes no timeout, and continues after an error, so a failed increment would still
 * give a key of another type an expiry.
 */
import type { Bytes } from "@kvorum/core";
import type { Program } from "../../programs/program.ts";
import { argument, latin1 } from "../../protocol/arguments.ts";
import { isWord } from "../../protocol/command-table.ts";
import type { ReplyValue } from "../../protocol/reply-writer.ts";
import { type Command, command } from "../session/command.ts";
import { fillProgram, repliesOf } from "../session/conditional-call.ts";
import type { ReplySlot } from "../session/reply-slot.ts";
import type { Session } from "../session/session.ts";
import { type KvOption, parseKvOptions } from "./kv-options.ts";

const OPTIONS: readonly KvOption[] = ["w", "ttl", "timeout"];

const shared = {
  firstKey: 1,
  lastKey: 1,
  step: 1,
  group: "kvorum",
  flags: ["write", "denyoom"],
  effect: "write",
  access: () => "conditional" as const,
} as const;

export const KV_CHANGE_COMMANDS: readonly Command[] = [
  command({
    ...shared,
    name: "kv.incr",
    arity: -3,
    summary: "Increment a counter or a hash field, and set an expiry if the key has none",
    run: increment,
    acl: { deniedWith: ["incrby", "hincrby"] },
  }),
  command({
    ...shared,
    name: "kv.fields",
    arity: -4,
    summary: "Set and delete fields of a hash, and renew its expiry",
    run: changeFields,
    acl: { deniedWith: ["hset", "hdel"] },
  }),
];

interface Change {
  /** Redis commands that reply with integers, each without its key. */
  readonly commands: readonly (readonly [name: string, ...words: (Bytes | string)[]])[];
  readonly optionsAt: number;
  /** Options of the `PEXPIREAT` that stands for `TTL`. */
  readonly expiry: readonly string[];
  readonly reply: (integers: readonly string[]) => ReplyValue;
}

function increment(session: Session, slot: ReplySlot, args: readonly Bytes[]): void {
  const amount = argument(args, 2);
  const hasField = args.length > 4 && isWord(argument(args, 3), "field");
  run(session, slot, args, {
    commands: [hasField ? ["hincrby", argument(args, 4), amount] : ["incrby", amount]],
    optionsAt: hasField ? 5 : 3,
    expiry: ["nx"],
    // The sum is a string, because many clients round integers beyond 2^53.
    reply: ([sum = ""]) => sum,
  });
}

function changeFields(session: Session, slot: ReplySlot, args: readonly Bytes[]): void {
  const set = new Array<Bytes>();
  const deleted = new Array<Bytes>();
  let at = 2;
  while (at < args.length) {
    const isSet = isWord(argument(args, at), "set");
    if (!isSet && !isWord(argument(args, at), "del")) break;
    const end = at + (isSet ? 3 : 2);
    (isSet ? set : deleted).push(...args.slice(at + 1, end));
    at = end;
  }
  if (at === 2 || at > args.length)
    return slot.error(
      "ERR KV.FIELDS requires at least one 'SET <field> <value>' or 'DEL <field>' before its options",
    );
  // Fields are set first, because deleting the last one would remove the key together with its expiry.
  const commands: Change["commands"] = [
    ["hset", ...set],
    ["hdel", ...deleted],
  ];
  run(session, slot, args, {
    commands: commands.filter(({ length }) => length > 1),
    optionsAt: at,
    expiry: [],
    reply: (counts) => ({
      added: set.length > 0 ? Number(counts[0]) : 0,
      deleted: deleted.length > 0 ? Number(counts.at(-1)) : 0,
    }),
  });
}

function run(session: Session, slot: ReplySlot, args: readonly Bytes[], change: Change): void {
  const { error, w, expiryMs, timeoutMs } = parseKvOptions(session, args, change.optionsAt, OPTIONS);
  if (error !== "") return slot.error(error);
  const key = argument(args, 1);
  const all = [...change.commands];
  if (expiryMs !== 0) all.push(["pexpireat", String(Math.floor(expiryMs)), ...change.expiry]);
  const commands = all.map(([name, ...words]) =>
    [name, key, ...words].map((word) => (typeof word === "string" ? Buffer.from(word) : word)),
  );
  const program: Program = { protocol: 2, caller: null, abortsOnError: true, commands };
  const call = fillProgram(slot.conditionalCall, session, key, program, true);
  call.w = w;
  call.timeoutMs = timeoutMs;
  slot.conditional(session.frontend.member, (asked, result) => {
    const replies = repliesOf(session, key, program, result);
    if (typeof replies === "string") return asked.error(replies);
    const integers = replies.slice(0, change.commands.length).map((reply) => latin1(reply.subarray(1, -2)));
    asked.value(change.reply(integers));
  });
}
