/**
 * Opens a member's storage on a real disk: first the directory, then the engine and its lock, then core
 * checks the identity and recovers from the journal. The directory must not be used for anything else:
 *
 *     DIR/identity, DIR/journal-*.seg   the journal
 *     DIR/spare-*.seg                   the journal's next segments
 *     DIR/journal/                      optional: holds the files above instead, on a volume of their own
 *     DIR/engine/                       RocksDB
 *     DIR/engine-checkpoint/            hard links to RocksDB's table files, while the member streams
 *     DIR/engine-gaps                   marker of an older release: the engine may have gaps in its writes
 *     DIR/ballast                       space that a start on a full disk frees
 *     DIR/copy-marker                   marker that distinguishes the original directory from a copy
 *     DIR/process-N/                    the directories of further members on this host
 */
import { existsSync, readdirSync, realpathSync, rmSync } from "node:fs";
import { unlink } from "node:fs/promises";
import { join } from "node:path";
import {
  DEFAULT_JOURNAL_LIMITS,
  type SuspectedDataLoss,
  type Events,
  type Files,
  IDENTITY_FILE,
  type JournaledStorage,
  type JournalLimits,
  openJournaledStorage,
  type RecoveryReport,
  type StorageRefusal,
  freshStartAdvice,
} from "@kvorum/core";
import { PROCESS_DIR } from "../config/processes.ts";
import type { EngineSizes } from "../config/memory.ts";
import { makeDirectoryDurably } from "../files/durable.ts";
import { checkNotForeign } from "./foreign-directory.ts";
import { JOURNAL_DIR, checkJournalDir, journalDirOf } from "./journal-directory.ts";
import { REBUILD_FILES, noteCorruption, rebuildIfCorrupt } from "./engine-rebuild.ts";
import type { EngineRefusal } from "./engine-refusal.ts";
import { BALLAST_FILE, releaseBallastIfFull } from "./disk-reserve.ts";
import { DirectoryWatch, type WatchDeps } from "./directory-watch.ts";
import { ENGINE_DIR } from "./engine-files.ts";
import { NodeFiles } from "./node-files.ts";
import {
  JOINED_FILE,
  COPY_MARKER_FILE,
  USERS_FILE,
  detectDataLoss,
  keepRenewingMarker,
  noteLoss,
} from "./copy-marker.ts";
import { openRocksEngine, type RocksEngine } from "./rocks-engine.ts";
import { removeCheckpoint, CHECKPOINT_DIR } from "./checkpoint.ts";

const GAPS_FILE = "engine-gaps";
/** Names allowed, besides a secret file, in a directory that has no identity yet. */
const UNCLAIMED = new Set([
  ENGINE_DIR,
  CHECKPOINT_DIR,
  JOURNAL_DIR,
  `${IDENTITY_FILE}.tmp`,
  BALLAST_FILE,
  COPY_MARKER_FILE,
  JOINED_FILE,
  USERS_FILE,
  `${USERS_FILE}.tmp`,
  "lost+found",
  GAPS_FILE,
  `${GAPS_FILE}.tmp`,
  ...REBUILD_FILES,
]);

export interface OpenStorageOptions {
  readonly dir: string;
  readonly cluster: string;
  readonly memberId: number;
  /** Program and release, such as `kvorum 0.1.0`. */
  readonly createdBy: string;
  readonly events: Events;
  /** Called after a disk completion, so that the caller can schedule the end of the iteration. */
  readonly onInput: () => void;
  readonly limits?: JournalLimits;
  /** True if a member will use the storage, and say which segments its backups and feeds need. */
  readonly awaitsReaders?: boolean;
  /** The most that those readers may keep of the journal; 0 by default. */
  readonly retentionBytes?: number;
  readonly sizes?: EngineSizes;
  /** Wraps the journal's file access, so that tests can simulate power cuts. */
  readonly wrapFiles?: (files: Files) => Files;
}

export interface OpenedStorage {
  readonly kind: "opened";
  readonly storage: JournaledStorage;
  readonly engine: RocksEngine;
  readonly report: RecoveryReport;
  readonly suspectedLoss: SuspectedDataLoss | null;
  /** Flushes and closes the storage; no appends may follow. After a storage failure, exit instead. */
  readonly close: () => Promise<void>;
}

export interface RefusedStorage {
  readonly kind: "refused";
  readonly code: StorageRefusal["code"] | EngineRefusal["code"] | "DIRECTORY" | "NOT_EMPTY";
  readonly text: string;
}

export async function openStorage(options: OpenStorageOptions): Promise<OpenedStorage | RefusedStorage> {
  // This check comes first, because RocksDB rewrites its files as soon as it is opened.
  const refusal = checkNotForeign(options.dir, options.cluster);
  if (refusal !== null) return { kind: "refused", ...refusal };
  const opening = await tryOpen(options);
  // If recovery hit a corrupt block, open once more, which rebuilds the engine without that block.
  return opening === "corrupt" ? refusedIfCorrupt(await tryOpen(options)) : opening;
}

function refusedIfCorrupt(
  opening: OpenedStorage | RefusedStorage | "corrupt",
): OpenedStorage | RefusedStorage {
  if (opening !== "corrupt") return opening;
  return {
    kind: "refused",
    code: "ENGINE_CORRUPT",
    text: `new corrupt blocks appeared after the data files were repaired, so the disk is failing; ${freshStartAdvice()}`,
  };
}

async function tryOpen(options: OpenStorageOptions): Promise<OpenedStorage | RefusedStorage | "corrupt"> {
  const realDir = prepareDirectory(options);
  if (typeof realDir !== "string") return realDir;
  releaseBallastIfFull(realDir, options.events);
  const { onInput, sizes, wrapFiles = sameFiles } = options;
  const path = join(realDir, ENGINE_DIR);
  const journalDir = journalDirOf(realDir);
  const createIfMissing = !existsSync(join(journalDir, IDENTITY_FILE));
  const mayHaveGaps = existsSync(join(realDir, GAPS_FILE));
  await removeLogs(path);
  const refusal = await rebuildIfCorrupt(realDir, options.events);
  if (refusal !== null) return { kind: "refused", ...refusal };
  let isCorrupt = false;
  const onCorruption = (text: string): void => {
    const advice =
      "the storage engine has a corrupt block; to repair the data files, restart this member while all other members are running";
    if (!isCorrupt) options.events.event("error", "engine-corrupt", advice, { reason: text });
    isCorrupt = true;
    noteCorruption(realDir, text);
  };
  const stagger = staggerOf(options.memberId);
  const engine = await openRocksEngine({
    path,
    createIfMissing,
    sizes,
    stagger,
    onAnswered: onInput,
    onCorruption,
  });
  if ("code" in engine) return { kind: "refused", ...engine };
  removeCheckpoint(realDir);
  const files = new NodeFiles(journalDir, onInput);
  const opening = await openJournal(options, journalDir, wrapFiles(files), engine, mayHaveGaps);
  if (opening.kind === "refused") {
    await engine.close();
    files.dispose();
    if (opening.code === "IDENTITY_MISSING" && journalDir !== realDir) {
      const text = `${realDir} contains data, but ${journalDir} has no '${IDENTITY_FILE}' file; mount the journal's volume there. If that volume is lost, ${freshStartAdvice(realDir)}`;
      return { ...opening, text };
    }
    return isCorrupt ? "corrupt" : opening;
  }
  const { storage, report } = opening;
  if (report.hasLostCommits)
    noteLoss(
      realDir,
      "the storage engine's files are older than the journal, so acknowledged writes may be missing",
    );
  // The gaps marker can go: the journal has been replayed, and any loss has been recorded above.
  if (mayHaveGaps) rmSync(join(realDir, GAPS_FILE), { force: true });
  const suspectedLoss = detectDataLoss(realDir);
  const close = await keepWatch({ dir: realDir, journalDir, storage, engine, events: options.events }, files);
  return { kind: "opened", storage, engine, report, suspectedLoss, close };
}

/** Looks after the files of an open storage. Returns the function that closes it. */
async function keepWatch(deps: Omit<WatchDeps, "onDamage">, files: NodeFiles): Promise<() => Promise<void>> {
  const endRenewals = await keepRenewingMarker(deps.dir);
  let closing: Promise<void> | null = null;
  const close = (): Promise<void> =>
    (closing ??= closeJournal(deps.storage)
      .then(endRenewals)
      .then(() => watch.close())
      .then(() => files.dispose()));
  const onDamage = (text: string, canSave: boolean): void => {
    const stop = (): void => deps.events.fatal("files-removed", text);
    if (canSave) void close().then(stop);
    else stop();
  };
  const watch = new DirectoryWatch({ ...deps, onDamage });
  return close;
}

/**
 * Creates the data directory and refuses one with foreign files. Returns its real path, so that the engine's
 * lock also holds when the directory is reached by another name.
 */
function prepareDirectory({ dir, retentionBytes = 0 }: OpenStorageOptions): string | RefusedStorage {
  try {
    makeDirectoryDurably(dir);
    const realDir = realpathSync(dir);
    const text = checkJournalDir(realDir, retentionBytes);
    if (text !== null) return { kind: "refused", code: "DIRECTORY", text };
    const unrelatedFiles = existsSync(join(journalDirOf(realDir), IDENTITY_FILE))
      ? []
      : readdirSync(realDir).filter(
          (name) =>
            !UNCLAIMED.has(name) && !PROCESS_DIR.test(name) && !/^(journal|spare)-|\.secret$/.test(name),
        );
    if (unrelatedFiles.length === 0) return realDir;
    const some = unrelatedFiles.slice(0, 3).join(", ");
    return {
      kind: "refused",
      code: "NOT_EMPTY",
      text: `${realDir} contains unrelated files (${some}) and no member data; give the member its own directory`,
    };
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    return {
      kind: "refused",
      code: "DIRECTORY",
      text: `the data directory ${dir} cannot be used (${reason}); create it, and give this user permission to read and write it`,
    };
  }
}

interface JournalOpened {
  readonly kind: "opened";
  readonly storage: JournaledStorage;
  readonly report: RecoveryReport;
}

function openJournal(
  options: OpenStorageOptions,
  journalDir: string,
  files: Files,
  engine: RocksEngine,
  engineMayHaveGaps: boolean,
): Promise<JournalOpened | RefusedStorage> {
  const { cluster, memberId, createdBy, events, awaitsReaders = false } = options;
  const segmentBytesMax = Math.round(staggerOf(memberId) * DEFAULT_JOURNAL_LIMITS.segmentBytesMax);
  const limits = options.limits ?? { ...DEFAULT_JOURNAL_LIMITS, segmentBytesMax };
  const owner = { cluster, member: memberId, createdBy };
  const deps = {
    files,
    engine,
    events,
    ...owner,
    directoryPath: journalDir,
    engineMayHaveGaps,
    limits,
    awaitsReaders,
  };
  return new Promise((resolve) => {
    openJournaledStorage(deps, {
      onStorageOpened: (storage, report) => resolve({ kind: "opened", storage, report }),
      onStorageRefused: (refusal) => resolve({ kind: "refused", ...refusal }),
    });
  });
}

function closeJournal(storage: JournaledStorage): Promise<void> {
  return new Promise((resolve) => {
    storage.close({ onStored: () => resolve(), onRows: () => undefined }, 0);
  });
}

/**
 * Deletes RocksDB's write-ahead logs, so that the engine holds exactly what it has flushed, and the journal
 * supplies the rest (design/storage.md#replay). Also deletes all but one of its old info logs: it starts one
 * at each open, and would keep a thousand.
 */
async function removeLogs(path: string): Promise<void> {
  const names = existsSync(path) ? readdirSync(path).sort() : [];
  const old = names.filter((name) => name.startsWith("LOG.old.")).slice(0, -1);
  const logs = names.filter((name) => /^\d+\.log$/.test(name));
  // Ignore a failure here: RocksDB cannot open such a directory either, and its error names the cause.
  for (const name of [...old, ...logs]) await unlink(join(path, name)).catch(() => undefined);
}

function sameFiles(files: Files): Files {
  return files;
}

/** Multiples of the golden ratio, modulo 1, spread most evenly (Knuth, volume 3, 6.4). */
const GOLDEN_RATIO = (1 + Math.sqrt(5)) / 2;

/**
 * Gives each member slightly different buffer sizes. Replicas receive the same writes, so with equal buffers
 * they would all flush and compact at the same moment, and no quorum could avoid the busy replica.
 *
 * Returns the factor in (0.75, 1] by which a member scales its write buffers and journal segments.
 */
function staggerOf(memberId: number): number {
  return 1 - ((memberId * GOLDEN_RATIO) % 1) / 4;
}
