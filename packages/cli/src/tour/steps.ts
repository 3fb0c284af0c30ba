/** The steps of the tour (docs/start/tour.md). Each begins in the state that the previous one left. */
import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import { SLOTS, slotOf } from "@kvorum/core/for-clients";
import { bytesText } from "@kvorum/server/findings/units";
import type { Reply } from "../client/connection.ts";
import { ReplyMap } from "../client/reply-map.ts";
import { type Explanation, explanationText } from "../output/explanation.ts";
import { isMoved } from "../output/moves.ts";
import type { RingRow } from "../output/ring-picture.ts";
import { EXIT } from "../shell/failure.ts";
import { FalseClaim, type Stage } from "./stage.ts";
import type { ClusterShape } from "./temporary-cluster.ts";

interface Step {
  readonly title: string;
  run(stage: Stage): Promise<void>;
}

/** The steps that share a cluster. */
interface Part {
  readonly shape: ClusterShape;
  readonly description: string;
  /** See `StageDeps.observer`. */
  readonly observer: number;
  readonly steps: readonly Step[];
}

/** The replicas of the tour's keys, in order. The fourth member is their fallback, and watches them. */
const REPLICAS = [1, 2, 3];
const FALLBACK = 4;
const MEMBERS = [...REPLICAS, FALLBACK];
const NEWCOMER = 5;
/** The client that runs during the join leaves most of a small machine to the members. */
const CLIENT_PAUSE_MS = 100;

export const PARTS: readonly Part[] = [
  {
    shape: { regions: 1, members: MEMBERS.length },
    description:
      "The tour starts four members (servers) with N = 3 replicas of each key, and writes 1,000 keys.",
    observer: FALLBACK,
    steps: [
      { title: "Consistent hashing", run: consistentHashing },
      { title: "Tunable quorums", run: quorums },
      { title: "Sloppy quorum and hinted handoff", run: hintedHandoff },
      { title: "Version vectors and siblings", run: siblings },
      { title: "Read repair", run: readRepair },
      { title: "Anti-entropy with Merkle trees", run: antiEntropy },
      { title: "Conditional writes", run: conditionalWrites },
      { title: "Adding a member", run: join },
    ],
  },
  {
    shape: { regions: 3, members: 1 },
    description:
      "The tour starts a new cluster with three regions. To keep it small, each has one member: member-1 is region-1, and so on. One database with the default policy holds a shopping cart and a lock.",
    observer: 2,
    steps: [{ title: "A region is cut off", run: regions }],
  },
];

const RECEIPT = { fields: ["coordinator", "w", "replicas", "fallbacks"] };
const VALUES = { fields: ["versions", "value"] };
const WITH_CONTEXT = { fields: [...VALUES.fields, "context"] };

async function consistentHashing(stage: Stage): Promise<void> {
  await awaitLinks(stage, MEMBERS);
  await stage.sendAll(
    1,
    numbered("user", 1_000).map((key) => `KV.PUT ${key} ann W all FALLBACKS deny`),
  );
  await stage.kvorum("ring");
  const ring = await ringOf(stage);
  const share = (ring.partitions * REPLICAS.length) / MEMBERS.length;
  await stage.check(
    `Keys hash to a ring of ${SLOTS.toLocaleString("en")} slots, which is cut into ${ring.partitions} equal partitions. These serve as virtual nodes: each member holds ${share} of them.`,
    ring.members.every(({ replicas }) => replicas === share),
    ring.members,
  );
  const key = await keyOf(stage, "greeting");
  await stage.kvorum(`ring ${key}`);
  await stage.say(
    "That is the key's preference list. The next write goes to member-4, and must reach all three replicas themselves.",
  );
  const receipt = receiptOf(
    await stage.redis(FALLBACK, `KV.PUT ${key} hello W all FALLBACKS deny`, {
      fields: ["coordinator", "replicas"],
    }),
  );
  await stage.check(
    `The three replicas stored the write. Any member can coordinate a request, and member-${receipt.coordinator} coordinated this one.`,
    isDeepStrictEqual(receipt.replicas, REPLICAS),
    receipt,
  );
}

async function quorums(stage: Stage): Promise<void> {
  const key = await keyOf(stage, "greeting");
  await stage.say(
    "Each request chooses how many members must answer: W for a write, and R for a read. Two of the key's three replicas now crash.",
  );
  await stage.dev("kill 2");
  await stage.dev("kill 3");
  await awaitLinks(stage, [1, FALLBACK], [2, 3]);
  await stage.refused(1, `KV.PUT ${key} hi W all`, "QUORUM");
  const unchanged = valuesOf(await stage.send(1, `KV.GET ${key} R one`));
  const receipt = receiptOf(await stage.redis(1, `KV.PUT ${key} hi W one`, RECEIPT));
  const changed = valuesOf(await stage.redis(1, `KV.GET ${key} R one`, VALUES));
  await stage.check(
    "W all was refused and wrote nothing. With W one and R one, the last replica serves the key alone.",
    !unchanged.includes("hi") && isDeepStrictEqual([receipt.replicas, changed], [[1], ["hi"]]),
    { unchanged, receipt, changed },
  );
}

async function hintedHandoff(stage: Stage): Promise<void> {
  const key = await keyOf(stage, "greeting");
  await stage.say("The default is W = 2, and only one replica of the key is up.");
  const receipt = receiptOf(await stage.redis(1, `KV.PUT ${key} welcome`, RECEIPT));
  await stage.check(
    "member-4, the next on the preference list, stored the write in place of a replica. That is a sloppy quorum.",
    isDeepStrictEqual([receipt.replicas, receipt.fallbacks], [[1], [FALLBACK]]),
    receipt,
  );
  const orders = numbered("order", 200);
  await stage.say(`The tour writes ${orders.length} more keys.`);
  await stage.sendAll(
    1,
    orders.map((order) => `SET ${order} paid`),
  );
  const ring = await ringOf(stage);
  const missed = orders
    .flatMap((order) => replicasOf(ring, order))
    .filter((id) => id === 2 || id === 3).length;
  const hints = (): ReturnType<typeof hintsFor> => hintsFor(stage, [1, FALLBACK], [2, 3]);
  const piled = await stage.until("each missed write has a hint", hints, ({ pending }) => pending >= missed);
  const rows = /^member-[14] +member-[23]/;
  await stage.kvorum("hints", rows, EXIT.no);
  await stage.check(
    `${piled.pending} hints wait for the two members. A fallback keeps a copy of the write. A replica has the write anyway, and keeps only a reference.`,
    piled.copies > 0 && piled.copies < piled.pending,
    piled,
  );
  await stage.pause();
  await stage.dev("start 2");
  await stage.dev("start 3");
  await awaitLinks(stage, MEMBERS);
  const drained = await stage.until("all hints are delivered", hints, ({ pending }) => pending === 0);
  await stage.kvorum("hints", rows);
  await stage.kvorum("verify");
  await stage.check(
    "The hints were handed off when the members returned, and then deleted.",
    drained.delivered - piled.delivered >= missed,
    { piled, drained },
  );
}

/** Writes `value` with the context of `read`, which is a reply to `KV.GET`. */
function putWithContext(
  stage: Stage,
  member: number,
  key: string,
  value: string,
  read: Reply,
): Promise<Reply> {
  const context = new ReplyMap(read, "the reply").text("context");
  return stage.redis(member, `KV.PUT ${key} ${value} CONTEXT ${context}`, { fields: ["coordinator"] });
}

async function siblings(stage: Stage): Promise<void> {
  const key = await keyOf(stage, "cart");
  const put = (member: number, value: string, read: Reply): Promise<Reply> =>
    putWithContext(stage, member, key, value, read);
  await stage.send(1, `KV.PUT ${key} milk W all FALLBACKS deny`);
  await stage.say(
    "Two clients read a shopping cart, and each adds an item. The context tells kvorum which versions a client has seen.",
  );
  const first = await stage.redis(1, `KV.GET ${key}`, WITH_CONTEXT);
  const writers = [await put(1, "milk,eggs", first), await put(2, "milk,tea", first)].map(
    (reply) => `member-${receiptOf(reply).coordinator}`,
  );
  const { views } = await explain(stage, key, "both writes reach all replicas", ({ equal }) => equal);
  const both = await stage.redis(3, `KV.GET ${key}`, WITH_CONTEXT);
  const values = valuesOf(both);
  await stage.check(
    "Neither write had seen the other, so both are kept as siblings. The version vector has an entry for each coordinator, and one that ordinary writes in the region share.",
    isDeepStrictEqual(new Set(values), new Set(["milk,eggs", "milk,tea"])) &&
      views.every(({ vector }) =>
        [...writers, "region-1"].every((writer) => vector.some(({ actor }) => actor === writer)),
      ),
    { values, views },
  );
  await put(3, "milk,eggs,tea", both);
  const merged = valuesOf(await stage.redis(1, `KV.GET ${key}`, VALUES));
  await stage.check(
    "The client merged the siblings, and its write replaced both.",
    isDeepStrictEqual(new Set(merged), new Set(["milk,eggs,tea"])),
    merged,
  );
}

/**
 * Hints and anti-entropy would race with the read. Neither can reach a replica that is cut off from the other
 * two, whereas a read that the fourth member coordinates still can.
 */
async function readRepair(stage: Stage): Promise<void> {
  const key = await keyOf(stage, "lamp");
  await stage.send(1, `KV.PUT ${key} off W all FALLBACKS deny`);
  await stage.say(
    `All replicas of ${key} say "off". Then member-3 loses its links to the other two, and misses a write. Only member-4 still reaches all three.`,
  );
  await stage.dev("partition 1:3");
  await stage.dev("partition 2:3");
  await awaitLinks(stage, [1, 2], [3]);
  await stage.redis(1, `KV.PUT ${key} on FALLBACKS deny`, { fields: ["replicas"] });
  const ownCopy = `KV.GET ${key} R one`;
  const stale = valuesOf(await stage.redis(3, ownCopy, VALUES));
  const repairsBefore = await readRepairsOf(stage, FALLBACK);
  const read = `KV.GET ${key} R all`;
  const newest = valuesOf(await stage.redis(FALLBACK, read, VALUES));
  await stage.until(
    "the read repairs member-3",
    async () => {
      const isRepaired = (await readRepairsOf(stage, FALLBACK)) > repairsBefore;
      // A busy member skips the repair, and leaves it to the next read.
      if (!isRepaired) await stage.send(FALLBACK, read);
      return { isRepaired };
    },
    ({ isRepaired }) => isRepaired,
  );
  const repaired = valuesOf(await stage.redis(3, ownCopy, VALUES));
  await stage.check(
    "member-4 compared the answers of the replicas, returned the newer value, and sent it to the stale replica.",
    isDeepStrictEqual([stale, newest, repaired], [["off"], ["on"], ["on"]]),
    { stale, newest, repaired },
  );
}

async function antiEntropy(stage: Stage): Promise<void> {
  const key = await keyOf(stage, "invoice");
  await stage.say(
    "member-3 is still cut off, and misses a new key. Nobody reads this key, so read repair cannot help.",
  );
  await stage.redis(1, `KV.PUT ${key} due FALLBACKS deny`, { fields: ["replicas"] });
  await explain(stage, key, "only member-3 lacks the key", ({ views }) =>
    views.every(({ member, versions }) => versions.length === (member === 3 ? 0 : 1)),
  );
  const before = await exchangesBetween(stage, 2, 3);
  await stage.say(
    "Hinted handoff cannot help either: member-1 has the hint, and only the link to member-2 comes back. But about every ten seconds, two replicas compare their Merkle trees from the root down, following the hashes that differ.",
  );
  await stage.dev("heal 2:3");
  const exchanges = (): ReturnType<typeof exchangesBetween> => exchangesBetween(stage, 2, 3);
  const after = await stage.until(
    "an exchange repairs a key",
    exchanges,
    ({ repaired, isInSync }) => repaired > before.repaired && isInSync,
  );
  await explain(stage, key, "member-3 receives the key", ({ equal }) => equal);
  await stage.kvorum("exchanges", /^member-(2 +member-3|3 +member-2)/);
  const hints = await stage.until(
    "member-1 has a hint",
    () => hintsFor(stage, [1], [3]),
    ({ pending }) => pending > 0,
  );
  await stage.check(
    `member-2 and member-3 found the lost key in their ${after.partitions} shared partitions, and repaired it. They exchanged ${bytesText(after.bytes - before.bytes)} to do so.`,
    after.different > before.different,
    { before, after, hints },
  );
}

async function conditionalWrites(stage: Stage): Promise<void> {
  const key = await keyOf(stage, "seat");
  await stage.say(
    "With all links restored, four clients try to take the same seat at the same moment, each through a different member. Siblings would be of no use here, so a majority of the replicas decides such a write with Paxos.",
  );
  await stage.dev("heal");
  await awaitLinks(stage, MEMBERS);
  const attempts = await Promise.all(
    MEMBERS.map(async (member) => {
      const client = `client-${member}`;
      const line = `SET ${key} ${client} NX`;
      return { member, client, line, reply: await stage.send(member, line, { isOnce: true }) };
    }),
  );
  const winners = attempts.filter(({ reply }) => reply !== null);
  for (const { member, line, reply } of [...winners, ...attempts.filter((each) => !winners.includes(each))])
    await stage.showReply(member, line, reply);
  const holder = textOf(await stage.redis(1, `GET ${key}`));
  const seen = await Promise.all(
    MEMBERS.map(async (member) => textOf(await stage.send(member, `GET ${key}`))),
  );
  const { views } = await explain(stage, key, "the write reaches all replicas", ({ equal }) => equal);
  const won = winners.map(({ client }) => client);
  await stage.check(
    "Exactly one client won. The replicas hold a single version, and all members return it.",
    isDeepStrictEqual(won, [holder]) &&
      seen.every((each) => each === holder) &&
      views.every(({ versions }) => versions.length === 1),
    { won, seen, views },
  );
}

async function join(stage: Stage): Promise<void> {
  const before = await ringOf(stage);
  await stage.say(
    "A fifth member joins the cluster, and copies its share of the data. Meanwhile, a client writes and reads new keys, without retries.",
  );
  const joined = addMember(stage);
  const [{ sent, failed, written }] = await Promise.all([requestsDuring(stage, joined), joined]);
  await stage.kvorum("moves --wait");
  await stage.kvorum("ring");
  await stage.kvorum("verify");
  const after = await ringOf(stage);
  const receivers = Array.from({ length: after.partitions }, (_, partition) =>
    replicasOfPartition(after, partition).filter(
      (id) => !replicasOfPartition(before, partition).includes(id),
    ),
  ).flat();
  const keys = await Promise.all([...MEMBERS, NEWCOMER].map((member) => keysOf(stage, member)));
  const [moved = 0, all] = [keys.at(-1), sum(keys)];
  await stage.check(
    `${receivers.length} of the ${after.partitions * after.replicas} partition replicas moved, with ${Math.round((100 * moved) / all)}% of the stored keys: about 1/5 for the fifth member. Nothing moved between the other four.`,
    receivers.every((id) => id === NEWCOMER) && Math.abs(moved / all - 1 / NEWCOMER) < 0.03,
    { receivers, keys },
  );
  const lost: string[] = [];
  for (const key of written) if (textOf(await stage.send(NEWCOMER, `GET ${key}`)) !== key) lost.push(key);
  await stage.check(
    `The client sent ${sent} requests during the join, and ${failed} failed. The new member returns all ${written.length} writes that were acknowledged.`,
    written.length > 0 && lost.length === 0,
    { sent, failed, lost },
  );
}

async function addMember(stage: Stage): Promise<void> {
  await stage.dev("add");
  await stage.admin(
    FALLBACK,
    ["MOVES"],
    "the join finishes",
    ({ value }) => isMoved(value) && value.members.length === NEWCOMER,
  );
}

/**
 * Writes and reads new keys at the four members in turn, until `work` has ended. No request is repeated. Each
 * key is its own value, and `written` lists those whose write was acknowledged.
 */
async function requestsDuring(stage: Stage, work: Promise<void>) {
  const counts = { sent: 0, failed: 0, written: new Array<string>() };
  const ended = Promise.allSettled([work]).then(() => true);
  do {
    for (const member of MEMBERS) {
      const key = `visit:${counts.sent}`;
      if (await stage.succeeds(member, `SET ${key} ${key}`)) counts.written.push(key);
      else counts.failed++;
      if (!(await stage.succeeds(member, `GET ${key}`))) counts.failed++;
      counts.sent += 2;
    }
  } while (!(await Promise.race([ended, sleep(CLIENT_PAUSE_MS, false)])));
  return counts;
}

async function regions(stage: Stage): Promise<void> {
  const once = { isOnce: true } as const;
  await awaitLinks(stage, [1, 2, 3]);
  await stage.send(1, "KV.PUT cart milk W each_quorum");
  const cart = await stage.redis(1, "KV.GET cart", WITH_CONTEXT);
  await stage.dev("partition region-1");
  await awaitLinks(stage, [1], [2, 3]);
  await awaitLinks(stage, [2, 3], [1]);
  await stage.say("On each side, a client that has read the cart adds an item.");
  await putWithContext(stage, 1, "cart", "milk,eggs", cart);
  await putWithContext(stage, 2, "cart", "milk,tea", cart);
  const carts = [await stage.redis(1, "GET cart"), await stage.redis(2, "GET cart")].map(textOf);
  await stage.admin(
    1,
    ["EXCHANGES"],
    "region-1 queues its write for the other regions",
    ({ value }) => value.regions.filter(({ keys }) => keys > 0).length === 2,
  );
  await stage.check(
    "Plain reads and writes are local, so both sides serve the cart. Each sees only its own write, and region-1 keeps it in a queue for the others.",
    isDeepStrictEqual(carts, ["milk,eggs", "milk,tea"]),
    carts,
  );
  await stage.refused(1, "SET lock ann NX", "QUORUM");
  const granted = textOf(await stage.redis(2, "SET lock bob NX", once));
  await stage.check(
    "A conditional write needs a majority of the regions, so only one side could grant the lock.",
    granted === "OK",
    granted,
  );
  await stage.pause();
  await stage.dev("heal");
  await awaitLinks(stage, [1, 2, 3]);
  const retaken = await stage.redis(1, "SET lock ann NX", once);
  const holder = textOf(await stage.redis(1, "GET lock"));
  await stage.check(
    "The regions are connected again, and the lock has one holder everywhere.",
    retaken === null && holder === "bob",
    { retaken, holder },
  );
  const written = ["milk,eggs", "milk,tea"];
  const hasBoth = (values: readonly string[]): boolean => written.every((value) => values.includes(value));
  const readCart = async (): Promise<string[]> => valuesOf(await stage.send(3, "KV.GET cart"));
  await stage.until("both carts reach region-3", readCart, hasBoth);
  const both = await stage.redis(3, "KV.GET cart", WITH_CONTEXT);
  await putWithContext(stage, 3, "cart", "milk,eggs,tea", both);
  const merged = valuesOf(await stage.redis(3, "KV.GET cart", VALUES));
  await stage.check(
    "The cart survived the network partition. Both writes had a context, so they were kept as siblings until a client merged them.",
    hasBoth(valuesOf(both)) && isDeepStrictEqual(merged, ["milk,eggs,tea"]),
    merged,
  );
}

/** Waits until `members` are connected to each other, and have noticed that `lost` are unreachable. */
async function awaitLinks(
  stage: Stage,
  members: readonly number[],
  lost: readonly number[] = [],
): Promise<void> {
  for (const member of members) {
    const others = members.filter((id) => id !== member);
    const claim = `member-${member} reaches [${others.join(", ")}], and not [${lost.join(", ")}]`;
    const reached = async (): Promise<number[]> =>
      (await stage.admin(member, ["MEMBERS"])).value.filter(({ reachable }) => reachable).map(({ id }) => id);
    await stage.until(
      claim,
      reached,
      (ids) => others.every((id) => ids.includes(id)) && !lost.some((id) => ids.includes(id)),
    );
  }
}

/** Waits until all replicas respond and `isDone`, and prints their answer as `kvorum explain` does. */
async function explain(
  stage: Stage,
  key: string,
  claim: string,
  isDone: (found: Explanation) => boolean,
): Promise<Explanation> {
  const { value } = await stage.admin(
    FALLBACK,
    ["EXPLAIN", key],
    claim,
    ({ value: found }) => found.views.every(({ code }) => code === "OK") && isDone(found),
  );
  await stage.show(`$ kvorum explain ${key}\n${explanationText(key, value)}`);
  return value;
}

async function ringOf(stage: Stage): Promise<RingRow> {
  return (await stage.admin(FALLBACK, ["RING"])).value;
}

function replicasOf(ring: RingRow, key: string): readonly number[] {
  return replicasOfPartition(ring, Math.floor((slotOf(Buffer.from(key)) * ring.partitions) / SLOTS));
}

function replicasOfPartition({ ranges }: RingRow, partition: number): readonly number[] {
  return ranges.find(({ lastPartition }) => partition <= lastPartition)?.replicas ?? [];
}

/** The first of the keys `name:1`, `name:2` and so on that has `REPLICAS`. */
async function keyOf(stage: Stage, name: string): Promise<string> {
  const ring = await ringOf(stage);
  const key = numbered(name, 10_000).find((each) => isDeepStrictEqual(replicasOf(ring, each), REPLICAS));
  if (key === undefined) throw new FalseClaim("some key has the replicas 1, 2 and 3", ring.ranges);
  return key;
}

/** Adds up the hints that the members `keepers` have for the members `targets`. */
async function hintsFor(stage: Stage, keepers: readonly number[], targets: readonly number[]) {
  const answers = await Promise.all(keepers.map((member) => stage.admin(member, ["HINTS"])));
  const rows = answers.flatMap(({ value }) => value.hints).filter(({ target }) => targets.includes(target));
  return {
    pending: sum(rows.map(({ references, copies }) => references + copies)),
    copies: sum(rows.map(({ copies }) => copies)),
    delivered: sum(rows.map(({ delivered }) => delivered)),
  };
}

/** Adds up the anti-entropy exchanges between two members, whichever of them began each. */
async function exchangesBetween(stage: Stage, a: number, b: number) {
  const answers = await Promise.all([a, b].map((member) => stage.admin(member, ["EXCHANGES"])));
  const rows = answers.flatMap(({ value }) => value.exchanges).filter(({ peer }) => peer === a || peer === b);
  return {
    partitions: rows[0]?.partitions ?? 0,
    isInSync: rows.every(({ inSync, partitions }) => inSync === partitions),
    different: sum(rows.map(({ different }) => different)),
    repaired: sum(rows.map(({ repaired }) => repaired)),
    bytes: sum(rows.map(({ bytes }) => bytes)),
  };
}

async function readRepairsOf(stage: Stage, member: number): Promise<number> {
  return (await stage.admin(member, ["STATUS"])).value.counters.readRepairs;
}

async function keysOf(stage: Stage, member: number): Promise<number> {
  const { value } = await stage.admin(
    member,
    ["PARTITIONS"],
    `member-${member} has counted its keys`,
    (reply) => reply.value.partitions.every(({ slots, slotsKnown }) => slotsKnown === slots),
  );
  return sum(value.partitions.map(({ keys }) => keys));
}

/** The receipt of a write. Its replicas are sorted, because they come in the order of their answers. */
function receiptOf(reply: Reply) {
  const receipt = new ReplyMap(reply, "the receipt");
  return {
    coordinator: receipt.number("coordinator"),
    replicas: receipt.numbers("replicas").toSorted((a, b) => a - b),
    fallbacks: receipt.numbers("fallbacks"),
  };
}

function valuesOf(reply: Reply): string[] {
  return new ReplyMap(reply, "the reply").values().map(({ value }) => value.toString());
}

function textOf(reply: Reply): string | null {
  return Buffer.isBuffer(reply) ? reply.toString() : null;
}

function numbered(name: string, count: number): string[] {
  return Array.from({ length: count }, (_, at) => `${name}:${at + 1}`);
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, each) => total + each, 0);
}
