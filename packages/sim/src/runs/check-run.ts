/** Runs all checkers over the history and disks of a run. */
import type { MemberId } from "@kvorum/core";
import { checkCausalHistories } from "../checkers/causal-histories.ts";
import type { Rows } from "../checkers/disks.ts";
import { RecordCache, checkDisks } from "../checkers/disk-durability.ts";
import { checkDeadlines } from "../checkers/deadlines.ts";
import { checkDurability } from "../checkers/durability-ledger.ts";
import { checkExpiry } from "../checkers/expiry.ts";
import { checkLinearizability } from "../checkers/linearizability.ts";
import type { SerialOperation } from "../history/serial-history.ts";
import { checkAgreement, checkLiveness } from "../checkers/liveness.ts";
import { RetainedOnDisk, type RetainedWrites, NOT_KEPT } from "../checkers/retained-writes.ts";
import { RequiredWrites } from "../checkers/required-writes.ts";
import { checkMonotonicReads } from "../checkers/monotonic-reads.ts";
import { checkPlacementAgreement } from "../checkers/placement.ts";
import { checkReads } from "../checkers/quorum-reads.ts";
import { seenInRegion } from "../checkers/regions.ts";
import { checkSerialLiveness } from "../checkers/serial-liveness.ts";
import { checkSets } from "../checkers/sets.ts";
import { checkTokens } from "../checkers/tokens.ts";
import { checkScans } from "../checkers/scans.ts";
import type { Observer } from "../phases/observer.ts";
import { acceptorsOfKey, hasMoved, replicasOfKey, replicasOfSlot } from "../phases/keys.ts";
import { FAMILIES } from "../workloads/client.ts";
import { type History, type Operation, type Violation, violation } from "../history/history.ts";
import type { HistoryRecorder } from "../workloads/recorder.ts";
import type { SimCluster } from "../environment/sim-cluster.ts";

/**
 * Runs the checkers that need only the history. `finalReads` are successful reads of all surviving replicas,
 * made with no other operation in flight.
 */
export function checkHistory(
  history: History,
  finalReads: readonly Operation[],
  kept: RetainedWrites = NOT_KEPT,
): Violation[] {
  const requiredWrites = new RequiredWrites(history);
  return [
    ...checkDurability(history, finalReads, kept),
    ...checkReads(history, requiredWrites, kept),
    ...checkCausalHistories(history, (key) => key.startsWith(FAMILIES.branch), requiredWrites),
    ...checkMonotonicReads(history, kept),
    ...checkScans(history, kept),
    ...checkSets(history, (key) => key.startsWith(FAMILIES.set), requiredWrites),
    ...checkExpiry(history),
    ...checkTokens(history),
    ...checkDeadlines(history),
    ...checkLiveness(history),
    ...checkAgreement(finalReads),
  ];
}

/**
 * Runs the history, disk and linearizability checkers on a finished run. See `checkHistory` for `finalReads`.
 */
export function checkRun(
  sim: SimCluster,
  recorder: HistoryRecorder,
  finalReads: readonly Operation[],
  observer: Observer,
): Violation[] {
  const { serial } = recorder;
  const history = { ...historyOf(recorder), hasGlobalKeys: regionsOf(sim).length > 1 };
  // Leave moved keys out of the disk and placement checks: the members that acknowledged a write may no
  // longer be its replicas.
  const isElsewhere = hasMoved(sim);
  const atRest = { ...history, operations: history.operations.filter(({ key }) => !isElsewhere(key)) };
  const found = new RecordCache();
  const states = sim.members.flatMap(({ id, disk, process }) => {
    const topology = process?.api?.topology;
    return topology === undefined ? [] : [{ member: id, topology, rows: disk.rows() }];
  });
  return [
    ...checkStops(sim),
    ...checkSerialLiveness(serial),
    ...checkLinearizability({ operations: judged(sim, recorder) }),
    ...checkRegionHistories(regionsOf(sim), history, finalReads, keptOf(sim, observer, finalReads)),
    ...observer.snapshots.flatMap((snapshot) => checkDisks(atRest, snapshot, found)),
    ...checkPlacementAgreement(atRest, states, replicasOfKey(sim), replicasOfSlot(sim)),
  ];
}

function regionsOf(sim: SimCluster): readonly (readonly MemberId[])[] {
  const { regions = 1 } = sim.options;
  return Array.from({ length: regions }, (_, at) => sim.regionOf(1 + (at * sim.ids.length) / regions));
}

/**
 * Checks that each region keeps the guarantees for its own clients, and that in the end no region has lost a
 * write and all regions agree. `regions` lists the members of each region.
 */
export function checkRegionHistories(
  regions: readonly (readonly MemberId[])[],
  history: History,
  finalReads: readonly Operation[],
  kept: RetainedWrites = NOT_KEPT,
): Violation[] {
  if (regions.length === 1) return checkHistory(history, finalReads, kept);
  return [
    ...regions.flatMap((members) => {
      const reads = finalReads.filter(({ member }) => members.includes(member));
      return checkHistory(seenInRegion(history, members), reads, kept);
    }),
    ...checkDurability(history, finalReads, kept),
    ...checkAgreement(finalReads),
  ];
}

/**
 * Copies the finished history into a plain object. Checkers read `powerCuts` and `lostDisks` very often, and
 * the recorder's getters scan all members each time.
 */
function historyOf(recorder: HistoryRecorder): History {
  const { n, operations, scans, powerCuts, lostDisks, clockBoundMs, clocksApartMs } = recorder;
  return { n, operations, scans, powerCuts, lostDisks, clockBoundMs, clocksApartMs };
}

/**
 * The serial operations on keys none of whose acceptors has lost its disk. A member with an empty disk may
 * serve until a peer tells it of the loss, and an acceptor that has lost its promises breaks linearizability.
 */
function judged(sim: SimCluster, { serial, lostDisks }: HistoryRecorder): SerialOperation[] {
  const acceptorsOf = acceptorsOfKey(sim);
  return serial.filter(({ key }) =>
    lostDisks.every(({ member }) => !acceptorsOf(key).flat().includes(member)),
  );
}

/**
 * Finds the writes that disks hold although the final reads need not return them: on the disks when those
 * reads began, and in the conflict ledgers at the end. Lost disks count too, because a ledger entry may have
 * been lost with its disk after the write was replaced everywhere else.
 */
function keptOf(sim: SimCluster, { snapshots }: Observer, [first]: readonly Operation[]): RetainedWrites {
  const beganUs = first?.invokedUs ?? Infinity;
  const held = snapshots.findLast(({ atUs }) => atUs <= beganUs)?.disks ?? new Map<number, Rows>();
  const later = sim.members.map(({ disk, diskLostUs, lostRows }) =>
    diskLostUs === Infinity ? disk.rows() : lostRows,
  );
  return new RetainedOnDisk(
    [...held.values()],
    later,
    sim.options.policy === "lww",
    regionsOf(sim).length > 1,
  );
}

/**
 * Checks that a member stops itself only after a disk failure, starts a recovery only if its disk really lost
 * data, and never finds its own hash tree digests wrong.
 */
function checkStops(sim: SimCluster): Violation[] {
  const violations: Violation[] = [];
  const found = (text: string): void => void violations.push(violation("stops", text));
  for (const { id, fatals, disk, events } of sim.members) {
    if (fatals.length > disk.failures)
      found(`member ${id} had more fatal errors than disk failures: ${fatals.join(", ")}`);
    if (!disk.wasRolledBack && events.has("recovering"))
      found(`member ${id} started a recovery although it had lost no data`);
    if (events.has("digest-mismatch"))
      violations.push(
        violation("convergence", `member ${id} has hash tree digests that do not match its records`),
      );
  }
  return violations;
}
