/**
 * Checks each successful read:
 *
 * - The read returns no value that was never written, whose write definitely failed, or whose write began
 *   after the read had ended.
 * - The read reflects every write that was acknowledged before it began, if it must have asked a replica that
 *   holds the write. Holders are the replicas that acknowledged the write; for an `os` write, only those that
 *   have not lost power since. Under `lww`, the read may return a version with a higher dot instead.
 * - The read returns no version that such a write definitely replaced (no resurrection).
 * - The value that a plain GET would show is one of the unexpired values, or nothing if there is none. It is
 *   not a plain value if a global one is among them.
 *
 * A delete that found nothing to remove is checked like a read that found nothing.
 */
import type { History, Operation, OperationId, Violation } from "../history/history.ts";
import { describe, violation } from "../history/history.ts";
import { type RetainedWrites, NOT_KEPT, accountedWithBeaten, beatenIn } from "./retained-writes.ts";
import { RequiredWrites } from "./required-writes.ts";
import { Supersession } from "./supersession.ts";

export function checkReads(
  history: History,
  requiredWrites = new RequiredWrites(history),
  kept: RetainedWrites = NOT_KEPT,
): Violation[] {
  const supersession = new Supersession(history);
  const violations: Violation[] = [];
  for (const read of history.operations) {
    if (read.ending !== "ok") continue;
    if (read.kind === "delete" && read.wroteNothing)
      checkIdleDelete(read, history, requiredWrites, supersession, violations);
    if (read.kind !== "get") continue;
    checkShown(read, history, violations);
    checkInvented(read, supersession, violations);
    checkAccounts(read, requiredWrites, supersession, kept, violations);
    checkResurrection(read, history, requiredWrites, supersession, violations);
  }
  return violations;
}

function checkShown(read: Operation, { operations, hasGlobalKeys }: History, violations: Violation[]): void {
  const unexpired = read.values.filter((id) => !read.expired.includes(id));
  const isGlobal = (id: OperationId): boolean => operations[id - 1]?.isConditional === true;
  // A write without a receipt may have gone through Paxos.
  const live =
    hasGlobalKeys === true && unexpired.some(isGlobal)
      ? unexpired.filter((id) => isGlobal(id) || operations[id - 1]?.dot === null)
      : unexpired;
  const { newest } = read;
  if (newest === null || (newest === 0 ? live.length === 0 : live.includes(newest))) return;
  const shown = newest === 0 ? "nothing" : `#${newest}`;
  violations.push(
    violation("quorum", `a plain GET returns ${shown}, which does not match the versions read`, read),
  );
}

/**
 * Checks a delete that found nothing. The delete has read a majority, so it must have found any put that the
 * majority must reflect, unless another write may have removed that put.
 */
function checkIdleDelete(
  idle: Operation,
  history: History,
  requiredWrites: RequiredWrites,
  supersession: Supersession,
  violations: Violation[],
): void {
  const read = { ...idle, replicas: Math.floor(history.n / 2) + 1, answered: [] };
  for (const put of requiredWrites.of(read)) {
    if (put.kind !== "put" || put.expiryMs !== 0) continue;
    const mayHaveRemoved = ({ id, invokedUs, endedUs }: Operation): boolean =>
      id !== put.id && id !== idle.id && endedUs >= put.invokedUs && invokedUs < idle.endedUs;
    if (supersession.writes(idle.key).some(mayHaveRemoved)) continue;
    violations.push(violation("quorum", "a delete found nothing although the key had a value", put, idle));
  }
}

function checkInvented(read: Operation, supersession: Supersession, violations: Violation[]): void {
  for (const id of read.values) {
    const write = supersession.operation(id);
    const isReal =
      write?.kind === "put" && write.key === read.key && write.ending !== "failed" && !write.isForeign;
    if (isReal && write.invokedUs < read.endedUs) continue;
    const what = write === undefined ? `no write #${id} exists` : describe(write);
    const found = violation("invented", `a read returned an impossible value\n  ${what}`, read);
    violations.push({ ...found, operations: [id, read.id] });
  }
}

function checkAccounts(
  read: Operation,
  requiredWrites: RequiredWrites,
  supersession: Supersession,
  kept: RetainedWrites,
  violations: Violation[],
): void {
  const accounted = accountedWithBeaten(read, supersession, kept);
  const isBeaten = beatenIn(read, supersession, kept);
  for (const write of requiredWrites.of(read)) {
    if (accounted.has(write.id) || isBeaten(write)) continue;
    violations.push(violation("quorum", "a read missed an acknowledged write", write, read));
  }
}

function checkResurrection(
  read: Operation,
  history: History,
  requiredWrites: RequiredWrites,
  supersession: Supersession,
  violations: Violation[],
): void {
  for (const id of read.values) {
    const old = supersession.operation(id);
    if (old === undefined) continue;
    for (const write of requiredWrites.of(read)) {
      if (!supersession.surelyCovers(write, old, history)) continue;
      violations.push(violation("resurrection", "a read returned a superseded version", old, write, read));
    }
  }
}
