/**
 * Tests what the archive commands restore, undo, and reject. backup.process.test.ts makes archives during
 * failures.
 */
import { cpSync, readFileSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { slotOf } from "@kvorum/core";
import { until } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { COMPLETE, FEW_SLOTS, LAST_SLOT, RUN, quietInstant } from "../../fixtures/backups.fixture.ts";
import { startCluster, errorOutputOf } from "../../fixtures/local-cluster.fixture.ts";

test("undo and history preserve value types, even when the bytes are identical", async () => {
  const site = await startCluster("--members", "1");
  const client = await site.retryingClient(1);
  await site.begin(RUN).says(COMPLETE);
  await client.hset("user", "name", "ann");
  await client.expire("user", 86_400);
  for (const key of ["tags", "retyped"]) await client.sadd(key, "a", "b");
  const [from, before] = [await quietInstant(), await site.contents(1)];
  await client.set("user", "a string");
  for (const key of ["tags", "retyped"]) await client.del(key);
  const to = await quietInstant();
  await client.hset("retyped", "a", "b");
  await site.backedUp(1);
  expect(await site.run("backup history user --from archive")).toMatch(
    /hash {"name": "ann"}[^]*\nthe archive ends at 2/,
  );
  expect(await site.run("backup log --from archive")).toMatch(/^time +region +puts +deletes\n\S+ +region-1 /);
  await site.run(`restore --from archive --at ${from} --into before`);
  expect(await site.contents(1, "before")).toEqual(before);
  const undone = await site.begin(`restore --from archive --undo ${from}..${to} --yes`).ended;
  expect(errorOutputOf(undone, 6)).toContain("changed again after this period (1 in total)");
  expect(await site.contents(1)).toEqual({ ...before, retyped: "hash a=b until -1" });

  await site.run("namespace delete before --yes");
  await site.run("namespace create before");
  await (await site.retryingClient(1, "before")).set("user", "reborn");
  await site.backedUp(1);
  expect(await site.run("backup history user --from archive --namespace before")).toMatch(
    /"ann"[^]*\(deleted\)[^]*reborn/,
  );
});

test("invalid objects, keys, times, and targets are reported, and no incorrect data is written", async () => {
  const site = await startCluster("--members", "1");
  const keys = Array.from({ length: 2_000 }, (_, at) => `old:${at}`).filter(
    (key) => slotOf(Buffer.from(key)) <= LAST_SLOT,
  );
  const client = await site.retryingClient(1);
  await client.mset(keys.flatMap((key) => [key, key]));
  await site.run("backup key right.key");
  await site.run("backup key wrong.key");
  const backup = site.begin(`${RUN} --identity right.key.writer`);
  await backup.says(COMPLETE);
  await client.mset(keys.slice(0, 2).flatMap((key) => [key, "secret"]));
  const [instant, right] = [await quietInstant(), await site.contents(1)];
  await site.backedUp(1);
  await backup.stop();
  const bad = site.sandbox.path("bad");
  const namesIn = (folder: string): string[] => {
    const path = join(bad, "region-1.0-16383", folder);
    return readdirSync(path, { recursive: true, encoding: "utf8" })
      .filter((name) => name.includes("-"))
      .toSorted()
      .map((name) => join(path, name));
  };
  /** The chunk of the two writes is the only one with a time in its name. */
  const chunk = (): string => namesIn("log").findLast((path) => !/-0-0-\d+\.\w+$/.test(path)) ?? "";
  const snapshot = (): string => namesIn("snapshots")[10] ?? "";
  const flip = (path: string): void =>
    writeFileSync(
      path,
      readFileSync(path).map((byte, at, { length }) => (at === length >> 1 ? ~byte : byte)),
    );
  const usual = `--identity right.key --at ${instant}`;
  const cases: [spoil: () => unknown, options: string, said: RegExp][] = [
    [() => flip(chunk()), usual, /log\/\S+ is damaged/],
    [() => flip(snapshot()), usual, /snapshots\/010-\S+ is damaged/],
    [
      () => writeFileSync(snapshot(), readFileSync(snapshot()).subarray(0, statSync(snapshot()).size - 40)),
      usual,
      /snapshots\/010-\S+ is truncated/,
    ],
    [() => rmSync(chunk()), usual, /not complete .* is missing \S+log\//],
    [() => rmSync(snapshot()), usual, /not complete .* is missing \S+snapshots\/010-/],
    [
      () => cpSync(namesIn("snapshots")[7] ?? "", snapshot()),
      usual,
      /snapshots\/010-\S+ was moved or renamed/,
    ],
    [() => writeFileSync(join(bad, "notes.txt"), ""), usual, /not written by a backup: notes\.txt/],
    [() => null, `--at ${instant}`, /is encrypted/],
    [() => null, `--identity right.key.writer --at ${instant}`, /specify the private key/],
    [() => null, `--identity wrong.key --at ${instant}`, /wrong\.key is the wrong key/],
    [
      () => null,
      "--identity right.key --at 2020-01-01T00:00:00Z",
      /not complete at 2020.*; it covers the time from /,
    ],
  ];
  for (const [at, [spoil, options, said]] of cases.entries()) {
    rmSync(bad, { recursive: true, force: true });
    cpSync(site.sandbox.path("archive"), bad, { recursive: true });
    spoil();
    await client.call("KV.ADMIN", "CREATE-NAMESPACE", `case-${at}`);
    const refused = await site.begin(`restore --from bad --into case-${at} ${FEW_SLOTS} ${options}`).ended;
    expect(errorOutputOf(refused, 4)).toMatch(said);
    expect(right).toMatchObject(await site.contents(1, `case-${at}`));
    if (options !== usual) continue;
    const { code, out } = await site.begin("backup verify --from bad --identity right.key").ended;
    expect([code, out]).toEqual([1, expect.stringMatching(/error: .*(log\/|snapshots\/010-|notes\.txt)/)]);
  }
  // With the object back, the same command finishes what was refused half-way.
  await site.run(`restore --from archive --into case-1 ${FEW_SLOTS} ${usual}`);
  expect(await site.contents(1, "case-1")).toEqual(right);
  expect((await site.begin(`restore --from archive ${FEW_SLOTS} ${usual}`).ended).err).toContain(
    "default is not empty",
  );
  const other = await startCluster("--members", "1");
  const intruder = `backup run --to ${site.sandbox.path("archive")} --identity ${site.sandbox.path("right.key")}`;
  expect((await other.begin(intruder).ended).err).toContain("another cluster");
});

test("write access to an archive is not enough to bring back a deleted user", async () => {
  const site = await startCluster("--members", "1");
  const client = await site.retryingClient(1);
  await client.call("ACL", "SETUSER", "mallory", "on", ">secret", "+@all");
  await site.run("backup key key");
  const backup = site.begin(`${RUN} --identity key.writer`);
  await backup.says(COMPLETE);
  const folder = site.sandbox.path("archive/region-1.0-16383/users");
  const lists = (): string[] => readdirSync(folder).filter((name) => !name.startsWith("."));
  await client.call("ACL", "DELUSER", "mallory");
  await until("the second user list is stored", () => lists().length === 2);
  await site.backedUp(1);
  await backup.stop();
  const [older = "", newer = ""] = lists()
    .toSorted()
    .map((name) => join(folder, name));
  const named = `users/${basename(newer).split("-")[0]}-`;
  const source = "--from archive --identity key";
  const attacks: [attack: () => void, exitCode: number][] = [
    [() => cpSync(older, newer), 4],
    [() => rmSync(newer), 6],
    [() => cpSync(older, newer.replace(/\.\w+$/, "")), 4],
  ];
  for (const [attack, exitCode] of attacks) {
    attack();
    const verified = await site.begin(`backup verify ${source}`).ended;
    expect([verified.code, verified.out]).toEqual([1, expect.stringContaining(named)]);
    const restored = await site.begin(`restore ${source} ${FEW_SLOTS} --at latest`).ended;
    expect(errorOutputOf(restored, exitCode)).toContain(named);
    expect(await client.call("ACL", "USERS")).toEqual(["default"]);
  }
  expect(errorOutputOf(await site.begin(`backup log ${source}`).ended, 4)).toContain(named);
  await site.begin(`${RUN} --identity key.writer`).says("(authentication failed)");
});

test("a restore into a new cluster restores the namespace settings, and only --yes shortens retention or unregisters a backup", async () => {
  const source = await startCluster("--members", "1");
  await source.run("namespace set default --multi-key batch");
  await source.run("namespace create cache --database 1");
  const backup = source.begin(`${RUN} --keep 90d`);
  await backup.says(COMPLETE);
  const shorter = `${RUN} --keep 30d`;
  expect(errorOutputOf(await source.begin(shorter).ended, 4)).toContain("shortened from 90d to 30d");
  const plain = source.begin(RUN);
  await plain.says("keeps 90d of history");
  await plain.stop();
  const confirmed = source.begin(`${shorter} --yes`);
  await source.sandbox.clock.fastForwardUntil("the first process follows", () =>
    backup.out.includes("retention period from"),
  );
  await confirmed.stop();
  await source.backedUp(1);
  await backup.stop();
  const target = await startCluster("--members", "1");
  await target.run(`restore ${FEW_SLOTS} --from ${source.sandbox.path("archive")} --at latest`);
  await target.run(
    `restore ${FEW_SLOTS} --from ${source.sandbox.path("archive")} --at latest --namespace cache --into copy`,
  );
  const client = await target.retryingClient(1);
  expect(JSON.parse(String(await client.call("KV.ADMIN", "NAMESPACES")))).toMatchObject([
    { name: "default", multiKey: "batch", database: null },
    { name: "cache", multiKey: "refuse", database: 1 },
    { name: "copy", multiKey: "refuse", database: null },
  ]);

  const [name = ""] = /archive-\w+/.exec((await source.begin("status").ended).out) ?? [];
  const unregister = `backup unregister ${name}`;
  expect(errorOutputOf(await source.begin(unregister).ended, 4)).toContain("would have a gap");
  await source.run(`${unregister} --yes`);
  expect(errorOutputOf(await source.begin(`${unregister} --yes`).ended, 1)).toContain("there is no backup");
});
