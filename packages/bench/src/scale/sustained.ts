/** `npm run bench -- sustained`: p99 over minutes, with the flushes and compactions that the load causes. */
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { DriverProcess } from "../open-loop/driver-process.ts";
import { progress } from "../processes/progress.ts";
import { RunResources } from "../processes/run-resources.ts";
import { STORES, type SustainedResults } from "../report/load-results.ts";
import { chosen } from "../rounds/chosen.ts";
import { describeRun } from "../rounds/machine.ts";
import { mountDataVolumes, type VolumeOptions } from "./compaction.ts";
import { LOAD_STORES } from "./load-stores.ts";
import { LoadStage } from "./load.ts";

/** The warm-up's windows are as long as those of `npm run bench -- load`. */
const WARM_UP_SECONDS = 8;
const MEASURED = LOAD_STORES.filter(({ name }) => name === STORES.plain || name === STORES.sessions);

export async function runSustained(
  options: VolumeOptions & { readonly rate: number },
): Promise<SustainedResults> {
  const { keys, valueBytes, memoryBytes, seconds, rate, volumeSpeed, dir } = options;
  const described = await RunResources.use(dir, async (resources) => describeRun(resources));
  const stores: SustainedResults["stores"][number][] = [];
  for (const { name, isSession = false, start } of chosen("store", MEASURED, options.only))
    await RunResources.use(dir, async (resources) => {
      const throttle = await mountDataVolumes(resources, options);
      progress(`${name}: loading ${keys} keys`);
      const system = await start(resources, options);
      const load = { keys, valueBytes, distribution: "zipfian", mix: "50/50", isSession } as const;
      const driver = await DriverProcess.start(resources);
      const stage = new LoadStage(system, driver, load, Math.min(seconds, WARM_UP_SECONDS));
      await stage.warmUp();
      throttle();
      const tables = (): string[] =>
        system.processes.flatMap((member) =>
          readdirSync(resources.make(join(member.name, "engine")))
            .filter((file) => file.endsWith(".sst"))
            .map((file) => join(member.name, file)),
        );
      const before = tables();
      const sample = await stage.sample("50/50", rate, seconds);
      stores.push({ name, ...sample, newTables: tables().filter((file) => !before.includes(file)).length });
    });
  return { ...described, keys, valueBytes, memoryBytes, seconds, rate, volumeSpeed, stores };
}
