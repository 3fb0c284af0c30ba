/** Blocking changes of small files that survive a power cut. A new name needs a sync of its directory. */
import { closeSync, fsyncSync, mkdirSync, openSync, renameSync, writeFileSync } from "node:fs";
import { dirname, resolve } from "node:path";

/** Replaces a file atomically and durably, by renaming a synced temporary file. */
export function writeDurably(
  path: string,
  textOf: (descriptor: number) => string | Uint8Array,
  mode = 0o600,
): void {
  const descriptor = openSync(`${path}.tmp`, "w", mode);
  try {
    writeFileSync(descriptor, textOf(descriptor));
    fsyncSync(descriptor);
  } finally {
    closeSync(descriptor);
  }
  renameSync(`${path}.tmp`, path);
  syncDirectory(dirname(path));
}

/** Creates a directory that only this user can access, including any missing parent directories. */
export function makeDirectoryDurably(dir: string): void {
  const first = mkdirSync(resolve(dir), { recursive: true, mode: 0o700 });
  if (first === undefined) return;
  for (let made = resolve(dir); made.length >= first.length; made = dirname(made))
    syncDirectory(dirname(made));
}

/** Fsyncs a directory, so that files created, renamed or removed in it survive a power cut. */
export function syncDirectory(dir: string): void {
  const descriptor = openSync(dir, "r");
  try {
    fsyncSync(descriptor);
  } finally {
    closeSync(descriptor);
  }
}
