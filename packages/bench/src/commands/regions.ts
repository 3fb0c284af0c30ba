/** `npm run bench -- regions`: the latency of reads and writes by policy, in three regions. */
import type { Command } from "commander";
import { BenchFailure } from "../processes/failure.ts";
import { requirePrograms } from "../processes/run-program.ts";
import { POLICIES, commandsOf } from "../regions/plan.ts";
import { runRegions, type RegionLatencies } from "../regions/run-regions.ts";
import { grouped, markdownTable, rounded } from "../report/markdown.ts";
import { writeTable } from "../report/page.ts";
import { runLine } from "../rounds/machine.ts";
import { deliver, requireFullRun, type CommonFlags } from "./common-flags.ts";

const FULL = { seconds: 60, warmUpSeconds: 15 };
const QUICK = { seconds: 5, warmUpSeconds: 1 };

export function addRegions(program: Command): void {
  program
    .command("regions")
    .description("measure p50 and p99 by policy in three distant regions (needs root; takes six minutes)")
    .option("--write", "write the table into the documents")
    .action(async (_own: unknown, command: Command) => {
      const flags = command.optsWithGlobals<CommonFlags & { readonly write?: true }>();
      requireFullRun(flags);
      if (process.getuid?.() !== 0) throw new BenchFailure("MISSING", "network namespaces need root");
      requirePrograms("iproute2 python3 gcc libc6-dev", "ip", "python3", "cc");
      const run = await runRegions({ ...(flags.quick === true ? QUICK : FULL), ...flags });
      const [table, line] = [latencyTable(run), runText(run)];
      deliver(run, `${line}\n\n${table}\n`, flags);
      if (flags.write !== true) return;
      writeTable("regions", table);
      writeTable("regions-run", line);
    });
}

function latencyTable({ cells }: RegionLatencies): string {
  const regions = new Set(cells.map(({ region }) => region));
  const heads = ["Policy", "Command", ...[...regions].map((region) => `p50 / p99 in \`${region}\`, ms`)];
  const rows = POLICIES.flatMap((policy) =>
    commandsOf(policy).map((command) => [
      `\`${policy}\``,
      `\`${command}\``,
      ...cells
        .filter((cell) => cell.policy === policy && cell.command === command)
        .map(({ p50Ms, p99Ms }) => `${rounded(p50Ms)} / ${rounded(p99Ms)}`),
    ]),
  );
  return markdownTable(heads, 2, rows);
}

function runText(run: RegionLatencies): string {
  const total = (what: "count" | "failed"): string =>
    grouped(run.cells.reduce((sum, cell) => sum + cell[what], 0));
  const cores = Object.entries(run.cores).map(([phase, used]) => `${phase} ${used.toFixed(1)}`);
  const failures = `${total("failed")} of ${total("count")} requests failed`;
  return `${runLine(run)}. ${failures}. Cores used by all members together: ${cores.join(", ")}.`;
}
