/**
 * Reduces the commands that a transaction has for one key to a single plain write, if they only set, delete
 * and expire it (design/requests.md#several-keys). Caching libraries send such transactions. As conditional
 * writes they would make the keys global, so that every later SET had to cross regions.
 */
import { type Bytes, EMPTY_BYTES, type LiveValue, POLICIES } from "@kvorum/core";
import { accessOfSet } from "../../programs/commands/set-options.ts";
import { KEY_COMMANDS } from "../../programs/commands/table.ts";
import { type Program, decodeAnswer } from "../../programs/program.ts";
import { argument, latin1 } from "../../protocol/arguments.ts";
import { fillDelete, fillExpire, fillPut } from "../session/calls.ts";
import { PutCall } from "../session/reply-slot.ts";
import { type Scope, namespaceOf } from "../session/session.ts";

export interface PlainPart {
  readonly request: PutCall;
  /** The encoded reply of each command, given whether the key had a value before. */
  readonly repliesIf: (existed: boolean) => Bytes[];
}

/** A `dependent` command, such as a read, is possible only once the transaction has replaced the key. */
type Kind = "set" | "del" | "expire" | "dependent" | "other write";

/** Stands in for the key's old value, of which plain writes learn only whether there is one. */
const ANY_VALUE: LiveValue = { type: "string", value: EMPTY_BYTES, expiryMs: 0 };

function kindOf(args: readonly Bytes[]): Kind {
  const { plainWrite, effect = "write" } = KEY_COMMANDS.find(argument(args, 0)) ?? {};
  if (plainWrite === "mset" || plainWrite === "setex") return "set";
  if (plainWrite === "set" && accessOfSet(args) !== "conditional") return "set";
  if (plainWrite === "del") return "del";
  if (typeof plainWrite === "object" && args.length === 3) return "expire";
  return effect === "write" && plainWrite !== "persist" ? "other write" : "dependent";
}

/** Whether these commands may qualify as plain writes, so that they must not follow a conditional one. */
export function mayWritePlainly(scope: Scope, commands: readonly (readonly Bytes[])[]): boolean {
  const policy = namespaceOf(scope)?.policy;
  if (policy === undefined || !POLICIES[policy].hasPlainWrites) return false;
  return commands.every((args) => kindOf(args) !== "other write");
}

/** The one write that has the effect of `program` on `key`. Null if the program needs Paxos. */
export function plainPartOf(scope: Scope, key: Bytes, program: Program): PlainPart | null {
  const { programs, member } = scope.frontend;
  const { commands, caller } = program;
  // Up to the first command that replaces the key, only its existence may matter.
  const kinds = commands.map(kindOf);
  const first = kinds.findIndex((kind) => kind !== "expire");
  if (caller !== null || kinds[first] === "dependent" || !mayWritePlainly(scope, commands)) return null;
  const nowMs = member.nowMs();
  const runOn = (before: LiveValue | null) => {
    const { after, reply } = programs.apply(program, key, before, nowMs);
    return { after, replies: decodeAnswer(reply, commands.length).replies };
  };
  const { after, replies } = runOn(ANY_VALUE);
  if (typeof replies === "string" || after === "same") return null;
  // A SET with invalid options replaces nothing.
  const isSet = kinds[first] === "set" && latin1(argument(replies, first)) === "+OK\r\n";
  if (kinds[first] === "set" && !isSet) return null;
  const ifAbsent = isSet && first === 0 ? replies : runOn(null).replies;
  if (typeof ifAbsent === "string") return null;
  const repliesIf = (existed: boolean): Bytes[] => (existed ? replies : ifAbsent);
  if (after === null)
    return { request: fillDelete(new PutCall(), scope, key, ifAbsent !== replies), repliesIf };
  if (first < 0) return { request: fillExpire(new PutCall(), scope, key, after.expiryMs), repliesIf };
  // A put learns whether the key had a value only where it must look for a global one. In one region, Paxos
  // gives that answer at little cost.
  if (ifAbsent !== replies && namespaceOf(scope)?.hasGlobalKeys !== true) return null;
  const request = fillPut(new PutCall(), scope, key, after.value);
  request.expiryMs = after.expiryMs;
  return { request, repliesIf };
}
