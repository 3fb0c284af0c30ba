/**
 * Checks with real processes that a command names what it leaves out, and does not exit with 0
 * (design/backup.md#completeness).
 */
import { execFile } from "node:child_process";
import { readFileSync, readdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import {
  IS_NIGHTLY,
  eventually,
  launcherOfSet,
  needs,
  RedisServer,
  until,
  contentsOf,
} from "@kvorum/testkit";
import type { Redis } from "ioredis";
import { expect, onTestFinished, test } from "vitest";
import { COMPLETE, FEW_SLOTS, RUN, inFewSlots, quietInstant } from "../../fixtures/backups.fixture.ts";
import { startCluster, clientAt, errorOutputOf } from "../../fixtures/local-cluster.fixture.ts";

const INCOMPLETE = 6;

async function fill(client: Redis, prefix: string, count: number, value = "old"): Promise<void> {
  await Promise.all(
    Array.from({ length: count }, (_, at) => client.set(inFewSlots(`${prefix}:${at}`), value)),
  );
}

test("a repeated restore takes the newest state, and never undoes what a client has done", async () => {
  const site = await startCluster("--members", "1", "--allow-flush");
  const source = await site.retryingClient(1);
  await site.begin(RUN).says(COMPLETE);
  await fill(source, "first", 20);
  await site.backedUp(1);
  const restore = `restore ${FEW_SLOTS} --from archive --at latest --into copy`;
  await site.run(restore);
  const copy = await site.retryingClient(1, "copy");
  await copy.flushdb();
  await fill(source, "second", 50);
  await site.backedUp(1);
  expect(await site.run(restore)).toContain("restored 70 keys");

  await source.del(inFewSlots("first:1"));
  await source.set(inFewSlots("first:2"), "new");
  await site.backedUp(1);
  expect(await site.run(restore)).toContain("restored 2 keys, in addition to 68");
  expect(await contentsOf(copy)).toEqual(await contentsOf(source));

  const acts = [
    () => copy.set(inFewSlots("first:3"), "live"),
    () => copy.set(inFewSlots("another"), "live"),
    () => copy.del(inFewSlots("first:3")),
    () => copy.expire(inFewSlots("first:3"), 86_400),
  ];
  for (const act of acts) {
    await act();
    const live = await contentsOf(copy);
    expect(errorOutputOf(await site.begin(restore).ended, 4)).toMatch(/not empty: .* a client has /);
    expect(await contentsOf(copy)).toEqual(live);
    await copy.set(inFewSlots("first:3"), "old");
    await copy.del(inFewSlots("another"));
  }
});

if (IS_NIGHTLY)
  test("a restore has the writes of a region whose backup ends first, and warns if that is long ago", async () => {
    const site = await startCluster("--regions", "2", "--members", "1");
    const backups = [1, 2].map((member) => site.begin(`${RUN} --server 127.0.0.1:${site.base + member}`));
    for (const backup of backups) await backup.says(COMPLETE);
    await site.run("dev partition region-2");
    await fill(await site.retryingClient(1), "west", 50);
    await fill(await site.retryingClient(2), "east", 50);
    await site.backedUp(2);
    await backups[1]?.stop("SIGKILL");
    const instant = await quietInstant();
    await site.sandbox.clock.fastForwardUntil(
      "the archive warns",
      async () => (await site.begin("backup verify --from archive").ended).code === 1,
    );
    const target = await startCluster("--members", "1");
    const restore = `restore --from ${site.sandbox.path("archive")} --at`;
    for (const at of ["latest", `${instant} --into earlier`])
      expect(errorOutputOf(await target.begin(`${restore} ${at}`).ended, INCOMPLETE)).toMatch(
        "writes made in region region-2 after",
      );
    expect(Object.keys(await target.contents(1))).toHaveLength(100);
  });

if (IS_NIGHTLY)
  test("a backup that is given servers of two regions stays with its region during an outage, which status and the console report", async () => {
    const site = await startCluster("--regions", "2", "--members", "1");
    const run = `${RUN} --server 127.0.0.1:${site.base + 2},127.0.0.1:${site.base + 1}`;
    const backup = site.begin(run);
    await backup.says("is archiving region region-2");
    await backup.says(COMPLETE);
    await backup.stop();
    await site.run("dev kill 2");
    expect(errorOutputOf(await site.begin(run).ended, 3)).toMatch("no member responded");
    expect(errorOutputOf(await site.begin(`status --server 127.0.0.1:${site.base + 101}`).ended, 3)).toMatch(
      "connect to the member's Redis port",
    );
    const warning = "the backup status of region-2 is unknown";
    expect((await site.begin("status --json").ended).out).toContain(warning);
    const client = await site.retryingClient(1);
    await eventually(async () => {
      const overview = String(await client.call("KV.ADMIN", "OVERVIEW"));
      expect(overview).toContain(warning);
      expect(JSON.parse(overview)).toMatchObject({ hasBackup: true });
    });
  });

test("users are restored, lost siblings are reported, and the archive needs no archive.json", async () => {
  const site = await startCluster("--members", "1");
  const source = await site.retryingClient(1);
  for (const name of ["ann", "bob"])
    await source.call("ACL", "SETUSER", name, "on", ">secret", "~a*", "+get");
  const context = /"context": "([^"]*)"/.exec((await site.begin("get cart --json").ended).out)?.[1] ?? "";
  for (const value of ["milk", "eggs"]) await source.call("KV.PUT", "cart", value, "CONTEXT", context);
  const [backup, archive] = [site.begin(RUN), site.sandbox.path("archive")];
  await backup.says(COMPLETE);
  await source.set("apple", "1");
  await site.backedUp(1);
  const manifest = readFileSync(join(archive, "archive.json"), "utf8");
  rmSync(join(archive, "archive.json"));
  await eventually(() => expect(readFileSync(join(archive, "archive.json"), "utf8")).toBe(manifest));
  await backup.stop();
  rmSync(join(archive, "archive.json"));

  const target = await startCluster("--members", "1", "--namespace", "flat:lww");
  await (await target.retryingClient(1)).call("ACL", "SETUSER", "bob", "on", ">other", "+@all");
  const restore = `restore --from ${archive} --at latest`;
  expect(errorOutputOf(await target.begin(restore).ended, INCOMPLETE)).toMatch(
    "user bob already exists and was not changed",
  );
  const ann = clientAt(target.base + 1, { username: "ann", password: "secret", enableReadyCheck: false });
  expect(await ann.get("apple")).toBe("1");
  await expect(ann.get("cart")).rejects.toThrow("NOPERM");
  const flat = await target.begin(`${restore} --into flat --json`).ended;
  expect([flat.code, JSON.parse(flat.out)]).toMatchObject([
    INCOMPLETE,
    { isComplete: false, omitted: [{ count: 1, keys: [{ namespace: "flat", key: "cart" }] }] },
  ]);

  // With this name, a restore would skip the chunk as empty.
  const log = join(archive, "region-1.0-16383", "log");
  const chunk =
    readdirSync(log, { recursive: true, encoding: "utf8" })
      .sort()
      .findLast((name) => name.includes("/") && !/-0-0-\d+$/.test(name)) ?? "";
  renameSync(join(log, chunk), join(log, chunk.replace(/-\d+-\d+(-\d+)$/, "-0-0$1")));
  expect(errorOutputOf(await target.begin(`${restore} --into renamed`).ended, 4)).toMatch(
    "not written by a backup",
  );
});

test(
  "an import reports skipped keys, rejected keys, and other databases",
  needs("redis-server"),
  async () => {
    const [site, server] = [await startCluster("--members", "1"), await RedisServer.start()];
    onTestFinished(() => server.dispose());
    const redis = clientAt(server.port);
    await fill(redis, "plain", 100);
    await fill(redis, "ancient", 100);
    for (const key of await redis.keys("ancient:*")) await redis.expire(key, 200 * 365 * 86_400);
    await redis.xadd("a-stream", "*", "f", "1");
    await clientAt(server.port, { db: 3 }).set("elsewhere", "1");
    const command = `import redis://127.0.0.1:${server.port}`;
    const errorOutput = errorOutputOf(await site.begin(`${command} --skip-unsupported`).ended, INCOMPLETE);
    expect(errorOutput).toMatch(/keys that were rejected .*\(100 in total\):\n {4}default: ancient:/);
    expect(errorOutput).toMatch(
      /keys that have an unsupported type .*\(1 in total\):\n {4}default: a-stream/,
    );
    expect(errorOutput).toMatch("database 3 has 1 key,");
    await redis.del("a-stream", ...(await redis.keys("ancient:*")));
    expect(await site.run(`${command}/0 --skip-unsupported --yes`)).toMatch("imported 100 keys\n");
  },
);

test("a feed redelivers changes that the consumer has not acknowledged", async () => {
  const [site, launcher] = [await startCluster("--members", "1"), await launcherOfSet()];
  const store = await site.retryingClient(1);
  await site.run("feed search --create");
  await fill(store, "key", 500);
  const keysIn = (text: string): number => new Set(text.match(/key:\d+/g)).size;
  const piped = site.begin("feed search");
  await until("all keys are in the pipe", () => keysIn(piped.out) === 500);
  await store.set("last", "1");
  await piped.says("last");
  await piped.stop("SIGKILL");

  const failing = promisify(execFile)(
    process.execPath,
    [launcher, "feed", "search", "--exec", "head -10; false"],
    {
      cwd: site.sandbox.root,
    },
  );
  await expect(failing).rejects.toMatchObject({ code: INCOMPLETE });
  const consumed = site.begin("feed search --exec cat");
  await until("all keys have come again", () => keysIn(consumed.out) === 500);
  // A later page is read only after the earlier ones are acknowledged.
  await store.set("after", "1");
  await consumed.says("after");
  await consumed.stop("SIGKILL");
  await store.set("end", "1");
  const next = site.begin("feed search");
  await next.says("end");
  expect(keysIn(next.out)).toBe(0);
});
