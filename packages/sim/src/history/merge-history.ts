/**
 * What clients did and saw in a `merge` namespace. The n-th operation on a key writes or adds a number whose
 * n-th digit is 1, so a value names the operations that it consists of, and checkers need none of the
 * metadata that the join uses.
 */
import {
  type Dot,
  type LiveValue,
  OUTCOMES,
  type OutcomeCode,
  type ValueType,
  decodeItems,
  utf8Decode,
} from "@kvorum/core";

/** Longer than the leap that a restart can cause in the hybrid clocks: the skew and the reserve. */
export const TIMEOUT_MS = 3_000;

/** Whether a reply tells the client if its request has taken effect. */
export function isKnown(code: OutcomeCode, text: string): boolean {
  return OUTCOMES[code].definite || text.includes("nothing was written");
}

/** Zeros at the end of every number, which make a value large enough to be freed when it has expired. */
const PADDING = 64;

/**
 * The commands of Redis, except for two scripts: `LIMIT` increments and gives a new key an expiry, and `IDLE`
 * changes nothing.
 */
export type MergeCommandName =
  | "GET"
  | "SET"
  | "SETNX"
  | "INCR"
  | "LIMIT"
  | "HSET"
  | "HINCR"
  | "HDEL"
  | "SADD"
  | "SREM"
  | "DEL"
  | "EXPIRE"
  | "IDLE";

export interface MergeCommand {
  readonly name: MergeCommandName;
  /** The field of a hash or the member of a set. Empty for other commands. */
  readonly field: string;
  /** 0 for no expiry, which turns `EXPIRE` into `PERSIST`. */
  readonly ttlMs: number;
  /** The write quorum. A majority by default. */
  readonly w?: number;
}

/**
 * A decoded value. A string has one field without a name, the members of a set have the value 0, and an
 * absent key has no fields.
 */
export interface Content {
  readonly type: ValueType | null;
  readonly fields: ReadonlyMap<string, bigint>;
  /** Infinity if the key never expires. */
  readonly expiryMs: number;
}

export const ABSENT: Content = { type: null, fields: new Map(), expiryMs: Infinity };

/**
 * An execution of a command. A proposer may execute a command several times, and Paxos chooses at most one of
 * the results.
 */
export interface Execution {
  /** The time by the clock of the region. */
  readonly nowMs: number;
  readonly before: Content;
  readonly after: Content;
  readonly edit: "put" | "add" | "remove" | null;
  readonly isReset: boolean;
  readonly isExpirySet: boolean;
}

export interface Period {
  readonly beganUs: number;
  /** Infinity while it lasts. */
  endedUs: number;
}

export interface RegionPeriod extends Period {
  readonly region: string;
}

export interface MergeOperation extends MergeCommand, RegionPeriod {
  readonly key: string;
  /** The position among the operations on its key. */
  readonly index: number;
  /**
   * The executions that may have taken effect: one after an acknowledgment, none after a refusal, and all if
   * the outcome is unknown.
   */
  executions: readonly Execution[];
  /** Whether it was acknowledged, and has not been lost with all the disks that had it. */
  isCertain: boolean;
  /** From the receipt, if the operation was acknowledged and has written something. */
  dot: Dot | null;
}

export class MergeHistory {
  readonly byKey = new Map<string, MergeOperation[]>();
  /** The periods in which a region was isolated from all others. */
  readonly cuts: RegionPeriod[] = [];
  /** The periods in which a region lost a majority of its disks, or gave up its data. */
  readonly losses: RegionPeriod[] = [];
  /** The instants at which no request was running and all replicas were equal. */
  readonly convergedUs: number[] = [];
  /** By key, the values that were found in conflict ledgers. */
  readonly logged = new Map<string, Content[]>();

  /** Whether `later` must have been executed on a state that includes `earlier`. */
  mustKnow(later: MergeOperation, earlier: MergeOperation): boolean {
    if (!earlier.isCertain || earlier.endedUs > later.beganUs) return false;
    if (this.convergedUs.some((us) => earlier.endedUs <= us && us <= later.beganUs)) return true;
    const isBetween = ({ region, beganUs, endedUs }: RegionPeriod): boolean =>
      region === later.region && earlier.beganUs <= endedUs && beganUs <= later.endedUs;
    return later.region === earlier.region && !this.losses.some(isBetween);
  }

  /** Whether any message can have carried `earlier` to `later`. */
  mayKnow(later: MergeOperation, earlier: MergeOperation): boolean {
    const separates = ({ region, beganUs, endedUs }: RegionPeriod): boolean =>
      (region === later.region) !== (region === earlier.region) &&
      beganUs <= earlier.beganUs &&
      later.endedUs <= endedUs;
    return earlier.beganUs < later.endedUs && !this.cuts.some(separates);
  }
}

/** The number that an operation writes or adds. */
export function numberOf({ index }: MergeOperation): bigint {
  return 10n ** BigInt(PADDING + index);
}

/** The indexes of the operations that `number` consists of, each as often as it was counted. */
export function indexesIn(number: bigint): number[] {
  const text = String(number);
  return [...text.matchAll(/[1-9]/g)].flatMap(({ 0: digit, index }) =>
    Array.from({ length: Number(digit) }, () => text.length - 1 - index - PADDING),
  );
}

export function contentOf(held: LiveValue | null): Content {
  if (held === null) return ABSENT;
  const { type, value, expiryMs } = held;
  const items = (type === "string" ? [new Uint8Array(0), value] : (decodeItems(value) ?? [])).map((item) =>
    utf8Decode(item),
  );
  const fields = new Map<string, bigint>();
  while (items.length > 0) fields.set(items.shift() ?? "", type === "set" ? 0n : BigInt(items.shift() ?? ""));
  return { type, fields, expiryMs: expiryMs || Infinity };
}

export function operationText({ name, field, index, region, beganUs }: MergeOperation): string {
  return `${`${name} ${field}`.trim()} (#${index}, ${region}, ${(beganUs / 1e6).toFixed(3)} s)`;
}
