/** `npm run bench -- regions`: how a remote region affects the latency of clients in the local region. */
import type { Command } from "commander";
import type { ExitCode } from "../processes/failure.ts";
import { regionsText } from "../report/regions.ts";
import { runRegions } from "../runs/run-regions.ts";
import { deliver, onGround, progress, wholeNumber, type CommonFlags } from "./common-flags.ts";

const FULL = { keys: 1_000_000, rounds: 5, seconds: 20 };
const QUICK = { keys: 20_000, rounds: 1, seconds: 5 };
const PER_SECOND = 1_000;

interface RegionsFlags extends CommonFlags {
  readonly keys?: number;
  readonly rate?: number;
  readonly farDir?: string;
}

export function addRegions(program: Command, done: (code: ExitCode) => void): void {
  program
    .command("regions")
    .description("requests of one region while another one is far away, cut off, and coming back")
    .option("--keys <n>", "how many keys are written during the outage", wholeNumber)
    .option("--rate <n>", `requests a second (${PER_SECOND})`, wholeNumber)
    .option("--far-dir <dir>", "for the data of the other region, on another disk or in memory (/dev/shm)")
    .action(async (_own: unknown, command: Command) => done(await regions(command.optsWithGlobals())));
}

async function regions(flags: RegionsFlags): Promise<ExitCode> {
  const size = flags.quick === true ? QUICK : FULL;
  const {
    keys = size.keys,
    rounds = size.rounds,
    seconds = size.seconds,
    rate = PER_SECOND,
    farDir = null,
  } = flags;
  const run = await onGround(flags, (ground) =>
    runRegions(ground, {
      keys,
      rounds,
      windowSeconds: seconds,
      perSecond: rate,
      farDir,
      onProgress: progress,
    }),
  );
  return deliver(run, regionsText(run), flags);
}
