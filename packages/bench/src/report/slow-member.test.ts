import { expect, it } from "vitest";
import { A_MACHINE } from "../rounds/machine.fixture.ts";
import type { SlowMemberRow } from "../runs/run-slow-member.ts";
import { phase, report } from "./faults.fixture.ts";
import { slowMemberText } from "./slow-member.ts";

/**
 * Builds a row with one round for each pair of p99s, `[GET, SET]`. Except in "steady", one request per round fails after the fault.
 */
function row(scenario: string, client: string, ...rounds: (readonly [number, number])[]): SlowMemberRow {
  const after = scenario === "steady" ? phase("after", 99) : phase("after", 99, 1, { TIMEOUT: 1 });
  const reports = rounds.map(([read, write]) =>
    report({ ...phase("during", 99), p99MsByKind: { read, write } }, after),
  );
  return { scenario, what: "", client, reports };
}

it("shows medians, marks what is above both limits for the same client, and counts all failures", () => {
  const text = slowMemberText({
    kind: "slow-member",
    at: "2026-01-02T03:04:05.000Z",
    machine: A_MACHINE,
    members: 3,
    phaseSeconds: 5,
    perSecond: 500,
    keys: 10,
    leftOut: [],
    compilersShare: null,
    rows: [
      row("steady", "a", [2, 10]),
      row("steady", "b", [20, 20]),
      row("hangs", "a", [14, 21], [1, 30], [90, 5]),
      row("hangs", "b", [39, 41]),
      row("restarted", "a", [90, 90]),
    ],
  });
  const cells = text
    .split("\n")
    .filter((line) => /^\| (hangs|restarted)/.test(line))
    .map((line) => line.split("|").map((cell) => cell.trim()))
    .map((line) => [...line.slice(3, 6), line.at(-2)]);
  expect(cells).toEqual([
    ["14.0", "**21.0**", "none", "3 TIMEOUT"],
    ["39.0", "**41.0**", "none", "1 TIMEOUT"],
    ["90.0", "90.0", "none", "1 TIMEOUT"],
  ]);
});
