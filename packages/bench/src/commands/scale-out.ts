/** `npm run bench -- scale-out`: the CPU time of a request in clusters of 3 to 24 members. */
import type { Command } from "commander";
import { runScaleOut, type Pair, type RequestCost, type Route, type ScaleOut } from "../members/scale-out.ts";
import { grouped, markdownTable, rounded } from "../report/markdown.ts";
import { writeTable } from "../report/page.ts";
import { runLine } from "../rounds/machine.ts";
import { median } from "../rounds/statistics.ts";
import { deliver, requireFullRun, type CommonFlags } from "./common-flags.ts";

const FULL = { sizes: [6, 12, 24], rounds: 3, seconds: 8, warmUpSecondsPerMember: 3 };
const QUICK = { sizes: [6], rounds: 1, seconds: 5, warmUpSecondsPerMember: 1 };
const ROUTES = [
  ["anyMember", "any member"],
  ["replica", "cluster"],
] as const;

export function addScaleOut(program: Command): void {
  program
    .command("scale-out")
    .description("measure the CPU time of a request at 3, 6, 12 and 24 members (takes seven minutes)")
    .option("--write", "write the tables into the documents")
    .action(async (_own: unknown, command: Command) => {
      const flags = command.optsWithGlobals<CommonFlags & { readonly write?: true }>();
      requireFullRun(flags);
      const run = await runScaleOut({ ...(flags.quick === true ? QUICK : FULL), ...flags });
      const [summary, details] = [summaryTable(run), detailsText(run)];
      deliver(run, `${summary}\n\n${details}\n`, flags);
      if (flags.write !== true) return;
      writeTable("scale-out", summary);
      writeTable("scale-out-details", details);
    });
}

function medianOf<T>(rounds: readonly T[], read: (round: T) => number): number {
  return median(rounds.map(read));
}

/** The cluster's CPU time for a request as a multiple of the control's, in each round. */
function ratiosOf({ cluster, control }: Pair, route: Route): number[] {
  return cluster.costs[route].map(({ cpuUs }, round) => cpuUs / (control.costs[route][round]?.cpuUs ?? NaN));
}

function summaryTable({ pairs }: ScaleOut): string {
  const heads = ["Members", "Clients that use any member", "Cluster clients"];
  const rows = pairs.map((pair) => [
    String(pair.cluster.members),
    ...ROUTES.map(([route]) => median(ratiosOf(pair, route)).toFixed(2)),
  ]);
  return markdownTable(heads, 0, [["3", "1", "1"], ...rows]);
}

function detailsText(run: ScaleOut): string {
  const heads = [
    "clients",
    "members",
    "requests/s per member",
    "CPU µs per request",
    "range of the ratio",
    "bytes per request",
    "failed",
  ];
  const rows = ROUTES.flatMap(([route, name]) =>
    run.pairs.map((pair) => {
      const { members, costs } = pair.cluster;
      const ratios = ratiosOf(pair, route);
      const both = (read: (each: Pair["cluster"]) => number): string =>
        `${rounded(read(pair.cluster))} (${rounded(read(pair.control))})`;
      const cost = (what: keyof RequestCost): string =>
        both((each) => medianOf(each.costs[route], (round) => round[what]));
      const total = (what: "sent" | "failed"): string =>
        grouped([...costs[route], ...pair.control.costs[route]].reduce((sum, round) => sum + round[what], 0));
      return [
        name,
        String(members),
        rounded(medianOf(costs[route], ({ sent, seconds }) => (sent * pair.dilation) / seconds / members)),
        cost("cpuUs"),
        `${Math.min(...ratios).toFixed(2)}–${Math.max(...ratios).toFixed(2)}`,
        cost("peerBytes"),
        `${total("failed")} of ${total("sent")}`,
      ];
    }),
  );
  const legend = `Medians of ${run.rounds} rounds, with those of the control in parentheses.`;
  return `${runLine(run)}. ${legend}\n\n${markdownTable(heads, 1, rows)}`;
}
