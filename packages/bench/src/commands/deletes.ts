/** `npm run bench -- deletes`: whether disk and memory use stay flat while keys are written and deleted. */
import type { Command } from "commander";
import type { ExitCode } from "../processes/failure.ts";
import { deletesText } from "../report/deletes.ts";
import { runDeletes } from "../runs/run-deletes.ts";
import { deliver, onGround, progress, wholeNumber, type CommonFlags } from "./common-flags.ts";

const FULL_SECONDS = 600;
const QUICK_SECONDS = 60;
const PER_SECOND = 2_000;

interface DeletesFlags extends CommonFlags {
  readonly rate?: number;
}

export function addDeletes(program: Command, done: (code: ExitCode) => void): void {
  program
    .command("deletes")
    .description("disk and memory while keys are written and deleted, with as many reads beside it")
    .option("--rate <n>", `deletes a second (${PER_SECOND})`, wholeNumber)
    .action(async (_own: unknown, command: Command) => done(await deletes(command.optsWithGlobals())));
}

async function deletes(flags: DeletesFlags): Promise<ExitCode> {
  const { rate = PER_SECOND, seconds = flags.quick === true ? QUICK_SECONDS : FULL_SECONDS } = flags;
  const run = await onGround(flags, (ground) =>
    runDeletes(ground, { perSecond: rate, seconds, onProgress: progress }),
  );
  return deliver(run, deletesText(run), flags);
}
