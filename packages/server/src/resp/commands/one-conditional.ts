/**
 * Marks the command calls that consist of exactly one conditional write, so that a pipeline of them on one key can
 * share Paxos rounds (ADR 58).
 */
import type { Bytes } from "@kvorum/core";
import type { Command } from "../session/command.ts";
import { isWord } from "../session/command-table.ts";
import { CONDITIONAL_COMMANDS } from "./data/conditional.ts";
import { EXPIRY_COMMANDS } from "./data/expiry.ts";
import { comparisonOf } from "./data/set-options.ts";

/** Options that make SET a conditional write, in addition to comparisons such as `IFEQ`. */
const SET_OPTIONS = ["nx", "xx", "get", "keepttl"] as const;

/** Returns the command with `isOneConditional` set, if some of its calls are a single conditional write. */
export function markOneConditional(command: Command): Command {
  if (command.effect !== "write") return command;
  if (CONDITIONAL_COMMANDS.includes(command)) return { ...command, isOneConditional: () => true };
  // Every option of EXPIRE and its variants (NX, XX, GT, LT) is a condition, so any extra argument makes the call conditional.
  if (EXPIRY_COMMANDS.includes(command)) return { ...command, isOneConditional: (args) => args.length > 3 };
  return command.name === "set" ? { ...command, isOneConditional: isConditionalSet } : command;
}

function isConditionalSet(args: readonly Bytes[]): boolean {
  return args.length > 3 && args.slice(3).some(isConditionOfSet);
}

function isConditionOfSet(word: Bytes): boolean {
  return SET_OPTIONS.some((option) => isWord(word, option)) || comparisonOf(word) !== null;
}
