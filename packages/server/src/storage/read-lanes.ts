/**
 * Spreads point reads over the thread pool. RocksDB reads the keys of a batch one after another on one thread. That is cheapest
 * while the blocks are in the page cache. Once they come from the disk, each key would wait for all others, so batches are split.
 */

/** Threads that reads leave free for the journal's fsync and the engine's writes. */
const THREADS_RESERVED = 2;
/** Reads count as cold for this long after the process last read from a disk. That is sampled at most every `SAMPLE_MS`. */
const COLD_MS = 10_000;
const SAMPLE_MS = 250;
/** While reads queue up, batches grow to this size, because keys wait for each other anyway and each batch costs CPU. */
const COLD_KEYS_MAX = 8;

export interface ReadLanesParts {
  readonly threads: number;
  readonly nowMs: () => number;
  /** A counter that grows whenever the process reads from a disk and not from the page cache. */
  readonly diskReads: () => number;
}

const OF_PROCESS: ReadLanesParts = {
  threads: Number(process.env["UV_THREADPOOL_SIZE"]) || 4,
  nowMs: () => performance.now(),
  diskReads: () => process.resourceUsage().fsRead,
};

export class ReadLanes {
  readonly #parts: ReadLanesParts;
  readonly #lanes: number;
  readonly #waiting: (() => void)[] = [];
  #running = 0;
  #diskReads: number;
  #sampledMs = -Infinity;
  #coldUntilMs = -Infinity;

  constructor(parts = OF_PROCESS) {
    this.#parts = parts;
    this.#lanes = Math.max(2, parts.threads - THREADS_RESERVED);
    this.#diskReads = parts.diskReads();
  }

  /** See `Engine.batchKeysMax`. */
  batchKeysMax(keys: number): number {
    if (keys === 1 || !this.#isCold()) return keys;
    return Math.min(COLD_KEYS_MAX, Math.ceil((this.#waiting.length + keys) / (4 * this.#lanes)));
  }

  /** Calls `read` when a thread is free. Each read must call `end`. */
  begin(read: () => void): void {
    if (this.#running++ < this.#lanes) read();
    else this.#waiting.push(read);
  }

  end(): void {
    this.#running--;
    this.#waiting.shift()?.();
  }

  #isCold(): boolean {
    const nowMs = this.#parts.nowMs();
    if (nowMs - this.#sampledMs >= SAMPLE_MS) {
      const diskReads = this.#parts.diskReads();
      if (diskReads > this.#diskReads) this.#coldUntilMs = nowMs + COLD_MS;
      this.#diskReads = diskReads;
      this.#sampledMs = nowMs;
    }
    return nowMs < this.#coldUntilMs;
  }
}
