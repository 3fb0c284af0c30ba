/**
 * Runs `kvorum tour`, and compares its output with tour-output.txt. To record a new output there, run this
 * file with `KVORUM_RECORD_TOUR=1`.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readFileSync, readdirSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import {
  HANG_MS,
  IS_NIGHTLY,
  eventually,
  launcherOfSet,
  orHang,
  processesOf,
  until,
  CliSandbox,
  Running,
} from "@kvorum/testkit";
import { Redis } from "ioredis";
import { expect, onTestFinished, test, vi } from "vitest";
import { textLike } from "../../../packages/cli/src/fixtures/matching.fixture.ts";

const RECORDED = new URL("tour-output.txt", import.meta.url);

/** The parts of the output that differ between runs. */
const VARYING = [
  /(\d{4}-\d\d-\d\dT)?\d\d:\d\d:\d\d\.\d{3}Z/g,
  /…\S{6}/g,
  /dev-[0-9a-f]{8}, epoch \d+/g,
  /pid \d+/g,
  /127\.0\.0\.1:\d+/g,
  // The counters in the tables of hints and exchanges, and the widths of their columns.
  /(?<=^ {2}member-\d +member-\d) .*|(?<=^ {2}member +(target|peer)) .*/gm,
  /\d+ hints/g,
  /[\d.]+\s+(Ki)?B\b/g,
  // The client's counts during the join, and the keys that it adds.
  /\d+(?=\s+(requests\s+during|failed\.|writes\s+that))/g,
  /\d+(?= keys in default.*\n\n✓ \d+ of)|\d+(?=% of the stored)/g,
  // The order of the clients in the race.
  /member-\d(?=> SET seat)|client-\d/g,
];

function withoutVarying(text: string): string[] {
  const masked = VARYING.reduce((rest, pattern) => rest.replaceAll(pattern, "*"), text);
  // A receipt lists replicas in the order of their answers, commands suggest "npx kvorum" if npm has started
  // them, and line breaks depend on the lengths of numbers.
  return masked
    .replaceAll(/(?<=replicas: \[)[^\]]+/g, (ids) => ids.split(", ").toSorted().join())
    .replaceAll("npx kvorum", "kvorum")
    .split("\n\n")
    .map((paragraph) => paragraph.replaceAll(/\s+/g, " ").trim());
}

/** The title and the paragraphs of each step. */
function stepsOf(output: string): string[][] {
  const steps = output.matchAll(/^(\d\. .+)\n-+\n\n([^]*?)\n\n\n/gm);
  return [...steps].map(([, title = "", text = ""]) => [title, ...withoutVarying(text)]);
}

const launcher = await launcherOfSet();

class Tour extends Running {
  readonly #sandbox: CliSandbox;

  /**
   * Starts a tour in its own process group, with its own temporary directory. The environment names a cluster
   * that it must ignore.
   */
  constructor(...words: string[]) {
    const sandbox = new CliSandbox(launcher);
    onTestFinished(() => sandbox.dispose());
    mkdirSync(sandbox.path("tmp"));
    const other = { KVORUM_SERVER: "127.0.0.1:1", KVORUM_TLS: "1", KVORUM_PASSWORD: "secret" };
    const env = { ...sandbox.clock.env, ...other, TMPDIR: sandbox.path("tmp") };
    super(spawn(process.execPath, [launcher, "tour", ...words], { cwd: sandbox.root, env, detached: true }));
    onTestFinished(() => void this.child.kill("SIGKILL"));
    this.#sandbox = sandbox;
  }

  /** The files in the working directory and in the temporary directory. */
  get files(): string[] {
    return readdirSync(this.#sandbox.root, { recursive: true, encoding: "utf8" }).filter(
      (name) => name !== "tmp",
    );
  }

  untilMembersStart(): Promise<void> {
    // The fifth process is the guard.
    return until("four members have a process", () => processesOf(this.#sandbox.root).length >= 5);
  }

  /**
   * Waits for the exit of the tour and of all its processes. `files` are those that were left when the tour
   * itself had exited.
   */
  async result(): Promise<{ code: number | null; err: string; files: string[] }> {
    const { code, err } = await orHang(() => `the tour ends:\n${this.out}`, this.ended);
    const { files } = this;
    await this.#sandbox.expectNothingLeft();
    return { code, err, files };
  }
}

test(
  "the tour prints its recorded text, while a second one is paused and then finds a claim false",
  { timeout: 2 * HANG_MS },
  async () => {
    // Another program has a port in the first block, unless a tour outside this test has it already.
    const squatter = createServer().listen(17_402, "127.0.0.1");
    await once(squatter, "listening").catch(() => undefined);
    onTestFinished(() => void squatter.close());
    const [whole, paused] = [new Tour(), new Tour("--pause")];

    await paused.says("Enter continues.");
    const [, url = "", port] = /Try (\S+) or redis-cli -p (\d+)/.exec(paused.out) ?? [];
    expect((await fetch(url)).headers.get("content-type")).toContain("text/html");
    expect((await fetch(`${url}dev/state`)).status).toBe(404);
    // The next step checks that a refused write of this value has left no trace.
    const [, key = ""] = /KV\.PUT (\S+) hello/.exec(paused.out) ?? [];
    const reader = new Redis(Number(port), "127.0.0.1");
    await eventually(() => reader.call("KV.PUT", key, "hi", "W", "all", "FALLBACKS", "deny")).finally(() =>
      reader.disconnect(),
    );
    expect(paused.out).not.toContain("2. Tunable quorums");
    paused.child.stdin?.write("\n");
    expect(await paused.result()).toEqual({
      code: 1,
      err: textLike(/^kvorum: this claim is false: W all was refused and wrote nothing.*\n +found: .*"hi"/),
      files: [],
    });
    expect(paused.out).not.toMatch(/✓ W all|All claims held/);

    expect(await whole.result()).toEqual({ code: 0, err: "", files: [] });
    if (process.env["KVORUM_RECORD_TOUR"] === "1") writeFileSync(RECORDED, whole.out);
    const recorded = stepsOf(readFileSync(RECORDED, "utf8"));
    expect(recorded).toHaveLength(9);
    expect(stepsOf(whole.out)).toEqual(recorded);
  },
);

test("Ctrl-C leaves nothing behind while the members start", async () => {
  const tour = new Tour();
  await tour.untilMembersStart();
  process.kill(-tour.pid, "SIGINT");
  expect(await tour.result()).toEqual({
    code: 6,
    err: textLike(/^\nkvorum: the tour was interrupted;/),
    files: [],
  });
});

test("members that get the terminal's signal before the tour does are not reported as failed", async () => {
  vi.stubEnv("NODE_OPTIONS", `--import=${new URL("early-signal.fixture.mjs", import.meta.url).href}`);
  onTestFinished(() => void vi.unstubAllEnvs());
  const tour = new Tour("--pause");
  await tour.says("Enter continues.");
  tour.child.kill("SIGINT");
  expect(await tour.result()).toMatchObject({ code: 6, files: [] });
});

test("a tour that is killed leaves nothing behind", async () => {
  const tour = new Tour();
  await tour.untilMembersStart();
  process.kill(-tour.pid, "SIGKILL");
  await tour.result();
  expect(tour.files).toEqual([]);
});

if (IS_NIGHTLY)
  test("SIGTERM leaves nothing behind while a member joins", async () => {
    const tour = new Tour();
    await tour.says("$ kvorum dev add");
    tour.child.kill("SIGTERM");
    expect(await tour.result()).toEqual({
      code: 6,
      err: textLike(/^\nkvorum: the tour was interrupted;/),
      files: [],
    });
  });

if (IS_NIGHTLY)
  test("a closed pipe leaves nothing behind", async () => {
    const tour = new Tour();
    await tour.untilMembersStart();
    tour.child.stdout?.destroy();
    expect(await tour.result()).toEqual({
      code: 6,
      err: textLike(/^kvorum: the output is incomplete/),
      files: [],
    });
  });
