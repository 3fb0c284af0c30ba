/** Marks the calls of commands that are exactly one conditional write, so that a pipeline of them on one key shares rounds. */
import type { Bytes } from "@kvorum/core";
import type { Command } from "../session/command.ts";
import { isWord } from "../session/command-table.ts";
import { CONDITIONAL_COMMANDS } from "./data/conditional.ts";
import { EXPIRY_COMMANDS } from "./data/expiry.ts";
import { comparisonOf } from "./data/set-options.ts";

/** Options that make SET a conditional write, beside the comparisons. */
const SET_OPTIONS = ["nx", "xx", "get", "keepttl"] as const;

/** The command, with `isOneConditional` filled in if some of its calls are. */
export function markOneConditional(command: Command): Command {
  if (command.effect !== "write") return command;
  if (CONDITIONAL_COMMANDS.includes(command)) return { ...command, isOneConditional: () => true };
  // All options of EXPIRE and its variants are conditions.
  if (EXPIRY_COMMANDS.includes(command)) return { ...command, isOneConditional: (args) => args.length > 3 };
  return command.name === "set" ? { ...command, isOneConditional: isConditionalSet } : command;
}

function isConditionalSet(args: readonly Bytes[]): boolean {
  return args.length > 3 && args.slice(3).some(isConditionOfSet);
}

function isConditionOfSet(word: Bytes): boolean {
  return SET_OPTIONS.some((option) => isWord(word, option)) || comparisonOf(word) !== null;
}
