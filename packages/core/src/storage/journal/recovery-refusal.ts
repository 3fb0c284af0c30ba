import { TaskError } from "../../base/task.ts";

/** Reasons for refusing to open a data directory. Nothing on disk changes, and the text says what to do. */
export type StorageRefusalCode =
  | "OTHER_CLUSTER"
  | "OTHER_MEMBER"
  | "NEWER_FORMAT"
  | "OLDER_FORMAT"
  | "IDENTITY_CORRUPT"
  | "IDENTITY_MISSING"
  | "JOURNAL_CORRUPT"
  | "JOURNAL_MISSING"
  | "STORAGE_IO";

export interface StorageRefusal {
  readonly code: StorageRefusalCode;
  readonly text: string;
}

/** Ends a task of the storage with a refusal. */
export class RefusalError extends TaskError {
  readonly refusal: StorageRefusal;

  constructor(code: StorageRefusalCode, text: string) {
    super(code, text);
    this.refusal = { code, text };
  }
}
