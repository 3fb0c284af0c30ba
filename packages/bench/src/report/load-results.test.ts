import { expect, it } from "vitest";
import { loadChart } from "./chart.ts";
import {
  combined,
  loadText,
  STORES,
  summaryTable,
  type Curve,
  type LoadResults,
  type StoreResults,
} from "./load-results.ts";
import { readDocument } from "./page.ts";

/** Each point is given by the p99 of its runs. */
function curve(workload: Curve["workload"], ...p99sMs: number[][]): Curve {
  const usage = { cpuUs: 300, compilerShare: 0, gcShare: 0, clientCores: 0.1, readMb: 0, writtenMb: 0 };
  const points = p99sMs.map((runs, index) => ({
    perSecond: 250 * 2 ** index,
    runs: runs.map((p99Ms) => ({ ...usage, p50Ms: 1, p99Ms, failed: 0 })),
  }));
  return { workload, points };
}

const hang = { beforeMs: 3, hungMs: 4, resumedMs: 5, p99sMs: [3, 1000, 4, 0], requests: 2000 };

const store: StoreResults = {
  name: STORES.plain,
  version: "Node 20",
  at: "2030-01-02T03:04:05Z",
  machine: { cpu: "", cores: 2, memoryBytes: 2 ** 30, system: "", node: "20", fdatasyncUs: 100, commit: "" },
  warmUp: { seconds: 40, cpusUs: [400, 300] },
  curves: [curve("A", [4, 600, 3], [9.9], [12, 5, 13], [8], [1000]), curve("B", [10], [5])],
  hangs: [0, 1, 0].map((failed) => ({ ...hang, failed })),
  capacity: { perSecond: 3000, perCore: 2000, readKb: 5 },
  overload: null,
};

const method = { keys: 1000, valueBytes: 1000, memoryBytes: 2 ** 20, seconds: 2, rounds: 3, rate: 500 };
const run: LoadResults = { method, stores: [store] };

it("claims a single-digit p99 only up to the first rate whose median missed it", () => {
  expect(summaryTable(run)).toMatch(/\| +500 \| +below 250 \|/);
});

it("shows an erratic run, timeouts, and even a single failed request", () => {
  expect(loadText(run)).toContain(" 4.0 (3.0–600) |");
  expect(loadText(run)).toMatch(/\| timeout \(timeout–timeout\) \| +1 of 6,000 \|/);
  expect(loadChart(run)).not.toMatch(/NaN|Infinity/);
});

it("replaces only the stores that were measured again, unless the method has changed", () => {
  const cassandra = { ...store, name: STORES.cassandra };
  const earlier = { method, stores: [cassandra, { ...store, version: "Node 18" }] };
  expect(combined(run, earlier).stores).toEqual([store, cassandra]);
  expect(combined(run, { ...earlier, method: { ...method, keys: 10 } }).stores).toEqual([store]);
});

it("has published the recorded results", () => {
  const recorded = JSON.parse(readDocument("docs/benchmark.json")) as LoadResults;
  const page = readDocument("docs/concepts/performance.md");
  expect(page).toContain(loadText(recorded));
  expect(readDocument("docs/benchmark.svg")).toBe(loadChart(recorded));
});
