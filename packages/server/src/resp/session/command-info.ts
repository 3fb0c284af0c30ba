/** Description of a command, as Redis's `COMMAND` reports it, and its effect on keys. */
import type { Bytes, NamespaceId } from "@kvorum/core";
import type { CommandTable } from "./command-table.ts";

/** What a command does to keys. Of one connection's commands on one key, none overtakes an earlier one that matters to it. */
export type Effect = "none" | "read" | "write";

/**
 * How one call of a command uses its keys. Calls of one connection with the same access may be in flight together, except for
 * `exclusive` ones:
 *
 * - `overwrite`: a small write that does not look at the key. The member keeps the order of such writes.
 * - `conditional`: exactly one small conditional write. The member keeps their order because each names the one that it follows.
 * - `exclusive`: any other write, which a later one could overtake. It reads first, is large and travels on a link of its own, or
 *   sends some of its many keys later.
 */
export type Access = "none" | "read" | "overwrite" | "conditional" | "exclusive";

/** The keys that one call of a command uses, and how. */
export interface Claim {
  access: Access;
  namespace: NamespaceId;
  /** One key, or several. Null: all keys, unless the access is `none`. */
  keys: Bytes | readonly Bytes[] | null;
}

export interface CommandInfo {
  /** Its own in tables of counts: from 1, in the order in which commands were made. */
  readonly row: number;
  /** Lower case; a subcommand's is `container|name`. */
  readonly name: string;
  /** Arguments with the name: exactly so many, or at least so many when negative. */
  readonly arity: number;
  readonly flags: readonly string[];
  /** Where keys stand among the arguments; 0: nowhere. `lastKey` -1: to the end. */
  readonly firstKey: number;
  readonly lastKey: number;
  readonly step: number;
  readonly group: string;
  readonly since: string;
  readonly summary: string;
  readonly effect: Effect;
  /** A write that may look at other replicas before it writes, and so may be overtaken by a later one. */
  readonly looksFirst: boolean;
  /** The same of a command that does so only with certain arguments. */
  readonly looksFirstIf: ((args: readonly Bytes[]) => boolean) | null;
  /** Whether the command, with these arguments, sends exactly one conditional write as it begins, or fails at once. */
  readonly isOneConditional: ((args: readonly Bytes[]) => boolean) | null;
  /** A command without keys that neither sees nor changes any state, so it may begin before earlier commands. */
  readonly isStateless: boolean;
  /** Runs between `MULTI` and `EXEC` too, where all others are refused. */
  readonly duringMulti: boolean;
  /** Whether its reply carries values, or a list of any length, and so may be large. */
  readonly carriesValues: boolean;
  /** Null for a plain command. */
  readonly subcommands: CommandTable<CommandInfo> | null;
}
