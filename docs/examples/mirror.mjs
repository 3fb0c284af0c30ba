// Keeps a Redis server equal to kvorum's default namespace, by a feed (../backup.md). It may be killed at any time, and so may members.
//
//     npm install ioredis
//     node mirror.mjs redis://copy:6379 redis://apple:7401 redis://pear:7401 redis://quince:7401
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";

const FEED = "mirror";
const [copyUrl, ...members] = process.argv.slice(2);
const copy = new Redis(copyUrl);

/** RESP 2 has a map as an array of names and values. */
const fieldsOf = (flat) =>
  Object.fromEntries(flat.flatMap((name, at) => (at % 2 ? [] : [[name, flat[at + 1]]])));

/** A collection comes as its items, each after its length in four bytes. */
function itemsOf(value) {
  const items = [];
  for (let at = 0; at < value.length;) items.push(value.subarray(at + 4, (at += 4 + value.readUInt32BE(at))));
  return items;
}

/** The command that creates a collection. A sorted set has each member before its score, and ZADD wants them the other way round. */
function creation(type, key, items) {
  const name = { hash: "HSET", set: "SADD", zset: "ZADD", list: "RPUSH" }[type];
  return [name, key, ...(type === "zset" ? items.toReversed() : items)];
}

async function follow(store) {
  // A read without a cursor continues after the last ACK.
  for (let from = []; ;) {
    const page = fieldsOf(await store.callBuffer("KV.FEED", "READ", FEED, ...from, "BLOCK", 1000));
    const writes = copy.multi();
    for (const { key, versions } of page.events.map(fieldsOf)) {
      const [newest] = versions.map(fieldsOf);
      writes.del(key);
      if (newest === undefined) continue;
      if (newest.type === undefined) writes.set(key, newest.value);
      else writes.call(...creation(String(newest.type), key, itemsOf(newest.value)));
      if (newest.expires_ms) writes.pexpireat(key, newest.expires_ms);
    }
    for (const [error] of await writes.exec()) if (error) throw error;
    // Acknowledge only what the copy has: after a crash before this line, the same keys come again.
    await store.call("KV.FEED", "ACK", FEED, page.cursor);
    from = ["CURSOR", page.cursor];
  }
}

/** The first start, and the way out of a gap: a snapshot has no deletes, so the copy must be empty. */
async function beginAnew(store) {
  await store.call("KV.FEED", "DROP", FEED);
  await copy.flushdb();
  await store.call("KV.FEED", "CREATE", FEED, "SNAPSHOT");
}

for (let turn = 0; ; turn++) {
  const options = { protocol: 2, retryStrategy: null, commandTimeout: 10_000 };
  const store = new Redis(members[turn % members.length], options).on("error", () => {});
  await follow(store)
    .catch((error) =>
      /^GAP|there is no feed/.test(error.message) ? beginAnew(store) : Promise.reject(error),
    )
    .catch((error) => console.error(error.message));
  store.disconnect();
  await sleep(200);
}
