/**
 * Pings linked peers, and suspects a peer that goes silent or does not receive our pings (a one-way
 * partition). Silence counts only while this process runs: otherwise it would suspect every peer after a
 * pause of its own.
 *
 * Partners, which share a partition with this member, are pinged at every beat. All other peers, such as
 * those in other regions, are *distant*: they take turns, so an idle member sends as many pings in a cluster
 * of a thousand as in one of eighty. Between its turns a distant peer's link is *idle*, and its silence does
 * not count, unless a request waits for it. See design/topology.md#failure-detection.
 *
 * Even with three regions of three members, the pings between regions would be most of what an idle cluster
 * does. A turn comes every 300 ms, or less often if there are more than 60 such peers. Their silence counts
 * only while an answer is outstanding, so turns cause no false suspicions, and delay a true one by at most
 * 200 ms in a small cluster.
 */
import { Timer } from "../../base/timer-wheel.ts";
import type { Limits } from "../../model/limits.ts";
import type { Timers } from "../../control/timers.ts";
import type { Clock } from "../../ports/clock.ts";
import type { PeerLink } from "./link.ts";
import type { Peer } from "./peer.ts";
import type { Pings } from "./pings.ts";

/** A link that is silent for this many times `suspectAfterMs` is closed, even without a TCP error. */
const DEAD_AFTER_SUSPICIONS = 10;
/** The bulk link is pinged only at one in this many turns of its peer. */
const BULK_EVERY_BEATS = 10;
/** A beat comes early by at most this share of the period, and late by at most `JITTER_MS`. */
const DRIFT_SHARE = 0.1;
const JITTER_MS = 1;

export interface HeartbeatHandler {
  drop(link: PeerLink, reason: string): void;
  onBeat(nowMs: number): void;
}

export class Heartbeat extends Timer {
  readonly #limits: Limits;
  readonly #timers: Timers;
  readonly #clock: Pick<Clock, "wallMs">;
  readonly #peers: Iterable<Peer>;
  readonly #pings: Pings;
  readonly #handler: HeartbeatHandler;
  /** The position, among the distant peers, of the first one that the next beat pings. */
  #turn = 0;

  constructor(
    { limits, timers, clock }: { limits: Limits; timers: Timers; clock: Pick<Clock, "wallMs"> },
    peers: Iterable<Peer>,
    pings: Pings,
    handler: HeartbeatHandler,
  ) {
    super();
    this.#limits = limits;
    this.#timers = timers;
    this.#clock = clock;
    this.#peers = peers;
    this.#pings = pings;
    this.#handler = handler;
  }

  start(): void {
    this.#timers.after(this, this.#limits.pingEveryMs);
  }

  stop(): void {
    this.#timers.cancel(this);
  }

  override onTimer(nowMs: number): void {
    const latenessMs = nowMs - this.dueMs;
    // Discount short pauses too: a beat runs before waiting pongs are read, so two pauses add up.
    if (latenessMs > this.#limits.pingEveryMs / 2) this.#discountPause(latenessMs, nowMs);
    this.#timers.after(this, this.#untilNextBeatMs());
    const distant = this.#distantCount();
    const turns = this.#turnsPerBeat(distant);
    let position = distant - this.#turn;
    for (const peer of this.#peers) {
      if (peer.isPartner || position++ % distant < turns) this.#takeTurn(peer, nowMs);
      else this.#watch(peer, nowMs);
    }
    this.#turn = distant <= turns ? 0 : (this.#turn + turns) % distant;
    this.#handler.onBeat(nowMs);
  }

  /**
   * Beats drift toward multiples of the period on the wall clock, so that one wake-up serves the pings and
   * pongs of many peers. Each moves by little, so a wrong clock cannot stretch or hurry them.
   */
  #untilNextBeatMs(): number {
    const { pingEveryMs } = this.#limits;
    const behindMs = Math.abs((this.#clock.wallMs() + JITTER_MS) % pingEveryMs) - JITTER_MS;
    return pingEveryMs - Math.min(behindMs, DRIFT_SHARE * pingEveryMs);
  }

  /** Pings the partners, and the distant peers too if they are few, without waiting for the next beat. */
  pingClosest(): void {
    const areFew = this.#distantCount() <= this.#limits.distantPingsMax;
    for (const { isPartner, links } of this.#peers)
      if ((isPartner || areFew) && links.foreground !== null) this.#pings.ping(links.foreground);
  }

  /** How many `distant` peers a beat pings: enough to reach all in half of `suspectAfterMs`, if allowed. */
  #turnsPerBeat(distant: number): number {
    const { distantPingsMax, suspectAfterMs, pingEveryMs } = this.#limits;
    return Math.min(distantPingsMax, Math.ceil(distant / Math.floor(suspectAfterMs / 2 / pingEveryMs)));
  }

  #distantCount(): number {
    let count = 0;
    for (const { isPartner } of this.#peers) if (!isPartner) count++;
    return count;
  }

  #takeTurn(peer: Peer, nowMs: number): void {
    const { foreground, bulk } = peer.links;
    const bulkToo = peer.turns++ % BULK_EVERY_BEATS === 0;
    if (foreground !== null) this.#checkPeer(peer, foreground, nowMs);
    if (bulk !== null && !this.#dead(bulk, nowMs) && bulkToo) this.#pings.ping(bulk);
  }

  /** Checks the links of a distant peer between its turns. */
  #watch(peer: Peer, nowMs: number): void {
    const { foreground, bulk } = peer.links;
    if (foreground !== null && !this.#isIdle(peer, foreground, nowMs))
      this.#checkPeer(peer, foreground, nowMs);
    if (bulk !== null && !this.#isIdle(peer, bulk, nowMs) && !this.#dead(bulk, nowMs) && !bulk.isPinged)
      this.#pings.ping(bulk);
  }

  /** Whether the link awaits no response to a ping, or to a request that is older than a round trip. */
  #isIdle(peer: Peer, link: PeerLink, nowMs: number): boolean {
    const waitedMs = link.askedBeats < 0 ? 0 : link.askedBeats++ * this.#limits.pingEveryMs;
    if (link.isPinged || peer.suspect || waitedMs > peer.roundTripMs.value) return false;
    link.idleMs = nowMs;
    return true;
  }

  /** Moves all links' timestamps past this process's pause, so that it does not count as their silence. */
  #discountPause(latenessMs: number, nowMs: number): void {
    for (const { links } of this.#peers) {
      for (const link of [links.foreground, links.bulk]) {
        if (link === null) continue;
        link.heardMs = Math.min(nowMs, link.heardMs + latenessMs);
        link.answeredMs = Math.min(nowMs, link.answeredMs + latenessMs);
        link.idleMs = Math.min(nowMs, link.idleMs + latenessMs);
      }
    }
  }

  #checkPeer(peer: Peer, link: PeerLink, nowMs: number): void {
    if (this.#dead(link, nowMs)) return;
    const silentMs = nowMs - Math.max(link.idleMs, Math.min(link.heardMs, link.answeredMs));
    if (!peer.suspect && silentMs > this.#limits.suspectAfterMs) this.#pings.onSilent(peer);
    this.#pings.ping(link);
  }

  #dead(link: PeerLink, nowMs: number): boolean {
    const silentMs = nowMs - Math.max(link.idleMs, link.heardMs);
    if (silentMs <= DEAD_AFTER_SUSPICIONS * this.#limits.suspectAfterMs) return false;
    this.#handler.drop(link, `no response for ${Math.round(silentMs)} ms`);
    return true;
  }
}
