/**
 * The three calls by which an exchange descends a peer's hash tree: partitions, slots, leaves. A sum covers the namespaces that both
 * members replicate. It is null where the peer cannot tell: it is rebuilding the sum, or deleting a partition that it handed over.
 */
import { defineCall } from "../calls/call.ts";
import { type Codec, fields, list, nullable, u16, u32 } from "../calls/codec.ts";
import type { HashTrees } from "../hashtree/hash-trees.ts";
import { LANES, LEAVES_PER_SLOT, type Sum, newSum } from "../merkle/leaf-sums.ts";
import { type Share, type SharingParts, sharesWith, slotSharesWith } from "./shared-partitions.ts";

export interface SumParts extends SharingParts {
  readonly hashTrees: HashTrees;
}

/** Partitions or slots in one call. */
export const SUMS_MAX = 1_024;
/** Slots in one call for leaves. Each takes 259 bytes in the reply. */
export const LEAF_SLOTS_MAX = 64;

const sum: Codec<Sum> = {
  layout: `u32 * ${LANES}`,
  write: (out, value) => {
    for (const lane of value) out.u32(lane >>> 0);
  },
  read: (reader) => {
    const value = newSum();
    for (let lane = 0; lane < LANES; lane++) value[lane] = reader.u32();
    return value;
  },
};

export const partitionSums = defineCall({
  number: 1,
  name: "PartitionSums",
  // `partitionCount` is the caller's. After a split that only one side knows of, partition numbers mean different slots.
  request: fields({ partitionCount: u16, partitions: list(u16, SUMS_MAX) }),
  reply: fields({ sums: list(nullable(sum), SUMS_MAX) }),
  serve(parts: SumParts, { partitionCount, partitions }, caller) {
    const isSameSplit = partitionCount === parts.topology.preferenceLists.length;
    const shares = sharesWith(parts, caller, isSameSplit ? partitions : []);
    if (shares !== null) caller.reply({ sums: shares.map((share) => partitionSum(parts, share)) });
  },
});

export const slotSums = defineCall({
  number: 2,
  name: "SlotSums",
  request: fields({ slots: list(u16, SUMS_MAX) }),
  // By `liveKeys` the caller decides whether to copy a slot in pages or to compare it key by key.
  reply: fields({ sums: list(nullable(sum), SUMS_MAX), liveKeys: list(u32, SUMS_MAX) }),
  serve(parts: SumParts, { slots }, caller) {
    const shares = slotSharesWith(parts, caller, slots);
    if (shares === null) return;
    const liveKeys = shares.map(({ slot, position, region }) =>
      // While a slot is being read, its count is only a difference and may be negative.
      Math.min(Math.max(0, parts.hashTrees.counts.sharedKeys(slot, position, region)), 0xffff_ffff),
    );
    caller.reply({ sums: shares.map((share) => slotSum(parts, share.slot, share)), liveKeys });
  },
});

export const leafSums = defineCall({
  number: 3,
  name: "LeafSums",
  request: fields({ slots: list(u16, LEAF_SLOTS_MAX) }),
  reply: fields({ sums: list(nullable(list(sum, LEAVES_PER_SLOT)), LEAF_SLOTS_MAX) }),
  serve(parts: SumParts, { slots }, caller) {
    const shares = slotSharesWith(parts, caller, slots);
    if (shares !== null)
      caller.reply({ sums: shares.map((share) => sumsOfLeaves(parts, share.slot, share)) });
  },
});

export function partitionSum(
  { hashTrees, handedOver }: SumParts,
  { partition, position, region }: Share,
): Sum | null {
  const isKnown = position >= 0 && hashTrees.trees.isPartitionExact(partition) && !handedOver.has(partition);
  return isKnown ? hashTrees.trees.sumOfPartition(partition, position, region) : null;
}

export function slotSum(parts: SumParts, slot: number, share: Share): Sum | null {
  return isSlotKnown(parts, slot, share)
    ? parts.hashTrees.trees.sumOfSlot(slot, share.position, share.region)
    : null;
}

export function sumsOfLeaves(parts: SumParts, slot: number, share: Share): readonly Sum[] | null {
  return isSlotKnown(parts, slot, share)
    ? parts.hashTrees.trees.sumsOfLeaves(slot, share.position, share.region)
    : null;
}

function isSlotKnown(
  { hashTrees, handedOver }: SumParts,
  slot: number,
  { partition, position }: Share,
): boolean {
  return position >= 0 && hashTrees.trees.exact[slot] === 1 && !handedOver.has(partition);
}
