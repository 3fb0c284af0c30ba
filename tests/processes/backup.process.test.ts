/** Backups of real clusters through failures and changes, and restores of them. Every key is compared. */
import { cpSync, readFileSync, readdirSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { IS_NIGHTLY, killNow, processesOf, until } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { Site, complaintOf, quietInstant, underLoad } from "./site.fixture.ts";

const RUN = "backup run --to archive --every 1s";
/** Until the log is longer than the margin of 70 s (ADR 71), a single lost member makes a gap. */
const MARGIN_MS = 75_000;
const COMPLETE = "the backup is complete";

async function fill(site: Site, member: number, count: number): Promise<void> {
  const client = await site.client(member);
  await Promise.all(Array.from({ length: count }, (_, at) => client.set(`old:${at}`, `value ${at}`)));
}

async function loseDisk(site: Site, member: number): Promise<void> {
  await site.run(`dev kill ${member}`);
  rmSync(site.shop.devJson().members.find(({ id }) => id === member)?.data ?? "", { recursive: true });
  await site.run(`dev start ${member}`);
  await site.run("restart-safe --wait");
}

/** Replaces the dead `member-1` by a machine of another name. */
async function replaceFirst(site: Site): Promise<void> {
  const path = site.shop.path(".kvorum", "config", "quince.yaml");
  const [resp, http, peer] = [50, 150, 250].map((offset) => `"127.0.0.1:${site.base + offset}"`);
  const member = `{ id: 1, name: quince, host: quince, zone: zone-1, resp: ${resp}, http: ${http}, peer: ${peer} }`;
  writeFileSync(
    path,
    `cluster: ${site.shop.devJson().cluster}\ndir: ${site.shop.path("quince")}\nmembers:\n  - ${member}\n`,
  );
  await site
    .begin(`start --config ${path} --join 127.0.0.1:${site.base + 3} --replace member-1 --yes`)
    .says("quince is ready");
  await site.run("moves --wait");
}

test("a backup outlives kills, a replaced member, a split and an absent archive, and fills five members", async () => {
  const source = await Site.start();
  const [archive, client] = [source.shop.path("archive"), await source.client(3)];
  await fill(source, 3, IS_NIGHTLY ? 5_000 : 2_000);
  let backup = source.begin(RUN);
  await underLoad(client, async () => {
    await backup.says(COMPLETE);
    await backup.stop("SIGKILL");
    await source.run("dev kill 2");
    backup = source.begin(RUN);
    await backup.says("member member-2");
    await source.run("dev start 2");
    await source.run("restart-safe --wait");
    renameSync(archive, `${archive}-away`);
    await backup.says("the archive cannot be used");
    renameSync(`${archive}-away`, archive);
  });
  const [early, earlier] = [await quietInstant(), await source.contents(3)];
  await source.shop.clock.fastForward(MARGIN_MS);
  await source.backedUp(3);
  await underLoad(client, async () => {
    await source.run("dev kill 1");
    await replaceFirst(source);
    await source.run("partitions split 512 --yes");
    await source.run("dev add");
    await source.run("moves --wait");
  });
  const [late, later] = [await quietInstant(), await source.contents(3)];
  await client.del("old:1");
  await source.backedUp(3);
  expect(backup.out).not.toContain("gap");
  expect(later).not.toEqual(earlier);
  // The disaster: nothing is left but the archive.
  client.disconnect();
  for (const pid of processesOf(source.shop.root)) killNow(pid);
  await backup.stop("SIGKILL");

  const target = await Site.start("--members", "5");
  const reader = await target.client(5);
  const interrupted = target.begin(`restore --from ${archive} --at ${late} --slots 0-8191`);
  // Poll single keys, not KEYS: on a busy machine, a walk over all keys can exceed its time limit.
  const samples = Array.from({ length: 20 }, (_, at) => `old:${100 + at}`);
  await until("the restore has begun", async () =>
    (await Promise.all(samples.map((key) => reader.exists(key)))).includes(1),
  );
  await interrupted.stop("SIGKILL");
  await Promise.all(
    ["0-8191", "8192-16383"].map((slots) =>
      target.run(`restore --from ${archive} --at ${late} --slots ${slots}`),
    ),
  );
  expect(await target.contents(5)).toEqual(later);
  await target.run(`restore --from ${archive} --at ${early} --into earlier`);
  expect(await target.contents(4, "earlier")).toEqual(earlier);
});

test("an undo and a history keep types, also where the bytes are the same", async () => {
  const site = await Site.start("--members", "1");
  const client = await site.client(1);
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
  expect(await site.run("backup history user --from archive")).toContain('hash {"name": "ann"}');
  await site.run(`restore --from archive --at ${from} --into before`);
  expect(await site.contents(1, "before")).toEqual(before);
  const undone = await site.begin(`restore --from archive --undo ${from}..${to} --yes`).ended;
  expect(complaintOf(undone, 6)).toContain("1 keys have changed since");
  expect(await site.contents(1)).toEqual({ ...before, retyped: "hash a=b until -1" });
});

test("a backup is forgotten only with --yes", async () => {
  const site = await Site.start("--members", "1");
  const running = site.begin(RUN);
  await running.says(COMPLETE);
  await running.stop();
  const [name = ""] = /archive-\w+/.exec((await site.begin("status").ended).out) ?? [];
  expect(complaintOf(await site.begin(`backup forget ${name}`).ended, 4)).toContain("would have a gap");
  await site.run(`backup forget ${name} --yes`);
  expect(complaintOf(await site.begin(`backup forget ${name} --yes`).ended, 1)).toContain(
    "there is no backup",
  );
});

test("two disks that are lost unread make a gap, which is refused and then closed", async () => {
  const site = await Site.start();
  const first = site.begin(RUN);
  await first.says("a drill has restored");
  await site.backedUp(1);
  const metrics = await (await fetch(`http://127.0.0.1:${site.base + 101}/metrics`)).text();
  expect(metrics).toMatch(/^kvorum_backup_complete_seconds\{backup="backup:archive-\w+"\} [1-9]/m);
  expect(metrics).toMatch(/^kvorum_backup_drilled_seconds\{backup="backup:archive-\w+"\} [1-9]/m);
  await first.stop();
  await fill(site, 3, 200);
  const inGap = await quietInstant();
  await loseDisk(site, 1);
  await loseDisk(site, 2);
  const second = site.begin(RUN);
  await second.says("the backup has a gap");
  await second.says(COMPLETE);
  const refused = await site.begin(`restore --from archive --at ${inGap} --into gap`).ended;
  expect(complaintOf(refused, 4)).toMatch(/not complete at .*, but from .*, and from /);
  await site.run("restore --from archive --at latest --into closed");
  expect(await site.contents(1, "closed")).toEqual(await site.contents(3));
});

if (IS_NIGHTLY)
  test("a process in each region backs up writes that have not crossed", async () => {
    const site = await Site.start("--regions", "2");
    const backups = [1, 4].map((member) => site.begin(`${RUN} --server 127.0.0.1:${site.base + member}`));
    for (const backup of backups) await backup.says(COMPLETE);
    await site.run("dev partition region-2");
    await (await site.client(1)).set("west", "1");
    await (await site.client(4)).set("east", "2");
    const instant = await quietInstant();
    await Promise.all([site.backedUp(1), site.backedUp(4)]);
    await site.run("dev heal");
    await site.run(`restore --from archive --at ${instant} --into both`);
    expect(Object.keys(await site.contents(1, "both")).toSorted()).toEqual(["east", "west"]);
  });

test("bad objects, keys, times and targets are refused by name, and nothing wrong is written", async () => {
  const site = await Site.start("--members", "1");
  await fill(site, 1, 2_000);
  const recipient = (await site.run("backup key right.key")).trim();
  await site.run("backup key wrong.key");
  const backup = site.begin(`${RUN} --recipient ${recipient}`);
  await backup.says(COMPLETE);
  await (await site.client(1)).mset({ "old:1": "secret", "old:2": "secret" });
  const [instant, right] = [await quietInstant(), await site.contents(1)];
  await site.backedUp(1);
  await backup.stop();
  const bad = site.shop.path("bad");
  const namesIn = (folder: string): string[] => {
    const path = join(bad, "region-1.0-16383", folder);
    return readdirSync(path)
      .toSorted()
      .map((name) => join(path, name));
  };
  /** The chunk of the two writes is the only one with a time in its name. */
  const chunk = (): string => namesIn("log").findLast((path) => !/-0-0-\d+$/.test(path)) ?? "";
  const base = (): string => namesIn("base")[100] ?? "";
  const flip = (path: string): void =>
    writeFileSync(
      path,
      readFileSync(path).map((byte, at, { length }) => (at === length >> 1 ? ~byte : byte)),
    );
  const usual = `--identity right.key --at ${instant}`;
  const cases: [spoil: () => unknown, options: string, said: RegExp][] = [
    [() => flip(chunk()), usual, /log\/\S+ is damaged/],
    [() => flip(base()), usual, /base\/100-\S+ is damaged/],
    [
      () => writeFileSync(base(), readFileSync(base()).subarray(0, statSync(base()).size - 40)),
      usual,
      /base\/100-\S+ is truncated/,
    ],
    [() => rmSync(chunk()), usual, /not complete .* lacks \S+log\//],
    [() => rmSync(base()), usual, /not complete .* lacks \S+base\/100-/],
    [() => cpSync(namesIn("base")[7] ?? "", base()), usual, /base\/100-\S+ belongs elsewhere/],
    [() => writeFileSync(join(bad, "notes.txt"), ""), usual, /no backup wrote: notes\.txt/],
    [() => null, `--at ${instant}`, /is encrypted for age1/],
    [() => null, `--identity wrong.key --at ${instant}`, /wrong\.key is the wrong key/],
    [() => null, "--identity right.key --at 2020-01-01T00:00:00Z", /not complete at 2020.*, but from /],
  ];
  for (const [at, [spoil, options, said]] of cases.entries()) {
    rmSync(bad, { recursive: true, force: true });
    cpSync(site.shop.path("archive"), bad, { recursive: true });
    spoil();
    await site.run(`namespace create case-${at}`);
    const refused = await site.begin(`restore --from bad --into case-${at} ${options}`).ended;
    expect(complaintOf(refused, 4)).toMatch(said);
    expect(right).toMatchObject(await site.contents(1, `case-${at}`));
    if (options === usual)
      expect([at, (await site.begin("backup verify --from bad --identity right.key").ended).code]).toEqual([
        at,
        1,
      ]);
  }
  // With the object back, the same command finishes what was refused half-way.
  await site.run(`restore --from archive --into case-1 ${usual}`);
  expect(await site.contents(1, "case-1")).toEqual(right);
  expect((await site.begin(`restore --from archive ${usual}`).ended).err).toContain("default is not empty");
  const other = await Site.start("--members", "1");
  expect((await other.begin(`backup run --to ${site.shop.path("archive")}`).ended).err).toContain(
    "another cluster",
  );
});

test("a restore into a new cluster brings back the settings of namespaces", async () => {
  const source = await Site.start("--members", "1");
  await source.run("namespace set default --several-keys batch");
  await source.run("namespace create cache --database 1");
  await source.begin(RUN).says(COMPLETE);
  await source.backedUp(1);
  const target = await Site.start("--members", "1");
  await target.run(`restore --from ${source.shop.path("archive")} --at latest`);
  await target.run(`restore --from ${source.shop.path("archive")} --at latest --namespace cache --into copy`);
  const client = await target.client(1);
  expect(JSON.parse(String(await client.call("KV.ADMIN", "NAMESPACES")))).toMatchObject([
    { name: "default", severalKeys: "batch", database: null },
    { name: "cache", severalKeys: "refuse", database: 1 },
    { name: "copy", severalKeys: "refuse", database: null },
  ]);
});
