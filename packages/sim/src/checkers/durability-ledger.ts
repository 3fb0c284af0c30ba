/**
 * The durability checker. After healing, a read of all replicas must return every acknowledged write, or a
 * version that may legitimately have replaced it.
 *
 * - The rule also covers every fsynced write that any read has returned, even if its own client never learned
 *   the outcome, because reads see only committed data. Exception: the read was answered by a member that
 *   lost its disk.
 * - Under `lww`, a losing write may instead be in some member's conflict ledger, or on a replica that has not
 *   received the winner yet. The read must then return a version with a higher dot.
 * - A write held only by fallbacks counts like one held by replicas, since all members are back, unless a
 *   disk is lost.
 * - An `os` write counts as long as one replica that acknowledged it has not lost power since the write
 *   began.
 */
import type { History, Operation, Violation } from "../history/history.ts";
import { isKept, violation } from "../history/history.ts";
import { type RetainedWrites, NOT_KEPT, beatenIn } from "./retained-writes.ts";
import { Supersession } from "./supersession.ts";

/** `finalReads` are successful reads of all replicas, made after healing. */
export function checkDurability(
  history: History,
  finalReads: readonly Operation[],
  kept: RetainedWrites = NOT_KEPT,
): Violation[] {
  const supersession = new Supersession(history, (write) => kept.has(write));
  const reads = history.operations.filter((read) => read.ending === "ok" && isLasting(read, history));
  const shown = new Set(reads.flatMap(({ values }) => values));
  const violations: Violation[] = [];
  for (const read of finalReads) {
    const isBeaten = beatenIn(read, supersession, kept);
    const validlyBeaten = supersession.writes(read.key).filter((write) => kept.has(write) && isBeaten(write));
    const accounted = supersession.accountedFor(read, validlyBeaten);
    for (const write of supersession.writes(read.key)) {
      if (write.invokedUs >= read.invokedUs || accounted.has(write.id)) continue;
      const isPromised = isKept(write, history, read.invokedUs);
      const wasShown = write.durability === "fsync" && shown.has(write.id);
      if (!isPromised && !wasShown) continue;
      const what = `${isPromised ? "an acknowledged" : "a previously returned"} write is lost`;
      violations.push(violation("durability", what, write, read));
    }
  }
  return violations;
}

/** Whether none of the replicas that a read's answer came from has lost its disk. */
function isLasting(read: Operation, { lostDisks }: History): boolean {
  return !lostDisks.some(({ member }) => read.answered.includes(member));
}
