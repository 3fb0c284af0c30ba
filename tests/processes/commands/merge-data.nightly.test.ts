/**
 * HTTP, the client, export, import, backup, restore and undo on a `merge` namespace in three regions of one
 * member each.
 */
import { writeFileSync } from "node:fs";
import { connect, json } from "@kvorum/client";
import { eventually, until, untilWritesAreAccepted } from "@kvorum/testkit";
import type { Redis } from "ioredis";
import { expect, onTestFinished, test } from "vitest";
import { field } from "../../fixtures/requests.fixture.ts";
import { COMPLETE, RUN, quietInstant } from "../../fixtures/backups.fixture.ts";
import { startCluster, errorOutputOf } from "../../fixtures/local-cluster.fixture.ts";

const LONG = "x".repeat(160_000);

async function start() {
  const namespaces = ["shop:merge", "copy:merge", "piped:merge"].flatMap((each) => ["--namespace", each]);
  const site = await startCluster("--regions", "3", "--members", "1", ...namespaces);
  const [b, c] = [await site.retryingClient(2, "shop"), await site.retryingClient(3, "shop")];
  const at = (member: number): string => `--server 127.0.0.1:${site.base + member}`;
  // An isolated region without its own backup would make the archive incomplete.
  const backups = [1, 2, 3].map((member) => site.begin(`${RUN} ${at(member)}`));
  for (const backup of backups) await backup.says(COMPLETE);
  return { site, b, c, at, backedUp: () => Promise.all([1, 2, 3].map((member) => site.backedUp(member))) };
}

async function untilVersions(client: Redis, count: number, ...keys: string[]): Promise<void> {
  for (const key of keys)
    await until(`${key} has ${count} versions`, async () => (await versionsOf(client, key)) === count);
}

/** The number of versions at the only replica in the client's region. */
async function versionsOf(client: Redis, key: string): Promise<number> {
  const explanation = await client.call("KV.EXPLAIN", key);
  const [replica] = field(explanation, "replicas") as unknown[];
  const view = (field(explanation, "views") as unknown[]).find((each) => field(each, "member") === replica);
  return (field(view, "versions") as unknown[]).length;
}

test("every way to read or copy keys shows the join of their siblings", async () => {
  const { site, b, c, at, backedUp } = await start();
  const http = (key: string, init?: RequestInit) =>
    fetch(`http://127.0.0.1:${site.base + 103}/v1/kv/shop/${key}`, init);
  const store = await connect({
    seeds: [`127.0.0.1:${site.base + 3}`],
    namespace: "shop",
    timeoutMs: 60_000,
  });
  onTestFinished(() => store.close());
  await c.sadd("empty", "m", "n");
  await untilVersions(b, 1, "empty");
  // The first region would store the joins.
  for (const region of [1, 2]) await site.run(`dev partition region-${region}`);
  for (const [client, name] of [
    [b, "m"],
    [c, "n"],
  ] as const) {
    for (const key of ["count", "web", "typed"]) await client.incrby(key, 5);
    await client.srem("empty", name);
    await client.hset("large", name, LONG);
  }
  const stale = (await http("web")).headers.get("etag") ?? "";
  // The second region holds a count that is part of what the third one imports.
  await (await site.retryingClient(2, "copy")).incrby("count", 5);
  writeFileSync(site.sandbox.path("count.ndjson"), '{"key":"count","value":"10"}\n');
  await site.run(`import count.ndjson --namespace copy ${at(3)}`);

  // Only the archive has the writes of both regions. The restore is repeated after it has grown.
  const target = await startCluster("--members", "1");
  const restore = `restore --from ${site.sandbox.path("archive")} --at latest --namespace shop`;
  await backedUp();
  await target.run(restore);
  for (const client of [b, c]) await client.incr("count");
  await backedUp();
  expect(await target.run(restore)).toContain("restored 1 key, in addition to 3 from an earlier run");

  await site.run("dev heal region-2:region-3");
  await untilVersions(c, 2, "count", "web", "typed", "empty", "large");
  const joined = {
    count: "12 until -1",
    web: "10 until -1",
    typed: "10 until -1",
    large: `hash m=${LONG},n=${LONG} until -1`,
  };
  expect([await site.contents(3, "shop"), await target.contents(1, "shop")]).toEqual([joined, joined]);
  await untilVersions(await site.retryingClient(3, "copy"), 2, "count");
  expect(await site.contents(3, "copy")).toEqual({ count: "10 until -1" });
  await quietInstant();
  await site.run(`backup verify --from archive --test-restore ${at(3)}`);

  for (const [format, namespace] of [
    ["ndjson", "copy"],
    ["resp", "piped"],
  ]) {
    const { child, ended } = site.begin(`export --namespace shop --format ${format} ${at(3)}`);
    const chunks: string[] = [];
    child.stdout?.setEncoding("latin1").on("data", (chunk: string) => chunks.push(chunk));
    expect(errorOutputOf(await ended, 6)).toContain("writes made in region region-1 may be missing");
    writeFileSync(site.sandbox.path("keys"), chunks.join(""), "latin1");
    await site.run(`import keys --yes --namespace ${namespace} ${at(3)}`);
    expect(await site.contents(3, namespace)).toEqual(joined);
  }
  writeFileSync(site.sandbox.path("keys"), '{"key":"bad","type":"hash","value":[]}\n');
  expect((await site.begin(`import keys --yes --namespace copy ${at(3)}`).ended).code).toBe(6);
  const plain = await target.begin(`${restore} --into default`).ended;
  expect([plain.code, plain.out + plain.err]).toEqual([
    6,
    expect.stringMatching(/maxCollectionBytes[^]*large/),
  ]);
  expect(await target.contents(1)).toEqual({ ...joined, large: undefined });

  const fresh = await http("web", { headers: { "if-none-match": stale } });
  expect([fresh.status, await fresh.text(), (await http("empty")).status]).toEqual([200, "10", 404]);
  const put = (tag: string) => http("web", { method: "PUT", body: "0", headers: { "if-match": tag } });
  expect([(await put(stale)).status, (await put(fresh.headers.get("etag") ?? "")).status]).toEqual([
    412, 204,
  ]);
  expect((await http("absent", { method: "DELETE" })).status).toBe(204);
  expect((await http("bad?type=set", { method: "PUT", body: "" })).status).toBe(400);
  expect((await store.as(json<number>()).update("typed", (count = 0) => count + 1)).value).toBe(11);
  expect((await store.putIf("empty", "mine", "absent")).applied).toBe(true);
});

test("an undo reverts the changes from all regions, even for a key whose tombstone was purged", async () => {
  const { site, b, c, at, backedUp } = await start();
  await b.multi().hset("cart", { pears: 1, figs: 1 }).pexpire("cart", 100).exec();
  await untilVersions(c, 1, "cart");
  await site.sandbox.clock.fastForwardUntil(
    "the tombstone is purged",
    async () => (await versionsOf(b, "cart")) + (await versionsOf(c, "cart")) === 0,
  );
  await Promise.all([b, c].map(untilWritesAreAccepted));
  await backedUp();
  await b.hset("cart", { apples: 1, pears: 2 });
  for (const key of ["count", "later"]) await b.incrby(key, 5);
  await untilVersions(c, 1, "cart", "count", "later");
  await c.incr("count");
  const [from, before] = [await quietInstant(), await site.contents(3, "shop")];
  for (const region of [1, 2]) await site.run(`dev partition region-${region}`);
  for (const client of [b, c]) {
    for (const key of ["count", "later", "made"]) await client.incrby(key, 100);
    await client.hincrby("cart", "pears", 100);
  }
  const to = await quietInstant();
  const cutOff = await site.begin(
    `restore --from archive --undo ${from}..${to} --namespace shop --yes ${at(1)}`,
  ).ended;
  expect([cutOff.code, cutOff.out + cutOff.err]).toEqual([
    6,
    expect.stringContaining("region-2 cannot be reached"),
  ]);
  expect(cutOff.out + cutOff.err).toContain("have not arrived in this region yet");
  await b.incr("later");
  await site.run("dev heal");
  await until(
    "the regions have reconnected",
    async () =>
      (await c.mget("count", "made")).join() === "206,200" && (await c.hget("cart", "pears")) === "202",
  );
  await untilVersions(c, 1, "cart", "count", "made");
  const undo = `restore --from archive --undo ${from}..${to} --namespace shop --yes --json ${at(3)}`;
  for (const counts of [{ restored: 2, deleted: 1 }, { already: 3 }]) {
    const { code, out } = await site.begin(undo).ended;
    expect([code, JSON.parse(out)]).toMatchObject([6, { ...counts, left: 1 }]);
  }
  for (const member of [1, 2, 3])
    await eventually(async () =>
      expect(await site.contents(member, "shop")).toEqual({ ...before, later: "206 until -1" }),
    );
  await backedUp();
  const history = await site.run("backup history count --from archive --namespace shop --json");
  const states = JSON.parse(history) as { versions: { value: string }[] }[];
  expect(states.map(({ versions }) => versions[0]?.value)).toEqual(["5", "6", "106", "206", "6"]);
});
