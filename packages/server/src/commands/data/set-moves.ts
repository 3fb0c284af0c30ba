/** SMOVE, SUNIONSTORE, SINTERSTORE and SDIFFSTORE. As in RENAME, each step is atomic for one key. */
import { type Bytes, type Limits, OUTCOMES, type Task, bytesEqual, encodeItems } from "@kvorum/core";
import type { Entries } from "../../programs/commands/entries.ts";
import { KeyState, WRONG_TYPE } from "../../programs/commands/key-state.ts";
import { COMBINATIONS } from "../../programs/commands/sets.ts";
import { collectionRefusal } from "../../programs/commands/stored-form.ts";
import { decodeAnswer, encodeProgram } from "../../programs/program.ts";
import { argument, latin1 } from "../../protocol/arguments.ts";
import { type Reply, isError } from "../../protocol/reply.ts";
import { type Command, command } from "../session/command.ts";
import { multiKeyRefusal } from "../session/dispatch.ts";
import { type SendStep, requesterOf, failure, halfDone } from "./rename.ts";
import { SETS_BYTES_MAX, SETS_TOO_LARGE } from "./several-reads.ts";

const shared = { group: "set", firstKey: 1, step: 1, effect: "write" } as const;

export const SET_MOVE_COMMANDS: readonly Command[] = [
  command({
    ...shared,
    name: "smove",
    arity: 4,
    lastKey: 2,
    flags: ["write", "fast"],
    summary: "Add a member to the destination set, then remove it from the source; not atomic",
    run: inSteps("SMOVE", move),
    acl: { keyFlags: ["RW", "access", "delete"], laterKeyFlags: ["RW", "insert"] },
  }),
  ...Object.entries(COMBINATIONS).map(([name, combine]) =>
    command({
      ...shared,
      name: `${name}store`,
      arity: -3,
      lastKey: -1,
      flags: ["write", "denyoom"],
      summary: `Store the result of ${name.toUpperCase()} in a key; not atomic`,
      run: inSteps(`${name.toUpperCase()}STORE`, (sendStep, args, limits) =>
        store(sendStep, args, limits, combine),
      ),
      acl: { keyFlags: ["OW", "update"], laterKeyFlags: ["RO", "access"] },
    }),
  ),
];

function inSteps(
  name: string,
  steps: (sendStep: SendStep, args: readonly Bytes[], limits: Limits) => Task<Reply>,
): Command["run"] {
  return (session, slot, args) => {
    const refusal = multiKeyRefusal(session, name);
    if (refusal !== "") slot.error(refusal);
    else
      slot.task(steps(requesterOf(session), [...args], session.frontend.member.limits), (reply) =>
        slot.reply(reply),
      );
  };
}

/** Retries `tryStore` until it returns a reply, which happens at the command's deadline at the latest. */
function* store(...call: Parameters<typeof tryStore>): Task<Reply> {
  for (;;) {
    const reply = yield* tryStore(...call);
    if (reply !== null) return reply;
  }
}

/** Returns null if nothing was written because the destination has changed. */
function* tryStore(
  sendStep: SendStep,
  args: readonly Bytes[],
  limits: Limits,
  combine: (sets: readonly Entries[]) => Bytes[],
): Task<Reply> {
  const to = argument(args, 1);
  const sets: Entries[] = [];
  let bytes = 0;
  let operand: Bytes | null = null;
  for (const key of args.slice(2)) {
    const read = yield* sendStep({ key, want: "record" });
    if (read.code !== "OK") return failure(read, "a set could not be read, and nothing was written");
    if (read.held !== null && read.held.type !== "set") return { error: WRONG_TYPE };
    bytes += read.held?.value.length ?? 0;
    if (bytes > SETS_BYTES_MAX) return { error: SETS_TOO_LARGE };
    if (bytesEqual(key, to)) operand ??= read.fingerprint;
    sets.push(new KeyState(read.held, 0, limits).entries("set"));
  }
  const members = combine(sets);
  const value = Buffer.from(encodeItems(members));
  const error = members.length === 0 ? "" : collectionRefusal("set", value, limits, false);
  if (error !== "") return { error };
  const written = yield* sendStep({
    key: to,
    ...(members.length === 0 ? { change: "delete" } : { change: "put", type: "set", value }),
    // If the destination is also a source, members that were added to it meanwhile must not be lost.
    ...(operand === null ? {} : { condition: "fingerprint", operand }),
  });
  if (written.code === "OK") return members.length;
  if (written.code === "CONDITION") return null;
  return failure(
    written,
    `the destination ${OUTCOMES[written.code].definite ? "was not" : "may have been"} written`,
  );
}

function* move(sendStep: SendStep, args: readonly Bytes[]): Task<Reply> {
  const from = argument(args, 1);
  const to = argument(args, 2);
  const member = argument(args, 3);
  const isMember = yield* integerOf(sendStep, "sismember", from, member);
  if (isError(isMember) || bytesEqual(from, to)) return isMember;
  if (isMember === 0) {
    // Redis checks the type of the destination whenever the source exists.
    const exists = yield* integerOf(sendStep, "exists", from);
    const checked = exists === 1 ? yield* integerOf(sendStep, "scard", to) : exists;
    return isError(checked) ? checked : 0;
  }
  const added = yield* integerOf(sendStep, "sadd", to, member);
  if (isError(added)) return added;
  const removed = yield* integerOf(sendStep, "srem", from, member);
  if (isError(removed)) return halfDone(`may still have the member; the failure was: ${removed.error}`);
  return removed === 0 && added === 1
    ? halfDone("no longer had the member, because another client removed it concurrently")
    : removed;
}

/** Runs a command at the proposer of its key. Returns its integer reply, or an error. */
function* integerOf(sendStep: SendStep, name: string, key: Bytes, ...rest: Bytes[]): Task<Reply> {
  const commands = [[Buffer.from(name), key, ...rest]];
  const outcome = yield* sendStep({
    key,
    change: "apply",
    value: encodeProgram({ protocol: 2, caller: null, commands }),
  });
  if (outcome.code !== "OK") return failure(outcome, `the ${name.toUpperCase()} step failed`);
  const { replies } = decodeAnswer(outcome.bytes, commands.length);
  const reply = typeof replies === "string" ? `-${replies}` : latin1(argument(replies, 0)).trimEnd();
  return reply.startsWith("-") ? { error: reply.slice(1) } : Number(reply.slice(1));
}
