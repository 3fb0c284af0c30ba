/**
 * Checks the placement of keys. All members must have the same topology, and its placement must be valid.
 * Every member that acknowledges a write or answers a read must be a replica of the key (or a fallback, if
 * the receipt says so), and must be counted only once. Records must be on the disks of their replicas only.
 */
import {
  type Bytes,
  type MemberId,
  type Topology,
  bytesEqual,
  isRecordKey,
  preferenceListOf,
  seenBy,
  slotOf,
  slotOfRecordKey,
} from "@kvorum/core";
import { checkPlacement } from "@kvorum/core/for-simulator";
import type { History, Operation, Violation } from "../history/history.ts";
import { violation } from "../history/history.ts";
import { keyBytes } from "../workloads/key-bytes.ts";

/** A member's topology and the rows on its disk. */
export interface MemberState {
  readonly member: MemberId;
  readonly topology: Topology;
  readonly rows: readonly (readonly [Bytes, Bytes])[];
}

export type ReplicasOfSlot = (slot: number) => readonly MemberId[];

export function checkPlacementAgreement(
  history: History,
  states: readonly MemberState[],
  replicasOfKey: (key: string) => readonly MemberId[],
  replicasOfSlot: ReplicasOfSlot,
): Violation[] {
  return [
    ...checkTopologies(states),
    ...history.operations.flatMap((operation) => checkHolders(operation, replicasOfKey(operation.key))),
    ...checkFallbacks(history, states),
    ...states.flatMap((state) => checkRows(state, replicasOfSlot)),
  ];
}

function checkTopologies(states: readonly MemberState[]): Violation[] {
  const [first] = states;
  if (first === undefined) return [];
  const violations: Violation[] = [];
  for (const { member, topology } of states) {
    const isSame =
      topology.epoch === first.topology.epoch && bytesEqual(topology.digest, first.topology.digest);
    if (!isSame)
      violations.push(violation("placement", `members ${first.member} and ${member} differ in topology`));
    for (const problem of checkPlacement(topology)) violations.push(violation("placement", problem));
  }
  return violations;
}

function checkHolders(operation: Operation, replicas: readonly MemberId[]): Violation[] {
  const named = operation.kind === "get" ? operation.answered : operation.holders;
  const enough = named.length + operation.standIns.length;
  const isValid = named.every(
    (member, index) => replicas.includes(member) && named.indexOf(member) === index,
  );
  const isEnough = operation.ending !== "ok" || operation.wroteNothing || enough >= operation.replicas;
  if (isValid && isEnough) return [];
  const what = isValid
    ? "was acknowledged by fewer members than it asked for"
    : "lists a non-replica or a duplicate replica";
  return [violation("placement", `an operation ${what} (replicas ${replicas.join(" ")})`, operation)];
}

/**
 * Checks that a member that holds a write in place of a replica is a fallback of the key, and that all
 * holders of the write are on different hosts.
 */
function checkFallbacks({ operations }: History, [state]: readonly MemberState[]): Violation[] {
  // Check only the first epoch: whenever partitions move, all fallbacks are chosen again.
  if (state === undefined || state.topology.epoch > 1) return [];
  const hosts = new Map(state.topology.members.map(({ id, host }) => [id, host]));
  const violations: Violation[] = [];
  for (const operation of operations) {
    const { holders, standIns, key } = operation;
    if (standIns.length === 0) continue;
    const there = seenBy(state.topology, standIns[0] ?? 0);
    const { fallbacks } = preferenceListOf(there, slotOf(keyBytes(key)));
    const all = [...holders, ...standIns];
    const isApart = new Set(all.map((member) => hosts.get(member))).size === all.length;
    if (isApart && standIns.every((member) => fallbacks.includes(member))) continue;
    const what = isApart ? "lists an invalid fallback" : "is held twice on one host";
    const text = `an operation ${what} (fallbacks ${fallbacks.join(" ")})`;
    violations.push(violation("placement", text, operation));
  }
  return violations;
}

function checkRows({ member, rows }: MemberState, replicasOfSlot: ReplicasOfSlot): Violation[] {
  return rows
    .filter(([key]) => isRecordKey(key) && !replicasOfSlot(slotOfRecordKey(key)).includes(member))
    .map(([key]) =>
      violation("placement", `member ${member} holds a record of slot ${slotOfRecordKey(key)}`),
    );
}
