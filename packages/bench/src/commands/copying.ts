/** `npm run bench -- copying`: how long a new member takes to receive its share of the data. */
import type { Command } from "commander";
import type { ExitCode } from "../processes/failure.ts";
import { copyingText } from "../report/copying.ts";
import { runCopying } from "../runs/run-copying.ts";
import { deliver, onGround, progress, wholeNumber, type CommonFlags } from "./common-flags.ts";

const FULL = { keys: 1_000_000, rounds: 3 };
const QUICK = { keys: 100_000, rounds: 1 };

interface CopyingFlags extends CommonFlags {
  readonly keys?: number;
}

export function addCopying(program: Command, done: (code: ExitCode) => void): void {
  program
    .command("copying")
    .description("how long a fourth member takes to get its share of the data, with nothing beside it")
    .option("--keys <n>", "how many keys there are", wholeNumber)
    .action(async (_own: unknown, command: Command) => done(await copying(command.optsWithGlobals())));
}

async function copying(flags: CopyingFlags): Promise<ExitCode> {
  const size = flags.quick === true ? QUICK : FULL;
  const { keys = size.keys, rounds = size.rounds } = flags;
  const run = await onGround(flags, (ground) => runCopying(ground, { keys, rounds, onProgress: progress }));
  return deliver(run, copyingText(run), "copying", flags);
}
