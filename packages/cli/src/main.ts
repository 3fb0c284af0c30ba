/** Entry point of the CLI, called by `bin/kvorum.js`. */
import { setDefaultAutoSelectFamilyAttemptTimeout } from "node:net";
import { addressAttemptMs } from "@kvorum/client/name-lookup";
import { EXIT, errorMessageOf } from "./shell/failure.ts";
import { run } from "./program.ts";
import { processTerminal } from "./shell/terminal.ts";

/** Runs a command line and sets the process's exit code. `argv` excludes `node` and the script. */
export async function main(argv: readonly string[]): Promise<void> {
  // Connections to S3 and to Redis do not use `NameLookup`, and get the limit from Node's default.
  setDefaultAutoSelectFamilyAttemptTimeout(addressAttemptMs());
  const terminal = processTerminal();
  try {
    process.exitCode = await run(argv, terminal);
  } catch (error) {
    const stack = error instanceof Error && error.stack !== undefined ? error.stack : errorMessageOf(error);
    terminal.err(`kvorum: internal error (this is a bug in kvorum):\n${stack}\n`);
    process.exitCode = EXIT.crashed;
  }
}
