import { expect, it } from "vitest";
import { RATIO_GOALS } from "../report/ratios.ts";
import { allRows, chosenRows, DEFAULT_SIZES, pairedRows, QUICK_SIZES } from "./rows.ts";

const rows = allRows(DEFAULT_SIZES);
const ids = rows.map(({ id }) => id);

it("rows have ids of their own, and the ratios are of rows that there are", () => {
  expect(new Set(ids).size).toBe(ids.length);
  for (const { over, under } of RATIO_GOALS)
    expect([ids.includes(over), ids.includes(under)]).toEqual([true, true]);
});

it("every row says what an answer promises", () => {
  expect(rows.filter(({ promise }) => promise === "")).toEqual([]);
});

it("a quick run has every system but Cassandra and the baseline", () => {
  const quick = chosenRows(allRows(QUICK_SIZES), [], true);
  expect(new Set(quick.map(({ system }) => system))).toEqual(
    new Set(
      rows.map(({ system }) => system).filter((system) => system !== "cassandra" && system !== "baseline"),
    ),
  );
  expect(quick.length).toBeLessThan(rows.length);
});

it("each row of the baseline follows the same row of kvorum", () => {
  const baseline = ids.filter((id) => id.startsWith("baseline/"));
  expect(pairedRows(rows).map(({ id }) => id)).toEqual(
    baseline.flatMap((id) => [id.replace("baseline", "kvorum"), id]),
  );
});

it("whoever names rows gets them, quick or not", () => {
  expect(chosenRows(rows, ["kvorum/set/1024"], true).map(({ id }) => id)).toEqual([
    "kvorum/set/1024/1/spread",
  ]);
  expect(chosenRows(rows, [], false)).toEqual(rows);
});
