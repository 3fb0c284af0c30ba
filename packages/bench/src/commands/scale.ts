/** `npm run bench -- scale`: the costs that could grow with the data that a member stores. */
import type { Command } from "commander";
import { BenchFailure, EXIT, type ExitCode } from "../processes/failure.ts";
import { markdownTable } from "../report/markdown.ts";
import { describeMachine, machineLine } from "../rounds/machine.ts";
import type { Cost } from "../scale/cost.ts";
import { PARTS } from "../scale/parts.ts";
import { another, deliver, onGround, progress, type CommonFlags } from "./common-flags.ts";

const QUICK_SHARE = 0.02;
const NAMES = Object.keys(PARTS).join(", ");

export function addScale(program: Command, done: (code: ExitCode) => void): void {
  program
    .command("scale")
    .description("start, repair, copying and reads with much data; takes an hour and 50 GB of disk")
    .option("--only <name>", `only parts whose name begins with this: ${NAMES}`, another)
    .action(async (_own: unknown, command: Command) => done(await scale(command.optsWithGlobals())));
}

async function scale(flags: CommonFlags): Promise<ExitCode> {
  const chosen = Object.entries(PARTS).filter(
    ([name]) => flags.only?.some((part) => name.startsWith(part)) ?? true,
  );
  if (chosen.length === 0) throw new BenchFailure("USAGE", `--only matches none of ${NAMES}`, EXIT.usage);
  const rows: string[][] = [];
  const report = ({ what, size, measured, perTerabyte }: Cost): void => {
    rows.push([what, size, measured, ...[1, 4].map((terabytes) => perTerabyte?.(terabytes) ?? "same")]);
    progress(`${what}, ${size}: ${measured}`);
  };
  for (const [, part] of chosen)
    await onGround(flags, (ground) => part(ground, flags.quick === true ? QUICK_SHARE : 1, report));
  const machine = await onGround(flags, async ({ work }) => describeMachine(work));
  const run = { kind: "scale", at: new Date().toISOString(), machine, rows };
  const table = markdownTable(
    ["cost", "size", "measured", "1 TB, extrapolated", "4 TB, extrapolated"],
    ["left", "left", "left", "right", "right"],
    rows,
  );
  return deliver(run, `${run.at.slice(0, 10)}; ${machineLine(machine)}.\n\n${table}\n`, flags);
}
