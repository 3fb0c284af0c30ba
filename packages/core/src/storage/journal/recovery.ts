/**
 * Replays the journal at startup: finds the segments that the engine may lack, checks all of them before
 * changing anything, applies them to the engine, and flushes it. The caller then begins a new segment and
 * deletes the old ones. A crash at any step leaves a directory that the same procedure can open.
 *
 * The last write of a key wins. After a power cut the engine may be ahead of the journal; then nothing is
 * replayed. Records from the two are never merged, because merging with an older record could bring back a
 * value that the newer one has purged (design/storage.md#replay).
 *
 * Recovery refuses to start when synced data is missing, and accepts the loss of unsynced data. After a clean
 * stop the engine has all data, so a damaged journal is then replaced.
 */
import type { Bytes } from "../../base/bytes.ts";
import { type Task, TaskError, attempt } from "../../base/task.ts";
import { freshStartAdvice } from "./fresh-start.ts";
import { appliedKey, closedKey, flushedKey, encodeMark, readMark } from "./engine-marks.ts";
import { checkIdentity, raiseFormat, type StorageIdentity } from "./identity.ts";
import type { JournalStart } from "./journal.ts";
import type { DiskTasks } from "./disk-tasks.ts";
import { RefusalError } from "./recovery-refusal.ts";
import {
  type EntryVisitor,
  readCommitGroupHeader,
  CommitGroupEntries,
  cutBytesOf,
  isCommitGroupMagic,
  GROUP_HEADER_BYTES,
} from "./commit-group-codec.ts";
import {
  currentName,
  encodeSegmentHeader,
  readSegmentHeader,
  SEGMENT_HEADER_BYTES,
  type SegmentHeader,
  segmentName,
  segmentNumber,
  spareNumber,
} from "./segment-header.ts";
import type { Segment } from "./segment-log.ts";
import { type ByteKeyed, ByteMap, keyHash } from "../../base/byte-map.ts";

const PAGE_ROWS_MAX = 1024;
const PAGE_BYTES_MAX = 4 * 1024 * 1024;

export interface RecoveryOptions {
  readonly identity: StorageIdentity;
  readonly directoryPath: string;
  /** True if the engine may have newer writes but lack some older ones (design/storage.md#replay). */
  readonly mayHaveGaps: boolean;
}

export interface RecoveryReport {
  /** Number of segments that were read for replay. */
  readonly segments: number;
  readonly commitGroups: number;
  readonly entries: number;
  /** Bytes present of a final commit group that a crash cut short; 0 if there is none. */
  readonly cutBytes: number;
  /**
   * True if the engine lacks commit groups that it had flushed, and with them acknowledged writes, or if its
   * contents are not a consistent snapshot. The caller must record this durably before it appends anything
   * else: after the next flush the loss can no longer be detected.
   */
  readonly hasLostCommits: boolean;
  /** True if the journal was missing or corrupt after a clean stop, and was replaced by an empty one. */
  readonly isReplaced: boolean;
}

export interface Recovered {
  readonly identity: StorageIdentity;
  readonly start: JournalStart;
  readonly report: RecoveryReport;
  /** True if the engine was checked and holds no rows. */
  readonly isEmpty: boolean;
}

interface FoundSegment {
  readonly number: number;
  readonly name: string;
  readonly size: number;
  /** Null if the header is invalid, as when a crash interrupted the creation of the segment. */
  readonly header: SegmentHeader | null;
  readonly seed: number;
}

interface NeededSegment extends FoundSegment {
  readonly header: SegmentHeader;
}

interface CheckedSegment {
  readonly segment: NeededSegment;
  readonly scan: SegmentScan;
}

export function* recover(disk: DiskTasks, options: RecoveryOptions): Task<Recovered> {
  const outcome = yield* attempt(replayJournal(disk, options, false));
  if (!(outcome instanceof TaskError)) return outcome;
  const isDamaged = outcome.code === "JOURNAL_MISSING" || outcome.code === "JOURNAL_CORRUPT";
  if (!isDamaged || !(yield* replaceIfClosed(disk, options))) throw outcome;
  return yield* replayJournal(disk, options, true);
}

/**
 * Adds an empty segment that declares all earlier ones flushed, if the engine's *closed* mark proves that.
 * Returns false if it does not.
 */
function* replaceIfClosed(disk: DiskTasks, options: RecoveryOptions): Task<boolean> {
  const { cluster, member } = options.identity;
  const [mark = null] = yield* disk.engineGet([closedKey()]);
  const closedThrough = readMark(mark, member);
  const names = yield* disk.list();
  const found = yield* findSegments(disk, names, options);
  // A segment of a later run shows that the engine was restored from a copy, whose mark is out of date.
  const isOutdated = found.some(({ header }) => header !== null && header.firstSequence > closedThrough);
  if (closedThrough === 0 || isOutdated) return false;
  // The number exceeds those of the spares too, because a released segment keeps its number as a spare.
  const number = Math.max(0, found.at(-1)?.number ?? 0, ...names.map(spareNumber)) + 1;
  const sequences = {
    firstSequence: closedThrough + 1,
    flushedThrough: closedThrough,
    previousSequence: closedThrough,
  };
  yield* disk.replaceFile(
    segmentName(number),
    encodeSegmentHeader({ cluster, member, number, ...sequences }),
  );
  return true;
}

function* replayJournal(disk: DiskTasks, options: RecoveryOptions, isReplaced: boolean): Task<Recovered> {
  const names = yield* disk.list();
  const owner = yield* checkIdentity(disk, names, options.identity, options.directoryPath);
  const found = yield* findSegments(disk, names, options);
  const needed = yield* chooseNeeded(disk, found, options.directoryPath);
  const checked = yield* checkSegments(disk, needed, options.directoryPath);
  const flushedThrough = highestFlushed(checked);
  checkBeginning(checked, flushedThrough, options.directoryPath);
  // The format rises after the checks and before the first change: an older release can still open a
  // directory that this one has refused, but none that it has written to.
  const identity = yield* raiseFormat(disk, owner, options.identity.format);
  const last = checked.at(-1);
  const { member } = options.identity;
  const lastWritten = last?.scan.lastSequence ?? 0;
  const marks = yield* disk.engineGet([flushedKey(), appliedKey(), closedKey()]);
  const [flushedMark = null, appliedMark = null, closedMark = null] = marks;
  if (closedMark !== null) yield* disk.engineWrite([closedKey()], [null]);
  const markedThrough = readMark(flushedMark, member);
  const appliedThrough = readMark(appliedMark, member);
  const hasMore = appliedThrough > lastWritten;
  // An engine with gaps may lack commit groups that the journal has, even if its mark is ahead. Replay
  // everything then, and report lost commit groups: the engine's extra rows are not a consistent snapshot.
  const isAhead = hasMore && !options.mayHaveGaps;
  const hasLostCommits = markedThrough < flushedThrough || (hasMore && !isAhead);
  // Continue numbering after the commit groups that only the engine has. If recovery crashes before the next
  // segment exists, the next start again finds the engine ahead, or with gaps.
  const lastSequence = hasMore ? appliedThrough : lastWritten;
  // Reset the applied mark first. Replay temporarily gives some keys older values, so after another crash the
  // engine must not be taken to be ahead.
  if (!hasMore && appliedThrough > flushedThrough)
    yield* disk.engineWrite([appliedKey()], [encodeMark(member, flushedThrough)]);
  const replayed = isAhead
    ? { commitGroups: 0, entries: 0 }
    : yield* replaySegments(disk, checked, flushedThrough, options);
  const mark = encodeMark(member, lastSequence);
  if (replayed.entries > 0) yield* disk.engineWrite([appliedKey()], [mark]);
  // Advance the flushed mark only if it is behind. After a clean shutdown it is already up to date.
  if (last !== undefined && !hasLostCommits && markedThrough < lastSequence)
    yield* disk.engineWrite([flushedKey()], [mark]);
  yield* disk.engineFlush();
  const spares = yield* settleNames(disk, names);
  const cutBytes = last?.scan.cutBytes ?? 0;
  const lastHeld = last?.scan.commitGroups === 0 ? last.segment.header.previousSequence : lastWritten;
  return {
    start: {
      sequence: lastSequence,
      lastWritten: lastHeld,
      segments: sealedOf(found, lastHeld),
      spares,
      segmentNumber: found.at(-1)?.number ?? 0,
    },
    report: { segments: checked.length, ...replayed, cutBytes, hasLostCommits, isReplaced },
    isEmpty: needed.length === 0,
    identity,
  };
}

/** Renames the files of an older format, and makes all names durable. Returns the numbers of the spares. */
function* settleNames(disk: DiskTasks, names: readonly string[]): Task<number[]> {
  const outdated = names.filter((name) => name !== currentName(name));
  for (const name of outdated) yield* disk.rename(name, currentName(name));
  const spares = new Set(names.map(spareNumber).filter((number) => number >= 0));
  // The previous process may have died after renaming a segment to a spare, before syncing the directory.
  // Sync now: otherwise a power cut could bring an overwritten spare back under its old segment name.
  if (spares.size > 0 || outdated.length > 0) yield* disk.syncDirectory();
  return [...spares];
}

/** Describes the found segments. The engine now has their contents, so only journal readers need them. */
function sealedOf(found: readonly FoundSegment[], lastWritten: number): Segment[] {
  let following = lastWritten;
  return found
    .toReversed()
    .map(({ number, size, header, seed }) => {
      const { previousSequence = 0, firstSequence = 1 } = header ?? {};
      const lastSequence = header === null ? 0 : following;
      if (header !== null) following = previousSequence;
      return { number, previousSequence, firstSequence, lastSequence, bytes: size, seed };
    })
    .toReversed();
}

function* findSegments(
  disk: DiskTasks,
  names: readonly string[],
  { identity, directoryPath }: RecoveryOptions,
): Task<FoundSegment[]> {
  const segments = names.filter((name) => segmentNumber(name) >= 0);
  const found: FoundSegment[] = [];
  for (const name of segments.sort((a, b) => segmentNumber(a) - segmentNumber(b))) {
    const number = segmentNumber(name);
    if (found.at(-1)?.number === number) {
      throw new RefusalError(
        "JOURNAL_CORRUPT",
        `${directoryPath} contains both ${found.at(-1)?.name} and ${name}, so one directory was copied over another; restore the copy into an empty directory instead`,
      );
    }
    const { bytes, size } = yield* disk.readFile(name, SEGMENT_HEADER_BYTES);
    const reading = readSegmentHeader(bytes);
    if (reading.kind === "newer") {
      throw new RefusalError(
        "NEWER_FORMAT",
        `${directoryPath}/${name} was written in journal format ${reading.format} by a newer release; start the newer release`,
      );
    }
    if (reading.kind === "invalid") {
      found.push({ number, name, size, header: null, seed: 0 });
      continue;
    }
    const { header, seed } = reading;
    if (header.cluster !== identity.cluster) {
      throw new RefusalError(
        "OTHER_CLUSTER",
        `${directoryPath}/${name} belongs to the cluster '${header.cluster}', not to '${identity.cluster}'; it was copied here from elsewhere; restore the directory's original contents`,
      );
    }
    if (header.member !== identity.member || header.number !== number) {
      throw new RefusalError(
        "OTHER_MEMBER",
        `${directoryPath}/${name} is the wrong file: according to its header, it is segment ${header.number} of member ${header.member}; it was copied here from elsewhere; restore the directory's original contents`,
      );
    }
    found.push({ number, name, size, header, seed });
  }
  return found;
}

/** Selects the segments with commit groups that the engine may not have flushed, oldest first. */
function* chooseNeeded(
  disk: DiskTasks,
  found: readonly FoundSegment[],
  directoryPath: string,
): Task<NeededSegment[]> {
  const flushedThrough = found.findLast(({ header }) => header !== null)?.header?.flushedThrough ?? 0;
  const needed: NeededSegment[] = [];
  for (const { header, ...segment } of found.toReversed()) {
    const next = needed[0];
    if (next !== undefined && next.header.firstSequence <= flushedThrough + 1) break;
    if (header !== null) {
      if (next !== undefined && next.number !== segment.number + 1) break;
      needed.unshift({ ...segment, header });
    } else if (next !== undefined || segment.size > SEGMENT_HEADER_BYTES) {
      // A header is synced before any commit group or later segment is written, so this header was damaged
      // afterwards, not torn by a crash.
      throw new RefusalError(
        "JOURNAL_CORRUPT",
        corruptText(directoryPath, segment.name, 0, "its header is not readable"),
      );
    }
  }
  if (needed.length === 0 && (yield* disk.engineHasAnyRow())) {
    throw new RefusalError(
      "JOURNAL_MISSING",
      `${directoryPath} contains data but no journal, so acknowledged writes may be missing; restore the journal-* files, or ${freshStartAdvice(directoryPath)}`,
    );
  }
  return needed;
}

function* checkSegments(
  disk: DiskTasks,
  needed: readonly NeededSegment[],
  directoryPath: string,
): Task<CheckedSegment[]> {
  const checked: CheckedSegment[] = [];
  for (const [index, segment] of needed.entries()) {
    const { header, name, seed } = segment;
    const { bytes } = yield* disk.readFile(name);
    const scan = scanSegment(bytes, header.firstSequence, seed);
    const next = needed[index + 1]?.header ?? null;
    if (next !== null && next.firstSequence !== scan.lastSequence + 1) {
      throw new RefusalError(
        "JOURNAL_CORRUPT",
        corruptText(
          directoryPath,
          name,
          scan.end,
          `commit group ${scan.lastSequence + 1} is invalid, but the next segment begins with commit group ${next.firstSequence}`,
        ),
      );
    }
    if (next === null) {
      const proof = findCorruption(bytes, scan, seed);
      if (proof >= 0) {
        throw new RefusalError(
          "JOURNAL_CORRUPT",
          corruptText(
            directoryPath,
            name,
            scan.end,
            `commit group ${scan.lastSequence + 1} is invalid, although it had been synced to disk (as a later commit group at byte ${proof} confirms)`,
          ),
        );
      }
    }
    checked.push({ segment, scan });
  }
  return checked;
}

function highestFlushed(checked: readonly CheckedSegment[]): number {
  let highest = 0;
  for (const { segment, scan } of checked) {
    highest = Math.max(highest, segment.header.flushedThrough, scan.flushedThrough);
  }
  return highest;
}

/**
 * Refuses to start if unflushed commit groups are missing before the first segment. The journal deletes a
 * segment only after durably recording that it was flushed, so something else must have removed it.
 */
function checkBeginning(
  checked: readonly CheckedSegment[],
  flushedThrough: number,
  directoryPath: string,
): void {
  const first = checked[0]?.segment;
  if (first === undefined || first.header.firstSequence <= flushedThrough + 1) return;
  const gap = `commit groups ${flushedThrough + 1} to ${first.header.firstSequence - 1}`;
  const finding = `the previous segment is missing, along with ${gap}`;
  throw new RefusalError("JOURNAL_CORRUPT", corruptText(directoryPath, first.name, 0, finding));
}

function corruptText(directoryPath: string, name: string, offset: number, finding: string): string {
  return `${directoryPath}/${name} is corrupt at byte ${offset}: ${finding}; this member may have lost acknowledged writes, so it cannot start; check the disk, then ${freshStartAdvice(directoryPath)}`;
}

function* replaySegments(
  disk: DiskTasks,
  checked: readonly CheckedSegment[],
  flushedThrough: number,
  { directoryPath }: RecoveryOptions,
): Task<{ readonly commitGroups: number; readonly entries: number }> {
  const replay = new Replay();
  for (const { segment, scan } of checked) {
    if (scan.lastSequence <= flushedThrough) continue;
    const { bytes } = yield* disk.readFile(segment.name);
    for (let at = SEGMENT_HEADER_BYTES; at < scan.end;) {
      const header = readCommitGroupHeader(bytes, at, segment.seed, 1, scan.lastSequence);
      if (header === null) {
        throw new RefusalError(
          "JOURNAL_CORRUPT",
          corruptText(directoryPath, segment.name, at, "repeated reads return different data"),
        );
      }
      if (header.sequence > flushedThrough)
        yield* replay.applyGroup(disk, new CommitGroupEntries(bytes, at, header));
      at += header.length;
    }
    // Write the page before reading the next segment, because its rows keep this segment's buffer in memory.
    yield* replay.writePage(disk);
  }
  return { commitGroups: replay.commitGroups, entries: replay.entries };
}

class Replay implements EntryVisitor {
  readonly #page = new RecoveryPage();
  #range: readonly [Bytes, Bytes] | null = null;
  commitGroups = 0;
  entries = 0;

  *applyGroup(disk: DiskTasks, entries: CommitGroupEntries): Task {
    this.commitGroups++;
    while (entries.next(this)) {
      this.entries++;
      const range = this.#range;
      if (range !== null) {
        this.#range = null;
        yield* this.writePage(disk);
        yield* disk.engineDeleteRange(range[0], range[1]);
      } else if (this.#page.rows >= PAGE_ROWS_MAX || this.#page.bytes >= PAGE_BYTES_MAX) {
        yield* this.writePage(disk);
      }
    }
  }

  *writePage(disk: DiskTasks): Task {
    if (this.#page.rows === 0) return;
    const { keys, values } = this.#page.take();
    yield* disk.engineWrite(keys, values);
  }

  onPut(key: Bytes, value: Bytes): void {
    this.#page.add(key, value);
  }

  onRemove(key: Bytes): void {
    this.#page.add(key, null);
  }

  onRemoveRange(from: Bytes, to: Bytes): void {
    this.#range = [from, to];
  }
}

interface PageRow extends ByteKeyed {
  /** The value to write; null to delete the key. */
  readonly value: Bytes | null;
}

/** Collects replayed entries and keeps the last of each key, so that a key is written once per page. */
class RecoveryPage {
  #rows = new ByteMap<PageRow>();
  #bytes = 0;

  get rows(): number {
    return this.#rows.size;
  }

  /** Total size of all added entries. Replaced ones count too, because their buffers are still in memory. */
  get bytes(): number {
    return this.#bytes;
  }

  add(key: Bytes, value: Bytes | null): void {
    this.#rows.set({ key, hash: keyHash(key), value });
    this.#bytes += key.length + (value?.length ?? 0);
  }

  take(): { readonly keys: Bytes[]; readonly values: (Bytes | null)[] } {
    const rows = [...this.#rows];
    this.#rows = new ByteMap<PageRow>();
    this.#bytes = 0;
    return { keys: rows.map(({ key }) => key), values: rows.map(({ value }) => value) };
  }
}

interface SegmentScan {
  readonly commitGroups: number;
  readonly end: number;
  /** Sequence of the last valid commit group; one below the segment's first sequence if there is none. */
  readonly lastSequence: number;
  /** Bytes present of a partly written commit group after the last valid one; 0 if there is none. */
  readonly cutBytes: number;
  /** The highest flushed-through mark among the valid commit groups. */
  readonly flushedThrough: number;
}

/**
 * Scans a segment up to its first invalid or out-of-sequence commit group. That group is either an unsynced
 * tail, which can be in any state (Pillai et al., "All File Systems Are Not Created Equal", OSDI 2014), or
 * corruption. `findCorruption` tells which.
 */
export function scanSegment(bytes: Bytes, firstSequence: number, seed: number): SegmentScan {
  let at = SEGMENT_HEADER_BYTES;
  let lastSequence = firstSequence - 1;
  let flushedThrough = 0;
  for (;;) {
    const header = readCommitGroupHeader(bytes, at, seed, lastSequence + 1, lastSequence + 1);
    if (header === null) break;
    lastSequence = header.sequence;
    flushedThrough = Math.max(flushedThrough, header.flushedThrough);
    at += header.length;
  }
  const commitGroups = lastSequence - firstSequence + 1;
  const cutBytes = cutBytesOf(bytes, at, lastSequence + 1);
  return { commitGroups, end: at, lastSequence, cutBytes, flushedThrough };
}

/**
 * Searches past the end of `scan` for proof of corruption: a valid commit group that says that the missing
 * one had been synced. Returns its byte offset, or -1 if the journal simply ends there.
 */
export function findCorruption(bytes: Bytes, scan: SegmentScan, seed: number): number {
  const missing = scan.lastSequence + 1;
  const last = bytes.length - GROUP_HEADER_BYTES;
  const highest = missing + Math.ceil((bytes.length - scan.end) / GROUP_HEADER_BYTES);
  for (let at = scan.end; at <= last; at++) {
    if (!isCommitGroupMagic(bytes, at)) continue;
    const header = readCommitGroupHeader(bytes, at, seed, missing + 1, highest);
    if (header === null) continue;
    if (header.syncedThrough >= missing) return at;
    // Skip the payload: a client's value could look like a commit group header.
    at += header.length - 1;
  }
  return -1;
}
