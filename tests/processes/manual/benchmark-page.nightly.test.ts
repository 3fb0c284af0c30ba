/**
 * Runs the command lines of docs/guides/benchmark.md against `kvorum dev`, and checks that they do all their
 * work.
 */
import { needs, type LocalCluster } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { read } from "../../conventions/sources.ts";
import { blocksOf, runExample } from "./examples.fixture.ts";
import { startCluster } from "../../fixtures/local-cluster.fixture.ts";

const page = read("docs/guides/benchmark.md");

/**
 * Runs the section's blocks, and returns their output. memtier_benchmark and YCSB report errors only there.
 */
async function follow(site: LocalCluster, heading: string): Promise<string> {
  const { code, output } = await runExample(site, `set -e\n${blocksOf(page, heading).join("")}`);
  expect({ code, output }).toMatchObject({ code: 0 });
  expect(output).not.toMatch(/error (response|from)|Return=ERROR|exception|failed|warning/i);
  return output;
}

function sumOf(output: string, pattern: RegExp): number {
  return [...output.matchAll(pattern)].reduce((sum, [, count]) => sum + Number(count), 0);
}

test("every block of the page belongs to one of the three tools", () => {
  const blocks = ["redis-benchmark", "memtier_benchmark", "YCSB"].flatMap((tool) => blocksOf(page, tool));
  expect(blocks).toHaveLength(page.split("```sh").length - 1);
});

test("redis-benchmark runs to its end, but not with a growing collection", needs("redis-tools"), async () => {
  const site = await startCluster();
  const output = await follow(site, "redis-benchmark");
  expect(output.match(/requests completed in/g)).toHaveLength(7);
  for (const name of ["lpush", "hset"]) {
    const aborted = await runExample(site, `redis-benchmark -p 7401 -q -r 1000000 -d 1000 -t ${name}`);
    expect(aborted).toEqual({ code: 1, output: expect.stringContaining("TOOLARGE") as unknown });
  }
});

test("memtier_benchmark runs to its end, and its reads find values", needs("memtier"), async () => {
  const output = await follow(await startCluster(), "memtier_benchmark");
  // The columns are operations, hits and misses per second.
  const reads = [...output.matchAll(/^Gets +([\d.]+) +[\d.]+ +([\d.]+)/gm)].slice(1);
  expect(reads.map(([, all, misses]) => Number(misses) / Number(all) < 0.01)).toEqual([true, true]);
});

test(
  "YCSB runs all its operations, but aborts if its index grows",
  needs("redis-tools", "ycsb"),
  async () => {
    const site = await startCluster();
    const output = await follow(site, "YCSB");
    const [, loads = "", runs = ""] = /([^]*?)(Command line:[^\n]* -t\b[^]*)/.exec(output) ?? [];
    expect(sumOf(loads, /^\[INSERT\], Return=OK, (\d+)/gm)).toBe(5_000);
    // Each read-modify-write of workload F counts as a read and an update.
    const repeated = sumOf(runs, /^\[READ-MODIFY-WRITE\], Operations, (\d+)/gm);
    expect(sumOf(runs, /Return=OK, (\d+)/g) - repeated).toBe(5 * 2_000);

    const load =
      (blocksOf(page, "YCSB")[0] ?? "").match(/^options=.*|\$YCSB_HOME.* load .*\$options/gm) ?? [];
    const script = ["redis-cli -p 7401 del _indices", ...load].join("\n");
    const aborted = await runExample(site, `${script} -p recordcount=10000`);
    expect(aborted).toEqual({ code: 0, output: expect.stringContaining("TOOLARGE") as unknown });
    expect(aborted.output).not.toContain("[OVERALL]");
    expect((await (await site.retryingClient(1)).zcard("_indices")) / 1_000).toBeCloseTo(6.5, 0);
  },
);
