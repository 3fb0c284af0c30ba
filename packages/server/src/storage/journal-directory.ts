/**
 * Finds a member's journal and identity file. They are in the data directory itself, unless an operator has
 * created a subdirectory for them, to mount a volume there.
 *
 * On one volume, the journal's fsyncs queue behind the I/O of compactions. The engine stays in the data
 * directory, because its checkpoints are hard links, and the reserve is measured there. The journal's volume
 * is not watched, so a member refuses one that is too small for the largest possible journal.
 *
 * The identity file goes with the journal, so that the loss of either volume is noticed: the member then
 * finds rows without an identity, or an identity without an engine, and does not start.
 */
import { existsSync, statSync, statfsSync } from "node:fs";
import { join } from "node:path";
import { IDENTITY_FILE } from "@kvorum/core";

export const JOURNAL_DIR = "journal";

const GIB = 2 ** 30;
/** Room for the segments that the engine has not flushed yet, and for the spare ones. */
const WORKING_BYTES = GIB;

export function journalDirOf(dataDir: string): string {
  const own = join(dataDir, JOURNAL_DIR);
  return existsSync(own) ? own : dataDir;
}

/**
 * Returns an error message if the journal's subdirectory cannot be used, otherwise null. A member watches
 * only the free space of its data volume, so another volume must have room for the largest possible journal.
 */
export function checkJournalDir(dataDir: string, retentionBytes: number): string | null {
  const dir = journalDirOf(dataDir);
  if (dir === dataDir) return null;
  if (existsSync(join(dataDir, IDENTITY_FILE)))
    return `${dir} exists, but the journal is still in ${dataDir}; move the files journal-*, spare-* and ${IDENTITY_FILE} into ${dir}, and start again`;
  if (statSync(dir).dev === statSync(dataDir).dev) return null;
  const { blocks, bsize } = statfsSync(dir);
  const neededBytes = retentionBytes + WORKING_BYTES;
  if (blocks * bsize >= neededBytes) return null;
  return `the volume at ${dir} has ${((blocks * bsize) / GIB).toFixed(1)} GiB, but the journal can grow to ${(neededBytes / GIB).toFixed(1)} GiB, which is limits.journalRetentionBytes plus 1 GiB; enlarge the volume, or lower that setting`;
}
