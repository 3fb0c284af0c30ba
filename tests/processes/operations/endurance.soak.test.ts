/**
 * Looks for leaks: runs three secure regions with a backup under a steady load, and checks that memory, file
 * descriptors and disk usage level off. A member joins and is removed, and member 3 restarts regularly.
 * Member 1, which is measured, never does. The results are written to `REPORT` as Markdown.
 */
import { execFileSync } from "node:child_process";
import { randomBytes, randomInt, randomUUID } from "node:crypto";
import { appendFileSync, readFileSync, readdirSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { DEFAULT_LIMITS } from "@kvorum/core";
import { eventually, type DevJson, type LocalCluster } from "@kvorum/testkit";
import type { Redis } from "ioredis";
import { expect, test } from "vitest";
import { startCluster } from "../../fixtures/local-cluster.fixture.ts";

const MINUTES = Number(process.env["KVORUM_SOAK_MINUTES"] ?? 120);
const REPORT = join(tmpdir(), "kvorum-endurance.md");
const RESTART_EVERY_MS = 180_000;
/**
 * Caches, the journal and the tombstones need this long to reach their steady sizes, so a shorter run is not
 * judged for growth.
 */
const JUDGED_FROM_MINUTES = 120;
/**
 * The peak of the last quarter may exceed that of the quarter before by these factors. All but resident
 * memory rise and fall in cycles.
 */
const GROWTH_MAX = { memory: 1.02, heap: 1.1, descriptors: 1.1, disk: 1.1 };
/** The load comes in a burst every second, which costs less CPU time than evenly spaced requests. */
const VIEWS_PER_BURST = 2;
const GUESTS_PER_BURST = 40;
/**
 * A cache that is still filling looks like a leak. Conditional writes of long keys fill the cache of Paxos
 * state within half an hour, where the rest of the load would take hours.
 */
const NONCES_PER_BURST = 25;
const NONCE_LENGTH = 600;
/** An upper bound for the space that the metadata cache sets aside for each of its entries. */
const METADATA_ENTRY_BYTES = 128;
const MISSING_KEY_LENGTH = 4_000;
/** After the load, all keys but one expire. Their tombstones must then be purged too. */
const EMPTY_DATA_BYTES = 1_024;
/**
 * The engine keeps the Merkle trees, which take 5 MB, and the log of their changes, which is emptied when it
 * reaches 32 MiB.
 */
const EMPTY_ENGINE_MB = 40;
const RECLAIM_MINUTES_MAX = 30;
const UNLOCK = 'if redis.call("GET", KEYS[1]) == ARGV[1] then return redis.call("DEL", KEYS[1]) end return 0';

const TITLES = {
  memory: "Resident memory in MB",
  heap: "Lowest use of the JavaScript heap and buffers in MB",
  descriptors: "Open file descriptors",
  disk: "Data directory in MB",
};
const RESOURCES = ["memory", "heap", "descriptors", "disk"] as const;
type Sample = Record<(typeof RESOURCES)[number], number>;

/** An application server's connections to the two databases, which are named after their policies. */
type Application = Readonly<Record<"merge" | "strong", Redis>>;

async function applicationAt(site: LocalCluster, member: number): Promise<Application> {
  const [merge, strong] = await Promise.all([site.retryingClient(member), site.retryingClient(member)]);
  await strong.select(1);
  return { merge, strong };
}

/**
 * Sends the requests of one page view, and returns their number. Sessions and rate limits always get new
 * keys, which only expiry removes.
 */
async function viewPage({ merge, strong }: Application): Promise<number> {
  const id = randomUUID();
  const lock = `lock:${randomInt(100)}`;
  const limit = `limit:${randomInt(100)}:${Math.floor(Date.now() / 10_000)}`;
  const requests = [
    () => merge.set(`session:${id}`, randomBytes(4_000), "EX", 60),
    () => merge.get(`session:${id}`),
    () => merge.multi().incr(limit).expire(limit, 20).exec(),
    () => strong.set(lock, id, "PX", 5_000, "NX"),
    () => strong.eval(UNLOCK, 1, lock, id),
    () => merge.incr("views"),
  ];
  for (const request of requests) await request();
  return requests.length;
}

/**
 * Fills a member's cache of record metadata, which the load alone would take most of the run to do. The cache
 * also remembers that a key is missing, so reads are enough, and nothing is stored.
 */
async function fillMetadataCache(client: Redis): Promise<void> {
  const readMissingKey = () => client.get(`missing:${randomUUID()}`.padEnd(MISSING_KEY_LENGTH, "."));
  const cacheBytes = DEFAULT_LIMITS.contextCacheEntriesMax * METADATA_ENTRY_BYTES;
  for (let bytes = 0; bytes < cacheBytes; bytes += 100 * MISSING_KEY_LENGTH)
    await Promise.all(Array.from({ length: 100 }, readMissingKey));
}

function measuredMember(site: LocalCluster): { pid: number; data: string } {
  const { members } = JSON.parse(readFileSync(site.sandbox.path(".kvorum", "dev.json"), "utf8")) as DevJson;
  return { pid: members[0]?.pid ?? 0, data: members[0]?.data ?? "" };
}

function megabytesIn(folder: string): number {
  // A compaction may remove a file while `du` runs, which makes it fail although its total is good.
  const usage = execFileSync("sh", ["-c", 'du -sm --apparent-size "$0" || true', folder], {
    encoding: "utf8",
  });
  return Number.parseInt(usage, 10);
}

function sampleOf(site: LocalCluster, heapBytes: readonly number[]): Sample {
  const { pid, data } = measuredMember(site);
  const [, memoryKb] = /VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8")) ?? [];
  return {
    memory: Number(memoryKb) / 1_024,
    heap: Math.min(...heapBytes) / 2 ** 20,
    descriptors: readdirSync(`/proc/${pid}/fd`).length,
    disk: megabytesIn(data),
  };
}

/** The peak of a resource in each quarter of the run, or 0 for a quarter that has not begun. */
function peaksOf(samples: readonly Sample[], name: keyof Sample): number[] {
  const quarter = Math.floor(MINUTES / 4);
  return [3, 2, 1, 0].map((later) => {
    const end = MINUTES - later * quarter;
    return Math.max(0, ...samples.slice(end - quarter, end).map((sample) => sample[name]));
  });
}

function reportOf(samples: readonly Sample[]): string {
  const lines = RESOURCES.map(
    (name) => `- ${TITLES[name]}, peak of each quarter: ${peaksOf(samples, name).map(Math.round).join(", ")}`,
  );
  return lines.join("\n");
}

/** Both changes happen early, so that the quarters that are compared have the same members. */
async function joinAndRemove(site: LocalCluster): Promise<void> {
  for (const command of ["dev add region-1", "member remove member-10 --yes"]) {
    await sleep((MINUTES * 60_000) / 12);
    await site.run(command);
    await site.run("moves --wait");
  }
}

/**
 * Reports the sizes of the records and of the engine every minute. Returns whether both are minimal before
 * the time is up.
 */
async function isSpaceReclaimed(site: LocalCluster): Promise<boolean> {
  for (let minute = 1; minute <= RECLAIM_MINUTES_MAX; minute++) {
    await sleep(60_000);
    const sizes = [...(await site.run("status --json")).matchAll(/"dataBytes": (\d+)/g)];
    const dataBytes = Math.max(...sizes.map(([, bytes]) => Number(bytes)));
    const engineMb = megabytesIn(join(measuredMember(site).data, "engine"));
    appendFileSync(
      REPORT,
      `\nMinute ${minute} after the load: ${dataBytes} bytes of records, and an engine of ${engineMb} MB`,
    );
    if (sizes.length > 0 && dataBytes <= EMPTY_DATA_BYTES && engineMb <= EMPTY_ENGINE_MB) return true;
  }
  return false;
}

const timeout = (MINUTES + RECLAIM_MINUTES_MAX + 15) * 60_000;

test("a member's resources level off under a steady load", { timeout }, async () => {
  const site = await startCluster(
    "--secure",
    "--regions",
    "3",
    "--wan-latency-ms",
    "20",
    "--namespace",
    "default:merge",
  );
  await site.run("namespace create locks --policy strong --database 1");
  await site.run("backup key backup.key");
  site.begin("backup run --to archive --identity backup.key --workers 2");
  const applications = await Promise.all([1, 4, 7].map((member) => applicationAt(site, member)));
  const measured = await site.retryingClient(1);
  await fillMetadataCache(measured);
  const stop = new AbortController();
  const failures: string[] = [];
  const heapBytes: number[] = [];
  let views = 0;
  let requests = 0;
  let restarts = 0;
  const fail = (error: unknown) => failures.push(`${new Date().toISOString()} ${String(error)}`);
  const repeat = async (pauseMs: number, work: () => Promise<unknown>): Promise<void> => {
    while (await sleep(pauseMs, true, { signal: stop.signal }).catch(() => false)) await work().catch(fail);
  };
  const view = async (application: Application): Promise<void> => {
    const sent = await viewPage(application);
    requests += sent;
    views++;
  };
  const inBurst = async (count: number, request: () => Promise<unknown>): Promise<void> => {
    await Promise.all(Array.from({ length: count }, request));
    requests += count;
  };
  const viewOnNewConnection = async (): Promise<void> => {
    const application = await applicationAt(site, 1);
    await view(application).finally(() =>
      Object.values(application).forEach((client) => client.disconnect()),
    );
  };
  const addGuest = (): Promise<unknown> => measured.set(`guest:${randomUUID()}`, randomBytes(400), "EX", 60);
  const addNonce = (): Promise<unknown> =>
    measured.set(`nonce:${randomUUID()}`.padEnd(NONCE_LENGTH, "."), "used", "EX", 60, "NX");
  const loops = [
    joinAndRemove(site).catch(fail),
    repeat(1_000, () =>
      Promise.all([
        ...applications.flatMap((each) => Array.from({ length: VIEWS_PER_BURST }, () => view(each))),
        viewOnNewConnection(),
      ]),
    ),
    repeat(1_000, () => inBurst(GUESTS_PER_BURST, addGuest)),
    repeat(1_000, () => inBurst(NONCES_PER_BURST, addNonce)),
    repeat(2_000, async () =>
      heapBytes.push(Number(/used_memory:(\d+)/.exec(await measured.info("memory"))?.[1])),
    ),
    repeat(RESTART_EVERY_MS, async () => {
      await site.run(`dev ${randomInt(2) === 0 ? "stop" : "kill"} 3`);
      await site.run("dev start 3");
      restarts++;
    }),
  ];
  const samples: Sample[] = [];
  while (samples.length < MINUTES) {
    await sleep(60_000);
    samples.push(sampleOf(site, heapBytes.splice(0)));
    const counts = `${samples.length} minutes, ${requests} requests, ${restarts} restarts, ${failures.length} failures`;
    writeFileSync(REPORT, [counts, ...failures, reportOf(samples), ""].join("\n"));
  }
  stop.abort();
  await Promise.all(loops);

  expect.soft(failures).toEqual([]);
  for (const { merge } of applications)
    await eventually(async () => expect(await merge.get("views")).toBe(String(views)));
  await site.backedUp(1);
  expect.soft(await isSpaceReclaimed(site), "the space of expired keys has returned").toBe(true);
  if (MINUTES < JUDGED_FROM_MINUTES) return;
  for (const name of RESOURCES) {
    const [earlier = 0, last] = peaksOf(samples, name).slice(-2);
    expect.soft(last, TITLES[name]).toBeLessThanOrEqual(GROWTH_MAX[name] * earlier);
  }
});
