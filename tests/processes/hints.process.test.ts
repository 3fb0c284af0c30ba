/**
 * Tests hinted handoff: a member is down during writes, every member holding its hints is killed and restarted, and
 * then it returns. Writes use `W all`, so a fallback takes each one for the member that is down.
 */
import { IS_NIGHTLY, LocalCluster, pause, until } from "@kvorum/testkit";
import type { Redis } from "ioredis";
import { afterAll, beforeAll, expect, test } from "vitest";
import { ask, hintsFor, type Hints } from "./requests.fixture.ts";

const MEMBERS = 5;
const AWAY = 3;
const OTHERS = [1, 2, 4, 5];
const WRITES = IS_NIGHTLY ? 20_000 : 5_000;
const AT_ONCE = 100;
const VALUE = "v".repeat(256);
/** Number of keys whose replicas are compared at the end. */
const LOOKED_AT = 500;

let cluster: LocalCluster;
beforeAll(async () => {
  cluster = await LocalCluster.start({ members: MEMBERS });
});
afterAll(() => cluster.dispose());

function sum(kept: readonly Hints[], of: (hints: Hints) => number): number {
  return kept.reduce((total, each) => total + of(each), 0);
}

async function write(client: Redis, from: number): Promise<void> {
  await client.call("KV.DEFAULTS", "W", "all", "FALLBACKS", "allow");
  for (let first = from; first < WRITES; first += OTHERS.length * AT_ONCE) {
    const last = Math.min(WRITES, first + AT_ONCE);
    await Promise.all(Array.from({ length: last - first }, (_, i) => writeOne(client, `key-${first + i}`)));
  }
}

/** Retries a write until it is acknowledged, because on a busy machine members are sometimes unresponsive. */
async function writeOne(client: Redis, key: string): Promise<void> {
  while ((await ask(client, "SET", key, VALUE)).outcome !== "acked") await pause(100);
}

test(
  "a member that was away for thousands of writes has them soon after its return",
  { timeout: 300_000 },
  async () => {
    const clients = OTHERS.map((member) => cluster.client(member));
    await cluster.do("kill", AWAY);
    await cluster.serves(OTHERS);
    await Promise.all(clients.map((client, index) => write(client, index * AT_ONCE)));
    const before = await hintsFor(AWAY, clients);
    const copies = sum(before, (kept) => kept.copies);
    expect(copies).toBeGreaterThan(WRITES / 10);

    for (const holder of OTHERS) {
      await cluster.do("kill", holder);
      await cluster.do("start", holder);
      await cluster.serves(OTHERS);
    }
    await until("clients are connected again", () => clients.every(({ status }) => status === "ready"));
    await until("hints are known again", async () => {
      return sum(await hintsFor(AWAY, clients), (kept) => kept.copies) >= copies;
    });

    await cluster.do("start", AWAY);
    const beganMs = performance.now();
    await cluster.serves();
    await until("all hints are delivered", async () => {
      return sum(await hintsFor(AWAY, clients), (kept) => kept.copies + kept.references) === 0;
    });
    const tookMs = performance.now() - beganMs;
    expect(sum(await hintsFor(AWAY, clients), (kept) => kept.delivered)).toBeGreaterThanOrEqual(copies);
    console.log(`${copies} copies were delivered ${Math.round(tookMs)} ms after the start of their member`);

    const returned = cluster.client(AWAY);
    await until("its client is connected", () => returned.status === "ready");
    for (let i = 0; i < WRITES; i += WRITES / LOOKED_AT) {
      const reply = (await returned.call("KV.EXPLAIN", `key-${i}`)) as unknown[];
      expect(reply[reply.indexOf("equal") + 1]).toBe(1);
    }
  },
);
