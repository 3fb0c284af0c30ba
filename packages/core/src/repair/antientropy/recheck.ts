/**
 * A write in flight looks like a difference, so an exchange compares differing leaves again before it reads them. A leaf has to be
 * equal only once, and comparing costs 16 bytes, whereas reading costs up to thousands of rows at both members (ADR 107).
 */
import type { SlotTree } from "../hashtree/slot-tree.ts";
import { nodesAt } from "../hashtree/tree-digests.ts";

/** The time between two comparisons of a leaf. */
export const RECHECK_MS = 30;
const PATIENCE_MS_PER_KEY = 2;
const PATIENCE_MS_MAX = 2_000;

type SlotSize = Pick<SlotTree, "records" | "depth">;

/** How long to keep comparing the leaves of a slot. 0 if one member lacks far more records than writes in flight can explain. */
export function patienceMsOf(own: SlotSize, theirs: SlotSize): number {
  const [fewer, more] = [Math.min(own.records, theirs.records), Math.max(own.records, theirs.records)];
  const leafKeys = fewer / nodesAt(Math.min(own.depth, theirs.depth));
  return 2 * fewer < more ? 0 : Math.min(PATIENCE_MS_MAX, PATIENCE_MS_PER_KEY * leafKeys);
}
