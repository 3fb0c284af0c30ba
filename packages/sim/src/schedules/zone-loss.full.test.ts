/** Tests the loss of a zone while partitions move within it (`core/src/cluster/topology/balance.ts`). */
import type { CoreCode } from "../environment/core-code.ts";
import { patch } from "../mutants/mutant.ts";
import { GrowingCluster } from "./move-costs.fixture.ts";
import { testPlanted } from "./planted.fixture.ts";

/**
 * The first member and the newcomer, which takes over some of its partitions. Member 1 is also the planner.
 */
const ZONE = [1, 4];
const UNAVAILABLE_MS_MAX = 2_500;

function zoneLossInJointStage(code: CoreCode): string[] {
  const cluster = new GrowingCluster(code);
  const { sim, script } = cluster;
  const keys = Array.from({ length: 100 }, (_, i) => `key-${i}`);
  const jointKey = () => keys.find((key) => cluster.listOf(key).move?.stage === "joint");
  cluster.fill(keys.length, (i) => `key-${i}`);
  cluster.join(undefined, () => jointKey() !== undefined);
  const key = jointKey();
  if (key === undefined) throw new Error("no move has reached the joint stage");
  const written = script.put(2, key);
  sim.pass(2);
  sim.isolate(ZONE);
  const lostUs = sim.scheduler.nowUs;
  const passedMs = (): number => (sim.scheduler.nowUs - lostUs) / 1_000;
  while (
    passedMs() <= UNAVAILABLE_MS_MAX &&
    script.ended(script.get(3, key, { timeoutMs: 100 })).ending !== "ok"
  )
    sim.pass(20);
  if (passedMs() > UNAVAILABLE_MS_MAX) return ["a moving key is unavailable"];
  const during = script.ok(script.put(3, key, { fallbacks: "deny" }));
  sim.healAll();
  if (cluster.time(() => cluster.isBalanced()) === Infinity) return ["the join has not ended"];
  const { values } = script.ok(script.get(4, key));
  return written.ending === "ok" && values.includes(during.id) ? [] : ["a write is missing"];
}

testPlanted([
  {
    bug: "a move stays in the joint stage when its zone is lost",
    patches: [
      patch(
        "cluster/topology/balance.ts",
        "blocksQuorums(topology, partition, options.isReachable)",
        "false",
      ),
    ],
    run: zoneLossInJointStage,
    problem: /unavailable/,
  },
]);
