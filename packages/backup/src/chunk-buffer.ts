/** Collects the changes for the next chunk, keeping one of the entries that replicas have for a write. */
import {
  ByteReader,
  ByteWriter,
  type Bytes,
  type JournalChange,
  bytesEqual,
  keyHash,
  readChange,
  readChanges,
  readU32,
  sameRecord,
  writeChange,
} from "@kvorum/core/for-backup";

/**
 * An entry is dropped if an equal one is kept whose time is at most `LATER_MS` later, which adds to the error
 * of a restore's instant, or at most `EARLIER_MS` earlier. A much later entry, such as a delivered hint, may
 * be the only one that a new snapshot's log includes.
 */
const LATER_MS = 100;
const EARLIER_MS = 2_000;
/** The offset of a record's checksum. */
const CRC_AT = 12;

class ChunkContents {
  readonly out = new ByteWriter(64 * 1024);
  /** The offset of the latest change, indexed by the hash of its key and record. */
  readonly offsets = new Map<number, number>();

  has(change: JournalChange, hash: number): boolean {
    const at = this.offsets.get(hash);
    if (at === undefined) return false;
    const kept = readChange(new ByteReader(this.out.view(), at));
    const isClose = kept.ms - change.ms <= LATER_MS && change.ms - kept.ms <= EARLIER_MS;
    return (
      isClose && bytesEqual(kept.storageKey, change.storageKey) && sameRecord(kept.record, change.record)
    );
  }
}

export class ChunkBuffer {
  #current = new ChunkContents();
  /** The previous chunk. It is stored first, so later duplicates of its entries can be dropped. */
  #previous = new ChunkContents();
  #highStamp = 0;
  #lowMs = 0;

  get bytes(): number {
    return this.#current.out.length;
  }

  add(changes: Bytes): void {
    const { out, offsets } = this.#current;
    for (const change of readChanges(changes)) {
      const { storageKey, record, stamp, ms } = change;
      const hash = keyHash(storageKey) ^ (readU32(record, CRC_AT) >>> 2);
      if (this.#current.has(change, hash) || this.#previous.has(change, hash)) continue;
      this.#lowMs = out.length === 0 ? ms : Math.min(this.#lowMs, ms);
      this.#highStamp = Math.max(this.#highStamp, stamp);
      offsets.set(hash, out.length);
      writeChange(out, change, storageKey, record);
    }
  }

  /** Ends the chunk. Its body is valid until the next call. */
  cut(): { readonly body: Bytes; readonly highStamp: number; readonly lowMs: number } {
    const chunk = { body: this.#current.out.view(), highStamp: this.#highStamp, lowMs: this.#lowMs };
    [this.#current, this.#previous] = [this.#previous, this.#current];
    this.#current.out.reset();
    this.#current.offsets.clear();
    this.#highStamp = 0;
    this.#lowMs = 0;
    return chunk;
  }
}
