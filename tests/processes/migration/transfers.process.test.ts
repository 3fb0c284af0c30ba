/** Keys come from a real Redis Cluster, go through files, and are mirrored by the example of a feed. */
import { execFile, spawn } from "node:child_process";
import { writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { eventually, IS_NIGHTLY, needs, pause, until, Running, contentsOf } from "@kvorum/testkit";
import { Cluster } from "ioredis";
import { expect, onTestFinished, test } from "vitest";
import { startRedis } from "../../fixtures/redis-servers.fixture.ts";
import { underLoad } from "../../fixtures/backups.fixture.ts";
import { startCluster, clientAt, errorOutputOf } from "../../fixtures/local-cluster.fixture.ts";

if (IS_NIGHTLY)
  test(
    "a Redis Cluster is counted, imported and followed under load",
    needs("redis-server", "redis-tools"),
    async () => {
      const site = await startCluster();
      const ports = await Promise.all(
        [60, 61, 62].map((bus) =>
          startRedis("--cluster-enabled", "yes", "--cluster-port", String(site.base + bus)),
        ),
      );
      await promisify(execFile)("redis-cli", [
        "--cluster",
        "create",
        ...ports.map((port) => `127.0.0.1:${port}`),
        "--cluster-yes",
      ]);
      const nodes = ports.map((port) => clientAt(port));
      for (const node of nodes)
        await until("the cluster is up", async () =>
          (await node.cluster("INFO")).includes("cluster_state:ok"),
        );
      const redis = new Cluster([{ host: "127.0.0.1", port: ports[0] ?? 0 }]);
      onTestFinished(() => redis.disconnect());
      await Promise.all(Array.from({ length: 1_200 }, (_, at) => redis.set(`old:${at}`, at)));
      await redis.hset("a-hash", "field", "1");
      await redis.sadd("a-set", 1, "two");
      await redis.expire("a-set", 86_400);
      await redis.xadd("a-stream", "*", "f", "1");
      // These scores fit the size limit only in their shortest form.
      await redis.zadd(
        "scores",
        "-inf",
        "b",
        ...Array.from({ length: 12_000 }, (_, at) => [0.1, `m${at}`]).flat(),
      );
      await redis.rpush("elements", "b", "a", "b");
      await redis.hset("long", "field", "x".repeat(270_000));
      await redis.sadd("many", ...Array.from({ length: 40_000 }, (_, at) => at));
      const url = `redis://127.0.0.1:${ports[0]}`;
      const errorOutput = errorOutputOf(await site.begin(`import ${url}`).ended, 4);
      expect(errorOutput).toMatch("3 of 1207 keys cannot be imported");
      expect(errorOutput).toMatch("1 of type stream, such as a-stream");
      expect(errorOutput).toMatch("2 with a collection larger than 262144 bytes (maxCollectionBytes)");
      expect(await site.contents(1)).toEqual({});

      const follow = `import ${url} --follow --skip-unsupported`;
      let following = site.begin(follow);
      await underLoad(redis, async () => {
        await following.says("caught up");
        await following.stop("SIGKILL");
        await redis.del("old:1");
        following = site.begin(follow);
        await following.says("caught up");
        await redis.multi().del("old:2").sadd("old:2", "a set now").exec();
        await site.run("dev kill 2");
        await nodes[1]?.call("CLIENT", "KILL", "TYPE", "pubsub");
        await following.says("starting over");
      });
      expect(errorOutputOf(await following.stop(), 6)).toMatch(
        /keys that have an unsupported type .*\(3 in total\)/,
      );
      await Promise.all(["a-stream", "long", "many"].map((key) => redis.del(key)));
      await pause(200);
      expect(await site.contents(1)).toEqual(
        Object.fromEntries((await Promise.all(nodes.map(contentsOf))).flatMap(Object.entries)),
      );
      // Clients write to kvorum now, so the same command must not make it equal to Redis again.
      expect((await site.begin(follow).ended).err).toContain("default is not empty");
    },
  );

test(
  "an export keeps bytes, types, expiries and siblings, and an invalid line is reported",
  needs("redis-server", "redis-tools"),
  async () => {
    const site = await startCluster("--members", "1", "--namespace", "copy:siblings");
    const store = await site.retryingClient(1);
    await store.set(Buffer.from([0, 255, 10]), Buffer.from([254, 0]), "EX", 86_400);
    await store.set("", "");
    const context = /"context": "([^"]*)"/.exec((await site.begin("get cart --json").ended).out)?.[1] ?? "";
    for (const value of ["milk", "eggs"]) await store.call("KV.PUT", "cart", value, "CONTEXT", context);
    await store.call("KV.PUT", "cart", "\0\0\0\x03tea", "TYPE", "set", "CONTEXT", context);
    await store.hset("user", "name", "ann");
    await store.expire("user", 86_400);
    await store.sadd("bytes", Buffer.of(255), "a");
    expect(await site.run("get user")).toBe('hash {"name": "ann"}\n');
    expect(await site.run("get cart")).toContain('set {"tea"}');
    expect((await site.begin("explain user").ended).out).toMatch(/ hash written by .*, expires 20/);
    expect((await store.scan(0, "TYPE", "set"))[1].toSorted()).toEqual(["bytes", "cart"]);
    const lines = await site.run("export");
    expect(lines).toContain(
      '{"key":"cart","type":"set","value":["tea"],"siblings":[{"value":"eggs"},{"value":"milk"}]}',
    );
    writeFileSync(site.sandbox.path("keys"), `${lines}{"key":"no value"}\n`);
    expect(errorOutputOf(await site.begin("import keys --namespace copy").ended, 2)).toMatch("line 8");
    expect(await site.run("export --namespace copy")).toBe(lines);
    expect(await site.contents(1, "copy")).toEqual(await contentsOf(store));

    const port = await startRedis();
    const exporting = site.begin("export --format resp");
    const piping = promisify(execFile)("redis-cli", ["-p", String(port), "--pipe"]);
    exporting.child.stdout?.pipe(piping.child.stdin ?? expect.unreachable());
    await piping;
    expect(errorOutputOf(await exporting.ended, 6)).toMatch(
      /keys that have siblings.*\(1 in total\):\n +default: cart/,
    );
    expect(await contentsOf(clientAt(port))).toEqual(await contentsOf(store));

    await store.set("cart", "resolved");
    expect(await site.run("conflicts cart")).toContain('set {"tea"}');
  },
);

if (IS_NIGHTLY)
  test("the example keeps a copy equal while it and members are killed", needs("redis-server"), async () => {
    const [site, port] = [await startCluster(), await startRedis()];
    const [store, copy] = [await site.retryingClient(3), clientAt(port)];
    const script = fileURLToPath(new URL("../../../docs/examples/mirror.mjs", import.meta.url));
    const urls = [port, ...[1, 2, 3].map((member) => site.base + member)].map(
      (each) => `redis://127.0.0.1:${each}`,
    );
    let mirror: Running | null = null;
    onTestFinished(() => void mirror?.child.kill("SIGKILL"));
    const restart = async (): Promise<void> => {
      await mirror?.stop("SIGKILL");
      mirror = new Running(spawn(process.execPath, [script, ...urls]));
      const mark = String(await eventually(() => store.incr("mark")));
      await until(
        () => `the copy has the mark; ${mirror?.err}`,
        async () => (await copy.get("mark")) === mark,
      );
    };
    await store.set("before", "the feed");
    await underLoad(store, async () => {
      await restart();
      for (const member of [1, 2]) {
        await site.run(`dev kill ${member}`);
        await restart();
        await site.run(`dev start ${member}`);
        await site.run("restart-safe --wait");
      }
      await site.run("dev add");
      await site.run("moves --wait");
    });
    await pause(200);
    const wanted = await contentsOf(store);
    await eventually(async () => expect(await contentsOf(copy)).toEqual(wanted));
  });

if (IS_NIGHTLY)
  test("an import reports that it is waiting during an outage, and can be repeated afterward", async () => {
    const site = await startCluster("--members", "2");
    writeFileSync(site.sandbox.path("keys"), '{"key":"a","value":"1"}\n');
    await site.run("dev kill 2");
    const importing = site.begin("import keys");
    await importing.says("waiting for the cluster, retrying after: ");
    // Killing and repeating the import keeps the test independent of how fast the member starts.
    await importing.stop("SIGKILL");
    await site.run("dev start 2");
    await site.run("import keys");
    expect(await site.run("get a")).toMatch(/^1/);
  });
