/**
 * `kvorum import` and `kvorum check` against each supported server, as a master, a replica and a cluster,
 * under writes.
 */
import { once } from "node:events";
import { type AddressInfo, type Socket, connect, createServer } from "node:net";
import { slotOf } from "@kvorum/core";
import {
  needs,
  pause,
  until,
  type Ended,
  type Running,
  contentsOf,
  type LocalCluster,
} from "@kvorum/testkit";
import { Cluster, type Redis } from "ioredis";
import { describe, expect, onTestFinished, test } from "vitest";
import { read } from "../../conventions/sources.ts";
import {
  atWork,
  send,
  startProgram,
  startRedis,
  startRedisCluster,
} from "../../fixtures/redis-servers.fixture.ts";
import { underLoad } from "../../fixtures/backups.fixture.ts";
import { startCluster, clientAt, errorOutputOf } from "../../fixtures/local-cluster.fixture.ts";

const MIB = 1024 * 1024;
const [, PERMISSIONS = ""] = /import\s+needs\s+`([^`]+)`/.exec(read("docs/guides/migrate.md")) ?? [];
const urlOf = (port: number): string => `redis://127.0.0.1:${port}/0`;
const startSite = (): Promise<LocalCluster> =>
  startCluster("--members", "1", "--namespace", "second:siblings");

async function fill(client: Pick<Redis, "set">, count: number, value = "old"): Promise<void> {
  await Promise.all(Array.from({ length: count }, (_, at) => client.set(`old:${at}`, value)));
}

async function statistic(client: Redis, name: string): Promise<number> {
  return Number(new RegExp(`^${name}:(\\d+)`, "m").exec(await client.info("all"))?.[1]);
}

/** Runs a check and starts to follow with the documented permissions, both under writes, which then end. */
async function followUnderLoad(
  site: LocalCluster,
  port: number,
  writer: Redis | Cluster,
  checkCode: number,
): Promise<Running> {
  await underLoad(writer, async () => {
    const { code, out } = await site.begin(`check ${urlOf(port)} --commands 200`).ended;
    expect({ code, out }).toEqual({
      code: checkCode,
      out: expect.stringMatching(/^Examined [1-9]\d* keys, and [1-9]\d* commands/) as string,
    });
  });
  for (const node of writer instanceof Cluster ? writer.nodes() : [writer, clientAt(port)])
    await send(node, `ACL SETUSER importer on >secret ${PERMISSIONS}`);
  const following = site.begin(`import redis://importer:secret@127.0.0.1:${port}/0 --follow`);
  await underLoad(writer, () => following.says("caught up"));
  // The load leaves keys that expire within 100 ms.
  await pause(200);
  return following;
}

async function expectEqual(
  site: LocalCluster,
  ended: Ended,
  sources: readonly Redis[],
  namespace?: string,
): Promise<void> {
  errorOutputOf(ended, 0);
  const wanted = (await Promise.all(sources.map(contentsOf))).flatMap((each) => Object.entries(each));
  expect(await site.contents(1, namespace)).toEqual(Object.fromEntries(wanted));
  expect(ended.out).toContain(`${wanted.length} equal, 0 repaired, 0 different`);
}

/** Forwards connections to `port`. `stall` silences the existing ones without closing them. */
async function startProxy(port: number): Promise<{ port: number; stall: () => void }> {
  const upstreams: Socket[] = [];
  const server = createServer((socket) => {
    const upstream = connect(port, "127.0.0.1").on("error", () => {});
    socket
      .on("error", () => {})
      .pipe(upstream)
      .pipe(socket);
    upstreams.push(upstream);
  });
  onTestFinished(() => {
    server.close();
    for (const each of upstreams) each.destroy();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  return {
    port: (server.address() as AddressInfo).port,
    stall: () => upstreams.forEach((each) => each.unpipe()),
  };
}

/**
 * Migrates a slot as `redis-cli --cluster reshard` does. `meanwhile` runs when the keys have moved, but the
 * slot has not.
 */
async function moveSlot(
  slot: number,
  from: Redis,
  to: Redis,
  meanwhile?: () => Promise<void>,
): Promise<void> {
  const toId = await to.cluster("MYID");
  await send(to, `CLUSTER SETSLOT ${slot} IMPORTING ${await from.cluster("MYID")}`);
  await send(from, `CLUSTER SETSLOT ${slot} MIGRATING ${toId}`);
  for (const key of await from.cluster("GETKEYSINSLOT", slot, 1_000))
    await send(from, `MIGRATE 127.0.0.1 ${to.options.port} ${key} 0 60000`);
  await meanwhile?.();
  for (const node of [to, from]) await send(node, `CLUSTER SETSLOT ${slot} NODE ${toId}`);
}

describe.each([
  ["Redis 7", "redis-server"],
  ["Redis 8", "redis-server-8"],
  ["Valkey 9", "valkey-server-9"],
] as const)("%s", (_, program) => {
  const SERVER = needs(program);

  test("a master is followed, and a SWAPDB is copied only after a confirmation", SERVER, async () => {
    const site = await startSite();
    const port = await startProgram(program);
    const redis = clientAt(port);
    await fill(redis, 100);
    await fill(clientAt(port, { db: 1 }), 120, "new");
    const following = await followUnderLoad(site, port, redis, 0);
    await redis.swapdb(0, 1);
    expect(errorOutputOf(await following.stop(), 4)).toContain("no longer in Redis");
    const again = site.begin(`import ${urlOf(port)} --follow --yes`);
    await again.says("caught up");
    await expectEqual(site, await again.stop(), [redis]);
  });

  test("a replica is followed, but not trusted if its link stalls or is down", SERVER, async () => {
    const site = await startSite();
    const masterPort = await startProgram(program, "--repl-diskless-sync-delay", "0");
    const proxy = await startProxy(masterPort);
    const port = await startProgram(
      program,
      "--replicaof",
      "127.0.0.1",
      String(proxy.port),
      "--repl-timeout",
      "3600",
    );
    const master = clientAt(masterPort);
    const replica = clientAt(port);
    await fill(master, 200);
    await until("the replica has the keys", async () => (await replica.dbsize()) === 200);
    const following = await followUnderLoad(site, port, master, 6);
    await expectEqual(site, await following.stop(), [master]);

    proxy.stall();
    await fill(master, 200, "new");
    expect(errorOutputOf(await site.begin(`import ${urlOf(port)} --yes`).ended, 6)).toContain(
      "behind its master",
    );
    await replica.replicaof("127.0.0.1", 1);
    expect(
      errorOutputOf(await site.begin(`import ${urlOf(port)} --follow --namespace second`).ended, 4),
    ).toContain("link to its master is down");
  });

  test("a cluster is imported and followed while its slots move", SERVER, async () => {
    const site = await startSite();
    const ports = await startRedisCluster(program);
    const low = clientAt(ports[0]);
    const high = clientAt(ports[1]);
    const cluster = new Cluster([{ host: "127.0.0.1", port: ports[0] }]);
    onTestFinished(() => cluster.disconnect());
    await fill(cluster, 1_000);
    const following = await followUnderLoad(site, ports[0], cluster, 0);
    const slots = [...new Set((await high.keysBuffer("old:*")).map((key) => slotOf(key)))];
    await moveSlot(slots.pop() ?? 0, high, low, () => following.says("starting over"));
    await expectEqual(site, await following.stop(), [low, high]);

    const importing = site.begin(`import ${urlOf(ports[0])} --namespace second`);
    await importing.says("keys at");
    for (const slot of slots.slice(0, 20)) await moveSlot(slot, high, low);
    await expectEqual(site, await importing.ended, [low, high], "second");
  });

  test("a server near its memory limit evicts nothing", SERVER, async () => {
    const site = await startSite();
    const port = await startProgram(program, "--maxmemory-policy", "allkeys-lru");
    const redis = clientAt(port);
    const leaveFree = async (bytes: number) =>
      redis.config("SET", "maxmemory", (await statistic(redis, "used_memory")) + bytes);
    await fill(redis, 50);
    for (let at = 0; at < 4; at++) await redis.setrange(`huge:${at}`, 12 * MIB, "x");
    for (let at = 0; at < 20; at++) await redis.setrange(`large:${at}`, 0.75 * MIB, "x");
    // The buffer of this request must not count as used memory.
    const loader = clientAt(port);
    await loader.hset("huge:hash", "field", Buffer.alloc(12 * MIB));
    await loader.quit();
    await leaveFree(3 * MIB);
    const imported = await site.begin(`import ${urlOf(port)} --skip-unsupported`).ended;
    expect(await statistic(redis, "evicted_keys")).toBe(0);
    expect(errorOutputOf(imported, 6)).toMatch(
      /close to its memory limit.*exceed a size limit \(5 in total\)/s,
    );
    expect(imported.out).toContain("imported 70 keys");
    const checked = await site.begin(`check ${urlOf(port)} --json`).ended;
    expect(checked.out).toMatch(/key huge:hash.*the output of MONITOR could exceed it/s);

    await leaveFree(MIB);
    expect(errorOutputOf(await site.begin(`import ${urlOf(port)} --compare`).ended, 6)).toContain(
      "raise maxmemory (20 in total)",
    );
    expect(await statistic(redis, "evicted_keys")).toBe(0);
  });

  if (program !== "redis-server")
    test("a hash with a field that expires is named", SERVER, async () => {
      const site = await startSite();
      const port = await startProgram(program);
      const redis = clientAt(port);
      await send(
        redis,
        "HSET plain a 1; HSET h name ann token 1; HEXPIRE h 6000 FIELDS 1 token; CONFIG RESETSTAT",
      );
      expect(errorOutputOf(await site.begin(`import ${urlOf(port)}`).ended, 6)).toMatch(
        /fields that expire.*\(1 in total\):\n +default: h\n/,
      );
      const check = () => atWork(() => redis.get("a"), site.begin(`check ${urlOf(port)} --commands 5`).ended);
      expect((await check()).out).toMatch(/fields that expire.*\n +key h in database 0/);
      await redis.del("h");
      expect(await check()).toMatchObject({ code: 0 });
    });
});

test("a missing permission is reported with the documented permissions", needs("redis-server"), async () => {
  const [site, port] = [await startSite(), await startRedis()];
  await send(clientAt(port), `ACL SETUSER importer on >secret ${PERMISSIONS} -client|id`);
  const ended = await site.begin(`import redis://importer:secret@127.0.0.1:${port}/0 --follow`).ended;
  expect(errorOutputOf(ended, 4)).toContain("client|id");
  expect(ended.err).toContain(`An import needs '${PERMISSIONS}'`);
});
