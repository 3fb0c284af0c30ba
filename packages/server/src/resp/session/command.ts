/** A command with its handler. */
import type { Bytes } from "@kvorum/core";
import type { RespLimits } from "../../config/limits.ts";
import type { CommandInfo } from "./command-info.ts";
import type { CommandTable } from "./command-table.ts";
import type { ReplySlot } from "./reply-slot.ts";
import type { ServerContext, Session } from "./session.ts";

export interface Command extends CommandInfo {
  readonly subcommands: CommandTable<Command> | null;
  /** Sees to it that the slot gets its reply. The arguments' array is lent, the arguments are given. */
  run(session: Session, slot: ReplySlot, args: readonly Bytes[]): void;
  /** Called when the command has to wait for its key. Does now what later commands on other keys rely on. */
  readonly onQueued: ((session: Session, args: readonly Bytes[]) => void) | null;
}

/** What connections share: commands that can be run too. */
export interface CommandContext extends ServerContext {
  readonly strangerLimits: RespLimits;
  readonly commands: CommandTable<Command>;
}

type Optional =
  | "firstKey"
  | "lastKey"
  | "step"
  | "effect"
  | "looksFirst"
  | "looksFirstIf"
  | "isOneConditional"
  | "isStateless"
  | "onQueued"
  | "duringMulti"
  | "carriesValues"
  | "subcommands"
  | "since";

export type CommandParts = Omit<Command, Optional | "row"> & Partial<Pick<Command, Optional>>;

let rows = 0;

/** A command with the usual things left out: no keys, no effect, no subcommands. */
export function command(parts: CommandParts): Command {
  rows++;
  return {
    row: rows,
    firstKey: 0,
    lastKey: 0,
    step: 0,
    effect: "none",
    looksFirst: false,
    looksFirstIf: null,
    isOneConditional: null,
    isStateless: false,
    onQueued: null,
    duringMulti: false,
    carriesValues: false,
    subcommands: null,
    since: "1.0.0",
    ...parts,
  };
}
