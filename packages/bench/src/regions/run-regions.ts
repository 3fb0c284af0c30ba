/** Measures the latency of reads and writes under each policy, in a real cluster of three distant regions. */
import { writeFileSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { cpuUsOf } from "../processes/cpu-time.ts";
import { progress } from "../processes/progress.ts";
import { RunResources } from "../processes/run-resources.ts";
import { describeRun, type BenchRun } from "../rounds/machine.ts";
import { guideClientSource } from "../year/guide-client.ts";
import { applicationHostOf, LabCluster } from "../year/lab-cluster.ts";
import { POLICIES, commandsOf, type Cell, type Plan } from "./plan.ts";

export interface RegionOptions {
  readonly seconds: number;
  readonly warmUpSeconds: number;
  readonly dir?: string;
}

export interface RegionLatencies extends BenchRun, RegionOptions {
  readonly cells: readonly Cell[];
  /** The cores that all members together used. The latencies include waiting for them. */
  readonly cores: Readonly<Record<string, number>>;
}

/** Requests per second from each region, for each command. */
const RATE = 5;
/** Members in each region. Nine would keep two cores so busy that a local request waits for one. */
const MEMBERS = 1;
const WARM_UP_RATE = 20;
const ROUND_TRIPS_MS: Readonly<Record<string, number>> = { "eu us": 70, "jp us": 110, "eu jp": 150 };
const APPLICATION = fileURLToPath(new URL("application-main.js", import.meta.url));

function roundTripMs(...regions: string[]): number {
  return ROUND_TRIPS_MS[regions.toSorted().join(" ")] ?? 0;
}

export function runRegions(options: RegionOptions): Promise<RegionLatencies> {
  return RunResources.use(options.dir, async (resources) => {
    const run = describeRun(resources);
    progress("starting three regions");
    const cluster = await LabCluster.start(resources, 3, { policies: POLICIES, size: MEMBERS, roundTripMs });
    const applications = cluster.regions.map((region) => {
      writeFileSync(cluster.path(`${region}-client.mjs`), guideClientSource(region, MEMBERS));
      const host = applicationHostOf(region);
      const [program = "", ...words] = cluster.nodeOn(host, APPLICATION, region);
      return resources.spawn(host, program, words, { hasIpc: true });
    });
    await Promise.all(applications.map((application) => application.nextMessage("started")));
    const send = async (policy: Plan["policy"], perSecond: number, seconds: number): Promise<Cell[]> => {
      const replies = applications.map((application) => application.nextMessage("cells"));
      const turnMs = 1000 / (perSecond * commandsOf(policy).length * applications.length);
      for (const [at, application] of applications.entries())
        application.notify({ policy, perSecond, seconds, delayMs: at * turnMs } satisfies Plan);
      return (await Promise.all(replies)).flat() as Cell[];
    };
    progress("warming up");
    for (const policy of POLICIES) await send(policy, WARM_UP_RATE, options.warmUpSeconds);
    const pids = cluster.members.map((name) => cluster.member(name).pid);
    const coresDuring = async (work: Promise<unknown>): Promise<number> => {
      const [startMs, startUs] = [performance.now(), cpuUsOf(pids)];
      await work;
      return (cpuUsOf(pids) - startUs) / 1000 / (performance.now() - startMs);
    };
    // Compilers and background repair are still busy just after a load.
    await pause(1000 * options.warmUpSeconds);
    const cores: Record<string, number> = { idle: await coresDuring(pause(500 * options.warmUpSeconds)) };
    const cells: Cell[] = [];
    // The policies take turns, because together they would fill two cores.
    for (const policy of POLICIES) {
      progress(`measuring ${policy}`);
      const sent = send(policy, RATE, options.seconds);
      cores[policy] = await coresDuring(sent);
      cells.push(...(await sent));
    }
    return { ...run, ...options, cells, cores };
  });
}
