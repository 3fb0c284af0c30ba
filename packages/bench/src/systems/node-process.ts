/** Starts Node processes for measurement, always with the flags and environment of a production member. */
import { join } from "node:path";
import { ServerProcess } from "../processes/server-process.ts";
import type { WorkDirectory } from "../processes/work-directory.ts";

const NODE_FLAGS = ["--max-semi-space-size=32"];
const NODE_ENVIRONMENT = { UV_THREADPOOL_SIZE: "8", MALLOC_ARENA_MAX: "2" };

/** `script` is the script's path followed by its arguments. `flags` are passed to `node` itself. */
export function nodeProcess(
  work: WorkDirectory,
  name: string,
  script: readonly string[],
  flags: readonly string[] = [],
  environment: Readonly<Record<string, string>> = {},
): ServerProcess {
  return new ServerProcess({
    name,
    program: process.execPath,
    words: [...NODE_FLAGS, ...flags, ...script],
    logFile: join(work.make("logs"), `${name.replaceAll(" ", "-")}.log`),
    env: { ...NODE_ENVIRONMENT, ...environment },
    speaks: true,
  });
}
