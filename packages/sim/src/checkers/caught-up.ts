/**
 * Checks a member that counts in quorums again after losing its disk or being restored to an older state: each record
 * that it replicates must be at least as new as at every other replica. An older state may contain a corrupt record.
 * That is not a loss, because the next read detects and replaces it.
 */
import {
  type Bytes,
  type MemberId,
  contextDominates,
  contextOf,
  isRecord,
  isRecordKey,
  slotOfRecordKey,
} from "@kvorum/core";
import { type Violation, violation } from "../history/history.ts";
import type { Disks } from "./disks.ts";

export function checkCaughtUp(
  member: MemberId,
  disks: Disks,
  replicasOfSlot: (slot: number) => readonly MemberId[],
): Violation[] {
  const own = new Map((disks.get(member) ?? []).map(([key, value]) => [nameOf(key), value]));
  const behind = new Set<string>();
  for (const [other, rows] of disks) {
    for (const [key, value] of rows) {
      if (!isRecordKey(key)) continue;
      const replicas = replicasOfSlot(slotOfRecordKey(key));
      if (!replicas.includes(member) || !replicas.includes(other)) continue;
      const held = own.get(nameOf(key)) ?? null;
      if (held !== null && !isRecord(held)) continue;
      if (!contextDominates(contextOf(held), contextOf(value))) behind.add(nameOf(key));
    }
  }
  if (behind.size === 0) return [];
  const text = `member ${member} counts again and lacks what others hold of ${behind.size} records: ${[...behind].join(" ")}`;
  return [violation("recovery", text)];
}

function nameOf(key: Bytes): string {
  return Buffer.from(key).toString("hex");
}
