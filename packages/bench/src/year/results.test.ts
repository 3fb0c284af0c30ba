import { expect, it } from "vitest";
import { readDocument, withTable } from "../report/page.ts";
import { EVENTS } from "./events.ts";
import { costOf, type Cost, type Outcome } from "./outcomes.ts";
import { happensIn, mergedRows, missesOf, RESULTS_FILE, yearTable, type YearRow } from "./results.ts";

const FREE: Cost = { fixedSeconds: 0, runningBad: 0, runningSent: 600 };
const FLAPPING = "A link is down for 2 s of every 5";
const PAUSE = "A member pauses for 2 s";

function row(regions: number, event: string, strong: Partial<Cost> = {}, statusCodes = [1, 1, 1]): YearRow {
  const costs = { siblings: FREE, INCR: FREE, merge: FREE, strong: { ...FREE, ...strong } };
  return { regions, event, costs, statusCodes, run: "today" };
}

it("counts bad requests before and after the running period as the fixed cost", () => {
  // Ten requests a second for a minute. The bad ones are in seconds 0 and 1, 30, 55, and after the event.
  const outcomes = Array.from({ length: 700 }, (_, index): Outcome => {
    const failure = [0, 1, 30, 55, 65].includes(Math.floor(index / 10)) ? "slow" : "";
    return { region: "eu", workload: "merge", dueMs: 100 * index, failure };
  });
  expect(costOf(outcomes, { fromMs: 0, toMs: 60_000 }, { fromMs: 20_000, toMs: 50_000 })).toEqual({
    fixedSeconds: 3,
    runningBad: 10,
    runningSent: 300,
  });
});

it("multiplies costs by the rate, the duration and the number of regions", () => {
  const table = yearTable([row(3, FLAPPING, { fixedSeconds: 2, runningBad: 60 })]);
  expect(table).toMatch(/A link is down.* 0 \| +0 \| +546 \|/);
});

it("shows a total only if all its events were measured", () => {
  const rows = EVENTS.filter((event) => happensIn(1, event)).map(({ name }) =>
    row(1, name, { fixedSeconds: name === PAUSE ? 0.5 : 0 }),
  );
  expect(yearTable(rows)).toMatch(/Seconds lost.* \*\*18\*\* \| +not run /);
  expect(yearTable(rows.slice(0, -1))).not.toMatch(/\*\*\d/);
});

it.each([
  [row(1, PAUSE, { fixedSeconds: 8.7 }), []],
  [row(1, PAUSE, { fixedSeconds: 8.8 }), ["costs 317 s, and the budget is 315 s"]],
  [row(1, FLAPPING, { runningBad: 1 }), ["has a running cost under strong"]],
  [row(1, FLAPPING, {}, [1, 0, 1]), ["status exited with 0"]],
  [row(1, "No fault", { fixedSeconds: 0.1 }), ["the machine is too busy"]],
])("names each goal that is missed (%#)", (measured, misses) => {
  expect(missesOf([measured])).toEqual(misses.map((miss): unknown => expect.stringContaining(miss)));
});

it("replaces the rows that were measured again, and keeps the others", () => {
  const again = row(1, PAUSE, { fixedSeconds: 1 });
  const earlier = [row(3, PAUSE), row(1, FLAPPING), row(1, PAUSE), row(1, "An event that was removed")];
  expect(mergedRows(earlier, [again])).toEqual([again, row(1, FLAPPING), row(3, PAUSE)]);
});

it("the manual shows the recorded results at the current rates", () => {
  const rows = JSON.parse(readDocument(RESULTS_FILE)) as YearRow[];
  const manual = readDocument("docs/concepts/performance.md");
  expect(manual).toBe(withTable(manual, "year", yearTable(rows)));
});
