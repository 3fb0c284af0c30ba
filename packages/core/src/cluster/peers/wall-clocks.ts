/**
 * Tracks the other members' wall clocks and expiry clocks, of which every frame brings a reading. The wall
 * clocks of this region set its time (design/clocks.md#expiry-clock). Those of other regions never move it,
 * and only show whether a step was a mistake (design/clocks.md#regional-time).
 *
 * These rules apply to the median:
 *
 * - A member corrects its own clock only by the amount by which it certainly differs, so a slow network never
 *   moves a correct clock. Of two middle clocks, the slower one counts, because a value that lives too long
 *   does less harm than a lock with two holders.
 * - Members that know different clocks still use one time. A member remembers the clock of a peer that is
 *   down, but one that has started since has never read it. With one of three clocks 8 seconds slow, the two
 *   would compute medians 8 seconds apart, and a shorter TTL would pass at once. So every frame says how many
 *   clocks its sender knows. For each clock that it lacks, a member uses the time of the neighbor that knows
 *   the most.
 * - A rejected caller's clock counts too. Its first frame is of unknown age, and so proves only how late its
 *   clock is at least. That is enough to outvote a clock that is far behind. Otherwise the remembered clock
 *   of a slow member that has gone down would keep two members with correct clocks from ever connecting.
 */
import type { MemberId } from "../../model/member.ts";
import type { Clock } from "../../ports/clock.ts";
import type { EventFields, Events } from "../../ports/events.ts";
import {
  EXPIRY_AHEAD_MS,
  type ExpiryClock,
  type OtherClocks,
} from "../../algorithms/version/expiry-clock.ts";
import type { Peer } from "./peer.ts";

/**
 * A wall clock that differs by this much is reported. Synchronized clocks differ by milliseconds; at
 * `maxClockDriftMs` members reject each other.
 */
const SKEW_WARNING_MS = 1_000;

/** With more peers, the median waits for the next heartbeat, because one reading hardly moves it. */
const FEW_PEERS = 32;

/** Another region whose wall clocks differ from those of this region by a second or more. */
export interface RegionSkew {
  readonly region: string;
  /** The median wall clock of that region minus that of this one, in ms. */
  readonly offsetMs: number;
  /** The region whose clocks have changed since the two last agreed; empty if they never did. */
  readonly changed: string;
}

interface PeerClock {
  readonly region: string;
  readonly wall: ClockEstimate;
  readonly expiry: ClockEstimate;
  /** The number of wall clocks on which its expiry clock is based. */
  clocks: number;
  /** True while the clock of a peer in this region is reported as skewed. */
  isSkewed: boolean;
}

interface OtherRegion {
  /** Bounds on the medians of its members' clocks. */
  readonly wall: ClockBounds;
  readonly expiry: ClockBounds;
  /** The median wall clock of our region, minus the monotonic clock, when the two regions last agreed. */
  agreedMs: number | null;
  skew: RegionSkew | null;
}

export class WallClocks implements OtherClocks {
  readonly #clock: Clock;
  readonly #expiry: ExpiryClock;
  readonly #events: Events;
  readonly #maxDriftMs: number;
  #region = "";
  #regionsOfPeers: ReadonlyMap<MemberId, string> = new Map();
  /** The peers and other regions from which this process has had a reading. */
  readonly #peers = new Map<MemberId, PeerClock>();
  #regions = new Map<string, OtherRegion>();
  #isMedianStale = false;

  constructor(clock: Clock, expiry: ExpiryClock, events: Events, maxClockDriftMs: number) {
    this.#clock = clock;
    this.#expiry = expiry;
    this.#events = events;
    this.#maxDriftMs = maxClockDriftMs;
    expiry.compareWith(this);
  }

  /** Sets this member's region and those of its active peers, and forgets the clocks of all other members. */
  setPeers(region: string, regionsOfPeers: ReadonlyMap<MemberId, string>): void {
    this.#region = region;
    this.#regionsOfPeers = regionsOfPeers;
    for (const id of this.#peers.keys()) if (!regionsOfPeers.has(id)) this.#peers.delete(id);
    this.#updateMedians();
  }

  /**
   * Records what a peer's two clocks showed, in whole ms since 1970, at some monotonic time between `sinceMs`
   * and now. `clocks` is the number of wall clocks that the peer knew.
   */
  note(peer: MemberId, wallMs: number, expiryMs: number, clocks: number, sinceMs: number): void {
    let known = this.#peers.get(peer);
    if (known === undefined) {
      const region = this.#regionsOfPeers.get(peer);
      if (region === undefined) return;
      known = { region, wall: new ClockEstimate(), expiry: new ClockEstimate(), clocks, isSkewed: false };
      this.#peers.set(peer, known);
    }
    const nowMs = this.#clock.monoMs();
    const hasWallChanged = known.wall.note(wallMs, sinceMs, nowMs);
    const hasExpiryChanged = known.expiry.note(expiryMs, sinceMs, nowMs);
    const isUrgent = hasWallChanged || clocks !== known.clocks;
    known.clocks = clocks;
    this.#isMedianStale ||= isUrgent || hasExpiryChanged;
    if (isUrgent && this.#peers.size <= FEW_PEERS) this.#updateMedians();
  }

  /** Best estimate of the peer's wall clock minus ours, in ms; 0 when unknown. */
  offsetMs(peer: MemberId): number {
    const known = this.#peers.get(peer);
    return known === undefined ? 0 : likelyMs(known.wall) - this.#ownMs();
  }

  get knowsOtherRegion(): boolean {
    return this.#regions.size > 0;
  }

  skews(): RegionSkew[] {
    return [...this.#regions.values()].flatMap(({ skew }) => skew ?? []);
  }

  contradict(fromMs: number, toMs: number): boolean {
    const stepMs = Math.abs(toMs - fromMs);
    const isNear = (clock: ClockBounds, ms: number): boolean =>
      Math.abs(likelyMs(clock) - ms) < Math.min(stepMs / 2, this.#maxDriftMs);
    // A tie goes to the slower half, which must not let half of the clocks set the time far back.
    const walls = [exactly(this.#ownMs()), ...this.#neighborWalls()];
    const unchanged = walls.filter((wall) => isNear(wall, fromMs)).length;
    if (stepMs > this.#maxDriftMs && unchanged * 2 >= walls.length) return true;
    // A step toward a time that another member already uses is a correction.
    if ([...this.#peers.values()].some(({ expiry }) => isNear(expiry, toMs))) return false;
    return [...this.#regions.values()].some(({ wall }) => isNear(wall, fromMs));
  }

  regionOffsetMs(member: MemberId): number {
    const known = this.#peers.get(member);
    return known === undefined || known.region === this.#region ? 0 : this.#expiryOffsetMs(known.expiry);
  }

  slowestOffsetMs(): number {
    return Math.min(0, ...[...this.#regions.values()].map(({ expiry }) => this.#expiryOffsetMs(expiry)));
  }

  /** At each heartbeat, logs the neighbors and regions whose clocks diverge from ours, or agree again. */
  compare(peers: Iterable<Peer>): void {
    if (this.#isMedianStale) this.#updateMedians();
    const own = exactly(this.#ownMs());
    for (const peer of peers) {
      const known = this.#peers.get(peer.id);
      if (known?.region !== this.#region) continue;
      const offsetMs = certainOffsetMs(known.wall, own);
      const isSkewed = Math.abs(offsetMs) >= SKEW_WARNING_MS;
      if (isSkewed === known.isSkewed) continue;
      known.isSkewed = isSkewed;
      const text = isSkewed
        ? `${offsetText(offsetMs)} this member's clock: check time synchronization on ${this.#suspect(peer, offsetMs)}`
        : "back in sync with this member's clock";
      this.#report(isSkewed, `the clock of ${peer.name} is ${text}`, {
        peer: peer.id,
        name: peer.name,
        offsetMs,
      });
    }
    if (this.knowsOtherRegion) this.#compareRegions(rankedClock([own, ...this.#neighborWalls()]));
  }

  /** Names the one of two neighbors whose clock is further from the region's time. */
  #suspect({ name }: Peer, offsetMs: number): string {
    if (this.#expiry.clocks < 3) return "both machines";
    const ownOffsetMs = this.#clock.wallMs() - this.#expiry.nowMs();
    return Math.abs(ownOffsetMs) > Math.abs(ownOffsetMs + offsetMs) ? "this machine" : name;
  }

  #compareRegions(here: ClockBounds): void {
    for (const [region, other] of this.#regions) {
      const offsetMs = certainOffsetMs(other.wall, here);
      const wasSkewed = other.skew !== null;
      const subject = `the clocks of region ${region} are`;
      if (Math.abs(offsetMs) < SKEW_WARNING_MS) {
        if (Math.abs(likelyMs(other.wall) - likelyMs(here)) < SKEW_WARNING_MS)
          other.agreedMs = likelyMs(here);
        other.skew = null;
        if (wasSkewed) this.#report(false, `${subject} back in sync with this region`, { region, offsetMs });
        continue;
      }
      let changed = "";
      if (other.agreedMs !== null)
        changed = Math.abs(likelyMs(here) - other.agreedMs) > Math.abs(offsetMs) / 2 ? this.#region : region;
      other.skew = { region, offsetMs, changed };
      if (wasSkewed) continue;
      const where = changed === "" ? "both regions" : `${changed}, whose clocks have changed`;
      const text = `${subject} ${offsetText(offsetMs)} those of this region: check time synchronization in ${where}`;
      this.#report(true, text, { region, offsetMs });
    }
  }

  #report(isSkewed: boolean, text: string, fields: EventFields): void {
    if (isSkewed) this.#events.event("warn", "clock-skew", text, fields);
    else this.#events.event("info", "clock-skew-resolved", text, fields);
  }

  /**
   * Keeps the expiry clock at the median of this region's wall clocks, ours included. With an even count the
   * slower middle clock is used: a value that lives too long does less harm than a lock that two clients
   * hold.
   */
  #updateMedians(): void {
    this.#isMedianStale = false;
    const before = this.#regions;
    const peers = [...this.#peers.values()];
    this.#regions = new Map();
    for (const { region } of peers) {
      if (region === this.#region || this.#regions.has(region)) continue;
      const members = peers.filter((peer) => peer.region === region);
      const { agreedMs = null, skew = null } = before.get(region) ?? {};
      const wall = rankedClock(members.map((member) => member.wall));
      const expiry = rankedClock(members.map((member) => member.expiry));
      this.#regions.set(region, { wall, expiry, agreedMs, skew });
    }
    const known = this.#neighborWalls();
    const clocks = known.length + 1;
    const walls = [...known, ...this.#standIns(clocks)];
    const below = Math.floor(walls.length / 2);
    this.#expiry.keepWithin(rankedClock(walls, below - 1).lowMs, rankedClock(walls, below).highMs, clocks);
  }

  /**
   * Stands in for the wall clocks that this process has never read, such as those of members that have been
   * down since it started. Each is replaced by the time of the neighbor that knows the most clocks, if those
   * are more than the `clocks` known here. Otherwise the two would compute different medians, and a TTL that
   * one of them sets could have passed at once at the other.
   */
  #standIns(clocks: number): ClockBounds[] {
    const [informed] = [...this.#peers.values()]
      .filter((peer) => peer.region === this.#region && peer.clocks > clocks)
      .toSorted((a, b) => b.clocks - a.clocks);
    if (informed === undefined) return [];
    const neighbors = [...this.#regionsOfPeers.values()].filter((region) => region === this.#region);
    return neighbors.slice(clocks - 1).map(() => informed.expiry);
  }

  /**
   * The wall clocks that count toward this region's time. A reading of unknown age may be far too low, so it
   * counts only if it is far ahead of another neighbor's clock. That neighbor may be the reason why the
   * caller is rejected, and no better reading would follow.
   */
  #neighborWalls(): ClockBounds[] {
    const walls = [...this.#peers.values()]
      .filter(({ region }) => region === this.#region)
      .map(({ wall }) => wall);
    const farAheadMs = Math.min(...walls.map(({ highMs }) => highMs)) + this.#maxDriftMs;
    return walls.flatMap((wall) => {
      if (wall.highMs < Infinity) return wall;
      return wall.lowMs > farAheadMs ? exactly(wall.lowMs) : [];
    });
  }

  /** Small offsets count as 0, because such close expiry clocks advance each other with every frame. */
  #expiryOffsetMs(expiry: ClockBounds): number {
    const offsetMs = certainOffsetMs(expiry, exactly(this.#expiry.nowMs() - this.#clock.monoMs()));
    return Math.abs(offsetMs) > EXPIRY_AHEAD_MS ? offsetMs : 0;
  }

  /** Our wall clock minus our monotonic clock. */
  #ownMs(): number {
    return this.#clock.wallMs() - this.#clock.monoMs();
  }
}

function offsetText(offsetMs: number): string {
  return `${Math.abs(offsetMs)} ms ${offsetMs > 0 ? "ahead of" : "behind"}`;
}

/** Allowance for clock drift: an estimate is widened by this much when a new reading contradicts it. */
const DRIFT_MS = 100;

/** A reading of unknown age that is this far behind the estimate suggests a clock that was set back. */
const DELAY_MS_MAX = 30_000;

/** Bounds on a clock minus our monotonic clock, in ms. */
interface ClockBounds {
  readonly lowMs: number;
  /** `Infinity` while the only reading is from a caller's first frame, which may have waited long. */
  readonly highMs: number;
}

/**
 * Bounds on another member's clock (design/clocks.md#expiry-clock). If a peer read its clock between two
 * instants of our monotonic clock, its offset is known to within that interval, however slow the network is.
 */
class ClockEstimate implements ClockBounds {
  lowMs = -Infinity;
  highMs = Infinity;

  /**
   * Records that the clock showed `readingMs` (whole ms) between the monotonic times `sinceMs` and `nowMs`.
   * Returns whether the bounds have changed.
   *
   * A reading that contradicts the estimate replaces it, since a clock was set or has drifted. The new
   * estimate stays about as narrow as the old one, because with a wide one this member would briefly expire
   * values by its own clock alone.
   */
  note(readingMs: number, sinceMs: number, nowMs: number): boolean {
    const lowMs = readingMs - nowMs;
    const highMs = readingMs + 1 - sinceMs;
    if (highMs === Infinity && lowMs < this.lowMs - DELAY_MS_MAX) {
      this.lowMs = lowMs;
      this.highMs = highMs;
    } else if (lowMs > this.highMs || highMs < this.lowMs) {
      const widthMs = this.highMs - this.lowMs + DRIFT_MS;
      const isLater = lowMs > this.highMs;
      this.lowMs = isLater ? lowMs : Math.max(lowMs, highMs - widthMs);
      this.highMs = isLater ? Math.min(highMs, lowMs + widthMs) : highMs;
    } else if (lowMs > this.lowMs || highMs < this.highMs) {
      this.lowMs = Math.max(this.lowMs, lowMs);
      this.highMs = Math.min(this.highMs, highMs);
    } else return false;
    return true;
  }
}

/** The most likely value within the bounds. */
function likelyMs({ lowMs, highMs }: ClockBounds): number {
  return highMs === Infinity ? lowMs : (lowMs + highMs) / 2;
}

/** The smallest offset from `other` within the bounds, so uncertainty is no skew. Negative if behind. */
function certainOffsetMs({ lowMs, highMs }: ClockBounds, other: ClockBounds): number {
  return Math.round(Math.max(0, lowMs - other.highMs) + Math.min(0, highMs - other.lowMs));
}

function exactly(ms: number): ClockBounds {
  return { lowMs: ms, highMs: ms };
}

/** Bounds on the clock at position `rank`, where 0 is the slowest. The default is the lower median. */
function rankedClock(clocks: readonly ClockBounds[], rank = (clocks.length - 1) >> 1): ClockBounds {
  return {
    lowMs: clocks.map(({ lowMs }) => lowMs).toSorted((a, b) => a - b)[rank] ?? -Infinity,
    highMs: clocks.map(({ highMs }) => highMs).toSorted((a, b) => a - b)[rank] ?? Infinity,
  };
}
