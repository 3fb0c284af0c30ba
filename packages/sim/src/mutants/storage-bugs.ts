/** Planted bugs in the journal, in crash recovery and in reads from the disk. */
import { type Mutant, SAFETY, patch } from "./mutant.ts";

export const STORAGE_BUGS: readonly Mutant[] = [
  {
    name: "ack before fsync",
    description: "the journal acknowledges unsynced bytes, which a power cut then destroys",
    patches: [patch("storage/journal/journal.ts", "this.#log.sync();", "this.onBytesSynced();")],
    checkers: SAFETY,
    configSeed: 6802,
  },
  {
    name: "failed fsync retried",
    description: "a failed fsync is retried and succeeds, although the dirty pages were discarded",
    patches: [
      patch(
        "storage/journal/segment-log.ts",
        "if (this.#hasFailed)\n            return;",
        "if (this.#hasFailed) return;\n        if (error !== null && tag === SYNC) return this.#files.datasync(this.#file, this, SYNC);",
      ),
    ],
    checkers: SAFETY,
    configSeed: 667,
  },
  {
    name: "segment directory entry not synced",
    description: "a new segment is used before its directory entry is durable",
    patches: [
      patch(
        "storage/journal/segment-log.ts",
        "return this.#files.syncDirectory(this, CREATED_SYNC);",
        "return this.#handler.onSegmentReady();",
      ),
    ],
    checkers: [...SAFETY, "stops"],
    configSeed: 4,
  },
  {
    name: "journal tail checksum ignored",
    description:
      "crash recovery treats any bytes at the end of the journal as a commit group, and readers treat any record as valid",
    patches: [
      patch("algorithms/version/record.ts", " && hasValidCrc(bytes)", ""),
      patch(
        "storage/journal/commit-group-codec.ts",
        "if (crc32c(bytes, at + CHECKSUMMED_FROM, at + length, seed) !== crc)",
        "if (crc === 0xffff_ffff_f)",
      ),
    ],
    checkers: [...SAFETY, "invented", "stops", "assertion"],
    configSeed: 31,
  },
  {
    name: "tail is not replayed",
    description: "writes that exist only in the journal are lost at startup",
    patches: [patch("storage/journal/recovery.ts", "this.#page.add(key, value);", "")],
    checkers: SAFETY,
    configSeed: 1,
  },
  {
    name: "segment deleted before the flush",
    description: "the journal deletes writes that the engine has not flushed",
    patches: [
      patch(
        "storage/journal/journaled-storage-flusher.ts",
        "return this.#engine.flush(this, FLUSH);",
        "return this.onEngine(FLUSH, null);",
      ),
      // Also disable the check at startup, or the member would notice the loss and recover.
      patch("storage/journal/recovery.ts", "markedThrough < flushedThrough", "false"),
    ],
    checkers: SAFETY,
    configSeed: 17,
  },
  {
    name: "read overtakes the engine",
    description:
      "a write is acknowledged once it is in the journal, but a read still returns the engine's older record",
    patches: [
      patch(
        "storage/journal/engine-feed.ts",
        "this.#held = [];",
        "this.#held = []; for (const group of groups) group.buckets.length = 0;",
      ),
    ],
    checkers: SAFETY,
    configSeed: 19,
  },
  {
    name: "read misses a buffered commit group",
    description: "a write waits in memory for its batch, and a read of its key goes to the engine",
    patches: [patch("storage/journal/engine-feed.ts", "[bucket] = group.sequence;", "[bucket] = 0;")],
    checkers: SAFETY,
    configSeed: 19,
  },
  {
    name: "stored key not remembered",
    description: "an existing key is treated as new, and written without reading its record",
    patches: [patch("storage/journal/journaled-storage.ts", "this.#stored?.add(key);", "")],
    checkers: SAFETY,
    configSeed: 11,
  },
  {
    name: "corrupt record treated as missing",
    description: "an unreadable record is treated as missing",
    patches: [
      patch(
        "storage/records/record-store.ts",
        "entry.corruption = isCorrupt ? ++this.corruptRecords : 0;",
        "entry.corruption = 0;",
      ),
    ],
    checkers: SAFETY,
    configSeed: 8,
  },
  {
    name: "corrupt record fetched from one replica",
    description:
      "a corrupt record is replaced by the first reply, so this replica loses versions that only the others hold",
    patches: [
      patch(
        "coordinator/read/corrupt-record-repair.ts",
        "this.#valid.size + this.#corrupt.size < this.#others.length",
        "this.#valid.size < 1",
      ),
    ],
    checkers: ["disks", ...SAFETY],
    configSeed: 118,
  },
  {
    name: "clock ceiling lost on restart",
    description: "a restarted member ignores the timestamps that it issued before the restart",
    patches: [patch("member/boot.ts", "decodeDirectoryState(stored)", "NEW_DIRECTORY_STATE")],
    checkers: ["stops", ...SAFETY],
    configSeed: 3,
  },
];
