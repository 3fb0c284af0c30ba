/**
 * Keeps the hash trees on disk, so that startup reads no records, regardless of how the member stopped
 * (design/repair.md#merkle-trees). It is a write-ahead log with checkpoints, in three kinds of rows, each of
 * which ends with a CRC-32C:
 *
 * - A *log row* has the changes (`TreeChange`) of the records in one commit group, and is part of that commit
 *   group. A crash thus keeps a record and its change, or neither.
 * - A *snapshot* has the tree of one slot. An entry in the log row of the same commit group says that the
 *   slot's earlier changes are included. A snapshot without a tree says that the slot's content is unknown.
 * - The *marker* says how the digests were computed, and whether a slot without a snapshot is empty or has
 *   not been read yet.
 *
 * When the log has grown as large as the snapshots of the slots that it changes, a checkpoint rewrites these
 * snapshots and deletes the log before it. So checkpoints at most double what the log writes, and a start
 * reads about twice the trees' size.
 */
import { assert } from "../../base/assert.ts";
import { ByteReader } from "../../base/byte-reader.ts";
import { ByteWriter } from "../../base/byte-writer.ts";
import { type Bytes, bytesEqual } from "../../base/bytes.ts";
import { crc32c } from "../../base/crc32c.ts";
import { Timer } from "../../base/timer-wheel.ts";
import { utf8Encode } from "../../base/utf8.ts";
import type { Limits } from "../../model/limits.ts";
import type { MemberId } from "../../model/member.ts";
import { Pacer, type PacerDeps, cleanupPeriodMs, phaseOf } from "../../control/pacer.ts";
import { DEPTH_MIN } from "./tree-digests.ts";
import type { Row, Storage, StorageHandler, Trailer } from "../../ports/storage.ts";
import { SLOTS } from "../../algorithms/ring/slot.ts";
import { parseTreeKey, treeLogKey, treeSnapshotKey, treeSpace } from "../../storage/keyspace.ts";
import type { RecordStore } from "../../storage/records/record-store.ts";
import { readU32 } from "../../algorithms/version/record-layout.ts";
import { SlotTree } from "./slot-tree.ts";
import type { SlotTrees } from "./slot-trees.ts";
import { TreeChange } from "./tree-change.ts";

export interface TreeStoreDeps extends PacerDeps {
  readonly self: MemberId;
  readonly storage: Storage;
  readonly limits: Limits;
  readonly store: () => RecordStore;
}

/** Change this with the layout of the log or the computation of digests, so that stored trees are rebuilt. */
const FORMAT = 6;
/** Set in the slot number of a log entry that stands for a snapshot and has no further fields. */
const SNAPSHOT = 0x8000;
const CRC_BYTES = 4;
/** Overhead of writing or reading a row, in bytes. Idle members write a log row for every change. */
const ROW_BYTES = 96;
/** A checkpoint writes this much at a time. */
const STEP_BYTES = 32 * 1024;
/** A checkpoint takes this share of the time that its log took to grow, so the log grows little. */
const CHECKPOINT_SHARE = 1 / 8;
/** The highest rate of a checkpoint. It applies just after a start, when the age of the log is unknown. */
const BYTES_PER_MS_MAX = 25_000;

const STORED: StorageHandler = {
  onStored: (_tag, error) =>
    assert(error === null, "a failed append stops the member before its callback runs"),
  onRows: () => undefined,
};

export class TreeStore extends Timer implements Trailer {
  readonly #deps: TreeStoreDeps;
  readonly #trees: SlotTrees;
  /** Per slot: the range removals in flight, during which its tree may differ from the disk. */
  readonly removals = new Uint8Array(SLOTS);
  /** The entries of the next log row, and its sequence number. */
  #entries = new ByteWriter();
  #sequence = 0;
  /** Per slot: 1 if a snapshot or a log entry may exist. */
  readonly #isStored = new Uint8Array(SLOTS);
  /** Per slot: 1 if it has log entries since the last checkpoint began. */
  readonly #changed = new Uint8Array(SLOTS);
  /** The cost of the snapshots of the changed slots, and the cost of their log entries. */
  #changedBytes = 0;
  #logBytes = 0;
  readonly #pacer: Pacer;
  /** When the last checkpoint began, or this member started. */
  #logSinceMs: number;
  #isCheckpointing = false;
  /** The stored marker without its CRC; null if there is none. */
  #marker: Bytes | null = null;
  /** True once every slot has been read, so that a slot without a snapshot is empty. */
  #isComplete = false;

  constructor(deps: TreeStoreDeps, trees: SlotTrees) {
    super();
    this.#deps = deps;
    this.#trees = trees;
    this.#pacer = new Pacer(deps);
    this.#logSinceMs = deps.timers.nowMs();
    deps.storage.setTrailer(this);
  }

  /** Restores the trees from all rows of `treeSpace`, in key order. Unrestorable slots stay unknown. */
  load(rows: readonly Row[]): void {
    const snapshots = new Map<number, ByteReader | null>();
    const log: (Bytes | null)[] = [];
    for (const { key, value } of rows) {
      const parsed = parseTreeKey(key);
      const body = bodyOf(value);
      if (parsed.kind === "marker") this.#marker = body;
      else if (parsed.kind === "snapshot")
        snapshots.set(parsed.slot, body === null ? null : new ByteReader(body));
      else {
        log.push(log.length === 0 || parsed.sequence === this.#sequence ? body : null);
        this.#sequence = parsed.sequence + 1;
      }
    }
    const isMarker = (isComplete: boolean): boolean =>
      this.#marker !== null && bytesEqual(this.#marker, this.#markerOf(isComplete));
    this.#isComplete = isMarker(true);
    // A damaged or missing log row may have changed any slot.
    if (!(this.#isComplete || isMarker(false)) || !log.every((body) => body !== null)) {
      if (rows.length > 0) this.reset();
      return;
    }
    for (let slot = 0; slot < SLOTS; slot++) {
      const snapshot = snapshots.get(slot);
      const tree =
        snapshot === undefined || snapshot === null ? null : SlotTree.read(snapshot, this.#trees.ranks);
      if (snapshot !== undefined) this.#isStored[slot] = 1;
      if (tree !== null || (snapshot === undefined && this.#isComplete)) this.#trees.install(slot, tree);
    }
    this.#replay(log);
  }

  reset(): void {
    const { from, to } = treeSpace();
    this.#deps.storage.deleteRange(from, to, STORED, 0);
    this.#isStored.fill(0);
    this.#marker = null;
    this.#isComplete = false;
  }

  /** Brings the marker up to date. Call when the ranks may have changed, and when slots have been read. */
  mark(): void {
    this.#isComplete ||= this.#trees.unknown === 0;
    const marker = this.#markerOf(this.#isComplete);
    if (this.#marker !== null && bytesEqual(marker, this.#marker)) return;
    this.#marker = marker;
    const out = new ByteWriter();
    out.bytes(marker);
    this.#deps.storage.append(treeSpace().from, sealed(out), "os", STORED, 0);
  }

  /** Logs a record's change. Must directly follow its append, so that both are in one commit group. */
  log(change: TreeChange): void {
    if (this.#trees.ranks.of(change.namespace) < 0) return;
    change.write(this.#entries);
    this.#noteChanged(change.slot);
  }

  /** Writes a slot's snapshot. That of an unreliable tree makes the next start read the slot. */
  save(slot: number): void {
    const { storage, store } = this.#deps;
    const trees = this.#trees;
    const tree = trees.of(slot);
    const isReliable = trees.isComparable(slot) && trees.incomplete[slot] === 0 && this.removals[slot] === 0;
    const isEmpty = isReliable && tree.records === 0 && tree.depth === DEPTH_MIN;
    if (isEmpty && this.#isStored[slot] === 0) return;
    this.#isStored[slot] = 1;
    const out = new ByteWriter(ROW_BYTES + tree.countBytes + tree.rankBytes);
    if (isReliable) tree.write(out, trees.ranks);
    storage.append(treeSnapshotKey(slot), isEmpty ? null : sealed(out), "os", STORED, 0);
    this.#entries.u16(SNAPSHOT | slot);
    // The tree has only committed records, so appends in flight are logged again after this snapshot.
    if (isReliable && trees.pending[slot] !== 0)
      for (const { key, committed, latest } of store().appendingIn(slot))
        this.log(trees.describe(key, committed, latest));
  }

  takeRow(): Row | null {
    const { self, limits, timers } = this.#deps;
    if (this.#entries.length === 0) return null;
    const value = sealed(this.#entries);
    if (value.length > STEP_BYTES) this.#entries = new ByteWriter();
    else this.#entries.reset();
    this.#logBytes += ROW_BYTES + value.length;
    if (this.#logBytes >= Math.max(limits.treeLogBytes, this.#changedBytes) && !this.#isCheckpointing) {
      this.#isCheckpointing = true;
      // Replicas get the same writes, so they all reach this point together.
      timers.after(this, phaseOf(self) * this.#periodMs);
    }
    return { key: treeLogKey(this.#sequence++), value };
  }

  /** Begins a checkpoint. */
  override onTimer(nowMs: number): void {
    const slots = [...this.#changed.keys()].filter((slot) => this.#changed[slot] === 1);
    this.#pacer.spread(this.#changedBytes, this.#periodMs);
    this.#logSinceMs = nowMs;
    this.#changed.fill(0);
    this.#changedBytes = 0;
    this.#logBytes = 0;
    this.#saveAll(slots, this.#sequence);
  }

  get #periodMs(): number {
    const { timers, limits } = this.#deps;
    const ms = Math.min(cleanupPeriodMs(limits), CHECKPOINT_SHARE * (timers.nowMs() - this.#logSinceMs));
    return Math.max(1, ms, this.#changedBytes / BYTES_PER_MS_MAX);
  }

  /** Writes the snapshots of `slots` step by step, and then deletes the log rows before `sequence`. */
  #saveAll(slots: number[], sequence: number): void {
    this.#pacer.request(() => {
      for (let bytes = 0; bytes < STEP_BYTES && slots.length > 0;) {
        const slot = slots.pop() ?? 0;
        this.save(slot);
        bytes += this.#snapshotBytes(slot);
        this.#pacer.charge(this.#snapshotBytes(slot));
      }
      if (slots.length > 0) return this.#saveAll(slots, sequence);
      this.#pacer.finish();
      this.#isCheckpointing = false;
      this.#deps.storage.deleteRange(treeLogKey(0), treeLogKey(sequence), STORED, 0);
    });
  }

  /** Applies to each slot the entries that follow its last snapshot. */
  #replay(log: readonly Bytes[]): void {
    const snapshotsLeft = new Uint32Array(SLOTS);
    const count = (slot: number, more: number): void =>
      void (snapshotsLeft[slot] = (snapshotsLeft[slot] ?? 0) + more);
    readLog(log, (slot) => count(slot, 1), null);
    readLog(
      log,
      (slot) => count(slot, -1),
      (change) => {
        this.#noteChanged(change.slot);
        if (snapshotsLeft[change.slot] === 0) this.#trees.apply(change);
      },
    );
    for (const { length } of log) this.#logBytes += ROW_BYTES + length;
  }

  #noteChanged(slot: number): void {
    if (this.#changed[slot] === 1) return;
    this.#changed[slot] = 1;
    this.#isStored[slot] = 1;
    this.#changedBytes += this.#snapshotBytes(slot);
  }

  #snapshotBytes(slot: number): number {
    const { countBytes, rankBytes, digests } = this.#trees.of(slot);
    return 2 * ROW_BYTES + countBytes + rankBytes * Math.max(1, digests.length);
  }

  #markerOf(isComplete: boolean): Bytes {
    const { seed, ranks } = this.#trees;
    return utf8Encode(`${FORMAT} ${isComplete ? "complete" : "partial"} ${seed} ${ranks.signature}`);
  }
}

function readLog(
  log: readonly Bytes[],
  onSnapshot: (slot: number) => void,
  onChange: ((change: TreeChange) => void) | null,
): void {
  const change = new TreeChange();
  const reader = new ByteReader();
  for (const body of log) {
    reader.reset(body, 0, body.length);
    while (reader.left > 0) {
      const slot = reader.u16();
      if (slot >= SNAPSHOT) onSnapshot(slot - SNAPSHOT);
      else {
        change.read(slot, reader);
        onChange?.(change);
      }
    }
    assert(reader.complete, "a log row with a correct checksum is well-formed");
  }
}

function sealed(out: ByteWriter): Bytes {
  out.u32(crc32c(out.view(), 0, out.length));
  return out.copy();
}

/** A row without its CRC; null if the CRC is wrong. */
function bodyOf(row: Bytes): Bytes | null {
  const end = row.length - CRC_BYTES;
  return end >= 0 && readU32(row, end) === crc32c(row, 0, end) ? row.subarray(0, end) : null;
}
