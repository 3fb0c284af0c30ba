/**
 * Probes: the pings that requests wait for (ADR 55). They serve two purposes.
 *
 * - **Clock rounds.** Every frame carries its sender's clock. So when a peer has answered a probe that left after a request came,
 *   this member's clock is above everything that the peer had acknowledged by then. All requests that ask while one frame is open
 *   share one probe.
 * - **Slow peers.** A peer is *slow* while a probe is overdue, and for a while after. Requests pass a slow peer over long before it
 *   is suspected. The time allowed follows the peer's round trips, as TCP's retransmission timer does (RFC 6298).
 */
import type { SlotTable } from "../base/slot-table.ts";
import { Timer } from "../base/timer-wheel.ts";
import type { Timers } from "../control/timers.ts";
import type { MemberId } from "../model/member.ts";
import type { HybridClock } from "../version/hlc.ts";
import { encodeProbe, encodeProbed } from "../wire/encode.ts";
import type { Minter } from "./minter.ts";
import type { AnyOperation } from "./operation.ts";
import type { Peers } from "./peers.ts";

export interface ProbeWaiter {
  /**
   * Called in the frame of the answer, and never if the link is lost first. `counts`: false if the peer counts towards no quorum
   * now. `ceiling`: the clock above which it would begin after a restart.
   */
  onProbed(peer: MemberId, counts: boolean, ceiling: number): void;
}

export interface ProbeParts {
  readonly timers: Timers;
  readonly clock: HybridClock;
  readonly minter: Pick<Minter, "coverClock">;
  readonly counters: { slowdowns: number };
  readonly operations: SlotTable<AnyOperation>;
  readonly peers: Peers & { openFrame(peer: MemberId): number };
  /** False while this member recovers, or its disk hangs. */
  readonly isServing: () => boolean;
}

/** A request that has waited for a peer for so long has it probed. Most requests are over by then. */
export const WATCH_AFTER_MS = 3;

/** How long after its usual round trip a probe is overdue: so many mean deviations, within these bounds. */
const DEVIATIONS = 8;
const MARGIN_MS_MIN = 5;
const MARGIN_MS_MAX = 15;
/** A peer stays slow for so long after it has answered late, or has started. */
const SLOW_MS = 250;
/** A timer that fires later than this shows that this member was held up itself, and the answer may be waiting in a socket. */
const HELD_UP_MS = 2;

class ProbedPeer extends Timer {
  readonly id: MemberId;
  /** Who waits, in order, and for the probe of which frame. */
  readonly waiters: ProbeWaiter[] = [];
  readonly frames: number[] = [];
  /** The frame of the last probe. */
  lastFrame = 0;
  /** One probe at a time is timed: its frame (0: none), and when it left. */
  timedFrame = 0;
  timedMs = 0;
  /** When the last timed probe left that has been answered. */
  answeredSinceMs = -Infinity;
  smoothedMs: number;
  deviationMs = 0;
  /** Infinity while the timed probe is overdue. */
  slowUntilMs = 0;
  /** The longest that a probe has taken since the peer turned slow. */
  pausedMs = 0;
  readonly #probes: Probes;

  constructor(probes: Probes, id: MemberId, roundTripMs: number) {
    super();
    this.#probes = probes;
    this.id = id;
    this.smoothedMs = roundTripMs;
  }

  get allowedMs(): number {
    return this.smoothedMs + Math.min(Math.max(DEVIATIONS * this.deviationMs, MARGIN_MS_MIN), MARGIN_MS_MAX);
  }

  /** A pause of the peer must not teach that it is far away, so a late answer counts as one that was just in time. */
  addRoundTrip(roundTripMs: number, movesMean: boolean): void {
    const errorMs = Math.min(roundTripMs, this.allowedMs) - this.smoothedMs;
    this.deviationMs += (Math.abs(errorMs) - this.deviationMs) / 4;
    if (movesMean) this.smoothedMs += errorMs / 8;
  }

  override onTimer(nowMs: number): void {
    this.#probes.onOverdue(this, nowMs);
  }
}

export class Probes {
  readonly #parts: ProbeParts;
  readonly #peers = new Map<MemberId, ProbedPeer>();
  /** Peers that have just started, or were overtaken by another one, and until when they count as slow for that. */
  readonly #passedOverUntilMs = new Map<MemberId, number>();
  /** The usual round trip of each peer before its link was lost. The link's own estimate includes the pauses of a cold process. */
  readonly #earlierMs = new Map<MemberId, number>();

  constructor(parts: ProbeParts) {
    this.#parts = parts;
  }

  /** False: no probe can be sent, and the waiter hears nothing. */
  ask(id: MemberId, waiter: ProbeWaiter): boolean {
    const peer = this.#send(id);
    peer?.waiters.push(waiter);
    peer?.frames.push(peer.lastFrame);
    return peer !== null;
  }

  /** Something waits for this peer. If it turns slow, all operations hear `onPeerSlow`. */
  watch(id: MemberId): void {
    if ((this.#peers.get(id)?.timedFrame ?? 0) === 0) this.#send(id);
  }

  /** `toleratedMs`: late probes that have taken less than this do not count. */
  isSlow(id: MemberId, toleratedMs = 0): boolean {
    const peer = this.#peers.get(id);
    const passedOverUntilMs = this.#passedOverUntilMs.get(id) ?? 0;
    if (passedOverUntilMs === 0 && (peer?.slowUntilMs ?? 0) === 0) return false;
    const nowMs = this.#parts.timers.nowMs();
    if (nowMs < passedOverUntilMs) return true;
    // Forget what has run out, so that the usual call does not read the clock.
    this.#passedOverUntilMs.delete(id);
    if (peer === undefined) return false;
    if (nowMs >= peer.slowUntilMs) peer.slowUntilMs = 0;
    const overdueMs = peer.slowUntilMs === Infinity ? nowMs - peer.timedMs : 0;
    return peer.slowUntilMs > 0 && Math.max(peer.pausedMs, overdueMs) >= toleratedMs;
  }

  /** The peer counts as slow for a while, although it may answer probes: it has just started, or its disk may hang. */
  passOver(id: MemberId): void {
    this.#passedOverUntilMs.set(id, this.#parts.timers.nowMs() + SLOW_MS);
  }

  /**
   * Other replicas have answered a read that this peer was asked for at `askedMs`, and it has not. If it has answered a later
   * probe, it runs and the read waits for its disk. Then it is passed over, so that each kind of request need not find that out
   * for itself: on one connection their delays would add up.
   */
  onOvertaken(id: MemberId, askedMs: number): void {
    const isRunning = (this.#peers.get(id)?.answeredSinceMs ?? -Infinity) > askedMs;
    if (isRunning && this.#parts.timers.nowMs() - askedMs >= MARGIN_MS_MIN) this.passOver(id);
  }

  onProbe(id: MemberId, frame: number): void {
    const { peers, clock, minter, isServing } = this.#parts;
    if (isServing()) minter.coverClock(clock.reading());
    const writer = peers.writer(id, "foreground");
    if (writer !== null) encodeProbed(writer, frame, isServing(), clock.ceiling);
  }

  /** An answer stands for the answers to all earlier probes too. */
  onProbed(id: MemberId, frame: number, counts: boolean, ceiling: number): void {
    const peer = this.#peers.get(id);
    if (peer === undefined || frame > peer.lastFrame) return;
    if (peer.timedFrame !== 0 && frame >= peer.timedFrame) this.#onTimed(peer);
    let count = 0;
    while ((peer.frames[count] ?? Infinity) <= frame) count++;
    peer.frames.splice(0, count);
    for (const waiter of peer.waiters.splice(0, count)) waiter.onProbed(id, counts, ceiling);
  }

  onPeerDown(id: MemberId): void {
    const peer = this.#peers.get(id);
    if (peer !== undefined) {
      this.#parts.timers.cancel(peer);
      this.#earlierMs.set(id, peer.smoothedMs);
    }
    this.#peers.delete(id);
    this.#passedOverUntilMs.delete(id);
  }

  onOverdue(peer: ProbedPeer, nowMs: number): void {
    const { timers, operations } = this.#parts;
    if (nowMs - peer.dueMs > HELD_UP_MS) {
      timers.after(peer, 1);
      return;
    }
    timers.after(peer, SLOW_MS);
    if (peer.slowUntilMs === Infinity) {
      // The peer may have had no room for its answer.
      this.#send(peer.id);
      return;
    }
    if (nowMs >= peer.slowUntilMs) {
      this.#parts.counters.slowdowns++;
      peer.pausedMs = 0;
    }
    peer.slowUntilMs = Infinity;
    operations.forEach((operation) => operation.onPeerSlow(peer.id));
  }

  #onTimed(peer: ProbedPeer): void {
    const { timers } = this.#parts;
    timers.cancel(peer);
    peer.timedFrame = 0;
    peer.answeredSinceMs = peer.timedMs;
    const isLate = peer.slowUntilMs === Infinity;
    const tookMs = timers.nowMs() - peer.timedMs;
    const isOutlier = (isLate || tookMs > peer.smoothedMs + MARGIN_MS_MIN) && this.#areOthersPrompt(peer);
    if (!(isLate && isOutlier)) peer.addRoundTrip(tookMs, !isOutlier);
    if (!isLate) return;
    peer.slowUntilMs = timers.nowMs() + SLOW_MS;
    peer.pausedMs = Math.max(peer.pausedMs, tookMs);
  }

  /**
   * Load or a longer route delays several peers, and then more time must be allowed. A peer that is delayed alone must not earn
   * more time, however long that lasts. Only recent answers of others show that: a member may probe nobody but one proposer.
   */
  #areOthersPrompt(peer: ProbedPeer): boolean {
    const nowMs = this.#parts.timers.nowMs();
    const others = [...this.#peers.values()].filter((other) => other !== peer);
    return (
      others.every((other) => other.slowUntilMs <= nowMs) &&
      others.some((other) => nowMs - other.answeredSinceMs < SLOW_MS)
    );
  }

  /** Null: the link is closed or full. */
  #send(id: MemberId): ProbedPeer | null {
    const { peers, timers } = this.#parts;
    const writer = peers.writer(id, "foreground");
    if (writer === null) return null;
    let peer = this.#peers.get(id);
    if (peer === undefined) {
      peer = new ProbedPeer(this, id, Math.min(peers.roundTripMs(id), this.#earlierMs.get(id) ?? Infinity));
      this.#peers.set(id, peer);
    }
    const frame = peers.openFrame(id);
    if (frame === peer.lastFrame) return peer;
    encodeProbe(writer, frame);
    peer.lastFrame = frame;
    if (peer.timedFrame === 0) {
      peer.timedFrame = frame;
      peer.timedMs = timers.nowMs();
      timers.after(peer, peer.allowedMs);
    }
    return peer;
  }
}
