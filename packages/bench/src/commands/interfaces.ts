/** `npm run bench -- interfaces`: the CPU time of every interface, beside Redis and another commit. */
import type { Command } from "commander";
import { bulkWorkloads } from "../interfaces/bulk.ts";
import { REQUESTS } from "../interfaces/requests.ts";
import { type UnitCost, type WorkloadCosts, measureWorkloads } from "../interfaces/run-interfaces.ts";
import { RunResources } from "../processes/run-resources.ts";
import { requirePrograms } from "../processes/run-program.ts";
import { estimateText, markdownTable, rounded } from "../report/markdown.ts";
import { writeTable } from "../report/page.ts";
import { chosen } from "../rounds/chosen.ts";
import { type BenchRun, describeRun, runLine } from "../rounds/machine.ts";
import { median, pairedRatio } from "../rounds/statistics.ts";
import { type CommonFlags, deliver, requireFullRun } from "./common-flags.ts";

export interface InterfacesRun extends BenchRun {
  readonly costs: readonly WorkloadCosts[];
}

type Flags = CommonFlags & { readonly baseline?: string; readonly write?: true };

const FULL = { rounds: 3, keys: 100_000 };
const QUICK = { rounds: 1, keys: 5_000 };

export function addInterfaces(program: Command): void {
  program
    .command("interfaces")
    .description("measure the CPU time of every interface, beside Redis and --baseline (takes 20 minutes)")
    .option("--write", "write the table into the documents")
    .action((_own: unknown, command: Command) => interfaces(command.optsWithGlobals()));
}

async function interfaces(flags: Flags): Promise<void> {
  requireFullRun(flags);
  requirePrograms("redis-server", "redis-server");
  const options = { ...(flags.quick === true ? QUICK : FULL), ...flags };
  const groups = [REQUESTS, bulkWorkloads(options.keys)];
  const wanted = chosen("workload", groups.flat(), flags.only);
  const costs: WorkloadCosts[] = [];
  // Each group gets new servers, because a backup would otherwise include the keys of the requests.
  for (const group of groups) {
    const workloads = group.filter((workload) => wanted.includes(workload));
    if (workloads.length === 0) continue;
    costs.push(...(await RunResources.use(flags.dir, (each) => measureWorkloads(each, workloads, options))));
  }
  const run = await RunResources.use(flags.dir, async (resources) => ({ ...describeRun(resources), costs }));
  const text = `${runLine(run)}.\n\n${costTable(costs)}\n`;
  deliver(run satisfies InterfacesRun, text, flags);
  if (flags.write === true) writeTable("interfaces", text);
}

const totalUs = ({ serverUs, commandUs }: UnitCost): number => serverUs + commandUs;
const elapsedUs = (cost: UnitCost): number => cost.elapsedUs;
const writtenKb = ({ writtenBytes }: UnitCost): number => writtenBytes / 1_000;

function middle(rounds: readonly UnitCost[], of: (cost: UnitCost) => number): string {
  return rounded(median(rounds.map(of)));
}

function costTable(costs: readonly WorkloadCosts[]): string {
  const heads = [
    "workload",
    "CPU µs",
    "÷ baseline",
    "Redis, CPU µs",
    "elapsed µs",
    "÷ baseline",
    "written kB",
  ];
  const rows = costs.map(({ name, rounds: { kvorum = [], baseline, redis } }) => {
    const ratio = (of: (cost: UnitCost) => number): string =>
      baseline === undefined ? "" : estimateText(pairedRatio(kvorum.map(of), baseline.map(of)));
    const command = kvorum.some(({ commandUs }) => commandUs > 0)
      ? ` + ${middle(kvorum, ({ commandUs }) => commandUs)}`
      : "";
    return [
      name,
      `${middle(kvorum, ({ serverUs }) => serverUs)}${command}`,
      ratio(totalUs),
      redis === undefined ? "" : middle(redis, totalUs),
      middle(kvorum, elapsedUs),
      ratio(elapsedUs),
      middle(kvorum, writtenKb),
    ];
  });
  return markdownTable(heads, 1, rows);
}
