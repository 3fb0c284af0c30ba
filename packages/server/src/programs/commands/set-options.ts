/** Parses the options of SET. A relative expiry is converted to an absolute time. */
import { EMPTY_BYTES, type Bytes } from "@kvorum/core";
import type { KeyFlags } from "../../access/command-acl.ts";
import { argument } from "../../protocol/arguments.ts";
import { isWord } from "../../protocol/command-table.ts";
import { EXPIRY_UNITS, type ExpiryClock, expiryTime, type ExpiryUnit } from "./expiry-time.ts";

export type SetCondition = "none" | "absent" | "present" | "value" | "not-value" | "digest" | "not-digest";

export interface SetOptions {
  /** Error reply, including its code; empty if the options are valid. */
  error: string;
  /** Expiry as Unix time in ms; 0 for no expiry. */
  expiryMs: number;
  /** KEEPTTL: the new value keeps the expiry of the old value. */
  keepsTtl: boolean;
  condition: SetCondition;
  /** The value or digest that the condition compares with. */
  operand: Bytes;
  /** GET: the reply is the old value. */
  returnsOld: boolean;
}

const COMPARISONS: readonly (readonly [word: string, condition: SetCondition])[] = [
  ["ifeq", "value"],
  ["ifne", "not-value"],
  ["ifdeq", "digest"],
  ["ifdne", "not-digest"],
];

/** Maps the options `IFEQ`, `IFNE`, `IFDEQ` and `IFDNE` to their conditions. Null for any other word. */
export function comparisonOf(word: Bytes): SetCondition | null {
  return COMPARISONS.find(([name]) => isWord(word, name))?.[1] ?? null;
}

export function parseSetOptions(clock: ExpiryClock, args: readonly Bytes[]): SetOptions {
  const options: SetOptions = {
    error: "",
    expiryMs: 0,
    keepsTtl: false,
    condition: "none",
    operand: EMPTY_BYTES,
    returnsOld: false,
  };
  let unit: ExpiryUnit | null = null;
  let amount: Bytes | null = null;
  for (let i = 3; i < args.length; i++) {
    const word = args[i];
    if (word === undefined) break;
    const next = args[i + 1];
    const found = EXPIRY_UNITS.find((option) => isWord(word, option));
    const comparison = comparisonOf(word);
    const isFree = options.condition === "none";
    if (found !== undefined && (unit ?? found) === found && !options.keepsTtl && next !== undefined) {
      unit = found;
      amount = next;
      i++;
    } else if (isWord(word, "keepttl") && unit === null) options.keepsTtl = true;
    else if (isWord(word, "get")) options.returnsOld = true;
    else if (isWord(word, "nx") && (isFree || options.condition === "absent")) options.condition = "absent";
    else if (isWord(word, "xx") && (isFree || options.condition === "present")) options.condition = "present";
    else if (comparison !== null && isFree && next !== undefined) {
      options.condition = comparison;
      options.operand = next;
      i++;
    } else {
      options.error = "ERR syntax error";
      return options;
    }
  }
  if (unit === null || amount === null) return options;
  const { error, expiryMs } = expiryTime(clock, unit, amount, "set", "refused");
  options.error = error;
  options.expiryMs = expiryMs;
  return options;
}

/**
 * How SET with these arguments writes. Without options, or with a relative expiry, it is a plain `overwrite`.
 * An absolute expiry may have passed, which makes it a delete that reads first. Every other option needs the
 * current value.
 */
export function accessOfSet(args: readonly Bytes[]): "overwrite" | "exclusive" | "conditional" {
  let access: "overwrite" | "exclusive" = "overwrite";
  for (let i = 3; i < args.length; i += 2) {
    const word = argument(args, i);
    if (isWord(word, "exat") || isWord(word, "pxat")) access = "exclusive";
    else if (!isWord(word, "ex") && !isWord(word, "px")) return "conditional";
  }
  return access;
}

/** Whether SET with these arguments writes only if the key is absent, is present, or passes a comparison. */
export function hasCondition(args: readonly Bytes[]): boolean {
  return args
    .slice(3)
    .some((word) => isWord(word, "nx") || isWord(word, "xx") || comparisonOf(word) !== null);
}

/** SET requires read permission only with an option that returns the old value or compares with it. */
export function keyFlagsOfSet(args: readonly Bytes[]): KeyFlags {
  const reads = args.some((word, at) => at >= 3 && (isWord(word, "get") || comparisonOf(word) !== null));
  return reads ? ["RW", "access", "update"] : ["OW", "update"];
}
