/**
 * RENAME, RENAMENX and COPY. Two keys cannot be decided together, so these are steps that are each atomic for one key: read the source,
 * write the destination, and delete the source if it has not changed. A failure may leave the value under both keys, never under none.
 */
import {
  BLANK_CONDITIONAL,
  type Bytes,
  type ConditionalRequest,
  type ConditionalResult,
  type Held,
  OUTCOMES,
  type OutcomeCode,
  type Task,
  bytesEqual,
  copyBytes,
  fingerprintOf,
  heldOf,
  wait,
} from "@kvorum/core";
import { NOT_AN_INTEGER } from "../../../programs/commands/expiry-time.ts";
import { SYNTAX_ERROR } from "../../../programs/commands/key-command.ts";
import { argument } from "../../protocol/arguments.ts";
import { isWord } from "../../protocol/command-table.ts";
import { decimalOf } from "../../protocol/decimal.ts";
import { OK, type Reply } from "../../protocol/reply.ts";
import { type Command, command } from "../../session/command.ts";
import { severalKeysRefusal } from "../../session/dispatch.ts";
import { type ReplySlot, failureText } from "../../session/reply-slot.ts";
import type { Session } from "../../session/session.ts";

const twoKeys = { group: "generic", firstKey: 1, lastKey: 2, step: 1, effect: "write" } as const;

export const RENAME_COMMANDS: readonly Command[] = [
  command({
    ...twoKeys,
    name: "rename",
    arity: 3,
    flags: ["write"],
    summary: "Copy a key, then delete it unless it has changed; not atomic",
    run: (session, slot, args) => start(session, slot, args, "RENAME", true),
  }),
  command({
    ...twoKeys,
    name: "renamenx",
    arity: 3,
    flags: ["write", "fast"],
    summary: "Rename a key if the new name does not exist; not atomic",
    run: (session, slot, args) => start(session, slot, args, "RENAMENX", false),
  }),
  command({
    ...twoKeys,
    name: "copy",
    arity: -3,
    flags: ["write", "denyoom"],
    since: "6.2.0",
    summary: "Read a key, then write its value and expiry to another; not atomic",
    run: copy,
  }),
];

type Name = "RENAME" | "RENAMENX" | "COPY";

function copy(session: Session, slot: ReplySlot, args: readonly Bytes[]): void {
  let replaces = false;
  for (let i = 3; i < args.length; i++) {
    if (isWord(argument(args, i), "replace")) replaces = true;
    else if (!isWord(argument(args, i), "db") || ++i === args.length) return slot.error(SYNTAX_ERROR);
    else {
      const database = decimalOf(argument(args, i));
      if (Number.isNaN(database)) return slot.error(NOT_AN_INTEGER);
      if (database !== session.choice.database)
        return slot.error(
          "UNSUPPORTED COPY stays in the connection's database here; nothing was written; use DUMP and RESTORE",
        );
    }
  }
  if (bytesEqual(argument(args, 1), argument(args, 2)))
    slot.error("ERR source and destination objects are the same");
  else start(session, slot, args, "COPY", replaces);
}

function start(
  session: Session,
  slot: ReplySlot,
  args: readonly Bytes[],
  name: Name,
  replaces: boolean,
): void {
  const [from, to] = [argument(args, 1), argument(args, 2)];
  const refusal = bytesEqual(from, to) ? "" : severalKeysRefusal(session, name);
  if (refusal !== "") slot.error(refusal);
  // The task goes on if the client disconnects, so that no rename stops half-way for that reason.
  else slot.task(steps(askerOf(session), name, from, to, replaces), (reply) => slot.reply(reply));
}

function* steps(ask: Ask, name: Name, from: Bytes, to: Bytes, replaces: boolean): Task<Reply> {
  const source = yield* ask({ key: from, want: "record" });
  if (source.code !== "OK") return failure(source, "the source could not be read, and nothing was written");
  if (source.held === null) return name === "COPY" ? 0 : { error: "ERR no such key" };
  const done = name === "RENAME" ? OK : 1;
  if (bytesEqual(from, to)) return replaces ? done : 0;

  const written = yield* ask({
    ...source.held,
    key: to,
    change: "put",
    condition: replaces ? "none" : "absent",
  });
  if (written.code === "CONDITION") return 0;
  if (written.code !== "OK")
    return failure(
      written,
      `the destination ${OUTCOMES[written.code].definite ? "was not" : "may have been"} written, and the source was kept`,
    );
  if (name === "COPY") return done;

  const deleted = yield* ask({
    key: from,
    change: "delete",
    condition: "fingerprint",
    operand: source.fingerprint,
  });
  if (deleted.code === "OK") return done;
  // The code must not be a definite one, after which clients take it that nothing was written.
  const rest =
    deleted.code === "CONDITION"
      ? "was left alone, because it has changed meanwhile; read both keys"
      : `${OUTCOMES[deleted.code].definite ? "was not" : "may not have been"} deleted; the failure was: ${failureText(deleted.code, deleted.text)}`;
  return { error: failureText("UNKNOWN", `the destination was written, but the source ${rest}`) };
}

function failure({ code, text }: Outcome, state: string): Reply {
  return { error: failureText(code, `${state}: ${text === "" ? OUTCOMES[code].text : text}`) };
}

/** The fields that a step needs of a `ConditionalResult`, which is valid only during its callback. */
interface Outcome {
  readonly code: OutcomeCode;
  readonly text: string;
  /** For a read: the newest live value, and the fingerprint of the key. */
  readonly held: Held | null;
  readonly fingerprint: Bytes;
}

type Ask = (request: Partial<ConditionalRequest> & { readonly key: Bytes }) => Task<Outcome>;

/** Returns a function that sends conditional requests, which all share the deadline of one command. */
function askerOf({ frontend, namespace, defaults }: Session): Ask {
  const endMs = frontend.nowMs() + defaults.timeoutMs;
  return (request) =>
    wait((resume) => {
      const timeoutMs = Math.ceil(endMs - frontend.nowMs());
      const onConditional = (_tag: number, result: Pick<ConditionalResult, "code" | "text" | "read">): void =>
        resume(outcomeOf(result));
      if (timeoutMs > 0)
        frontend.member.conditional(
          { ...BLANK_CONDITIONAL, namespace, timeoutMs, ...request },
          { onConditional },
          0,
        );
      else onConditional(0, { code: "OVERLOADED", text: "the step did not begin in time", read: null });
    });
}

function outcomeOf({ code, text, read }: Pick<ConditionalResult, "code" | "text" | "read">): Outcome {
  const [versions, nowMs, held] = [
    read?.versions() ?? [],
    read?.nowMs ?? 0,
    heldOf(read?.newestLive() ?? null),
  ];
  return {
    code,
    text,
    held: held === null ? null : { ...held, value: copyBytes(held.value) },
    fingerprint: fingerprintOf(versions, nowMs),
  };
}
