// Updates a shopping cart on both sides of a network partition (see docs/reference/client.md). Added items
// are never lost, and removed items never reappear. Run this script while `npm start` is running, with the
// policy `siblings` or `merge`, and with one region or several:
//
//     node docs/examples/cart.mjs [port-base [folder]]     # as in kvorum dev; by default 7400 and .kvorum
import { execFileSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { KvorumError, connect, json } from "@kvorum/client";

/**
 * An observed-remove set. Each addition has a unique ID, and a removal records the IDs that it observed. A
 * plain union of items would resurrect removed items. Removed IDs are kept until the cart expires.
 * @typedef {{ added: Record<string, string>, removed: string[] }} Cart
 * @typedef {import("@kvorum/client").Store<Cart>} Carts
 */

const KEY = `cart:${randomUUID()}`;
const WEEK_MS = 7 * 24 * 3600 * 1000;
const [portBase = "7400", folder = ".kvorum"] = process.argv.slice(2);

/** @param {readonly Cart[]} carts @returns {Cart} */
function merge(carts) {
  const removed = new Set(carts.flatMap((cart) => cart.removed));
  const added = carts.flatMap((cart) => Object.entries(cart.added)).filter(([id]) => !removed.has(id));
  return { added: Object.fromEntries(added), removed: [...removed] };
}

/**
 * Merges a change into the stored cart. Merging is idempotent, so it is safe to retry after an unknown
 * outcome.
 * @param {Carts} carts @param {(cart: Cart) => Cart} change
 */
async function apply(carts, change) {
  for (let attempt = 1; ; attempt++) {
    try {
      // Require only one replica, so that under `siblings` the cart remains available on an isolated member.
      return await carts.updateMerging(KEY, (cart = merge([])) => merge([cart, change(cart)]), {
        resolve: merge,
        r: "one",
        w: "one",
        ttlMs: WEEK_MS,
        timeoutMs: 10_000,
      });
    } catch (error) {
      if (!(error instanceof KvorumError && error.outcome === "unknown") || attempt === 5) throw error;
    }
  }
}

/** @param {Carts} carts @param {string} item */
function add(carts, item) {
  const id = randomUUID();
  return apply(carts, () => ({ added: { [id]: item }, removed: [] }));
}

/** @param {Carts} carts @param {string} item */
function remove(carts, item) {
  return apply(carts, ({ added }) => ({
    added: {},
    removed: Object.keys(added).filter((id) => added[id] === item),
  }));
}

/** @param {string} label @param {Carts} carts @param {"one" | "quorum" | "all" | "each_quorum"} r */
async function show(label, carts, r) {
  const { value } = await carts.get(KEY, { resolve: merge, r, repair: "before" });
  console.log(`${label}: ${[...new Set(Object.values(value?.added ?? {}))].sort().join(", ")}`);
}

/** Simulates a device that can reach only one member. @param {number} member @returns {Promise<Carts>} */
async function device(member) {
  const seeds = [`127.0.0.1:${Number(portBase) + member}`];
  return (await connect({ seeds, discover: false, timeoutMs: 60_000 })).as(json());
}

/** @param {string[]} words */
const kvorum = (...words) =>
  execFileSync("npx", ["--no", "--", "kvorum", ...words, "--dir", folder], { encoding: "utf8" });

// The laptop uses the first member, and the phone the last.
/** @type {{ id: number, region: string }[]} */
const members = JSON.parse(kvorum("members", "--json"));
const last = members.reduce((a, b) => (a.id > b.id ? a : b));
const hasRegions = members.some(({ region }) => region !== last.region);
const everywhere = hasRegions ? "each_quorum" : "all";
const [laptop, phone] = [await device(1), await device(last.id)];
await add(laptop, "apples");
await add(laptop, "bread");
await show("before", phone, everywhere);

let mustRepeat = false;
try {
  // Cut off the phone's region, or its member if there is only one region.
  const links = members.filter(({ id }) => id !== last.id).map(({ id }) => `${id}:${last.id}`);
  for (const link of hasRegions ? [last.region] : links) kvorum("dev", "partition", link);
  await remove(laptop, "apples");
  await add(laptop, "cheese");
  // A read of one replica could miss the last write, which has waited for only one replica.
  await show("laptop", laptop, "quorum");
  try {
    await add(phone, "dates");
    await show("phone", phone, "one");
  } catch (error) {
    // Under `merge`, a write needs a majority of the replicas in a region, which a single isolated member
    // lacks.
    if (!(error instanceof KvorumError)) throw error;
    console.log("phone: must wait for the network");
    mustRepeat = true;
  }
} finally {
  kvorum("dev", "heal");
}
if (mustRepeat) await add(phone, "dates");

console.log(`stored: ${(await laptop.get(KEY, { r: everywhere })).kind}`);
await show("after", phone, everywhere);
await Promise.all([laptop.close(), phone.close()]);
