/** Flags and helpers that all benchmark commands share. */
import { writeFileSync } from "node:fs";
import { InvalidArgumentError } from "commander";
import { EXIT, type ExitCode } from "../processes/failure.ts";
import type { Ground } from "../systems/system.ts";
import { FreePorts } from "../processes/free-ports.ts";
import { WorkDirectory } from "../processes/work-directory.ts";

export interface CommonFlags {
  readonly quick?: true;
  readonly rounds?: number;
  readonly seconds?: number;
  /** Run only the rows or scenarios whose name contains one of these strings. */
  readonly only?: readonly string[];
  readonly json?: string;
  readonly dir?: string;
}

export function wholeNumber(text: string): number {
  if (!/^[1-9][0-9]{0,6}$/.test(text)) throw new InvalidArgumentError("It takes a whole number from 1.");
  return Number(text);
}

export function seconds(text: string): number {
  if (!/^[0-9]{1,4}(\.[0-9]{1,3})?$/.test(text) || Number(text) === 0)
    throw new InvalidArgumentError("It takes seconds, such as 5 or 1.5.");
  return Number(text);
}

export function another(text: string, before: readonly string[] = []): string[] {
  return [...before, text];
}

/** Prints a progress message to stderr. Stdout is reserved for results. */
export function progress(text: string): void {
  process.stderr.write(`${text}\n`);
}

/** Runs `use` with a temporary work directory and a port allocator, and removes the directory afterwards. */
export async function onGround<T>({ dir }: CommonFlags, use: (ground: Ground) => Promise<T>): Promise<T> {
  const work = new WorkDirectory(dir);
  try {
    return await use({ work, ports: new FreePorts() });
  } finally {
    work.remove();
  }
}

/** Prints the results, saves them if `--json` is given, and returns the exit code. */
export function deliver(run: object, text: string, { json }: CommonFlags): ExitCode {
  process.stdout.write(text);
  if (json !== undefined)
    writeFileSync(
      json,
      `${JSON.stringify(run, null, 2)}
`,
    );
  return EXIT.measured;
}
