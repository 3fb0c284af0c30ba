/** `setup.json`: what `kvorum setup` remembers between runs, apart from the members' configuration. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { readText } from "@kvorum/server/text-files";
import { writeAtomically } from "../dev/dev-directory.ts";
import { errorMessageOf, usage } from "../shell/failure.ts";
import { listOf, numberOf, objectOf, parseJson, stringOf } from "../shell/json.ts";

export interface SetupState {
  /** The current machines' client addresses, for commands that use the directory's `kvorum.yaml`. */
  readonly servers: readonly string[];
  /** The names of the machines that the cluster has removed. */
  readonly removed: readonly string[];
  /** The machines that were named again, with the Unix time in ms. Earlier removals no longer count. */
  readonly invited: readonly { readonly name: string; readonly atMs: number }[];
  readonly archive: string;
  /** The number of backup workers in each region. */
  readonly backupWorkers: number;
}

export const DEFAULT_ARCHIVE = "/var/lib/kvorum-backup/archive";
const STATE_FILE = "setup.json";

/** Returns the defaults if the directory has no such file. Throws a usage error if the file is unusable. */
export function readState(dir: string): SetupState {
  const path = join(dir, STATE_FILE);
  if (!existsSync(path))
    return { servers: [], removed: [], invited: [], archive: DEFAULT_ARCHIVE, backupWorkers: 1 };
  try {
    const file = objectOf(parseJson(readText(path), "the file"), "the file");
    return {
      servers: listOf(file["servers"], "servers", stringOf),
      removed: listOf(file["removed"], "removed", stringOf),
      invited: listOf(file["invited"], "invited", (item, what) => {
        const { name, atMs } = objectOf(item, what);
        return { name: stringOf(name, what), atMs: numberOf(atMs, what) };
      }),
      archive: stringOf(file["archive"], "archive"),
      backupWorkers: numberOf(file["backupWorkers"], "backupWorkers"),
    };
  } catch (error) {
    throw usage(`${path} cannot be used: ${errorMessageOf(error)}`, "restore the file from a copy");
  }
}

export function writeState(dir: string, state: SetupState): void {
  writeAtomically(join(dir, STATE_FILE), `${JSON.stringify(state, null, 2)}\n`);
}
