import { expect, it } from "vitest";
import { backgroundText, type BackgroundRun, type Mode } from "./background.ts";
import { faults, phase, report } from "./faults.fixture.ts";

function run(mode: Mode, p99s: readonly [number, number, number]): BackgroundRun["runs"][number] {
  const phases = ["before", "during", "after"].map((name, i) => phase(name, p99s[i] ?? 0));
  return { mode, faults: faults([{ name: "kill", what: "", goal: null, reports: [report(...phases)] }]) };
}

it("sets the medians with background work against those without it, phase by phase", () => {
  const runs = [
    run("on", [4, 5, 9]),
    run("off", [4, 4, 5]),
    run("on", [4, 5, 6]),
    run("off", [4, 4, 5]),
    run("on", [4, 5, 30]),
    run("off", [4, 4, 5]),
  ];
  const all: BackgroundRun = { kind: "background", runs };
  expect(backgroundText(all)).toMatch(/\| it comes back +\| +9.00 \| +5.00 \| +2.3 \(0.29–19\) \|/);
  expect(backgroundText(all)).toContain("medians of 3 rounds");
});
