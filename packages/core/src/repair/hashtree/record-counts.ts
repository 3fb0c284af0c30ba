/**
 * Counts the records of one slot by namespace, so that counting keys needs no reads. A record is in one of
 * three kinds of group: dead, lasting, or a bucket of keys that expire at about the same time.
 *
 * A namespace's buckets double in width when there are too many, and a key counts as live until its bucket
 * ends or it is purged. The number of live keys is thus an upper bound. It must not decide when expired
 * values are purged, which is the job of `ExpiryTimes`.
 *
 * Scans use the counts to skip slots, and `DBSIZE` to count keys. Each partition keeps the sum of its slots,
 * because clients send `INFO` with every connection, and a request that visited 16,384 slots would delay all
 * others.
 *
 * No write tells a member that a key has expired, so a timer takes the buckets that have ended out of the
 * sums.
 */
import type { ByteReader } from "../../base/byte-reader.ts";
import type { ByteWriter } from "../../base/byte-writer.ts";
import type { NamespaceId } from "../../model/namespace.ts";
import { CountTable } from "./count-table.ts";

/** The width of the narrowest bucket, and the unit of all times in the table. */
const TICK_MS = 1_024;
/** The namespaces of a slot share `BUCKETS_MAX` buckets, but each may have `BUCKETS_MIN`. */
const BUCKETS_MAX = 32;
const BUCKETS_MIN = 3;

/**
 * The row of a namespace whose buckets have been compacted. It counts nothing: `keys` is how much wider than
 * a tick they are, and `bytes` the time up to which expired keys are in `DEAD`.
 */
const SCALE = 0;
/** Tombstones, and the keys of buckets that were dropped after their end. Their bytes are not counted. */
const DEAD = 1;
/** Keys that never expire. The group of a bucket is this number plus the time of its end. */
const LASTING = 2;

/** The only group in the totals of a partition. */
export const LIVE = 0;

export class RecordCounts {
  #table = new CountTable();
  /** The table that sums the keys that are live at `#asOfMs`, over the slots of a partition. */
  #totals: CountTable | null = null;
  #asOfMs = 0;
  /** No bucket ends between the last `advance` and this time. */
  nextEndMs = 0;
  /** The number of records that are dead or will expire. */
  transient = 0;

  get memoryBytes(): number {
    return this.#table.memoryBytes;
  }

  /** Adds or removes a record. `untilMs` is its last expiry: 0 if it has no value, `Infinity` for never. */
  add(namespace: NamespaceId, untilMs: number, sign: 1 | -1, bytes: number): void {
    const table = this.#table;
    const { rows } = table;
    const group = this.#groupOf(namespace, untilMs);
    table.add(namespace, group, sign, group === DEAD ? 0 : sign * bytes);
    if (endOf(group) > this.#asOfMs) {
      this.#totals?.add(namespace, LIVE, sign, sign * bytes);
      this.nextEndMs = Math.min(this.nextEndMs, endOf(group));
    }
    if (group === LASTING) return;
    this.transient += sign;
    if (table.rows > rows) this.#compact(namespace);
    else if (table.rows < rows && this.#bucketsOf(namespace) === 0) {
      const pastMs = table.find(namespace, DEAD) < 0 ? 0 : this.#pastMs(namespace);
      this.#setScale(namespace, TICK_MS, pastMs);
    }
  }

  /** Moves the slot's live keys from the totals that have had them to `totals`. */
  countIn(totals: CountTable | null): void {
    for (let row = 0; row < this.#table.rows; row++) {
      if (this.#endMs(row) <= this.#asOfMs) continue;
      this.#addRow(this.#totals, row, -1);
      this.#addRow(totals, row, 1);
    }
    this.#totals = totals;
  }

  /** Brings the totals to `nowMs`, which is earlier than the last time if a wrong clock was corrected. */
  advance(nowMs: number): void {
    this.nextEndMs = Infinity;
    for (let row = 0; row < this.#table.rows; row++) {
      const endMs = this.#endMs(row);
      if (endMs > nowMs !== endMs > this.#asOfMs) this.#addRow(this.#totals, row, endMs > nowMs ? 1 : -1);
      if (endMs > nowMs) this.nextEndMs = Math.min(this.nextEndMs, endMs);
    }
    this.#asOfMs = nowMs;
  }

  /** The exact number of the namespace's records, including tombstones. */
  recordsOf(namespace: NamespaceId): number {
    const table = this.#table;
    let records = 0;
    for (let row = table.seek(namespace, DEAD); row < table.rows && table.namespace(row) === namespace; row++)
      records += table.keys(row);
    return records;
  }

  /** The namespaces that have records. With `areTransient`, only dead and expiring records count. */
  namespaces(areTransient = false): NamespaceId[] {
    const table = this.#table;
    const namespaces: NamespaceId[] = [];
    for (let row = 0; row < table.rows; row++)
      if (table.namespace(row) !== namespaces.at(-1) && !(areTransient && table.group(row) === LASTING))
        namespaces.push(table.namespace(row));
    return namespaces;
  }

  /** The number or the bytes of the keys in all namespaces that count as live at `nowMs`. */
  live(column: "keys" | "bytes", nowMs: number): number {
    const table = this.#table;
    let sum = 0;
    for (let row = 0; row < table.rows; row++)
      if (this.#endMs(row) > nowMs) sum += column === "keys" ? table.keys(row) : table.bytes(row);
    return sum;
  }

  /**
   * Whether any key of the namespace may be live at `nowMs`. Also true if buckets were dropped while the
   * clock was ahead, because their keys may still be live.
   */
  mayLive(namespace: NamespaceId, nowMs: number): boolean {
    const table = this.#table;
    for (let row = table.seek(namespace); row < table.rows && table.namespace(row) === namespace; row++)
      if ((table.group(row) === SCALE ? table.bytes(row) * TICK_MS : this.#endMs(row)) > nowMs) return true;
    return false;
  }

  /** A time before which no key expires, as far as the buckets can tell; `Infinity` if none ever does. */
  get earliestExpiryMs(): number {
    const table = this.#table;
    let earliestMs = Infinity;
    for (let row = 0; row < table.rows; row++) {
      const namespace = table.namespace(row);
      if (table.group(row) === DEAD && this.#pastMs(namespace) > 0) return 0;
      if (table.group(row) > LASTING)
        earliestMs = Math.min(earliestMs, this.#endMs(row) - this.#widthMs(namespace));
    }
    return earliestMs;
  }

  write(out: ByteWriter): void {
    this.#table.write(out);
  }

  static read(from: ByteReader): RecordCounts {
    const counts = new RecordCounts();
    counts.#table = CountTable.read(from);
    return counts.#withTransient();
  }

  /**
   * Reads the counts in a snapshot of layout 1, which 1.0.0-rc.2 and rc.3 wrote. A count is keys u32 and
   * bytes u64, and times are in ms.
   *
   *     number of namespaces u16, and for each: namespace u16, records u64
   *     number of namespaces u16, and for each: namespace u16, count of the lasting keys, width u64, time up
   *     to which buckets were dropped u64, number of buckets u32, and for each bucket: end u64, count
   */
  static readLayout1(from: ByteReader): RecordCounts {
    const counts = new RecordCounts();
    const table = counts.#table;
    const readLive = (namespace: NamespaceId, group: number): void => {
      const keys = from.u32();
      table.add(namespace, group, keys, from.u64());
      table.add(namespace, DEAD, -keys, 0);
    };
    for (let left = from.u16(); left > 0 && !from.failed; left--) table.add(from.u16(), DEAD, from.u64(), 0);
    for (let left = from.u16(); left > 0 && !from.failed; left--) {
      const namespace = from.u16();
      readLive(namespace, LASTING);
      const [widthMs, pastMs] = [from.u64(), from.u64()];
      for (let buckets = from.u32(); buckets > 0 && !from.failed; buckets--)
        readLive(namespace, LASTING + from.u64() / TICK_MS);
      const [hasBuckets, hasDead] = [counts.#bucketsOf(namespace) > 0, table.find(namespace, DEAD) >= 0];
      counts.#setScale(namespace, hasBuckets ? widthMs : TICK_MS, hasDead ? pastMs : 0);
    }
    for (const namespace of counts.namespaces(true)) counts.#compact(namespace);
    return counts.#withTransient();
  }

  #withTransient(): this {
    const table = this.#table;
    for (let row = 0; row < table.rows; row++)
      if (table.group(row) === DEAD || table.group(row) > LASTING) this.transient += table.keys(row);
    return this;
  }

  #groupOf(namespace: NamespaceId, untilMs: number): number {
    if (untilMs === Infinity) return LASTING;
    if (untilMs <= this.#pastMs(namespace)) return DEAD;
    const widthMs = this.#widthMs(namespace);
    return LASTING + (Math.ceil(untilMs / widthMs) * widthMs) / TICK_MS;
  }

  /** If a namespace has too many buckets, drops those that have ended and widens the rest. */
  #compact(namespace: NamespaceId): void {
    if (this.#bucketsOf(namespace) <= BUCKETS_MIN) return;
    const table = this.#table;
    const limit = Math.max(BUCKETS_MIN, BUCKETS_MAX / this.#namespacesWithBuckets());
    if (this.#bucketsOf(namespace) <= limit) return;
    let widthMs = this.#widthMs(namespace);
    const pastMs = Math.max(this.#pastMs(namespace), Math.floor(this.#asOfMs / widthMs) * widthMs);
    const [first, end] = [table.seek(namespace, LASTING + 1), table.seek(namespace + 1)];
    const buckets = Array.from({ length: end - first }, (_, at) => ({
      endMs: this.#endMs(first + at),
      keys: table.keys(first + at),
      bytes: table.bytes(first + at),
    }));
    const open = buckets.filter(({ endMs }) => endMs > pastMs);
    // Leave room for new buckets, so that compactions are rare.
    while (new Set(open.map(({ endMs }) => Math.ceil(endMs / widthMs))).size > 0.75 * limit) widthMs *= 2;
    this.#setScale(namespace, widthMs, pastMs);
    table.remove(table.seek(namespace, LASTING + 1), table.seek(namespace + 1));
    for (const { endMs, keys, bytes } of buckets)
      table.add(namespace, this.#groupOf(namespace, endMs), keys, endMs > pastMs ? bytes : 0);
  }

  #bucketsOf(namespace: NamespaceId): number {
    return this.#table.seek(namespace + 1) - this.#table.seek(namespace, LASTING + 1);
  }

  #namespacesWithBuckets(): number {
    const table = this.#table;
    let count = 0;
    for (let row = 0; row < table.rows; row++) {
      const isLast = row + 1 === table.rows || table.namespace(row + 1) !== table.namespace(row);
      if (isLast && table.group(row) > LASTING) count++;
    }
    return count;
  }

  #widthMs(namespace: NamespaceId): number {
    return TICK_MS * (1 + this.#table.keys(this.#table.find(namespace, SCALE)));
  }

  #pastMs(namespace: NamespaceId): number {
    return TICK_MS * this.#table.bytes(this.#table.find(namespace, SCALE));
  }

  #setScale(namespace: NamespaceId, widthMs: number, pastMs: number): void {
    const table = this.#table;
    const row = table.find(namespace, SCALE);
    if (row >= 0 || widthMs > TICK_MS || pastMs > 0)
      table.add(
        namespace,
        SCALE,
        widthMs / TICK_MS - 1 - table.keys(row),
        pastMs / TICK_MS - table.bytes(row),
      );
  }

  #endMs(row: number): number {
    return endOf(this.#table.group(row));
  }

  #addRow(totals: CountTable | null, row: number, sign: 1 | -1): void {
    const table = this.#table;
    totals?.add(table.namespace(row), LIVE, sign * table.keys(row), sign * table.bytes(row));
  }
}

/** The time from which the keys of a group no longer count as live. */
function endOf(group: number): number {
  return group < LASTING ? -Infinity : group === LASTING ? Infinity : (group - LASTING) * TICK_MS;
}
