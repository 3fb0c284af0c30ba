/**
 * The parts of `npm run bench -- scale`. Each measures costs that could grow with the data that a member
 * stores.
 */
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { ADMIN_ANSWERS } from "@kvorum/server/admin-answers";
import { CHECKOUT_LAUNCHER, claimPorts } from "@kvorum/testkit";
import { DriverProcess } from "../open-loop/driver-process.ts";
import { targetOf } from "../open-loop/plan.ts";
import { residentBytesOf } from "../processes/cpu-time.ts";
import { runProgram } from "../processes/run-program.ts";
import { until } from "../processes/waiting.ts";
import { yieldCpu } from "../processes/yield-cpu.ts";
import { grouped } from "../report/markdown.ts";
import { allAnswer, askAdmin, haveMetAll } from "../systems/ask.ts";
import { backupCost, backupMemory, backupWorkers } from "./backup.ts";
import { hoursFrom, loadOf, MB, PER_SECOND, rowBytes, type ScaleBenchmark } from "./cost.ts";
import { STRINGS, hashesUnder, restoreWithWorkers } from "./restore.ts";
import { ScaleCluster } from "./scale-cluster.ts";

/** The start after `kill -9`. `allTagged` of the keys share one slot. */
function start(allKeys: number, allTagged: number): ScaleBenchmark {
  return async (resources, share, report) => {
    const stage = await ScaleCluster.start(resources, { members: 2, limits: { repairIntervalMs: 1_000 } });
    const { cluster, driver } = stage;
    const keys = Math.ceil(share * allKeys);
    const tagged = Math.ceil(share * allTagged);
    const size = `${grouped(keys)} keys`;
    const buildUs = await stage.populate({ keys, tagged, valueBytes: 16 });
    const perKeyUs = buildUs / keys;
    const perTerabyte = hoursFrom(perKeyUs / 1e6, rowBytes(256));
    if (keys >= 10e6)
      report("trees rebuilt after a restore: CPU", size, `${perKeyUs.toFixed(1)} µs per key`, perTerabyte);
    await driver.fill(stage.target(0), loadOf(Math.ceil(share * 50_000), 256));
    const mode = { perSecond: PER_SECOND, seconds: 2, phase: "" };
    const running = driver.open(stage.target(0), loadOf(keys - tagged, 256), mode);
    await pause(1_000);
    await cluster.member(1).kill();
    await running;
    cluster.spawnAgain(1);
    const { treeRecordsRead } = (await stage.untilReady(1)).maintenance;
    const measured = `${(stage.cpuUs(1) / 1e6).toFixed(1)} s, ${grouped(treeRecordsRead)} records read`;
    report("start after `kill -9`: CPU", size, measured);
  };
}

async function untilHintsDelivered({ cluster }: ScaleCluster, index: number): Promise<number> {
  for (; ; await pause(250)) {
    const { hints } = ADMIN_ANSWERS.HINTS.parse(await askAdmin(cluster.port(index), "HINTS"));
    if (hints.every(({ references }) => references === 0))
      return hints.reduce((sum, { delivered }) => sum + delivered, 0);
  }
}

/** A member that has lost its disk copies everything from two idle ones. */
function copy(allKeys: number, valueBytes: number): ScaleBenchmark {
  return async (resources, share, report) => {
    const stage = await ScaleCluster.start(resources);
    const keys = Math.ceil(share * allKeys);
    const bytes = keys * rowBytes(valueBytes);
    await stage.populate({ keys, valueBytes });
    const beforeUs = stage.cpuUs(0, 1);
    const seconds = await stage.loseDisk(2);
    const [receiver, senders] = [stage.cpuUs(2), stage.cpuUs(0, 1) - beforeUs].map((us) =>
      (us / keys).toFixed(1),
    );
    const size = `${grouped(keys)} keys of ${grouped(valueBytes)} B`;
    report("lost disk, idle", size, `${grouped(bytes / seconds / MB)} MB/s`, hoursFrom(seconds, bytes));
    report("CPU per key: receiver, senders", size, `${receiver} µs, ${senders} µs`);
  };
}

const catchUp: ScaleBenchmark = async (resources, share, report) => {
  const stage = await ScaleCluster.start(resources);
  const { cluster, driver } = stage;
  const keys = Math.ceil(share * 1e6);
  await cluster.member(2).stop();
  await driver.fill(stage.target(0, 1), loadOf(keys, 256));
  await pause(5_000);
  const holderBytes = Math.max(...[0, 1].map((index) => residentBytesOf(cluster.member(index).pid)));
  const startMs = performance.now();
  await cluster.startAgain(2);
  const hinted = (await untilHintsDelivered(stage, 0)) + (await untilHintsDelivered(stage, 1));
  const seconds = (performance.now() - startMs) / 1000;
  await stage.until(2, ({ maintenance }) =>
    maintenance.exchanges.every(({ inSync, partitions }) => inSync === partitions),
  );
  const statuses = await Promise.all(stage.indexes.map((index) => stage.status(index)));
  const repaired = statuses
    .flatMap((status) => status?.maintenance.exchanges ?? [])
    .reduce((sum, each) => sum + each.repaired, 0);
  const size = `${grouped(keys)} missed keys`;
  const measured = `${seconds.toFixed(0)} s, each key sent ${((hinted + repaired) / keys).toFixed(3)} times`;
  report("catching up, idle", size, measured);
  report("memory of a member that holds the hints", size, `${grouped(holderBytes / MB)} MB`);
};

/**
 * Two regions of `kvorum dev`, 50 ms apart. In production the second would have its own machines, so it runs
 * at low CPU priority.
 */
const region: ScaleBenchmark = async (resources, share, report) => {
  const keys = Math.ceil(share * 500_000);
  const block = await claimPorts();
  resources.defer(() => block.release());
  const ports = [1, 2, 3].map((id) => block.base + id);
  const dev = (words: string) => [
    CHECKOUT_LAUNCHER,
    "dev",
    ...words.split(" "),
    "--dir",
    join(resources.root, "dev"),
  ];
  const shape = `--regions 2 --members 3 --wan-latency-ms 50 --port-base ${block.base}`;
  await resources.spawn("dev", process.execPath, dev(shape)).answers(() => haveMetAll(ports));
  for (const id of [4, 5, 6]) {
    const status = await until(`member ${id} answers`, 60, () => askAdmin(block.base + id, "STATUS"));
    yieldCpu(status.process.pid);
  }
  const driver = await DriverProcess.start(resources);
  await runProgram(process.execPath, dev("partition region-2"));
  await driver.fill(targetOf(ports), loadOf(keys, 256));
  await pause(5_000);
  await runProgram(process.execPath, dev("heal"));
  const startMs = performance.now();
  await until("the second region has all writes", 1_800, () =>
    allAnswer(ports, "STATUS", ({ maintenance }) => maintenance.regions.every((each) => each.keys === 0)),
  );
  const measured = `${grouped((1000 * keys) / (performance.now() - startMs))} keys/s`;
  report("a region catching up, idle", `${grouped(keys)} missed keys`, measured);
};

export const SCALE_BENCHMARKS: Readonly<Record<string, ScaleBenchmark>> = {
  "start-small": start(1e6, 1_000),
  "start-large": start(30e6, 20e6),
  "copy-256": copy(3e6, 256),
  "copy-1000": copy(1.5e6, 1_000),
  "catch-up": catchUp,
  region,
  "backup-cost": backupCost,
  "backup-workers": backupWorkers,
  "backup-memory": backupMemory,
  "restore-strings": (...run) => restoreWithWorkers(STRINGS, ...run),
  "restore-hashes": (...run) => restoreWithWorkers(hashesUnder("siblings"), ...run),
  "restore-merge": (...run) => restoreWithWorkers(hashesUnder("merge"), ...run),
};
