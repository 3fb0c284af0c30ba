/**
 * Checks that majority reads with `REPAIR before` never go back in time. For every version returned by one
 * such read, each later one must return that version or a version that has seen it.
 *
 * A power cut can destroy an `os` write that a read has already returned, so in runs with a power cut, keys
 * with such writes are skipped. Runs with a lost disk are skipped entirely.
 */
import type { History, Operation, Violation } from "../history/history.ts";
import { violation } from "../history/history.ts";
import { type RetainedWrites, NOT_KEPT, accountedWithBeaten, beatenIn } from "./retained-writes.ts";
import { Supersession } from "./supersession.ts";

export function checkMonotonicReads(history: History, kept: RetainedWrites = NOT_KEPT): Violation[] {
  if (history.lostDisks.length > 0) return [];
  const supersession = new Supersession(history);
  const unsafe = new Set<string>();
  if (history.powerCuts.length > 0)
    for (const { key, durability, kind } of history.operations)
      if (kind !== "get" && durability === "os") unsafe.add(key);
  const byKey = new Map<string, Operation[]>();
  for (const read of history.operations) {
    const { kind, ending, repairsFirst, replicas, key } = read;
    const repairsBeforeReply = kind === "get" && ending === "ok" && repairsFirst && 2 * replicas > history.n;
    if (repairsBeforeReply && !unsafe.has(key)) byKey.set(key, [...(byKey.get(key) ?? []), read]);
  }
  return [...byKey.values()].flatMap((reads) => violationsOf(reads, supersession, kept));
}

function violationsOf(
  reads: readonly Operation[],
  supersession: Supersession,
  kept: RetainedWrites,
): Violation[] {
  const violations: Violation[] = [];
  for (const later of reads) {
    const accounted = accountedWithBeaten(later, supersession, kept);
    const isBeaten = beatenIn(later, supersession, kept);
    for (const earlier of reads) {
      if (earlier.endedUs > later.invokedUs) continue;
      const missed = earlier.values.find((id) => {
        const write = supersession.operation(id);
        return write !== undefined && !accounted.has(id) && !isBeaten(write);
      });
      if (missed === undefined) continue;
      const what = `a read with REPAIR before returned older data than an earlier one: #${missed}`;
      const found = violation("monotonic", what, earlier, later);
      violations.push({ ...found, operations: [missed, ...found.operations] });
    }
  }
  return violations;
}
