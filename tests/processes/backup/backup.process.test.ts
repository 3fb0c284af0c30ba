/** Backups of real clusters through failures and changes, and restores of them. Every key is compared. */
import { renameSync, rmSync, writeFileSync } from "node:fs";
import { IS_NIGHTLY, killNow, processesOf, until, type LocalCluster } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { COMPLETE, RUN, quietInstant, underLoad } from "../../fixtures/backups.fixture.ts";
import { startCluster, errorOutputOf } from "../../fixtures/local-cluster.fixture.ts";

/**
 * Until the log is longer than the margin of 70 s (design/backup.md#gaps), a single lost member makes a gap.
 */
const MARGIN_MS = 75_000;

async function loseDisk(site: LocalCluster, member: number): Promise<void> {
  await site.run(`dev kill ${member}`);
  rmSync(site.sandbox.devJson().members.find(({ id }) => id === member)?.data ?? "", { recursive: true });
  await site.run(`dev start ${member}`);
  await site.run("restart-safe --wait");
}

/** Replaces the dead `member-1` by a machine of another name. */
async function replaceFirst(site: LocalCluster): Promise<void> {
  const path = site.sandbox.path(".kvorum", "config", "quince.yaml");
  const [resp, http, peer] = [50, 150, 250].map((offset) => `"127.0.0.1:${site.base + offset}"`);
  const member = `{ id: 1, name: quince, host: quince, zone: zone-1, resp: ${resp}, http: ${http}, peer: ${peer} }`;
  writeFileSync(
    path,
    `cluster: ${site.sandbox.devJson().cluster}\ndir: ${site.sandbox.path("quince")}\nmembers:\n  - ${member}\n`,
  );
  await site
    .begin(`start --config ${path} --join 127.0.0.1:${site.base + 3} --replace member-1 --yes`)
    .says("quince is ready");
  await site.run("moves --wait");
}

test("a backup survives kills, membership changes, and an archive outage, and restores into a cluster of a different size", async () => {
  const source = await startCluster();
  const [archive, client] = [source.sandbox.path("archive"), await source.retryingClient(3)];
  await source.fill(3, IS_NIGHTLY ? 5_000 : 500);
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
    await backup.says("the archive is unavailable");
    renameSync(`${archive}-away`, archive);
  });
  const [early, earlier] = [await quietInstant(), await source.contents(3)];
  await source.sandbox.clock.fastForward(MARGIN_MS);
  await source.backedUp(3);
  await underLoad(client, async () => {
    await source.run("dev kill 1");
    await replaceFirst(source);
    // In the gate, the simulator's backup stress scenario covers splits and growth.
    if (!IS_NIGHTLY) return;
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
  for (const pid of processesOf(source.sandbox.root)) killNow(pid);
  await backup.stop("SIGKILL");

  const target = await startCluster("--members", IS_NIGHTLY ? "5" : "2");
  const reader = await target.retryingClient(2);
  const interrupted = target.begin(`restore --from ${archive} --at ${late} --workers 2`);
  // Poll single keys, not KEYS: on a busy machine, a scan of all keys can exceed its time limit.
  const samples = Array.from({ length: 20 }, (_, at) => `old:${100 + at}`);
  await until("the restore has begun", async () =>
    (await Promise.all(samples.map((key) => reader.exists(key)))).includes(1),
  );
  await interrupted.stop("SIGKILL");
  await target.run(`restore --from ${archive} --at ${late} --workers 2`);
  expect(await target.contents(2)).toEqual(later);
  await target.run(`restore --from ${archive} --at ${early} --into earlier`);
  expect(await target.contents(1, "earlier")).toEqual(earlier);
});

// In the gate, the simulator covers this gap (`rebuilds.full.test.ts`).
if (IS_NIGHTLY)
  test("losing two disks before the backup reads them leaves an unrestorable gap, after which the backup recovers", async () => {
    const site = await startCluster();
    await site.fill(3, 1);
    const first = site.begin(RUN);
    await first.says("1 keys match the cluster");
    await site.backedUp(1);
    const metrics = await (await fetch(`http://127.0.0.1:${site.base + 101}/metrics`)).text();
    expect(metrics).toMatch(
      /^kvorum_backup_restorable_timestamp_seconds\{backup="backup:archive-\w+"\} [1-9]/m,
    );
    expect(metrics).toMatch(
      /^kvorum_backup_restore_test_timestamp_seconds\{backup="backup:archive-\w+"\} [1-9]/m,
    );
    await first.stop();
    await site.fill(3, 200);
    const inGap = await quietInstant();
    await loseDisk(site, 1);
    await loseDisk(site, 2);
    const second = site.begin(RUN);
    await second.says("the backup has a gap");
    await second.says(COMPLETE);
    const refused = await site.begin(`restore --from archive --at ${inGap} --into gap`).ended;
    expect(errorOutputOf(refused, 4)).toMatch(/not complete at .*; it covers the time from .*, and from /);
    await site.backedUp(1);
    expect((await site.begin("status").ended).out).toMatch(/except\s+for\s+a\s+gap/);
    await site.run("restore --from archive --at latest --into closed");
    expect(await site.contents(1, "closed")).toEqual(await site.contents(3));
  });

if (IS_NIGHTLY)
  test("a process in each region backs up writes that have not been replicated to other regions", async () => {
    const site = await startCluster("--regions", "2");
    const backups = [1, 4].map((member) => site.begin(`${RUN} --server 127.0.0.1:${site.base + member}`));
    for (const backup of backups) await backup.says(COMPLETE);
    await site.run("dev partition region-2");
    await (await site.retryingClient(1)).set("west", "1");
    await (await site.retryingClient(4)).set("east", "2");
    const instant = await quietInstant();
    await Promise.all([site.backedUp(1), site.backedUp(4)]);
    await site.run("dev heal");
    await site.run(`restore --from archive --at ${instant} --into both`);
    expect(Object.keys(await site.contents(1, "both")).toSorted()).toEqual(["east", "west"]);
  });
