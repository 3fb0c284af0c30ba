import * as backup from "@kvorum/backup";
import type * as core from "@kvorum/core";
import type { MemoryBulkWorker } from "@kvorum/core/for-simulator";

/**
 * The code that runs in simulated processes: core, or a copy of it with a planted bug. A copy brings its
 * own versions of what is built on core.
 */
export type CoreCode = typeof core & {
  readonly backup?: typeof backup;
  readonly MemoryBulkWorker?: typeof MemoryBulkWorker;
};

export function backupOf(code: CoreCode): typeof backup {
  return code.backup ?? backup;
}
