/**
 * Bounds the total size of the values being read for all connections. A value's size is unknown until it is read, so
 * each read is charged an estimate (`ReadWindow`), which is corrected later. Reads that do not fit wait in FIFO order,
 * in one queue for small reads and one for large reads. Tiny reads skip the queue while the budget has capacity.
 */
import type { MemoryBudget } from "./budget.ts";

/** A connection whose next read waits for capacity in the budget. */
export interface QueuedReader {
  /** Called when the budget may have capacity. The reader should call `admits` again. */
  wake(): void;
}

/** Initial estimate of a value's size, before any value has been read. */
const TYPICAL_BYTES = 16 * 1024;
const LEARNING = 1 / 64;
/** Reads up to this size skip the queue, as long as the budget has capacity. */
const TINY_BYTES = 16 * 1024;
/** Fraction of the read budget that large reads may use. */
const LARGE_SHARE = 3 / 4;
/** Once a large read has waited this long for capacity, clients that do not read their replies may be disconnected. */
const STARVED_MS = 1_000;
/**
 * Limit on the bytes of reads started in one event-loop iteration. Values that are in memory are returned immediately, and
 * copying them would make the iteration long.
 */
const ITERATION_BYTES = 4 * 1024 * 1024;

interface WaitingRead {
  readonly bytes: number;
  /** When the read began to wait, in monotonic ms. */
  readonly sinceMs: number;
}

interface WaitingReads {
  readonly bytesMax: number;
  readonly waiting: Map<QueuedReader, WaitingRead>;
}

export class ReadQueue {
  /** Moving average of the size of a value, over the last few dozen read commands of all connections. */
  typicalBytes = TYPICAL_BYTES;
  #iterationBytes = 0;
  readonly #reading: MemoryBudget;
  readonly #output: MemoryBudget;
  readonly #nowMs: () => number;
  readonly #smallBytesMax: number;
  readonly #small: WaitingReads;
  readonly #large: WaitingReads;

  /** Reads that are charged at most `smallBytesMax` use the small-read queue; all others use the large-read queue. */
  constructor(reading: MemoryBudget, output: MemoryBudget, smallBytesMax: number, nowMs: () => number) {
    this.#reading = reading;
    this.#output = output;
    this.#nowMs = nowMs;
    this.#smallBytesMax = smallBytesMax;
    this.#small = { bytesMax: reading.bytesMax, waiting: new Map() };
    this.#large = { bytesMax: LARGE_SHARE * reading.bytesMax, waiting: new Map() };
  }

  /** Charges `bytes` to the budget and returns true if the read may start. Otherwise queues `reader` and returns false. */
  admits(reader: QueuedReader, bytes: number): boolean {
    const queue = bytes <= this.#smallBytesMax ? this.#small : this.#large;
    if (!this.#mayBegin(queue, reader, bytes)) {
      const sinceMs = queue.waiting.get(reader)?.sinceMs ?? this.#nowMs();
      queue.waiting.set(reader, { bytes, sinceMs });
      return false;
    }
    this.#reading.bytes += bytes;
    this.#iterationBytes += bytes;
    queue.waiting.delete(reader);
    return true;
  }

  /** Resets the per-iteration byte limit at the end of an event-loop iteration, and wakes the readers that now fit. */
  endIteration(): void {
    if (this.#iterationBytes === 0) return;
    this.#iterationBytes = 0;
    this.#wake(this.#small);
    this.#wake(this.#large);
  }

  /**
   * Adds `bytes` to the charge of a read that exceeds its estimate; `allBytes` is the read's new total. Returns false
   * if the budget is now exceeded and other reads are charged too.
   */
  grow(bytes: number, allBytes: number): boolean {
    this.#reading.bytes += bytes;
    return !this.#reading.isOver || this.#reading.bytes === allBytes;
  }

  /** Updates `typicalBytes` with a finished command that read `values` values of `bytes` bytes in total. */
  learn(values: number, bytes: number): void {
    if (values > 0) this.typicalBytes += (bytes / values - this.typicalBytes) * LEARNING;
  }

  /** Releases the charge of a read that was answered or abandoned. */
  give(bytes: number): void {
    this.#reading.bytes -= bytes;
    this.#wake(this.#small);
    this.#wake(this.#large);
  }

  /** Removes `reader` from the queue, because it now waits for something else or has disconnected. */
  remove(reader: QueuedReader): void {
    for (const queue of [this.#small, this.#large]) if (queue.waiting.delete(reader)) this.#wake(queue);
  }

  /** Whether a large read has waited longer than `STARVED_MS` while unsent replies fill over half of the output budget. */
  get isStarved(): boolean {
    if (!this.#output.isTight) return false;
    const [first] = this.#large.waiting.values();
    return first !== undefined && this.#nowMs() - first.sinceMs > STARVED_MS;
  }

  /** Wakes the reads that now fit, so that no wake-up is lost. */
  sweep(): void {
    this.#wake(this.#small);
    this.#wake(this.#large);
  }

  /**
   * Wakes readers from the head of the queue while their reads fit together. They retry in this order, so each must fit
   * on top of the reads before it.
   */
  #wake(queue: WaitingReads): void {
    let bytes = 0;
    for (const [reader, pending] of queue.waiting) {
      bytes += pending.bytes;
      if (!this.#fits(queue, bytes)) return;
      reader.wake();
    }
  }

  /** The error reply for a read that timed out waiting for capacity. */
  get refusal(): string {
    const { bytes, bytesMax } = this.#reading;
    return (
      `OVERLOADED not enough memory for this read: reads in progress use ${bytes} of ${bytesMax} bytes, and client ` +
      `output buffers use ${this.#output.bytes} of ${this.#output.bytesMax} bytes (output share of maxBufferBytes); ` +
      "nothing was done; retry after 50 ms"
    );
  }

  #mayBegin(queue: WaitingReads, reader: QueuedReader, bytes: number): boolean {
    if (bytes <= TINY_BYTES && this.#reading.bytes + bytes <= this.#reading.bytesMax) return true;
    const [first] = queue.waiting.keys();
    return (first === undefined || first === reader) && this.#fits(queue, bytes);
  }

  /**
   * Whether a read of `bytes` fits now. A lone read may exceed the queue's limit, so that large values cannot starve.
   * Large reads still wait while unsent replies fill the output budget.
   */
  #fits(queue: WaitingReads, bytes: number): boolean {
    if (this.#iterationBytes > 0 && this.#iterationBytes + bytes > ITERATION_BYTES) return false;
    const reading = this.#reading.bytes;
    if (reading > 0 && reading + bytes > queue.bytesMax) return false;
    return queue === this.#small || reading + bytes + this.#output.bytes <= this.#output.bytesMax;
  }
}
