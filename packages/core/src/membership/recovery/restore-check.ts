/**
 * Decides what happens to the data in a directory that may be an older copy, before the member shares or
 * stores anything.
 *
 * 1. The member asks the others which purge requests they have recorded. If its directory missed none, it
 *    keeps everything.
 * 2. Otherwise the directory is outdated in the partitions of those purge requests: it may hold keys that
 *    were deleted and whose tombstones are gone. The member removes each such partition that a newer replica
 *    has (`last-copy.ts`), and copies it back as after a lost disk.
 * 3. A partition that no newer replica has may be the last copy of its keys. Then the member *holds*: it
 *    removes nothing, serves nothing, and waits until such a replica appears or the operator chooses to keep
 *    the data, at the risk that deleted keys return.
 *
 * A copy from before its region gave a namespace up was not asked about that namespace's later purge
 * requests. It is outdated in that namespace, in all partitions, and the same rules apply. If the region does
 * not store the namespace now, it is simply removed.
 *
 * See design/recovery.md#outdated-directories.
 *
 * These rules keep the answers valid:
 *
 * - The member asks all members, including those of other regions. The other replicas, or its whole region,
 *   may have been restored too, and then know of no later purge.
 * - It shares nothing until it has these answers. Otherwise one replica could discard a purged key, and
 *   receive it again from another, which is still waiting for an answer. For the same reason, it delivers no
 *   hints until it has recovered.
 * - It stores no writes for others meanwhile, because it might acknowledge them and then discard them with
 *   the partition.
 * - The replicas that answer suspend GC in the partitions of which it has data. Otherwise a purge just after
 *   an answer would make that answer wrong.
 */
import type { SyncLog } from "../../repair/antientropy/sync-log.ts";
import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import { Timer } from "../../base/timer-wheel.ts";
import type { Calls } from "../../replication/calls/calls.ts";
import type { Timers } from "../../control/timers.ts";
import type { MemberId } from "../../model/member.ts";
import { type NamespaceId, SYSTEM_NAMESPACE } from "../../model/namespace.ts";
import type { Epoch, Topology } from "../../model/topology.ts";
import type { Events } from "../../ports/events.ts";
import type { Peers } from "../../replication/replica/peers.ts";
import { RangeRemoval, type RangeRemovalDeps } from "../../replication/replica/range-removal.ts";
import { type SlotRange, partitionOfSlot, slotsOfPartition } from "../../algorithms/ring/placement.ts";
import { isIn, regionNameOf } from "../../algorithms/ring/regions.ts";
import { namespaceOfRecordKey, slotOfRecordKey, slotStart } from "../../storage/keyspace.ts";
import type { HybridClock } from "../../algorithms/version/hlc.ts";
import type { GcServer } from "../../repair/tombstone-gc/gc-server.ts";
import type { HashTrees } from "../../repair/hashtree/hash-trees.ts";
import { type DirectoryReport, isKeptElsewhere } from "./last-copy.ts";
import { fetchGcHistory } from "../../repair/tombstone-gc/gc-history-call.ts";
import { isAskedIn } from "../../repair/tombstone-gc/gc-scope.ts";
import type { Holdings } from "../../repair/tombstone-gc/holdings.ts";
import { isRecord, versionsOf } from "../../algorithms/version/record.ts";
import { RowScan } from "../../storage/row-scan.ts";

/** For some namespaces, the clock of the latest purge request that left this region out, or 0. */
type NamespacePurges = ReadonlyMap<NamespaceId, number>;

export interface RestoreCheckDeps extends RangeRemovalDeps {
  readonly self: MemberId;
  readonly topology: Topology;
  readonly timers: Timers;
  readonly clock: HybridClock;
  readonly events: Events;
  readonly peers: Peers;
  readonly calls: Calls;
  readonly log: Pick<SyncLog, "partners">;
  readonly hashTrees: HashTrees;
  readonly gcServer: GcServer;
  readonly holdings: Pick<Holdings, "holds">;
  /** See `membership/moves/namespace-cleanup.ts`. */
  readonly cleanup: {
    readonly isLoaded: boolean;
    uncleared(): readonly NamespaceId[];
    emptyUntil(namespace: NamespaceId): number;
    discard(purges: NamespacePurges, ended: () => void): void;
    settle(purges: NamespacePurges): void;
  };
  readonly hints: {
    readonly isKnown: boolean;
    removeCopies(isKept: (storageKey: Bytes) => boolean, ended: () => void): void;
  };
}

/**
 * Progress of the check. In `checking`, the data may still be removed. In `current` it stays, unless a member
 * that has not been asked yet appears.
 */
type Phase = "idle" | "checking" | "removing" | "current";

const POLL_MS = 50;
/** While partitions are held, peers are asked this often, as one may return with a newer directory. */
const ASK_AGAIN_MS = 1_000;

/** A peer's answer, with its `session`, because after a restart it may have another directory. */
interface PeerHistory extends DirectoryReport {
  readonly session: number;
  readonly atMs: number;
  /** The partitions in which the peer purges nothing until this member releases them. */
  readonly kept: ReadonlySet<number>;
}

export class RestoreCheck extends Timer {
  readonly #deps: RestoreCheckDeps;
  #phase: Phase = "idle";
  readonly #reports = new Map<MemberId, PeerHistory>();
  /**
   * The other replicas of the partitions that this directory has data for, each with those partitions, in the
   * topology of `epoch`. They have the relevant purge history, so the check needs all their answers. Null
   * until it is known what the directory holds.
   */
  #replicas: { readonly epoch: Epoch; readonly shared: ReadonlyMap<MemberId, readonly number[]> } | null =
    null;
  readonly #asking = new Set<MemberId>();
  /** True if the directory was empty when the recovery began, so that its data cannot be outdated. */
  #isFresh = false;
  /**
   * Whether to wait also for disconnected members that share no partition with this one. Cleared when the
   * recovery has reached them or has stopped waiting for them.
   */
  #awaitsAll = false;
  #beganClock = 0;
  /** Upper bound of the clocks of all records that the directory held when the recovery began. */
  #beganCeiling = 0;
  #held: readonly number[] = [];
  /**
   * The namespaces that the region has not stored at some time during the check, and whether their data has
   * been handled. Purge requests that follow a peer's answer leave this member out, so the data must be
   * removed even if the namespace returns.
   */
  readonly #givenUp = new Map<NamespaceId, "found" | "settled">();

  constructor(deps: RestoreCheckDeps) {
    super();
    this.#deps = deps;
  }

  /**
   * True while the directory may hold keys that other members have purged. Meanwhile the member shares no
   * data, and acknowledges no write, because it might still remove it.
   */
  get isPending(): boolean {
    if (this.#phase === "idle" || this.#isFresh) return false;
    return this.#phase !== "current" || this.unasked().length > 0;
  }

  /** Number of partitions that may be the last copy, and wait for a newer replica or the operator. */
  get held(): number {
    return this.#held.length;
  }

  begin(isEmpty: boolean): void {
    assert(this.#phase === "idle", "one recovery runs at a time");
    this.#isFresh = isEmpty;
    this.#awaitsAll = true;
    this.#phase = "checking";
    this.#reports.clear();
    this.#givenUp.clear();
    this.#replicas = null;
    this.#beganClock = this.#deps.clock.reading();
    this.#beganCeiling = this.#deps.clock.ceiling;
    this.#deps.timers.after(this, POLL_MS);
  }

  /** Called when the recovery has reached all members that it waits for. */
  onMet(): void {
    this.#awaitsAll = false;
  }

  unasked(): MemberId[] {
    const { peers, log } = this.#deps;
    const isAwaited = (id: MemberId): boolean =>
      log.partners.has(id) || (!this.#isFresh && (this.#awaitsAll || peers.linked(id)));
    return this.#others()
      .filter((id) => this.#replicas?.shared.has(id) === true || (!this.#reports.has(id) && isAwaited(id)))
      .filter((id) => !this.#hasAnswered(id));
  }

  /** Whether the peer has answered, and blocks tombstone GC in all partitions that it shares with us. */
  #hasAnswered(peer: MemberId): boolean {
    const report = this.#reports.get(peer);
    return (
      report !== undefined &&
      (this.#replicas?.shared.get(peer) ?? []).every((partition) => report.kept.has(partition))
    );
  }

  /** Whether it is known yet what the directory holds. */
  get #isLoaded(): boolean {
    const { gcServer, cleanup, hints, hashTrees } = this.#deps;
    return gcServer.isLoaded && cleanup.isLoaded && hints.isKnown && hashTrees.unknown === 0;
  }

  /** Brings `#givenUp` and `#replicas` up to date with the topology. */
  #takeInventory(): void {
    const { self, topology, holdings, cleanup } = this.#deps;
    for (const id of cleanup.uncleared()) if (!this.#givenUp.has(id)) this.#givenUp.set(id, "found");
    if (!this.#isLoaded || this.#replicas?.epoch === topology.epoch) return;
    const holds = holdings.holds();
    const shared = new Map<MemberId, number[]>();
    for (const [partition, { replicas }] of topology.preferenceLists.entries())
      for (const id of holds(partition) ? replicas : []) {
        const partitions = shared.get(id) ?? [];
        partitions.push(partition);
        if (id !== self) shared.set(id, partitions);
      }
    this.#replicas = { epoch: topology.epoch, shared };
  }

  /** On the operator's command, keeps the held partitions and removes the others. Returns the number kept. */
  keep(): number {
    this.#decide();
    const { length } = this.#held;
    if (length === 0) return 0;
    const text = `an operator chose to keep this member's data, which comes from an outdated copy of its data directory (partitions kept: ${length}); keys that were deleted since the copy was made may reappear`;
    this.#deps.events.event("warn", "copy-kept", text, { partitions: length });
    const outdated = this.#outdated();
    const namespaces = this.#outdatedNamespaces();
    const held = new Set(this.#lastCopies(outdated, new Map()));
    // A namespace is removed in all partitions or in none.
    const kept = new Map([...namespaces].filter((each) => this.#lastCopies([], new Map([each])).length > 0));
    this.#deps.cleanup.settle(kept);
    for (const id of kept.keys()) this.#givenUp.set(id, "settled");
    this.#remove(
      outdated.filter((partition) => !held.has(partition)),
      new Map([...namespaces].filter(([id]) => !kept.has(id))),
      outdated,
    );
    return length;
  }

  /**
   * Ends the check when the recovery ends, and saves the purge requests learned from peers. `isLossy` says
   * that some partition had no intact replica to recover from.
   */
  end(isLossy: boolean): void {
    const { self, topology, gcServer, clock, timers, hashTrees } = this.#deps;
    assert(!this.isPending, "a recovery ends only when no purged key can reappear");
    const { history } = gcServer;
    for (const report of this.#reports.values()) gcServer.learn(report.history);
    if (isLossy) {
      history.lastLoss = Math.max(history.lastLoss, this.#beganClock);
      history.lastUse = Math.max(history.lastUse, clock.reading());
      // All peers may be restored too, and members that joined later may know of later purges.
      this.#markCurrent([...topology.preferenceLists.keys()]);
    } else history.noteCurrent(clock.reading());
    history.hasOrphanedData = topology.preferenceLists.some(
      ({ replicas, move }, partition) =>
        !replicas.includes(self) && move?.member !== self && hashTrees.mayHold(partition),
    );
    gcServer.save(() => undefined, true);
    this.#phase = "idle";
    timers.cancel(this);
  }

  override onTimer(nowMs: number): void {
    const { timers, peers } = this.#deps;
    timers.after(this, POLL_MS);
    if (this.#phase === "checking" && !this.#isFresh) this.#takeInventory();
    for (const id of this.#others()) {
      const receivedMs = this.#reports.get(id)?.atMs ?? 0;
      const isDue = !this.#hasAnswered(id) || (this.held > 0 && nowMs - receivedMs >= ASK_AGAIN_MS);
      if (isDue && peers.linked(id) && !this.#asking.has(id)) this.#ask(id);
    }
    if (this.held === 0) this.#decide();
  }

  #others(): MemberId[] {
    const { self, topology } = this.#deps;
    return topology.members
      .filter(({ id, state }) => id !== self && state !== "left" && state !== "lost")
      .map(({ id }) => id);
  }

  #ask(peer: MemberId): void {
    const { peers, timers, topology } = this.#deps;
    const kept = this.#replicas?.epoch === topology.epoch ? (this.#replicas.shared.get(peer) ?? []) : [];
    const asked = { isIntact: peers.reachable(peer), session: peers.session(peer), kept: new Set(kept) };
    this.#asking.add(peer);
    fetchGcHistory(this.#deps, peer, kept, (_code, history) => {
      this.#asking.delete(peer);
      if (history === null || this.#phase === "idle") return;
      this.#reports.set(peer, { ...asked, history, atMs: timers.nowMs() });
      if (this.#phase === "current") this.#phase = "checking";
      this.#decide();
    });
  }

  #decide(): void {
    const wasHeld = this.held > 0;
    this.#held = [];
    if (this.#phase !== "checking" || this.#isFresh) return;
    this.#takeInventory();
    if (!this.#isLoaded || this.unasked().length > 0) return;
    this.#saveEmptyAsCurrent();
    const outdated = this.#outdated();
    const namespaces = this.#outdatedNamespaces();
    if (outdated.length + namespaces.size === 0) {
      this.#phase = "current";
      return;
    }
    this.#held = this.#lastCopies(outdated, namespaces);
    if (this.held === 0) this.#remove(outdated, namespaces);
    else if (!wasHeld)
      this.#deps.events.event("error", "copy-held", heldText(this.held), { partitions: this.held });
  }

  /** The partitions in which this directory has missed a reported purge request, in ascending order. */
  #missedPurges(): number[] {
    const { history: own } = this.#deps.gcServer;
    const missed = [...this.#reports.values()].flatMap(({ history }) =>
      history
        .splitInto(own.count)
        .purgedPartitions()
        .filter((each) => own.isOutdatedBy(history, this.#region, each)),
    );
    return [...new Set(missed)].toSorted((a, b) => a - b);
  }

  /** The partitions that have missed a purge request, and have data or fallback copies here. */
  #outdated(): number[] {
    return this.#missedPurges().filter(this.#deps.holdings.holds());
  }

  /** Saves that the empty partitions are current, or the data copied there would count as outdated. */
  #saveEmptyAsCurrent(): void {
    const { gcServer, holdings } = this.#deps;
    const holds = holdings.holds();
    this.#markCurrent(this.#missedPurges().filter((partition) => !holds(partition)));
    gcServer.saveChanges();
  }

  /** The namespaces that may have records here from before they were removed from this region. */
  #outdatedNamespaces(): NamespacePurges {
    const { gcServer, cleanup } = this.#deps;
    const purges = new Map<NamespaceId, number>();
    for (const [namespace, state] of this.#givenUp) if (state === "found") purges.set(namespace, 0);
    for (const { history } of this.#reports.values())
      for (const { namespace, clock } of gcServer.history.omittedBy(history, this.#region))
        if (clock > Math.max(cleanup.emptyUntil(namespace), purges.get(namespace) ?? 0))
          purges.set(namespace, clock);
    return purges;
  }

  get #region(): string {
    return regionNameOf(this.#deps.topology, this.#deps.self);
  }

  /**
   * Marks partitions as current up to the purge requests received so far, and no further. All peers reached
   * so far may be restored too, and data copied from them is outdated by a later purge request that only
   * another member has recorded.
   */
  #markCurrent(partitions: readonly number[]): void {
    const { history: own } = this.#deps.gcServer;
    for (const { history } of this.#reports.values())
      for (const partition of partitions)
        own.noteAnswered(partition, history.splitInto(own.count).purgeClockOf(partition, this.#region));
  }

  /**
   * The partitions with outdated data that no newer replica is known to have: in `outdated`, or in any
   * partition of `namespaces`.
   */
  #lastCopies(outdated: readonly number[], namespaces: NamespacePurges): number[] {
    const { topology, peers, gcServer, holdings } = this.#deps;
    const reportOfPeer = (id: MemberId): DirectoryReport | null => {
      const report = this.#reports.get(id);
      return report !== undefined && peers.linked(id) && report.session === peers.session(id) ? report : null;
    };
    const { history: own } = gcServer;
    // If a partition lost all its replicas after this copy was made, even intact members may lack keys that
    // only this copy has. In that case no partition is safe to remove.
    const isBeforeLoss = [own, ...[...this.#reports.values()].map(({ history }) => history)].some(
      ({ lastLoss }) => lastLoss > own.lastUse,
    );
    const copy = { region: this.#region, history: own };
    const here = topology.region;
    const all = topology.namespaces.filter((info) => isAskedIn(info, here));
    const returned = all.filter((info) => namespaces.has(info.id) && isIn(info, here));
    const isWhole = new Set(outdated);
    const holds = holdings.holds();
    const outdatedIn = (partition: number): typeof all =>
      isWhole.has(partition) ? all : returned.filter(() => holds(partition));
    return [...topology.preferenceLists.keys()].filter((partition) =>
      outdatedIn(partition).some(
        (info) =>
          isBeforeLoss ||
          this.#hasServedSince(partition, namespaces.get(info.id) ?? 0) ||
          !isKeptElsewhere(topology, info, partition, copy, reportOfPeer),
      ),
    );
  }

  /**
   * Whether the directory recovered from a loss without learning of an earlier purge request: one about the
   * partition, or the one at the clock `omitted`. It has served since, and that purge request does not prove
   * that other replicas have those writes.
   */
  #hasServedSince(partition: number, omitted: number): boolean {
    const { history: own } = this.#deps.gcServer;
    const known = Math.max(own.answeredAbout(partition), own.purgeClockOf(partition, this.#region));
    const missed = [...this.#reports.values()]
      .map(({ history }) => history.purgeClockOf(partition, this.#region))
      .filter((clock) => clock > known);
    return [omitted, ...missed].some((clock) => clock > 0 && clock < own.lastLoss);
  }

  /** Removes `partitions` and `namespaces`. The other `settled` partitions are kept as they are. */
  #remove(partitions: readonly number[], namespaces: NamespacePurges, settled = partitions): void {
    const { topology, gcServer, hints, events, cleanup } = this.#deps;
    const { length } = topology.preferenceLists;
    const isRemoved = new Set(partitions);
    assert(this.#phase === "checking", "one removal runs at a time, and only during the check");
    assert(
      this.#lastCopies(partitions, namespaces).length === 0,
      "a possible last copy of a key is never removed",
    );
    const returned = topology.namespaces.filter(
      (info) => namespaces.has(info.id) && isIn(info, topology.region),
    );
    const ranges = rangesOf(partitions, length);
    const text = `this member's data directory is outdated and could resurrect deleted keys whose tombstones have been purged. The member is discarding ${partitions.length} of ${length} partitions and will copy its data from newer replicas`;
    if (ranges.length > 0) events.event("warn", "copy-outdated", text, { partitions: partitions.length });
    for (const { name } of returned)
      events.event("warn", "copy-outdated", returnedText(name), { namespace: name });
    this.#phase = "removing";
    this.#held = [];
    const removed = (): void => {
      if (gcServer.history.count === length) this.#markCurrent(settled);
      for (const id of namespaces.keys()) this.#givenUp.set(id, "settled");
      gcServer.save(() => (this.#phase = "checking"));
    };
    const isKept = (key: Bytes): boolean =>
      !isRemoved.has(partitionOfSlot(slotOfRecordKey(key), length)) &&
      !namespaces.has(namespaceOfRecordKey(key));
    const next = (): void => {
      const slots = ranges.pop();
      if (slots !== undefined) new RangeRemoval(this.#deps, slots, () => false, next).start();
      else
        hints.removeCopies(isKept, () =>
          namespaces.size > 0 ? cleanup.discard(namespaces, removed) : removed(),
        );
    };
    // Save `intactEpoch = 0` before removing anything. Otherwise another outdated member could remove its own
    // data because this directory still seems to have it.
    if (partitions.length + returned.length > 0) gcServer.history.intactEpoch = 0;
    const missed = this.#lastPurgeIn(partitions);
    // The copy is older than the purge that it missed, so any newer version followed a rollback.
    if (missed > 0 && this.#beganCeiling > missed)
      logWritesSince(this.#deps, ranges, missed, () => gcServer.save(next));
    else gcServer.save(next);
  }

  /** The clock of the latest reported purge request about any of `partitions`; 0 if there is none. */
  #lastPurgeIn(partitions: readonly number[]): number {
    let last = 0;
    for (const report of this.#reports.values()) {
      const history = report.history.splitInto(this.#deps.gcServer.history.count);
      for (const partition of partitions)
        last = Math.max(last, history.purgeClockOf(partition, this.#region));
    }
    return last;
  }
}

/** The message for the log and the status that explains why a member holds partitions. */
export function heldText(partitions: number): string {
  return `its data directory is outdated and could resurrect deleted keys, but no newer replica is available for ${partitions} of its partitions. This member may have the last copy of that data, so nothing was removed. Start any member that has newer data. If there is none, review the risks of keeping the outdated data: kvorum recovery keep`;
}

function returnedText(namespace: string): string {
  return `this member's data for namespace ${namespace} is outdated, because the namespace has since been removed from this region and added again. The member is discarding that data and will copy the namespace from newer replicas`;
}

/** The slots of `partitions`, which ascend, merged into as few ranges as possible. */
function rangesOf(partitions: readonly number[], count: number): SlotRange[] {
  const ranges: SlotRange[] = [];
  for (const partition of partitions) {
    const { first, last } = slotsOfPartition(partition, count);
    const before = ranges.at(-1)?.last === first - 1 ? ranges.pop() : undefined;
    ranges.push({ first: before?.first ?? first, last });
  }
  return ranges;
}

/**
 * Logs the writes that a rolled-back member accepted before it learned that its partitions are outdated
 * (design/recovery.md#rollbacks). Those partitions are removed as a whole, and if the member's region was
 * isolated, the newer replicas have never received these writes.
 *
 * Appends each version in `ranges` that is newer than the hybrid clock value `since` to the conflict ledger,
 * and then calls `ended`.
 */
function logWritesSince(
  { storage, store }: RangeRemovalDeps,
  ranges: readonly SlotRange[],
  since: number,
  ended: () => void,
): void {
  const onRow = (key: Bytes, record: Bytes): void => {
    if (namespaceOfRecordKey(key) === SYSTEM_NAMESPACE || !isRecord(record)) return;
    for (const version of versionsOf(record))
      if (version.dot.clock > since) store.reducer.noteDisplaced(key, version, version.dot);
  };
  const spaces = ranges.map(({ first, last }) => ({ from: slotStart(first), to: slotStart(last + 1) }));
  new RowScan(storage, spaces, { onRow, onRowsRead: ended }).start();
}
