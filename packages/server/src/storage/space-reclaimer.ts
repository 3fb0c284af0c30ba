/**
 * Returns the space of deleted, expired and moved records to the file system
 * (design/storage.md#compaction). RocksDB compacts only as new data arrives, so a member that has lost
 * most of its data would otherwise never shrink.
 *
 * The member knows the exact bytes of each slot's live records, and the engine estimates the bytes of the
 * files that hold them. A key range whose files are much larger than its live rows is compacted. Deletes are
 * not counted, so this works for any size of value or engine, and after a restart.
 *
 * A member compacts in steps of at most 256 MiB, because a step cannot be interrupted, and a shutdown or the
 * end of a turn waits for it. One slot of a large member holds many gigabytes, so a step ends at a key that a
 * binary search over the engine's size estimates finds.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { type Bytes, type Events, type MemberApi, SLOTS, type SlotRange, slotStart } from "@kvorum/core";
import { compactionSpaceNeeded } from "./compaction-space.ts";
import { SMALL_ENGINE_BYTES } from "./compaction-turns.ts";
import { type RocksEngine, errorOf } from "./rocks-engine.ts";

export interface ReclaimerDeps {
  readonly engine: Pick<
    RocksEngine,
    "fileBytes" | "compact" | "freeDiskBytes" | "hasFailedInBackground" | "isCompacting"
  >;
  /** Returns the bytes of live records in `slots`, or null while that is unknown. */
  readonly recordBytes: (slots: SlotRange) => number | null;
  /** The bytes of live rows other than records: hints, the regions' backlog, and the conflict ledger. */
  readonly otherBytes: () => number;
  readonly trimmer: MemberApi["trimmer"];
  /** Whether a large compaction may begin now, unasked. Replicas take turns. */
  readonly mayCompact: () => boolean;
  /** By event name, a warning for each resource that an engine of this size lacks. Each is logged once. */
  readonly warnings: (engineBytes: number) => Readonly<Record<string, string | null>>;
  readonly events: Events;
}

/** Status of the latest compaction that an operator has requested since the member started. */
export interface CompactionStatus {
  readonly state: "none" | "running" | "done" | "failed";
  /** Bytes of the table files before and after the compaction. The two are equal until it is done. */
  readonly bytesBefore: number;
  readonly bytesAfter: number;
  /** The error message if `state` is `failed`, otherwise empty. */
  readonly error: string;
}

export type Compactor = Pick<SpaceReclaimer, "compactAll" | "status">;

interface Range {
  readonly from: Bytes;
  readonly to: Bytes;
  readonly liveBytes: () => number | null;
  /** Bytes of table files for this range, as last measured. */
  fileBytes: number;
  /** File bytes beyond the live ones after the last compaction: indexes, filters and uncounted rows. */
  overheadBytes: number;
}

const MIB = 1024 * 1024;
const POLL_INTERVAL_MS = 30_000;
const SLOTS_OF_RANGE = 64;
/** A range is compacted at this multiple of its live bytes, so freeing a byte rewrites at most two. */
const WASTE_FACTOR = 1.5;
const SPACE_POLL_MS = 200;
const TURN_POLL_MS = 1_000;

/** Dead bytes that justify a compaction while the engine's size is unchanged since the last check. */
const DEAD_BYTES_AT_REST = 4 * MIB;
/** The least share of dead bytes in an idle engine, because all overlapping files are rewritten. */
const DEAD_SHARE_AT_REST = 1 / 16;
/** Dead bytes that justify a compaction during writes. RocksDB soon removes smaller amounts itself. */
const DEAD_BYTES_BUSY = 512 * MIB;
/**
 * The most that one compaction covers. A shutdown and the end of a turn wait for one step, so a larger range
 * is divided. Smaller steps would multiply the work, because each also rewrites the files that overlap it,
 * including a first level of this size.
 */
const STEP_BYTES = 256 * MIB;
/** A step ends at a key prefix of this length, which has the slot, the namespace, and half of the hash. */
const PREFIX_BYTES = 6;
/** Keys, indexes and filters make table files at most this much larger than their live rows. */
const FILE_FACTOR = 1.25;

const FIRST_KEY = Uint8Array.of(0);
const LAST_KEY = Uint8Array.of(0xff);

export class SpaceReclaimer {
  readonly #deps: ReclaimerDeps;
  /** Key ranges that cover the whole engine, in key order. */
  readonly #ranges: readonly Range[];
  readonly #timer: NodeJS.Timeout;
  /** Promise chain that serializes periodic checks and requested compactions. */
  #work: Promise<void> = Promise.resolve();
  #isPolling = false;
  #isStopped = false;
  readonly #warned = new Set<string>();
  #lastBytes = 0;
  #trimmedBytes = 0;
  #status: CompactionStatus = { state: "none", bytesBefore: 0, bytesAfter: 0, error: "" };

  constructor(deps: ReclaimerDeps) {
    this.#deps = deps;
    const records = Array.from({ length: SLOTS / SLOTS_OF_RANGE }, (_, i) => {
      const slots = { first: i * SLOTS_OF_RANGE, last: (i + 1) * SLOTS_OF_RANGE - 1 };
      const from = i === 0 ? FIRST_KEY : slotStart(slots.first);
      return { from, to: slotStart(slots.last + 1), liveBytes: () => deps.recordBytes(slots) };
    });
    const others = { from: slotStart(SLOTS), to: LAST_KEY, liveBytes: deps.otherBytes };
    this.#ranges = [...records, others].map((range) => ({ ...range, fileBytes: 0, overheadBytes: 0 }));
    this.#warn(0);
    this.#timer = setInterval(() => void this.check(), POLL_INTERVAL_MS).unref();
  }

  get status(): CompactionStatus {
    return this.#status;
  }

  /** Periodic check: compacts the ranges with much dead data, if that frees enough space. Never rejects. */
  async check(): Promise<void> {
    if (this.#isPolling) return;
    this.#isPolling = true;
    await this.#enqueue(() => this.#reclaim());
    this.#isPolling = false;
  }

  /** Starts compacting the whole engine, unless that is already running. `status` reports the outcome. */
  compactAll(): void {
    if (this.#status.state === "running") return;
    this.#status = { state: "running", bytesBefore: 0, bytesAfter: 0, error: "" };
    const compact = async (): Promise<void> => {
      const bytesBefore = await this.#engineBytes();
      this.#status = { ...this.#status, bytesBefore, bytesAfter: bytesBefore };
      await new Promise<void>((resolve) => this.#deps.trimmer.trimNow(resolve));
      this.#deductTrimmed();
      await this.#measure(this.#ranges);
      await this.#compact(this.#ranges);
      const bytesAfter = await this.#engineBytes();
      this.#status = { state: "done", bytesBefore, bytesAfter, error: "" };
    };
    void this.#enqueue(compact, (error) => (this.#status = { ...this.#status, state: "failed", error }));
  }

  /** Stops the periodic checks. A running compaction ends after its current step. */
  stop(): void {
    this.#isStopped = true;
    clearInterval(this.#timer);
  }

  #enqueue(job: () => Promise<void>, onFailure?: (text: string) => void): Promise<void> {
    this.#work = this.#work.then(job).catch((error: unknown) => {
      const { text } = errorOf(error);
      onFailure?.(text);
      if (this.#isStopped) return;
      this.#deps.events.event(
        "warn",
        "compaction-failed",
        `a compaction failed (${text}); check the disk and its free space`,
        {},
      );
    });
    return this.#work;
  }

  async #reclaim(): Promise<void> {
    const bytes = await this.#engineBytes();
    const atRest = Math.max(DEAD_BYTES_AT_REST, DEAD_SHARE_AT_REST * bytes);
    const worthBytes = Math.min(DEAD_BYTES_BUSY, bytes === this.#lastBytes ? atRest : Infinity);
    const mayContinue = (): boolean => bytes <= SMALL_ENGINE_BYTES || this.#deps.mayCompact();
    this.#lastBytes = bytes;
    this.#warn(bytes);
    this.#deductTrimmed();
    if (bytes < worthBytes || !mayContinue()) return;
    await this.#measure(this.#ranges);
    const wasteful = this.#ranges.filter((range) => deadBytesOf(range) > 0);
    if (wasteful.reduce((sum, range) => sum + deadBytesOf(range), 0) >= worthBytes)
      await this.#compact(wasteful, mayContinue);
  }

  /** Acceptor rows count as overhead of the last range, which falls once they have been trimmed. */
  #deductTrimmed(): void {
    const { trimmedBytes } = this.#deps.trimmer;
    for (const range of this.#ranges.slice(-1))
      range.overheadBytes = Math.max(0, range.overheadBytes - (trimmedBytes - this.#trimmedBytes));
    this.#trimmedBytes = trimmedBytes;
  }

  /** Compacts `ranges` step by step, while `mayContinue`. They must be in key order and freshly measured. */
  async #compact(ranges: readonly Range[], mayContinue = () => true): Promise<void> {
    for (const group of groupsOf(this.#ranges, ranges)) {
      if (!mayContinue()) return;
      const liveBytes = liveBytesOf(group);
      const to = group.at(-1)?.to ?? LAST_KEY;
      for (let from = group[0]?.from ?? FIRST_KEY; from !== to;) {
        if (this.#isStopped) throw new Error("the member is stopping");
        if (mayContinue()) {
          const neededBytes = await this.#missingSpace();
          if (neededBytes !== null) return this.#compactAtOnce(neededBytes);
          const end = await this.#endOfStep(from, to);
          await this.#deps.engine.compact(from, end);
          from = end;
        } else {
          // A divided range waits here for the next turn, because starting over would never reach its end.
          // An operator's compaction covers all ranges, so it takes over instead.
          if (this.#status.state === "running") return;
          await sleep(TURN_POLL_MS, undefined, { ref: false });
        }
      }
      await this.#noteOverhead(group, liveBytes);
    }
  }

  /** Returns `to`, or the last key prefix before it that leaves at most `STEP_BYTES` of files in the step. */
  async #endOfStep(from: Bytes, to: Bytes): Promise<Bytes> {
    const fits = async (end: Bytes) => (await this.#deps.engine.fileBytes(from, end)) <= STEP_BYTES;
    let [low, high] = [numberOf(from) + 1, numberOf(to)];
    if (low >= high || (await fits(to))) return to;
    while (high - low > 1) {
      const middle = Math.floor((low + high) / 2);
      if (await fits(prefixOf(middle))) low = middle;
      else high = middle;
    }
    return prefixOf(low);
  }

  /** The space that a step needs, or null if the disk has it. Waits for RocksDB's own compactions first. */
  async #missingSpace(): Promise<number | null> {
    const { engine } = this.#deps;
    // A compaction's old files are removed just after it has ended, so free space is checked again.
    for (let idleChecks = 0; ; await sleep(SPACE_POLL_MS)) {
      // A step also rewrites the files that only overlap it, so it may write as much as the engine has.
      const neededBytes = compactionSpaceNeeded(await this.#engineBytes());
      if (neededBytes <= (await engine.freeDiskBytes())) return null;
      idleChecks = (await engine.isCompacting()) ? 0 : idleChecks + 1;
      if (this.#isStopped) throw new Error("the member is stopping");
      if (idleChecks > 2) return neededBytes;
    }
  }

  /** Compacts everything in one step, which writes only live rows. Throws if even they do not fit. */
  async #compactAtOnce(stepBytes: number): Promise<void> {
    const { engine } = this.#deps;
    const liveBytes = liveBytesOf(this.#ranges);
    // After a failure, RocksDB itself demands space for a compaction's whole input.
    const isStrict = await engine.hasFailedInBackground();
    const neededBytes = isStrict
      ? stepBytes
      : Math.min(
          stepBytes,
          compactionSpaceNeeded(FILE_FACTOR * liveBytes.reduce((sum, bytes) => sum + bytes)),
        );
    const freeBytes = await engine.freeDiskBytes();
    if (neededBytes <= freeBytes) {
      await engine.compact(FIRST_KEY, LAST_KEY);
      return this.#noteOverhead(this.#ranges, liveBytes);
    }
    throw new Error(
      `compaction needs ${Math.ceil(neededBytes / 1e6)} MB of free disk space, but only ${Math.floor(freeBytes / 1e6)} MB are free; first delete more keys or free space, as described under "Recover from a full disk" in docs/runbooks/disk.md`,
    );
  }

  /** `liveBytes` is from before the compaction, or records deleted during it would count as overhead. */
  async #noteOverhead(ranges: readonly Range[], liveBytes: readonly number[]): Promise<void> {
    await this.#measure(ranges);
    for (const [i, range] of ranges.entries())
      range.overheadBytes = Math.max(0, range.fileBytes - (liveBytes[i] ?? 0));
  }

  async #measure(ranges: readonly Range[]): Promise<void> {
    for (const range of ranges) range.fileBytes = await this.#deps.engine.fileBytes(range.from, range.to);
  }

  #engineBytes(): Promise<number> {
    return this.#deps.engine.fileBytes(FIRST_KEY, LAST_KEY);
  }

  #warn(engineBytes: number): void {
    for (const [name, text] of Object.entries(this.#deps.warnings(engineBytes))) {
      if (text === null || this.#warned.has(name)) continue;
      this.#warned.add(name);
      this.#deps.events.event("warn", name, text, {});
    }
  }
}

function liveBytesOf(ranges: readonly Range[]): number[] {
  return ranges.map((range) => range.liveBytes() ?? Infinity);
}

function numberOf(key: Bytes): number {
  return Buffer.concat([key], PREFIX_BYTES).readUIntBE(0, PREFIX_BYTES);
}

function prefixOf(number: number): Bytes {
  const prefix = Buffer.alloc(PREFIX_BYTES);
  prefix.writeUIntBE(number, 0, PREFIX_BYTES);
  return prefix;
}

/** Bytes that compacting the range would free; 0 if unknown, or if below `WASTE_FACTOR`. */
function deadBytesOf({ liveBytes, fileBytes, overheadBytes }: Range): number {
  const neededBytes = (liveBytes() ?? Infinity) + overheadBytes;
  return fileBytes > WASTE_FACTOR * neededBytes ? fileBytes - neededBytes : 0;
}

/**
 * Groups the `wanted` ranges up to the size of a step, because neighboring ranges share files. A group is a
 * run of `all` that begins and ends with a wanted range, and may have unwanted ranges in between.
 */
function groupsOf(all: readonly Range[], wanted: readonly Range[]): Range[][] {
  const groups: Range[][] = [];
  let run: Range[] = [];
  let bytes = 0;
  for (const range of all) {
    bytes += range.fileBytes;
    run.push(range);
    if (!wanted.includes(range)) continue;
    const group = groups.at(-1);
    if (group !== undefined && bytes <= STEP_BYTES) group.push(...run);
    else {
      groups.push([range]);
      bytes = range.fileBytes;
    }
    run = [];
  }
  return groups;
}
