/**
 * Schedules anti-entropy exchanges: the peer whose last exchange is the oldest comes next. What operators watch is the
 * age of the last verification of each pair, not whether exchanges run.
 *
 * While hints still bring a peer what it missed, its exchange waits: comparing would cost more than delivering.
 */
import type { MemberId, MemberInfo } from "../model/member.ts";
import type { Random } from "../ports/random.ts";
import { localMembers } from "../ring/regions.ts";
import type { OutcomeCode } from "../base/outcome.ts";
import { Timer } from "../base/timer-wheel.ts";
import { AcceptorFetch, type AcceptorFetchParts } from "./acceptor-fetch.ts";
import { Exchange, type ExchangeParts, type ExchangeResult, type ExchangeHandler } from "./exchange.ts";
import type { ForgetServer } from "../forgetting/forget-server.ts";
import { learnOrders } from "../forgetting/forget-history.ts";
import { comparedPartitions, sharedPartitions } from "./tree-parts.ts";

/** What has come of the exchanges that this member began with one peer. */
export interface ExchangeStatus {
  readonly peer: MemberId;
  readonly name: string;
  /** Partitions of which both are replicas, and those of them that were ever proven since the start. */
  readonly partitions: number;
  readonly inSync: number;
  /** Age of the oldest proof, in ms; since the start, for a partition that was never proven since then. */
  readonly verifiedAgeMs: number;
  readonly exchanges: number;
  /** Keys that differed, and those that were made the same. */
  readonly different: number;
  readonly repaired: number;
  readonly bytes: number;
  /** How the last one ended; empty before that. */
  readonly lastCode: string;
}

/** When a partition was last found the same here and at a peer, or made so. */
export interface Verified {
  readonly peer: MemberId;
  /** Null: not since the start. */
  readonly ageMs: number | null;
}

export interface ExchangesParts extends ExchangeParts, AcceptorFetchParts {
  readonly forgetServer: ForgetServer;
  /** The directory may hold what others have forgotten, so nothing is compared. See `restore-check.ts`. */
  readonly isOutdated: () => boolean;
  /** This member may lack data that it had acknowledged, or have an older state of it. */
  readonly isRecovering: () => boolean;
  readonly random: Random;
  readonly hints: { isCatchingUp(target: MemberId): boolean };
  /** This member lacks data: exchanges follow each other at once. */
  readonly isBehind: () => boolean;
}

/** So many turns a peer waits for hints at most, by default an hour: some may have been dropped, or new ones come for ever. */
const PATIENCE_TURNS = 360;

/** Between two exchanges of a member that recovers its data. */
const RECOVERING_EVERY_MS = 50;

class Partner {
  readonly peer: MemberId;
  readonly name: string;
  /** When each partition was last proven, by the timers' clock; by partition. */
  readonly verified = new Map<number, number>();
  /** The same, for exchanges at whose beginning this peer had lost nothing. */
  readonly sound = new Map<number, number>();
  /** It had when the last one began. */
  isSound = false;
  /** Of which both are replicas. */
  partitions: ReadonlySet<number> = new Set();
  beganMs = -Infinity;
  /** What its acceptor has accepted is to be fetched before records are compared. */
  mustFetch = false;
  exchanges = 0;
  different = 0;
  repaired = 0;
  bytes = 0;
  lastCode = "";

  constructor({ id, name }: MemberInfo) {
    this.peer = id;
    this.name = name;
  }

  /** What was proven of partitions that are shared no more is forgotten. */
  share(partitions: readonly number[]): void {
    this.partitions = new Set(partitions);
    for (const proven of [this.verified, this.sound])
      for (const partition of proven.keys()) if (!this.partitions.has(partition)) proven.delete(partition);
  }
}

export class Exchanges extends Timer implements ExchangeHandler {
  readonly #parts: ExchangesParts;
  #partners: readonly Partner[] = [];
  #current: Partner | null = null;
  #startedMs = 0;
  /** How many partitions there are. */
  #count = 0;

  constructor(parts: ExchangesParts) {
    super();
    this.#parts = parts;
    this.#matchPartners();
  }

  start(): void {
    this.#startedMs = this.#parts.timers.nowMs();
    this.#later();
  }

  /** Partitions may have moved. */
  onTopology(): void {
    this.#matchPartners();
    if (this.#parts.isBehind()) this.#later();
  }

  #matchPartners(): void {
    const { topology, self } = this.#parts;
    const { length } = topology.preferenceLists;
    // After a split a number means another partition.
    if (this.#count !== length) for (const partner of this.#partners) partner.share([]);
    this.#count = length;
    const local = localMembers(topology);
    // A member that is lost has a place in partitions until others have taken it, and will never answer.
    const members = local.filter(({ state }) => state !== "lost");
    // Looking at all partitions for each member would stall a member of a large cluster for seconds at every epoch.
    const own = sharedPartitions(topology, self, self);
    const partners = members.map((info) => {
      const partner = this.#partners.find(({ peer }) => peer === info.id) ?? new Partner(info);
      partner.share(info.id === self ? [] : comparedPartitions(topology, self, info.id, own));
      return partner;
    });
    this.#partners = partners.filter(({ partitions }) => partitions.size > 0);
  }

  /** Members with which this one shares a partition. */
  get peers(): MemberId[] {
    return this.#partners.map(({ peer }) => peer);
  }

  /** The next exchange begins now. */
  hurry(): void {
    this.#parts.timers.after(this, 0);
  }

  /** What this peer's acceptor has accepted comes with the next exchange. */
  fetchFrom(peer: MemberId): void {
    const partner = this.#partners.find((each) => each.peer === peer);
    if (partner !== undefined) partner.mustFetch = true;
  }

  /** Whether a partition was found the same here and there, or made so, by an exchange that began after that. */
  isVerifiedSince(partition: number, peer: MemberId, sinceMs: number): boolean {
    const partner = this.#partners.find((each) => each.peer === peer);
    return (partner?.verified.get(partition) ?? -Infinity) > sinceMs;
  }

  /** As above, when the peer had lost nothing itself. */
  isSoundSince(partition: number, peer: MemberId, sinceMs: number): boolean {
    const partner = this.#partners.find((each) => each.peer === peer);
    return (partner?.sound.get(partition) ?? -Infinity) >= sinceMs;
  }

  /** This member may have lost records, and what its acceptor had accepted. */
  recover(): void {
    for (const partner of this.#partners) partner.mustFetch = true;
    this.#later();
  }

  override onTimer(nowMs: number): void {
    const { peers, hashTrees, isOutdated } = this.#parts;
    const due = isOutdated() ? [] : this.#partners;
    const able = due.filter((partner) => peers.linked(partner.peer) && !this.#isEarly(partner, nowMs));
    const [next] = able.toSorted((a, b) => a.beganMs - b.beganMs);
    if (next === undefined || this.#current !== null || hashTrees.trees.unknown > 0) {
      this.#later();
      return;
    }
    next.beganMs = nowMs;
    next.isSound = peers.reachable(next.peer);
    next.exchanges++;
    this.#current = next;
    if (next.mustFetch) this.#fetch(next);
    else new Exchange(this.#parts, next.peer, this).start();
  }

  /** Before records are compared: what an acceptor lets go of is in its member's record. */
  #fetch(partner: Partner): void {
    const { forgetServer, isRecovering } = this.#parts;
    const { peer } = partner;
    // A call of `fetchFrom` from now on wants a fetch that begins later.
    partner.mustFetch = false;
    const fetched = (code: OutcomeCode): void => {
      partner.mustFetch ||= code !== "OK";
      if (code === "OK") new Exchange(this.#parts, peer, this).start();
      else this.onExchanged(peer, { code, inSync: [], different: 0, repaired: 0, bytes: 0 });
    };
    new AcceptorFetch(this.#parts, peer, (code) => {
      // A recovering member takes the orders over at the end: until then its directory has to show how old it is.
      if (code !== "OK" || isRecovering()) fetched(code);
      else learnOrders(this.#parts, forgetServer, peer, fetched);
    }).start();
  }

  onExchanged(_peer: MemberId, result: ExchangeResult): void {
    const partner = this.#current;
    this.#current = null;
    if (partner !== null) {
      for (const partition of result.inSync) {
        if (!partner.partitions.has(partition)) continue;
        partner.verified.set(partition, partner.beganMs);
        if (partner.isSound) partner.sound.set(partition, partner.beganMs);
      }
      partner.different += result.different;
      partner.repaired += result.repaired;
      partner.bytes += result.bytes;
      partner.lastCode = result.code;
    }
    this.#later();
  }

  status(): ExchangeStatus[] {
    const nowMs = this.#parts.timers.nowMs();
    return this.#partners.map((partner) => {
      const { peer, name, verified, exchanges, different, repaired, bytes, lastCode } = partner;
      const partitions = partner.partitions.size;
      const inSync = verified.size;
      const oldestMs = inSync === partitions ? Math.min(...verified.values()) : this.#startedMs;
      const verifiedAgeMs = nowMs - oldestMs;
      return {
        peer,
        name,
        partitions,
        inSync,
        verifiedAgeMs,
        exchanges,
        different,
        repaired,
        bytes,
        lastCode,
      };
    });
  }

  /**
   * Members with which not every shared partition was proven by an exchange that began since then. What one of the two hands over
   * may be gone there already, and the member in its place has it.
   */
  unequalSince(sinceMs: number): MemberId[] {
    const { isEmptied, topology } = this.#parts;
    const isLeftBy = (partition: number, peer: MemberId): boolean => {
      const { member, stage } = topology.preferenceLists[partition]?.move ?? {};
      return isEmptied(partition) || (member === peer && stage === "draining");
    };
    const isUnequal = ({ peer, verified, partitions }: Partner): boolean =>
      [...partitions].some((each) => (verified.get(each) ?? -Infinity) < sinceMs && !isLeftBy(each, peer));
    return this.#partners.filter(isUnequal).map(({ peer }) => peer);
  }

  /** Of a partition that this member is a replica of: one for each other replica. */
  verifiedOf(partition: number): Verified[] {
    const nowMs = this.#parts.timers.nowMs();
    return this.#partners.flatMap(({ peer, verified, partitions }) => {
      if (!partitions.has(partition)) return [];
      const atMs = verified.get(partition);
      return [{ peer, ageMs: atMs === undefined ? null : nowMs - atMs }];
    });
  }

  /** Hints for it are on their way, or hints wait for their turn here, to be taken or to be delivered. */
  #isEarly({ peer, beganMs }: Partner, nowMs: number): boolean {
    const { hints, budget, limits, isBehind } = this.#parts;
    if (isBehind()) return false;
    const isCatchingUp = hints.isCatchingUp(peer) || budget.waiting("hints") > 0;
    return (
      isCatchingUp && nowMs - Math.max(beganMs, this.#startedMs) < PATIENCE_TURNS * limits.exchangeEveryMs
    );
  }

  /** Each peer in its turn within `exchangeEveryMs`, and members not in step. */
  #later(): void {
    const { timers, limits, random, isBehind } = this.#parts;
    if (isBehind()) {
      timers.after(this, RECOVERING_EVERY_MS);
      return;
    }
    const each = limits.exchangeEveryMs / Math.max(1, this.#partners.length);
    const jitter = 0.5 + random.u32() / 0x1_0000_0000;
    timers.after(this, Math.max(1, each * jitter));
  }
}
