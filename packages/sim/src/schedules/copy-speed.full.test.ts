/**
 * Pins the speed of joins and backups under clients that they do not disturb (design/repair.md#throttling).
 * Simulated members compute in no time, so the durations are those that the budget imposes.
 */
import { type Bytes, DEFAULT_LIMITS, SLOTS, type Task, bucketStart, runTask } from "@kvorum/core";
import type { CoreCode } from "../environment/core-code.ts";
import { patch } from "../mutants/mutant.ts";
import { GrowingCluster } from "./move-costs.fixture.ts";
import { testSlowPlanted } from "./planted.fixture.ts";

/** The 200 MB and the limits on copying them are divided by this, so that the test stays cheap. */
const SCALE = 20;
const SMALL = { keys: 2_000, valueBytes: 256, limits: {} };
const LARGE = {
  keys: 50_000 / SCALE,
  valueBytes: 4_000,
  limits: {
    maxBackgroundBytesPerSec: DEFAULT_LIMITS.maxBackgroundBytesPerSec / SCALE,
    minRecoveryBytesPerSec: DEFAULT_LIMITS.minRecoveryBytesPerSec / SCALE,
    streamPageBytes: Math.floor(DEFAULT_LIMITS.streamPageBytes / SCALE),
    streamKeysMin: DEFAULT_LIMITS.streamKeysMin / SCALE,
  },
};

/** The data of `npm run bench -- changes`, with 500 reads a second through two of the members. */
class ServingCluster extends GrowingCluster {
  constructor(code: CoreCode, { keys, valueBytes, limits }: typeof SMALL) {
    super(code, limits, { partitions: 256 });
    this.fill(keys, (i) => `key-${i}`, valueBytes);
  }

  readonly load = (ms: number): void => void this.script.get(ms % 4 === 0 ? 1 : 2, "key-0");
}

function joinWithin(msMax: number, data: typeof SMALL): (code: CoreCode) => string[] {
  return (code) => {
    const cluster = new ServingCluster(code, data);
    const ms = cluster.join(cluster.load);
    return ms <= msMax ? [] : [`the join took ${ms} ms`];
  };
}

function backup(code: CoreCode): string[] {
  const cluster = new ServingCluster(code, LARGE);
  const changes = cluster.sim.member(1).process?.api?.changes;
  let keys = 0;
  function* snapshot(): Task {
    for (let from: Bytes = bucketStart(0, 0, 0); changes !== undefined && from.length > 0;) {
      const page = yield* changes.export({ from, lastSlot: SLOTS - 1, namespace: 0 });
      keys += page.rows.length;
      from = page.next;
    }
  }
  runTask(snapshot(), () => undefined);
  const firstMs = cluster.time(() => keys >= LARGE.keys / 20, cluster.load);
  const ms = firstMs + cluster.time(() => keys === LARGE.keys, cluster.load);
  return [
    ...(firstMs <= 1_500 ? [] : [`the first 10 MB took ${firstMs} ms`]),
    ...(ms <= 8_000 ? [] : [`the snapshot took ${ms} ms`]),
  ];
}

const SLOW_RAMP = patch("control/budget.ts", "if (rate > harm.rate)", "if (false)");

testSlowPlanted([
  {
    bug: "a join of 1 MB speeds up cautiously although no client has complained",
    problem: /the join took/,
    patches: [SLOW_RAMP],
    run: joinWithin(5_000, SMALL),
  },
  {
    bug: "a join of 200 MB speeds up cautiously although no client has complained",
    problem: /the join took/,
    patches: [SLOW_RAMP],
    run: joinWithin(10_000, LARGE),
  },
  {
    bug: "a backup starts as slowly as a move",
    problem: /the first 10 MB took/,
    patches: [
      patch("changes/export-page.ts", 'budget.request("exchange"', 'budget.request("moves"'),
      patch("changes/export-page.ts", 'budget.charge("exchange"', 'budget.charge("moves"'),
    ],
    run: backup,
  },
]);
