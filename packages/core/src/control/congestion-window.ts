/**
 * Limits the bytes of pages that a member has in flight to and from one other region, so that they leave the
 * link's queue short for requests and heartbeats. TCP alone would fill that queue. As in LEDBAT (RFC 6817),
 * the window grows until pings take 40 ms longer than the fastest recent one, and then halves.
 *
 * Requests and heartbeats have connections of their own, but share the routers' queues with all pages. At 2
 * Mbit/s, a single full page delays everything behind it by a second, which is enough to make members suspect
 * each other.
 *
 * New writes come first, and the rest still finishes. New writes do not wait for other pages, which get the
 * remainder of the window, and always at least one page. A write that a client waits for bypasses the window.
 * A page that is unanswered while pings are prompt gives up its room, or one dead member would hold up its
 * whole region until the calls time out.
 */
import { assert } from "../base/assert.ts";
import { Timer } from "../base/timer-wheel.ts";
import { CONTROL_MS } from "./throttle.ts";
import type { Timers } from "./timers.ts";

/** The permission to transfer one page. */
export interface Transfer {
  /** The page should end with the row that reaches this size. */
  readonly bytesMax: number;
  /** Must be called once, with the bytes that have crossed the link in both directions. */
  end(bytes: number, isAnswered: boolean): void;
}

/** Within a region, pages have their full size and wait only for the budget. */
export const LOCAL_TRANSFER: Transfer = { bytesMax: 0xffff_ffff, end: () => undefined };

/** Divides a transfer among pages in proportion to their `rows`. The whole ends with its last part. */
export function splitTransfer(whole: Transfer, rows: readonly number[]): Transfer[] {
  const total = rows.reduce((sum, count) => sum + count, 0);
  const ended = { parts: 0, bytes: 0, isAnswered: true };
  const end = (bytes: number, isAnswered: boolean): void => {
    ended.bytes += bytes;
    ended.isAnswered &&= isAnswered;
    if (++ended.parts === rows.length) whole.end(ended.bytes, ended.isAnswered);
  };
  if (rows.length === 0) whole.end(0, false);
  return rows.map((count) => ({ bytesMax: Math.ceil((whole.bytesMax * count) / total), end }));
}

/** `fresh` pages have the writes that clients are making now. Everything else is `old`. */
export type Urgency = "fresh" | "old";

/** The least queueing delay of the pings that were sent since `sinceMs`; Infinity if none is answered yet. */
export type DelaySince = (sinceMs: number) => number;

interface Reservation {
  readonly urgency: Urgency;
  readonly bytes: number;
  readonly startMs: number;
}

/** A `strong` write takes four round trips, so it is delayed by about four times this much. */
const TARGET_DELAY_MS = 40;
const WINDOW_BYTES_MIN = 2 * 1024;
const INITIAL_WINDOW_BYTES = 8 * 1024;
/** A window holds at least this many pages, so that the link stays busy while one of them is stored. */
const PAGES_MIN = 4;
/** The size of a reply is not known in advance, so each page reserves a part of the window. */
const PAGES_MAX = 16;
/** With each page, the expected size falls to this share at most. */
const PREDICTION_DECAY = 15 / 16;
/** Excess bytes are made up for as if this many round trips fitted into a control interval. */
const WINDOWS_PER_INTERVAL = 4;
/** For this long after congestion, the link's limit is known to be near, and the window grows slowly. */
const CAUTIOUS_MS = 5_000;
/** An unused window is forgotten within this time, because the link may have changed (RFC 7661). */
const FORGET_MS = 10_000;
/** A page is late after this long. That is several round trips between any two regions. */
const LATE_MS = 1_500;

export class CongestionWindow extends Timer {
  readonly #timers: Timers;
  readonly #delaySince: DelaySince;
  readonly #waiting: Record<Urgency, ((transfer: Transfer) => void)[]> = { fresh: [], old: [] };
  readonly #inFlight = new Set<Reservation>();
  #bytes = INITIAL_WINDOW_BYTES;
  /**
   * The expected size of the next page of each kind: the largest of the recent ones. If the last one counted,
   * a short reply would let many large records through at once.
   */
  #pageBytes: Record<Urgency, number | null> = { fresh: null, old: null };
  /**
   * A page has at least one record, which may be larger than the window. On a congested link, the next page
   * waits until the window has made up for this excess.
   */
  readonly #excess: Record<Urgency, number> = { fresh: 0, old: 0 };
  #adjustedMs = -Infinity;
  #congestedMs = -Infinity;
  #endedMs = -Infinity;
  #isGranting = false;
  /** Since the last adjustment: the bytes transferred, and whether a page was held back, or late. */
  #transferred = 0;
  #wasFull = false;
  #wasLate = false;

  constructor(timers: Timers, delaySince: DelaySince) {
    super();
    this.#timers = timers;
    this.#delaySince = delaySince;
  }

  /** Calls `start` when the window has room for a page, possibly inside this call. */
  request(urgency: Urgency, start: (transfer: Transfer) => void): void {
    if (!this.scheduled) {
      this.#forget(this.#timers.nowMs());
      this.#beginInterval(this.#timers.nowMs());
      this.#timers.after(this, CONTROL_MS);
    }
    this.#waiting[urgency].push(start);
    this.#grant();
  }

  override onTimer(nowMs: number): void {
    for (const urgency of ["fresh", "old"] as const) {
      const paid = Math.min(this.#excess[urgency], WINDOWS_PER_INTERVAL * this.#bytes);
      this.#excess[urgency] -= paid;
      this.#transferred += paid;
    }
    // Only pings that were sent after the last adjustment can show its effect.
    const delayMs = this.#delaySince(this.#adjustedMs);
    if (delayMs < Infinity) this.#adjust(delayMs, nowMs);
    // While pings are prompt, a late page is not in the link's queue. Its member may have died, and must not
    // hold up the pages for the others until the call times out.
    if (delayMs <= TARGET_DELAY_MS)
      for (const each of this.#inFlight) if (nowMs - each.startMs > LATE_MS) this.#inFlight.delete(each);
    this.#timers.after(this, CONTROL_MS);
    this.#grant();
    const isBusy = this.#inFlight.size > 0 || this.#excess.fresh + this.#excess.old > 0;
    if (!isBusy && nowMs - this.#endedMs > LATE_MS) this.#timers.cancel(this);
  }

  #adjust(delayMs: number, nowMs: number): void {
    // A router with a queue for each connection never delays pings. There, late pages are the only signal.
    if (delayMs > TARGET_DELAY_MS || this.#wasLate) {
      this.#bytes = Math.max(WINDOW_BYTES_MIN, this.#bytes / 2);
      this.#congestedMs = nowMs;
    } else if (!this.#wasFull) this.#forget(nowMs);
    else if (this.#transferred >= this.#bytes / 2) {
      const isCalm = delayMs < TARGET_DELAY_MS / 4 && !this.#isCautious;
      // The constant part lets the members that share a link converge to equal windows.
      this.#bytes += isCalm ? this.#bytes : this.#bytes / 16 + WINDOW_BYTES_MIN / 2;
    }
    this.#beginInterval(nowMs);
  }

  get #isCautious(): boolean {
    return this.#timers.nowMs() - this.#congestedMs < CAUTIOUS_MS;
  }

  #forget(nowMs: number): void {
    const kept = Math.max(0, 1 - (nowMs - this.#adjustedMs) / FORGET_MS);
    this.#bytes = Math.max(kept * this.#bytes, Math.min(this.#bytes, INITIAL_WINDOW_BYTES));
    if (kept === 0) this.#pageBytes = { fresh: null, old: null };
  }

  #beginInterval(nowMs: number): void {
    this.#adjustedMs = nowMs;
    this.#transferred = 0;
    this.#wasFull = this.#wasLate = false;
  }

  #grant(): void {
    if (this.#isGranting) return;
    this.#isGranting = true;
    for (let urgency = this.#next(); urgency !== null; urgency = this.#next())
      this.#waiting[urgency].shift()?.(this.#reserve(urgency));
    this.#wasFull ||= this.#waiting.fresh.length + this.#waiting.old.length > 0;
    this.#isGranting = false;
  }

  /** Fresh pages do not wait for old ones. Old ones get the rest, and always one, so that they finish. */
  #next(): Urgency | null {
    const waits = (urgency: Urgency): boolean =>
      this.#waiting[urgency].length > 0 && this.#excess[urgency] === 0;
    const reserved = { fresh: 0, old: 0 };
    for (const { urgency, bytes } of this.#inFlight) reserved[urgency] += bytes;
    if (waits("fresh") && reserved.fresh < this.#bytes) return "fresh";
    const hasRoom = reserved.old === 0 || reserved.fresh + reserved.old < this.#bytes;
    return waits("old") && hasRoom ? "old" : null;
  }

  #reserve(urgency: Urgency): Transfer {
    const bytesMax = Math.ceil(this.#bytes / PAGES_MIN);
    const bytes = Math.max(this.#pageBytes[urgency] ?? this.#bytes, this.#bytes / PAGES_MAX);
    const reservation = { urgency, bytes, startMs: this.#timers.nowMs() };
    let hasEnded = false;
    this.#inFlight.add(reservation);
    const end = (transferred: number, isAnswered: boolean): void => {
      assert(!hasEnded, "a transfer ends once");
      hasEnded = true;
      this.#endedMs = this.#timers.nowMs();
      this.#inFlight.delete(reservation);
      if (isAnswered) {
        this.#pageBytes[urgency] = Math.max(transferred, PREDICTION_DECAY * (this.#pageBytes[urgency] ?? 0));
        this.#transferred += transferred;
        if (this.#isCautious)
          this.#excess[urgency] += Math.max(0, transferred - WINDOWS_PER_INTERVAL * this.#bytes);
        this.#wasFull ||= transferred >= bytesMax / 2;
        this.#wasLate ||= this.#endedMs - reservation.startMs > LATE_MS;
      }
      this.#grant();
    };
    return { bytesMax, end };
  }
}
