/** Answers from in-memory counts, without reading records, how many keys a member has and which slots may hold any. */
import type { NamespaceId } from "../model/namespace.ts";
import type { RegionId, Topology } from "../model/topology.ts";
import { type SlotRange, slotsOfPartition } from "../ring/placement.ts";
import type { SlotTrees } from "./slot-trees.ts";

export class SlotCounts {
  readonly #trees: SlotTrees;
  readonly #topology: Topology;
  readonly #nowMs: () => number;

  /** `nowMs` is the clock that values expire by. */
  constructor(trees: SlotTrees, topology: Topology, nowMs: () => number) {
    this.#trees = trees;
    this.#topology = topology;
    this.#nowMs = nowMs;
  }

  /** Whether the slot may hold records, including tombstones. */
  mayHold(slot: number): boolean {
    return !this.#isKnown(slot) || this.#trees.records[slot] !== 0;
  }

  /** Whether the slot may hold live keys of the namespace. */
  mayLive(slot: number, namespace: NamespaceId): boolean {
    const { keys } = this.#trees;
    return !this.#isKnown(slot) || (keys.of(slot).get(namespace)?.mayBeAny(this.#nowMs()) ?? false);
  }

  isCounted(partition: number): boolean {
    return this.#trees.isPartitionCounted(partition);
  }

  /** Number of live keys of a namespace in a partition. Slots that are not counted yet are left out. */
  liveKeys(partition: number, namespace: NamespaceId): number {
    const nowMs = this.#nowMs();
    const { first, last } = slotsOfPartition(partition, this.#topology.preferenceLists.length);
    let keys = 0;
    for (let slot = first; slot <= last; slot++)
      if (this.#trees.isSlotCounted(slot)) keys += this.#trees.liveKeys(slot, namespace, nowMs);
    return keys;
  }

  /** Whether the slot's counts are complete: its sums are exact, no record was unreadable, and no append is in flight. */
  #isKnown(slot: number): boolean {
    const { exact, flawed, pending } = this.#trees;
    return exact[slot] === 1 && flawed[slot] === 0 && pending[slot] === 0;
  }

  /** Number of live keys in a slot, over the namespaces that `SlotTrees.sumOfSlot` includes for this position and region. */
  sharedKeys(slot: number, position: number, region: RegionId): number {
    let count = 0;
    for (const [namespace, keys] of this.#trees.keys.of(slot))
      if (this.#trees.isShared(namespace, position, region)) count += keys.at(this.#nowMs());
    return count;
  }

  /**
   * Whether this member has less than half of the `theirs` live shared keys that a peer has in the slot. Deleted keys
   * count on this side only, so that a slot full of tombstones is not copied whole for a few new keys.
   */
  isSparse(slot: number, position: number, region: RegionId, theirs: number): boolean {
    if (theirs === 0) return false;
    return (
      2 * (this.sharedKeys(slot, position, region) + this.#trees.deadRecords(slot, this.#nowMs())) < theirs
    );
  }

  /** Total bytes of the records in the slot range, including their storage keys. Null while any of the slots is being rebuilt. */
  bytesOf({ first, last }: SlotRange): number | null {
    const { exact, bytes } = this.#trees;
    let sum = 0;
    for (let slot = first; slot <= last; slot++) {
      if (exact[slot] !== 1) return null;
      sum += bytes[slot] ?? 0;
    }
    return sum;
  }
}
