/** Opens a journaled storage: checks the directory's owner, replays the journal, and begins a segment. */
import { assert } from "../../base/assert.ts";
import { TaskError, runTask } from "../../base/task.ts";
import { PROTOCOL_STORED } from "../../model/protocol.ts";
import type { Engine } from "../../ports/engine.ts";
import type { Events } from "../../ports/events.ts";
import type { Files } from "../../ports/files.ts";
import { DiskTasks } from "./disk-tasks.ts";
import type { JournalLimits } from "./journal.ts";
import { JournaledStorage } from "./journaled-storage.ts";
import { recover, type RecoveryReport } from "./recovery.ts";
import { RefusalError, type StorageRefusal } from "./recovery-refusal.ts";

export const DEFAULT_JOURNAL_LIMITS: JournalLimits = {
  segmentBytesMax: 64 * 1024 * 1024,
  groupBytesMax: 4 * 1024 * 1024,
  engineBatchBytes: 128 * 1024,
  engineLagBytesMax: 16 * 1024 * 1024,
};

export interface StorageOpenOptions {
  /** The journal's directory. kvorum keeps no other data in it. */
  readonly files: Files;
  readonly engine: Engine;
  readonly events: Events;
  /** The cluster's name: 1 to 64 characters of `[A-Za-z0-9._-]`. */
  readonly cluster: string;
  readonly member: number;
  /** Name and release of this program, on one line, for the identity file and for error messages. */
  readonly createdBy: string;
  readonly directoryPath: string;
  readonly limits?: JournalLimits;
  /** True if a power cut may lose older writes while keeping newer ones (design/storage.md#replay). */
  readonly engineMayHaveGaps?: boolean;
  /** True to keep all segments until `JournalTail.keep` is called, because backups may need them. */
  readonly awaitsReaders?: boolean;
}

export interface StorageOpenHandler {
  onStorageOpened(storage: JournaledStorage, report: RecoveryReport): void;
  onStorageRefused(refusal: StorageRefusal): void;
}

export function openJournaledStorage(options: StorageOpenOptions, handler: StorageOpenHandler): void {
  assert(
    /^[A-Za-z0-9._-]{1,64}$/.test(options.cluster),
    "a cluster name must be 1 to 64 characters of [A-Za-z0-9._-]",
  );
  assert(!options.createdBy.includes("\n"), "the creator name must be a single line");
  const { files, engine, events, cluster, member, createdBy, directoryPath } = options;
  const { limits = DEFAULT_JOURNAL_LIMITS, engineMayHaveGaps = false, awaitsReaders = false } = options;
  const identity = { format: PROTOCOL_STORED, cluster, member, createdBy };
  const disk = new DiskTasks(files, engine);
  runTask(recover(disk, { identity, directoryPath, mayHaveGaps: engineMayHaveGaps }), (outcome) => {
    if (outcome instanceof RefusalError) return handler.onStorageRefused(outcome.refusal);
    assert(!(outcome instanceof TaskError), "a recovery fails only with a refusal");
    const { identity: owner, start, report, isEmpty } = outcome;
    if (report.isReplaced) {
      const text = `the journal in ${directoryPath} was missing or corrupt, and has been replaced; no data is lost, because the storage engine had stored all of it when the member stopped; find out what changed the directory`;
      events.event("warn", "journal-replaced", text, {});
    }
    const storage: JournaledStorage = new JournaledStorage(
      { files, engine, events, owner, start, isEmpty, limits, awaitsReaders },
      {
        onStorageReady: () => handler.onStorageOpened(storage, report),
        onStorageNotReady: (text) => handler.onStorageRefused({ code: "STORAGE_IO", text }),
      },
    );
  });
}
