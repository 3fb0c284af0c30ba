/**
 * Runs all anti-entropy exchanges of a member, and records their results in the `SyncLog`.
 *
 * A recovery, a move and a handover between regions each register a *goal*: partitions that must be verified
 * with certain peers. The owner of a goal keeps its own rule for when that is enough. The scheduler serves
 * goals before routine exchanges.
 *
 * There are two workers, each with one exchange at a time: one for this region, and one for the other
 * regions, whose slow links must not block local repairs. See design/repair.md#verification.
 */
import { assert } from "../../base/assert.ts";
import type { Budget } from "../../control/budget.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import { Timer } from "../../base/timer-wheel.ts";
import type { MemberId } from "../../model/member.ts";
import type { Epoch, Region } from "../../model/topology.ts";
import { regionOf, otherRegions } from "../../algorithms/ring/regions.ts";
import { decisionsToCopy } from "../../cluster/topology/handovers.ts";
import { lostAmong } from "../../cluster/topology/lost-replicas.ts";
import { type WantedRows, rowsNeededFrom, type CopyRecords } from "./acceptor-fetch.ts";
import { type CopyEstimate, CopyProgress, type CopyProgressDeps } from "./copy-progress.ts";
import type { ExchangeHandler, PlannedExchange } from "./exchange.ts";
import { type ExchangeCounts, OF_ONE_RECORD } from "./range-sync.ts";
import { LocalRoutine, RegionRoutine, type Routine, type RoutineDeps } from "./routine-exchanges.ts";
import { type ExchangeStart, type PeersByPartition, peersIn } from "./sync-log.ts";

export interface SyncGoal {
  readonly name: "recovery" | "move" | "handover";
  /** Every partition of the goal, with the members that it still waits for; none if it is done. */
  awaited(): PeersByPartition;
  /** Whether to exchange this partition with this awaited peer now. False while that would be useless. */
  isDue(peer: MemberId, partition: number): boolean;
  /** For the status: whether an earlier pass has verified it, so that progress never falls back. */
  wasVerified?(partition: number): boolean;
  /** For the status: the members that hold the goal up right now, if not simply the awaited ones. */
  blockers?(): readonly MemberId[];
  /** Called when an exchange for any goal has ended, so that the owner need not wait for its next poll. */
  onExchanged?(): void;
}

type Ended = (code: OutcomeCode) => void;

export interface SyncSchedulerDeps extends RoutineDeps, CopyProgressDeps {
  readonly budget: Pick<Budget, "isYielding">;
  /** Whether no exchange may start, because the directory may be an outdated copy. */
  readonly isPaused: () => boolean;
  readonly exchange: (planned: PlannedExchange, counts: ExchangeCounts, handler: ExchangeHandler) => void;
  /** The epoch of the latest topology that a peer is known to use. */
  readonly epochOf: (peer: MemberId) => Epoch;
  readonly copyAcceptors: (
    peer: MemberId,
    wanted: WantedRows,
    ended: Ended,
    copyRecords?: CopyRecords,
  ) => void;
  readonly copyGcHistory: (peer: MemberId, ended: Ended) => void;
}

/** Totals of the exchanges that this member has started with a peer or a region since its own start. */
export interface ExchangeTotals extends ExchangeCounts {
  exchanges: number;
  /** The outcome of the last exchange; empty before the first one has ended. */
  lastCode: string;
}

/** The progress of a goal, as plain data. */
export interface GoalStatus extends CopyEstimate {
  readonly name: SyncGoal["name"];
  readonly partitions: number;
  /** Partitions that have been verified. A move verifies them once more before it ends. */
  readonly verified: number;
  /** Keys copied or repaired since the goal began. Unlike `verified`, this rises during an exchange. */
  readonly keys: number;
  /** Whether the copy has been slowed down because client requests were slow. Never for a recovery. */
  readonly isYielding: boolean;
  /** Names of the members that the other partitions wait for, and of those among them that do not answer. */
  readonly awaited: readonly string[];
  readonly absent: readonly string[];
}

interface ExchangeWorker {
  readonly isLocal: boolean;
  readonly routine: Routine;
  isBusy: boolean;
  /** When the last exchange began. */
  beganMs: number;
  /** Whether the last exchange served a goal. */
  wasForGoal: boolean;
}

/** How often goals are asked for work, unless they call `wake`. Failed exchanges wait this long too. */
const POLL_MS = 50;
/** An exchange that runs this long is copying data. Polls visit all partitions, so they then slow down. */
const COPYING_MS = 1_000;
/** An exchange waits this long after a full disk, because each attempt reads many pages in vain. */
const DISK_FULL_MS = 3_000;

export class SyncScheduler extends Timer {
  readonly #deps: SyncSchedulerDeps;
  /** Each goal, with the number of keys that had been repaired when it began. */
  readonly #goals = new Map<SyncGoal, number>();
  readonly #progress: CopyProgress;
  readonly #localRoutine: LocalRoutine;
  readonly #regionRoutine: RegionRoutine;
  readonly #workers: readonly ExchangeWorker[];
  /** Peers whose metadata must be copied before the next exchange. See `copyMetadataFrom`. */
  readonly #needMetadata = new Set<MemberId>();
  readonly #lastBeganMs = new Map<MemberId, number>();
  /** When a full disk last ended an exchange with each peer. */
  readonly #diskFullMs = new Map<MemberId, number>();
  /** By member ID for peers of this region, and by name for other regions, whose IDs may be reused. */
  readonly #totals = new Map<MemberId | string, ExchangeTotals>();

  constructor(deps: SyncSchedulerDeps) {
    super();
    this.#deps = deps;
    const awaited = (): PeersByPartition[] => [...this.#goals.keys()].map((goal) => goal.awaited());
    this.#progress = new CopyProgress(deps, awaited, () => this.#totals.values());
    const onDue = (): void => this.#wake(0);
    this.#localRoutine = new LocalRoutine(deps, onDue);
    this.#regionRoutine = new RegionRoutine(deps, onDue);
    this.#workers = [
      { isLocal: true, routine: this.#localRoutine, isBusy: false, beganMs: 0, wasForGoal: false },
      { isLocal: false, routine: this.#regionRoutine, isBusy: false, beganMs: 0, wasForGoal: false },
    ];
  }

  start(): void {
    for (const { routine } of this.#workers) routine.schedule();
  }

  onTopology(): void {
    // The cluster may have gained a second region.
    if (!this.#regionRoutine.scheduled) this.#regionRoutine.schedule();
  }

  /** Works for a goal until it is released. Calling this again for the same goal changes nothing. */
  require(goal: SyncGoal): void {
    if (!this.#goals.has(goal)) this.#goals.set(goal, this.#repaired);
    this.#progress.start();
    this.#wake(POLL_MS);
  }

  /** Asks the goals for work before the next poll. The delay dates the exchange after the caller's fence. */
  wake(): void {
    this.#wake(1);
  }

  release(goal: SyncGoal): void {
    this.#goals.delete(goal);
  }

  /** Whether an exchange for a goal has run here for over a second, so that the goal is not near. */
  get isCopying(): boolean {
    const nowMs = this.#deps.timers.nowMs();
    return this.#workers.some(
      ({ isLocal, isBusy, wasForGoal, beganMs }) =>
        isLocal && isBusy && wasForGoal && nowMs - beganMs > COPYING_MS,
    );
  }

  expedite(): void {
    this.#deps.timers.after(this.#localRoutine, 0);
  }

  /**
   * A member that takes over a peer's data needs more than its records: the peer's Paxos state (within a
   * region) and its tombstone GC history. After this call, every verification with these peers that is dated
   * later was preceded by copying both.
   */
  copyMetadataFrom(peers: readonly MemberId[]): void {
    for (const peer of peers) this.#needMetadata.add(peer);
  }

  totalsOf(counterpart: MemberId | Region): ExchangeTotals {
    const key = typeof counterpart === "number" ? counterpart : counterpart.name;
    const totals = this.#totals.get(key) ?? {
      exchanges: 0,
      different: 0,
      repaired: 0,
      bytes: 0,
      lastCode: "",
    };
    this.#totals.set(key, totals);
    return totals;
  }

  localTotals(): Pick<ExchangeTotals, "exchanges" | "repaired" | "bytes"> {
    const sum = { exchanges: 0, repaired: 0, bytes: 0 };
    for (const [counterpart, { exchanges, repaired, bytes }] of this.#totals) {
      if (typeof counterpart !== "number") continue;
      sum.exchanges += exchanges;
      sum.repaired += repaired;
      sum.bytes += bytes;
    }
    return sum;
  }

  goals(): GoalStatus[] {
    const { topology, peers, budget } = this.#deps;
    const nameOf = (peer: MemberId): string =>
      topology.members.find(({ id }) => id === peer)?.name ?? `${peer}`;
    return [...this.#goals].map(([goal, repairedBefore]) => {
      const awaited = goal.awaited();
      const members = goal.blockers?.() ?? peersIn(awaited);
      const left = new Map([...awaited].filter(([at, some]) => some.length > 0 && !goal.wasVerified?.(at)));
      return {
        name: goal.name,
        partitions: awaited.size,
        verified: awaited.size - left.size,
        keys: this.#repaired - repairedBefore,
        ...this.#progress.estimate(left),
        isYielding: budget.isYielding && !this.#isRestoring([...awaited.keys()]),
        awaited: members.map(nameOf),
        absent: members.filter((peer) => !peers.linked(peer)).map(nameOf),
      };
    });
  }

  get #repaired(): number {
    return [...this.#totals.values()].reduce((sum, { repaired }) => sum + repaired, 0);
  }

  override onTimer(): void {
    if (this.#goals.size > 0) this.#wake(this.isCopying ? COPYING_MS : POLL_MS);
    if (this.#deps.isPaused()) return;
    const lastBeganMs = (peer: MemberId): number => this.#lastBeganMs.get(peer) ?? -1;
    for (const worker of this.#workers) {
      if (worker.isBusy || (!worker.isLocal && otherRegions(this.#deps.topology).length === 0)) continue;
      // A due routine exchange gets every other turn, so that a failing goal cannot stop all repairs.
      const overdue = worker.wasForGoal ? worker.routine.take(lastBeganMs) : null;
      const forGoal = overdue === null ? this.#planForGoals(worker, lastBeganMs) : null;
      const planned = overdue ?? forGoal ?? worker.routine.take(lastBeganMs);
      worker.wasForGoal = forGoal !== null;
      if (planned !== null) this.#run(worker, planned);
    }
  }

  /** Runs `onTimer` within `withinMs`. */
  #wake(withinMs: number): void {
    const { timers } = this.#deps;
    if (!this.scheduled || this.dueMs > timers.nowMs() + withinMs) timers.after(this, withinMs);
  }

  /** Picks the least recently tried peer, so that a failing one blocks no other; then by most work. */
  #planForGoals(
    { isLocal }: ExchangeWorker,
    lastBeganMs: (peer: MemberId) => number,
  ): PlannedExchange | null {
    const isCandidate = (peer: MemberId): boolean =>
      this.#deps.peers.linked(peer) &&
      (this.#regionOf(peer) === undefined) === isLocal &&
      (this.#diskFullMs.get(peer) ?? -Infinity) + DISK_FULL_MS <= this.#deps.timers.nowMs();
    const due = new Map<MemberId, Set<number>>();
    for (const goal of this.#goals.keys())
      for (const [partition, peers] of goal.awaited())
        for (const peer of peers)
          if (isCandidate(peer) && goal.isDue(peer, partition))
            due.set(peer, (due.get(peer) ?? new Set<number>()).add(partition));
    const [next] = [...due].toSorted(
      ([a, ofA], [b, ofB]) => lastBeganMs(a) - lastBeganMs(b) || ofB.size - ofA.size,
    );
    if (next === undefined) return null;
    const all = [...next[1]].toSorted((a, b) => a - b);
    const freeing = all.filter((partition) => this.#endsShortage(partition));
    const partitions = freeing.length > 0 ? freeing : all;
    return { peer: next[0], partitions, purpose: this.#isRestoring(partitions) ? "recovery" : "goal" };
  }

  /**
   * Whether this member is short of disk space, and is about to delete the partition. Such partitions get an
   * exchange of their own, because the first record that does not fit ends an exchange. Handing a partition
   * over needs none of the peer's metadata.
   */
  #endsShortage(partition: number): boolean {
    const { self, topology, headroom } = this.#deps;
    const move = topology.preferenceLists[partition]?.move;
    return move?.member === self && move.stage === "draining" && headroom.isLow;
  }

  /** Whether one of these partitions lacks a replica until this member has it. */
  #isRestoring(partitions: readonly number[]): boolean {
    const { topology, isRecovering } = this.#deps;
    const lost = lostAmong(topology.members);
    const hasLost = (partition: number): boolean =>
      topology.preferenceLists[partition]?.replicas.some((replica) => lost.has(replica)) ?? false;
    return isRecovering() || (lost.size > 0 && partitions.some(hasLost));
  }

  #run(worker: ExchangeWorker, planned: PlannedExchange): void {
    const { self, topology, timers, peers, exchange } = this.#deps;
    const { peer } = planned;
    assert(
      !worker.isBusy && peer !== self,
      "a worker runs one exchange at a time, and never with its own member",
    );
    const partitionCount = topology.preferenceLists.length;
    const start = { beganMs: timers.nowMs(), partitionCount, peerWasIntact: peers.reachable(peer) };
    const totals = this.totalsOf(this.#regionOf(peer) ?? peer);
    const onEnded = (code: OutcomeCode): void => {
      totals.lastCode = code;
      if (code === "DISKFULL") this.#diskFullMs.set(peer, timers.nowMs());
      worker.isBusy = false;
      if (!worker.wasForGoal) worker.routine.schedule();
      else for (const goal of this.#goals.keys()) goal.onExchanged?.();
      this.#wake(this.#goals.size > 0 ? POLL_MS : 0);
    };
    worker.isBusy = true;
    worker.beganMs = start.beganMs;
    totals.exchanges++;
    this.#lastBeganMs.set(peer, start.beganMs);
    const handler = this.#handlerOf(peer, start, onEnded);
    if (planned.partitions.every((partition) => this.#endsShortage(partition)))
      return exchange(planned, totals, handler);
    const copyRecords: CopyRecords = (ended) => this.#copyRecords(planned, totals, ended);
    this.#copyMetadata(worker, peer, copyRecords, (code) => {
      if (code === "OK") exchange(planned, totals, handler);
      else onEnded(code);
    });
  }

  /**
   * Runs an exchange that verifies nothing, and only brings the records before their acceptor rows. The
   * failure of single records counts as success, because it may last, and must not block the other
   * partitions.
   */
  #copyRecords(planned: PlannedExchange, totals: ExchangeTotals, ended: Ended): void {
    let left = planned.partitions.length;
    this.#deps.exchange(planned, totals, {
      onInSync: (partitions) => void (left -= partitions.length),
      onEnded: (code) => {
        // An exchange reports no failure for partitions that it skips for lack of digests.
        if (code === "OK" && left > 0) ended("LOADING");
        else ended(OF_ONE_RECORD.has(code) ? "OK" : code);
      },
    });
  }

  /**
   * Records the results of an exchange that begins now. In a takeover, and in the recovery of a region that
   * votes with others, a partition is verified only when its Paxos state is copied too, since a chosen value
   * may not be committed at a majority yet.
   */
  #handlerOf(peer: MemberId, start: ExchangeStart, onEnded: Ended): ExchangeHandler {
    const { topology, log, epochOf, copyAcceptors, isRecovering } = this.#deps;
    const decisions = decisionsToCopy(topology, regionOf(topology, peer), topology.region, isRecovering());
    const record = (partitions: readonly number[]): void => log.record(peer, partitions, start);
    if (decisions.length === 0 || !start.peerWasIntact) return { onInSync: record, onEnded };
    if (decisions.some((since) => epochOf(peer) < since)) return { onInSync: () => undefined, onEnded };
    const partitions: number[] = [];
    return {
      onInSync: (inSync) => void partitions.push(...inSync),
      onEnded: (code) =>
        copyAcceptors(peer, { partitionCount: start.partitionCount, partitions, decisions }, (copied) => {
          if (copied === "OK") record(partitions);
          onEnded(code);
        }),
    };
  }

  /** Paxos state is copied first: values are cleared only after their commit, so one step sees each. */
  #copyMetadata({ isLocal }: ExchangeWorker, peer: MemberId, copyRecords: CopyRecords, ended: Ended): void {
    const { peers, copyAcceptors, copyGcHistory, isRecovering } = this.#deps;
    // The mark is removed now and not at the end, because a later call of `copyMetadataFrom` needs a copy
    // that begins later. The mark of a recovering peer stays, because that peer is still collecting state
    // itself.
    const isNeeded = peers.reachable(peer) ? this.#needMetadata.delete(peer) : this.#needMetadata.has(peer);
    const copied: Ended = (code) => {
      if (code !== "OK") this.#needMetadata.add(peer);
      ended(code);
    };
    // A recovering member adopts the history only at the end. Until then, it must show its real age.
    const copyHistory: Ended = (code) => {
      if (code !== "OK" || isRecovering()) copied(code);
      else copyGcHistory(peer, copied);
    };
    if (!isNeeded) ended("OK");
    else if (isLocal) copyAcceptors(peer, rowsNeededFrom(this.#deps, peer), copyHistory, copyRecords);
    else copyHistory("OK");
  }

  /** The peer's region if that is another one than this member's. */
  #regionOf(peer: MemberId): Region | undefined {
    const { topology } = this.#deps;
    const region = regionOf(topology, peer);
    return region === topology.region ? undefined : topology.regions.find(({ id }) => id === region);
  }
}
