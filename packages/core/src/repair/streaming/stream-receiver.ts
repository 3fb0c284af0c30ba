/**
 * The receiving side of streaming: decides which slots are worth it, and loads them as pieces, several at a
 * time (design/repair.md#streaming). A stream that fails simply ends. The exchange then copies the rest of
 * these slots, and tries streaming again with the next ones.
 *
 * Reads and writes continue meanwhile. A crash before the engine's flush can lose streamed records, so
 * nothing may rely on them until then. The slot's digests are withheld, pages for peers wait for the flush,
 * and a read of a single key first writes its record to the journal.
 */
import { assert, unreachable } from "../../base/assert.ts";
import { compareBytes } from "../../base/bytes.ts";
import { type Task, wait, all, runTask } from "../../base/task.ts";
import { flush } from "../../storage/flush.ts";
import { type KeySpace, slotOfRecordKey } from "../../storage/keyspace.ts";
import type { Streaming, DifferingSlot } from "../antientropy/exchange.ts";
import { RangeQueue } from "../antientropy/range-queue.ts";
import type { RangeSyncHost } from "../antientropy/range-sync.ts";
import type { SharedScope } from "../antientropy/shared-partitions.ts";
import { Piece, type PieceDeps, PIECE_MS, ingestibleUntil } from "./piece.ts";
import { sleep } from "../../control/timers.ts";

/** Pieces that are loaded at a time, each with one page in flight. Round trips between regions need more. */
const PIECES_NEAR = 4;
const PIECES_FAR = 32;
/** The size of a piece, and of those that share a flush. Small ones arrive sorted, saving compactions. */
const PIECE_PAGES = 8;
const FLUSH_PAGES = 128;
const FIRST_PIECE_ROWS = 256;
/** A slot that lacks this multiple of `streamKeysMin` is streamed even if most of it is here. */
const LARGE_GAP = 64;
/** Pages are requested again after a timeout or overload. This many failures in a row end the stream. */
const FAILURES_MAX = 3;
const DEEPENING_POLL_MS = 10;

export const NO_STREAMING: Streaming = {
  select: () => [],
  stream: () => unreachable("no slot was selected for streaming"),
};

/** The state that the streams of one exchange share. */
interface Series {
  readonly exchange: RangeSyncHost;
  /** The hybrid clock at which the first stream began. Later ones can use the same checkpoint. */
  readonly since: number;
  /** The number of pieces that may still begin, and the waiting tasks in the order of their streams. */
  free: number;
  readonly waiting: (() => void)[];
  pieceRows: number;
}

export class StreamReceiver implements Streaming {
  readonly #deps: PieceDeps;
  readonly #series = new WeakMap<RangeSyncHost, Series>();
  /**
   * A peer's count of records includes namespaces that it does not share. For slots in which that matters,
   * this has the fraction of the count that a complete stream has left here, so that they are not streamed
   * over and over.
   */
  readonly #fractions = new Map<number, { readonly signature: string; readonly fraction: number }>();

  constructor(deps: PieceDeps) {
    this.#deps = deps;
  }

  select<Slot extends DifferingSlot>({ purpose }: RangeSyncHost, slots: readonly Slot[]): readonly Slot[] {
    const { hashTrees, limits } = this.#deps;
    if (
      purpose === "routine" ||
      slots[0] === undefined ||
      ingestibleUntil(this.#deps, slots[0].share.region) === 0
    )
      return [];
    let total = 0;
    const selected = slots.filter((differing) => {
      const own = hashTrees.trees.of(differing.slot).records;
      const lacking = this.#expectedRecords(differing) - own;
      const isWorthIt = lacking > Math.min(own, LARGE_GAP * limits.streamKeysMin);
      if (isWorthIt) total += lacking;
      return isWorthIt;
    });
    return total >= limits.streamKeysMin ? selected : [];
  }

  stream(exchange: RangeSyncHost, slots: readonly DifferingSlot[], ended: () => void): void {
    const { clock, topology } = this.#deps;
    assert(slots[0] !== undefined, "a stream has at least one slot");
    const concurrency = slots[0].share.region === topology.region ? PIECES_NEAR : PIECES_FAR;
    const series = this.#series.get(exchange) ?? {
      exchange,
      since: clock.reading(),
      free: concurrency,
      waiting: [],
      pieceRows: FIRST_PIECE_ROWS,
    };
    this.#series.set(exchange, series);
    runTask(new Stream(this.#deps, series, slots).run(concurrency), (isComplete) => {
      if (isComplete === true) for (const streamed of slots) this.#noteFraction(streamed);
      ended();
    });
  }

  /** The number of records that this member would have in the slot after streaming it. */
  #expectedRecords({ slot, share, records }: DifferingSlot): number {
    const known = this.#fractions.get(slot);
    return known?.signature === this.#signatureOf(share) ? known.fraction * records : records;
  }

  #noteFraction({ slot, share, records }: DifferingSlot): void {
    const own = this.#deps.hashTrees.trees.of(slot).records;
    if (own < records)
      this.#fractions.set(slot, { signature: this.#signatureOf(share), fraction: own / records });
    else this.#fractions.delete(slot);
  }

  /** Identifies the namespaces of a share. A fraction is valid only as long as they stay the same. */
  #signatureOf({ position, region }: SharedScope): string {
    return `${position} ${region} ${this.#deps.hashTrees.trees.ranks.signature}`;
  }
}

class Stream {
  readonly #deps: PieceDeps;
  readonly #series: Series;
  readonly #slots: readonly DifferingSlot[];
  readonly #ranges: RangeQueue;
  /** The pieces that have ended since the last flush began. */
  readonly #unflushed: Piece[] = [];
  /** When the first of those pieces ended. */
  #unflushedMs = 0;
  #hasFailed = false;

  constructor(deps: PieceDeps, series: Series, slots: readonly DifferingSlot[]) {
    this.#deps = deps;
    this.#series = series;
    this.#slots = slots;
    this.#ranges = new RangeQueue((slot) => deps.hashTrees.trees.of(slot).records);
    for (const each of slots)
      this.#ranges.add(each.share.partition, { slot: each.slot, level: 0, index: 0 }, each);
  }

  /** Returns whether all slots were streamed to their end. */
  *run(concurrency: number): Task<boolean> {
    yield* all(Array.from({ length: concurrency }, () => this.#takeTurn()));
    yield* this.#flush();
    assert(this.#unflushed.length === 0, "a stream ends only when all its pieces are flushed");
    return !this.#hasFailed;
  }

  *#takeTurn(): Task {
    const series = this.#series;
    assert(series.free === 0 || series.waiting.length === 0, "no task waits while a turn is free");
    if (series.free > 0) series.free--;
    else yield* wait<void>((resume) => series.waiting.push(resume));
    yield* this.#loadRanges();
    const next = series.waiting.shift();
    if (next === undefined) series.free++;
    else next();
  }

  *#loadRanges(): Task {
    while (!this.#hasFailed) {
      const range = this.#ranges.take(this.#series.pieceRows);
      if (range === null) return;
      const first = slotOfRecordKey(range.from);
      const last = slotOfRecordKey(range.to);
      const planned = this.#slots.filter(
        ({ slot, share }) => share.partition === range.partition && first <= slot && slot <= last,
      );
      if (planned[0] !== undefined)
        yield* this.#loadRange(
          range,
          planned[0].share,
          planned.map(({ slot }) => slot),
        );
    }
  }

  *#loadRange({ from: start, to }: KeySpace, share: SharedScope, slots: readonly number[]): Task {
    const { hashTrees, limits } = this.#deps;
    // Deepening a hash tree reads its slot, which is cheap only before the slot is loaded.
    for (
      let waitedMs = 0;
      waitedMs < PIECE_MS && slots.some((slot) => hashTrees.isDeepening(slot));
      waitedMs += DEEPENING_POLL_MS
    )
      yield* this.#sleep(DEEPENING_POLL_MS);
    for (let [from, failures] = [start, 0]; !this.#hasFailed && compareBytes(from, to) < 0;) {
      const piece: Piece = new Piece(this.#deps, {
        exchange: this.#series.exchange,
        share,
        slots,
        since: this.#series.since,
        from,
        to,
      });
      const code = yield* piece.load();
      from = piece.from;
      failures =
        code === "OK" ? 0 : code === "TIMEOUT" || code === "OVERLOADED" ? failures + 1 : FAILURES_MAX;
      if (failures >= FAILURES_MAX) this.#hasFailed = true;
      if (piece.rows > 0)
        this.#series.pieceRows = Math.ceil((PIECE_PAGES * limits.streamPageBytes * piece.rows) / piece.bytes);
      if (this.#unflushed.length === 0) this.#unflushedMs = this.#deps.timers.nowMs();
      this.#unflushed.push(piece);
      if (this.#isFlushDue()) yield* this.#flush();
    }
  }

  #isFlushDue(): boolean {
    const { limits, timers } = this.#deps;
    const bytes = this.#unflushed.reduce((sum, piece) => sum + piece.bytes, 0);
    return bytes >= FLUSH_PAGES * limits.streamPageBytes || timers.nowMs() - this.#unflushedMs >= PIECE_MS;
  }

  /** A flush also ends the replay of earlier journal entries, which could delete ingested records. */
  *#flush(): Task {
    const { storage } = this.#deps;
    const pieces = this.#unflushed.splice(0);
    if (pieces.some(({ rows }) => rows > 0)) yield* flush(storage);
    for (const piece of pieces) {
      piece.onFlushed();
      // Each piece stores its hash trees in an event-loop iteration of its own.
      yield* this.#sleep(0);
    }
  }

  #sleep(ms: number): Task {
    return sleep(this.#deps.timers, ms);
  }
}
