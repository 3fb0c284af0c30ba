/**
 * The effect of replacing one record on the digests and counts of its slot. The same value updates the tree
 * in memory and, once encoded, is an entry of the log from which a start restores that tree
 * (`tree-store.ts`). Layout of an entry:
 *
 *     slot u16, key hash u16, namespace u16, difference of the digests (4 × u32)
 *     for the old and then the new record: its kind u8 (0 absent, 1 deleted, 2 lasting, 3 expiring; plus 4
 *     if it needs a join), unless absent its bytes u32, if expiring the time of its last expiry in ms u64
 */
import type { ByteReader } from "../../base/byte-reader.ts";
import type { ByteWriter } from "../../base/byte-writer.ts";
import type { Bytes } from "../../base/bytes.ts";
import { digestWords, hash32 } from "../../base/hash.ts";
import { needsJoin } from "../../algorithms/merge/join.ts";
import { LANES, type TreeDigest, addTo, newDigest, takeFrom } from "./tree-digests.ts";
import type { NamespaceId } from "../../model/namespace.ts";
import { hashOfRecordKey, namespaceOfRecordKey, slotOfRecordKey } from "../../storage/keyspace.ts";
import { lastExpiryMs } from "../../algorithms/version/record.ts";
import { metadataLength, recordLength } from "../../algorithms/version/record-layout.ts";

const ABSENT = 0;
const DELETED = 1;
const LASTING = 2;
const EXPIRING = 3;
const NEEDS_JOIN = 4;

/** A record's contribution to the counts of its slot. */
class RecordStats {
  /** Size of the record and its storage key; 0 if there is no record. */
  bytes = 0;
  /** When the record's last value expires: 0 if it has none, `Infinity` for never. */
  untilMs = 0;
  /** Whether the record has siblings in a `merge` namespace, and a value among them. */
  isUnjoined = false;

  set(storageKey: Bytes, record: Bytes | null): void {
    this.bytes = record === null ? 0 : storageKey.length + recordLength(record);
    this.untilMs = record === null ? 0 : lastExpiryMs(record);
    this.isUnjoined = this.untilMs > 0 && needsJoin(record);
  }

  write(out: ByteWriter): void {
    const { bytes, untilMs } = this;
    const kind = bytes === 0 ? ABSENT : untilMs === 0 ? DELETED : untilMs === Infinity ? LASTING : EXPIRING;
    out.u8(kind | (this.isUnjoined ? NEEDS_JOIN : 0));
    if (kind !== ABSENT) out.u32(bytes);
    if (kind === EXPIRING) out.u64(untilMs);
  }

  read(from: ByteReader): void {
    const flags = from.u8();
    const kind = flags & ~NEEDS_JOIN;
    this.isUnjoined = kind !== flags;
    this.bytes = kind === ABSENT ? 0 : from.u32();
    this.untilMs = kind === EXPIRING ? from.u64() : kind === LASTING ? Infinity : 0;
  }
}

/** Instances are reused, because every write needs one. */
export class TreeChange {
  slot = 0;
  hash = 0;
  namespace: NamespaceId = 0;
  /** The new record's digest minus the old one's. */
  readonly difference = newDigest();
  readonly before = new RecordStats();
  readonly after = new RecordStats();
  readonly #digest = newDigest();

  /** Describes the replacement of `before` by `after`. Each is a whole record, metadata, or null for none. */
  set(seed: number, storageKey: Bytes, before: Bytes | null, after: Bytes | null): this {
    this.slot = slotOfRecordKey(storageKey);
    this.hash = hashOfRecordKey(storageKey);
    this.namespace = namespaceOfRecordKey(storageKey);
    this.before.set(storageKey, before);
    this.after.set(storageKey, after);
    for (let lane = 0; lane < LANES; lane++) this.difference[lane] = 0;
    if (before !== null) takeFrom(this.difference, 0, digestOf(seed, storageKey, before, this.#digest));
    if (after !== null) addTo(this.difference, 0, digestOf(seed, storageKey, after, this.#digest));
    return this;
  }

  write(out: ByteWriter): void {
    out.u16(this.slot);
    out.u16(this.hash);
    out.u16(this.namespace);
    for (let lane = 0; lane < LANES; lane++) out.u32((this.difference[lane] ?? 0) >>> 0);
    this.before.write(out);
    this.after.write(out);
  }

  /** Reads the rest of an entry whose slot the caller has read. */
  read(slot: number, from: ByteReader): this {
    this.slot = slot;
    this.hash = from.u16();
    this.namespace = from.u16();
    for (let lane = 0; lane < LANES; lane++) this.difference[lane] = from.u32();
    this.before.read(from);
    this.after.read(from);
    return this;
  }
}

/**
 * Digests a record's metadata into `out`, seeded with the hash of its storage key. The metadata names every
 * dot and has a CRC of the whole record, so equal metadata means equal records. A record can thus be
 * subtracted from a digest without reading its value from disk.
 */
export function digestOf(seed: number, storageKey: Bytes, record: Bytes, out: TreeDigest): TreeDigest {
  digestWords(record, metadataLength(record), hash32(storageKey, 0, storageKey.length, seed), out);
  return out;
}
