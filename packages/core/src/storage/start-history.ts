/**
 * Records the latest starts of a data directory, so that a rollback is still detected after further restarts
 * (design/recovery.md#detecting-data-loss). By then the journal may have grown beyond the commit group that a peer remembers, so
 * comparing with its current end would prove nothing.
 *
 * Layout: session u64 and commit group u64 of each start, oldest first.
 */
import { ByteReader } from "../base/byte-reader.ts";
import { ByteWriter } from "../base/byte-writer.ts";
import type { Bytes } from "../base/bytes.ts";
import type { Storage, StorageHandler } from "../ports/storage.ts";
import { metadataKey } from "./keyspace.ts";

const STARTS_KEY = metadataKey("starts");
const STARTS_MAX = 64;

export interface Start {
  /** The random ID of the process. */
  readonly session: number;
  /** The last commit group that the directory held when the process started. */
  readonly commit: number;
}

/** Reads the row for `decodeStarts`. It may be absent. */
export function loadStarts(storage: Storage, handler: StorageHandler, tag: number): void {
  storage.get(STARTS_KEY, handler, tag);
}

/** Returns no starts if the row is absent or malformed. */
export function decodeStarts(row: Bytes | null): Start[] {
  if (row === null) return [];
  const reader = new ByteReader(row);
  const starts: Start[] = [];
  while (reader.left > 0 && !reader.failed) starts.push({ session: reader.u64(), commit: reader.u64() });
  return reader.complete ? starts : [];
}

/** Stores the latest of `starts`. The row becomes durable with the directory state, which must be saved next. */
export function saveStarts(storage: Storage, starts: readonly Start[]): void {
  const writer = new ByteWriter();
  for (const { session, commit } of starts.slice(-STARTS_MAX)) {
    writer.u64(session);
    writer.u64(commit);
  }
  storage.append(
    STARTS_KEY,
    writer.copy(),
    "fsync",
    { onStored: () => undefined, onRows: () => undefined },
    0,
  );
}

/**
 * The last commit group that the process `session` can have reported if the directory has lost nothing. It is Infinity for the
 * running process, which is the last of `starts`. An unlisted process must have ended before the first of them.
 */
export function lastCommitOf(starts: readonly Start[], session: number): number {
  return starts[starts.findLastIndex((start) => start.session === session) + 1]?.commit ?? Infinity;
}
