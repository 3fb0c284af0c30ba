/** The parts of `npm run bench -- scale`. Each measures costs that could grow with the data that a member stores. */
import { ADMIN_ANSWERS } from "@kvorum/server/admin-answers";
import { DriverProcess } from "../open-loop/driver-process.ts";
import { residentBytesOf } from "../processes/cpu-time.ts";
import { pause } from "../processes/pause.ts";
import { grouped } from "../report/markdown.ts";
import { ask, askJson } from "../systems/ask.ts";
import type { DriverTarget } from "../open-loop/plan.ts";
import { FarRegions } from "../systems/far-regions.ts";
import { backupCost, backupMemory } from "./backup.ts";
import { KB, MB, PER_SECOND, type Part, hoursFrom, loadOf, rowBytes } from "./cost.ts";
import { TAG, atAll, withEngines } from "./fill-engines.ts";
import { large } from "./large.ts";
import { Stage } from "./stage.ts";

/** The first and the last key of the hints that a replica keeps. */
const REFERENCES = [Uint8Array.of(0x28), Uint8Array.of(0x29)] as const;

/** The start after `kill -9`, and the exchange that finds one missing key in a large slot. */
function start(allKeys: number, allTagged: number): Part {
  return (ground, share, report) =>
    Stage.run(ground, { members: 2, limits: { exchangeEveryMs: 1_000 } }, async (stage) => {
      const { cluster, driver } = stage;
      const [keys, tagged] = [Math.ceil(share * allKeys), Math.ceil(share * allTagged)];
      const size = `${grouped(keys)} keys`;
      const buildUs = await stage.populate({ keys, tagged, valueBytes: 16 });
      const perKeyUs = buildUs / keys;
      const perTerabyte = hoursFrom(perKeyUs / 1e6, rowBytes(256));
      if (keys >= 10e6)
        report({
          what: "trees rebuilt after a restore: CPU",
          size,
          measured: `${perKeyUs.toFixed(1)} µs a key`,
          perTerabyte,
        });
      await driver.fill(stage.target(0), loadOf(Math.ceil(share * 50_000), 256));
      const running = driver.open(stage.target(0), loadOf(keys - tagged, 256), {
        kind: "open",
        perSecond: PER_SECOND,
        seconds: 2,
        phase: "",
      });
      await pause(1_000);
      await cluster.member(1).kill();
      await running;
      cluster.spawnAgain(1);
      const { treeRecordsRead } = (await stage.untilReady(1)).maintenance;
      const measured = `${(stage.cpuUs(1) / 1e6).toFixed(1)} s, ${grouped(treeRecordsRead)} records read`;
      report({ what: "start after `kill -9`: CPU", size, measured, perTerabyte: null });
      const bytes = await bytesOfDifference(stage);
      report({
        what: "one missing key found",
        size: `${grouped(tagged)} keys in its slot`,
        measured: `${grouped(bytes / KB)} kB sent`,
        perTerabyte: null,
      });
    });
}

async function bytesOfDifference(stage: Stage): Promise<number> {
  const { cluster } = stage;
  await untilHintsDelivered(stage, 0);
  await pause(3_000);
  await cluster.member(1).stop();
  await ask(cluster.ports[0] ?? 0, "KV.PUT", `${TAG}missing`, "value", "W", "1");
  await cluster.member(0).stop();
  await withEngines([cluster.engineDir(0)], (engines) =>
    atAll(engines, (engine, handler) => engine.deleteRange(...REFERENCES, handler, 0)),
  );
  for (const index of stage.indexes) cluster.spawnAgain(index);
  for (; ; await pause(100)) {
    const statuses = await Promise.all(stage.indexes.map((index) => stage.status(index)));
    const found = statuses
      .flatMap((status) => status?.maintenance.exchanges ?? [])
      .find(({ repaired }) => repaired > 0);
    if (found !== undefined) return found.bytes;
  }
}

async function untilHintsDelivered({ cluster }: Stage, index: number): Promise<number> {
  for (; ; await pause(250)) {
    const { hints } = ADMIN_ANSWERS.HINTS.parse(
      await askJson(cluster.ports[index] ?? 0, "KV.ADMIN", "HINTS"),
    );
    if (hints.every(({ references }) => references === 0))
      return hints.reduce((sum, { delivered }) => sum + delivered, 0);
  }
}

/** A member that has lost its disk copies everything from two idle ones. */
function copy(allKeys: number, valueBytes: number): Part {
  return (ground, share, report) =>
    Stage.run(ground, {}, async (stage) => {
      const keys = Math.ceil(share * allKeys);
      const bytes = keys * rowBytes(valueBytes);
      await stage.populate({ keys, valueBytes });
      const beforeUs = stage.cpuUs(0, 1);
      const seconds = await stage.loseDisk(2);
      const [receiver, senders] = [stage.cpuUs(2), stage.cpuUs(0, 1) - beforeUs].map((us) =>
        (us / keys).toFixed(1),
      );
      const size = `${grouped(keys)} keys of ${grouped(valueBytes)} B`;
      report({
        what: "lost disk, idle",
        size,
        measured: `${grouped(bytes / seconds / MB)} MB/s`,
        perTerabyte: hoursFrom(seconds, bytes),
      });
      report({
        what: "its CPU a key: receiver, senders",
        size,
        measured: `${receiver} µs, ${senders} µs`,
        perTerabyte: null,
      });
    });
}

const catchUp: Part = (ground, share, report) =>
  Stage.run(ground, {}, async (stage) => {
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
    report({ what: "catching up, idle", size, measured, perTerabyte: null });
    report({
      what: "memory of a member that keeps them",
      size,
      measured: `${grouped(holderBytes / MB)} MB`,
      perTerabyte: null,
    });
  });

function targetOf({ ports }: FarRegions): DriverTarget {
  return { ports, slots: [], connectionsOfEach: 20 };
}

const region: Part = async (ground, share, report) => {
  const keys = Math.ceil(share * 500_000);
  const [regions, driver] = [
    await FarRegions.start(ground, 50, "outage"),
    await DriverProcess.start(ground.work),
  ];
  try {
    await regions.cut();
    await driver.fill(targetOf(regions), loadOf(keys, 256));
    await pause(5_000);
    await regions.heal();
    const startMs = performance.now();
    await regions.untilCaughtUp();
    const measured = `${grouped((1000 * keys) / (performance.now() - startMs))} keys/s`;
    report({
      what: "a region catching up, idle",
      size: `${grouped(keys)} missed keys`,
      measured,
      perTerabyte: null,
    });
  } finally {
    await Promise.all([driver.stop(), regions.stop()]);
  }
};

export const PARTS: Readonly<Record<string, Part>> = {
  "start-small": start(1e6, 1_000),
  "start-large": start(30e6, 20e6),
  "copy-256": copy(3e6, 256),
  "copy-1000": copy(1.5e6, 1_000),
  "catch-up": catchUp,
  region,
  large,
  "backup-cost": backupCost,
  "backup-memory": backupMemory,
};
