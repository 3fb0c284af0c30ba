/** Explains why the storage engine does not open, and the next step. */
import { dirname } from "node:path";
import { freshStartAdvice } from "@kvorum/core";

export type EngineRefusalCode =
  | "IN_USE"
  | "ENGINE_LIBRARY"
  | "ENGINE_MISSING"
  | "ENGINE_CLOSED"
  | "ENGINE_CORRUPT";

export interface EngineRefusal {
  readonly code: EngineRefusalCode;
  readonly text: string;
}

/** Errors caused by the environment, such as permissions or a full disk. The engine's files may be intact. */
const FIXABLE =
  /permission denied|not permitted|no space left|read-only file system|too many open files|cannot allocate/i;

function nextStep(text: string): string {
  if (/no space left/i.test(text)) return "free some disk space";
  if (/permission denied|not permitted/i.test(text))
    return "give this user permission to read and write its files";
  return "fix the reported error";
}

/** Turns `text`, RocksDB's error from opening `path`, into a refusal with advice for the operator. */
export function openRefusal(path: string, text: string): EngineRefusal {
  // RocksDB also names the file LOCK if it cannot open it, which has nothing to do with another process.
  if (/While lock file|lock hold by current process/.test(text)) {
    return {
      code: "IN_USE",
      text: `${path} is in use by another process (or by another member in this process); stop that process or member first, or give this member its own directory (${text})`,
    };
  }
  if (FIXABLE.test(text) || text.includes("/LOCK:")) {
    return {
      code: "ENGINE_CLOSED",
      text: `${path} cannot be opened: ${text}; the data may be intact: ${nextStep(text)}, then start again`,
    };
  }
  const dataDir = dirname(path);
  if (text.includes("does not exist")) {
    return {
      code: "ENGINE_MISSING",
      text: `the directory belongs to a member, but its storage engine's files are missing (${text}); restore them, or ${freshStartAdvice(dataDir)}`,
    };
  }
  return {
    code: "ENGINE_CORRUPT",
    text: `the storage engine's files are corrupt (${text}); check the disk, then ${freshStartAdvice(dataDir)}`,
  };
}
