/**
 * The paths of the scripts beside this module in the bundle, which has no folders
 * (design/decisions.md#bundle).
 */
import { fileURLToPath } from "node:url";

/** Path of the script that runs a member as a separate process: `node SCRIPT --config FILE`. */
export const memberEntry = fileURLToPath(new URL("./main.js", import.meta.url));

export const bulkThreadEntry = fileURLToPath(new URL("./bulk-thread.js", import.meta.url));
