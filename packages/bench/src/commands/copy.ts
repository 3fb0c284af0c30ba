/** `npm run bench -- copy`: the speed and cost of copying data between members, and its effect on clients. */
import type { Command } from "commander";
import { errorCounts } from "../open-loop/recorder.ts";
import { progress } from "../processes/progress.ts";
import { RunResources } from "../processes/run-resources.ts";
import { grouped, markdownTable } from "../report/markdown.ts";
import { chosen } from "../rounds/chosen.ts";
import type { Usage } from "../scale/copy-usage.ts";
import { COPY_STEPS, CopyRun, type CopyOptions, type CopyResult } from "../scale/copy.ts";
import { GB, MB } from "../scale/cost.ts";
import { deliver, wholeNumber, type CommonFlags } from "./common-flags.ts";

const STEADY_SECONDS = 3;
const HEAD = [
  "step",
  "seconds",
  "MB/s",
  "senders' CPU s/GB (event loop)",
  "receivers' CPU s/GB (event loop)",
  "peak RSS MB: sender, receiver",
  "p99 ms: steady, during",
  "failed",
];
const HELP = `
--only selects among ${COPY_STEPS.join(", ")}; a leave includes a join. --seconds is the length of the steady phase before each step.
CPU time includes the clients' requests, so measure it without --rate. A request fails if it takes more than a second.`;

export function addCopy(program: Command): void {
  program
    .command("copy")
    .description("measure a restart, a lost disk, a join and a leave, each to its end")
    .option("--checkout <dir>", "measure this built checkout of another commit")
    .option("--megabytes <n>", "data on each member", wholeNumber, 300)
    .option("--value-bytes <n>", "size of a value, which consists of padding", wholeNumber, 1_000)
    .option("--cache <dir>", "keep data sets here for later runs; must be on the file system of --dir")
    .option("--rate <n>", "requests per second, half of them writes (default: no clients)", wholeNumber)
    .option("--memory <mb>", "limit each member's memory, including its page cache (needs root)", wholeNumber)
    .option(
      "--copy-rate <mb>",
      "the minimum speed of a recovery (limits.minRecoveryBytesPerSec), in MB per second",
      wholeNumber,
    )
    .addHelpText("after", HELP)
    .action((_own: unknown, command: Command) =>
      copy({
        seconds: STEADY_SECONDS,
        ...command.optsWithGlobals<CommonFlags & Omit<CopyOptions, "seconds">>(),
      }),
    );
}

async function copy(options: CommonFlags & CopyOptions): Promise<void> {
  const steps = new Set(
    chosen(
      "step",
      COPY_STEPS.map((name) => ({ name })),
      options.only,
    ).map(({ name }) => name),
  );
  if (steps.has("leave")) steps.add("join");
  const results: CopyResult[] = [];
  try {
    await RunResources.use(options.dir, async (resources) => {
      const run = await CopyRun.start(resources, options);
      for (const step of COPY_STEPS.filter((each) => steps.has(each))) {
        const result = await run[step]();
        results.push(result);
        progress(cellsOf(result).join(" | "));
      }
      await run.checkKeys();
    });
  } finally {
    if (results.length > 0)
      deliver({ options, results }, `${markdownTable(HEAD, 1, results.map(cellsOf))}\n`, options);
  }
}

function cellsOf({ step, bytes, seconds, member, others, phases }: CopyResult): string[] {
  const sides = step === "leave" ? [member, others] : [others, member];
  const perGb = (cpuSeconds: number): string => ((cpuSeconds * GB) / bytes).toFixed(1);
  const cost = ({ cpuSeconds, loopSeconds }: Usage): string => `${perGb(cpuSeconds)} (${perGb(loopSeconds)})`;
  const compared = phases.filter(({ name }) => name === "steady" || name === "during");
  const requests = phases.reduce((sum, { count, errors }) => sum + count + errors, 0);
  const failed = Object.entries(errorCounts(phases)).map(([code, count]) => `${count} ${code}`);
  return [
    step,
    seconds.toFixed(1),
    ...(bytes === 0 ? ["", "", ""] : [(bytes / MB / seconds).toFixed(1), ...sides.map(cost)]),
    sides.map(({ peakBytes }) => grouped(peakBytes / MB)).join(", "),
    compared.map(({ ofAll }) => ofAll.p99Ms.toFixed(1)).join(", "),
    `${failed.join(", ") || 0} of ${grouped(requests)}`,
  ];
}
