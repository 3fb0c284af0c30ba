/**
 * How many table files the engine may keep open. A read of a file that is not open loads its whole index and filter first,
 * hundreds of kilobytes. So the engine should keep all files open, but it must leave descriptors for clients and peers.
 */
import { readFileSync } from "node:fs";

/** For systems that do not tell their limit. */
const LIMIT_UNKNOWN = 1_024;
/** Containers often have a limit of a billion. */
const FILES_MAX = 1_048_576;
/** RocksDB's `target_file_size_base`. */
const FILE_BYTES = 64 * 1024 * 1024;
/** The warning comes before reads get slow. */
const WARNING_SHARE = 0.8;

/** Half of the process's limit of open files. `limits`: the text of /proc/self/limits. */
export function engineFilesMax(limits = ownLimits()): number {
  const soft = /^Max open files +(\d+)/m.exec(limits)?.[1];
  return Math.min(FILES_MAX, Math.floor(Number(soft ?? LIMIT_UNKNOWN) / 2));
}

/** What to tell the operator of an engine whose files have so many bytes; null while it can keep them all open with ease. */
export function openFilesWarning(engineBytes: number, filesMax: number): string | null {
  const files = Math.ceil(engineBytes / FILE_BYTES);
  if (files < WARNING_SHARE * filesMax) return null;
  return `the storage engine has about ${files} files and may keep ${filesMax} open, half of this process's limit; beyond that, reads are several times slower; raise the limit of open files (LimitNOFILE, ulimit -n) to at least ${4 * files} and restart the member`;
}

function ownLimits(): string {
  try {
    return readFileSync("/proc/self/limits", "latin1");
  } catch {
    return "";
  }
}
