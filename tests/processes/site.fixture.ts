/** A local cluster for one test of backups or transfers, and a load of writes, deletes and expiries. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { slotOf } from "@kvorum/core";
import {
  DEV_OPTIONS_OF_SET,
  IS_NIGHTLY,
  claimPorts,
  eventually,
  launcherOfSet,
  pause,
  TestClock,
  until,
} from "@kvorum/testkit";
import { Redis } from "ioredis";
import { onTestFinished } from "vitest";
import { DevDirectory } from "../../packages/cli/src/dev/dev-directory.ts";
import {
  type Ended,
  type Running,
  CliSandbox,
} from "../../packages/cli/src/fixtures/kvorum-process.fixture.ts";

/** Keys with their values and expiration times, all as Latin-1 text. */
export type Contents = Record<string, string>;

/** The command that runs a backup, and what it says when it has caught up. */
export const RUN = "backup run --to archive --every 1s";
export const COMPLETE = "the backup is complete";

/** A backup has an object for every 64 slots, even without keys. So some tests of the gate restore only a sixteenth of the slots. */
export const LAST_SLOT = IS_NIGHTLY ? 16_383 : 1_023;
export const FEW_SLOTS = `--slots 0-${LAST_SLOT}`;

/** A key that begins with `name`, and lies in `FEW_SLOTS`. */
export function inFewSlots(name: string): string {
  for (let at = 0; ; at++) if (slotOf(Buffer.from(`${name}.${at}`)) <= LAST_SLOT) return `${name}.${at}`;
}

/** Far more than the error of a restore's instant. */
const QUIET_MS = 1_000;

let current: TestClock | null = null;

/** All sites of one test share a clock, so that an instant in the archive of one means the same to the others. */
function clockOfTest(): TestClock {
  if (current !== null) return current;
  const clock = new TestClock();
  onTestFinished(() => {
    clock.dispose();
    current = null;
  });
  return (current = clock);
}

export class Site {
  readonly sandbox: CliSandbox;
  readonly base: number;
  readonly #isSecure: boolean;

  /** `words` are options of `kvorum dev`. */
  static start(...words: string[]): Promise<Site> {
    return Site.startFrom(null, ...DEV_OPTIONS_OF_SET, ...words);
  }

  /** As `start`, but first unpacks `tarball` into the working directory. */
  static async startFrom(tarball: string | null, ...words: string[]): Promise<Site> {
    const [launcher, ports] = [await launcherOfSet(), await claimPorts()];
    const site = new Site(new CliSandbox(launcher, clockOfTest()), ports.base, words.includes("--secure"));
    onTestFinished(() => {
      site.sandbox.dispose();
      ports.release();
    });
    if (tarball !== null) execFileSync("tar", ["-xzf", tarball, "-C", site.sandbox.root]);
    await site.sandbox.dev("--port-base", String(ports.base), ...words);
    return site;
  }

  private constructor(sandbox: CliSandbox, base: number, isSecure: boolean) {
    [this.sandbox, this.base, this.#isSecure] = [sandbox, base, isSecure];
  }

  /** Runs a command whose words contain no spaces, expects it to succeed, and returns its output. */
  async run(line: string): Promise<string> {
    const { code, out, err } = await this.sandbox.run(...line.split(" "));
    assert.equal(code, 0, `${line}\n${out}${err}`);
    return out;
  }

  begin(line: string): Running {
    return this.sandbox.begin(line.split(" "));
  }

  async client(member: number, namespace = "default"): Promise<Redis> {
    const { caFile, passwordFile } = new DevDirectory(this.sandbox.path(".kvorum"));
    const access = this.#isSecure
      ? { tls: { ca: readFileSync(caFile) }, password: readFileSync(passwordFile, "utf8").trim() }
      : {};
    const client = clientAt(this.base + member, access);
    await client.call("KV.USE", namespace);
    return client;
  }

  /** Writes the keys `old:0`, `old:1` and so on. */
  async fill(member: number, count: number): Promise<void> {
    const client = await this.client(member);
    await client.call("KV.DEFAULTS", "TIMEOUT", "60000");
    await Promise.all(Array.from({ length: count }, (_, at) => client.set(`old:${at}`, `value ${at}`)));
  }

  async contents(member: number, namespace?: string): Promise<Contents> {
    return contentsOf(await this.client(member, namespace));
  }

  /** Waits until a member reports that its backup can restore the present. */
  async backedUp(member: number): Promise<void> {
    const [client, nowMs] = [await this.client(member), this.sandbox.clock.nowMs()];
    await until("the backup is complete", async () => {
      await pause(200);
      const { backups } = JSON.parse(String(await client.call("KV.ADMIN", "STATUS"))) as {
        backups: { completeMs: number }[];
      };
      return backups.length > 0 && backups.every(({ completeMs }) => completeMs > nowMs);
    });
  }
}

/** What a command printed as its error, which must have ended it with the exit code `wanted`. */
export function errorOutputOf({ code, err }: Ended, wanted: number): string {
  assert.equal(code, wanted, err);
  return err;
}

export function clientAt(port: number, options: object = {}): Redis {
  const client = new Redis(port, "127.0.0.1", options).on("error", () => {});
  onTestFinished(() => client.disconnect());
  return client;
}

/** Reads all keys with commands that Redis has too, so that the code under test has no part in the comparison. */
export async function contentsOf(client: Redis): Promise<Contents> {
  const entryOf = async (key: Buffer): Promise<[string, string][]> => {
    const [value, expiryMs] = await Promise.all([valueText(client, key), client.pexpiretime(key)]);
    return value === null ? [] : [[key.toString("latin1"), `${value} until ${expiryMs}`]];
  };
  // Page by page: on a busy machine, KEYS and a burst of reads exceed their time limits.
  const keys: Buffer[] = [];
  for await (const page of client.scanBufferStream({ count: 200 }) as AsyncIterable<Buffer[]>)
    keys.push(...page);
  // A scan is in the order of slots. A client that reads in that order is treated as a cluster client, and gets MOVED.
  keys.sort((one, other) => one.compare(other));
  const entries: [string, string][] = [];
  for (let at = 0; at < keys.length; at += 200)
    entries.push(...(await Promise.all(keys.slice(at, at + 200).map(entryOf))).flat());
  return Object.fromEntries(entries);
}

/** A string as it is, and a collection as its type and its sorted entries. Null if the key has gone. */
async function valueText(client: Redis, key: Buffer): Promise<string | null> {
  const type = await client.type(key);
  if (type === "list")
    return `list ${(await client.lrangeBuffer(key, 0, -1)).map((each) => each.toString("latin1")).join()}`;
  if (type === "zset") {
    // Redis before 7.2 prints scores with more digits.
    const items = ((await client.call("ZRANGE", key, 0, -1, "WITHSCORES")) as unknown[]).flat().map(String);
    return `zset ${items.map((item, at) => (at % 2 === 0 ? item : Number(item.replace("inf", "Infinity")))).join()}`;
  }
  if (type !== "hash" && type !== "set") return (await client.getBuffer(key))?.toString("latin1") ?? null;
  const entries =
    type === "set"
      ? (await client.smembersBuffer(key)).map((member) => member.toString("latin1"))
      : Object.entries(await client.hgetallBuffer(key)).map(
          ([field, value]) => `${field}=${value.toString("latin1")}`,
        );
  return entries.length === 0 ? null : `${type} ${entries.toSorted().join()}`;
}

/** Returns a timestamp with no writes near it, formatted for the command line. */
export async function quietInstant(): Promise<string> {
  await pause(QUIET_MS);
  const instant = new Date(clockOfTest().nowMs()).toISOString();
  await pause(QUIET_MS);
  return instant;
}

type Store = Pick<Redis, "set" | "del" | "incr" | "pexpireat" | "hset" | "sadd" | "zadd" | "rpush" | "ltrim">;

/** Writes values of all types, deletes, counts and sets expiries until `work` has ended. Each command is repeated until it succeeds. */
export async function underLoad(store: Store, work: () => Promise<unknown>): Promise<void> {
  const state = { isOver: false, steps: 0 };
  const step = (writer: number): Promise<unknown> => {
    const [key, kind] = [
      `key:${writer}:${Math.floor(Math.random() * (IS_NIGHTLY ? 500 : 100))}`,
      state.steps++ % 10,
    ];
    const laterMs = Date.now() + 86_400_000;
    if (kind === 0) return store.del(key);
    if (kind === 1) return store.pexpireat(key, laterMs);
    if (kind === 2) return store.incr(`count:${writer}`);
    if (kind === 3) return store.set(key, `brief ${laterMs}`, "PX", 100);
    if (kind === 6) return store.zadd(`zset:${writer}`, Math.random(), key);
    if (kind === 7)
      return store.rpush(`list:${writer}`, key).then(() => store.ltrim(`list:${writer}`, -50, -1));
    if (kind === 8) return store.hset(`hash:${writer}`, key, laterMs);
    if (kind === 9) return store.sadd(`set:${writer}`, key);
    return kind === 4
      ? store.set(key, `lasting ${laterMs}`, "PXAT", laterMs)
      : store.set(key, `plain ${laterMs}`);
  };
  const writers = [0, 1, 2, 3].map(async (writer) => {
    for (; !state.isOver || state.steps < 400; await pause(IS_NIGHTLY ? 10 : 50))
      await eventually(() => step(writer));
  });
  try {
    await work();
  } finally {
    state.isOver = true;
    await Promise.all(writers);
  }
}
