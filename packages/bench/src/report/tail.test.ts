import { expect, it } from "vitest";
import type { Figures } from "../faults/tail.ts";
import type { TailRow } from "../runs/run-tail.ts";
import { mergedRows, tailText, targetsText } from "./tail.ts";

function row(name: string, rounds: Figures[], commit = "new"): TailRow {
  const machine = {
    cpu: "",
    cores: 2,
    memoryBytes: 2 ** 30,
    system: "",
    node: "20",
    fdatasyncUs: 100,
    commit,
  };
  return {
    name,
    at: "2030-01-02T03:04:05Z",
    machine,
    dilation: 4,
    rate: 3000,
    keys: 1000,
    seconds: 2,
    rounds,
  };
}

const unpadded = (text: string): string => text.replaceAll(/ +/g, " ");

it("compares ratios within each round, shows every failure, and never passes an unmeasured target", () => {
  const own = row(
    "scans",
    [4, 30, 20].map((p99Ms, round) => ({ p99Ms, failed: round === 0 ? 2 : 0 })),
  );
  const baseline = { commit: "old", rounds: [10, 100, 20].map((p99Ms) => ({ p99Ms })) };
  const others = [
    row("overload: 256 B, 3 connections", [{ goodputPercent: 60 }]),
    row("KEYS", [{ p99Ms: 1 }]),
  ];
  const text = unpadded(targetsText([{ ...own, baseline }, ...others]));
  expect(text).toContain("| scans | p99 ms | ratio ≤ 0.5 | met | 20 | 20 | 0.40 | 4; 30; 20 |");
  expect(text).toContain("| scans | failed | ≤ 0 | MISSED | 2 |");
  expect(text).toContain("| scans | longest event-loop iteration, CPU ms | ≤ 20 | not measured |");
  expect(text).toContain("| overload: 256 B, 3 connections | goodput % | ≥ 75 | MISSED |");
  expect(text).toContain("| KEYS | p99 ms | ratio ≤ 0.6 | not measured |");
});

it("keeps the rows of an earlier run, and says which run each row is from", () => {
  const kept = ["steady", "KEYS"].map((name) => row(name, [{ p99Ms: 9 }], "old"));
  const text = unpadded(tailText(mergedRows(kept, [row("KEYS", [{ p99Ms: 3 }])])));
  expect(text).toMatch(
    /\| steady \| \| 9 \|.* 1 \|\n\| KEYS \| \| 3 \|.* 2 \|\n\n1\. .*commit old\.\n2\. .*commit new\.$/,
  );
});
