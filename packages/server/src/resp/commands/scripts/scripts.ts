/** EVAL, EVALSHA and SCRIPT. Only lock scripts are supported; each runs as the equivalent conditional writes. */
import type { Bytes } from "@kvorum/core";
import { argument, latin1 } from "../../session/arguments.ts";
import { command, type Command } from "../../session/command.ts";
import { isWord } from "../../session/command-table.ts";
import { commandDenial } from "../../session/dispatch.ts";
import type { ReplySlot } from "../../session/reply-slot.ts";
import type { SentScripts } from "../../session/sent-scripts.ts";
import type { Session } from "../../session/session.ts";
import { container } from "../../session/subcommands.ts";
import { decimalOf } from "../../protocol/decimal.ts";
import { NOT_AN_INTEGER } from "../data/expiry-time.ts";
import { digestOf, scriptNamed, scriptOf } from "./known-scripts.ts";
import { LockCall, type LockOperation } from "./lock-operations.ts";

const group = "scripting";
const since = "2.6.0";
const flags: readonly string[] = ["noscript"];

const NO_SCRIPT = "NOSCRIPT No matching script. Please use EVAL.";
const NOT_RUN =
  "ERR this script is not run here, and nothing was written; scripts of locks are: those that delete a key or set its time to live if it has a value; " +
  "for others use conditional commands: SET key value IFEQ old, DELEX key IFEQ value, KV.PUT with IFCONTEXT";

export const SCRIPT_COMMANDS: readonly Command[] = [
  {
    ...running(
      "eval",
      "Run a script of a lock library, given as text",
      (text, sent) => scriptOf(text, sent) ?? NOT_RUN,
    ),
    // Register the script even while EVAL is queued: clients send the text once, and use EVALSHA later in the same pipeline.
    onQueued: ({ frontend }, args) => void scriptOf(latin1(argument(args, 1)), frontend.sentScripts),
  },
  running(
    "evalsha",
    "Run a script of a lock library, given by its SHA1",
    (digest, sent) => scriptNamed(digest, sent) ?? NO_SCRIPT,
  ),
  container({
    name: "script",
    arity: -2,
    flags,
    group,
    since,
    summary: "Which scripts are known",
    subcommands: [
      {
        name: "load",
        arity: 3,
        flags: [...flags, "stale"],
        since,
        summary: "Return the SHA1 of a script, if it is one that is run here",
        run({ frontend }, slot, args) {
          const text = latin1(argument(args, 2));
          if (scriptOf(text, frontend.sentScripts) === null) slot.error(NOT_RUN);
          else slot.text(digestOf(text));
        },
      },
      {
        name: "exists",
        arity: -3,
        since,
        summary: "Return 1 for each SHA1 of a script that is known, else 0",
        run({ frontend }, slot, args) {
          const isKnown = (digest: Bytes): boolean =>
            scriptNamed(latin1(digest), frontend.sentScripts) !== null;
          slot.value(args.slice(2).map((digest) => (isKnown(digest) ? 1 : 0)));
        },
      },
      {
        name: "flush",
        arity: -2,
        since,
        summary: "Forget scripts that clients have sent; those of lock libraries stay known",
        run({ frontend }, slot, args) {
          const how = args[2];
          const isKnown = how === undefined || isWord(how, "async") || isWord(how, "sync");
          if (!isKnown || args.length > 3) {
            slot.error("ERR SCRIPT FLUSH only support SYNC|ASYNC option");
            return;
          }
          frontend.sentScripts.forget();
          slot.ok();
        },
      },
    ],
  }),
];

/** Resolves a script's text or SHA1 to its operation. Returns an error reply, as a string, if there is none. */
type Find = (script: string, sent: SentScripts) => LockOperation | string;

function running(name: string, summary: string, find: Find): Command {
  return command({
    name,
    arity: -3,
    flags: [...flags, "stale", "skip_monitor", "no_mandatory_keys", "movablekeys"],
    group,
    since,
    summary,
    // Supported scripts have exactly one key, which follows the script and the key count.
    firstKey: 3,
    lastKey: 3,
    step: 1,
    effect: "write",
    looksFirst: true,
    run: (session, slot, args) => run(session, slot, args, find),
  });
}

function run(session: Session, slot: ReplySlot, args: readonly Bytes[], find: Find): void {
  const keys = decimalOf(argument(args, 2));
  const operation = find(latin1(argument(args, 1)), session.frontend.sentScripts);
  if (Number.isNaN(keys)) slot.error(NOT_AN_INTEGER);
  else if (keys > args.length - 3) slot.error("ERR Number of keys can't be greater than number of args");
  else if (keys < 0) slot.error("ERR Number of keys can't be negative");
  else if (typeof operation === "string") slot.error(operation);
  else if (keys !== 1)
    slot.error(
      `ERR this script takes one key here and was given ${keys}, because keys are decided one by one; nothing was written; run it for each key`,
    );
  else if (args.length < 4 + operation.argv)
    slot.error(`ERR this script needs ${operation.argv} arguments after its key; nothing was written`);
  else {
    const denied = operation.calls.map((name) => commandDenial(session, name)).find((text) => text !== "");
    if (denied === undefined) operation.run(new LockCall(session, slot, argument(args, 3), args.slice(4)));
    else slot.error(denied);
  }
}
