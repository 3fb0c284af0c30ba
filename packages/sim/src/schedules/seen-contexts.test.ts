/**
 * Tests writes whose token names a version that only one member holds, sent to members that have missed that
 * version.
 */
import { DEFAULT_LIMITS } from "@kvorum/core";
import { patch } from "../mutants/mutant.ts";
import type { CoreCode } from "../environment/core-code.ts";
import { testPlanted } from "./planted.fixture.ts";
import { type FormedCluster, Script, formed } from "../scenarios/script.ts";

/** Limits under which tombstones are purged in seconds instead of minutes, and background repair is off. */
const LIMITS = {
  ...DEFAULT_LIMITS,
  timeoutMsMax: 5_000,
  requestTimeoutMs: 3_000,
  recordAgeMsMax: 15_000,
  repairIntervalMs: 1e9,
  hintsMax: 0,
  readRepairsMax: 0,
  scrubIntervalMs: 0,
};

/**
 * Kills the members `dead` and starts all others. Waits until those reach each other and know that the dead
 * ones are down.
 */
function without({ sim }: FormedCluster, ...dead: readonly number[]): void {
  for (const { id } of sim.members) if (dead.includes(id)) sim.member(id).kill();
  const others = sim.ids.filter((id) => !dead.includes(id));
  for (const id of others) sim.member(id).boot();
  const know = (id: number): boolean => dead.every((each) => !sim.member(id).process?.api?.reachable(each));
  if (!sim.passUntil(60_000, () => sim.isFullyUp(others) && others.every(know)))
    throw new Error("the members did not connect");
}

/**
 * A client replaces its old write, which only one replica has, while that replica is down. If the new write
 * succeeds, the old one must not stay as a sibling.
 */
function replaceUnknown(code: CoreCode): readonly string[] {
  const cluster = formed(code, { members: 6, limits: { ...LIMITS, maxFallbacks: 0 } });
  const { script, sim, key } = cluster;
  without(cluster, 1, 2);
  // Write with a token, so that the receipt's token names this write's dot and covers nothing more than the
  // earlier read.
  const nothing = script.ok(script.get(3, key, { replicas: 1 }));
  const old = script.ok(script.put(3, key, { replicas: 1, contextOf: nothing }));
  without(cluster, 3);
  // Make member 1 purge a key that member 3 does not store, so that the old write could plausibly have been
  // purged too.
  const lists = sim.topology.preferenceLists.map(({ replicas }) => replicas);
  const other = script.keyAt(...(lists.find((ids) => ids.includes(1) && !ids.includes(3)) ?? []));
  script.ok(script.put(1, other, { replicas: 3 }));
  script.ok(script.remove(1, other, { replicas: 3 }));
  sim.pass(5 * LIMITS.recordAgeMsMax);
  const write = script.ended(script.put(1, key, { contextOf: old }));
  without(cluster);
  const isSibling = write.ending === "ok" && script.valuesAt(1, key).includes(old.id);
  return isSibling ? [`write ${write.id} should have replaced ${old.id}, but became its sibling`] : [];
}

/**
 * A fallback holds a write for the key's only replica. That replica starts with a clock far ahead, and
 * receives a write that is meant to replace the first.
 */
function replaceAfterLeap(code: CoreCode): readonly string[] {
  const limits = { ...LIMITS, hintsMax: DEFAULT_LIMITS.hintsMax };
  const script = new Script({ members: 3, code, change: { replicas: 1, limits } });
  script.form();
  const { sim } = script;
  const key = script.keyAt(3);
  const cluster = { script, sim, key };
  const nothing = script.ok(script.get(1, key, { replicas: 1 }));
  without(cluster, 3);
  const old = script.ok(script.put(1, key, { replicas: 1, fallbacks: "allow", contextOf: nothing }));
  for (const other of [1, 2]) sim.cut(3, other);
  sim.member(3).stepClock(2 * limits.recordAgeMsMax);
  sim.member(3).boot();
  const serves = (): boolean => sim.member(3).process?.api?.status().state === "serving";
  if (!sim.passUntil(60_000, serves)) return ["the member is not serving"];
  const write = script.ended(script.put(3, key, { replicas: 1, contextOf: old }));
  sim.member(3).kill();
  sim.member(3).stepClock(0);
  sim.healLinks(sim.ids);
  sim.pass(4 * limits.recordAgeMsMax);
  without(cluster);
  // Wait for the fallback to deliver its hint.
  sim.pass(limits.recordAgeMsMax);
  const isSibling = write.ending === "ok" && script.valuesAt(3, key).includes(old.id);
  return isSibling ? [`write ${write.id} should have replaced ${old.id}, but became its sibling`] : [];
}

testPlanted([
  {
    bug: "after a clock jump, an unknown version is assumed to be purged",
    problem: /write 3 should have replaced 2, but became its sibling/,
    patches: [
      patch(
        "coordinator/write/context-put.ts",
        "Math.min(clock.reading() - limits.recordAgeMsMax * HLC_TICKS, lastPurgeClock())",
        "clock.reading() - limits.recordAgeMsMax * HLC_TICKS",
      ),
    ],
    run: replaceAfterLeap,
  },
  {
    bug: "a version that one replica may still hold is assumed to be purged",
    problem: /write 5 should have replaced 2, but became its sibling/,
    patches: [
      patch(
        "coordinator/write/context-put.ts",
        "this.#replicasRead < this.#write.where.replicas.length ||",
        "this.#replicasRead === 0 ||",
      ),
    ],
    run: replaceUnknown,
  },
]);
