/** Answers from in-memory counts how many keys a member has, and which slots may hold any. */
import type { NamespaceId } from "../../model/namespace.ts";
import type { Topology } from "../../model/topology.ts";
import type { SlotRange } from "../../algorithms/ring/placement.ts";
import { SLOTS } from "../../algorithms/ring/slot.ts";
import { LIVE } from "./record-counts.ts";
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
    return this.#trees.exact[slot] === 0 || !this.#isKnown(slot) || this.#trees.of(slot).records !== 0;
  }

  /** Whether the slot may hold records of the namespace, including tombstones. */
  mayHoldIn(slot: number, namespace: NamespaceId): boolean {
    return !this.#isKnown(slot) || this.#trees.of(slot).counts.recordsOf(namespace) > 0;
  }

  /** The slot's committed records in other namespaces; `Infinity` if the slot is not counted yet. */
  othersIn(slot: number, namespace: NamespaceId): number {
    const { records, counts } = this.#trees.of(slot);
    return this.#trees.counted[slot] === 1 ? records - counts.recordsOf(namespace) : Infinity;
  }

  /** Whether the slot may hold live keys of the namespace. */
  mayLive(slot: number, namespace: NamespaceId): boolean {
    if (!this.mayHoldIn(slot, namespace)) return false;
    return !this.#isKnown(slot) || this.#trees.of(slot).counts.mayLive(namespace, this.#nowMs());
  }

  isCounted(partition: number): boolean {
    return this.#trees.countsOf(partition).slots === SLOTS / this.#topology.preferenceLists.length;
  }

  /** Number of live keys of a namespace in a partition. Slots that are not counted yet are left out. */
  liveKeys(partition: number, namespace: NamespaceId): number {
    const { live } = this.#trees.countsOf(partition);
    return live.keys(live.find(namespace, LIVE));
  }

  /** Bytes of these namespaces' live records in a partition, leaving out slots not counted yet. */
  liveBytes(partition: number, namespaces: ReadonlySet<NamespaceId>): number {
    const { live } = this.#trees.countsOf(partition);
    let bytes = 0;
    for (let row = 0; row < live.rows; row++)
      if (namespaces.has(live.namespace(row))) bytes += live.bytes(row);
    return Math.max(0, bytes);
  }

  /** Whether the slot was counted without an unreadable record, and no change of it is in flight. */
  #isKnown(slot: number): boolean {
    const { counted, incomplete, pending } = this.#trees;
    return counted[slot] === 1 && incomplete[slot] === 0 && pending[slot] === 0;
  }

  /** The number of this member's records and tombstones, in the slots that have been counted. */
  get records(): number {
    return this.#trees.counted.reduce((sum, _, slot) => sum + this.#trees.of(slot).records, 0);
  }

  /** The memory of the counts and expiry times, which grows with the numbers of keys and of namespaces. */
  get memoryBytes(): number {
    return this.#trees.counted.reduce((sum, _, slot) => sum + this.#trees.of(slot).countBytes, 0);
  }

  /** Bytes of the records in the slots, including their keys. Null while any of them is being rebuilt. */
  bytesOf({ first, last }: SlotRange): number | null {
    let sum = 0;
    for (let slot = first; slot <= last; slot++) {
      if (this.#trees.exact[slot] !== 1) return null;
      sum += this.#trees.of(slot).bytes;
    }
    return sum;
  }
}
