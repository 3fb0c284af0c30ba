/**
 * The references for one target that are only on disk, because its window in memory was full or the member
 * has restarted. They are read back in key order as the window empties, so the disk alone limits how much a
 * target may miss (design/repair.md#hinted-handoff).
 *
 * A *pass* reads all rows of the target once. A reference that is spilled meanwhile may lie behind the read
 * position, so it is left to the next pass. Counts are estimates: without a read, the spill of a key that has
 * a row already looks like a new one.
 */
import { assert } from "../../base/assert.ts";
import { type Bytes, EMPTY_BYTES } from "../../base/bytes.ts";
import type { MemberId } from "../../model/member.ts";
import type { Row, Storage, StorageHandler } from "../../ports/storage.ts";
import { type KeySpace, hintKey, hintSpace, successorOf } from "../../storage/keyspace.ts";
import { readU32 } from "../../algorithms/version/record-layout.ts";
import { decode, encode, fields, u64 } from "../../wire/codec.ts";

export const backlogSummary = fields<BacklogSize>({ keys: u64, bytes: u64, sinceMs: u64 });

export type ReferenceKind = "reference" | "region";

export interface BacklogSize {
  keys: number;
  /** Size of the rows on disk, including their keys. */
  bytes: number;
  /** Time of the oldest write, in ms since 1970; Infinity if there is none. */
  sinceMs: number;
}

const PAGE_BYTES = 1024 * 1024;

export const STORED: StorageHandler = {
  onStored: (_tag, error) =>
    assert(error === null, "a failed append stops the member before its callback runs"),
  onRows: () => undefined,
};

export class SpilledReferences {
  readonly #storage: Storage;
  /** The target's rows. `from` is the key of their *summary*, which has their number and age for restarts. */
  readonly #space: KeySpace;
  /** The unread references of the running pass, and those of the next one. Null if there is no such pass. */
  #pass: (BacklogSize & { from: Bytes }) | null = null;
  #next: BacklogSize | null = null;
  #hasSummary = false;

  constructor(storage: Storage, kind: ReferenceKind, target: MemberId) {
    this.#storage = storage;
    this.#space = {
      from: hintKey(kind, target, EMPTY_BYTES),
      to: hintKey(kind, target, Uint8Array.of(0xff)),
    };
  }

  get isEmpty(): boolean {
    return this.#pass === null && this.#next === null;
  }

  get isPassing(): boolean {
    return this.#pass !== null;
  }

  /** The references of both passes. At least one key is counted until the last pass has ended. */
  get backlogSize(): BacklogSize {
    const parts = [this.#pass, this.#next].filter((part) => part !== null);
    return parts.reduce(
      (sum, part) => added(sum, { ...part, keys: Math.max(1, part.keys) }),
      emptyBacklogSize(),
    );
  }

  /** Counts references whose rows have been appended and are not in the window. */
  add(backlogSize: BacklogSize): void {
    this.#next = added(this.#next ?? emptyBacklogSize(), backlogSize);
  }

  /** Notes at startup that the target has rows. `summary` is null if they were too few to have one. */
  restore(summary: Bytes | null): void {
    this.#hasSummary = summary !== null;
    this.add(decode(backlogSummary, summary ?? EMPTY_BYTES) ?? emptyBacklogSize());
  }

  /** Stores the total of these references and those in the window, or deletes it if there are none. */
  summarize(window: BacklogSize, handler = STORED): void {
    const { keys, bytes, sinceMs } = added(this.backlogSize, window);
    if (keys === 0 && !this.#hasSummary) return;
    const row = encode(backlogSummary, {
      keys: Math.floor(keys),
      bytes: Math.floor(bytes),
      sinceMs: Math.floor(Math.min(sinceMs, Number.MAX_SAFE_INTEGER)),
    });
    this.#hasSummary = keys > 0;
    this.#storage.append(this.#space.from, keys > 0 ? row : null, "os", handler, 0);
  }

  /**
   * Reads the next rows, beginning a pass if none is running. `onRow` returns whether the row was new to the
   * window, and gets the time of the oldest write that the row may stand for. `ended` gets false if the read
   * failed, which ends the pass.
   */
  read(
    rows: number,
    window: BacklogSize,
    onRow: (row: Row, sinceMs: number) => boolean,
    ended: (isRead: boolean) => void,
  ): void {
    const pass = this.#pass;
    if (pass === null) {
      this.#pass = { ...(this.#next ?? emptyBacklogSize()), from: successorOf(this.#space.from) };
      this.#next = null;
      // A read sees only completed appends. After this one, all that the pass counts have completed.
      this.summarize(window, { ...STORED, onStored: () => this.read(rows, window, onRow, ended) });
      return;
    }
    const onRows: StorageHandler["onRows"] = (_tag, error, keys, values, more) => {
      if (this.#pass !== pass) return;
      const last = keys.at(-1);
      for (const [i, key] of keys.entries()) {
        const value = values[i] ?? EMPTY_BYTES;
        if (!onRow({ key, value }, pass.sinceMs)) continue;
        pass.keys = Math.max(0, pass.keys - 1);
        pass.bytes = Math.max(0, pass.bytes - key.length - value.length);
      }
      if (more && last !== undefined) pass.from = successorOf(last);
      else this.#pass = null;
      ended(error === null);
    };
    this.#storage.range(pass.from, this.#space.to, rows, PAGE_BYTES, { ...STORED, onRows }, 0);
  }

  /** Deletes all rows of the target, including those in its window. */
  clear(): void {
    this.#pass = null;
    this.#next = null;
    this.#hasSummary = false;
    this.#storage.deleteRange(this.#space.from, this.#space.to, STORED, 0);
  }
}

function emptyBacklogSize(): BacklogSize {
  return { keys: 0, bytes: 0, sinceMs: Infinity };
}

export function added(a: BacklogSize, b: BacklogSize): BacklogSize {
  return { keys: a.keys + b.keys, bytes: a.bytes + b.bytes, sinceMs: Math.min(a.sinceMs, b.sinceMs) };
}

/**
 * Finds the targets that have references on disk, with one short read for each. `onTarget` gets a target's
 * summary, or null. `ended` gets false if a read failed.
 */
export function findTargets(
  storage: Storage,
  kind: ReferenceKind,
  onTarget: (target: MemberId, summary: Bytes | null) => void,
  ended: (isWhole: boolean) => void,
): void {
  const { from, to } = hintSpace(kind);
  const onRows: StorageHandler["onRows"] = (_tag, error, [key], [value = null]) => {
    if (key === undefined) return ended(error === null);
    const target = readU32(key, 1);
    onTarget(target, key.length === hintKey(kind, target, EMPTY_BYTES).length ? value : null);
    storage.range(hintKey(kind, target, Uint8Array.of(0xff)), to, 1, 1, handler, 0);
  };
  const handler = { ...STORED, onRows };
  storage.range(from, to, 1, 1, handler, 0);
}
