/**
 * Pings linked peers, and suspects a peer that goes silent or does not receive our pings (a one-way partition). Silence
 * counts only while this process runs: otherwise it would suspect every peer after a pause of its own.
 */
import { Timer } from "../base/timer-wheel.ts";
import type { Limits } from "../config/limits.ts";
import type { Timers } from "../control/timers.ts";
import type { PeerLink } from "./link.ts";
import type { Peer } from "./peer.ts";

/** A link that has been silent for this many times `suspectAfterMs` is closed, even if TCP reports no error. */
const DEAD_AFTER_SUSPICIONS = 10;
/** The bulk link is pinged only once in this many heartbeats. */
const BULK_EVERY_BEATS = 10;

export interface HeartbeatHandler {
  ping(link: PeerLink): void;
  onSilent(peer: Peer): void;
  drop(link: PeerLink, reason: string): void;
  onBeat(nowMs: number): void;
}

export class Heartbeat extends Timer {
  readonly #limits: Limits;
  readonly #timers: Timers;
  readonly #peers: Iterable<Peer>;
  readonly #handler: HeartbeatHandler;
  #beats = 0;

  constructor(limits: Limits, timers: Timers, peers: Iterable<Peer>, handler: HeartbeatHandler) {
    super();
    this.#limits = limits;
    this.#timers = timers;
    this.#peers = peers;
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
    if (latenessMs > this.#limits.suspectAfterMs / 2) this.#excuse(latenessMs, nowMs);
    this.#timers.after(this, this.#limits.pingEveryMs);
    const bulkToo = this.#beats++ % BULK_EVERY_BEATS === 0;
    for (const peer of this.#peers) {
      const { foreground, bulk } = peer.links;
      if (foreground !== null) this.#checkPeer(peer, foreground, nowMs);
      if (bulk !== null && !this.#dead(bulk, nowMs) && bulkToo) this.#handler.ping(bulk);
    }
    this.#handler.onBeat(nowMs);
  }

  /**
   * Moves all links' timestamps forward by the length of this process's pause, so that the pause does not count as
   * silence of the peers.
   */
  #excuse(latenessMs: number, nowMs: number): void {
    for (const { links } of this.#peers) {
      for (const link of [links.foreground, links.bulk]) {
        if (link === null) continue;
        link.heardMs = Math.min(nowMs, link.heardMs + latenessMs);
        link.answeredMs = Math.min(nowMs, link.answeredMs + latenessMs);
      }
    }
  }

  #checkPeer(peer: Peer, link: PeerLink, nowMs: number): void {
    if (this.#dead(link, nowMs)) return;
    const silentMs = nowMs - Math.min(link.heardMs, link.answeredMs);
    if (!peer.suspect && silentMs > this.#limits.suspectAfterMs) this.#handler.onSilent(peer);
    this.#handler.ping(link);
  }

  #dead(link: PeerLink, nowMs: number): boolean {
    const silentMs = nowMs - link.heardMs;
    if (silentMs <= DEAD_AFTER_SUSPICIONS * this.#limits.suspectAfterMs) return false;
    this.#handler.drop(link, `silent for ${Math.round(silentMs)} ms`);
    return true;
  }
}
