/**
 * Tests `@kvorum/client` against real members, also while they fail, and its page and example against its
 * package.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { inspect } from "node:util";
import {
  type ConnectOptions,
  type FeedEvent,
  KEEP,
  type Key,
  KvorumError,
  REMOVE,
  type Store,
  bytes,
  connect,
  json,
} from "@kvorum/client";
import { claimPorts, eventually, IS_NIGHTLY, LocalCluster, pause, until, CliSandbox } from "@kvorum/testkit";
import { Redis } from "ioredis";
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { read, root } from "../../conventions/sources.ts";
import { faultyProxy, printed, projectWithClient } from "./typed-client.fixture.ts";

/** Only ends a hang. A request that waited for a paused member would run into it. */
const TIMEOUT_MS = 120_000;
/** Longer than the client trusts a member that it has not heard from. */
const STALE_MS = 1_500;

let cluster: LocalCluster;

const at = (member: number): string => `127.0.0.1:${cluster.port(member)}`;
const numbers = (count: number): number[] => Array.from({ length: count }, (_, index) => index);
const refused = (code: string) => ({ name: "KvorumError", code, outcome: "not-written" });

async function open(options: Partial<ConnectOptions> = {}): Promise<Store<string>> {
  const store = await connect({ timeoutMs: TIMEOUT_MS, ...options, seeds: options.seeds ?? [at(1)] });
  onTestFinished(() => store.close());
  return store;
}

/** How many times a member has run a command. */
async function callsAt(member: number, command: string): Promise<number> {
  const redis = await cluster.connected(member);
  const info = await redis.info("commandstats");
  redis.disconnect();
  return Number(info.split(`cmdstat_${command}:calls=`)[1]?.split(",")[0] ?? 0);
}

async function untilUsed(store: Store<string>, ...members: number[]): Promise<void> {
  for (const member of members) {
    const before = await callsAt(member, "kv.get");
    await until(`the client reads at member ${member}`, async () => {
      await Promise.all(numbers(8).map(() => store.get("any")));
      return (await callsAt(member, "kv.get")) > before;
    });
  }
}

/**
 * Runs `step` in several loops, from before `fault` until after it. Returns how many succeeded, and the
 * errors.
 */
async function during(step: (loop: number) => Promise<unknown>, fault: () => Promise<void>) {
  const errors: unknown[] = [];
  let [done, isOver] = [0, false];
  const loops = numbers(6).map(async (loop) => {
    while (!isOver)
      await step(loop).then(
        () => done++,
        (error: unknown) => errors.push(error),
      );
  });
  const more = (goal: number) => until("requests succeed", () => done >= goal);
  await more(30);
  await fault();
  await more(done + 30);
  isOver = true;
  await Promise.all(loops);
  return { done, errors };
}

describe("with three members", () => {
  beforeAll(async () => void (cluster = await LocalCluster.start()));
  afterEach(() => cluster.clearFaults());
  afterAll(() => cluster.dispose());

  test("writes return receipts, and reads return what a key holds", async () => {
    const store = await open();
    const receipt = await store.put("plain", "", { w: "all", expiresMs: 4e12 });
    expect(receipt).toMatchObject({ w: 3, fsynced: 3, fallbacks: [], regions: ["region-1"] });
    const found = await store.get("plain", { r: "all" });
    expect(found).toMatchObject({ kind: "value", value: "", dot: receipt.dot, expiresMs: 4e12 });
    expect(found.receipt.answered.toSorted((a, b) => a - b)).toEqual([1, 2, 3]);
    expect(await store.delete("plain", { context: found.context })).toMatchObject({ existed: true });
    expect(await store.get("plain")).toMatchObject({ kind: "absent" });
    expect(await store.delete("never")).toEqual({ existed: false, receipt: null });
    await expect(store.put("plain", "a", { w: 4 })).rejects.toMatchObject(refused("ERR"));
  });

  test("keys and values may be any bytes, and values that a codec cannot decode are rejected", async () => {
    const store = await open();
    const [key, value] = [Uint8Array.of(0xfe, 0, 13, 10), Uint8Array.from(numbers(256))];
    await store.as(bytes).put(key, value);
    expect(await store.as(bytes).get(key)).toMatchObject({ value });
    expect((await store.scan({ match: Uint8Array.of(0xfe, 42) }).next()).value).toEqual(key);
    await expect(store.get(key)).rejects.toMatchObject(refused("DECODE"));
    await (await cluster.connected(1)).hset("hash", "a", "b");
    await expect(store.update("hash", () => "a")).rejects.toMatchObject(refused("WRONGTYPE"));
  });

  test("a value that quotes the notice of a planned stop does not end the connection", async () => {
    let logins = 0;
    const proxy = await faultyProxy(cluster.port(1), (sent) => void (logins += Number(/hello/i.test(sent))));
    const store = await open({ seeds: [proxy], discover: false });
    await store.put("notice", ">4\r\n$6\r\nMOVING\r\n:1\r\n:1\r\n_\r\n");
    for (const _ of numbers(3)) await store.get("notice");
    expect(logins).toBe(1);
  });

  test("conditional writes apply only when their condition is met", async () => {
    const store = await open();
    expect(await store.putIf("if", "a", "present")).toEqual({ applied: false });
    expect(await store.putIf("if", "a", "absent")).toMatchObject({ applied: true });
    const first = await store.get("if", { serial: true });
    expect(await store.putIf("if", "a", { value: "a" })).toMatchObject({ applied: true });
    expect(await store.putIf("if", "b", first)).toEqual({ applied: false });
    expect(await store.deleteIf("if", { value: "b" })).toEqual({ applied: false });
    expect(await store.deleteIf("if", "present")).toMatchObject({ applied: true, existed: true });
  });

  test("updates keep or change the expiry, remove, and merge siblings only with a resolver", async () => {
    const store = await open();
    const { context } = await store.put("both", "a");
    await store.put("both", "b", { context, expiresMs: 4e12 });
    await store.put("both", "c", { context, expiresMs: 3e12 });
    await expect(store.update("both", () => "d")).rejects.toMatchObject(refused("CONFLICT"));
    const resolve = (values: readonly string[]): string => values.toSorted().join("");
    await store.update("both", (value) => `${value}!`, { resolve });
    expect(await store.get("both")).toMatchObject({ value: "bc!", expiresMs: 4e12 });
    expect(await store.update("both", () => KEEP)).toEqual({ value: "bc!", receipt: null });
    const interrupted = async (): Promise<string> => (await store.put("both", "x"), "y");
    await store.updateMerging("both", interrupted, { resolve, ttlMs: "none" });
    expect((await store.get("both", { resolve })).value).toBe("xy");
    await store.update("both", (value = "") => value, { resolve });
    expect(await store.get("both")).toMatchObject({ value: "xy", expiresMs: undefined });
    await store.update("both", () => "z", { ttlMs: 1e9 });
    expect(await store.get("both")).toMatchObject({ expiresMs: expect.any(Number) as number });
    await store.update("both", () => REMOVE);
    expect(await store.get("both")).toMatchObject({ kind: "absent" });
  });

  test("an update keeps a TTL that another client has set since its read", async () => {
    const [store, other] = [await open(), await cluster.connected(2)];
    await store.put("session", "a", { expiresMs: 3e12 });
    await store.update("session", async () => (await other.pexpireat("session", 4e12), "b"));
    expect(await store.get("session")).toMatchObject({ value: "b", expiresMs: 4e12 });
  });

  test("concurrent updates of several clients count exactly", async () => {
    const stores = await Promise.all(numbers(3).map(async () => (await open()).as(json<number>())));
    const updates = stores.flatMap((store) => numbers(12).map(() => store.update("count", (n = 0) => n + 1)));
    const values = (await Promise.all(updates)).map(({ value = 0 }) => value - 1);
    expect(values.toSorted((a, b) => a - b)).toEqual(numbers(36));
  });

  test("after a lost reply, a write has an unknown outcome and is not retried, but reads and scans are retried", async () => {
    let sendings = 0;
    let fault: "hold" | "cut" = "cut";
    const onRequest = (sent: string) => (sent.includes("doomed") && ++sendings === 1 ? fault : undefined);
    const seeds = await Promise.all(cluster.members.map((id) => faultyProxy(cluster.port(id), onRequest)));
    const store = await open({ seeds, discover: false });
    await expect(store.put("doomed", "a")).rejects.toMatchObject({ code: "UNKNOWN", outcome: "unknown" });
    expect(sendings).toBe(1);
    for (fault of ["cut", "hold"] as const) {
      sendings = 0;
      expect(await store.get("doomed")).toMatchObject({ value: "a" });
      expect(sendings).toBeGreaterThan(1);
      sendings = 0;
      expect((await store.scan({ match: "doomed" }).next()).value).toBe("doomed");
    }

    sendings = 0;
    const aborter = new AbortController();
    const writing = store.put("doomed", "b", { signal: aborter.signal });
    await until("the write is sent", () => sendings > 0);
    await pause(STALE_MS);
    aborter.abort();
    await expect(writing).rejects.toMatchObject({ code: "ABORTED", outcome: "unknown" });
    await expect(store.put("doomed", "c", { signal: aborter.signal })).rejects.toMatchObject(
      refused("ABORTED"),
    );
    expect(sendings).toBe(1);
  });

  test("a paused member causes no read failures, no write failures once detected, and is used again after it resumes", async () => {
    const [busy, idle] = [await open(), await open()];
    for (const store of [busy, idle]) await untilUsed(store, 1, 2, 3);
    const alone = await open({ seeds: [at(3)], discover: false });
    const reads = await during(
      () => busy.get("any"),
      () => cluster.do("pause", 3),
    );
    expect(reads.errors).toEqual([]);
    await pause(STALE_MS);
    for (const store of [busy, idle]) for (const i of numbers(9)) await store.put(`paused:${i}`, "a");
    const hopeless = alone.put("unsent", "a", { timeoutMs: 400 });
    await expect(hopeless).rejects.toMatchObject({ outcome: "not-written" });
    await cluster.do("resume", 3);
    await untilUsed(busy, 3);
    expect(await alone.get("unsent", { r: "all" })).toMatchObject({ kind: "absent" });
  });

  test("a killed seed costs at most the updates in flight, each counted once or not at all", async () => {
    const store = await open();
    await untilUsed(store, 1, 2, 3);
    const counters = store.as(json<number>());
    const { done, errors } = await during(
      (loop) => counters.update(`killed:${loop % 2}`, (n = 0) => n + 1),
      () => cluster.do("kill", 1),
    );
    expect(errors.filter((error) => !(error instanceof KvorumError && error.outcome === "unknown"))).toEqual(
      [],
    );
    expect(errors.length).toBeLessThanOrEqual(6);
    let sum = 0;
    for (const i of numbers(2)) sum += (await counters.update(`killed:${i}`, () => KEEP)).value ?? 0;
    expect(sum).toBeGreaterThanOrEqual(done);
    expect(sum).toBeLessThanOrEqual(done + errors.length);
    await expect(connect({ seeds: [at(1)] })).rejects.toMatchObject(refused("UNAVAILABLE"));
    await cluster.do("start", 1);
    await untilUsed(store, 1);
  });

  test("a rolling restart fails no write", async () => {
    const store = await open();
    const { errors } = await during(
      (loop) => store.put(`rolling:${loop}`, "a"),
      async () => {
        for (const member of cluster.members) {
          await untilUsed(store, ...cluster.members);
          await cluster.do("stop", member);
          await cluster.clearFaults();
        }
      },
    );
    expect(errors).toEqual([]);
  });

  test("a request rejected by an isolated member is retried on another member", async () => {
    const store = await open();
    await untilUsed(store, 1, 2, 3);
    const redis = await cluster.connected(3);
    await Promise.all([cluster.cut(1, 3), cluster.cut(2, 3)]);
    await eventually(() => expect(redis.set("cut", "a")).rejects.toThrow(/^QUORUM/));
    const before = await callsAt(3, "kv.put");
    await until("the isolated member has rejected writes", async () => {
      expect((await store.put("cut", "b")).replicas).not.toContain(3);
      return (await callsAt(3, "kv.put")) > before + 2;
    });
  });

  test("a scan yields each key once while members die and hang", async () => {
    const store = await open();
    await untilUsed(store, 1, 2, 3);
    const keys = numbers(200).map((i) => `scan:${i}`);
    await Promise.all(keys.map((key) => store.put(key, "a", { w: "all" })));
    const found: Key[] = [];
    for await (const key of store.scan({ match: "scan:*", count: 10 })) {
      found.push(key);
      if (found.length === 30) await cluster.do("kill", 1);
      if (found.length === 100) await cluster.clearFaults().then(() => cluster.do("pause", 2));
    }
    expect(found.map(String).toSorted()).toEqual(keys.toSorted());
  });

  test("a feed survives a kill and a hang, redelivers unfinished events, and allows only one reader", async () => {
    const store = await open();
    expect([await store.createFeed("f", { match: "feed:*" }), await store.createFeed("f")]).toEqual([
      true,
      false,
    ]);
    await store.put("feed:first", "a");
    for await (const { key } of store.feed("f")) if (key === "feed:first") break;

    // The feed leaves a member that hangs only after this time. A slow machine merely makes it try more
    // often.
    const reader = await eventually(() => open({ timeoutMs: 5_000, seeds: cluster.members.map(at) }));
    const seen = new Map<Key, FeedEvent<string>>();
    const retries: KvorumError[] = [];
    const reading = (async () => {
      for await (const event of reader.feed("f", { onRetry: (error) => retries.push(error) }))
        seen.set(event.key, event);
    })().catch((error: unknown) => error);
    await until("the unfinished event comes again", () => seen.has("feed:first"));
    await (await cluster.connected(1)).sadd("feed:set", "a");
    for (const verb of ["kill", "pause"] as const) {
      retries.length = 0;
      // The feed reads at one of the members, and so the faults rotate through the members until they hit
      // that one.
      for (const member of cluster.members) {
        if (retries.length > 0) break;
        const key = `feed:${verb}:${member}`;
        const other = await cluster.connected((member % 3) + 1);
        await cluster.do(verb, member);
        await eventually(() => other.set(key, "a"));
        await until(`the feed continues without member ${member}`, () => seen.has(key));
        await cluster.clearFaults();
      }
      expect(retries).not.toEqual([]);
    }
    await store.delete("feed:first");
    await until("the delete comes", () => seen.get("feed:first")?.kind === "absent");
    expect(seen.get("feed:set")).toMatchObject({ kind: "unreadable", error: { code: "WRONGTYPE" } });

    const successor = await open();
    const waiting = (async () => {
      for await (const event of successor.feed("f")) seen.set(event.key, event);
    })();
    expect(await reading).toMatchObject({ code: "CONFLICT" });
    await successor.close();
    await waiting;
    expect([await store.dropFeed("f"), await store.dropFeed("f")]).toEqual([true, false]);
  });

  test("a feed acknowledges what its consumer has finished, and ends when it is aborted", async () => {
    const store = await open();
    await store.put("acked:1", "a");
    await store.createFeed("g", { match: "acked:*", snapshot: true });
    const sent: string[] = [];
    const proxy = await faultyProxy(cluster.port(1), (words) => void sent.push(words));
    const aborter = new AbortController();
    const events = (await open({ seeds: [proxy], discover: false })).feed("g", { signal: aborter.signal });
    await events.next();
    sent.length = 0;
    const next = (async () => {
      for await (const { key } of events) expect(key).toBe("acked:1");
    })();
    await until("the page is acknowledged", () => sent.some((words) => words.includes("ACK")));
    aborter.abort();
    await expect(next).rejects.toMatchObject(refused("ABORTED"));
  });

  test("close waits for in-flight requests and rejects new ones", async () => {
    const store = await open();
    const [receipt] = await Promise.all([store.put("closing", "a"), store.close()]);
    expect(receipt.w).toBe(2);
    await expect(store.get("closing")).rejects.toMatchObject(refused("CLOSED"));
  });

  if (IS_NIGHTLY)
    test("the page and the example compile and run with the installed package", async () => {
      const folder = await projectWithClient();
      const code = [...read("docs/reference/client.md").matchAll(/```ts\n([^]*?)```/g)]
        .map(([, block]) => block)
        .join("");
      const ported = code.replaceAll(/127\.0\.0\.1:740(\d)/g, (_, member) => at(Number(member)));
      writeFileSync(join(folder, "page.ts"), ported.replace("connect({", `$& timeoutMs: ${TIMEOUT_MS},`));
      writeFileSync(join(folder, "cart.mjs"), read("docs/examples/cart.mjs"));
      const compiler = join(root, "node_modules", "typescript", "bin", "tsc");
      const options =
        "--strict --allowJs --checkJs --module nodenext --target es2023 --types node --outDir out";
      expect(await printed(folder, compiler, ...options.split(" "), "page.ts", "cart.mjs")).toBe("");
      // Tools that ignore `exports` find the same files.
      const manifest = readFileSync(join(folder, "node_modules/@kvorum/client/package.json"), "utf8");
      const { main, types, exports } = JSON.parse(manifest) as Record<string, unknown>;
      expect(exports).toEqual({ ".": { default: main, types } });

      const promised = [...code.matchAll(/console\.log.*\/\/ (.*\n)/g)].map(([, line]) => line).join("");
      expect(await printed(folder, "out/page.js")).toBe(promised);
      expect((await printed(folder, "cart.mjs", String(cluster.port(0)), cluster.root)).split("\n")).toEqual([
        "before: apples, bread",
        "laptop: bread, cheese",
        "phone: apples, bread, dates",
        "stored: siblings",
        "after: bread, cheese, dates",
        "",
      ]);
    });

  test("a member that is added gets requests", async () => {
    const store = await open();
    await untilUsed(store, 2);
    expect(await cluster.ask({ verb: "add", region: "" })).toMatchObject({ ok: true });
    await untilUsed(store, 4);
  });
});

test("with TLS, a restricted user works in its namespace, and connecting fails with invalid credentials or a forbidden namespace", async () => {
  const [sandbox, ports] = [new CliSandbox(), await claimPorts()];
  onTestFinished(() => {
    sandbox.dispose();
    ports.release();
  });
  await sandbox.dev(
    "--secure",
    "--members",
    "1",
    "--namespace",
    "carts:siblings",
    "--port-base",
    String(ports.base),
  );
  const tls = { ca: readFileSync(sandbox.path(".kvorum", "certs", "ca.pem")) };
  const password = readFileSync(sandbox.path(".kvorum", "password"), "utf8").trim();
  const admin = new Redis(ports.base + 1, "127.0.0.1", { tls, password });
  onTestFinished(() => admin.disconnect());
  await admin.call("ACL", ..."SETUSER shop on >secret ~cart:* +kv.get +kv.put namespace:carts".split(" "));

  const seeds = [`127.0.0.1:${ports.base + 1}`];
  const credentials = { seeds, tls, username: "shop", password: "secret", namespace: "carts" };
  const store = await open(credentials);
  await store.put("cart:1", "a");
  await expect(store.put("other", "a")).rejects.toMatchObject(refused("NOPERM"));
  expect(await admin.call("CLIENT", "KILL", "USER", "shop")).toBe(1);
  expect(await store.get("cart:1")).toMatchObject({ value: "a" });
  expect(await admin.get("cart:1")).toBeNull();

  const wrong = await open({ ...credentials, password: "guessed" }).catch((error: unknown) => error);
  expect(wrong).toMatchObject(refused("WRONGPASS"));
  expect(inspect(wrong, { depth: null })).not.toContain("guessed");
  await expect(open({ seeds, tls })).rejects.toMatchObject(refused("NOAUTH"));
  await expect(open({ ...credentials, namespace: "none" })).rejects.toMatchObject({ outcome: "not-written" });
  await expect(open({ ...credentials, tls: {} })).rejects.toThrow(/^UNAVAILABLE .*certificate/);
});

if (IS_NIGHTLY)
  test("a client stays in one region, serializes its updates to a key, and times out hung updates", async () => {
    const two = await LocalCluster.start({
      members: 1,
      regions: 2,
      options: ["--wan-latency-ms", "100"],
    });
    onTestFinished(() => two.dispose());
    const store = await open({
      seeds: [1, 2].map((member) => `127.0.0.1:${two.port(member)}`),
      discover: false,
    });
    const regions = new Set<string>();
    for (const round of numbers(20)) {
      regions.add((await store.put("own", `${round}`)).regions.join());
      await pause(50);
    }
    expect(regions.size).toBe(1);

    let calls = 0;
    const counters = store.as(json<number>());
    const count = (before = 0): number => (calls++, before + 1);
    await Promise.all(numbers(20).map(() => counters.update("count", count)));
    expect(calls).toBe(20);

    const never = (): Promise<number> => new Promise(() => undefined);
    await expect(counters.update("count", never, { timeoutMs: 1_000 })).rejects.toMatchObject(
      refused("TIMEOUT"),
    );
    await expect(counters.update("count", never, { signal: AbortSignal.timeout(500) })).rejects.toMatchObject(
      refused("ABORTED"),
    );
    await expect(store.put("\ud800", "v")).rejects.toMatchObject(refused("ERR"));
    const last = counters.update("count", (before) => pause(100).then(() => count(before)));
    await store.close();
    expect((await last).value).toBe(21);
  });
