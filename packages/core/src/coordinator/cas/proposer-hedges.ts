/**
 * Decides when to send a conditional write to a second proposer although the first still answers probes (its
 * disk may hang). Two proposers contend with each other, so the delay is several times the usual answer time,
 * and hedges are rate-limited like those of reads.
 *
 * A second copy doubles the work, and the two proposers preempt each other. That pays only if the second
 * proposer is faster, which it is not when all members are short of CPU time. So a request first waits for up
 * to 600 ms: twice the slowest recent answer of any *other* proposer. A member that is slow alone does not
 * raise that limit, and is replaced within milliseconds. A rate limit could not tell the two cases apart: it
 * would either let a starved cluster repeat writes, or leave requests waiting for a paused member.
 */
import { ReadHedges } from "../../control/read-hedges.ts";
import type { MemberId } from "../../model/member.ts";

const DELAY_MS_MIN = 20;
const USUAL_TIMES = 4;
const TOLERATED_TIMES = 2;
const PATIENCE_TIMES = 2;
/** Heartbeats give up on a silent member after about this long. A hung proposer gets no more time. */
const PATIENCE_MS_MAX = 600;
/** The weight of a slow answer falls to a half after this long, and to a fifth after twice as long. */
const PEAK_HALVED_MS = 2_000;

/** The slowest recent answer of a proposer, and when it came, in monotonic ms. */
interface Peak {
  readonly proposer: MemberId;
  readonly tookMs: number;
  readonly atMs: number;
}

const NO_PEAK: Peak = { proposer: 0, tookMs: 0, atMs: 0 };

function decayedMs({ tookMs, atMs }: Peak, nowMs: number): number {
  const age = (nowMs - atMs) / PEAK_HALVED_MS;
  return tookMs / (1 + age * age);
}

export class ProposerHedges {
  readonly #budget = new ReadHedges(DELAY_MS_MIN);
  /** Moving average of the time that a remote proposer takes to answer. */
  #usualMs = 0;
  /** The slowest recent answer of any proposer, local or remote, and the slowest of a different one. */
  #highest = NO_PEAK;
  #second = NO_PEAK;

  get delayMs(): number {
    return Math.max(DELAY_MS_MIN, USUAL_TIMES * this.#usualMs);
  }

  /**
   * A proposer is not replaced if its probes are late by less than this. Under load, requests queue for
   * longer than that anyway, and a second proposer would slow a hot key down.
   */
  get toleratedMs(): number {
    return TOLERATED_TIMES * this.#usualMs;
  }

  /**
   * How long to wait for `proposer`, judging by the slowest recent answer of the *other* proposers. If all
   * members are short of CPU time, each pauses now and then, and running a request twice only adds load. A
   * member that is the only slow one is still replaced at once.
   */
  patienceMs(proposer: MemberId, nowMs: number): number {
    const peak = this.#highest.proposer === proposer ? this.#second : this.#highest;
    return Math.min(PATIENCE_MS_MAX, PATIENCE_TIMES * decayedMs(peak, nowMs));
  }

  /** Records the answer time when only `proposer` was asked, without the round trip to another region. */
  onAnsweredAlone(proposer: MemberId, tookMs: number, nowMs: number): void {
    const isHighest = this.#highest.proposer === proposer;
    if (tookMs > decayedMs(this.#highest, nowMs)) {
      if (!isHighest) this.#second = this.#highest;
      this.#highest = { proposer, tookMs, atMs: nowMs };
    } else if (!isHighest && tookMs > decayedMs(this.#second, nowMs))
      this.#second = { proposer, tookMs, atMs: nowMs };
  }

  onAsked(): void {
    this.#budget.onRead();
  }

  /** Adds a sample to the average answer time. `tookMs` excludes the round trip to another region. */
  onAnswered(tookMs: number): void {
    this.#usualMs += (Math.min(Math.max(0, tookMs), this.delayMs) - this.#usualMs) / 32;
  }

  /** Takes one hedge from the budget. Returns false if the budget is exhausted. */
  tryHedge(): boolean {
    return this.#budget.tryHedge();
  }
}
