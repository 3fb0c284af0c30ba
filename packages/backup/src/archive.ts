/**
 * The layout of a backup's archive (design/backup.md#archive). Objects never change, so an archive needs
 * neither locks nor conditional writes.
 *
 * Each worker of a backup writes one *stream*: the keys of one region in a range of slots. A stream has a
 * *log*, a chain of chunks with the records from the members' journals, and for each *shard* of slots some
 * *snapshots*, each a copy of all its records. Object names contain enough information to choose among
 * objects, so that a restore reads only those that it uses.
 *
 *     REGION.FIRST-LAST/                           one stream
 *       log/FOLDER/SEQUENCE-ID-PARENT-PRIOR-HIGH-LOW-SUM
 *       parts/SHARD-START-ID/PART-SUM              all parts of a snapshot but the last
 *       snapshots/SHARD-START-ID-PART-BEGAN-FROM-ENDED-ENDED-BYTES-LOGGED-SUM
 *                                                  the last part, written last
 *       users/STAMP-TIME-PRIOR-SUM                 the cluster's users from then on
 *     restore-tests/REGION.FIRST-LAST-TIME         the stream passed a restore test
 *     retention/VERSION-PERIOD-SUM                 tells other workers the retention period
 *     damaged/NAME                                 the object NAME was found damaged
 *
 * SUM is a checksum of the name. A restore skips objects by their names, so it has to notice a wrong name
 * without reading the object.
 */
import {
  ByteReader,
  type Bytes,
  type Codec,
  type CoverageGap,
  type CoverageState,
  type JournalTime,
  PROTOCOL_MAX,
  type Row,
  SLOTS,
  type SlotRange,
  type Task,
  TaskError,
  bytes,
  coverageState,
  crc32c,
  decode,
  fields,
  gapList,
  list as listOf,
  mergedRows,
  text,
  u16,
  u64,
  utf8Encode,
} from "@kvorum/core/for-backup";
import { type ClockStep, clockSteps } from "./clock-steps.ts";
import { type StreamHistory, streamHistory } from "./history.ts";
import { type RetentionSetting, type RetentionState, retentionState } from "./retention.ts";

/**
 * The objects of an archive. An implementation compresses, encrypts bodies, and checks that an object is
 * intact and belongs under its name. Every method throws `TaskError`. The codes `DAMAGED`, `MISSING`,
 * `FOREIGN` and `KEY` mean that a retry cannot succeed.
 */
export interface Archive {
  /** A power of two. */
  readonly shards: number;
  /** The number of workers that divide the shards in each region. */
  readonly workers: number;
  /** Stores an object atomically and durably. The operation is idempotent. */
  put(name: string, header: Bytes, body: Bytes): Task;
  header(name: string): Task<Bytes>;
  body(name: string): Task<Bytes>;
  /** The objects and folders at the top of the archive. The name of a folder ends in a slash. */
  topLevel(): Task<readonly string[]>;
  /** Calls `visit` with the name of each object below `folder`, keeping each folder's objects together. */
  walk(folder: string, visit: (name: string) => void): Task;
  remove(name: string): Task;
}

/** The names of all objects below a folder that is known to be small. Throws `TaskError`. */
export function* list(archive: Archive, folder: string): Task<string[]> {
  const names: string[] = [];
  yield* archive.walk(folder, (name) => names.push(name));
  return names;
}

export interface BackupStream {
  readonly region: string;
  /** The range always consists of complete shards. */
  readonly slots: SlotRange;
}

export function streamName({ region, slots }: BackupStream): string {
  return `${region}.${slots.first}-${slots.last}`;
}

/** Returns null unless `folder` is the name of a stream, followed by a slash. */
export function streamOfFolder(folder: string): BackupStream | null {
  const [, region, first, last] = /^([\w.-]+)\.(\d{1,5})-(\d{1,5})\/$/.exec(folder) ?? [];
  const stream = { region: region ?? "", slots: { first: Number(first), last: Number(last) } };
  const isValid = stream.slots.first <= stream.slots.last && stream.slots.last < SLOTS;
  return isValid && folder === `${streamName(stream)}/` ? stream : null;
}

export function overlaps(one: SlotRange, other: SlotRange): boolean {
  return one.first <= other.last && other.first <= one.last;
}

export function slotsOfShard(shard: number, shards: number): SlotRange {
  return { first: (shard * SLOTS) / shards, last: ((shard + 1) * SLOTS) / shards - 1 };
}

export function shardOfSlot(slot: number, shards: number): number {
  return Math.floor((slot * shards) / SLOTS);
}

export function shardsIn({ first, last }: SlotRange, shards: number): number[] {
  const [from, to] = [shardOfSlot(first, shards), shardOfSlot(last, shards)];
  return Array.from({ length: to - from + 1 }, (_, at) => from + at);
}

/** A chunk of the log. Its body is a series of `JournalChange`s, and its header a `ChunkHeader`. */
export interface LogChunk {
  /** Counts from 1. Concurrent processes fork the chain, so a chunk also has an ID and its parent's. */
  readonly sequence: number;
  readonly id: number;
  readonly parent: number;
  /** The highest stamp in all chunks before this one. */
  readonly priorStamp: number;
  /** The highest stamp and the lowest time in this chunk. Both are 0 if it is empty. */
  readonly highStamp: number;
  readonly lowMs: number;
}

/** The backup's state after a chunk. It is not encrypted, because the next process continues from it. */
export interface ChunkHeader {
  /** The cluster's protocol version. It comes first, so that an older release can still read it. */
  readonly protocol: number;
  readonly coverage: CoverageState;
  /** The permanent gaps, and those that were still open. */
  readonly gaps: readonly CoverageGap[];
  /** Bytes of all chunks up to this one, before compression. */
  readonly loggedBytes: number;
  /** When the stream's first chunk was stored. */
  readonly beganMs: number;
  readonly regions: readonly string[];
  readonly steps: readonly ClockStep[];
  /** The stamp of the stream's latest user list; 0 if there is none. */
  readonly usersStamp: number;
  readonly history: StreamHistory;
  readonly retention: RetentionState;
}

export const chunkHeader = fields<ChunkHeader>({
  protocol: u16,
  coverage: coverageState,
  gaps: gapList,
  loggedBytes: u64,
  beganMs: u64,
  regions: listOf(text, 0xffff),
  steps: clockSteps,
  usersStamp: u64,
  history: streamHistory,
  retention: retentionState,
});

/** Throws `TaskError`, with the code `FORMAT` if the chunk needs a newer release. */
export function* readChunkHeader(archive: Archive, name: string): Task<ChunkHeader> {
  const header = yield* archive.header(name);
  if (new ByteReader(header).u16() > PROTOCOL_MAX)
    throw new TaskError(
      "FORMAT",
      `${name} was written by a newer release; nothing was written; use that release`,
    );
  return decoded(chunkHeader, name, header);
}

/** A user list. It contains the stamp of the previous list, or 0, so that a missing list can be detected. */
export interface UserList extends JournalTime {
  readonly prior: number;
}

export interface SnapshotId {
  readonly shard: number;
  readonly startMs: number;
  readonly id: number;
}

/** A part of a snapshot. Its body is a list of `SnapshotPage`s. */
export interface SnapshotPart extends SnapshotId {
  readonly part: number;
}

/** A complete snapshot, as described by its last part. */
export interface BackupSnapshot extends SnapshotPart {
  /** The lowest `began.stamp` and `logFrom` of its `ExportPage`s, and their latest end by both clocks. */
  readonly beganStamp: number;
  readonly logFrom: number;
  readonly endedStamp: number;
  readonly endedMs: number;
  /** The size of the snapshot before compression, and that of the log when the snapshot began. */
  readonly bytes: number;
  readonly loggedBytes: number;
}

/** The records from the storage key `from` up to that of the next page. */
export interface SnapshotPage {
  readonly from: Bytes;
  readonly logFrom: number;
  readonly rows: readonly Row[];
}

export const PART_PAGES_MAX = 0xffff;
export const snapshotPages = listOf(
  fields<SnapshotPage>({ from: bytes, logFrom: u64, rows: mergedRows }),
  PART_PAGES_MAX,
);

const CHUNK_FIELDS = ["sequence", "id", "parent", "priorStamp", "highStamp", "lowMs"] as const;
const PART_FIELDS = ["shard", "startMs", "id", "part"] as const;
const SNAPSHOT_FIELDS = [
  ...PART_FIELDS,
  "beganStamp",
  "logFrom",
  "endedStamp",
  "endedMs",
  "bytes",
  "loggedBytes",
] as const;
const USERS_FIELDS = ["stamp", "ms", "prior"] as const;

export const RESTORE_TESTS = "restore-tests/";
export const RESTORE_TEST_NAME = /^restore-tests\/[\w.-]+-\d{1,16}$/;
export const DAMAGED = "damaged/";
export const RETENTION = "retention/";
export const NOTE_FOLDERS: readonly string[] = [RESTORE_TESTS, DAMAGED, RETENTION];

export function restoreTestPrefix(stream: BackupStream): string {
  return `${RESTORE_TESTS}${streamName(stream)}-`;
}

function withChecksum(prefix: string, numbers: readonly number[]): string {
  const name = `${prefix}${numbers.join("-")}`;
  const encoded = utf8Encode(name);
  return `${name}-${crc32c(encoded, 0, encoded.length) >>> 0}`;
}

export function chunkName(stream: BackupStream, chunk: LogChunk): string {
  return withChecksum(
    logPrefix(stream, chunk.sequence),
    CHUNK_FIELDS.slice(1).map((name) => chunk[name]),
  );
}

export function usersName(stream: BackupStream, { stamp, ms, prior }: UserList): string {
  return withChecksum(usersFolder(stream), [stamp, ms, prior]);
}

export function usersFolder(stream: BackupStream): string {
  return `${streamName(stream)}/users/`;
}

export function retentionName({ version, keepMs }: RetentionSetting): string {
  return withChecksum(RETENTION, [version, keepMs]);
}

/** Returns null for any name that `retentionName` would not return. */
export function retentionOfName(name: string): RetentionSetting | null {
  const [version = 0, keepMs = 0] = name.slice(RETENTION.length).split("-").map(Number);
  return retentionName({ version, keepMs }) === name ? { version, keepMs } : null;
}

/** The square root keeps both the number of folders and their size small, however long the log is. */
export function logFolderOf(sequence: number): number {
  return Math.floor(Math.sqrt(sequence));
}

export function logFolder(stream: BackupStream, folder: number): string {
  return `${streamName(stream)}/log/${String(folder).padStart(5, "0")}/`;
}

export function logPrefix(stream: BackupStream, sequence: number): string {
  return `${logFolder(stream, logFolderOf(sequence))}${String(sequence).padStart(10, "0")}-`;
}

export function snapshotsFolder(stream: BackupStream): string {
  return `${streamName(stream)}/snapshots/`;
}

export function snapshotPrefix(stream: BackupStream, shard: number): string {
  return `${snapshotsFolder(stream)}${String(shard).padStart(3, "0")}-`;
}

export function partFolder(stream: BackupStream, { shard, startMs, id }: SnapshotId): string {
  return `${streamName(stream)}/parts/${String(shard).padStart(3, "0")}-${startMs}-${id}/`;
}

export function partName(stream: BackupStream, part: SnapshotPart | BackupSnapshot): string {
  if (!("bytes" in part)) return withChecksum(partFolder(stream, part), [part.part]);
  return withChecksum(
    snapshotPrefix(stream, part.shard),
    SNAPSHOT_FIELDS.slice(1).map((name) => part[name]),
  );
}

export function* partNames(stream: BackupStream, snapshot: BackupSnapshot): Generator<string, void> {
  const { shard, startMs, id } = snapshot;
  for (let part = 0; part < snapshot.part; part++) yield partName(stream, { shard, startMs, id, part });
  yield partName(stream, snapshot);
}

export type ParsedObjectName =
  | { readonly kind: "chunk"; readonly chunk: LogChunk }
  | { readonly kind: "part"; readonly part: SnapshotPart }
  | { readonly kind: "snapshot"; readonly snapshot: BackupSnapshot }
  | { readonly kind: "users"; readonly at: UserList };

const NAME = /^([^/]+\/)(log\/\d+|parts|snapshots|users)\/(\d{1,16}(?:[-/]\d{1,16})*)$/;

/** Parses the name of a stream's object. Returns null for any name that a backup would not have written. */
export function parseName(name: string): ParsedObjectName | null {
  const [, top = "", folder, rest = ""] = NAME.exec(name) ?? [];
  const stream = streamOfFolder(top);
  if (stream === null) return null;
  const numbers = rest.split(/[-/]/);
  const read = <Field extends string>(names: readonly Field[]): Record<Field, number> => {
    const values = {} as Record<Field, number>;
    for (const [at, field] of names.entries()) values[field] = Number(numbers[at]);
    return values;
  };
  if (folder === "users") {
    const at = read(USERS_FIELDS);
    return usersName(stream, at) === name ? { kind: "users", at } : null;
  }
  if (folder === "parts") {
    const part = read(PART_FIELDS);
    return partName(stream, part) === name ? { kind: "part", part } : null;
  }
  if (folder === "snapshots") {
    const snapshot = read(SNAPSHOT_FIELDS);
    return partName(stream, snapshot) === name ? { kind: "snapshot", snapshot } : null;
  }
  const chunk = read(CHUNK_FIELDS);
  return chunkName(stream, chunk) === name ? { kind: "chunk", chunk } : null;
}

export function decoded<Value>(codec: Codec<Value>, name: string, input: Bytes): Value {
  const value = decode(codec, input);
  if (value === null) throw new TaskError("DAMAGED", `${name} is damaged: its content cannot be decoded`);
  return value;
}
