import * as backup from "@kvorum/backup";
import type * as core from "@kvorum/core";

/**
 * The code that runs in simulated processes: core, or a copy of it with a planted bug. A copy has its own
 * copy of the backup package, which is built on it.
 */
export type CoreCode = typeof core & { readonly backup?: typeof backup };

export function backupOf(code: CoreCode): typeof backup {
  return code.backup ?? backup;
}
