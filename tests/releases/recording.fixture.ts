/**
 * Lets a release write everything that it can store, and packs the result (see `releases.fixture.ts`). When a
 * release gains a new kind of stored data, add it here, and use it in `disk.process.test.ts`.
 */
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import {
  type Contents,
  type LocalCluster,
  eventually,
  killNow,
  processesOf,
  untilTrue,
} from "@kvorum/testkit";
import type { Redis } from "ioredis";
import { expect } from "vitest";
import { startClusterWith } from "../fixtures/local-cluster.fixture.ts";

export const POLICIES = { default: "siblings", sessions: "lww", accounts: "strong", carts: "merge" };
const NAMESPACES = Object.keys(POLICIES);
/** The namespace whose flush was interrupted. It is in no archive and no export. */
export const HALF_FLUSHED = "scratch";
export const SCRIPT = "return redis.call('GET', KEYS[1])";
/** Clients have saved the context of each of these keys, in each namespace. */
export const SAVED = ["saved:put", "saved:delete", "saved:condition", "saved:counter", "saved:stale"];

const WITH_SIBLINGS = ["siblings", "large-siblings"];

export type Namespaces = Record<string, Contents>;

/** What clients knew when the cluster stopped, in `answers.json` of the tarball. */
export interface Answers {
  /** The keys in the archives and in the exports. */
  readonly archived: Namespaces;
  /** The keys in the data directories, once the members have met again. */
  readonly stored: Namespaces;
  /** The values of the keys that may have siblings (`siblingsIn`). */
  readonly siblings: Record<string, string[][]>;
  /** By namespace and key. */
  readonly contexts: Record<string, Record<string, string>>;
}

const DECADES_MS = 90 * 365 * 86_400_000;

export async function contentsIn(site: LocalCluster, member: number): Promise<Namespaces> {
  const entries = NAMESPACES.map(async (name) => [name, await site.contents(member, name)] as const);
  return Object.fromEntries(await Promise.all(entries));
}

/** Converts a RESP2 list of names and values into an object. */
export function fieldsOf(reply: unknown): Record<string, unknown> {
  const items = reply as unknown[];
  return Object.fromEntries(
    items.flatMap((name, at) => (at % 2 === 0 ? [[String(name), items[at + 1]] as const] : [])),
  );
}

export async function read(store: Redis, key: string): Promise<{ values: string[]; context: string }> {
  const { versions, context } = fieldsOf(await store.call("KV.GET", key));
  const values = (versions as unknown[]).map((version) => String(fieldsOf(version)["value"]));
  return { values: values.toSorted(), context: String(context) };
}

export async function siblingsIn(site: LocalCluster, member: number): Promise<Answers["siblings"]> {
  const siblings: Answers["siblings"] = {};
  await inEachNamespace(site, member, async (store, namespace) => {
    siblings[namespace] = await Promise.all(
      WITH_SIBLINGS.map(async (key) => (await read(store, key)).values),
    );
  });
  return siblings;
}

export async function inEachNamespace(
  site: LocalCluster,
  member: number,
  act: (store: Redis, namespace: string) => Promise<unknown>,
): Promise<void> {
  for (const namespace of NAMESPACES) {
    const store = await site.retryingClient(member, namespace);
    await store.call("KV.DEFAULTS", "TIMEOUT", "60000");
    await act(store, namespace);
  }
}

/** Writes each kind of value, under keys that begin with `prefix`. */
async function writeSamples(store: Redis, prefix: string): Promise<void> {
  await store.set(`${prefix}:string`, "text");
  await store.set(Buffer.from(`${prefix}:\0\xff`, "latin1"), Buffer.from([0, 13, 10, 255]));
  await store.set(`${prefix}:large`, "0123456789".repeat(1_000));
  await store.set(`${prefix}:lock`, "holder", "PX", DECADES_MS, "NX");
  await store.set(`${prefix}:touched`, "text");
  await store.pexpire(`${prefix}:touched`, DECADES_MS);
  await store.set(`${prefix}:expired`, "gone", "PX", 1);
  await store.set(`${prefix}:deleted`, "gone");
  await store.del(`${prefix}:deleted`);
  await store.incrby(`${prefix}:counter`, 41);
  await store.set(`${prefix}:sum`, 30);
  for (const amount of [4, 7]) await store.incrby(`${prefix}:sum`, amount);
  await store.incrbyfloat(`${prefix}:float`, 1.5);
  await store.hset(`${prefix}:hash`, { name: "ann", town: "Oslo" });
  await store.hincrby(`${prefix}:hash`, "visits", 3);
  await store.sadd(`${prefix}:set`, "a", "b");
  await store.zadd(`${prefix}:zset`, 1, "a", 2.5, "b");
  await store.zincrby(`${prefix}:zset`, 4, "a");
  await store.rpush(`${prefix}:list`, "a", "b", "a");
}

/** Writes two `merge` keys whose entry tables are larger than 64 KiB. */
async function writeLargeTables(store: Redis): Promise<void> {
  const script = "for i = ARGV[1], ARGV[1] + 499 do redis.call('HINCRBY', KEYS[1], i, 1) end";
  for (let first = 0; first < 4_000; first += 500) await store.eval(script, 1, "counters", first);
  await writeSiblings(store, "large-siblings", ["a".repeat(70_000), "b"]);
}

async function writeSiblings(store: Redis, key: string, values: readonly string[]): Promise<void> {
  await store.set(key, "empty");
  const { context } = await read(store, key);
  // Some policies refuse the second write, or let it replace the first.
  for (const value of values)
    await store.call("KV.PUT", key, value, "CONTEXT", context).catch(() => undefined);
}

/** Lets each region write the same keys while it is cut off, so that the records have siblings. */
async function writeApart(site: LocalCluster, prefix: string): Promise<void> {
  for (const member of [1, 2]) await site.run(`dev partition region-${member}`);
  for (const member of site.members) {
    const [plain, merged] = await Promise.all(
      ["default", "carts"].map((name) => site.retryingClient(member, name)),
    );
    await plain?.set(`${prefix}:string`, "same");
    await eventually(() => merged?.sadd(`${prefix}:set`, `m${member}`));
    await merged?.incrby(`${prefix}:counter`, member);
    await merged?.hincrby(`${prefix}:hash`, "visits", member);
    await merged?.set(`${prefix}:string`, "same");
  }
}

/** Runs a plain and an encrypted backup of each region, until the returned function is called. */
async function startBackups(site: LocalCluster, regions: number): Promise<() => Promise<unknown>> {
  await site.run("backup key backup.key");
  const runs = site.members
    .slice(0, regions)
    .flatMap((member) =>
      ["plain", "encrypted --identity backup.key"].map((archive) =>
        site.begin(`backup run --every 1s --server 127.0.0.1:${site.port(member)} --to ${archive}`),
      ),
    );
  return async () => {
    for (const member of site.members.slice(0, regions)) {
      const admin = await site.retryingClient(member);
      await eventually(async () =>
        expect(JSON.parse(String(await admin.call("KV.ADMIN", "STATUS")))).toHaveProperty(
          "backups.length",
          2,
        ),
      );
      await site.backedUp(member);
    }
    return Promise.all(runs.map((run) => run.stop()));
  };
}

async function saveContexts(site: LocalCluster): Promise<Answers["contexts"]> {
  const contexts: Answers["contexts"] = {};
  await inEachNamespace(site, 1, async (store, namespace) => {
    const saved = (contexts[namespace] = {} as Record<string, string>);
    for (const key of SAVED) {
      await (key === "saved:counter" ? store.incr(key) : store.set(key, "1"));
      saved[key] = (await read(store, key)).context;
    }
    await store.set("saved:stale", "newer");
    await writeSiblings(store, "siblings", ["apples", "pears"]);
  });
  return contexts;
}

/** Stops member 1 in the middle of a flush, member 2 cleanly, and all others with `kill -9`. */
async function stopDuringFlush(site: LocalCluster): Promise<void> {
  const [flusher, watcher] = await Promise.all(
    [1, 1].map((member) => site.retryingClient(member, HALF_FLUSHED)),
  );
  if (flusher === undefined || watcher === undefined) throw new Error("no client");
  await flusher.call("KV.DEFAULTS", "TIMEOUT", "60000");
  const keys = Array.from({ length: 2_000 }, (_, at) => `{slot}${at}`);
  await Promise.all(keys.map((key) => flusher.set(key, "x")));
  const [, first] = await watcher.scan(0, "COUNT", 10);
  const { pid = 0 } = site.sandbox.devJson().members[0] ?? {};
  flusher.flushdb().catch(() => undefined);
  while ((await watcher.exists(...first)) === first.length);
  process.kill(pid, "SIGSTOP");
  await site.do("stop", 2);
  for (const each of processesOf(site.sandbox.root)) killNow(each);
  await untilTrue(() => processesOf(site.sandbox.root).length === 0);
}

/**
 * Leaves data in the engine's tables and in journals, with users, a script, a feed, archives and exports. One
 * region also has a member that has joined, and hints for a member that is down. Three regions have one
 * member each, and writes that have not reached the other regions.
 */
export async function record(tarball: string, regions: 1 | 3, launcher: string): Promise<void> {
  const namespaces = Object.entries({ ...POLICIES, [HALF_FLUSHED]: "siblings" });
  const options = [
    "--allow-flush",
    "--partitions",
    "32",
    ...namespaces.flatMap((pair) => ["--namespace", pair.join(":")]),
  ];
  const site = await startClusterWith({ launcher, regions, members: regions === 1 ? 3 : 1, options });
  const admin = await site.retryingClient(1);
  await admin.call("ACL", "SETUSER", "ann", "on", ">secret", "~early:*", "+get");
  await admin.script("LOAD", SCRIPT);
  await inEachNamespace(site, 1, async (store) => {
    await store.set("flushed", "gone");
    await store.flushdb();
    await writeSamples(store, "early");
  });
  await writeLargeTables(await site.retryingClient(1, "carts"));
  if (regions === 1) await site.run("dev add").then(() => site.run("moves --wait"));
  else await writeApart(site, "joined").then(() => site.clearFaults());
  await eventually(() => site.run("verify"));
  await site.run("compact");
  const finishBackups = await startBackups(site, regions);
  await inEachNamespace(site, 1, (store, namespace) => store.call("KV.FEED", "CREATE", namespace));

  const contexts = await saveContexts(site);
  if (regions === 1) await site.do("kill", 3);
  await inEachNamespace(site, regions, (store) => writeSamples(store, "late"));
  const archived = await contentsIn(site, regions);
  await eventually(async () => expect(await contentsIn(site, 1)).toEqual(archived));
  await finishBackups();
  for (const namespace of NAMESPACES)
    writeFileSync(
      site.sandbox.path(`${namespace}.ndjson`),
      await site.run(`export --namespace ${namespace}`),
    );

  const siblings = await siblingsIn(site, 1);
  const stored = structuredClone(archived);
  if (regions === 3) {
    await writeApart(site, "apart");
    for (const contents of Object.values(stored))
      for (const [key, value] of Object.entries(contents))
        if (key.startsWith("joined:")) contents[key.replace("joined", "apart")] = value;
  }
  const answers: Answers = { archived, stored, siblings, contexts };
  writeFileSync(site.sandbox.path("answers.json"), JSON.stringify(answers));
  await stopDuringFlush(site);

  const files = [
    "answers.json",
    "backup.key",
    "plain",
    "encrypted",
    ...NAMESPACES.map((name) => `${name}.ndjson`),
  ];
  const anonymous = ["--exclude=LOG*", "--owner=0", "--group=0", "--numeric-owner"];
  const parts = [...files, ".kvorum/cluster.json", ".kvorum/data"];
  execFileSync("tar", ["-czf", tarball, ...anonymous, "-C", site.sandbox.root, ...parts]);
}
