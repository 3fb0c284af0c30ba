/** Builds the dependencies that coordinators and the replica of one member share. */
import { HashTrees } from "../repair/hashtree/hash-trees.ts";
import { hash32 } from "../base/hash.ts";
import type { Bytes } from "../base/bytes.ts";
import type { SlotTable } from "../base/slot-table.ts";
import { latin1Encode } from "../base/utf8.ts";
import { Calls } from "../replication/calls/calls.ts";
import type { Budget } from "../control/budget.ts";
import type { DiskHeadroom } from "../control/disk-headroom.ts";
import type { DiskWatch } from "../control/disk-watch.ts";
import type { Timers } from "../control/timers.ts";
import type { CoordinatorDeps, Counters } from "../coordinator/operation/coordination.ts";
import { ReadHedges } from "../control/read-hedges.ts";
import { HotRequests } from "../coordinator/operation/hot-requests.ts";
import { Spares } from "../coordinator/operation/spares.ts";
import { ReadRepairs } from "../coordinator/read/read-repairs.ts";
import { CorruptRecordRepair } from "../coordinator/read/corrupt-record-repair.ts";
import { Hints } from "../repair/hints/hints.ts";
import { RegionBacklog } from "../repair/hints/region-backlog.ts";
import type { PeerLinks } from "../cluster/peers/links.ts";
import type { Topology } from "../model/topology.ts";
import { CasAcceptor } from "../replication/replica/cas-acceptor.ts";
import { PromiseTable } from "../replication/replica/promise-table.ts";
import type { ConflictLedger } from "../replication/ledger/conflict-ledger.ts";
import type { KeyPlacement } from "../cluster/topology/key-placement.ts";
import type { TimestampIssuer } from "../replication/replica/timestamp-issuer.ts";
import type { AnyOperation } from "../replication/replica/operation.ts";
import { KnownRecords } from "../replication/replica/known-records.ts";
import { Probes } from "../replication/replica/probes.ts";
import { ScanServer } from "../replication/replica/scan-server.ts";
import { AcceptorStore } from "../storage/acceptor-store.ts";
import type { Copyable } from "../replication/replica/record-merge.ts";
import { namespaceOfRecordKey } from "../storage/keyspace.ts";
import type { RecordStore } from "../storage/records/record-store.ts";
import type { HybridClock } from "../algorithms/version/hlc.ts";
import type { Admission } from "../replication/replica/admission.ts";
import type { MemberDeps } from "./deps.ts";

export interface SharedDeps {
  readonly deps: MemberDeps;
  readonly timers: Timers;
  readonly clock: HybridClock;
  readonly links: PeerLinks;
  readonly routing: CoordinatorDeps["routing"];
  readonly operations: SlotTable<AnyOperation>;
  readonly placement: KeyPlacement;
  readonly budget: Budget;
  readonly store: RecordStore;
  readonly issuer: TimestampIssuer;
  readonly ledger: ConflictLedger;
  readonly counters: Counters;
  readonly hashTrees: Pick<HashTrees, "counts" | "trees">;
  readonly admission: Admission;
  readonly disk: DiskWatch;
  readonly headroom: DiskHeadroom;
  readonly lateMs: () => number;
  readonly isRecovering: () => boolean;
  /** See `Recovery.mayStore`. */
  readonly mayStore: () => boolean;
  /** See `Holdings.mayKeep`. */
  readonly mayKeep: (storageKey: Bytes) => boolean;
  readonly lastPurgeClock: CoordinatorDeps["lastPurgeClock"];
}

export interface Coordination extends CoordinatorDeps {
  readonly hints: Hints;
  readonly regions: RegionBacklog;
  readonly acceptors: AcceptorStore;
  /** The directory was empty when this member started. */
  readonly isNewDirectory: boolean;
  readonly bulkWorker: MemberDeps["bulkWorker"];
  readonly freeDiskBytes: () => number;
  readonly headroom: DiskHeadroom;
  readonly copyable: Copyable;
}

export function hashTreesOf(
  { self, topology, limits, storage, events, treeRows }: MemberDeps,
  { timers, clock, budget }: Pick<SharedDeps, "timers" | "clock" | "budget">,
  shared: () => Coordination,
  onCommitted: (storageKey: Bytes, record: Bytes) => void,
): HashTrees {
  const deps = {
    self,
    storage,
    timers,
    budget,
    events,
    limits,
    topology,
    seed: clusterHashOf(topology),
    nowMs: () => clock.nowMs(),
    store: () => shared().store,
    repairer: () => shared().repairer,
    onCommitted,
  };
  // The rows may take as much memory as the trees, so they are not kept.
  return new HashTrees(deps, treeRows.splice(0));
}

function acceptorStoreOf({ deps, placement, store }: SharedDeps): AcceptorStore {
  const { storage, limits, memory } = deps;
  const epochs = {
    sinceOf: (key: Bytes): number => placement.ballotEpochOf(key),
    actorEpochOf: (key: Bytes): number => placement.decisionOf(namespaceOfRecordKey(key)).actorEpoch,
  };
  const acceptors = new AcceptorStore(storage, limits.acceptorCacheBytesMax, epochs, memory.acceptorFloor);
  acceptors.actorFloor = memory.actorFloor;
  store.onAppending = (key, record, durability) => acceptors.trimWith(key, record, durability);
  return acceptors;
}

/** The checks of everything that this member stores: clients' writes, and background copies. */
function admissionOf({ admission, disk, mayStore }: SharedDeps): Pick<Coordination, "storable" | "copyable"> {
  return {
    storable: (key, record, sender) =>
      disk.isStalled || !mayStore() ? "LOADING" : admission.storable(key, record, sender),
    copyable: (bytes, key, record, sender) =>
      disk.isStalled || !mayStore() ? "LOADING" : admission.copyable(bytes, key, record, sender),
  };
}

/** Builds the probes, hedges and spares, which decide whom a request asks first, and when it asks others. */
function replicaChoiceOf(shared: SharedDeps): Pick<Coordination, "probes" | "hedges" | "spares"> {
  const { self, limits } = shared.deps;
  const { timers, links, isRecovering, disk } = shared;
  const probes = new Probes({ ...shared, peers: links, isServing: () => !isRecovering() && !disk.isStalled });
  const newSpares = (): Spares => new Spares({ self, timers, peers: links, probes }, limits.readHedgeMs);
  return {
    probes,
    hedges: new ReadHedges(limits.readHedgeMs),
    spares: { clocking: newSpares(), preparing: newSpares(), accepting: newSpares() },
  };
}

export function coordinationOf(shared: SharedDeps): Coordination {
  const { self, topology, limits, storage, random, programs, events, memory, freeDiskBytes } = shared.deps;
  const { timers, clock, links, operations, placement, budget, store, issuer, ledger, counters } = shared;
  const { admission, disk, headroom, hashTrees, lateMs, isRecovering, mayKeep, lastPurgeClock } = shared;
  const repairer = new CorruptRecordRepair(() => deps);
  const { storable, copyable } = admissionOf(shared);
  const calls = new Calls({ self, topology, limits, timers, clock, operations, peers: links });
  const shipping = { limits, random, timers, clock, storage, peers: links, calls, placement, budget };
  const records = { store, repairer };
  const hints = new Hints({ ...shipping, self, events, copyable, records, isRecovering, mayKeep });
  const regions = new RegionBacklog({ ...shipping, events, topology, records, isRecovering });
  const acceptors = acceptorStoreOf(shared);
  const deps: CoordinatorDeps = {
    self,
    topology,
    limits,
    timers,
    clock,
    events,
    random,
    programs,
    issuer,
    acceptor: new CasAcceptor({
      ...shared,
      ...records,
      self,
      limits,
      events,
      states: acceptors,
      promises: new PromiseTable(limits.promisesMax, memory.ceiling),
      peers: links,
      storable,
    }),
    storage,
    store,
    peers: links,
    rollbacks: links.rollbacks,
    calls,
    ...replicaChoiceOf(shared),
    repairer,
    repairs: new ReadRepairs(() => deps),
    budget,
    keyCounts: hashTrees.counts,
    scans: new ScanServer(storage, store, limits, hashTrees.counts),
    scanning: { count: 0 },
    ledger,
    hints,
    regions,
    watching: { count: 0 },
    deciding: { count: 0 },
    placement,
    operations,
    counters,
    known: new KnownRecords({ self, peers: links, store, trees: hashTrees.trees }),
    hotRequests: new HotRequests(timers),
    clusterHash: clusterHashOf(topology),
    lateMs,
    isRecovering,
    disk,
    routing: shared.routing,
    isDiskFull: (member) => (member === self ? admission.isDiskFull : links.isDiskFull(member)),
    isDiskLow: (member) => (member === self ? headroom.isLow : links.isDiskLow(member)),
    lastPurgeClock,
    writable: (mayUseReserve) => admission.writable(mayUseReserve),
    storable,
  };
  const copying = { bulkWorker: shared.deps.bulkWorker, freeDiskBytes, headroom, copyable };
  return { ...deps, ...copying, hints, regions, acceptors, isNewDirectory: memory.isEmpty };
}

/** Hash of the cluster's name. It identifies the cluster in context tokens and seeds the record digests. */
export function clusterHashOf({ cluster }: Topology): number {
  const name = latin1Encode(cluster);
  return hash32(name, 0, name.length, 0);
}
