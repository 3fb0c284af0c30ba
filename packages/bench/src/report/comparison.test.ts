import { expect, it } from "vitest";
import type { Measured } from "../rounds/interleave.ts";
import { A_MACHINE } from "../rounds/machine.fixture.ts";
import { allRows, QUICK_SIZES } from "../rounds/rows.ts";
import { comparisonText, makeComparison } from "./comparison.ts";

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
  return makeComparison({
    at: new Date(0),
    machine: A_MACHINE,
    versions: { echo: "Node 20.19.0" },
    rounds: 3,
    windowSeconds: 5,
    connections: 60,
    keys: 1000,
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
  expect(comparison.ratios.map(({ name }) => name)).toEqual(["fsynced SET ÷ etcd put"]);
  const text = comparisonText(comparison);
  expect(text).toMatch(/etcd put +\| +0\.54 \(0\.36–0\.80\) \| ≥ 1\.5 \|/);
  expect(text).toMatch(/\| kvorum\/set\/256\/1\/spread \| 2 of 3, fsynced +\| +15,500 \| +32 % \|/);
  expect(text).toContain("- Left out: etcd/put/256/1/spread: etcd not found");
});
