/**
 * The backlog of writes to replicate to other regions (design/regions.md#replication). A write queues one
 * *reference* to its record for each other region, and the record is read only when it is sent: a key written
 * a thousand times while a region is isolated is sent once. One replica there receives it and passes it on to
 * the others.
 *
 * References are stored on disk with the write, and only the disk limits their number (`backlog.ts`).
 */
import { Timer } from "../../base/timer-wheel.ts";
import type { Bytes } from "../../base/bytes.ts";
import { latin1Decode } from "../../base/utf8.ts";
import type { Timers } from "../../control/timers.ts";
import type { MemberId } from "../../model/member.ts";
import { SYSTEM_NAMESPACE, USERS_KEY } from "../../model/namespace.ts";
import type { Epoch, Region, RegionId, Topology } from "../../model/topology.ts";
import type { Calls } from "../../replication/calls/calls.ts";
import { outcomesOf } from "../pages/record-page.ts";
import { isPlainSystemKey } from "../../replication/replica/admission.ts";
import type { PeerTable } from "../../cluster/peers/peer-table.ts";
import type { MergeDeps } from "../../replication/replica/record-merge.ts";
import type { RegionWaiter, RegionKeeper } from "../../replication/replica/region-keeper.ts";
import { otherRegions } from "../../algorithms/ring/regions.ts";
import { keyOfRecordKey, namespaceOfRecordKey, slotOfRecordKey } from "../../storage/keyspace.ts";
import type { KeyPlacement } from "../../cluster/topology/key-placement.ts";
import { type Hint, HintIndex } from "./hint-index.ts";
import { Backlog, type BacklogDeps, type BacklogRoute } from "./backlog.ts";
import type { Delivered, HintPage } from "./hint-delivery.ts";
import { REFUSALS } from "./hint-sender.ts";
import { FAILOVER_TARGET, moveFailoverReferences } from "./rc3-failover.ts";
import { deliverToRegion } from "./region-delivery.ts";
import { STORED, SpilledReferences, findTargets } from "./spilled-references.ts";

export interface RegionBacklogDeps extends Omit<BacklogDeps, "sources" | "index"> {
  readonly topology: Topology;
  readonly placement: KeyPlacement;
  readonly peers: Pick<PeerTable, "reachable">;
  readonly calls: Calls;
  readonly records: Pick<MergeDeps, "store" | "repairer">;
  /** True while this member recovers. It then sends no records, which could bring back purged data. */
  readonly isRecovering: () => boolean;
}

export interface RegionBacklogStatus {
  readonly name: string;
  /** Number of keys to deliver. In a large backlog, a key that was written again may count twice. */
  readonly keys: number;
  /** Size of the queued references on disk. */
  readonly bytes: number;
  /** Age of the oldest reference, in ms; 0 if there is none. */
  readonly oldestMs: number;
  readonly delivered: number;
  /** Outcome of the last delivery; empty before the first. */
  readonly lastCode: string;
}

/** How promptly a member delivers its writes to one other region. Both fields are durations. */
export interface DeliveryLag {
  /** The age of the oldest write that is still to be delivered; 0 if there is none. */
  readonly oldestMs: number;
  /** For how long no write has waited longer than `NORMAL_LAG_MS`, as far as this process knows. */
  readonly timelyMs: number;
}

/** Backups, exports and feeds count as complete without the other regions' writes of this last period. */
export const NORMAL_LAG_MS = 2_000;

interface RegionQueue {
  readonly region: Region;
  readonly backlog: Backlog;
  delivered: number;
  isBehind: boolean;
  /** When a write last arrived late, or else when the queue was created, in monotonic ms. */
  lateMs: number;
}

/** A region is reported as behind when its oldest reference reaches this age. */
const BEHIND_MS = 30_000;
const CHECK_EVERY_MS = 10_000;
/** Delay before sending, so that the writes of one event-loop iteration go out together. */
const PAUSE_MS = 1;
/** For this long after a failed delivery to a replica, other replicas are preferred. */
const REFUSED_MS = 10_000;

/** Delivers the hints that clients wait for, after `PAUSE_MS` in which their records are appended. */
class Urgent extends Timer {
  readonly #timers: Timers;
  readonly #deliver: (hints: readonly Hint[]) => void;
  readonly #hints = new Set<Hint>();

  constructor(timers: Timers, deliver: (hints: readonly Hint[]) => void) {
    super();
    this.#timers = timers;
    this.#deliver = deliver;
  }

  add(hint: Hint): void {
    this.#hints.add(hint);
    if (!this.scheduled) this.#timers.after(this, PAUSE_MS);
  }

  override onTimer(): void {
    const hints = [...this.#hints];
    this.#hints.clear();
    this.#deliver(hints);
  }
}

export class RegionBacklog extends Timer implements RegionKeeper {
  readonly #deps: RegionBacklogDeps;
  readonly #backlogDeps: BacklogDeps;
  readonly #index = new HintIndex();
  /** For each hint, the writes that wait for its delivery, and the hint revision that each needs. */
  readonly #awaited = new Map<
    Hint,
    readonly { readonly waiter: RegionWaiter; readonly revision: number }[]
  >();
  readonly #urgent: Urgent;
  /** When a delivery to each member last failed, in monotonic ms. */
  readonly #refusedMs = new Map<MemberId, number>();
  #regionQueues: readonly RegionQueue[] = [];
  #isStarted = false;
  #isLoaded = false;
  /** The topology epoch for which `#regionQueues` was computed. */
  #epoch: Epoch = 0;

  constructor(deps: RegionBacklogDeps) {
    super();
    const { records } = deps;
    this.#deps = deps;
    this.#urgent = new Urgent(deps.timers, (hints) => {
      for (const { region, backlog } of this.#currentQueues())
        backlog.deliverNow(hints.filter(({ target }) => target === region.id));
    });
    this.#backlogDeps = {
      ...deps,
      index: this.#index,
      sources: { reference: records, region: records, record: records },
    };
  }

  /** As soon as there is another region, loads the references on disk and begins to deliver them. */
  onTopology(): void {
    const regionQueues = this.#currentQueues();
    if (this.#isStarted || regionQueues.length === 0) return;
    this.#isStarted = true;
    this.#deps.timers.after(this, CHECK_EVERY_MS);
    const { storage } = this.#deps;
    let hasFailoverReferences = false;
    const onTarget = (target: RegionId, summary: Bytes | null): void => {
      const backlog = this.#backlogOf(target);
      if (target >= FAILOVER_TARGET) hasFailoverReferences = true;
      else if (backlog === undefined) new SpilledReferences(storage, "region", target).clear();
      else backlog.restore(summary);
    };
    const onLoaded = (): void => void (this.#isLoaded = true);
    // References that cannot be read are left to anti-entropy.
    findTargets(storage, "region", onTarget, () => {
      if (hasFailoverReferences) moveFailoverReferences(storage, (key) => this.enqueue(key), onLoaded);
      else onLoaded();
    });
  }

  onPeerUp(peer: MemberId): void {
    const { members } = this.#deps.topology;
    const name = members.find(({ id }) => id === peer)?.region;
    const regionQueue = this.#currentQueues().find(({ region }) => region.name === name);
    regionQueue?.backlog.expedite();
    for (const [hint, awaited] of this.#awaited)
      if (awaited.some(({ waiter }) => !waiter.isOver)) this.#urgent.add(hint);
  }

  enqueue(storageKey: Bytes, waiter: RegionWaiter | null = null): void {
    const regionQueues = this.#currentQueues();
    const namespace = namespaceOfRecordKey(storageKey);
    if (regionQueues.length === 0 || (namespace === SYSTEM_NAMESPACE && !isReadInEachRegion(storageKey)))
      return;
    for (const regionQueue of regionQueues)
      if (this.#deps.placement.isIn(regionQueue.region.id, namespace))
        this.#enqueueFor(regionQueue, storageKey, waiter);
  }

  /** Removes a reference from the index and from disk. `key` is the hint's key, not the record's. */
  drop(key: Bytes): void {
    const hint = this.#index.get(key);
    if (hint === null) this.#deps.storage.append(key, null, "os", STORED, 0);
    else this.#backlogOf(hint.target)?.drop(hint);
  }

  isCatchingUp(region: RegionId): boolean {
    return this.#regionQueueOf(region)?.backlog.isCatchingUp ?? false;
  }

  /** Null if this member does not know the region, is recovering, or has not loaded its backlog yet. */
  lagOf(name: string): DeliveryLag | null {
    const { clock, timers, isRecovering } = this.#deps;
    const queue = this.#currentQueues().find(({ region }) => region.name === name);
    if (queue === undefined || !this.#isLoaded || isRecovering()) return null;
    const { sinceMs } = queue.backlog.backlogSize;
    if (sinceMs === Infinity && !queue.backlog.isEmpty) return null;
    const oldestMs = Math.ceil(Math.max(0, clock.readingMs() - sinceMs));
    return { oldestMs, timelyMs: oldestMs > NORMAL_LAG_MS ? 0 : Math.floor(timers.nowMs() - queue.lateMs) };
  }

  status(): RegionBacklogStatus[] {
    const nowMs = this.#deps.clock.readingMs();
    return this.#currentQueues().map(
      ({ region: { name }, backlog: { backlogSize, lastCode }, delivered }) => {
        const { keys, bytes, sinceMs } = backlogSize;
        return { name, keys, bytes, oldestMs: Math.max(0, nowMs - sinceMs), delivered, lastCode };
      },
    );
  }

  override onTimer(): void {
    this.#deps.timers.after(this, CHECK_EVERY_MS);
    for (const regionQueue of this.#currentQueues()) {
      this.#report(regionQueue);
      regionQueue.backlog.check();
    }
    for (const hint of this.#awaited.keys()) this.#isAwaited(hint);
  }

  /** Logs one event when a region falls behind, and one when it has caught up. */
  #report(regionQueue: RegionQueue): void {
    const { events, clock } = this.#deps;
    const { name } = regionQueue.region;
    const { keys, sinceMs } = regionQueue.backlog.backlogSize;
    const ageMs = Math.max(0, Math.round(clock.readingMs() - sinceMs));
    if (regionQueue.isBehind === ageMs >= BEHIND_MS) return;
    regionQueue.isBehind = !regionQueue.isBehind;
    if (regionQueue.isBehind) {
      const text = `replication from this member to region ${name} is ${ageMs} ms behind (pending keys: ${keys}); if this member's region were lost now, ${name} would be missing those writes`;
      events.event("warn", "region-behind", text, { region: name, keys, ageMs });
    } else {
      const text = `region ${name} has caught up with this member's writes`;
      events.event("info", "region-caught-up", text, { region: name, delivered: regionQueue.delivered });
    }
  }

  #enqueueFor({ region, backlog }: RegionQueue, storageKey: Bytes, waiter: RegionWaiter | null): void {
    const hint = this.#deps.limits.regionWindowMax > 0 ? backlog.refer(storageKey, waiter !== null) : null;
    if (waiter === null) return;
    waiter.onEnqueued(region.name);
    if (hint === null) {
      waiter.onReachedRegion(region.name, false);
      return;
    }
    const others = (this.#awaited.get(hint) ?? []).filter(
      (each) => !each.waiter.isOver && each.waiter !== waiter,
    );
    this.#awaited.set(hint, [...others, { waiter, revision: hint.revision }]);
    this.#urgent.add(hint);
  }

  #onArrived({ name }: Region, hint: Hint, revision: number, atMajority: boolean): void {
    const awaited = this.#awaited.get(hint);
    if (awaited === undefined) return;
    const left = awaited.filter((each) => each.revision > revision);
    if (left.length > 0) this.#awaited.set(hint, left);
    else this.#awaited.delete(hint);
    for (const each of awaited) if (each.revision <= revision) each.waiter.onReachedRegion(name, atMajority);
  }

  /** Whether a client still waits for the hint. Removes those that gave up, so that they do not pile up. */
  #isAwaited(hint: Hint): boolean {
    if (this.#awaited.get(hint)?.every(({ waiter }) => waiter.isOver) === true) this.#awaited.delete(hint);
    return this.#awaited.has(hint);
  }

  #backlogOf(target: number): Backlog | undefined {
    return this.#regionQueueOf(target)?.backlog;
  }

  #regionQueueOf(id: RegionId): RegionQueue | undefined {
    return this.#currentQueues().find(({ region }) => region.id === id);
  }

  /** The backlog state of each other region, updated first if the topology has changed. */
  #currentQueues(): readonly RegionQueue[] {
    const { topology } = this.#deps;
    if (this.#epoch === topology.epoch) return this.#regionQueues;
    this.#epoch = topology.epoch;
    for (const regionQueue of this.#regionQueues)
      if (!otherRegions(topology).some((other) => isSame(other, regionQueue.region)))
        this.#release(regionQueue);
    this.#regionQueues = otherRegions(topology).map((region) => {
      const known = this.#regionQueues.find((regionQueue) => isSame(regionQueue.region, region));
      return known ?? this.#newRegionQueue(region);
    });
    // Retry soon, including stranded hints: their keys may have other replicas now.
    for (const { backlog } of this.#regionQueues) backlog.expedite();
    return this.#regionQueues;
  }

  /** Drops the backlog of a region that has left the topology, and releases the writes that wait for it. */
  #release({ region, backlog }: RegionQueue): void {
    for (const hint of this.#index.of(region.id)) this.#onArrived(region, hint, hint.revision, true);
    backlog.clear();
  }

  #newRegionQueue(region: Region): RegionQueue {
    const { limits, isRecovering, topology, peers, placement, clock, timers, calls } = this.#deps;
    const isThere = ({ id, region: name }: { readonly id: MemberId; readonly region: string }): boolean =>
      name === region.name && peers.reachable(id);
    const route: BacklogRoute = {
      kind: "region",
      target: region.id,
      workClass: "regions",
      windowMax: limits.regionWindowMax,
      sendsFresh: true,
      isOpen: () => !isRecovering() && topology.members.some(isThere),
      isNeeded: ({ storageKey }) => {
        const namespace = namespaceOfRecordKey(storageKey);
        return placement.isIn(region.id, namespace) && placement.isIn(topology.region, namespace);
      },
      isAwaited: (hint) => this.#isAwaited(hint),
      receiversOf: ({ storageKey }) => this.#receiversOf(region.id, storageKey),
      whenLinkHasRoom: (queue, start) => calls.whenLinkHasRoom(region.name, queue, start),
      send: (receiver, page, ended) => this.#send(receiver, page, ended),
      onArrived: (hint, revision, atMajority) => {
        if (clock.readingMs() - hint.sinceMs > NORMAL_LAG_MS) regionQueue.lateMs = timers.nowMs();
        this.#onArrived(region, hint, revision, atMajority);
      },
      onDelivered: (hint) => {
        regionQueue.delivered++;
        backlog.drop(hint);
      },
      onLoaded: () => undefined,
    };
    const backlog: Backlog = new Backlog(this.#backlogDeps, route);
    const regionQueue = { region, backlog, delivered: 0, isBehind: false, lateMs: timers.nowMs() };
    return regionQueue;
  }

  #send(receiver: MemberId, page: HintPage, ended: (delivered: Delivered) => void): void {
    const { calls, timers } = this.#deps;
    calls.call(receiver, deliverToRegion, page, ({ code, reply }) => {
      const codes = outcomesOf(page.rows.length, code, reply?.codes);
      if (!codes.some((each) => each === "OK" || REFUSALS.has(each)))
        this.#refusedMs.set(receiver, timers.nowMs());
      ended({ codes, atMajority: reply?.atMajority ?? [] });
    });
  }

  #receiversOf(region: RegionId, storageKey: Bytes): MemberId[] {
    const { placement, peers, timers } = this.#deps;
    const namespace = namespaceOfRecordKey(storageKey);
    const able = placement
      .replicasIn(region, namespace, slotOfRecordKey(storageKey))
      .filter((replica) => peers.reachable(replica));
    const sinceMs = timers.nowMs() - REFUSED_MS;
    const hasRefused = (replica: MemberId): boolean => (this.#refusedMs.get(replica) ?? -Infinity) >= sinceMs;
    return [...able.filter((replica) => !hasRefused(replica)), ...able.filter(hasRefused)];
  }
}

/** Compares names as well as IDs, because a new region may reuse the ID of a removed one. */
function isSame(a: Region, b: Region): boolean {
  return a.id === b.id && a.name === b.name;
}

/** Whether every region reads its own copy of a system key. Topologies spread without the backlog. */
function isReadInEachRegion(storageKey: Bytes): boolean {
  const key = keyOfRecordKey(storageKey);
  return latin1Decode(key) === USERS_KEY || isPlainSystemKey(SYSTEM_NAMESPACE, key);
}
