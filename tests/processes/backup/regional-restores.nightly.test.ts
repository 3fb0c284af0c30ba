/**
 * Backups, restores, exports and feeds of clusters whose regions store different data, are cut off, or are
 * lost.
 */
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { readTopology, unknownAddresses } from "@kvorum/core";
import { eventually, type LocalCluster } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { COMPLETE, RUN, quietInstant } from "../../fixtures/backups.fixture.ts";
import { startCluster, errorOutputOf } from "../../fixtures/local-cluster.fixture.ts";
import { folderOf } from "../../releases/releases.fixture.ts";

const at = (site: LocalCluster, member: number): string => `--server 127.0.0.1:${site.base + member}`;
const start = (regions: number, policy: string): Promise<LocalCluster> =>
  startCluster("--regions", String(regions), "--members", "1", "--namespace", `default:${policy}`);

async function backUp(site: LocalCluster, ...members: number[]) {
  const backups = members.map((member) => site.begin(`${RUN} ${at(site, member)}`));
  for (const backup of backups) await backup.says(COMPLETE);
  return backups;
}

/**
 * The namespaces, without the changes in progress: a region that has left a namespace is listed for minutes
 * while it deletes its copy.
 */
async function settingsOf(site: LocalCluster): Promise<unknown> {
  return JSON.parse(await site.run("namespace list --json"), (key, value: unknown) =>
    key === "change" ? null : value,
  );
}

test("one command rebuilds namespaces that are stored in different regions, with their settings and the users", async () => {
  const source = await start(3, "merge");
  await source.run("namespace regions default region-1,region-2");
  await source.run("namespace create eu --policy lww --regions region-1 --database 3");
  await source.run("namespace create us --regions region-2");
  await source.run("namespace create locks --policy strong");
  await source.run("namespace deciders locks region-3,region-1,region-2");
  await (await source.retryingClient(1)).call("ACL", "SETUSER", "ann", "on", ">secret", "~*", "+@read");
  const backups = await backUp(source, 1, 2);
  const homes = Object.entries({ default: 2, eu: 1, us: 2, locks: 3 });
  for (const [name, member] of homes) await (await source.retryingClient(member, name)).set("key", name);
  const from = await quietInstant();
  await (await source.retryingClient(2, "us")).del("key");
  await source.run(`restore --from archive --undo ${from}..${await quietInstant()} --yes ${at(source, 1)}`);
  for (const member of [1, 2]) await source.backedUp(member);
  await Promise.all(backups.map((backup) => backup.stop()));

  const target = await start(3, "merge");
  const restore = `restore --from ${source.sandbox.path("archive")} --at latest`;
  expect(await target.run(`${restore} ${at(target, 3)}`)).toMatch(/restored 4 keys.*users ann/s);
  expect(await settingsOf(target)).toEqual(await settingsOf(source));
  for (const [name, member] of homes)
    expect(await target.contents(member, name)).toEqual({ key: `${name} until -1` });
  expect(await target.run(`${restore} ${at(target, 2)}`)).toContain("in addition to 4");
});

/** The values of a key, the one that GET returns first, each with `global` or `plain`. */
async function versionsOf(site: LocalCluster, key: string): Promise<string[]> {
  const words = [await (await site.retryingClient(1)).call("KV.GET", key)].flat(3).map(String);
  return words.flatMap((word, index) =>
    word === "value"
      ? `${words[index + 1]} ${words[index + 3]?.startsWith("cas.") ? "global" : "plain"}`
      : [],
  );
}

test("all tools prefer a global value to a newer plain one, and need the plain writes of every region", async () => {
  const site = await start(3, "siblings");
  const [west, east] = [await site.retryingClient(1), await site.retryingClient(3)];
  await site.run(`feed mirror --create ${at(site, 1)}`);
  await west.set("plain", "old");
  await backUp(site, 1, 2);
  await site.run("dev partition region-3");
  await eventually(() => west.set("lock", "west", "NX"));
  await east.set("lock", "east");
  const during = await quietInstant();
  await site.sandbox.clock.fastForwardUntil(
    "the archive warns",
    async () => (await site.begin("backup verify --from archive").ended).code === 1,
  );
  await site.run("dev heal");
  await eventually(async () => expect(await versionsOf(site, "lock")).toEqual(["west global", "east plain"]));
  const line = '{"key":"lock","value":"west","siblings":[{"value":"east"}]}';
  expect(await eventually(() => site.run(`export ${at(site, 1)}`))).toContain(line);
  await eventually(async () =>
    expect(String(await west.call("KV.FEED", "READ", "mirror"))).toMatch(/lock,versions,value,west,.*east/),
  );

  const from = await quietInstant();
  await west.set("plain", "bad");
  await site.run(`restore --from archive --undo ${from}..${await quietInstant()} --yes ${at(site, 1)}`);
  expect(await versionsOf(site, "plain")).toEqual(["old plain"]);
  await quietInstant();
  for (const member of [1, 2]) await site.backedUp(member);

  const restore = `restore --from ${site.sandbox.path("archive")} --at`;
  for (const target of [await startCluster("--members", "1"), await start(3, "siblings")]) {
    await target.run(`${restore} latest`);
    expect(await versionsOf(target, "lock")).toEqual(["west plain", "east plain"]);
    expect(await versionsOf(target, "plain")).toEqual(["old plain"]);
  }
  expect(errorOutputOf(await site.begin(`${restore} ${during} --into during`).ended, 6)).toContain(
    "writes made in region region-3 after",
  );
});

test("an archive of 1.0.0-rc.3 is restored with its single deciding region, and with global keys", async () => {
  const target = await startCluster("--regions", "3", "--members", "1", "--namespace", "default:siblings");
  const fixture = join(folderOf("1.0.0-rc.3"), "three-regions.tar.gz");
  execFileSync("tar", ["-xzf", fixture, "-C", target.sandbox.path(""), "plain"]);
  await target.run("restore --from plain --at latest");
  const text = String(await (await target.retryingClient(1)).call("KV.ADMIN", "TOPOLOGY"));
  const topology = readTopology((JSON.parse(text) as { text: string }).text, unknownAddresses);
  for (const name of ["default", "sessions"])
    expect(topology?.namespaces.find((each) => each.name === name)).toMatchObject({
      hasGlobalKeys: true,
      isPinned: true,
      decision: { regions: [1] },
    });
});

test("a restore leaves out the writes that were discarded with a lost region, and its feed reports the loss", async () => {
  const site = await start(2, "merge");
  const [west, east] = [await site.retryingClient(1), await site.retryingClient(2)];
  await site.run(`feed mirror --create ${at(site, 1)}`);
  await west.incrby("balance", 100);
  await backUp(site, 1, 2);
  await site.run("dev partition region-1");
  await Promise.all([west.decrby("balance", 30), west.set("payment:1", "30")]);
  const during = await quietInstant();
  await eventually(() => site.run(`region lost region-1 --yes ${at(site, 2)}`));
  await Promise.all([east.decrby("balance", 30), east.set("payment:2", "30")]);
  const after = await quietInstant();
  await site.backedUp(2);
  const restore = `restore --from archive ${at(site, 2)} --at`;
  await site.run(`${restore} ${after} --into after`);
  expect(await site.contents(2, "after")).toEqual({ balance: "70 until -1", "payment:2": "30 until -1" });
  expect(errorOutputOf(await site.begin(`${restore} ${during} --into during`).ended, 6)).toContain(
    "kvorum backup lost region-1",
  );
  expect((await site.run("backup lost region-1 --from archive")).trim().split("\n").toSorted()).toEqual([
    '{"export":"begin"}',
    '{"export":"end","keys":2}',
    '{"key":"balance","value":"70"}',
    '{"key":"payment:1","value":"30"}',
  ]);

  expect((await site.begin(`status ${at(site, 2)}`).ended).out).toContain("feed mirror receives no changes");
  await expect(east.call("KV.FEED", "READ", "mirror")).rejects.toThrow(/^GAP .*region-1/);
  await site.run(`feed mirror --drop --yes ${at(site, 2)}`);
  await site.run(`feed mirror --create --snapshot ${at(site, 2)}`);
});

test("a restore has the writes of the last surviving member, and says that others may be missing", async () => {
  const site = await startCluster();
  const [backup] = await backUp(site, 1);
  for (const member of [2, 3]) await site.run(`dev kill ${member}`);
  await (await site.retryingClient(1)).call("KV.PUT", "alone", "1", "W", "1");
  await site.sandbox.clock.fastForwardUntil(
    "the archive warns",
    async () => (await site.begin("backup verify --from archive").ended).code === 1,
  );
  await backup?.stop();
  const target = await startCluster("--members", "1");
  const restored = await target.begin(`restore --from ${site.sandbox.path("archive")} --at latest`).ended;
  expect(errorOutputOf(restored, 6)).toContain("is complete only until");
  expect(await target.contents(1)).toEqual({ alone: "1 until -1" });
});

test("a backup, an export and a feed say that they lack the writes of regions that are cut off", async () => {
  const site = await start(3, "strong");
  await site.run("namespace create carts --policy merge");
  await site.run(`feed mirror --create --namespace carts ${at(site, 1)}`);
  const [backup] = await backUp(site, 3);
  await site.backedUp(3);
  await site.run("dev partition region-3");
  const client = await site.retryingClient(1);
  await eventually(() => client.set("order", "1"));
  const instant = await quietInstant();
  await backup?.says("region region-1 is unavailable");
  const metrics = await (await fetch(`http://127.0.0.1:${site.base + 103}/metrics`)).text();
  expect(
    1_000 * Number(/^kvorum_backup_restorable_timestamp_seconds\S* (.*)/m.exec(metrics)?.[1]),
  ).toBeLessThan(Date.parse(instant));
  expect(errorOutputOf(await site.begin(`export --namespace carts ${at(site, 3)}`).ended, 6)).toContain(
    "writes made in region region-2 may be missing",
  );
  await site.run(`export ${at(site, 1)}`);
  expect(String(await (await site.retryingClient(1, "carts")).call("KV.FEED", "READ", "mirror"))).toContain(
    "writes made in region region-3 may be missing",
  );

  await site.run("dev heal");
  await site.backedUp(3);
  expect(
    errorOutputOf(await site.begin(`restore --from archive --at ${instant} --into during`).ended, 6),
  ).toContain("writes made in region region-1 after");
  expect((await site.begin("status").ended).out).toMatch(/except\s+for\s+a\s+gap/);
  await site.run("restore --from archive --at latest --into healed");
  expect(await site.contents(1, "healed")).toEqual({ order: "1 until -1" });
});
