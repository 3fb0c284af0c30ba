/**
 * `kvorum check` at real Redis servers. A watch ends after a number of commands, so no result depends on
 * time.
 */
import { execFileSync } from "node:child_process";
import { DEFAULT_LIMITS } from "@kvorum/core";
import { claimPorts, needs, until, CliSandbox } from "@kvorum/testkit";
import type { Redis } from "ioredis";
import { expect, onTestFinished, test } from "vitest";
import { type CheckOptions, checkRedis } from "../../../packages/cli/src/check/check-redis.ts";
import { pipe } from "../../../packages/cli/src/fixtures/terminal.fixture.ts";
import { parseRedisUrl } from "../../../packages/cli/src/transfer/redis-source.ts";
import { parseConfig } from "../../../packages/server/src/config/parse-config.ts";
import { startFrontend } from "../../../packages/server/src/fixtures/resp/resp-server.fixture.ts";
import { TestAuthority } from "../../../packages/server/src/fixtures/tls/certificates.fixture.ts";
import { read } from "../../conventions/sources.ts";
import { atWork, send, startRedis, startRedisCluster } from "../../fixtures/redis-servers.fixture.ts";
import { clientAt } from "../../fixtures/local-cluster.fixture.ts";

const REDIS = needs("redis-server", "redis-tools");
const MIB = 1024 * 1024;
const { maxCollectionBytes } = DEFAULT_LIMITS;

/**
 * Checks a server while `work` runs once. `text` is the output without its line breaks. It must not have the
 * word "secret".
 */
async function check(
  port: number,
  work: string | ((client: Redis) => unknown) = "GET b",
  {
    path = "",
    credentials = "",
    ...options
  }: Partial<CheckOptions> & { path?: string; credentials?: string } = {},
) {
  const client = clientAt(port);
  await client.ping();
  let [out, err] = ["", ""];
  const terminal = pipe({ out: (text) => (out += String(text)), err: (text) => (err += text) });
  const place = parseRedisUrl(`redis://${credentials}127.0.0.1:${port}${path}`, {});
  const all = { keys: Infinity, watch: 3_600_000, commands: 40, ...options };
  const checking = checkRedis(place, all, terminal, new AbortController().signal);
  await until("the check watches", () => err.includes("watching"));
  await (typeof work === "string" ? send(client, work) : work(client));
  const code = await atWork(() => client.ping(), checking);
  expect(out + err).not.toMatch(/secret/i);
  return { code, out, text: out.replaceAll(/\s+/g, " ") };
}

test("the result for each command matches the behavior of kvorum's frontend", REDIS, async () => {
  const [port, kvorum] = [await startRedis(), await startFrontend()];
  kvorum.member.addNamespace("db1", { database: 1 });
  const admin = clientAt(port);
  const cases: [lines: string, finding: string | null][] = [
    ["SET a secret EX 9; HSET h secret secret; MGET a b; DEL a b; CLIENT SETNAME secret", null],
    ["WATCH b; UNWATCH; WATCH a; MULTI; INCR a; EXPIRE a 9; EXEC; MULTI; GET b; EXEC", null],
    ["MULTI; GET b; DISCARD; DBSIZE; EVAL redis.call('set',KEYS[1],'secret') 1 a", null],
    ["ZADD z 1 secret; ZRANGE z 0 -1; RPUSH l secret; LSET l 0 x; LMOVE l l LEFT RIGHT", null],
    ["MULTI; EVAL redis.call('get',KEYS[1]) 2 a b; EXEC", null],
    ["LMOVE l m LEFT RIGHT", "LMOVE on several keys is not supported"],
    ["SET a secret EX 9999999999", "exceed a limit"],
    ["XADD s * secret secret", "XADD is not supported"],
    ["PUBLISH secret secret", "PUBLISH is not supported"],
    ["BLPOP q 0.01", "BLPOP is not supported"],
    ["CLIENT TRACKING off", "CLIENT TRACKING is not supported"],
    ["MSETNX c secret d secret", "MSETNX on several keys is not supported"],
    ["SET a 1; COPY a b DB 2", "COPY to another database"],
    ["WATCH a; WATCH b", "WATCH and its transaction"],
    ["WATCH a; MULTI; GET b; EXEC", "WATCH and its transaction"],
    ["MULTI; DBSIZE; EXEC", "'dbsize' is not supported in a transaction"],
    ["EVAL redis.call('get',KEYS[2]) 2 a b", "a key other than KEYS[1]"],
    ["EVAL redis.call('get','secret') 0", "a key other than KEYS[1]"],
    ["EVAL redis.call('publish','c','secret') 0", "a script calls PUBLISH"],
    [`EVAL --${"x".repeat(70_000)} 0`, "a script exceeds the limit"],
    [`GET ${"k".repeat(4_097)}`, "keyBytesMax"],
    [`MGET${" k".repeat(4_097)}`, "keysMax"],
    ["MULTI; SET a 1; DEL b; EXEC", "a transaction on several keys is not atomic"],
    ["SELECT 1; GET a; FLUSHDB", null],
    ["SELECT 1; GET a; FLUSHALL", "allowFlush: true"],
    ["MULTI; INCR a; GET b; EXEC", "namespace set default --multi-key batch"],
    ["SET a 1; RENAME a b", "namespace set default --multi-key batch"],
    [`SETRANGE a ${MIB} x`, `maxValueBytes: ${4 * MIB}`],
    ["GET a; FLUSHDB", "allowFlush: true"],
  ];
  for (const [lines, finding] of cases) {
    await send(admin, "FLUSHALL; CONFIG RESETSTAT");
    const { code, text } = await check(port, lines);
    const answer = await send(clientAt(kvorum.port), lines).then(() => "accepted", String);
    expect(text).toContain(finding ?? "No incompatibilities were found");
    const fits = code === 0 && !text.includes("Requires configuration");
    expect([lines, answer]).toEqual([lines, fits ? "accepted" : expect.stringContaining("ReplyError")]);
  }
});

test(
  "scripts that were loaded earlier, binary keys and interleaved transactions are analyzed",
  REDIS,
  async () => {
    const port = await startRedis();
    const other = clientAt(port);
    const digest = String(await other.script("LOAD", "return redis.call('get', KEYS[tonumber(ARGV[1])])"));
    const bytes = Buffer.from([...Array.from({ length: 256 }, (_, byte) => byte), ...Buffer.from('\\" "')]);
    const longest = Buffer.alloc(DEFAULT_LIMITS.keyBytesMax, bytes);
    const first = await check(port, async (client) => {
      await send(client, "MULTI; GET a");
      await other.evalsha(digest, 2, longest, "", 1);
      await send(client, "EXEC");
    });
    expect(first).toMatchObject({
      code: 0,
      text: expect.stringMatching(/ s\. Works, .* given several keys/) as string,
    });
    const second = await check(port, () => other.evalsha(digest, 2, Buffer.of(0xfa), Buffer.of(0xfb), 2));
    expect(second.text).toContain(`a script uses a key other than KEYS[1] script ${digest}`);
    expect(second.code).toBe(1);
  },
);

test(
  "the keys of all databases are examined with the documented permissions, and nothing changes",
  REDIS,
  async () => {
    const port = await startRedis("--enable-debug-command", "yes");
    const [admin, third] = [clientAt(port), clientAt(port, { db: 3 })];
    const [, permissions = ""] = /permissions\s+`([^`]+)`/.exec(read("docs/guides/migrate.md")) ?? [];
    await send(
      admin,
      `ACL SETUSER checker on >secret ${permissions}; SET brief secret EX 9999; SETRANGE long ${MIB} secret`,
    );
    await admin.hset("full", "f", Buffer.alloc(maxCollectionBytes - 9, "secret"));
    await admin.sadd("over", Buffer.alloc(maxCollectionBytes - 3, "secret"));
    await third.hset("huge", "f", Buffer.alloc(MIB, "secret"));
    await third.zadd("scores", 1, Buffer.alloc(MIB, "secret"));
    await third.rpush("queue", Buffer.alloc(MIB, "secret"));
    await send(third, "XADD events * secret secret; CONFIG RESETSTAT");
    const state = async () => [
      await admin.call("DEBUG", "DIGEST"),
      await admin.config("GET", "*").then((all) => JSON.stringify(all).split(",").toSorted()),
      await admin.call("ACL", "LOG"),
      (await admin.info("all")).match(/^(rdb_changes_since_last_save|number_of_cached_scripts):.*/gm),
    ];
    const before = await state();
    const { code, text } = await check(port, "GET b", { credentials: "checker:secret@" });
    expect(await state()).toEqual(before);
    expect(code).toBe(1);
    expect(text).toContain("the type stream is not supported key events in database 3");
    for (const key of ["huge", "scores", "queue"])
      expect(text).toContain(`the highest possible maxCollectionBytes key ${key} in database 3`);
    expect(text).toMatch(
      /Requires configuration.* key over .*needs review: - a hash is larger than half .* key full /,
    );
    expect(text).toContain("kvorum namespace create db3 --database 3");

    const { out } = await check(port, "SELECT 3; XLEN events; SELECT 0; GET b", { path: "/0", json: true });
    const report = JSON.parse(out) as { settings: { configuration: string[] } };
    expect(report).toMatchObject({
      result: "compatible",
      isComplete: true,
      keys: 4,
      settings: { commands: [] },
    });
    const members =
      "members: [{ id: 1, name: a, host: h, resp: 127.0.0.1:1, http: 127.0.0.1:2, peer: 127.0.0.1:3 }]";
    const yaml = ["cluster: c", "dir: data", members, ...report.settings.configuration].join("\n");
    expect(parseConfig({ text: yaml, source: "kvorum.yaml", baseDir: "/" }).limits).toMatchObject({
      maxValueBytes: 4 * MIB,
      maxCollectionBytes: Math.min(4 * maxCollectionBytes, MIB),
    });
  },
);

test(
  "blocked and subscribed clients are detected, and admin and Sentinel commands are tolerated",
  REDIS,
  async () => {
    const port = await startRedis(
      "--maxmemory",
      "1gb",
      "--maxmemory-policy",
      "allkeys-lru",
      "--rename-command",
      "XLEN",
      "secret",
    );
    await clientAt(port).subscribe("__sentinel__:hello");
    const harmless = await check(port, "GET a; PUBLISH __sentinel__:hello x; SAVE; ROLE; CONFIG SET hz 10");
    expect([harmless.code, harmless.text]).toEqual([0, expect.stringMatching(/evicts keys.*CONFIG SET/)]);
    await clientAt(port).subscribe("secret");
    void Promise.allSettled([clientAt(port).blpop("jobs", 0)]);
    const admin = clientAt(port);
    await until("the client waits", async () => (await admin.info("clients")).includes("blocked_clients:1"));
    const { code, text } = await check(port, "secret a");
    expect(text).toMatch(/renamed command.*blocking commands.*subscribed to channels.*XLEN is not supported/);
    expect(code).toBe(1);
  },
);

test("an incomplete check never looks like a clean one", REDIS, async () => {
  const port = await startRedis();
  const admin = clientAt(port);
  const expectGap = async (gap: string, ...how: Parameters<typeof check>): Promise<void> => {
    const { code, text } = await check(...how);
    expect(text).toMatch(new RegExp(`Not checked:.*${gap}.*The check is incomplete`));
    expect(code).toBe(6);
  };
  await send(
    admin,
    "MSET a 1 b 2; ACL SETUSER blind on >secret ~* +@all -monitor; ACL SETUSER lame on >secret ~* +@all -scan",
  );
  await expectGap("while the application is active", port, "PING", { watch: 1 });
  await expectGap("only 1 of the 2 keys", port, "GET a", { keys: 1 });
  await expectGap("not allowed to run MONITOR", port, "GET a", { credentials: "blind:secret@", watch: 1 });
  await expectGap("not all keys", port, "GET a", { credentials: "lame:secret@" });
  await expectGap("disabled or renamed", await startRedis("--rename-command", "MONITOR", ""), "GET a", {
    watch: 1,
  });
  await expectGap("is a replica", await startRedis("--replicaof", "127.0.0.1", "1"));
  await expectGap("not all commands", port, "GET a; CLIENT KILL USER lame", { credentials: "lame:secret@" });
  await expectGap("connection was lost", port, async (client) => {
    const [, id] = /^id=(\d+) .* flags=O /m.exec(String(await client.client("LIST"))) ?? [];
    await send(client, `GET a; CLIENT KILL ID ${id}`);
  });
  // The check runs in this process, so it cannot read while this waits.
  const flood = `head -c 9000000 /dev/zero | redis-cli -p ${port} -x echo > /dev/null; sleep 2`;
  await expectGap("faster than they could be read", port, () => execFileSync("sh", ["-c", flood]));
  await expectGap("close to its memory limit", port, "GET a; CONFIG SET maxmemory 1mb", {
    commands: Infinity,
  });
  await admin.config("SET", "maxmemory", 0);
  await send(admin, "XLEN s; EVAL return 0");
  await expectGap("EVAL, XLEN .not supported", port);
  await send(admin, "CONFIG RESETSTAT");
  expect((await check(port, "GET a", { keys: 2 })).code).toBe(0);
});

test.each<[name: string, before: string, repeated: string, after: string, isReported: boolean]>([
  ["a hash that lists every cache key", "PING", "SET k# secret EX 60; HSET c secret# 0", "PING", true],
  ["a set that the tests delete in the end", "PING", "SADD c secret#", "DEL c", true],
  ["a list whose TTL is renewed", "PING", "RPUSH c secret; EXPIRE c 9999", "PING", true],
  [
    "a sorted set that a script fills",
    "PING",
    "EVAL redis.call('zadd',KEYS[1],'NX',1,'secret#') 1 c",
    "PING",
    true,
  ],
  ["a string in another database", "PING", "SELECT 2; APPEND c secret", "PING", true],
  ["a hash whose fields are updated", "HSET c f# 1", "HSET c f# secret", "PING", false],
  ["a hash that expires soon", "PING", "HSET c f# 1", "EXPIRE c 9999", false],
  ["a trimmed list", "PING", "LPUSH c secret; LTRIM c 0 99", "PING", false],
  ["a queue", "PING", "LPUSH c secret; RPOP c", "PING", false],
  ["a set whose members are removed again", "PING", "SADD c m#; SREM c m#", "PING", false],
])("growth is judged correctly for %s", REDIS, async (_, before, repeated, after, isReported) => {
  const port = await startRedis();
  const twelveTimes = (lines: string): string =>
    Array.from({ length: 12 }, (_each, at) => lines.replaceAll("#", String(at))).join("; ");
  await send(clientAt(port), twelveTimes(before));
  const { code, text } = await check(port, `${twelveTimes(repeated)}; ${after}`);
  expect([code, /kept growing.* key c in database/.test(text)]).toEqual([0, isReported]);
});

test("a collection that passes the limit during the watch requires a setting", REDIS, async () => {
  const half = "x".repeat(maxCollectionBytes / 2);
  const { text } = await check(await startRedis(), `HSET c a ${half}; HSET c b ${half}`);
  expect(text).toMatch(/Requires configuration: - a hash is larger .* key c .*maxCollectionBytes: /);
});

test(
  "standalone mode is suggested, but not required, if a client may switch to cluster mode",
  REDIS,
  async () => {
    const port = await startRedis();
    // ioredis sends INFO on every connection, and works in cluster mode.
    for (const lines of ["INFO; MGET a b", "INFO; GET a", "MGET a b"]) {
      const { text } = await check(port, lines);
      expect(text).toMatch(/needs review: .* set redisMode: standalone/);
      expect(text).not.toMatch(/Requires configuration|on every member/);
    }
    for (const lines of ["INFO memory; GET a", "SELECT 1; INFO; MGET a b"])
      expect((await check(port, lines)).text).not.toContain("standalone");
    const [master] = await startRedisCluster();
    expect((await check(master, "INFO; MGET {b}1 {b}2")).text).not.toContain("standalone");
  },
);

test("the watch ends if Redis stays slow", REDIS, async () => {
  const port = await startRedis("--enable-debug-command", "yes");
  const slowDown = async (client: Redis): Promise<void> => {
    while (String(await client.client("LIST")).includes("flags=O")) await send(client, "DEBUG SLEEP 0.3");
  };
  expect((await check(port, slowDown, { commands: Infinity })).text).toContain("kept responding slowly");
});

test("every master of a cluster is examined and watched", REDIS, async () => {
  const [first, second] = await startRedisCluster();
  expect((await check(first)).code).toBe(0);
  const far = clientAt(second);
  await send(far, "XADD a * f secret");
  const { code, text } = await check(first, () => send(far, "WATCH {a}1 {a}2"));
  expect(text).toMatch(/the type stream is not supported key a .*WATCH and its transaction/);
  expect(code).toBe(1);
});

test("the command supports TLS, prints no password, and reports after Ctrl-C", REDIS, async () => {
  const [sandbox, ports] = [new CliSandbox(), await claimPorts()];
  onTestFinished(() => {
    sandbox.dispose();
    ports.release();
  });
  const { ca, cert, key } = (await TestAuthority.make(["redis"])).filesOf("redis");
  const tls = `--tls-port ${ports.base + 1} --tls-cert-file ${cert} --tls-key-file ${key} --tls-auth-clients no`;
  const client = clientAt(await startRedis(...tls.split(" ")));
  await client.config("SET", "requirepass", "secret");
  const shell = `export NODE_EXTRA_CA_CERTS=${ca} REDISCLI_AUTH=secret`;
  const running = sandbox.begin(
    ["check", `rediss://127.0.0.1:${ports.base + 1}`, "--watch", "1h", "--keys", "all"],
    { shell },
  );
  await running.says("watching");
  await send(client, "MSET a secret b secret");
  const ended = await running.stop();
  expect(ended.out).toMatch(/MSET on several keys.*was interrupted/s);
  // Without the command AUTH, Redis's error quotes the password.
  const refused = await sandbox.run(
    "check",
    `redis://:secret@127.0.0.1:${await startRedis("--rename-command", "AUTH", "")}`,
  );
  const wrong = await sandbox.run("check", `redis://:no-secret@127.0.0.1:${client.options.port}`);
  expect([ended.code, refused.code === 0, wrong.code]).toEqual([6, false, 4]);
  expect(JSON.stringify([ended, refused, wrong])).not.toContain("secret");
});
