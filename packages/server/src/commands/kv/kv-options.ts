/** Parses the options of the KV commands. Keywords may come in any case and order, each at most once. */
import {
  ALL,
  EACH_QUORUM,
  EMPTY_BYTES,
  QUORUM,
  VALUE_TYPES,
  type Bytes,
  type ConditionKind,
  type Durability,
  type FallbackUse,
  type MemberApi,
  type ReadRepair,
  type ValueType,
} from "@kvorum/core";
import { argument, latin1, wholeNumber } from "../../protocol/arguments.ts";
import { isWord } from "../../protocol/command-table.ts";
import type { Session } from "../session/session.ts";
import { keyReplicas } from "./namespaces.ts";

export type KvOption =
  | "r"
  | "w"
  | "context"
  | "durability"
  | "ttl"
  | "pxat"
  | "keepttl"
  | "type"
  | "fallbacks"
  | "timeout"
  | "repair"
  | "serial"
  | "ifcontext"
  | "ifabsent"
  | "ifpresent"
  | "ifvalue";

export interface KvOptions {
  /** Error reply, including its code; empty if the options are valid. */
  error: string;
  /** Replicas that must answer a read: 1 or more, `QUORUM`, `EACH_QUORUM` or `ALL`. */
  r: number;
  /** Whether R was given explicitly. The read is then a plain one, even under `strong`. */
  hasExplicitR: boolean;
  w: number;
  context: string | null;
  durability: Durability;
  fallbacks: FallbackUse;
  /** Expiry as Unix time in ms; 0 for no expiry. */
  expiryMs: number;
  /** Whether the write keeps the TTL that the key has when the write is decided. */
  keepsTtl: boolean;
  type: ValueType;
  timeoutMs: number;
  repair: ReadRepair;
  /** `serial` asks for a serial read, and `condition` for a conditional write. Both need a majority. */
  serial: boolean;
  condition: ConditionKind;
  operand: Bytes;
}

/** Options that take no value. */
const ALONE: readonly KvOption[] = ["serial", "keepttl", "ifabsent", "ifpresent"];
const CONDITIONS: Readonly<Partial<Record<KvOption, ConditionKind>>> = {
  ifcontext: "context",
  ifabsent: "absent",
  ifpresent: "present",
  ifvalue: "value",
};
/** Options that cannot be combined with a conditional write or a serial read. */
const PLAIN: readonly KvOption[] = ["r", "context", "durability", "fallbacks", "repair"];
const NOT_WITH_KEEPTTL: readonly KvOption[] = ["ttl", "pxat", "type"];

const ECHO_CHARS_MAX = 64;
type Choice = "durability" | "fallbacks" | "repair" | "type";
/** The options whose value is one of a few words, and how an error lists these. */
const CHOICES: { readonly [Name in Choice]: readonly [words: readonly KvOptions[Name][], text: string] } = {
  durability: [["fsync", "os"], "'fsync' or 'os'"],
  fallbacks: [["allow", "deny"], "'allow' or 'deny'"],
  repair: [["before", "after", "none"], "'before', 'after' or 'none'"],
  type: [VALUE_TYPES, "string, hash, set, zset or list"],
};

/** Parses the options in `args`, starting at index `from`. An option that is not in `known` is an error. */
export function parseKvOptions(
  { frontend: { member }, namespace, defaults, ageMs }: Session,
  args: readonly Bytes[],
  from: number,
  known: readonly KvOption[],
): KvOptions {
  const options: KvOptions = {
    error: "",
    r: defaults.r,
    hasExplicitR: false,
    w: defaults.w,
    context: null,
    durability: defaults.durability,
    fallbacks: defaults.fallbacks,
    expiryMs: 0,
    keepsTtl: false,
    type: "string",
    timeoutMs: defaults.timeoutMs,
    repair: "after",
    serial: false,
    condition: "none",
    operand: EMPTY_BYTES,
  };
  const seen = new Set<KvOption>();
  for (let i = from; i < args.length && options.error === ""; i++) {
    const word = argument(args, i);
    const option = known.find((name) => isWord(word, name));
    const isAlone = option !== undefined && ALONE.includes(option);
    const value = isAlone ? EMPTY_BYTES : args[i + 1];
    if (!isAlone) i++;
    if (option === undefined)
      options.error = `ERR unknown option '${shown(word)}'; expected one of ${namesOf(known)}`;
    else if (seen.has(option)) options.error = `ERR option ${option.toUpperCase()} is given twice`;
    else if (value === undefined) options.error = `ERR option ${option.toUpperCase()} needs a value`;
    else if (option === "r" || option === "w")
      options.error = readReplicas(keyReplicas(member.topology, namespace), options, option, value);
    else options.error = readOption(member, options, option, value);
    if (option !== undefined) seen.add(option);
  }
  options.hasExplicitR = seen.has("r");
  options.timeoutMs -= ageMs;
  if (options.error === "") options.error = mixed(options, seen);
  return options;
}

/** Checks for incompatible options. Returns the error reply, or "" if there are none. */
function mixed({ serial }: KvOptions, seen: ReadonlySet<KvOption>): string {
  if (seen.has("ttl") && seen.has("pxat")) return "ERR TTL cannot be combined with PXAT";
  const conditions = [...seen].filter((option) => CONDITIONS[option] !== undefined);
  if (conditions.length > 1) return `ERR a write can have only one condition, but got ${namesOf(conditions)}`;
  if (seen.has("keepttl") && (conditions.length === 0 || NOT_WITH_KEEPTTL.some((option) => seen.has(option))))
    return `ERR KEEPTTL requires a condition, and cannot be combined with ${namesOf(NOT_WITH_KEEPTTL)}`;
  const plain = PLAIN.find((option) => seen.has(option));
  if (plain === undefined || (conditions.length === 0 && !serial)) return "";
  const decided = conditions[0] ?? "serial";
  return `ERR ${namesOf([plain])} cannot be combined with ${namesOf([decided])}, which always needs a majority of the replicas and fsync`;
}

/** Applies one option to `options`. Returns an error reply if its value is invalid, and "" otherwise. */
function readOption(
  member: MemberApi,
  options: KvOptions,
  option: Exclude<KvOption, "r" | "w">,
  value: Bytes,
): string {
  switch (option) {
    case "context":
      options.context = latin1(value);
      return "";
    case "durability":
    case "fallbacks":
    case "repair":
    case "type":
      return readChoice(options, option, value);
    case "ttl":
      return readTtl(member, options, value);
    case "pxat":
      options.expiryMs = wholeNumber(value, 1, Number.MAX_SAFE_INTEGER);
      return Number.isNaN(options.expiryMs) ? "ERR PXAT must be a positive Unix time in ms" : "";
    case "keepttl":
      options.keepsTtl = true;
      return "";
    case "timeout":
      return readTimeout(member, options, value);
    case "serial":
      options.serial = true;
      return "";
    case "ifcontext":
    case "ifabsent":
    case "ifpresent":
    case "ifvalue":
      options.condition = CONDITIONS[option] ?? "none";
      options.operand = value;
      return "";
  }
}

/** Parses the value of R or W, and returns an error reply or "". A key has `most` replicas. */
function readReplicas(most: number, options: KvOptions, option: "r" | "w", value: Bytes): string {
  const replicas = replicasOf(value, most);
  options[option] = replicas;
  if (!Number.isNaN(replicas)) return "";
  return `ERR ${option.toUpperCase()} must be 'one', 'quorum', 'local_quorum', 'each_quorum', 'all' or a number from 1 to ${most} (the replication factor)`;
}

function replicasOf(value: Bytes, most: number): number {
  if (isWord(value, "one")) return 1;
  if (isWord(value, "quorum") || isWord(value, "local_quorum")) return QUORUM;
  if (isWord(value, "each_quorum")) return EACH_QUORUM;
  return isWord(value, "all") ? ALL : wholeNumber(value, 1, most);
}

function readChoice<Name extends Choice>(options: Pick<KvOptions, Name>, name: Name, value: Bytes): string {
  const [words, text] = CHOICES[name];
  const found = words.find((word) => isWord(value, word));
  if (found === undefined) return `ERR ${name.toUpperCase()} must be ${text}`;
  options[name] = found;
  return "";
}

function readTtl(member: MemberApi, options: KvOptions, value: Bytes): string {
  const ttlMs = wholeNumber(value, 1, member.limits.ttlMsMax);
  if (Number.isNaN(ttlMs))
    return `ERR TTL must be between 1 and ${member.limits.ttlMsMax} milliseconds (ttlMsMax)`;
  options.expiryMs = member.nowMs() + ttlMs;
  return "";
}

function readTimeout({ limits }: MemberApi, options: KvOptions, value: Bytes): string {
  options.timeoutMs = wholeNumber(value, 1, limits.timeoutMsMax);
  if (!Number.isNaN(options.timeoutMs)) return "";
  return `ERR TIMEOUT must be between 1 and ${limits.timeoutMsMax} milliseconds (timeoutMsMax)`;
}

function shown(word: Bytes): string {
  return latin1(word.subarray(0, ECHO_CHARS_MAX));
}

function namesOf(known: readonly KvOption[]): string {
  return known.map((name) => name.toUpperCase()).join(", ");
}
