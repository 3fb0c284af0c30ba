// Uses libraries for sessions, counters, limits and locks in every database and every running region; see
// `../any-region.fixture.ts`. Arguments: the URL of a running member, a name for this outage, and the failed
// region. Without a failed region, the script only takes a lock in each region, which must still be held
// during the outage. Prints the regions and databases that it has used.
import { deepStrictEqual as same, rejects } from "node:assert";
import { setTimeout as sleep } from "node:timers/promises";
import { RedisStore as SessionStore } from "connect-redis";
import { Redis } from "ioredis";
import { RedisStore as LimitStore } from "rate-limit-redis";
import { RateLimiterRedis, RateLimiterRes } from "rate-limiter-flexible";
import { createClient } from "redis";
import { Mutex } from "redis-semaphore";
import Redlock from "redlock";

const [seed, outage, failed] = process.argv.slice(2);
const HOUR_MS = 3_600_000;
/**
 * The longest timeout, so that a busy machine fails no request. One that waits for the failed region still
 * fails.
 */
const PATIENCE = ["KV.DEFAULTS", "TIMEOUT", "60000"];

const urlOf = ({ resp }, database = 0) => `${seed.replace(/[^/@]+$/, resp)}/${database}`;

/** Repeats a `KV.ADMIN` report until it is accepted. A member may still be starting or recovering. */
async function report(url, verb, accepts = () => true) {
  for (; ; await sleep(1_000)) {
    const client = new Redis(url, { retryStrategy: null }).on("error", () => undefined);
    const answer = await client.call("KV.ADMIN", verb).then(JSON.parse, () => null);
    client.disconnect();
    if (answer !== null && accepts(answer)) return answer;
  }
}

async function useLibraries(client, url, key) {
  const options = { url, socket: { connectTimeout: HOUR_MS }, commandOptions: { timeout: HOUR_MS } };
  const sessionClient = await createClient(options).connect();
  await sessionClient.sendCommand(PATIENCE);
  const sessions = new SessionStore({ client: sessionClient });
  const session = { user: "ann", cookie: { expires: new Date(Date.now() + HOUR_MS) } };
  await sessions.set(key, session);
  await sessions.touch(key, session);
  same((await sessions.get(key)).user, "ann");
  await sessions.destroy(key);
  same(await sessions.get(key), null);

  same([await client.incr(`count:${key}`), await client.incrby(`count:${key}`, 2)], [1, 3]);
  same(await client.hincrby(`cart:${key}`, "apples", 2), 2);

  const limiter = new RateLimiterRedis({ storeClient: client, points: 1, duration: HOUR_MS / 1000 });
  await limiter.consume(key);
  await rejects(limiter.consume(key), RateLimiterRes);
  const limits = new LimitStore({ sendCommand: (...words) => client.call(...words) });
  await limits.init({ windowMs: HOUR_MS });
  for (const hits of [1, 2]) same((await limits.increment(key)).totalHits, hits);

  const redlock = new Redlock([client], { retryCount: 0 });
  const lock = await redlock.lock(`lock:${key}`, HOUR_MS);
  await rejects(redlock.lock(`lock:${key}`, HOUR_MS), Redlock.LockError);
  await lock.unlock();
}

const tryLock = (client, key) =>
  new Mutex(client, key, {
    lockTimeout: HOUR_MS,
    acquireTimeout: HOUR_MS,
    acquireAttemptsLimit: 1,
  }).tryAcquire();

const active = (members) => members.filter(({ state }) => state === "active");
const members = active(await report(seed, "MEMBERS"));
// A request that is sent before the failure is detected may have an unknown outcome.
for (const member of members.filter(({ region }) => region !== failed))
  await report(urlOf(member), "MEMBERS", (seen) =>
    active(seen).every(({ region, reachable }) => reachable === (region !== failed)),
  );

const regions = [...new Set(members.map(({ region }) => region))]
  .filter((name) => name !== "witness")
  .toSorted();
const used = [];
for (const { database, policy } of await report(seed, "NAMESPACES"))
  for (const region of regions.filter((name) => name !== failed)) {
    const url = urlOf(
      members.find((member) => member.region === region),
      database ?? 0,
    );
    const client = new Redis(url, { connectTimeout: HOUR_MS });
    await client.call(...PATIENCE);
    if (failed === undefined) same(await tryLock(client, `${outage}:${region}`), true);
    else {
      await useLibraries(client, url, `${outage}:${region}`);
      for (const holder of policy === "merge" ? [region] : regions)
        same(await tryLock(client, `${outage}:${holder}`), false);
    }
    used.push(`${region}/${database ?? 0}`);
  }
console.log(used.join(" "));
process.exit(0);
