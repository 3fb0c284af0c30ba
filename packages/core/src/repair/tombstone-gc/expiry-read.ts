/** Chooses the key ranges to read in order to find the expired values of a slot (`ExpiryTimes`). */
import { type KeySpace, bucketStart, namespaceEnd } from "../../storage/keyspace.ts";
import { ROWS_OF_SEEK } from "../../storage/namespace-page.ts";
import { HASHES, type HashRange } from "../hashtree/expiry-times.ts";
import type { SlotTree } from "../hashtree/slot-tree.ts";
import { wholeSlot } from "./slot-sweep.ts";

export const ALL_HASHES: readonly HashRange[] = [{ from: 0, to: HASHES }];

/**
 * The hash ranges to read for the values that have expired at `atMs`; none if there cannot be any. A hash
 * range takes a seek in each namespace, so it can be cheaper to read all of the slot.
 */
export function dueHashes(tree: SlotTree, atMs: number): readonly HashRange[] {
  const { expiries, counts, records } = tree;
  if (expiries === null || expiries.earliestMs > atMs) return [];
  const due = expiries.due(atMs);
  const seeks = due.length * counts.namespaces(true).length;
  return rowsIn(tree, due) + ROWS_OF_SEEK * seeks < records ? due : ALL_HASHES;
}

/** About how many of a slot's records are in these ranges. */
export function rowsIn({ records }: SlotTree, ranges: readonly HashRange[]): number {
  return Math.ceil((records * ranges.reduce((sum, { from, to }) => sum + to - from, 0)) / HASHES);
}

/** The key ranges that contain all dead and expiring records with these hashes. */
export function keySpacesOf(slot: number, { counts }: SlotTree, ranges: readonly HashRange[]): KeySpace[] {
  if (ranges === ALL_HASHES) return [wholeSlot(slot)];
  return counts.namespaces(true).flatMap((namespace) =>
    ranges.map(({ from, to }) => ({
      from: bucketStart(slot, namespace, from),
      to: to === HASHES ? namespaceEnd(slot, namespace) : bucketStart(slot, namespace, to),
    })),
  );
}
