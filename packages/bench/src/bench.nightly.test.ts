// Smoke tests of the benchmark program: very short runs that check that it works. The measured speeds are not judged.
import { spawnSync } from "node:child_process";
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { needs } from "@kvorum/testkit";
import { afterAll, expect, it } from "vitest";
import type { Evidence } from "./runs/run-evidence.ts";
import type { Faults } from "./runs/run-faults.ts";
import type { SlowMember } from "./runs/run-slow-member.ts";

const main = fileURLToPath(new URL("../dist/main.js", import.meta.url));
const dir = mkdtempSync(join(tmpdir(), "kvorum-bench-test-"));
afterAll(() => rmSync(dir, { recursive: true, force: true }));

function bench(...words: string[]) {
  return spawnSync(process.execPath, [main, ...words], { encoding: "utf8", timeout: 240_000 });
}

it("measures rows in rounds, writes them down, and cleans up", needs("redis-tools"), () => {
  const json = join(dir, "run.json");
  const data = mkdtempSync(join(dir, "data-"));
  const words = ["--only", "echo", "--rounds", "2", "--seconds", "0.2", "--json", json];
  const { status, stdout, stderr } = bench(...words, "--dir", data);
  if (status !== 0) throw new Error(`the run ended with code ${status}:\n${stderr}`);
  expect(stdout).toContain("| echo/set/256/16/spread |");
  const run = JSON.parse(readFileSync(json, "utf8")) as {
    windows: { row: { id: string }; windows: { operations: number; perSecond: number }[] }[];
    leftOut: unknown[];
  };
  expect(run.leftOut).toEqual([]);
  expect(run.windows.map(({ row }) => row.id)).toEqual(["echo/set/256/1/spread", "echo/set/256/16/spread"]);
  for (const { windows } of run.windows) {
    expect(windows).toHaveLength(2);
    for (const window of windows) expect(Math.min(window.operations, window.perSecond)).toBeGreaterThan(0);
  }
  expect(readdirSync(data)).toEqual([]);
});

it("drives a store with constant arrivals", () => {
  const json = join(dir, "open.json");
  const data = mkdtempSync(join(dir, "data-"));
  const words = ["faults", "--quick", "--only", "nothing", "--rate", "200", "--seconds", "0.5"];
  const { status, stderr } = bench(...words, "--json", json, "--dir", data);
  if (status !== 0) throw new Error(`the run ended with code ${status}:\n${stderr}`);
  const { rows } = JSON.parse(readFileSync(json, "utf8")) as Faults;
  const phases = rows.flatMap(({ reports }) => reports.flatMap((report) => report.phases));
  // Every scheduled request must be counted, as a reply or as an error: 200 a second in three phases of at least 0.5 s.
  expect(phases.reduce((sum, { count, errors }) => sum + count + errors, 0)).toBeGreaterThanOrEqual(290);
  expect(readdirSync(data)).toEqual([]);
});

it("measures clients of the other members while one member hangs", () => {
  const json = join(dir, "slow.json");
  const words = [
    "faults",
    "--slow-member",
    "--quick",
    "--only",
    "hangs",
    "--seconds",
    "0.5",
    "--warm-up",
    "0.5",
  ];
  const { status, stderr } = bench(...words, "--rate", "100", "--json", json, "--dir", dir);
  if (status !== 0) throw new Error(`the run ended with code ${status}:\n${stderr}`);
  const { rows, leftOut } = JSON.parse(readFileSync(json, "utf8")) as SlowMember;
  const scenarios = ["steady", "hangs", "disk hangs"].filter(
    (name) => !leftOut.some(({ id }) => id === name),
  );
  expect(rows.map(({ scenario, client }) => `${scenario}: ${client}`)).toEqual(
    scenarios.flatMap((name) => [`${name}: kvorum, pool`, `${name}: kvorum, pipeline`]),
  );
  // A busy machine may make requests time out, but kvorum must understand every command.
  const codes = rows.flatMap(({ reports }) =>
    reports.flatMap(({ phases }) => phases.flatMap((one) => Object.keys(one.codes))),
  );
  expect(codes).not.toContain("ERR");
});

it("sets kvorum beside etcd, and floods it", needs("etcd"), () => {
  const json = join(dir, "evidence.json");
  const words = ["evidence", "--quick", "--only", "etcd", "--rounds", "1", "--seconds", "0.6"];
  const { status, stdout, stderr } = bench(...words, "--json", json, "--dir", dir);
  if (status !== 0) throw new Error(`the run ended with code ${status}:\n${stderr}`);
  expect(stdout).toMatch(/\| leader hangs +\| etcd/);
  const { stores, overloads } = JSON.parse(readFileSync(json, "utf8")) as Evidence;
  expect(stores.map(({ name, turns }) => [name, turns.length])).toEqual([
    ["kvorum", 1],
    ["etcd", 1],
  ]);
  for (const { reads, writes } of stores.flatMap(({ turns }) => turns))
    expect(reads.failed + writes.failed).toBe(0);
  expect(overloads.waiting[0]?.sentPerSecond).toBeGreaterThan(0);
});

it("says what is wrong with a command line", () => {
  const { status, stderr } = bench("--rounds", "none");
  expect(status).toBe(2);
  expect(stderr).toContain("It takes a whole number from 1.");
  expect(bench("evidence", "--only", "mongo").stderr).toContain('no store has "mongo" in its name');
  const nowhere = bench("faults", "--dir", join(dir, "nowhere"));
  expect(nowhere.status).toBe(2);
  expect(nowhere.stderr).toMatch(/DIRECTORY: no directory can be made in .*; name another one with --dir/);
});
