/**
 * Passes commit groups to the storage engine, many in one batch, because each batch costs a hand-over to
 * another thread and a write to the engine's own log, however few rows it has. Commit groups stay in memory
 * until a batch is full or a range read or flush needs them. Point reads find them here. No other work waits
 * for the engine to get them, so there is no timer.
 *
 * The engine gets only the last write of each key in a batch. That usually spares it the accepted value of a
 * conditional write, which the commit removes a moment later.
 */
import { assert } from "../../base/assert.ts";
import { keyHash } from "../../base/byte-map.ts";
import { type Bytes, EMPTY_BYTES, bytesEqual, compareBytes } from "../../base/bytes.ts";
import type { MemberId } from "../../model/member.ts";
import type { Engine, EngineError, EngineHandler } from "../../ports/engine.ts";
import { appliedKey, encodeMark } from "./engine-marks.ts";
import type { CommitGroup } from "./commit-group.ts";
import type { JournalLimits } from "./journal.ts";

export interface FeedHost {
  readonly hasFailed: boolean;
  onApplied(groups: readonly CommitGroup[]): void;
  onEngineFailed(operation: string, error: EngineError): void;
}

/** Unapplied writes are tracked in this many hash buckets, each a chain from the newest to the oldest. */
const BUCKETS = 8_192;
/** A batch is sent at this many commit groups, which bounds the objects that the journal keeps for reuse. */
const BATCH_GROUPS_MAX = 128;
/**
 * A row counts as at most this size toward `engineBatchBytes`, which bounds the event loop's work for a
 * batch. That work does not grow with a value, so large ones may wait until they fill `LAG_SHARE` of the lag
 * limit.
 */
const ROW_BYTES_MAX = 4_096;
const LAG_SHARE = 1 / 8;

type FeedLimits = Pick<JournalLimits, "engineBatchBytes" | "engineLagBytesMax">;

interface Batch {
  readonly groups: readonly CommitGroup[];
  /** Number of this batch's engine calls still in flight. */
  calls: number;
}

export class EngineFeed implements EngineHandler {
  readonly #engine: Engine;
  readonly #host: FeedHost;
  readonly #member: MemberId;
  readonly #limits: FeedLimits;
  /** For each hash bucket, the sequence of the last commit group that wrote one of its keys. */
  readonly #lastWrites = new Float64Array(BUCKETS);
  /** The unapplied commit groups by their sequence, and the unapplied range removals in order. */
  readonly #written = new Map<number, CommitGroup>();
  readonly #removals: { readonly sequence: number; readonly from: Bytes; readonly to: Bytes }[] = [];
  #held: CommitGroup[] = [];
  #heldBytes = 0;
  /** The part of `#heldBytes` that lies beyond `ROW_BYTES_MAX` of its value. */
  #uncountedBytes = 0;
  /** Batches in flight, by the tag of their engine calls. */
  readonly #sent = new Map<number, Batch>();
  #nextTag = 0;

  constructor(engine: Engine, host: FeedHost, member: MemberId, limits: FeedLimits) {
    this.#engine = engine;
    this.#host = host;
    this.#member = member;
    this.#limits = limits;
  }

  /** Number of commit groups sent to the engine but not applied yet. */
  get lag(): number {
    return this.unapplied.length - this.#held.length;
  }

  /** Commit groups that the engine has not applied, the oldest first. */
  get unapplied(): readonly CommitGroup[] {
    return [...this.#sent.values()].flatMap(({ groups }) => groups).concat(this.#held);
  }

  /** Sequence of the first commit group in the oldest batch in flight; 0 if no batch is in flight. */
  get oldestSent(): number {
    const [batch] = this.#sent.values();
    return batch?.groups[0]?.sequence ?? 0;
  }

  /** The unapplied value of `key`: null if it was removed, and undefined if it has no unapplied write. */
  unappliedValueOf(key: Bytes): Bytes | null | undefined {
    let removedIn = 0;
    for (const { sequence, from, to } of this.#removals)
      if (compareBytes(from, key) <= 0 && compareBytes(key, to) < 0) removedIn = sequence;
    const bucket = keyHash(key) % BUCKETS;
    let group = this.#written.get(this.#lastWrites[bucket] ?? 0);
    while (group !== undefined && group.sequence > removedIn) {
      let previous = 0;
      for (let i = group.count - 1; i >= 0; i--) {
        if (group.buckets[i] !== bucket) continue;
        if (bytesEqual(group.keys[i] ?? EMPTY_BYTES, key)) return group.values[i];
        previous = group.previous[i] ?? 0;
      }
      group = this.#written.get(previous);
    }
    return removedIn > 0 ? null : undefined;
  }

  /** Queues the next non-empty commit group for the engine, and sends the batch if it is full. */
  add(group: CommitGroup): void {
    if (group.ranges.length > 0) return this.#sendRemoval(group);
    for (const key of group.keys) {
      const bucket = keyHash(key) % BUCKETS;
      group.buckets.push(bucket);
      group.previous.push(this.#lastWrites[bucket] ?? 0);
      this.#lastWrites[bucket] = group.sequence;
    }
    this.#written.set(group.sequence, group);
    this.#held.push(group);
    this.#heldBytes += group.bytes;
    for (const value of group.values)
      this.#uncountedBytes += Math.max(0, (value?.length ?? 0) - ROW_BYTES_MAX);
    const { engineBatchBytes, engineLagBytesMax } = this.#limits;
    if (
      this.#heldBytes - this.#uncountedBytes >= engineBatchBytes ||
      this.#heldBytes >= Math.max(engineBatchBytes, LAG_SHARE * engineLagBytesMax) ||
      this.#held.length >= BATCH_GROUPS_MAX
    )
      this.send();
  }

  /** Sends the queued commit groups as one batch, unless all of them are later than `through`. */
  send(through = Infinity): void {
    const groups = this.#held;
    if (groups[0] === undefined || groups[0].sequence > through) return;
    this.#held = [];
    this.#heldBytes = 0;
    this.#uncountedBytes = 0;
    const { keys, values } = lastWritesOf(groups);
    keys.push(appliedKey());
    values.push(encodeMark(this.#member, groups.at(-1)?.sequence ?? 0));
    this.#engine.write(keys, values, this, this.#tagFor({ groups, calls: 1 }));
  }

  onEngine(tag: number, error: EngineError | null): void {
    if (this.#host.hasFailed) return;
    if (error !== null) return this.#host.onEngineFailed("write", error);
    const batch = this.#sent.get(tag);
    assert(batch !== undefined, "the engine must complete each call only once");
    if (--batch.calls > 0) return;
    this.#sent.delete(tag);
    for (const { sequence } of batch.groups) if (!this.#written.delete(sequence)) this.#removals.shift();
    this.#host.onApplied(batch.groups);
  }

  onRows(): void {
    // The feed only writes, so the engine never returns rows.
  }

  /**
   * Sends a range removal, which takes two engine calls. The applied mark goes first, so that after a crash a
   * half-applied removal counts as ahead of a journal that lost it (design/storage.md#replay).
   */
  #sendRemoval(group: CommitGroup): void {
    const [from] = group.keys;
    const [to = null] = group.values;
    assert(
      group.count === 1 && from !== undefined && to !== null,
      "a range delete must be alone in its commit group",
    );
    this.send();
    this.#removals.push({ sequence: group.sequence, from, to });
    const tag = this.#tagFor({ groups: [group], calls: 2 });
    this.#engine.write([appliedKey()], [encodeMark(this.#member, group.sequence)], this, tag);
    this.#engine.deleteRange(from, to, this, tag);
  }

  #tagFor(batch: Batch): number {
    this.#sent.set(this.#nextTag, batch);
    return this.#nextTag++;
  }
}

/** The rows of `groups`, in which a write replaces the previous one of its hash bucket if it has that key. */
function lastWritesOf(groups: readonly CommitGroup[]): { keys: Bytes[]; values: (Bytes | null)[] } {
  const keys: Bytes[] = [];
  const values: (Bytes | null)[] = [];
  const latestRows = new Map<number, number>();
  for (const group of groups)
    for (let i = 0; i < group.count; i++) {
      const key = group.keys[i] ?? EMPTY_BYTES;
      const bucket = group.buckets[i] ?? 0;
      let row = latestRows.get(bucket);
      if (row === undefined || !bytesEqual(keys[row] ?? EMPTY_BYTES, key))
        latestRows.set(bucket, (row = keys.push(key) - 1));
      values[row] = group.values[i] ?? null;
    }
  return { keys, values };
}
