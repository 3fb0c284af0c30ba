/** Builds the status of a member as plain data. */
import { hex } from "../base/utf8.ts";
import type { BudgetStatus } from "../control/budget.ts";
import type { Counters } from "../coordinator/operation/coordination.ts";
import type { HotRequests } from "../coordinator/operation/hot-requests.ts";
import { hintTotals } from "../repair/hints/hint-tally.ts";
import type { PeerLinks } from "../cluster/peers/links.ts";
import type { MemberId } from "../model/member.ts";
import type { Topology } from "../model/topology.ts";
import type { StorageSizes } from "../ports/storage.ts";
import type { ConflictStatus } from "../replication/ledger/conflict-ledger.ts";
import type { RecordStore } from "../storage/records/record-store.ts";
import type { HybridClock } from "../algorithms/version/hlc.ts";
import { type BackgroundView, maintenanceStatus } from "./background-status.ts";
import type { ClockStatus, MemberState, MemberStatus, PeerStatus } from "./api.ts";

/**
 * Requests avoid a peer after a fraction of a second, which a busy machine often exceeds. Operators are told
 * of a failure only after this long (design/operations.md#false-alarms).
 */
const SLOW_MS_MAX = 5_000;

export interface StatusSources {
  readonly id: MemberId;
  readonly state: MemberState;
  readonly recovery: string;
  readonly topology: Topology;
  /** When the topology was adopted, in monotonic ms; null if that was before the start. */
  readonly adoptedMs: number | null;
  readonly links: PeerLinks;
  readonly storage: StorageSizes;
  readonly disk: MemberStatus["disk"];
  readonly clock: HybridClock;
  readonly counters: Counters;
  readonly hotRequests: HotRequests;
  readonly store: RecordStore;
  readonly conflicts: ConflictStatus;
  readonly flushes: MemberStatus["flushes"];
  readonly view: BackgroundView;
  readonly budget: BudgetStatus;
  /** Number of operations in flight. */
  readonly operations: number;
}

export function memberStatus(sources: StatusSources): MemberStatus {
  const { id, state, topology, links, storage, clock, counters, store, conflicts } = sources;
  const { nowMs } = sources.view;
  const maintenance = maintenanceStatus(sources.view);
  return {
    id,
    name: topology.members.find((member) => member.id === id)?.name ?? "",
    state,
    recovery: sources.recovery,
    cluster: topology.cluster,
    isBootstrapped: links.memory.clusterId !== 0,
    isSplitBrain: links.split.otherSide !== "",
    epoch: topology.epoch,
    epochAgeMs: sources.adoptedMs === null ? null : nowMs - sources.adoptedMs,
    topologyDigest: hex(topology.digest),
    peers: topology.members
      .filter((member) => member.id !== id)
      .map((member) => peerStatus(links, member.id, member.name, nowMs)),
    storage,
    disk: sources.disk,
    clock: clockStatus(clock, links),
    counters: {
      ...counters,
      failures: Object.fromEntries(counters.failures),
      corruptRecords: store.corruptRecords,
    },
    hotKey: sources.hotRequests.rates(),
    inFlight: {
      operations: sources.operations,
      pendingAppends: store.pendingAppends,
      pendingBytes: store.pendingBytes,
      waitingReads: store.waiting,
    },
    caches: { entries: store.entries, valueBytes: store.valueBytes, hits: store.hits, misses: store.misses },
    conflicts,
    flushes: sources.flushes,
    maintenance,
    budget: sources.budget,
    hints: hintTotals(maintenance.hints),
    scrub: sources.view.background.scrub.status(),
    tombstoneGc: sources.view.background.tombstoneGc.status(),
    joins: { unjoinedKeys: sources.view.background.joins.unjoinedKeys },
    ...sources.view.background.journalServer.status(),
  };
}

function clockStatus(clock: HybridClock, { clocks }: PeerLinks): ClockStatus {
  const nowMs = clock.nowMs();
  return {
    nowMs,
    aheadMs: clock.readingMs() - nowMs,
    driftRejections: clock.driftRejections,
    suspended: clocks.isSuspended,
    skews: clocks.skews(),
  };
}

function peerStatus(links: PeerLinks, id: MemberId, name: string, nowMs: number): PeerStatus {
  const { areFrequent, recent, total } = links.lapsesOf(id);
  return {
    id,
    name,
    state: links.state(id),
    reason: links.reason(id),
    code: nowMs - links.suspectedMs(id) < SLOW_MS_MAX ? "SLOW" : links.code(id),
    roundTripMs: links.roundTripMs(id),
    clockOffsetMs: links.clocks.offsetMs(id),
    unsteady: areFrequent ? { ...recent } : null,
    lapses: { ...total },
  };
}
