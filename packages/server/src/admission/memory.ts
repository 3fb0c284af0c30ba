/**
 * The memory budgets that all clients share (design/requests.md#admission).
 *
 * The budgets are shares of `memoryBytes`. Three rules keep a burst of large values from overrunning them:
 *
 * - The input budget is enforced after each read from a socket, because one iteration can read megabytes from
 *   every connection.
 * - A read is charged an estimate, because the size of its value is unknown. A connection's first read counts
 *   as a quarter of the largest value.
 * - A member that uses two thirds of its memory collects garbage early (`buffer-collector.ts`). No budget
 *   counts the buffers of finished requests, and V8 would let hundreds of megabytes of them pile up.
 */
import type { CloseReason } from "./disconnects.ts";

/**
 * A memory limit that all connections share, for one purpose. At the limit, new work waits or is refused, or
 * the connection that holds the most bytes is closed.
 */
export class MemoryBudget {
  readonly bytesMax: number;
  /** Bytes in use, summed over all connections. */
  bytes = 0;

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax;
  }

  get isOver(): boolean {
    return this.bytes > this.bytesMax;
  }

  /** Whether more than half of the budget is used. Connections should then release memory where they can. */
  get isTight(): boolean {
    return 2 * this.bytes > this.bytesMax;
  }
}

class BudgetAccount {
  readonly #budget: MemoryBudget;
  #bytes = 0;

  constructor(budget: MemoryBudget) {
    this.#budget = budget;
  }

  get bytes(): number {
    return this.#bytes;
  }

  add(bytes: number): void {
    this.#bytes += bytes;
    this.#budget.bytes += bytes;
  }

  set(bytes: number): void {
    if (bytes !== this.#bytes) this.add(bytes - this.#bytes);
  }
}

export interface MemoryBudgets {
  /** Input buffers: partly received requests, and bytes that have not been parsed yet. */
  readonly unfinished: MemoryBudget;
  /** Arguments of commands that are queued or running. */
  readonly inFlight: MemoryBudget;
  /** Replies that the kernel has not accepted yet, or that wait behind the replies of earlier commands. */
  readonly output: MemoryBudget;
  /** Values that are being read for replies. Their size is not known in advance, so it is estimated. */
  readonly reading: MemoryBudget;
}

export class BudgetAccounts {
  readonly unfinished: BudgetAccount;
  readonly inFlight: BudgetAccount;
  readonly unsent: BudgetAccount;

  constructor(budgets: MemoryBudgets) {
    this.unfinished = new BudgetAccount(budgets.unfinished);
    this.inFlight = new BudgetAccount(budgets.inFlight);
    this.unsent = new BudgetAccount(budgets.output);
  }
}

/** A client with memory of the shared budgets. When one is exceeded, its largest holder is closed. */
export interface BudgetHolder {
  /** Bytes of requests that have not begun. */
  readonly unfinishedBytes: number;
  readonly unsentBytes: number;
  /** Monotonic time since which the client has accepted no reply. `Infinity` if none is waiting. */
  readonly stuckMs: number;
  /** Drops the requests that have not begun, replies with the error `text`, and closes the connection. */
  refuseUnfinished(reason: CloseReason, text: string): void;
  closeNow(reason: CloseReason, text: string): void;
}

/** The fraction by which the expected size of a value approaches that of each smaller value. */
const SHRINK = 1 / 8;
/**
 * The fraction of the largest value that a connection's first read is charged. Less would let a crowd of new
 * connections read hundreds of large values at once, and more would slow down those that read small ones.
 */
const FIRST_READ = 1 / 4;

/** Passed in place of a number of values for a reply that is a list of unknown length. */
export const LIST = -1;

/**
 * Bounds the reads that one connection has in flight, so that their replies fit into its output buffer. Each
 * value is expected to be as large as the largest recent value; initially, as large as the maximum value
 * size.
 *
 * A list, such as the reply of KEYS, can have any size. Lists are read one at a time, and each counts as half
 * of the window.
 */
export class ReadWindow {
  readonly #budgetBytes: number;
  readonly #inFlightBytesMax: number;
  #expectedBytes: number;
  /** Size estimate for single-value reads. Negative until this connection has read a value. */
  #singleBytes = -1;
  #values = 0;
  #isListing = false;

  constructor(budgetBytes: number, maxValueBytes: number, inFlightBytesMax = Infinity) {
    this.#inFlightBytesMax = inFlightBytesMax;
    this.#budgetBytes = budgetBytes;
    this.#expectedBytes = maxValueBytes;
  }

  /**
   * Whether a read of `values` values (or a `LIST`) may start: the expected replies plus `unsentBytes` must
   * fit in `budgetBytes`. A read may always start if no other read is in flight.
   */
  admits(values: number, unsentBytes: number, budgetBytes = this.#budgetBytes): boolean {
    if (values === 0 || (this.#values === 0 && !this.#isListing)) return true;
    // Large values make a long iteration. Only seen sizes count, so that new connections start fast.
    if (this.#values * this.#singleBytes >= this.#inFlightBytesMax) return false;
    const isList = values === LIST;
    if (isList && this.#isListing) return false;
    const all = this.#values + (isList ? 0 : values);
    const listBytes = isList || this.#isListing ? this.#budgetBytes / 2 : 0;
    const expected = all * this.#expectedBytes + listBytes + unsentBytes;
    return expected <= Math.min(budgetBytes, this.#budgetBytes);
  }

  get expectedBytes(): number {
    return this.#expectedBytes;
  }

  /** Estimates the bytes of a read of `values` values, capped at the maximum size of a reply. */
  charge(values: number): number {
    if (values <= 0) return 0;
    if (values > 1) return Math.ceil(Math.min(values * this.#expectedBytes, this.#budgetBytes));
    return Math.ceil(this.#singleBytes < 0 ? FIRST_READ * this.#expectedBytes : this.#singleBytes);
  }

  began(values: number): void {
    if (values === LIST) this.#isListing = true;
    else this.#values += values;
  }

  ended(values: number, replyBytes: number): void {
    if (values === LIST) this.#isListing = false;
    if (values <= 0) return;
    this.#values -= values;
    const each = replyBytes / values;
    this.#singleBytes = Math.max(each, this.#singleBytes - (this.#singleBytes - each) * SHRINK);
    if (each > this.#expectedBytes) this.#expectedBytes = each;
    else this.#expectedBytes -= (this.#expectedBytes - each) * (1 - (1 - SHRINK) ** values);
  }
}

export interface QueuedReader {
  /** Called when the budget may have capacity. The reader should call `admits` again. */
  wake(): void;
}

/** Reads up to this size skip the queue, as long as the budget has capacity. */
const TINY_BYTES = 16 * 1024;
/** Fraction of the read budget that large reads may use. */
const LARGE_SHARE = 3 / 4;
/** Once a large read has waited this long, clients that do not read their replies may be closed. */
const STARVED_MS = 1_000;
/**
 * Limit on the bytes of reads started in one event-loop iteration. Values that are in memory are returned
 * immediately, and copying them would make the iteration long.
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

/**
 * Bounds the total size of the values being read for all connections. A value's size is unknown until it is
 * read, so each read is charged an estimate (`ReadWindow`), which is corrected later. Reads that do not fit
 * wait in FIFO order, in one queue for small reads and one for large reads. Tiny reads skip the queue while
 * the budget has capacity.
 */
export class ReadQueue {
  #iterationBytes = 0;
  readonly #reading: MemoryBudget;
  readonly #output: MemoryBudget;
  readonly #nowMs: () => number;
  readonly #smallBytesMax: number;
  readonly #small: WaitingReads;
  readonly #large: WaitingReads;

  /** Reads of up to `smallBytesMax` use the small-read queue, and all others the large-read queue. */
  constructor(reading: MemoryBudget, output: MemoryBudget, smallBytesMax: number, nowMs: () => number) {
    this.#reading = reading;
    this.#output = output;
    this.#nowMs = nowMs;
    this.#smallBytesMax = smallBytesMax;
    this.#small = { bytesMax: reading.bytesMax, waiting: new Map() };
    this.#large = { bytesMax: LARGE_SHARE * reading.bytesMax, waiting: new Map() };
  }

  /** Charges `bytes` and returns true if the read may start. Otherwise queues `reader`. */
  admits(reader: QueuedReader, bytes: number): boolean {
    const queue = bytes <= this.#smallBytesMax ? this.#small : this.#large;
    if (!this.#mayBegin(queue, reader, bytes)) {
      const sinceMs = queue.waiting.get(reader)?.sinceMs ?? this.#nowMs();
      // The estimate of a waiting read can change, and move it to the other queue.
      if (!queue.waiting.has(reader)) this.remove(reader);
      queue.waiting.set(reader, { bytes, sinceMs });
      return false;
    }
    this.#reading.bytes += bytes;
    this.#iterationBytes += bytes;
    queue.waiting.delete(reader);
    return true;
  }

  /** Resets the byte limit of an event-loop iteration, and wakes the readers that now fit. */
  endIteration(): void {
    this.#iterationBytes = 0;
    this.#wake(this.#small);
    this.#wake(this.#large);
  }

  /**
   * Adds `bytes` to the charge of a read that exceeds its estimate; `allBytes` is the read's new total.
   * Returns false if the budget is now exceeded and other reads are charged too.
   */
  grow(bytes: number, allBytes: number): boolean {
    this.#reading.bytes += bytes;
    return !this.#reading.isOver || this.#reading.bytes === allBytes;
  }

  give(bytes: number): void {
    this.#reading.bytes -= bytes;
  }

  /** Removes `reader` from the queue, because it now waits for something else or has disconnected. */
  remove(reader: QueuedReader): void {
    this.#small.waiting.delete(reader);
    this.#large.waiting.delete(reader);
  }

  /** Whether a large read has waited for `STARVED_MS` while unsent replies fill half of their budget. */
  get isStarved(): boolean {
    if (!this.#output.isTight) return false;
    const [first] = this.#large.waiting.values();
    return first !== undefined && this.#nowMs() - first.sinceMs > STARVED_MS;
  }

  /**
   * Wakes readers from the head of the queue while their reads fit together. They retry in this order, so
   * each must fit on top of the reads before it.
   */
  #wake(queue: WaitingReads): void {
    if (queue.waiting.size === 0) return;
    let bytes = 0;
    for (const [reader, pending] of queue.waiting) {
      bytes += pending.bytes;
      if (!this.#fits(queue, bytes)) return;
      reader.wake();
    }
  }

  get refusal(): string {
    const { bytes, bytesMax } = this.#reading;
    return (
      `OVERLOADED not enough memory for this read: reads in progress use ${bytes} of ${bytesMax} bytes, and client ` +
      `output buffers use ${this.#output.bytes} of ${this.#output.bytesMax} bytes (output share of memoryBytes); ` +
      "nothing was done; retry after 50 ms"
    );
  }

  /**
   * Whether a finished read may keep its reply of `bytes`. Estimates fail when many connections turn from
   * small values to large ones at once, so a burst of replies ends at twice the output budget.
   */
  mayReply(bytes: number): boolean {
    return bytes <= TINY_BYTES || this.#output.bytes <= 2 * this.#output.bytesMax;
  }

  #mayBegin(queue: WaitingReads, reader: QueuedReader, bytes: number): boolean {
    if (bytes <= TINY_BYTES && this.#reading.bytes + bytes <= this.#reading.bytesMax) return true;
    const [first] = queue.waiting.keys();
    return (first === undefined || first === reader) && this.#fits(queue, bytes);
  }

  /**
   * Whether a read of `bytes` fits now. A lone read may exceed the queue's limit, so that large values cannot
   * starve. Large reads still wait while unsent replies fill the output budget.
   */
  #fits(queue: WaitingReads, bytes: number): boolean {
    if (this.#iterationBytes > 0 && this.#iterationBytes + bytes > ITERATION_BYTES) return false;
    const reading = this.#reading.bytes;
    if (reading > 0 && reading + bytes > queue.bytesMax) return false;
    return queue === this.#small || reading + bytes + this.#output.bytes <= this.#output.bytesMax;
  }
}

/** When unsent replies exhaust their budget, clients that read nothing for this long are closed first. */
const UNREAD_EVICTION_MS = 1_000;

interface Shared {
  readonly budgets: MemoryBudgets;
  readonly reads: Pick<ReadQueue, "isStarved">;
  readonly nowMs: () => number;
}

/**
 * While a shared memory budget is exceeded, closes the connection that holds the most of it. For unsent
 * replies, only clients with a socket write pending from an earlier iteration qualify, and clients stalled
 * for `UNREAD_EVICTION_MS` go first.
 */
export function evictOverBudget(
  { budgets, reads, nowMs }: Shared,
  holders: () => readonly BudgetHolder[],
): void {
  const { unfinished, output } = budgets;
  while (unfinished.isOver) {
    const largest = largestHolderOf(holders(), (holder) => holder.unfinishedBytes);
    if (largest === null) break;
    largest.refuseUnfinished(
      "totalInputBuffer",
      `OVERLOADED pending requests from all clients exceed the limit of ${unfinished.bytesMax} bytes ` +
        `(input share of memoryBytes), and this client holds the most (${largest.unfinishedBytes} bytes); ` +
        "its pending requests were not run; pipeline fewer requests before reading replies",
    );
  }
  while (output.isOver || reads.isStarved) {
    let largest = largestHolderOf(holders(), unreadSince(nowMs() - UNREAD_EVICTION_MS));
    if (output.isOver) largest ??= largestHolderOf(holders(), unreadSince(nowMs()));
    if (largest === null) break;
    largest.closeNow(
      "totalOutputBuffer",
      `client output buffers are full: they total ${output.bytes} bytes, the limit is ${output.bytesMax} ` +
        `(output share of memoryBytes), and this client has the largest buffer (${largest.unsentBytes} bytes)`,
    );
  }
}

function largestHolderOf(
  holders: readonly BudgetHolder[],
  bytesOf: (holder: BudgetHolder) => number,
): BudgetHolder | null {
  let most = 0;
  let largest: BudgetHolder | null = null;
  for (const holder of holders) {
    const bytes = bytesOf(holder);
    if (bytes <= most) continue;
    most = bytes;
    largest = holder;
  }
  return largest;
}

/** Returns a measure of a client's unsent bytes, which is 0 if it has read anything since `sinceMs`. */
function unreadSince(sinceMs: number): (holder: BudgetHolder) => number {
  return (holder) => (holder.stuckMs <= sinceMs ? holder.unsentBytes : 0);
}
