/** Archives that a test puts together object by object. Objects are in the stream `STREAM`, unless they name a region or slots. */
import { assert } from "../base/assert.ts";
import { ByteWriter } from "../base/byte-writer.ts";
import { type Bytes, EMPTY_BYTES, compareBytes } from "../base/bytes.ts";
import { encodeItems } from "../base/items.ts";
import { latin1Encode } from "../base/utf8.ts";
import { encode } from "../replication/calls/codec.ts";
import { type CoverageState, type FollowedNamespace, NEVER, NOTHING_COVERED } from "./changes/coverage.ts";
import { type JournalChange, writeChange } from "./changes/journal-call.ts";
import { writeEffects } from "../coordinator/cas/merge-write.ts";
import { overwriteEffects } from "../algorithms/merge/effects.ts";
import { bucketStart } from "../storage/keyspace.ts";
import { msOfHlc } from "../algorithms/version/hlc.ts";
import { STREAM, archiveOf, finish, momentAt } from "./archive.fixture.ts";
import type { BackupSnapshot, SnapshotPage, LogChunk, ChunkHeader, BackupStream } from "./archive.ts";
import { snapshotPages, chunkHeader, chunkName, partName, usersName } from "./archive.ts";
import { readCatalog } from "./catalog.ts";

export type Stored = readonly [name: string, head?: Bytes, body?: Bytes];
export const stampAt = (ms: number) => momentAt(ms).stamp;
/** Both clocks at `ms` after the epoch of stamps, for code that converts stamps to times. */
export const clocksAt = (ms: number) => ({ stamp: stampAt(ms), ms: msOfHlc(stampAt(ms)) });
export const rowOf = ({ storageKey: key, record: value }: JournalChange) => ({ key, value });
export const users = (ms: number, priorMs = 0): Stored => [
  usersName(STREAM, { ...momentAt(ms), prior: stampAt(priorMs) }),
];

export function namespace(more: Partial<FollowedNamespace> = {}): FollowedNamespace {
  const settings = { n: 3, allowsBatches: false, database: 0, isBound: false, absentMs: NEVER };
  return { id: 1, name: "default", policy: "siblings", ...settings, ...more };
}

/** The record with which a new actor creates a set at `ms` in a `merge` namespace. Without `members`, it deletes `before`. */
export function setWritten(ms: number, members: string, expiryMs = 0, before: Bytes | null = null): Bytes {
  const value = encodeItems(members.split(" ").map((member) => latin1Encode(member)));
  const after = members === "" ? null : ({ type: "set", value, expiryMs } as const);
  const write = { after, effects: overwriteEffects(after, false), isChange: true };
  const rules = { self: 1, nowMs: ms, actorFloor: 0, issue: () => stampAt(ms) };
  const written = writeEffects(before, null, write, rules, { actor: null });
  assert(written !== null, "the clock issues a timestamp");
  return Uint8Array.from(written.record);
}

export function logOf(changes: readonly JournalChange[]): Bytes {
  const out = new ByteWriter();
  for (const change of changes) writeChange(out, change, change.storageKey, change.record);
  return out.view();
}

/** A snapshot of one page, taken at `ms`. */
export function snapshot(
  ms: number,
  more: Partial<BackupStream & BackupSnapshot> = {},
  page: Partial<SnapshotPage> = {},
): Stored {
  const stamps = { beganStamp: stampAt(ms), logFrom: stampAt(ms), endedStamp: stampAt(ms), endedMs: ms };
  const part = { ...STREAM, shard: 0, startMs: ms, id: ms, part: 0, bytes: 0, loggedBytes: 0, ...stamps };
  const body = encode(snapshotPages, [
    { from: bucketStart(0, 0, 0), logFrom: stampAt(ms), rows: [], ...page },
  ]);
  return [partName({ ...STREAM, ...more }, { ...part, ...more }), EMPTY_BYTES, body];
}

export type ChunkFields = Partial<BackupStream & LogChunk & ChunkHeader & CoverageState>;

/** A chunk with which the log reaches `ms`. */
export function chunk(
  sequence: number,
  ms: number,
  more: ChunkFields = {},
  changes: JournalChange[] = [],
): Stored {
  const name = { ...STREAM, sequence, id: 1, parent: 1, priorStamp: 0, highStamp: stampAt(ms), lowMs: 1 };
  const coverage = { ...NOTHING_COVERED, lastChecked: momentAt(ms), namespaces: [namespace()], ...more };
  const gaps = [...coverage.gaps, { namespace: 0, fromMs: ms, toStamp: NEVER }];
  const rest = { loggedBytes: 0, beganMs: 0, regions: ["a", "b"], steps: [], usersStamp: 0, ...more };
  const header = encode(chunkHeader, { ...rest, coverage, gaps });
  return [chunkName({ ...STREAM, ...more }, { ...name, ...more }), header, logOf(changes)];
}

/** `reads` collects the index in `objects` of each body that is read. */
export function archiveWith(objects: readonly Stored[], shards = 1) {
  const [inner, reads] = [archiveOf([]), new Array<number>()];
  for (const name of finish(inner.list(""))) finish(inner.remove(name));
  for (const [name, header = EMPTY_BYTES, body = EMPTY_BYTES] of objects)
    finish(inner.put(name, header, body));
  const archive = { ...inner, shards };
  archive.body = (name) => {
    reads.push(objects.findIndex(([each]) => each === name));
    return inner.body(name);
  };
  return { archive, reads, catalog: finish(readCatalog(archive)) };
}

/** The page at `from` of a cluster that exports one row at a time. */
export function pageOf(stored: readonly JournalChange[], from: Bytes, ms = 5_000) {
  const rows = stored.map(rowOf).filter(({ key }) => compareBytes(key, from) >= 0);
  const next = rows.sort((a, b) => compareBytes(a.key, b.key))[1]?.key ?? EMPTY_BYTES;
  return { rows: rows.slice(0, 1), next, namespaces: [1], began: momentAt(ms), endedMs: ms, logFrom: 0 };
}
