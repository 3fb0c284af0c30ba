/**
 * Upgrades: this commit must open everything that a frozen release has stored. A record can be misread long
 * after a clean start, so the tests read, update and delete every key.
 */
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, readdirSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import {
  CHECKOUT_LAUNCHER,
  type Contents,
  IS_NIGHTLY,
  type LocalCluster,
  contentsOf,
  eventually,
} from "@kvorum/testkit";
import type { Redis } from "ioredis";
import { expect, onTestFinished, test } from "vitest";
import { protocolLines } from "../../packages/core/src/fixtures/wire/fingerprint.fixture.ts";
import { PROTOCOL_MAX } from "../../packages/core/src/model/protocol.ts";
import { RELEASE } from "../../packages/server/src/process/release.ts";
import { clientAt, startCluster, startClusterWith } from "../fixtures/local-cluster.fixture.ts";
import {
  type Answers,
  HALF_FLUSHED,
  type Namespaces,
  POLICIES,
  SAVED,
  SCRIPT,
  contentsIn,
  fieldsOf,
  inEachNamespace,
  read,
  record,
  siblingsIn,
} from "./recording.fixture.ts";
import { type ReleasedProtocol, folderOf, releases } from "./releases.fixture.ts";

const LAYOUTS = [
  { name: "one-region", regions: 1 },
  { name: "three-regions", regions: 3 },
] as const;

/** Starts a recorded cluster, and returns it with its `answers.json`. */
async function open(tarball: string): Promise<{ site: LocalCluster; answers: unknown }> {
  // Occupy the recorded ports, so that all members start at new addresses. A port that is already in use has
  // the same effect.
  const settings = execFileSync("tar", ["-xzOf", tarball, ".kvorum/cluster.json"], { encoding: "utf8" });
  const claim = createServer().on("error", () => undefined);
  claim.listen((JSON.parse(settings) as { portBase: number }).portBase, "127.0.0.1");
  onTestFinished(() => void claim.close());
  const site = await startClusterWith({ tarball, options: ["--allow-flush"] });
  return { site, answers: JSON.parse(readFileSync(site.sandbox.path("answers.json"), "utf8")) as unknown };
}

/** Changes a key with a command that builds on its value. Returns its new entry in `Contents`. */
async function update(store: Redis, key: Buffer, entry: string): Promise<string> {
  const [, value = "", expiry = ""] = /^(.*)( until -?\d+)$/s.exec(entry) ?? [];
  const [, type, items = ""] = /^(hash|set|zset|list) (.*)$/s.exec(value) ?? [];
  if (type === "hash") {
    const fields = new Map(items.split(",").map((pair) => pair.split("=") as [string, string]));
    const [name = "visits", count = "0"] = [...fields].findLast(([, each]) => /^\d+$/.test(each)) ?? [];
    await store.hincrby(key, name, 1);
    const pairs = [...fields.set(name, String(Number(count) + 1))].map((pair) => pair.join("="));
    return `hash ${pairs.toSorted().join()}${expiry}`;
  }
  if (type === "zset") {
    const [member = "", score] = items.split(",").slice(-2);
    await store.zincrby(key, 1, member);
    return `${value.replace(/[^,]+$/, String(Number(score) + 1))}${expiry}`;
  }
  if (type !== undefined) {
    await (type === "set" ? store.sadd(key, "z") : store.rpush(key, "z"));
    return `${value},z${expiry}`;
  }
  const isNumber = /^[\d.]{1,9}$/.test(value);
  if (isNumber) await (value.includes(".") ? store.incrbyfloat(key, 1) : store.incr(key));
  else await store.append(key, "!");
  return `${isNumber ? Number(value) + 1 : `${value}!`}${expiry}`;
}

async function updateAndDeleteEveryKey(site: LocalCluster, member: number): Promise<void> {
  await inEachNamespace(site, member, async (store) => {
    const before = Object.entries(await contentsOf(store));
    const keys = before.map(([key]) => Buffer.from(key, "latin1"));
    const after: Contents = {};
    for (const [key, entry] of before) after[key] = await update(store, Buffer.from(key, "latin1"), entry);
    expect(await contentsOf(store)).toEqual(after);
    expect(await store.del(...keys)).toBe(keys.length);
    expect(await contentsOf(store)).toEqual({});
  });
  expect(site.died()).toEqual([]);
}

async function expectRestored(from: string, namespaces: Namespaces): Promise<LocalCluster> {
  const target = await startCluster("--members", "1", "--allow-flush");
  await target.run(`restore --at latest --keep-target-settings --from ${from}`);
  expect(await contentsIn(target, 1)).toEqual(namespaces);
  return target;
}

async function useSavedContexts(store: Redis, saved: Record<string, string> = {}): Promise<void> {
  const values = async (key: string): Promise<string[]> => (await read(store, key)).values;
  const put = (key: string, option: string) => store.call("KV.PUT", key, "2", option, saved[key] ?? "");
  await put("saved:put", "CONTEXT");
  await put("saved:counter", "CONTEXT");
  await put("saved:condition", "IFCONTEXT");
  await store.call("KV.DEL", "saved:delete", "CONTEXT", saved["saved:delete"] ?? "");
  // Depending on the policy, a stale context is refused, or deletes only what it has seen.
  await store.call("KV.DEL", "saved:stale", "CONTEXT", saved["saved:stale"] ?? "").catch((error: unknown) => {
    expect(String(error)).toContain("CONFLICT");
  });
  expect(await Promise.all(SAVED.slice(0, -1).map(values))).toEqual([["2"], [], ["2"], ["2"]]);
}

/** The feed was created before the keys `late:*` were written, and has not been read. */
async function readFeed(store: Redis, name: string, contents: Contents = {}): Promise<void> {
  const missing = new Set(Object.keys(contents).filter((key) => /^late:\w/.test(key)));
  expect(missing.size).toBeGreaterThan(10);
  let cursor: string[] = [];
  await eventually(async () => {
    const page = fieldsOf(await store.call("KV.FEED", "READ", name, "BLOCK", 200, ...cursor));
    cursor = ["CURSOR", String(page["cursor"])];
    for (const event of (page["events"] as unknown[]).map(fieldsOf))
      if ((event["versions"] as unknown[]).length > 0) missing.delete(String(event["key"]));
    expect(missing).toEqual(new Set());
  });
}

if (process.env["KVORUM_RECORD_RELEASE"] === "1") {
  test(`${RELEASE} is frozen`, async () => {
    mkdirSync(folderOf(RELEASE));
    const protocol: ReleasedProtocol = { protocol: PROTOCOL_MAX, lines: protocolLines() };
    writeFileSync(join(folderOf(RELEASE), "protocol.json"), `${JSON.stringify(protocol, null, 2)}\n`);
    for (const { name, regions } of LAYOUTS)
      await record(join(folderOf(RELEASE), `${name}.tar.gz`), regions, CHECKOUT_LAUNCHER);
    expect(readdirSync(folderOf(RELEASE))).toHaveLength(LAYOUTS.length + 1);
  });
  releases.push(RELEASE);
}

test.each(releases.flatMap((release) => LAYOUTS.map((layout) => ({ release, ...layout }))))(
  "everything that $release has stored in $name is usable",
  async ({ release, name, regions }) => {
    const { site, answers: recorded } = await open(join(folderOf(release), `${name}.tar.gz`));
    const answers = recorded as Answers;
    for (const member of [1, 2, 3]) {
      await eventually(async () => expect(await contentsIn(site, member)).toEqual(answers.stored));
      expect(site.logOf(member, 1_000)).not.toMatch(/"level":"(error|fatal)"|corrupt|unreadable/);
    }
    expect(await siblingsIn(site, 3)).toEqual(answers.siblings);
    await eventually(() => site.run("verify"));

    const ann = clientAt(site.port(3), { username: "ann", password: "secret", enableReadyCheck: false });
    expect(await ann.get("early:string")).toBe("text");
    await expect(ann.get("late:string")).rejects.toThrow("NOPERM");
    const admin = await site.retryingClient(1, HALF_FLUSHED);
    const sha = createHash("sha1").update(SCRIPT).digest("hex");
    expect(await (await site.retryingClient(2)).evalsha(sha, 1, "early:string")).toBe("text");
    const { flushes } = JSON.parse(String(await admin.call("KV.ADMIN", "STATUS"))) as { flushes: unknown[] };
    expect(flushes).toContainEqual(expect.objectContaining({ namespace: HALF_FLUSHED, state: "stopped" }));
    await admin.flushdb();
    expect(await contentsOf(admin)).toEqual({});

    await inEachNamespace(site, 1, async (store, namespace) => {
      await readFeed(store, namespace, answers.stored[namespace]);
      await useSavedContexts(store, answers.contexts[namespace]);
    });
    await updateAndDeleteEveryKey(site, regions);

    // The second archive and the exports need no cluster of their own.
    const path = (file: string): string => site.sandbox.path(file);
    const target = await expectRestored(path("plain"), answers.archived);
    const loads = [
      [
        `restore --at latest --keep-target-settings --from ${path("encrypted")} --identity ${path("backup.key")}`,
      ],
      Object.keys(POLICIES).map((each) => `import ${path(`${each}.ndjson`)} --namespace ${each}`),
    ];
    for (const commands of loads) {
      expect(await siblingsIn(target, 1)).toEqual(answers.siblings);
      await inEachNamespace(target, 1, (store) => store.flushdb());
      for (const command of commands) await target.run(command);
      expect(await contentsIn(target, 1)).toEqual(answers.archived);
    }
    expect(await siblingsIn(target, 1)).toEqual(answers.siblings);
  },
);

const firstFixtures = releases.map((release) => join(folderOf(release), "disk.tar.gz")).filter(existsSync);

test.each(IS_NIGHTLY ? firstFixtures : [])("the smaller cluster in %s is usable", async (tarball) => {
  const { site, answers } = await open(tarball);
  const { namespaces } = answers as { namespaces: Namespaces };
  expect(await contentsIn(site, 3)).toEqual(namespaces);
  await eventually(() => site.run("verify"));
  await updateAndDeleteEveryKey(site, 2);
  await expectRestored(site.sandbox.path("archive"), namespaces);
});
