/**
 * The hash tree, the record counts and the expiry times of one slot. Its snapshot on disk has this layout:
 *
 *     0x82 for layout 2, depth u8, records u64, their bytes u64, records that need a join u32
 *     `RecordCounts`, then u8: 1 if `ExpiryTimes` follow
 *     for each rank with digests: its label u32, then the digests of the root and leaves (little-endian u32s)
 *
 * Layout 1, which 1.0.0-rc.2 and rc.3 wrote, begins with the depth, which is at most 5. It has its own form
 * of the counts, and no expiry times.
 */
import type { ByteReader } from "../../base/byte-reader.ts";
import type { ByteWriter } from "../../base/byte-writer.ts";
import {
  DEPTH_MAX,
  DEPTH_MIN,
  HASH_BITS,
  LANES,
  type TreeDigest,
  addTo,
  bitsAt,
  newDigest,
  nodesAt,
  sameDigest,
} from "./tree-digests.ts";
import { ExpiryTimes } from "./expiry-times.ts";
import { RecordCounts } from "./record-counts.ts";
import type { Ranks } from "./ranks.ts";
import type { TreeChange } from "./tree-change.ts";

const ZERO_DIGEST = newDigest();
const LAYOUT_2 = 0x82;

export class SlotTree {
  /** The level of the leaves. Peers with different depths compare down to the lesser one. */
  readonly depth: number;
  /** By rank: the root's digest, followed by those of the leaves. A missing entry means all zeros. */
  readonly digests: (TreeDigest | undefined)[] = [];
  /** The number of committed records, including tombstones. `bytes` is their size, including storage keys. */
  records = 0;
  bytes = 0;
  /** The number of records whose siblings are still to be joined. */
  unjoined = 0;
  counts = new RecordCounts();
  /** Null if no record expires. */
  expiries: ExpiryTimes | null = null;
  readonly #expectedRecords: number;

  /** `expectedRecords` is the likely size of a tree that is about to be built. */
  constructor(depth: number, expectedRecords = 0) {
    this.depth = depth;
    this.#expectedRecords = expectedRecords;
  }

  /** The memory of the counts and the expiry times, which is also about their size on disk. */
  get countBytes(): number {
    return this.counts.memoryBytes + (this.expiries?.memoryBytes ?? 0);
  }

  /** The memory of one rank's digests, which is also their size on disk. */
  get rankBytes(): number {
    return 4 * LANES * (1 + nodesAt(this.depth));
  }

  apply(rank: number, { hash, namespace, difference, before, after }: TreeChange): void {
    const digests = this.#digestsOf(rank);
    addTo(digests, 0, difference);
    addTo(digests, LANES * (1 + (hash >>> (HASH_BITS - bitsAt(this.depth)))), difference);
    this.unjoined += Number(after.isUnjoined) - Number(before.isUnjoined);
    // Skip the counts if the overwrite leaves them unchanged, because touching them misses the CPU cache.
    if (before.bytes === after.bytes && before.untilMs === after.untilMs) return;
    this.records += Math.sign(after.bytes) - Math.sign(before.bytes);
    this.bytes += after.bytes - before.bytes;
    // Adding comes first, so that an overwrite does not remove a row only to insert it again.
    if (after.bytes > 0) this.counts.add(namespace, after.untilMs, 1, after.bytes);
    if (before.bytes > 0) this.counts.add(namespace, before.untilMs, -1, before.bytes);
    if (after.untilMs > 0 && after.untilMs < Infinity) this.#noteExpiry(hash, after.untilMs);
    else if (this.counts.transient === 0) this.expiries = null;
  }

  /** The total digest of `ranks` for node `index` of a level, which must not be below the leaves. */
  nodeDigest(ranks: readonly number[], level = 0, index = 0): TreeDigest {
    const digest = newDigest();
    const leaves = nodesAt(this.depth) / nodesAt(level);
    const [first, count] = level === 0 ? [0, 1] : [1 + index * leaves, leaves];
    for (const rank of ranks) {
      const digests = this.digests[rank];
      if (digests !== undefined)
        for (let at = first; at < first + count; at++) addTo(digest, 0, digests, LANES * at);
    }
    return digest;
  }

  /** Whether both trees describe the same records, whatever their depths. */
  equals(other: SlotTree): boolean {
    for (let rank = Math.max(this.digests.length, other.digests.length) - 1; rank >= 0; rank--)
      if (!sameDigest(this.digests[rank] ?? ZERO_DIGEST, other.digests[rank] ?? ZERO_DIGEST)) return false;
    return (
      this.records === other.records &&
      this.bytes === other.bytes &&
      this.counts.namespaces().every((id) => this.counts.recordsOf(id) === other.counts.recordsOf(id))
    );
  }

  /** Returns a tree of the same records with at most `depth`. This tree must not be used afterward. */
  foldedTo(depth: number): SlotTree {
    if (depth >= this.depth) return this;
    const folded = new SlotTree(depth);
    folded.records = this.records;
    folded.bytes = this.bytes;
    folded.unjoined = this.unjoined;
    folded.counts = this.counts;
    folded.expiries = this.expiries;
    for (const [rank, digests] of this.digests.entries()) {
      if (digests === undefined) continue;
      const coarse = folded.#digestsOf(rank);
      addTo(coarse, 0, digests);
      for (let leaf = 0; leaf < nodesAt(depth); leaf++)
        addTo(coarse, LANES * (1 + leaf), this.nodeDigest([rank], depth, leaf));
    }
    return folded;
  }

  write(out: ByteWriter, ranks: Pick<Ranks, "labelOf">): void {
    out.u8(LAYOUT_2);
    out.u8(this.depth);
    out.u64(this.records);
    out.u64(this.bytes);
    out.u32(Math.max(0, this.unjoined));
    this.counts.write(out);
    out.u8(Number(this.expiries !== null));
    this.expiries?.write(out);
    for (const [rank, digests] of this.digests.entries()) {
      if (digests === undefined) continue;
      out.u32(ranks.labelOf(rank));
      // The digests may take a megabyte, so copy them raw. All supported platforms are little-endian.
      out.bytes(new Uint8Array(digests.buffer, digests.byteOffset, digests.byteLength));
    }
  }

  /** Decodes a snapshot. Null if it is malformed or has a rank that the topology does not have. */
  static read(from: ByteReader, ranks: Ranks): SlotTree | null {
    const first = from.u8();
    const tree = new SlotTree(first === LAYOUT_2 ? from.u8() : first);
    if (tree.depth < DEPTH_MIN || tree.depth > DEPTH_MAX) return null;
    tree.records = from.u64();
    tree.bytes = from.u64();
    tree.unjoined = from.u32();
    if (first === LAYOUT_2) {
      tree.counts = RecordCounts.read(from);
      if (from.u8() === 1) tree.expiries = ExpiryTimes.read(from);
    } else {
      tree.counts = RecordCounts.readLayout1(from);
      tree.expiries = ExpiryTimes.notBefore(tree.counts.earliestExpiryMs);
    }
    while (from.left > 0) {
      const rank = ranks.ofLabel(from.u32());
      const stored = new Int32Array(tree.rankBytes / 4);
      new Uint8Array(stored.buffer).set(from.bytes(tree.rankBytes));
      if (rank < 0) return null;
      // Two extra ranks become one when their namespaces end up in the same regions.
      const known = tree.digests[rank];
      if (known === undefined) tree.digests[rank] = stored;
      else for (let at = 0; at < stored.length; at += LANES) addTo(known, at, stored, at);
    }
    return from.complete ? tree : null;
  }

  #digestsOf(rank: number): TreeDigest {
    return (this.digests[rank] ??= new Int32Array(this.rankBytes / 4));
  }

  #noteExpiry(hash: number, untilMs: number): void {
    this.expiries ??= new ExpiryTimes();
    this.expiries.fit(Math.max(this.records, this.#expectedRecords));
    this.expiries.note(hash, untilMs);
  }
}
