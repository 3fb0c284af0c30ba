/**
 * A cluster grows from three members to six and shrinks to four while clients write and read, and no request may fail.
 * Then a member loses its data directory, and every acknowledged write must still be there.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { claimPorts, installedPackage, needs, PYTHON } from "@kvorum/testkit";
import { Cluster, Redis } from "ioredis";
import { createCluster } from "redis";
import { afterAll, expect, test } from "vitest";
import { Workshop } from "../../packages/cli/src/kvorum-process.fixture.ts";
import { NODE_REDIS_DEFAULTS, ioredisLoad, nodeRedisLoad, notExcused } from "./client-load.fixture.ts";

const KEYS = 500;
const HOST = "127.0.0.1";
const SETTLED = "Every member has its share of the data.\n";

const shop = new Workshop((await installedPackage()).launcher);
const ports = await claimPorts();
afterAll(() => {
  shop.dispose();
  ports.release();
});

/**
 * Writes the configuration of the joining member `quince` and returns its path. It goes next to the others, to share
 * their secret file.
 */
function quince(): string {
  const path = shop.path(".kvorum", "config", "quince.yaml");
  const [resp, http, peer] = [50, 150, 250].map((offset) => `"${HOST}:${ports.base + offset}"`);
  const member = `{ id: 1, name: quince, host: quince, zone: zone-1, resp: ${resp}, http: ${http}, peer: ${peer} }`;
  writeFileSync(
    path,
    `cluster: ${shop.devJson().cluster}\ndir: ${shop.path("quince")}\nmembers:\n  - ${member}\n`,
  );
  return path;
}

/** Starts a redis-py load. The returned function stops it and resolves to its output. */
function beginRedisPy(port: number): () => Promise<string> {
  const script = fileURLToPath(new URL("redis-py-load.fixture.py", import.meta.url));
  const child = spawn(PYTHON, [script, String(port)], { stdio: ["pipe", "pipe", "inherit"] });
  const ended = once(child, "close");
  let out = "";
  child.stdout.on("data", (chunk: Buffer) => (out += chunk.toString()));
  return async () => {
    child.stdin.end();
    await ended;
    return out;
  };
}

test("members are added and removed, and no request fails", needs("redis-py"), async () => {
  const dev = await shop.dev("--port-base", String(ports.base));
  const port = (id: number) => ports.base + id;
  const first = new Redis(port(1), HOST);
  for (let i = 0; i < KEYS; i++) await first.set(`kept-${i}`, String(i));
  const ioredis = new Cluster([1, 2, 3].map((id) => ({ host: HOST, port: port(id) })));
  const nodeRedis = createCluster({
    rootNodes: [{ socket: { host: HOST, port: port(1) } }],
    ...NODE_REDIS_DEFAULTS,
  });
  const loads = [ioredisLoad("ioredis", ioredis), await nodeRedisLoad("node-redis", nodeRedis)];
  const redisPy = beginRedisPy(port(1));
  const allGoOn = () => Promise.all(loads.map((load) => load.goesOn()));
  await allGoOn();
  const grow = async (name: string) => {
    const added = await shop.run("dev", "add");
    expect(added.out + added.err).toContain(`${name} is up`);
    expect((await shop.run("moves", "--wait")).out).toBe(SETTLED);
    await allGoOn();
  };
  await grow("member-4");
  await grow("member-5");
  const joining = ["start", "--config", quince(), "--join", `${HOST}:${port(1)}`];
  const preview = JSON.parse((await shop.run(...joining, "--dry-run", "--json")).out) as { replicas: number };
  expect(preview.replicas).toBeGreaterThan(0);
  const joined = shop.begin(joining);
  await joined.says("quince is ready");
  expect((await shop.run("moves", "--wait")).out).toBe(SETTLED);
  await allGoOn();
  const trial = await shop.run("member", "remove", "member-2", "--dry-run");
  expect(trial.out).toMatch(/member-2 +\d+ +0\n[^]*Nothing was changed\.\n$/);
  expect((await shop.run("moves")).out).toBe(SETTLED);
  // While moves are paused, a removed member has not started to leave, so `member keep` can cancel the removal.
  expect((await shop.run("moves", "pause")).code).toBe(0);
  expect((await shop.run("member", "remove", "member-2")).out).toContain("They are paused");
  expect((await shop.run("member", "keep", "member-2")).out).toContain(SETTLED);
  expect((await shop.run("moves", "resume")).out).toBe(SETTLED);
  for (const name of ["member-2", "quince"]) {
    expect((await shop.run("member", "remove", name)).code).toBe(0);
    expect((await shop.run("moves", "--wait")).out).toBe(SETTLED);
    await allGoOn();
  }
  const left = await joined.ended;
  expect(left.code).toBe(4);
  const logs = [left.err, ...shop.devJson().members.map(({ log }) => readFileSync(log, "utf8"))];
  const said = notExcused((await redisPy()).trim().split("\n"), logs.join(""));
  expect(said).toEqual(["ready", expect.stringMatching(/^[0-9]{2,} rounds$/)]);
  for (const load of loads) load.expectFailures();
  expect((await shop.run("dev", "kill", "member-4")).code).toBe(0);
  rmSync(shop.devJson().members.find(({ id }) => id === 4)?.data ?? "", { recursive: true });
  await allGoOn();
  expect((await shop.run("dev", "start", "member-4")).code).toBe(0);
  expect((await shop.run("restart-safe", "--wait")).code).toBe(0);
  await allGoOn();
  for (const load of loads) {
    expect(await load.lost()).toEqual([]);
    expect(await load.stop(logs.join(""))).toEqual([]);
  }
  for (let i = 0; i < KEYS; i++) expect(await first.get(`kept-${i}`)).toBe(String(i));
  const verified = await shop.run("verify");
  expect(verified.code).toBe(0);
  first.disconnect();
  dev.child.kill("SIGINT");
  expect((await dev.ended).code).toBe(0);
});
