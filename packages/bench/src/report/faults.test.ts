import { expect, it } from "vitest";
import { pairedRatio } from "../rounds/statistics.ts";
import { faults, phase, report } from "./faults.fixture.ts";
import { faultsText, summarisePhases } from "./faults.ts";

it("takes medians phase by phase, and sets them against the phase before", () => {
  const reports = [
    report(phase("before", 4), phase("during", 20, 30, { QUORUM: 10, TIMEOUT: 20 })),
    report(phase("before", 6), phase("during", 50, 10, { DISCONNECTED: 10 })),
    report(phase("before", 5), phase("during", 40, 20)),
  ];
  const [before, during] = summarisePhases({ name: "kill", what: "", goal: null, reports });
  expect(before).toMatchObject({
    phase: "before",
    p99Ms: 5,
    timesBefore: { mean: 1 },
    errorsPerSecond: 0,
    codes: [],
  });
  expect(during).toEqual({
    scenario: "kill",
    phase: "during",
    p50Ms: 1,
    p99Ms: 40,
    p99Range: "20.0 to 50.0",
    p999Ms: 80,
    errorsPerSecond: 2,
    timesBefore: pairedRatio([20, 50, 40], [4, 6, 5]),
    codes: ["DISCONNECTED", "QUORUM", "TIMEOUT"],
  });
});

it("says of which phase a goal speaks, and when whoever came back was level", () => {
  const reports = [report(phase("before", 4), phase("during", 9), phase("after", 6))];
  const goal = { must: 2, aim: 1.3, phase: "after" } as const;
  const rows = [{ name: "return", what: "it comes back", goal, reports }];
  const text = faultsText(faults(rows, [12.34, 5]));
  expect(text).toContain("- _return_: it comes back. p99 after ÷ before must be 2 at most");
  expect(text).toContain("level after 12.3, 5.0 s");
});

it("adds up what all clients got in an overload", () => {
  const steady = {
    ...phase("refusing", 30, 500, { OVERLOADED: 400, TIMEOUT: 100 }),
    count: 1_000,
    refusedP99Ms: 20,
  };
  const flood = { ...phase("refusing", 30, 3_000, { OVERLOADED: 3_000 }), count: 3_000, refusedP99Ms: 40 };
  const reports = [report(phase("before", 4), steady, phase("after", 4))];
  const rows = [{ name: "overload", what: "too much", goal: null, reports }];
  const text = faultsText({ ...faults(rows), capacities: [500], floods: [report(flood)] });
  expect(text).toMatch(/answered, per second +\| +400 \|[^]*best throughput +\| +80 \|/);
  expect(text).toMatch(
    /refused, per second +\| +340 \|[^]*refusals, ms +\| +40 \|[^]*errors, per second +\| +10 \|/,
  );
});

it("says when latencies were normal again after an overload", () => {
  const seconds = [4, 90, 9, 8].map((p99Ms, i) => ({
    second: 19 + i,
    answered: 1,
    errors: 0,
    p99Ms,
    maxMs: 99,
  }));
  const steady = { ...report(phase("before", 4), phase("refusing", 90), phase("after", 9)), seconds };
  const rows = [{ name: "overload", what: "", goal: null, reports: [steady] }];
  expect(faultsText({ ...faults(rows), capacities: [1], floods: [report()] })).toMatch(
    /normal again +\| +2\.0 \|/,
  );
});
