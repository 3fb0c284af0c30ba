/**
 * Decides what counts as a lapse, and which links are unsteady (design/topology.md#unsteady-links).
 *
 * Three rules prevent false alarms:
 *
 * - A slow member blames only a much slower one. Each member records its own pauses and slow disk calls, and
 *   excuses twice that penalty in its peers, much like the local health of Lifeguard (Dadgar et al., 2018).
 *   In a cluster that is short of CPU time or disk bandwidth, there is no better member to prefer.
 * - A short pause is not packet loss. Pongs say whether the sender's heartbeat has just been late, and such a
 *   delay does not count.
 * - A new process starts with a clean record. Restarts therefore never count, whether planned or not.
 */
import type { MemberId } from "../../model/member.ts";
import { DELAY_MS_MIN, Lapses, MEMORY_MS } from "./lapses.ts";
import type { PeerLinksDeps } from "./links-deps.ts";
import type { Peer } from "./peer.ts";

/** A peer is excused this many times the penalty of this member's own lapses. */
const EXCUSED_TIMES = 2;
/** For this long after a pause, late responses are put down to the pause and not to the network. */
const PAUSE_EXPLAINS_MS = 1_000;

export class Steadiness {
  readonly own = new Lapses();
  readonly #deps: PeerLinksDeps;
  #beatMs = Infinity;
  #pausedMs = -Infinity;
  #wasDiskSlow = false;

  constructor(deps: PeerLinksDeps) {
    this.#deps = deps;
  }

  /** Whether a recent heartbeat of this member was late, or the next one is. */
  get wasPaused(): boolean {
    const nowMs = this.#deps.clock.monoMs();
    return this.#isLate(nowMs) || nowMs - this.#pausedMs < PAUSE_EXPLAINS_MS;
  }

  #isLate(nowMs: number): boolean {
    return nowMs - this.#beatMs > 1.5 * this.#deps.limits.pingEveryMs;
  }

  /** Returns the peers whose links are unsteady. */
  onBeat(nowMs: number, peers: Iterable<Peer>, isWarmingUp: boolean): MemberId[] {
    const { disk, limits } = this.#deps;
    const { own } = this;
    const gapMs = nowMs - this.#beatMs;
    if (this.#isLate(nowMs)) this.#pausedMs = nowMs;
    // Every process is slow while it starts, which says nothing about the cluster.
    if (gapMs >= limits.pingEveryMs + DELAY_MS_MIN && !isWarmingUp)
      own.add(gapMs > limits.suspectAfterMs ? "silences" : "delays", nowMs);
    if (disk.isSlow && !this.#wasDiskSlow) own.add("slowDiskCalls", nowMs);
    this.#beatMs = nowMs;
    this.#wasDiskSlow = disk.isSlow;
    own.judge(nowMs);
    const unsteady: MemberId[] = [];
    for (const peer of peers) {
      this.#judge(peer, nowMs);
      if (peer.isUnsteady) unsteady.push(peer.id);
    }
    return unsteady;
  }

  #judge(peer: Peer, nowMs: number): void {
    const { events } = this.#deps;
    const { lapses } = peer;
    if (peer.links.foreground === null && nowMs - peer.downSinceMs > MEMORY_MS) peer.findsUsUnsteady = false;
    const wereFrequent = lapses.areFrequent;
    lapses.judge(nowMs, EXCUSED_TIMES * this.own.penalty);
    if (lapses.areFrequent === wereFrequent) return;
    if (wereFrequent) peer.log(events, "info", "peer-steady", `${peer.name} is no longer avoided`);
    else {
      const text = `${peer.name} has been late repeatedly, so it is avoided until it has been steady for a minute; see: kvorum status`;
      peer.log(events, "warn", "peer-unsteady", text);
    }
  }

  onSilent(peer: Peer): void {
    if (peer.stoppingMs === Infinity) peer.lapses.add("silences", this.#deps.clock.monoMs());
  }

  onDiskReport(peer: Peer, isDiskSlow: boolean): void {
    if (isDiskSlow && !peer.isDiskSlow) peer.lapses.add("slowDiskCalls", this.#deps.clock.monoMs());
    peer.isDiskSlow = isDiskSlow;
  }

  /**
   * A lost packet holds up all pongs behind it, and each of them has waited less than the one before. So the
   * round trip jumps once for each loss, and never on a link that is merely slow.
   */
  onPong(peer: Peer, roundTripMs: number, wasPeerPaused: boolean): void {
    const hasJumped = roundTripMs - peer.lastRoundTripMs >= DELAY_MS_MIN;
    peer.lastRoundTripMs = roundTripMs;
    if (hasJumped && !peer.suspect && !wasPeerPaused && !this.wasPaused)
      peer.lapses.add("delays", this.#deps.clock.monoMs());
  }

  /** A lost link is judged when it is back, because only then is it known whether the peer has restarted. */
  onLinkBack(peer: Peer, hasRestarted: boolean): void {
    const nowMs = this.#deps.clock.monoMs();
    const wasLong = nowMs - peer.downSinceMs > this.#deps.limits.suspectAfterMs;
    if (hasRestarted) {
      peer.lapses.forgetUntil(nowMs);
      peer.findsUsUnsteady = false;
    } else if (peer.isLossUncounted) peer.lapses.add(wasLong ? "silences" : "delays", nowMs);
    peer.isLossUncounted = false;
  }
}
