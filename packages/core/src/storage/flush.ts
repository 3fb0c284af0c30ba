import { type Task, wait } from "../base/task.ts";
import type { Storage } from "../ports/storage.ts";

/** `Storage.flush`, for background tasks. */
export function flush(storage: Storage): Task {
  return wait((resume) => storage.flush({ onStored: () => resume(), onRows: () => undefined }, 0));
}
