/** What a member knows of its keys without reading any: how many there are, and in which slots some may be. */
import type { NamespaceId } from "../model/namespace.ts";
import type { RegionId, Topology } from "../model/topology.ts";
import { type SlotRange, slotsOfPartition } from "../ring/placement.ts";
import type { SlotTrees } from "./slot-trees.ts";

export class SlotCounts {
  readonly #trees: SlotTrees;
  readonly #topology: Topology;
  readonly #nowMs: () => number;

  /** `nowMs`: the clock that values expire by. */
  constructor(trees: SlotTrees, topology: Topology, nowMs: () => number) {
    this.#trees = trees;
    this.#topology = topology;
    this.#nowMs = nowMs;
  }

  /** Whether there may be records in a slot, deleted ones too. */
  mayHold(slot: number): boolean {
    return !this.#isKnown(slot) || this.#trees.records[slot] !== 0;
  }

  /** Whether there may be keys of a namespace in a slot that have a value. */
  mayLive(slot: number, namespace: NamespaceId): boolean {
    const { keys } = this.#trees;
    return !this.#isKnown(slot) || (keys.of(slot).get(namespace)?.mayBeAny(this.#nowMs()) ?? false);
  }

  isCounted(partition: number): boolean {
    return this.#trees.isPartitionCounted(partition);
  }

  /** Keys of a namespace in a partition that have a value, as far as its slots are counted. */
  liveKeys(partition: number, namespace: NamespaceId): number {
    const nowMs = this.#nowMs();
    const { first, last } = slotsOfPartition(partition, this.#topology.preferenceLists.length);
    let keys = 0;
    for (let slot = first; slot <= last; slot++)
      if (this.#trees.isSlotCounted(slot)) keys += this.#trees.liveKeys(slot, namespace, nowMs);
    return keys;
  }

  /** Every record of the slot is counted, and none is being written. One that could not be read is not counted. */
  #isKnown(slot: number): boolean {
    const { exact, flawed, pending } = this.#trees;
    return exact[slot] === 1 && flawed[slot] === 0 && pending[slot] === 0;
  }

  /** Keys of a slot that have a value, of the namespaces that `SlotTrees.sumOfSlot` adds up for this position and region. */
  sharedKeys(slot: number, position: number, region: RegionId): number {
    let count = 0;
    for (const [namespace, keys] of this.#trees.keys.of(slot))
      if (this.#trees.isShared(namespace, position, region)) count += keys.at(this.#nowMs());
    return count;
  }

  /**
   * Whether this member has less than half of the `theirs` shared keys that a peer has in a slot. Deleted keys count here
   * and not at the peer, so that a slot full of tombstones is not copied for a few new keys.
   */
  isSparse(slot: number, position: number, region: RegionId, theirs: number): boolean {
    if (theirs === 0) return false;
    return (
      2 * (this.sharedKeys(slot, position, region) + this.#trees.deadRecords(slot, this.#nowMs())) < theirs
    );
  }

  /** Bytes of the records of these slots with their storage keys; null while a slot is still being read. */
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
