import { expect, it } from "vitest";
import type { Measured } from "../rounds/interleave.ts";
import { A_MACHINE } from "../rounds/machine.fixture.ts";
import { allRows, QUICK_SIZES } from "../rounds/rows.ts";
import { comparisonText, makeComparison } from "./comparison.ts";
import { overviewText } from "./overview.ts";

function measured(id: string, ...rates: number[]): Measured {
  const row = allRows(QUICK_SIZES).find((one) => one.id === id);
  if (row === undefined) throw new Error(`there is no row ${id}`);
  const windows = rates.map((perSecond) => ({
    operations: perSecond,
    perSecond,
    seconds: 1,
    cpuUsPerOperation: 10,
    clientCpuUsPerOperation: 5,
    p50Ms: 1,
    p99Ms: 2,
  }));
  return { row, windows };
}

function compare(...rows: Measured[]) {
  return compareBeside(0.01, rows);
}

function compareBeside(othersShare: number, rows: Measured[]) {
  return makeComparison({
    at: new Date(0),
    machine: A_MACHINE,
    versions: { echo: "Node 20.19.0" },
    rounds: 3,
    windowSeconds: 5,
    connections: 60,
    keys: 1000,
    othersShare,
    measured: rows,
    leftOut: [{ id: "etcd/put/256/1/spread", reason: "etcd not found" }],
  });
}

const echo = measured("echo/set/256/1/spread", 100_000, 101_000, 99_000);

it("takes medians, and ratios where both rows are there", () => {
  const comparison = compare(
    echo,
    measured("etcd/put/256/1/spread", 30_000, 32_000, 31_000),
    measured("kvorum/set/256/1/spread", 15_000, 15_500, 20_000),
  );
  expect(comparison.void).toBeNull();
  expect(comparison.ratios.map(({ name, value }) => [name, value])).toEqual([
    ["fsynced SET ÷ etcd put", 0.5],
  ]);
  const text = comparisonText(comparison);
  expect(text).toMatch(/etcd put +\| +0\.50 \| 0\.48 to 0\.65 \| ≥ 1\.5 \|/);
  expect(text).toMatch(/\| kvorum\/set\/256\/1\/spread \| 2 of 3, fsynced +\| +15,500 \| +32 % \|/);
  expect(text).toContain("- Left out: etcd/put/256/1/spread: etcd not found");
  expect(text).not.toContain("Void");
});

it("a ratio compares windows of the same round", () => {
  const { ratios } = compare(
    measured("kvorum/set/256/1/spread", 200, 400, 300),
    measured("etcd/put/256/1/spread", 100, 200, 300),
  );
  expect(ratios).toMatchObject([{ value: 2, rounds: [2, 2, 1] }]);
});

it("a busy machine makes a run void, though the control is steady", () => {
  expect(compareBeside(0.3, [echo]).void).toMatch(/busy, so these figures do not count: .* 30 %/);
});

it("the overview has the date, a dash for what was not measured, and no more lines when void", () => {
  const rows = [echo, measured("cassandra/get/256/1/spread", 4_000, 5_000, 6_000)];
  const quiet = overviewText(compareBeside(0, rows));
  expect(quiet).toMatch(/\| Cassandra +\| +– \| +5,000 \| +– \|[^]* on 1970-01-01/);
  expect(quiet).not.toContain("Void");
  const busy = overviewText(compareBeside(0.3, rows));
  expect(busy).toContain("**Void:** the machine was busy");
  expect(busy.split("\n")).toHaveLength(quiet.split("\n").length);
});

it("says when the run is void", () => {
  const drifting = measured("echo/set/256/1/spread", 100_000, 80_000, 99_000);
  expect(comparisonText(compare(drifting))).toMatch(/\*\*Void:\*\* the raw echo drifted by 20\.2 %/);
});
