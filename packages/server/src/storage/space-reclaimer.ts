/**
 * Gives the space of deleted, expired and moved records back to the file system (docs/adr/0052-compact-what-is-mostly-dead.md).
 * RocksDB compacts only as new data arrives, so without this a member that has lost most of its data keeps its size.
 *
 * The member knows exactly how many bytes the records of each slot have, and the engine how many bytes of files hold them.
 * A range whose files are much larger than its rows is compacted. Nothing is counted at a delete, so it works the same for
 * large and small values, for any size of engine, and after a restart.
 */
import { type Bytes, type Events, SLOTS, type SlotRange, slotStart } from "@kvorum/core";
import { openFilesWarning } from "./open-files.ts";
import { type RocksEngine, errorOf } from "./rocks-engine.ts";

export interface ReclaimerParts {
  readonly engine: Pick<RocksEngine, "fileBytes" | "compact">;
  /** Bytes of the records of these slots; null while that is not known. */
  readonly recordBytes: (slots: SlotRange) => number | null;
  /** Bytes of the other rows that the member counts: hints and the conflict ledger. */
  readonly otherBytes: () => number;
  /** How many files the engine may keep open. */
  readonly filesMax: number;
  readonly events: Events;
}

/** Of the compaction that an operator has asked for last, since the member started. */
export interface CompactionStatus {
  readonly state: "none" | "running" | "done" | "failed";
  /** Bytes of the engine's table files when it began, and now or when it ended. */
  readonly bytesBefore: number;
  readonly bytesAfter: number;
  /** Why it failed; else empty. */
  readonly error: string;
}

/** What frontends need of it. */
export type Compactor = Pick<SpaceReclaimer, "compactAll" | "status">;

interface Range {
  readonly from: Bytes;
  readonly to: Bytes;
  readonly liveBytes: () => number | null;
  /** Bytes of its files, as last measured. */
  fileBytes: number;
  /** What the last compaction left beyond the live bytes: indexes, filters, and rows that nobody counts. */
  overheadBytes: number;
}

const MIB = 1024 * 1024;
const LOOK_EVERY_MS = 30_000;
const SLOTS_OF_RANGE = 64;
/** A range is compacted when its files have this many times its live bytes: freeing a byte then rewrites two at most. */
const WASTE_FACTOR = 1.5;
/** So many dead bytes are worth a compaction when the engine's files have not changed since the last look. */
const DEAD_BYTES_AT_REST = 4 * MIB;
/** While writes go on, RocksDB's own compactions remove smaller amounts soon. */
const DEAD_BYTES_BUSY = 512 * MIB;
/** Neighbouring ranges share files, so they are compacted together up to this size. A stop waits for one such step. */
const STEP_BYTES = 256 * MIB;

const FIRST_KEY = Uint8Array.of(0);
const LAST_KEY = Uint8Array.of(0xff);

export class SpaceReclaimer {
  readonly #parts: ReclaimerParts;
  /** All keys of the engine, in order. */
  readonly #ranges: readonly Range[];
  readonly #timer: NodeJS.Timeout;
  /** Looks and compactions run one after the other. */
  #work: Promise<void> = Promise.resolve();
  #isLooking = false;
  #isStopped = false;
  #hasWarned = false;
  #lastBytes = 0;
  #status: CompactionStatus = { state: "none", bytesBefore: 0, bytesAfter: 0, error: "" };

  constructor(parts: ReclaimerParts) {
    this.#parts = parts;
    const records = Array.from({ length: SLOTS / SLOTS_OF_RANGE }, (_, i) => {
      const slots = { first: i * SLOTS_OF_RANGE, last: (i + 1) * SLOTS_OF_RANGE - 1 };
      const from = i === 0 ? FIRST_KEY : slotStart(slots.first);
      return { from, to: slotStart(slots.last + 1), liveBytes: () => parts.recordBytes(slots) };
    });
    const others = { from: slotStart(SLOTS), to: LAST_KEY, liveBytes: parts.otherBytes };
    this.#ranges = [...records, others].map((range) => ({ ...range, fileBytes: 0, overheadBytes: 0 }));
    this.#timer = setInterval(() => void this.look(), LOOK_EVERY_MS).unref();
  }

  get status(): CompactionStatus {
    return this.#status;
  }

  /** Compacts the ranges that are mostly dead, if that frees enough. A timer calls it. Never rejects. */
  async look(): Promise<void> {
    if (this.#isLooking) return;
    this.#isLooking = true;
    await this.#inTurn(() => this.#reclaim());
    this.#isLooking = false;
  }

  /** Begins to compact the whole engine, unless that is under way. `status` tells how it ends. */
  compactAll(): void {
    if (this.#status.state === "running") return;
    this.#status = { state: "running", bytesBefore: 0, bytesAfter: 0, error: "" };
    const compact = async (): Promise<void> => {
      const bytesBefore = await this.#engineBytes();
      this.#status = { ...this.#status, bytesBefore, bytesAfter: bytesBefore };
      await this.#measure(this.#ranges);
      await this.#compact(this.#ranges);
      const bytesAfter = await this.#engineBytes();
      this.#status = { state: "done", bytesBefore, bytesAfter, error: "" };
    };
    void this.#inTurn(compact, (error) => (this.#status = { ...this.#status, state: "failed", error }));
  }

  /** No further step begins. */
  stop(): void {
    this.#isStopped = true;
    clearInterval(this.#timer);
  }

  #inTurn(job: () => Promise<void>, onFailure?: (text: string) => void): Promise<void> {
    this.#work = this.#work.then(job).catch((error: unknown) => {
      const { text } = errorOf(error);
      onFailure?.(text);
      if (this.#isStopped) return;
      this.#parts.events.event(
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
    const worthBytes = bytes === this.#lastBytes ? DEAD_BYTES_AT_REST : DEAD_BYTES_BUSY;
    this.#lastBytes = bytes;
    this.#warnOfFiles(bytes);
    if (bytes < worthBytes) return;
    await this.#measure(this.#ranges);
    const wasteful = this.#ranges.filter((range) => deadBytesOf(range) > 0);
    if (wasteful.reduce((sum, range) => sum + deadBytesOf(range), 0) >= worthBytes)
      await this.#compact(wasteful);
  }

  /** `ranges`: measured, and in order. */
  async #compact(ranges: readonly Range[]): Promise<void> {
    for (const step of stepsOf(this.#ranges, ranges)) {
      if (this.#isStopped) throw new Error("the member stops");
      // Taken before: records that are deleted during the step must not be mistaken for overhead.
      const liveBytes = step.map((range) => range.liveBytes() ?? Infinity);
      await this.#parts.engine.compact(step[0]?.from ?? FIRST_KEY, step.at(-1)?.to ?? LAST_KEY);
      await this.#measure(step);
      for (const [i, range] of step.entries())
        range.overheadBytes = Math.max(0, range.fileBytes - (liveBytes[i] ?? 0));
    }
  }

  async #measure(ranges: readonly Range[]): Promise<void> {
    for (const range of ranges) range.fileBytes = await this.#parts.engine.fileBytes(range.from, range.to);
  }

  #engineBytes(): Promise<number> {
    return this.#parts.engine.fileBytes(FIRST_KEY, LAST_KEY);
  }

  #warnOfFiles(engineBytes: number): void {
    const text = this.#hasWarned ? null : openFilesWarning(engineBytes, this.#parts.filesMax);
    if (text === null) return;
    this.#hasWarned = true;
    this.#parts.events.event("warn", "open-files-low", text, {});
  }
}

/** What a compaction would free; 0 where that is not known, or not worth rewriting the rest. */
function deadBytesOf({ liveBytes, fileBytes, overheadBytes }: Range): number {
  const neededBytes = (liveBytes() ?? Infinity) + overheadBytes;
  return fileBytes > WASTE_FACTOR * neededBytes ? fileBytes - neededBytes : 0;
}

/** Runs of `all` that one call compacts: each begins and ends with a `wanted` range, and may have others in between. */
function stepsOf(all: readonly Range[], wanted: readonly Range[]): Range[][] {
  const steps: Range[][] = [];
  let run: Range[] = [];
  let bytes = 0;
  for (const range of all) {
    bytes += range.fileBytes;
    run.push(range);
    if (!wanted.includes(range)) continue;
    const step = steps.at(-1);
    if (step !== undefined && bytes <= STEP_BYTES) step.push(...run);
    else {
      steps.push([range]);
      bytes = range.fileBytes;
    }
    run = [];
  }
  return steps;
}
