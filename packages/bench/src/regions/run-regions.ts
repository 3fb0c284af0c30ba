/** Measures the latency of reads and writes under each policy, in a real cluster of three distant regions. */
import { writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { cpuUsOf } from "../processes/cpu-time.ts";
import { progress } from "../processes/progress.ts";
import { RunResources } from "../processes/run-resources.ts";
import { describeRun, type BenchRun } from "../rounds/machine.ts";
import { guideClientSource } from "../year/guide-client.ts";
import { applicationHostOf, LabCluster } from "../year/lab-cluster.ts";
import { COMMANDS, POLICIES, type Cell, type Plan } from "./plan.ts";

export interface RegionOptions {
  readonly seconds: number;
  readonly warmUpSeconds: number;
  readonly dir?: string;
}

export interface RegionLatencies extends BenchRun, RegionOptions {
  readonly cells: readonly Cell[];
  /** The cores that all members together used under each policy. Full cores would spoil the latencies. */
  readonly cores: readonly number[];
}

/** Requests per second from each region, for each command. */
const RATE = 10;
const WARM_UP_RATE = 30;
const ROUND_TRIPS_MS: Readonly<Record<string, number>> = { "eu us": 70, "asia us": 110, "asia eu": 150 };
const APPLICATION = fileURLToPath(new URL("application-main.js", import.meta.url));

function roundTripMs(...regions: string[]): number {
  return ROUND_TRIPS_MS[regions.toSorted().join(" ")] ?? 0;
}

export function runRegions(options: RegionOptions): Promise<RegionLatencies> {
  return RunResources.use(options.dir, async (resources) => {
    const run = describeRun(resources);
    progress("starting three regions");
    const cluster = await LabCluster.start(resources, 3, { policies: POLICIES, roundTripMs });
    const applications = cluster.regions.map((region) => {
      writeFileSync(cluster.path(`${region}-client.mjs`), guideClientSource(region));
      const host = applicationHostOf(region);
      const [program = "", ...words] = cluster.nodeOn(host, APPLICATION, region);
      return resources.spawn(host, program, words, { hasIpc: true });
    });
    await Promise.all(applications.map((application) => application.nextMessage("started")));
    const send = async (policy: Plan["policy"], perSecond: number, seconds: number): Promise<Cell[]> => {
      const replies = applications.map((application) => application.nextMessage("cells"));
      const turnMs = 1000 / (perSecond * COMMANDS.length * applications.length);
      for (const [at, application] of applications.entries())
        application.notify({ policy, perSecond, seconds, delayMs: at * turnMs } satisfies Plan);
      return (await Promise.all(replies)).flat() as Cell[];
    };
    progress("warming up");
    for (const policy of POLICIES) await send(policy, WARM_UP_RATE, options.warmUpSeconds);
    const pids = cluster.members.map((name) => cluster.member(name).pid);
    const [cells, cores]: [Cell[], number[]] = [[], []];
    // The policies take turns, because together they would fill two cores.
    for (const policy of POLICIES) {
      progress(`measuring ${policy}`);
      const [startMs, startUs] = [performance.now(), cpuUsOf(pids)];
      cells.push(...(await send(policy, RATE, options.seconds)));
      cores.push((cpuUsOf(pids) - startUs) / 1000 / (performance.now() - startMs));
    }
    return { ...run, ...options, cells, cores };
  });
}
