/** `npm run bench -- background`: how a returning member affects request latency, with background work on and off. */
import type { Command } from "commander";
import type { ExitCode } from "../processes/failure.ts";
import { backgroundText, type BackgroundRun, type Mode } from "../report/background.ts";
import { runFaults, type Faults } from "../runs/run-faults.ts";
import { deliver, onGround, progress, wholeNumber, type CommonFlags } from "./common-flags.ts";

const QUICK = { rounds: 1, seconds: 10, keys: 20_000 };
const FULL = { rounds: 3, seconds: 30, keys: 100_000 };
/** The offered load, as a fraction of the cluster's maximum throughput when it has no other work. */
const SHARE = 0.8;

/** Limits that turn background work off. One operation per second is the lowest possible budget, and is negligible. */
const OFF = { backgroundOpsMax: 1, scrubPassMs: 0 };

interface BackgroundFlags extends CommonFlags {
  readonly rate?: number;
}

export function addBackground(program: Command, done: (code: ExitCode) => void): void {
  program
    .command("background")
    .description("latencies at 80 % load while a member is dead and comes back, background work on and off")
    .option("--rate <n>", "requests a second (80 % of what the cluster takes)", wholeNumber)
    .action(async (_own: unknown, command: Command) => done(await background(command.optsWithGlobals())));
}

async function background(flags: BackgroundFlags): Promise<ExitCode> {
  const sizes = flags.quick === true ? QUICK : FULL;
  const runs: { readonly mode: Mode; readonly faults: Faults }[] = [];
  // Unless `--rate` is given, the first run determines the request rate and all later runs reuse it.
  let perSecond = flags.rate ?? null;
  for (let round = 1; round <= (flags.rounds ?? sizes.rounds); round++) {
    for (const mode of ["on", "off"] as const) {
      progress(`round ${round}: background ${mode}`);
      // Each run gets a fresh cluster, whose members have not missed any writes yet.
      const faults = await onGround(flags, (ground) =>
        runFaults(ground, {
          rounds: 1,
          phaseSeconds: flags.seconds ?? sizes.seconds,
          keys: sizes.keys,
          massKeys: 0,
          only: ["kill"],
          perSecond,
          share: SHARE,
          limits: mode === "on" ? {} : OFF,
          onProgress: progress,
        }),
      );
      perSecond = faults.perSecond;
      runs.push({ mode, faults });
    }
  }
  const run: BackgroundRun = {
    kind: "background",
    runs,
  };
  return deliver(run, backgroundText(run), flags);
}
