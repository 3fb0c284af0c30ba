/** Checks that acknowledged writes survive kill -9 of any members, also while partitions move between them. */
import { ADMIN_ANSWERS } from "@kvorum/server/admin-answers";
import { LocalCluster, until } from "@kvorum/testkit";
import type { Redis } from "ioredis";
import { expect, onTestFinished, test } from "vitest";
import { killRounds } from "./kill-rounds.fixture.ts";

const ROUNDS = 8;

test(`${ROUNDS} rounds of kill -9 under load lose nothing that was acknowledged`, async () => {
  const cluster = await LocalCluster.start({ members: 5 });
  onTestFinished(() => cluster.dispose());
  const { lost, acked } = await killRounds(cluster, ROUNDS);
  expect(lost).toEqual([]);
  expect(cluster.died()).toEqual([]);
  expect(acked).toBeGreaterThanOrEqual(ROUNDS * 100);
  const client = await cluster.connected(1);
  await until("all partitions have arrived", async () => {
    const moves = String(await client.call("KV.ADMIN", "MOVES"));
    return moves.includes('"replicas":0') && moves.includes('"moving":0');
  });
  await until("all replicas of all keys are the same", async () => (await differences(client)) === 0);
});

/** Counts the keys whose replicas differ, as `kvorum verify` does. */
async function differences(client: Redis): Promise<number> {
  let found = 0;
  for (let from: readonly string[] = []; ;) {
    const reply = String(await client.call("KV.ADMIN", "VERIFY", ...from));
    const { different, cursor } = ADMIN_ANSWERS.VERIFY.parse(JSON.parse(reply));
    found += different;
    if (cursor === null) return found;
    from = [cursor];
  }
}
