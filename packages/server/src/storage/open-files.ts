/**
 * How many table files the engine may keep open. A read of a file that is not open loads its whole index and filter first,
 * hundreds of kilobytes. So the engine should keep all files open, but it must leave descriptors for clients and peers.
 */
import { readFileSync } from "node:fs";

/** The open-file limit assumed on systems without `/proc/self/limits`. */
const LIMIT_UNKNOWN = 1_024;
/** Cap on the engine's open files, because containers often have a limit of a billion. */
const FILES_MAX = 1_048_576;
/** Typical size of a table file: RocksDB's `target_file_size_base`. */
const FILE_BYTES = 64 * 1024 * 1024;
/** Warn at this fraction of the engine's open-file limit, before reads get slow. */
const WARNING_SHARE = 0.8;

/** How many files the engine may keep open: half of the process's limit. `limits` is the text of `/proc/self/limits`. */
export function engineFilesMax(limits = ownLimits()): number {
  const soft = /^Max open files +(\d+)/m.exec(limits)?.[1];
  return Math.min(FILES_MAX, Math.floor(Number(soft ?? LIMIT_UNKNOWN) / 2));
}

/**
 * Returns a warning for the operator if an engine of `engineBytes` is close to needing more than `filesMax` open files,
 * otherwise null.
 */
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
