/** `npm run bench -- compaction`: p99 while members compact, each on an emulated cloud volume. */
import { copyFileSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { DriverProcess } from "../open-loop/driver-process.ts";
import { progress } from "../processes/progress.ts";
import { RunResources } from "../processes/run-resources.ts";
import { COMPACTING, type CompactionResults } from "../report/load-results.ts";
import { describeRun } from "../rounds/machine.ts";
import type { KvorumCluster } from "../systems/kvorum.ts";
import { mountCloudVolume } from "./cloud-volume.ts";
import { GB } from "./cost.ts";
import { COMPACTION_RATE, LoadStage, type LoadOptions } from "./load.ts";
import { startPlainKvorum } from "./load-stores.ts";

/** Beside its data and the output of a compaction, a member needs room for its disk reserve. */
const SPARE_BYTES = 4 * GB;
/** Room for the default `journalRetentionBytes`. The volume's image is a sparse file. */
const JOURNAL_VOLUME_BYTES = 10 * GB;

const hooks = new URL("../faults/member-hooks.js", import.meta.url).href;

type Mount = (dir: string, bytes: number) => ReturnType<typeof mountCloudVolume>;

export interface VolumeOptions extends LoadOptions {
  readonly volumeSpeed: number;
}

/** Gives each member of a future cluster a volume. Returns a function that slows them to their speed. */
export async function mountDataVolumes(
  resources: RunResources,
  { keys, valueBytes, volumeSpeed }: VolumeOptions,
): Promise<() => void> {
  const bytes = 2 * keys * valueBytes + SPARE_BYTES;
  const throttles: (() => void)[] = [];
  for (const index of COMPACTING.all)
    throttles.push(
      await mountCloudVolume(resources, resources.make(`kvorum-${index + 1}`), bytes, volumeSpeed),
    );
  return () => throttles.forEach((throttle) => throttle());
}

export function runCompaction(options: VolumeOptions): Promise<CompactionResults> {
  const { keys, valueBytes, memoryBytes, seconds, volumeSpeed } = options;
  return RunResources.use(options.dir, async (resources) => {
    const method = {
      ...describeRun(resources),
      keys,
      valueBytes,
      memoryBytes,
      seconds,
      rate: COMPACTION_RATE,
    };
    const mount: Mount = (dir, bytes) => mountCloudVolume(resources, dir, bytes, volumeSpeed);
    const throttle = await mountDataVolumes(resources, options);
    progress(`loading ${keys} keys`);
    const cluster = await startPlainKvorum(resources, options, { flags: ["--import", hooks] });
    const load = { keys, valueBytes, distribution: "zipfian", mix: "50/50" } as const;
    const stage = new LoadStage(cluster, await DriverProcess.start(resources), load, seconds);
    throttle();
    await stage.warmUp();
    const shared = { journal: "on the data volume", points: await stage.compactions() };
    await moveJournals(resources, cluster, mount);
    await stage.warmUp();
    const separate = { journal: "on its own volume", points: await stage.compactions() };
    return { ...method, volumeSpeed, compactions: [shared, separate] };
  });
}

/** Moves the journals as the sizing guide says. The restart also ends the forced compactions. */
async function moveJournals(resources: RunResources, cluster: KvorumCluster, mount: Mount): Promise<void> {
  await Promise.all(cluster.processes.map((member) => member.kill()));
  for (const [index, { name }] of cluster.processes.entries()) {
    const [data, journal] = [resources.make(name), resources.make(join(name, "journal"))];
    const throttle = await mount(journal, JOURNAL_VOLUME_BYTES);
    for (const file of readdirSync(data).filter((each) => /^(journal-|spare-|identity$)/.test(each))) {
      copyFileSync(join(data, file), join(journal, file));
      rmSync(join(data, file));
    }
    cluster.spawnAgain(index);
    throttle();
  }
  await cluster.isFullyUp();
}
