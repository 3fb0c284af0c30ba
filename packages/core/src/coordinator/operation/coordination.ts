/** Dependencies and counters that all coordinated operations share. */
import type { OutcomeCode } from "../../base/outcome.ts";
import type { Limits } from "../../config/limits.ts";
import type { Budget } from "../../control/budget.ts";
import type { ReadHedges } from "../../control/read-hedges.ts";
import type { Bytes } from "../../base/bytes.ts";
import type { MemberId } from "../../model/member.ts";
import type { NamespaceId } from "../../model/namespace.ts";
import type { Topology } from "../../model/topology.ts";
import type { HotRequests } from "./hot-requests.ts";
import type { Events } from "../../ports/events.ts";
import type { Storage } from "../../ports/storage.ts";
import type { HintKeeper } from "../../replica/hint-keeper.ts";
import type { KeyPlacement } from "../../topology/key-placement.ts";
import type { ConflictLedger } from "../../ledger/conflict-ledger.ts";
import type { Random } from "../../ports/random.ts";
import type { CasAcceptor } from "../../replica/cas-acceptor.ts";
import type { Minter } from "../../replica/minter.ts";
import { Operation, type OperationParts } from "../../replica/operation.ts";
import type { Peers } from "../../replica/peers.ts";
import type { Probes } from "../../replica/probes.ts";
import type { RegionKeeper } from "../../replica/region-keeper.ts";
import type { RecordRepairer, Storable } from "../../replica/record-merge.ts";
import type { ScanServer, SlotContents } from "../../replica/scan-server.ts";
import type { RecordStore } from "../../storage/records/record-store.ts";

export interface ReadRepairer {
  /** Sends a record, all that a read has found, to the replicas that answered with less. Bytes are kept. */
  repair(key: Bytes, record: Bytes, behind: readonly MemberId[], asked: number): void;
}

/** What this member keeps count of. */
export interface KeyCounts extends SlotContents {
  /** Whether all of a partition is counted. */
  isCounted(partition: number): boolean;
  /** Its keys of a namespace that have a value. */
  liveKeys(partition: number, namespace: NamespaceId): number;
}

export interface CoordinatorParts extends OperationParts {
  readonly self: MemberId;
  readonly topology: Topology;
  readonly limits: Limits;
  readonly events: Events;
  readonly random: Random;
  readonly minter: Minter;
  /** This member's own. */
  readonly acceptor: CasAcceptor;
  readonly storage: Storage;
  readonly store: RecordStore;
  readonly peers: Peers;
  readonly probes: Probes;
  readonly repairer: RecordRepairer;
  readonly repairs: ReadRepairer;
  readonly budget: Budget;
  readonly keyCounts: KeyCounts;
  readonly scans: ScanServer;
  /** Scans that this member coordinates now. */
  readonly scanning: { count: number };
  readonly ledger: ConflictLedger;
  readonly hints: HintKeeper;
  readonly regions: RegionKeeper;
  /** Writes whose end is told and whose last replicas are waited for. */
  readonly watching: { count: number };
  /** Conditional writes and serial reads that wait for their turn or are being decided here. */
  readonly deciding: { count: number };
  readonly placement: KeyPlacement;
  readonly counters: Counters;
  readonly hedges: ReadHedges;
  readonly hotRequests: HotRequests;
  /** A hash of the cluster's name, for context tokens. */
  readonly clusterHash: number;
  /** By how much what comes in now may have been delayed here, in ms. */
  readonly lateMs: () => number;
  /** This member recovers lost data and does not serve. */
  readonly isRecovering: () => boolean;
  readonly disk: { readonly isStalled: boolean };
  /** The clock of the last order to forget that this member was given. */
  readonly forgotten: () => number;
  /** `OK`, or why this member stores nothing now. */
  readonly storable: Storable;
  /** `OK`, or why this member takes no writes now. */
  readonly writable: (isRelief: boolean) => OutcomeCode;
}

/** What the coordinator has done since the start. */
export interface Counters {
  gets: number;
  puts: number;
  deletes: number;
  conditionals: number;
  forwarded: number;
  secondRounds: number;
  /** How often a peer has turned slow, and conditional writes that went to a second proposer. */
  slowdowns: number;
  repeatedConditionals: number;
  /** Reads and writes that were served by the round of another one of their key. */
  sharedReads: number;
  sharedWrites: number;
  /** Acknowledged writes that fewer than W replicas held: fallbacks held the rest, so reads may miss them for a while. */
  fallbackWrites: number;
  /** Reads that asked further replicas because one was slow. */
  hedgedReads: number;
  divergentReads: number;
  /** Keys that were repaired after a read, that could not be at every replica, and that there was no budget for. */
  readRepairs: number;
  readRepairsFailed: number;
  readRepairsSkipped: number;
  readonly failures: Map<OutcomeCode, number>;
}

export function newCounters(): Counters {
  return {
    gets: 0,
    puts: 0,
    deletes: 0,
    conditionals: 0,
    forwarded: 0,
    secondRounds: 0,
    slowdowns: 0,
    repeatedConditionals: 0,
    sharedReads: 0,
    sharedWrites: 0,
    fallbackWrites: 0,
    hedgedReads: 0,
    divergentReads: 0,
    readRepairs: 0,
    readRepairsFailed: 0,
    readRepairsSkipped: 0,
    failures: new Map(),
  };
}

export function countFailure(counters: Counters, code: OutcomeCode): void {
  counters.failures.set(code, (counters.failures.get(code) ?? 0) + 1);
}

export abstract class CoordinatorOperation extends Operation<CoordinatorParts> {
  /** It is over. How long it took tells the background how much room there is, unless it failed: that says other things. */
  protected close(code: OutcomeCode, timeoutMs: number, deadlineMs: number): void {
    const { timers, budget } = this.parts;
    this.retire();
    if (code === "OK") budget.onForeground(timeoutMs - (deadlineMs - timers.nowMs()));
  }
}
