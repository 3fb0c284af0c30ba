/** A Redis command as a function of one key's state, to run alone, in a transaction or in a script. */
import { type Bytes, parseInt64, errorCodeOf } from "@kvorum/core";
import type { CommandAcl } from "../../access/command-acl.ts";
import type { KeyPositions } from "../../access/key-flags.ts";
import { argument } from "../../protocol/arguments.ts";
import { decimalOf } from "../../protocol/decimal.ts";
import type { Reply } from "../../protocol/reply.ts";
import { type ExpiryUnit, NOT_AN_INTEGER } from "./expiry-time.ts";
import type { Entries } from "./entries.ts";
import { Abort, CommandError, type KeyState } from "./key-state.ts";

export interface KeyCommand extends KeyPositions {
  /** These are as in Redis's `COMMAND`, and described in `CommandInfo`. */
  readonly name: string;
  readonly arity: number;
  readonly flags: readonly string[];
  readonly group: string;
  readonly since: string;
  readonly summary: string;
  readonly acl: CommandAcl;
  readonly effect: "none" | "read" | "write";
  /** Whether the reply contains stored values. */
  readonly carriesValues: boolean;
  /** Whether the command looks only at the type and the expiry, so that a read need not fetch the value. */
  readonly isMetadataOnly: boolean;
  /**
   * Set if the command treats each of its keys independently. `apply` then gets one key at a time, and the
   * replies are added up (`sum`), listed, or all `OK`.
   */
  readonly eachKey?: "sum" | "list" | "ok";
  /** For a command that combines sets: its reply, given the set of each key. */
  readonly ofSets?: (sets: readonly Entries[], args: readonly Bytes[]) => Reply;
  /** `args` includes the name, and has a valid arity. Throws `CommandError` before changing anything. */
  apply(key: KeyState, args: readonly Bytes[]): Reply;
  /** For a write that bypasses the proposer when it runs alone: its route in `plain-writes.ts`. */
  readonly plainWrite?:
    | "set"
    | "setex"
    | "mset"
    | "del"
    | "persist"
    | "getex"
    | { readonly expireIn: ExpiryUnit };
}

export type Definition = Pick<KeyCommand, "summary" | "apply"> & Partial<KeyCommand>;

/**
 * Defines the commands of one group. Each is named by `name arity since flags…`, such as
 * `hget 3 2.0.0 readonly fast`. By default, the first argument is the only key.
 */
export function keyCommands(group: string, definitions: Readonly<Record<string, Definition>>): KeyCommand[] {
  return Object.entries(definitions).map(([signature, definition]) => {
    const [name = "", arity, since = "", ...flags] = signature.split(" ");
    const effect = flags.includes("write") ? "write" : flags.includes("readonly") ? "read" : "none";
    const firstKey = effect === "none" ? 0 : 1;
    const keys = { firstKey, lastKey: firstKey, step: firstKey, keyCountAt: 0 };
    return {
      name,
      arity: Number(arity),
      since,
      flags,
      group,
      effect,
      ...keys,
      acl: {},
      carriesValues: false,
      isMetadataOnly: false,
      ...definition,
    };
  });
}

export const SYNTAX_ERROR = "ERR syntax error";

export function wrongArity(name: string): string {
  return `ERR wrong number of arguments for '${name}' command`;
}

export function fitsArity({ arity }: Pick<KeyCommand, "arity">, count: number): boolean {
  return arity >= 0 ? count === arity : count >= -arity;
}

/**
 * Whether an error reply refuses something that Redis would have run. Such a reply never has the code `ERR`
 * (design/requests.md#unsupported-commands).
 */
export function isOwnRefusal(text: string): boolean {
  return ["UNSUPPORTED", "LIMIT", "TOOLARGE", "BUSY"].includes(errorCodeOf(text));
}

/** Ends a command with an error. One that Redis would not give also ends the transaction or script. */
export function fail(text: string): never {
  throw isOwnRefusal(text) ? new Abort(text) : new CommandError(text);
}

/** Parses a 64-bit argument. Beyond 2^53 the result is approximate. */
export function integerAt(args: readonly Bytes[], index: number): number {
  const value = decimalOf(argument(args, index));
  return Number.isNaN(value) ? fail(NOT_AN_INTEGER) : value;
}

export function bigIntegerAt(args: readonly Bytes[], index: number): bigint {
  return parseInt64(argument(args, index)) ?? fail(NOT_AN_INTEGER);
}

/** Splits a call with `eachKey` into one call per key. Null if the last key lacks its value. */
export function callsOf({ step }: KeyCommand, args: readonly Bytes[]): Bytes[][] | null {
  const count = (args.length - 1) / step;
  if (!Number.isInteger(count)) return null;
  return Array.from({ length: count }, (_, i) => [
    argument(args, 0),
    ...args.slice(1 + i * step, 1 + (i + 1) * step),
  ]);
}
