/**
 * Runs the commands of docs/guides/change-regions.md that add one region and remove another, while a client
 * writes and reads.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { claimPorts, installedPackage, pause, type Running, CliSandbox } from "@kvorum/testkit";
import { Redis } from "ioredis";
import { afterAll, expect, test } from "vitest";
import { despiteStalls } from "../../../packages/sim/src/processes/stalls.ts";

const HOST = "127.0.0.1";
const KEYS = 300;
const NEWCOMERS = ["lotus", "maple", "bamboo"];
const page = readFileSync(new URL("../../../docs/guides/change-regions.md", import.meta.url), "utf8");

const sandbox = new CliSandbox((await installedPackage()).launcher);
const ports = await claimPorts();
afterAll(() => {
  sandbox.dispose();
  ports.release();
});

/** Writes the configuration of a joining member. It goes next to the others, to share their secret file. */
function configure(name: string, at: number): void {
  const [resp, http, peer] = [50, 150, 250].map((offset) => `"${HOST}:${ports.base + offset + at}"`);
  const member = `{ id: 1, name: ${name}, host: ${name}, region: asia, resp: ${resp}, http: ${http}, peer: ${peer} }`;
  writeFileSync(
    sandbox.path(".kvorum", "config", `${name}.yaml`),
    `cluster: ${sandbox.devJson().cluster}\ndir: ${sandbox.path(name)}\nmembers:\n  - ${member}\n`,
  );
}

/** The commands of section "Change regions by hand", with this cluster's addresses and names substituted. */
function commands(): readonly string[][] {
  const section = page.split(/^## /m).find((text) => text.startsWith("Change regions by hand\n")) ?? "";
  const [, block = ""] = /^```sh\n([^]*?)^```$/m.exec(section) ?? [];
  const named = block
    .replaceAll("apple:7401", `${HOST}:${ports.base + 1}`)
    .replaceAll(/\beu\b/g, "region-1")
    .replaceAll("--config ", "--config .kvorum/config/");
  return named
    .trim()
    .split("\n")
    .map((line) => line.split(" ").slice(1));
}

/** A cluster client that is told of a member of another region can end up in that region for good. */
async function expectOnlyNewcomersInSlotMap(): Promise<void> {
  const client = new Redis(ports.base + 50, HOST);
  const ranges = await client.cluster("SLOTS").finally(() => client.disconnect());
  const named = ranges.flatMap(([, , ...nodes]) => nodes.map(([, port]) => port - ports.base));
  expect(Math.min(...named)).toBe(50);
}

test("one region is added and another is removed without losing writes", async () => {
  const dev = await sandbox.dev(
    "--namespace",
    "default:merge",
    "--namespace",
    "locks:strong",
    "--port-base",
    String(ports.base),
  );
  const there = `${HOST}:${ports.base + 50}`;
  const first = new Redis(ports.base + 1, HOST);
  for (let i = 0; i < KEYS; i++) await first.set(`kept-${i}`, String(i));
  for (let i = 0; i < KEYS; i += 3) await first.del(`kept-${i}`);
  for (const [at, name] of NEWCOMERS.entries()) configure(name, at);
  const newcomers: Running[] = [];
  let writes = 0;
  for (const words of commands()) {
    const isLast = words[1] === "remove";
    if (words[0] === "start") {
      const member = sandbox.begin(words);
      newcomers.push(member);
      await member.says("is ready");
      await expectOnlyNewcomersInSlotMap();
      continue;
    }
    if (isLast) first.disconnect();
    const running = sandbox.begin([...words, "--server", isLast ? there : `${HOST}:${ports.base + 1}`]);
    let isOver = false;
    void running.ended.then(() => (isOver = true));
    // Do not write during the removal: a leaving region refuses its own clients.
    while (!isOver && !isLast)
      await despiteStalls(sandbox.root, [`written-${writes++}`], (key) => first.set(key, "yes"));
    while (!isOver) await Promise.all([expectOnlyNewcomersInSlotMap(), pause(100)]);
    const { code, out, err } = await running.ended;
    expect(code, `${words.join(" ")}: ${out}${err}`).toBe(0);
  }
  expect(writes).toBeGreaterThan(0);
  expect(await sandbox.run("status", "--server", there)).toMatchObject({ code: 0, err: "" });
  for (const id of [1, 2, 3]) await dev.says(`member-${id} has left the cluster`);
  const last = new Redis(ports.base + 51, HOST);
  for (let i = 0; i < KEYS; i++) expect(await last.get(`kept-${i}`)).toBe(i % 3 === 0 ? null : String(i));
  for (let i = 0; i < writes; i++) expect(await last.get(`written-${i}`)).toBe("yes");
  expect(await last.incr("count")).toBe(1);
  expect((await sandbox.run("region", "list", "--server", there)).out).toMatch(/asia +3 +serving clients\n$/);
  last.disconnect();
  dev.child.kill("SIGINT");
  await dev.ended;
  for (const member of newcomers) expect((await member.stop()).code).toBe(0);
});
