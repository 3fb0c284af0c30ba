/**
 * RENAME, RENAMENX and COPY. Two keys cannot be decided together, so these are steps that are each atomic for
 * one key: read the source, write the destination, and delete the source if it has not changed; otherwise
 * copy it again (design/requests.md#several-keys). A failure may leave the value under both keys, never under
 * none.
 */
import {
  BLANK_CONDITIONAL,
  type Bytes,
  type ConditionalRequest,
  type ConditionalResult,
  EMPTY_BYTES,
  type LiveValue,
  OUTCOMES,
  type OutcomeCode,
  type Task,
  bytesEqual,
  copyBytes,
  fingerprintOf,
  heldOf,
  wait,
} from "@kvorum/core";
import { NOT_AN_INTEGER } from "../../programs/commands/expiry-time.ts";
import { SYNTAX_ERROR } from "../../programs/commands/key-command.ts";
import { argument } from "../../protocol/arguments.ts";
import { isWord } from "../../protocol/command-table.ts";
import { decimalOf } from "../../protocol/decimal.ts";
import { OK, type Reply } from "../../protocol/reply.ts";
import { type Command, command } from "../session/command.ts";
import { multiKeyRefusal } from "../session/dispatch.ts";
import { type ReplySlot, failureText } from "../session/reply-slot.ts";
import { type Session, timeLeftMs } from "../session/session.ts";

const NO_SUCH_KEY = { error: "ERR no such key" };

const twoKeys = { group: "generic", firstKey: 1, lastKey: 2, step: 1, effect: "write" } as const;

export const RENAME_COMMANDS: readonly Command[] = [
  command({
    ...twoKeys,
    name: "rename",
    arity: 3,
    flags: ["write"],
    summary: "Copy a key, then delete it; not atomic",
    run: (session, slot, args) => start(session, slot, args, "RENAME", true),
    acl: { keyFlags: ["RW", "access", "delete"], laterKeyFlags: ["OW", "update"] },
  }),
  command({
    ...twoKeys,
    name: "renamenx",
    arity: 3,
    flags: ["write", "fast"],
    summary: "Rename a key if the new name does not exist; not atomic",
    run: (session, slot, args) => start(session, slot, args, "RENAMENX", false),
    acl: { keyFlags: ["RW", "access", "delete"], laterKeyFlags: ["OW", "insert"] },
  }),
  command({
    ...twoKeys,
    name: "copy",
    arity: -3,
    flags: ["write", "denyoom"],
    since: "6.2.0",
    summary: "Copy a key's value and expiry to another key; not atomic",
    run: copy,
    acl: { keyFlags: ["RO", "access"], laterKeyFlags: ["OW", "update"] },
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
      if (database !== session.choice.database) {
        session.frontend.refused.add("form", "copy to another database");
        return slot.error(
          "UNSUPPORTED COPY to another database is not supported; nothing was written; use DUMP and RESTORE",
        );
      }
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
  const from = argument(args, 1);
  const to = argument(args, 2);
  const refusal = bytesEqual(from, to) ? "" : multiKeyRefusal(session, name);
  if (refusal !== "") slot.error(refusal);
  // The task continues if the client disconnects, so that no rename stops half-way for that reason.
  else slot.task(steps(requesterOf(session), name, from, to, replaces), (reply) => slot.reply(reply));
}

function* steps(sendStep: SendStep, name: Name, from: Bytes, to: Bytes, replaces: boolean): Task<Reply> {
  const source = yield* sendStep({ key: from, want: "record" });
  if (source.code !== "OK") return failure(source, "the source could not be read, and nothing was written");
  if (source.held === null) return name === "COPY" ? 0 : NO_SUCH_KEY;
  const done = name === "RENAME" ? OK : 1;
  if (bytesEqual(from, to)) return replaces ? done : 0;

  const written = yield* sendStep({ ...putOf(to, source.held), condition: replaces ? "none" : "absent" });
  if (written.code === "CONDITION") return 0;
  if (written.code !== "OK")
    return failure(
      written,
      `the destination ${OUTCOMES[written.code].definite ? "was not" : "may have been"} written, and the source was kept`,
    );
  if (name === "COPY") return done;
  const rename = { sendStep, from, to, replaces, context: written.context, isNew: !written.existed };
  return (yield* finish(rename, source)) ?? done;
}

/** A rename that has written its destination. */
interface Rename {
  readonly sendStep: SendStep;
  readonly from: Bytes;
  readonly to: Bytes;
  readonly replaces: boolean;
  /** The context of the latest copy, which shows whether another client has written the destination since. */
  context: Bytes;
  /** Whether the copies have overwritten only each other, so that deleting the destination undoes them. */
  isNew: boolean;
}

/** Deletes the source, copying it again after each change, until the deadline. Returns an error or null. */
function* finish(rename: Rename, first: MultiKeyStepOutcome): Task<Reply> {
  const { sendStep, from, to } = rename;
  for (let copies = 1, copied = first; ; copies++) {
    const source = yield* sendStep({
      key: from,
      change: "delete",
      condition: "fingerprint",
      operand: copied.fingerprint,
      want: "record",
    });
    if (source.code === "OK") return null;
    if (source.code !== "CONDITION") return notDeleted(source);
    if (source.held === null) return yield* undo(rename);
    // An odd-numbered attempt reserves the source, and only the next attempt releases it immediately.
    if (copies % 2 === 0 && isOverwritten(copied, source)) return null;
    const put = putOf(to, source.held);
    let written = yield* sendStep({ ...put, condition: "context", operand: rename.context });
    if (written.code === "CONDITION") {
      if (!rename.replaces)
        return halfDone(
          "was kept, because both keys were modified concurrently; read both to check their state",
        );
      rename.isNew = false;
      written = yield* sendStep(put);
    }
    if (written.code !== "OK") return halfDone("was modified concurrently and was kept", written);
    rename.context = written.context;
    copied = source;
  }
}

/**
 * Whether plain writes have replaced the value that was copied. They cannot be delayed, but they do not
 * depend on the old value either. So the rename counts as done just before them, and they have created the
 * source again.
 */
function isOverwritten(copied: MultiKeyStepOutcome, source: MultiKeyStepOutcome): boolean {
  return source.isPlain && !source.dots.some((dot) => copied.dots.includes(dot));
}

/** Another client has deleted or renamed the source first, so the copy must be deleted too. */
function* undo({ sendStep, to, context, isNew }: Rename): Task<Reply> {
  if (isNew) {
    const { code, existed } = yield* sendStep({
      key: to,
      change: "delete",
      condition: "context",
      operand: context,
    });
    if (code === "OK" || (code === "CONDITION" && !existed)) return NO_SUCH_KEY;
  }
  return halfDone("expired or was deleted by another client; read the destination to check its state");
}

function putOf(key: Bytes, held: LiveValue): Step {
  return { ...held, key, change: "put", wantReceipt: true };
}

function notDeleted(cause: MultiKeyStepOutcome): Reply {
  return halfDone(`${OUTCOMES[cause.code].definite ? "was not" : "may not have been"} deleted`, cause);
}

/** The error code must be indefinite, because a definite code guarantees that nothing was written. */
export function halfDone(state: string, cause?: MultiKeyStepOutcome): Reply {
  const reason = cause === undefined ? "" : `; the failure was: ${failureText(cause.code, cause.text)}`;
  return { error: failureText("UNKNOWN", `the destination was written, but the source ${state}${reason}`) };
}

export function failure({ code, text }: MultiKeyStepOutcome, state: string): Reply {
  return { error: failureText(code, `${state}: ${text === "" ? OUTCOMES[code].text : text}`) };
}

/** The fields that a step needs of a `ConditionalResult`, which is valid only during its callback. */
interface MultiKeyStepOutcome {
  readonly code: OutcomeCode;
  readonly text: string;
  /** For a read: the newest live value, and the fingerprint of the key. */
  readonly held: LiveValue | null;
  readonly fingerprint: Bytes;
  /** The dots of all versions, as text, and whether plain writes have made them all. */
  readonly dots: readonly string[];
  readonly isPlain: boolean;
  readonly existed: boolean;
  /** For a write: its context. */
  readonly context: Bytes;
  /** For a program: its answer. */
  readonly bytes: Bytes;
}

type Step = Partial<ConditionalRequest> & { readonly key: Bytes };
export type SendStep = (request: Step) => Task<MultiKeyStepOutcome>;

/** Returns a function that sends conditional requests, which share the deadline of one command. */
export function requesterOf(session: Session): SendStep {
  const { frontend, namespace, defaults } = session;
  const endMs = frontend.nowMs() + timeLeftMs(session);
  return (request) =>
    wait((resume) => {
      const timeoutMs = Math.ceil(endMs - frontend.nowMs());
      const onConditional = (_tag: number, result: ConditionalResult): void => resume(outcomeOf(result));
      if (timeoutMs > 0)
        frontend.member.conditional(
          { ...BLANK_CONDITIONAL, namespace, w: defaults.w, timeoutMs, ...request },
          { onConditional },
          0,
        );
      else
        onConditional(0, {
          code: "OVERLOADED",
          text: "the deadline passed before this step started",
          read: null,
          existed: false,
          bytes: null,
          receipt: null,
        });
    });
}

function outcomeOf({ code, text, read, existed, bytes, receipt }: ConditionalResult): MultiKeyStepOutcome {
  const versions = read?.versions() ?? [];
  const nowMs = read?.nowMs ?? 0;
  const held = heldOf(read?.newestLive() ?? null);
  return {
    code,
    text,
    held: held === null ? null : { ...held, value: copyBytes(held.value) },
    fingerprint: fingerprintOf(versions, nowMs),
    dots: versions.map(({ dot }) => `${dot.member} ${dot.start} ${dot.clock}`),
    isPlain: versions.every(({ base, merge }) => base === undefined && merge === undefined),
    existed,
    context: Buffer.from(receipt?.token ?? ""),
    bytes: copyBytes(bytes ?? EMPTY_BYTES),
  };
}
