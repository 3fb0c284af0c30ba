/**
 * Follows the procedures in docs/guides/upgrade.md with real builds: from each earlier release to this
 * checkout, and from this checkout to an imitation of the next release.
 */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { claimPorts, eventually, installedPackage, CliSandbox, type Running } from "@kvorum/testkit";
import { Cluster, Redis } from "ioredis";
import { createCluster } from "redis";
import { afterAll, expect, onTestFinished, test } from "vitest";
import { RELEASE } from "../../packages/server/src/process/release.ts";
import {
  expectNoViolations,
  ioredis,
  libraryLoad,
  NODE_REDIS_DEFAULTS,
  nodeRedis,
} from "../fixtures/load.fixture.ts";
import { startBalancer } from "../fixtures/balancer.fixture.ts";
import { despiteStalls } from "../../packages/sim/src/processes/stalls.ts";
import { type Build, frozenBuild, nextBuild } from "./frozen-build.fixture.ts";
import { folderOf, rollingReleases } from "./releases.fixture.ts";
import { clientAt, startCluster, startClusterWith } from "../fixtures/local-cluster.fixture.ts";

const MEMBERS = [1, 2, 3];
/** The region of each member. */
const ONE_REGION = [1, 1, 1];
const THREE_REGIONS = [1, 1, 1, 2, 2, 2, 3, 3, 3];
/** Database 0 has the first of these policies, database 1 the second, and so on. */
const POLICIES = ["siblings", "lww", "strong", "merge"];

const builds = mkdtempSync(join(tmpdir(), "kvorum-frozen-"));
afterAll(() => rmSync(builds, { recursive: true, force: true }));
const current: Build = { launcher: (await installedPackage()).launcher, version: RELEASE };
const next = nextBuild(join(builds, "next"));
const upgrades: { older: Build; newer: Build }[] = [];
for (const release of rollingReleases)
  upgrades.push({ older: await frozenBuild(release, join(builds, release)), newer: current });
upgrades.push({ older: current, newer: next });

/** A cluster in which each member can be restarted with a different build. */
class MixedCluster {
  readonly sandbox = new CliSandbox();
  readonly ids: readonly number[];
  readonly #portBase: number;
  readonly #processes = new Map<number, Running>();

  constructor(portBase: number, regions = ONE_REGION) {
    onTestFinished(() => this.sandbox.dispose());
    this.#portBase = portBase;
    this.ids = regions.map((_, at) => at + 1);
    const members = this.ids.map((id) => {
      const [resp, http, peer] = [0, 100, 200].map((offset) => `127.0.0.1:${portBase + offset + id}`);
      return { id, name: `m${id}`, host: `h${id}`, region: `region-${regions[id - 1]}`, resp, http, peer };
    });
    const namespaces = POLICIES.map((policy, database) =>
      database === 0 ? { name: "default", policy } : { name: policy, policy, database },
    );
    const config = {
      cluster: "upgrade",
      secretFile: this.sandbox.path("upgrade.secret"),
      members,
      namespaces,
    };
    writeFileSync(this.sandbox.path("kvorum.yaml"), JSON.stringify(config));
  }

  start({ launcher }: Build, id: number): Running {
    const paths = ["--config", this.sandbox.path("kvorum.yaml"), "--dir", this.sandbox.path(`data-${id}`)];
    const member = this.sandbox.begin(["start", "--self", `m${id}`, ...paths], { launcher });
    this.#processes.set(id, member);
    return member;
  }

  /** Starts a backup of the first region, and waits until the archive can restore the present. */
  async backUp({ launcher }: Build): Promise<Running> {
    const [server, fromMs] = [`127.0.0.1:${this.#portBase + 1}`, Date.now()];
    const backup = this.sandbox.begin(["backup", "run", "--to", "archive", "--server", server], { launcher });
    const admin = clientAt(this.#portBase + 1);
    await eventually(async () => {
      const { backups } = JSON.parse(String(await admin.call("KV.ADMIN", "STATUS"))) as {
        backups: { completeMs: number }[];
      };
      assert(
        backups.some(({ completeMs }) => completeMs > fromMs),
        backup.out + backup.err,
      );
    });
    admin.disconnect();
    return backup;
  }

  /** Starts a further member, which asks the first one to add it. */
  newcomer({ launcher }: Build): Running {
    const [resp, http, peer] = [50, 150, 250].map((offset) => `127.0.0.1:${this.#portBase + offset}`);
    const members = [{ id: 1, name: "new", host: "new", region: "region-1", resp, http, peer }];
    const config = {
      cluster: "upgrade",
      secretFile: this.sandbox.path("upgrade.secret"),
      join: [`127.0.0.1:${this.#portBase + 1}`],
      members,
    };
    writeFileSync(this.sandbox.path("new.yaml"), JSON.stringify(config));
    return this.sandbox.begin(["start", "--config", "new.yaml", "--dir", "data-new"], { launcher });
  }

  async stop(build: Build, id: number): Promise<void> {
    await this.run(build, "restart-safe", `m${id}`, "--wait");
    assert.equal((await this.#processes.get(id)?.stop("SIGTERM"))?.code, 0);
  }

  async restart(build: Build, id: number): Promise<void> {
    await this.stop(build, id);
    await this.start(build, id).says(`m${id} is ready`);
  }

  /** Goes back to an older release, with an empty directory if that release refuses the current one. */
  async rollBack(build: Build, id: number): Promise<void> {
    await this.stop(build, id);
    const member = this.start(build, id);
    await eventually(() =>
      assert.match(member.out + member.err, /is ready|not modified; start the newer release/),
    );
    if (!(member.out + member.err).includes("is ready")) await this.replaceDisk(build, id);
  }

  async stopAll(): Promise<void> {
    await Promise.all([...this.#processes.values()].map((member) => member.stop("SIGTERM")));
  }

  async replaceDisk(build: Build, id: number): Promise<void> {
    await this.#processes.get(id)?.stop("SIGKILL");
    rmSync(this.sandbox.path(`data-${id}`), { recursive: true });
    await this.start(build, id).says(`m${id} is ready`);
  }

  async run({ launcher }: Build, ...words: string[]): Promise<string> {
    const server = ["--server", `127.0.0.1:${this.#portBase + 1}`];
    const { code, out, err } = await this.sandbox.begin([...words, ...server], { launcher }).ended;
    assert.equal(code, 0, `${out}${err}`);
    return out;
  }

  versions(): Promise<(string | undefined)[]> {
    return Promise.all(
      this.ids.map(async (id) => {
        const client = clientAt(this.#portBase + id);
        const info = await client.info("server");
        client.disconnect();
        return /kvorum_version:(\S+)/.exec(info)?.[1];
      }),
    );
  }
}

// Nine members take long, so they start only from the oldest release, which differs the most from this
// checkout.
test.each([
  ...upgrades.map((pair) => ({ ...pair, regions: ONE_REGION })),
  ...upgrades.slice(0, 1).map((pair) => ({ ...pair, regions: THREE_REGIONS })),
])(
  "a rolling upgrade from $older.version and a rollback fail no request and lose no write, with members in the regions $regions",
  async ({ older, newer, regions }) => {
    const ports = await claimPorts();
    onTestFinished(() => ports.release());
    const cluster = new MixedCluster(ports.base, regions);
    const ready = cluster.ids.map((id) => cluster.start(older, id).says("is ready"));
    await Promise.all([cluster.run(older, "init", "--wait-seconds", "600"), ...ready]);
    const versions = cluster.ids.map(() => older.version);
    expect(await cluster.versions()).toEqual(versions);

    const socket = { host: "127.0.0.1", port: ports.base + 1 };
    const load = libraryLoad(cluster.sandbox.root);
    load.add("ioredis-cluster", ioredis(new Cluster([socket])));
    const balanced = { ...socket, port: await startBalancer(MEMBERS.map((id) => ports.base + id)) };
    let starts = 0;
    // The changelog has applications with node-redis restarted once their members no longer run 1.0.0-rc.3.
    const restartNodeRedis = async (): Promise<void> => {
      await load.remove(`node-redis-cluster-${starts++}`);
      const client = createCluster({ rootNodes: [{ socket: { ...socket } }], ...NODE_REDIS_DEFAULTS });
      load.add(`node-redis-cluster-${starts}`, await nodeRedis(client));
    };
    await restartNodeRedis();
    for (const [db, policy] of POLICIES.entries())
      load.add(policy, ioredis(new Redis({ ...balanced, db })), 1);
    await load.makesProgress();
    const backup = await cluster.backUp(older);
    const switchTo = async (build: Build, ids: readonly number[]): Promise<void> => {
      if (build === older) await restartNodeRedis();
      for (const id of ids) {
        await (build === newer ? cluster.restart(build, id) : cluster.rollBack(build, id));
        versions[id - 1] = build.version;
        expect(await cluster.versions()).toEqual(versions);
        if (build === newer && id === MEMBERS.at(-1)) await restartNodeRedis();
        await load.makesProgress();
      }
    };
    // Several regions get global keys once the last member is upgraded, so they can go back only before that.
    const hasRegions = regions === THREE_REGIONS;
    if (hasRegions) for (const build of [newer, older]) await switchTo(build, [1, 4]);
    await switchTo(newer, cluster.ids);
    await backup.stop();
    await (await cluster.backUp(newer)).stop();
    await cluster.run(newer, "backup", "verify", "--from", "archive");
    if (hasRegions) {
      await eventually(async () =>
        assert.match(await cluster.run(newer, "namespace", "list"), /default .*\(pinned\)/),
      );
      await cluster.run(newer, "namespace", "deciders", "default", "auto");
      await load.makesProgress();
    }
    await eventually(() => cluster.run(newer, "verify"));
    if (!hasRegions) await switchTo(older, cluster.ids);
    await expectNoViolations(load);
    if (!hasRegions) await eventually(() => cluster.run(older, "verify"));
  },
);

test.each(upgrades)(
  "lost disks are recovered in both directions, and $older.version reads streamed data",
  async ({ older, newer }) => {
    const ports = await claimPorts();
    onTestFinished(() => ports.release());
    const cluster = new MixedCluster(ports.base);
    const ready = MEMBERS.map((id) => cluster.start(older, id).says("is ready"));
    await Promise.all([cluster.run(older, "init", "--wait-seconds", "600"), ...ready]);
    const writer = clientAt(ports.base + 1);
    // The keys share a slot, so that they are enough for a stream.
    const names = Array.from({ length: 2_000 }, (_, i) => `{slot}${i}`);
    await despiteStalls(cluster.sandbox.root, names, (name) => writer.set(name, name));
    writer.disconnect();
    // The first recovery has only older peers, the third only newer ones, and the last is that of an older
    // member.
    for (const id of MEMBERS) await cluster.replaceDisk(newer, id);
    const metrics = await fetch(`http://127.0.0.1:${ports.base + 103}/metrics`);
    expect(await metrics.text()).toMatch(/^kvorum_streamed_keys_total 2\d{3}$/m);
    await cluster.replaceDisk(older, 1);
    await cluster.rollBack(older, 3);
    await eventually(() => cluster.run(older, "verify"));
    const reader = clientAt(ports.base + 3);
    onTestFinished(() => reader.disconnect());
    expect(await reader.dbsize()).toBe(names.length);
  },
);

test("a one-way feature is refused until all members are upgraded, and then the older release refuses to start", async () => {
  const ports = await claimPorts();
  onTestFinished(() => ports.release());
  const cluster = new MixedCluster(ports.base);
  const ready = MEMBERS.map((id) => cluster.start(id === 3 ? current : next, id).says("is ready"));
  await Promise.all([cluster.run(next, "init", "--wait-seconds", "600"), ...ready]);
  const useFeature = (): Promise<string> => cluster.run(next, "namespace", "create", "next");
  await expect(useFeature()).rejects.toThrow(/older release.*: m3; nothing was changed/s);
  await cluster.restart(next, 3);
  await eventually(useFeature);

  await cluster.stop(next, 3);
  const { code, out, err } = await cluster.start(current, 3).ended;
  expect([code, out + err]).toEqual([4, expect.stringMatching(/not modified; start the newer release/)]);
  await cluster.start(next, 3).says("is ready");
  await eventually(() => cluster.run(next, "verify"));
});

test("1.0.0-rc.2 is refused by a single upgraded member, and is upgraded with a full stop", async () => {
  const older = await frozenBuild("1.0.0-rc.2", join(builds, "rc.2"));
  const ports = await claimPorts();
  onTestFinished(() => ports.release());
  const cluster = new MixedCluster(ports.base);
  const members = MEMBERS.map((id) => cluster.start(older, id));
  await Promise.all([
    cluster.run(older, "init", "--wait-seconds", "600"),
    ...members.map((each) => each.says("is ready")),
  ]);
  const counters = clientAt(ports.base + 1, { db: POLICIES.indexOf("merge") });
  await despiteStalls(cluster.sandbox.root, ["n"], (key) => counters.multi().del(key).incrby(key, 41).exec());

  const step = "stop all members, upgrade all of them";
  await cluster.stop(older, 3);
  await cluster.start(current, 3).says(step);
  await members[0]?.says(step);
  await expect(cluster.run(current, "status")).rejects.toThrow(/runs kvorum 1.0.0-rc.2/);
  const newcomer = cluster.newcomer(current);
  expect(await newcomer.ended).toMatchObject({
    code: 4,
    err: expect.stringContaining("1.0.0-rc.2") as unknown,
  });

  await cluster.stopAll();
  await Promise.all(MEMBERS.map((id) => cluster.start(current, id).says("is ready")));
  await eventually(() => cluster.run(current, "verify"));
  expect(await counters.incr("n")).toBe(42);
  await cluster.stopAll();
  expect((await cluster.start(older, 1).ended).err).toMatch(/not modified;\s+start the newer release/);
});

test("the data of 1.0.0-rc.1 is moved with its own export", async () => {
  const { launcher } = await frozenBuild("1.0.0-rc.1", join(builds, "rc.1"));
  const old = await startClusterWith({ launcher, tarball: join(folderOf("unsupported"), "disk.tar.gz") });
  const namespaces = JSON.parse(await old.run("namespace list --json")) as { name: string; policy: string }[];
  const site = await startCluster(
    ...namespaces.flatMap(({ name, policy }) => ["--namespace", `${name}:${policy}`]),
  );
  expect(namespaces.length).toBeGreaterThan(1);
  for (const { name } of namespaces) {
    writeFileSync(site.sandbox.path("keys.ndjson"), await old.run(`export --namespace ${name}`));
    await site.run(`import --namespace ${name} keys.ndjson`);
    expect(await site.contents(1, name)).toEqual(await old.contents(1, name));
  }
});
