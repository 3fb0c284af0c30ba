/**
 * Detects that a data directory was copied: a file in it records its own inode and creation time. A copy may lack
 * acknowledged writes, and no peer may be left to notice. Snapshots of a whole volume keep both values; peers detect
 * those.
 *
 * A copy that is put over the old files keeps their inodes. So a running member keeps replacing the file with a new one: the
 * text in an older copy then names an inode that is gone. The file's ctime would be simpler, but `rsync` does not touch a file
 * that never changes, and `chown -R` at each start of a container would start a recovery, which needs all other members.
 */
import {
  type BigIntStats,
  closeSync,
  fstatSync,
  fsyncSync,
  openSync,
  readFileSync,
  renameSync,
  writeSync,
} from "node:fs";
import { type FileHandle, open, readFile, rename, rm, stat } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { Doubt } from "@kvorum/core";

export const PLACE_FILE = "place";
/** What the member was told when it joined a running cluster. */
export const JOINED_FILE = "joined.json";
/** A copy of the cluster's users. */
export const USERS_FILE = "users.json";

/** Begins the file of a directory that is known to lack something. */
const LACKS = "lacks something: ";

/** A copy from the last so many ms before a crash has the same mark as the directory that it is put over. */
const RENEW_EVERY_MS = 5_000;

/** Of a directory that belongs to a member. Null: it is where it was, or has not been marked yet. Throws what the disk says. */
export function doubtAbout(dir: string): Doubt | null {
  const path = join(dir, PLACE_FILE);
  const found = readMark(path);
  if (found === null) writeDurably(path, markOf);
  if (found === null || found.text === found.own) return null;
  const text = found.text.startsWith(LACKS)
    ? found.text.slice(LACKS.length).trim()
    : `${dir} is a copy of this member's data directory, and may lack what was written since it was made`;
  return { text, resolve: () => writeDurably(path, markOf) };
}

/** The directory lacks what its member has acknowledged, for this reason (a clause). It is told at the next start. */
export function noteLoss(dir: string, why: string): void {
  writeDurably(join(dir, PLACE_FILE), () => `${LACKS}${why}\n`);
}

/**
 * Replaces the directory's mark now, then every `everyMs`, and a last time when the returned function is called at a stop.
 * Never rejects. It does not block the event loop, which has to keep running when the disk hangs.
 */
export async function keepRenewingMark(dir: string, everyMs = RENEW_EVERY_MS): Promise<() => Promise<void>> {
  let renewal: Promise<void> | null = null;
  // After a failure, as on a full disk, the old mark stays valid. The journal reports a disk that fails.
  const renew = (): Promise<void> =>
    (renewal ??= renewMark(dir)
      .catch(() => undefined)
      .finally(() => (renewal = null)));
  await renew();
  const timer = setInterval(() => void renew(), everyMs).unref();
  return async () => {
    clearInterval(timer);
    await renewal;
    await renew();
  };
}

/** Leaves a mark alone that does not match its file: the doubt has to outlive restarts until the member has recovered. */
async function renewMark(dir: string): Promise<void> {
  const path = join(dir, PLACE_FILE);
  if ((await readFile(path, "latin1")) !== markText(await stat(path, { bigint: true }))) return;
  // Not the temporary name of `writeDurably`, which may run meanwhile.
  const next = `${path}.next`;
  await rm(next, { force: true });
  await synced(next, "wx", async (file) => file.writeFile(markText(await file.stat({ bigint: true }))));
  await rename(next, path);
  await synced(dir, "r");
}

async function synced(
  path: string,
  flags: string,
  write?: (file: FileHandle) => Promise<void>,
): Promise<void> {
  const file = await open(path, flags, 0o600);
  try {
    await write?.(file);
    await file.sync();
  } finally {
    await file.close();
  }
}

/** What the file says, and what it would have to say where it is. Null: there is none. */
function readMark(path: string): { readonly text: string; readonly own: string } | null {
  let descriptor: number;
  try {
    descriptor = openSync(path, "r");
  } catch (error) {
    if (error instanceof Error && "code" in error && error.code === "ENOENT") return null;
    throw error;
  }
  try {
    return { text: readFileSync(descriptor, "latin1"), own: markOf(descriptor) };
  } finally {
    closeSync(descriptor);
  }
}

/** Writes a file whole or not at all, durably. */
export function writeDurably(path: string, textOf: (descriptor: number) => string): void {
  const descriptor = openSync(`${path}.tmp`, "w", 0o600);
  try {
    writeSync(descriptor, textOf(descriptor));
    fsyncSync(descriptor);
  } finally {
    closeSync(descriptor);
  }
  renameSync(`${path}.tmp`, path);
  syncDirectory(dirname(path));
}

/** What was made, moved or removed in it outlives a power cut. */
export function syncDirectory(dir: string): void {
  const descriptor = openSync(dir, "r");
  try {
    fsyncSync(descriptor);
  } finally {
    closeSync(descriptor);
  }
}

function markOf(descriptor: number): string {
  return markText(fstatSync(descriptor, { bigint: true }));
}

function markText({ ino, birthtimeNs }: BigIntStats): string {
  return `inode ${ino} made ${birthtimeNs}\n`;
}
