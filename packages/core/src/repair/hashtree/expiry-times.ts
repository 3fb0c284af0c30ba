/**
 * Knows when and where a slot has to be read to find its expired values. The slot's keys are divided by their
 * hash into ranges of a few dozen records, and each range has a time before which none of them expires.
 *
 * A write can only lower that time, and only a read of the range raises it. The time is thus never too late,
 * whatever other TTLs the range has. If it is too early, because a key was overwritten, that costs one read.
 *
 * An index by expiry time would add a row to every write with a TTL, and reading a whole slot for each
 * expired key would scan a large member continuously. A range with a dead record is read again after four
 * minutes, because the round may fail or the coordinator may restart. If the clock turns out to have been
 * ahead, that would be too late, so all ranges of the slot become due.
 */
import { assert } from "../../base/assert.ts";
import type { ByteReader } from "../../base/byte-reader.ts";
import type { ByteWriter } from "../../base/byte-writer.ts";
import { HASH_BITS } from "./tree-digests.ts";

export const HASHES = 1 << HASH_BITS;
/** The ranges are halved when they have more records on average, and joined below a quarter of that. */
const RANGE_RECORDS_MAX = 32;
const NEVER = 0xffff_ffff;

/** The key hashes in `[from, to)`. */
export interface HashRange {
  readonly from: number;
  to: number;
}

export class ExpiryTimes {
  /** By range, in seconds since 1970, rounded up. The length is a power of two. */
  #times: Uint32Array = new Uint32Array(1).fill(NEVER);
  /** What `#times` becomes if the current read completes. Null between reads. */
  #next: Uint32Array | null = null;
  #earliest = NEVER;
  /** The latest time by the clock at which `postpone` was called. */
  #postponedAtMs = 0;
  /** The earliest expiry that was noted since `ExpiredValues` last reset this field. It is not stored. */
  notedMs = Infinity;

  /** The times of a slot of which only the earliest possible expiry is known. Null if there is none. */
  static notBefore(earliestMs: number): ExpiryTimes | null {
    if (earliestMs === Infinity) return null;
    const times = new ExpiryTimes();
    times.note(0, earliestMs);
    return times;
  }

  get memoryBytes(): number {
    return this.#times.byteLength;
  }

  /** No range is due before this time. */
  get earliestMs(): number {
    return 1_000 * this.#earliest;
  }

  /** Divides the ranges until they suit a slot of so many records. Both halves inherit the time. */
  fit(records: number): void {
    let { length } = this.#times;
    while (length < HASHES && records > RANGE_RECORDS_MAX * length) length *= 2;
    if (length === this.#times.length) return;
    this.#times = resized(this.#times, length);
    if (this.#next !== null) this.#next = resized(this.#next, length);
  }

  /** Notes a record with this key hash, which was written or read, and expires at `untilMs`. */
  note(hash: number, untilMs: number): void {
    const range = (hash * this.#times.length) >>> HASH_BITS;
    const time = Math.min(Math.ceil(untilMs / 1_000), NEVER - 1);
    if (time < (this.#times[range] ?? 0)) this.#times[range] = time;
    if (this.#next !== null && time < (this.#next[range] ?? 0)) this.#next[range] = time;
    if (time < this.#earliest) this.#earliest = time;
    if (untilMs < this.notedMs) this.notedMs = untilMs;
  }

  /** Notes a record that is dead at `nowMs`, so that it is read again in case it is not purged. */
  postpone(hash: number, nowMs: number, delayMs: number): void {
    this.#postponedAtMs = Math.max(this.#postponedAtMs, Math.floor(nowMs));
    this.note(hash, nowMs + delayMs);
  }

  /** Makes all ranges due if records were postponed by a clock that was ahead, and so for too long. */
  checkClock(nowMs: number): void {
    if (nowMs >= this.#postponedAtMs) return;
    this.#times.fill(0);
    this.#next = null;
    this.#earliest = 0;
    this.#postponedAtMs = 0;
  }

  /** The ranges that may have a record that has expired at `atMs`. Adjacent ones are joined. */
  due(atMs: number): HashRange[] {
    const due: HashRange[] = [];
    const width = HASHES / this.#times.length;
    for (let range = 0; range < this.#times.length; range++) {
      if (1_000 * (this.#times[range] ?? 0) > atMs) continue;
      const last = due.at(-1);
      if (last?.to === range * width) last.to += width;
      else due.push({ from: range * width, to: (range + 1) * width });
    }
    return due;
  }

  /** The earliest time among the ranges that are not due at `atMs`. */
  earliestAfter(atMs: number): number {
    return (
      1_000 * this.#times.reduce((min, time) => (1_000 * time > atMs ? Math.min(min, time) : min), NEVER)
    );
  }

  /**
   * Call before `ranges` are read, and then note each of their records that expires. The times change only in
   * `endRead`, so a read that fails or is interrupted by a restart loses nothing.
   */
  beginRead(ranges: readonly HashRange[]): void {
    const width = HASHES / this.#times.length;
    this.#next = this.#times.slice();
    for (const { from, to } of ranges) {
      assert(from % width === 0 && to % width === 0, "a time is raised only if its whole range is read");
      this.#next.fill(NEVER, from / width, to / width);
    }
  }

  /** Completes a read of a slot that now has so many records. */
  endRead(records: number): void {
    if (this.#next === null) return;
    let { length } = this.#next;
    while (length > 1 && 4 * records < RANGE_RECORDS_MAX * length) length /= 2;
    this.#times = length === this.#next.length ? this.#next : resized(this.#next, length);
    this.#next = null;
    this.#findEarliest();
  }

  /** Layout: last postponement in ms u64, number of ranges u32, their times (little-endian u32s). */
  write(out: ByteWriter): void {
    out.u64(this.#postponedAtMs);
    out.u32(this.#times.length);
    out.bytes(new Uint8Array(this.#times.buffer));
  }

  static read(from: ByteReader): ExpiryTimes {
    const times = new ExpiryTimes();
    times.#postponedAtMs = from.u64();
    const length = from.u32();
    const stored = from.bytes(4 * length);
    if (HASHES % length !== 0) from.fail();
    if (from.failed) return times;
    times.#times = new Uint32Array(length);
    new Uint8Array(times.#times.buffer).set(stored);
    times.#findEarliest();
    return times;
  }

  #findEarliest(): void {
    this.#earliest = this.#times.reduce((min, time) => Math.min(min, time));
  }
}

/** The times for another number of ranges. Each new range gets the earliest of those that it overlaps. */
function resized(times: Uint32Array, length: number): Uint32Array {
  const result = new Uint32Array(length).fill(NEVER);
  const finest = Math.max(length, times.length);
  for (let part = 0; part < finest; part++) {
    const to = Math.floor((part * length) / finest);
    result[to] = Math.min(result[to] ?? 0, times[Math.floor((part * times.length) / finest)] ?? 0);
  }
  return result;
}
