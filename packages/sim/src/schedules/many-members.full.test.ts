/**
 * Tests that no operation waits for an uninvolved member, and that stale data on such a member does no harm.
 */
import * as core from "@kvorum/core";
import {
  type MemberId,
  type PreferenceList,
  type TopologyRequest,
  partitionOfSlot,
  slotOf,
} from "@kvorum/core";
import { IS_NIGHTLY } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { patch } from "../mutants/mutant.ts";
import { Fleet } from "../scenarios/fleet.ts";
import { FAST_GC } from "../scenarios/tombstone-gc.ts";
import { RestoreSteps, keysOnDisks } from "../scenarios/restore-steps.ts";
import { Script } from "../scenarios/script.ts";
import { keyBytes } from "../workloads/key-bytes.ts";
import type { CoreCode } from "../environment/core-code.ts";
import type { SimConfig } from "../environment/config.ts";
import type { SimCluster } from "../environment/sim-cluster.ts";
import { testSlowPlanted } from "./planted.fixture.ts";

const ROUND_MS = 3 * FAST_GC.recordAgeMsMax;
/**
 * Long enough for members to reconnect after a network partition, and to deliver the copies that they hold.
 */
const CATCHING_UP_MS = 20_000;

function clusterOf(
  code: CoreCode,
  members: number,
  change: Partial<SimConfig> = {},
  limits: Partial<core.Limits> = {},
): Script {
  const script = new Script({
    members,
    code,
    change: { regions: 1, replicas: 3, partitions: 16, limits: FAST_GC, ...change },
    limits,
  });
  script.form();
  return script;
}

function command(sim: SimCluster, change: TopologyRequest): void {
  sim.member(1).process?.api?.changeMembers(change, 3_000, () => undefined);
  sim.pass(1_000);
}

function listOf(sim: SimCluster, key: string): PreferenceList {
  const lists = sim.latestTopology.preferenceLists;
  return lists[partitionOfSlot(slotOf(keyBytes(key)), lists.length)] ?? { replicas: [], fallbacks: [] };
}

function membersOf({ replicas, fallbacks }: PreferenceList): MemberId[] {
  return [...replicas, ...fallbacks];
}

/** A key whose list does not name any of `unrelated`. */
function keyWithout(sim: SimCluster, ...unrelated: readonly MemberId[]): string {
  const keys = Array.from({ length: 200 }, (_, i) => `key-${i}`);
  const found = keys.find((key) => !membersOf(listOf(sim, key)).some((id) => unrelated.includes(id)));
  if (found === undefined) throw new Error(`every list names one of ${unrelated.join()}`);
  return found;
}

/**
 * Member 8 goes down just as moves begin, and then member 7 is lost. Only the partitions that member 8
 * replicates may wait for it.
 */
function repairDuringOutage(code: CoreCode): readonly string[] {
  const { sim } = clusterOf(code, 8);
  const lists = (): readonly PreferenceList[] => sim.latestTopology.preferenceLists;
  sim.member(1).process?.api?.changeMembers({ kind: "weigh", member: 2, weight: 4 }, 3_000, () => undefined);
  sim.passUntil(5_000, () => lists().some(({ move }) => move !== undefined));
  sim.member(8).kill();
  sim.member(7).loseDisk();
  sim.pass(2_000);
  // A command fails while its epoch's key is in a partition that lacks both members.
  for (let i = 0; i < 3; i++) command(sim, { kind: "remove", member: 7, state: "lost" });
  sim.pass(40_000);
  const goal = sim.member(1).process?.api?.planMoves(null);
  expect(lists().some(({ replicas, move }) => replicas.includes(8) && move !== undefined)).toBe(true);
  expect(goal).toMatchObject({ awaited: [8] });
  return lists().flatMap(({ replicas, move }, partition) => {
    const isWaiting = move !== undefined && ![...replicas, move.member].includes(8);
    // Partitions of member 7's zone may be meant for member 8, which is in another.
    const isUnrepaired = replicas.includes(7) && !replicas.includes(8);
    return isWaiting || isUnrepaired
      ? [`partition ${partition} at ${replicas.join()} waits: ${JSON.stringify(move)}`]
      : [];
  });
}

/**
 * The planner's disk is slow, so a joining replica repeats that it has copied while that step is being
 * decided. Then it is isolated from the planner, which is a replica, and so cannot verify the next stage.
 */
function repeatedReport(code: CoreCode): readonly string[] {
  const { sim } = clusterOf(code, 5, { disk: { writeUs: 20, syncUs: 60_000, readUs: 20 } });
  const joint = () =>
    sim.latestTopology.preferenceLists.findIndex(
      ({ replicas, move }) => move?.stage === "joint" && replicas.includes(1),
    );
  command(sim, { kind: "weigh", member: 5, weight: 4 });
  expect(sim.passUntil(20_000, () => joint() >= 0)).toBe(true);
  const partition = joint();
  sim.cut(sim.latestTopology.preferenceLists[partition]?.move?.member ?? 0, 1);
  sim.pass(10_000);
  const stage = sim.latestTopology.preferenceLists[partition]?.move?.stage;
  return stage === "joint" ? [] : [`partition ${partition} advanced without verification`];
}

/** Member 1 is isolated from the replicas of a key with which it shares nothing, and then writes that key. */
function silentUnrelatedMembers(code: CoreCode): readonly string[] {
  const script = clusterOf(code, 24, {}, { distantPingsMax: 1 });
  const { sim } = script;
  const lists = sim.latestTopology.preferenceLists;
  const key = keyWithout(sim, ...lists.flatMap(({ replicas }) => (replicas.includes(1) ? replicas : [])));
  const { replicas } = listOf(sim, key);
  for (const replica of replicas) sim.cut(1, replica);
  script.put(1, key);
  sim.pass(FAST_GC.suspectAfterMs + 4 * FAST_GC.pingEveryMs);
  return replicas
    .filter((id) => sim.member(1).process?.api?.reachable(id))
    .map((id) => `${id} is not suspected`);
}

/** A key is deleted while a member that is not in its list is down. */
function purgeDuringOutage(code: CoreCode): readonly string[] {
  const script = clusterOf(code, 9);
  const key = keyWithout(script.sim, 9);
  script.sim.member(9).kill();
  script.ok(script.put(1, key));
  script.ok(script.remove(1, key));
  script.sim.pass(ROUND_MS);
  return [...keysOnDisks(script.sim)]
    .filter((each) => each === key)
    .map(() => "the tombstone was not purged");
}

/**
 * A fallback keeps a copy that it cannot deliver, and then stops being a fallback. The key is deleted
 * meanwhile.
 */
function formerFallback(code: CoreCode): readonly string[] {
  const script = clusterOf(code, 9);
  const { sim } = script;
  const key = keyWithout(sim, 1);
  const {
    replicas: [first = 0, , absent = 0],
    fallbacks: [fallback = 0],
  } = listOf(sim, key);
  sim.member(absent).kill();
  sim.pass(1_000);
  script.ok(script.put(first, key, { replicas: 3, fallbacks: "allow" }));
  sim.cut(absent, fallback);
  sim.member(absent).boot();
  sim.pass(3_000);
  command(sim, { kind: "remove", member: fallback, state: "leaving" });
  sim.pass(5_000);
  expect(membersOf(listOf(sim, key))).not.toContain(fallback);
  script.ok(script.remove(first, key, { replicas: 3 }));
  sim.pass(2 * ROUND_MS);
  sim.healLinks(sim.ids);
  sim.pass(CATCHING_UP_MS);
  return script.valuesAt(first, key).map((id) => `write ${id} reappeared`);
}

/**
 * All members of a key's list are isolated from the rest, which gives the key another fallback and writes it
 * there. Later, the members that were isolated write and delete the key. The last writer wins, so the earlier
 * write must not appear.
 */
function unknownFallback(code: CoreCode): readonly string[] {
  const script = clusterOf(code, 18, { policy: "lww" }, { maxFallbacks: 1 });
  const { sim } = script;
  const key = keyWithout(sim, 1);
  const island = membersOf(listOf(sim, key));
  const [first = 0, , , fallback = 0] = island;
  for (const a of island) for (const b of sim.ids) if (!island.includes(b)) sim.cut(a, b);
  // The removal is asked for before the network partition is noticed, because afterwards it would be refused.
  command(sim, { kind: "remove", member: fallback, state: "leaving" });
  sim.pass(8_000);
  expect(listOf(sim, key).fallbacks).not.toContain(fallback);
  script.ended(script.put(1, key, { replicas: 1, fallbacks: "allow" }));
  sim.pass(1_000);
  script.ok(script.put(first, key));
  script.ok(script.remove(first, key));
  sim.pass(ROUND_MS);
  expect(keysOnDisks(sim, island)).not.toContain(key);
  sim.healLinks(sim.ids);
  sim.pass(CATCHING_UP_MS);
  return script.valuesAt(first, key).map((id) => `write ${id} reappeared`);
}

/**
 * Member 1 is restored with partitions that have moved away since, and is paused before it hands them over.
 * Keys are deleted then.
 */
function pausedWithOrphanedData(code: CoreCode): readonly string[] {
  const restores = new RestoreSteps(code, 9, { regions: 1, partitions: 16 });
  const { script, sim } = restores;
  restores.write();
  const copy = restores.copy(1);
  for (const member of [4, 7]) command(sim, { kind: "weigh", member, weight: 20 });
  restores.settle();
  sim.pass(2 * FAST_GC.recordAgeMsMax);
  const orphaned = [...keysOnDisks(sim)].filter(
    (key) => key.startsWith("deleted-") && !membersOf(listOf(sim, key)).includes(1),
  );
  restores.restore([copy]);
  while (sim.member(1).events.get("recovered") === undefined) sim.pass(1);
  sim.member(1).pause();
  expect(orphaned.some((key) => keysOnDisks(sim, [1]).has(key))).toBe(true);
  for (const key of orphaned) script.ok(script.remove(2, key, { replicas: 3 }));
  sim.pass(ROUND_MS);
  sim.member(1).resume();
  restores.settle();
  sim.pass(ROUND_MS + FAST_GC.recordAgeMsMax);
  const left = keysOnDisks(sim);
  return orphaned.filter((key) => left.has(key)).map((key) => `${key} reappeared or was never purged`);
}

testSlowPlanted([
  {
    bug: "nothing is planned while any partition moves",
    problem: /partition \d+ at \S+ waits/,
    patches: [
      patch(
        "cluster/topology/balance.ts",
        "const isStill = ",
        "const isStill = lists.some(({ move }) => move) || ",
      ),
    ],
    run: repairDuringOutage,
  },
  {
    bug: "a draining replica waits for every unavailable member",
    problem: /waits: .*draining/,
    patches: [patch("membership/moves/moves.ts", "awaitsAbsent || links.linked(id)", "true")],
    run: repairDuringOutage,
  },
  {
    bug: "a report for one stage of a move is accepted for the next stage",
    problem: /advanced without verification/,
    patches: [
      patch("membership/moves/planner.ts", "current.epoch === epoch ? advanced(", "true ? advanced("),
    ],
    run: repeatedReport,
  },
  {
    bug: "a link sends no pings while a request is waiting on it",
    problem: /is not suspected/,
    patches: [patch("cluster/peers/heartbeat.ts", "waitedMs > peer.roundTripMs.value", "false")],
    run: silentUnrelatedMembers,
  },
  {
    bug: "GC prepare is sent to every member",
    problem: /the tombstone was not purged/,
    patches: [
      patch(
        "repair/tombstone-gc/gc-scope.ts",
        ".flatMap(holdersOf)",
        ".flatMap(() => topology.members.map(({ id }) => id))",
      ),
    ],
    run: purgeDuringOutage,
  },
  {
    bug: "GC prepare is not sent to a partition's former members",
    problem: /write \d+ reappeared/,
    patches: [
      patch("algorithms/ring/placement.ts", "if (after === before)", "return after;\nif (after === before)"),
    ],
    run: formerFallback,
  },
  {
    bug: "a former member is dropped from the preference list while it still holds a copy",
    problem: /write 1 reappeared/,
    patches: [
      patch("repair/tombstone-gc/holdings.ts", "due.filter(([partition]) => !holds(partition))", "due"),
    ],
    run: formerFallback,
  },
  {
    bug: "a fallback accepts copies before any replica lists it as a fallback",
    problem: /write \d+ reappeared/,
    patches: [patch("repair/tombstone-gc/holdings.ts", "return topology.epoch === 1 ||", "return true ||")],
    run: unknownFallback,
  },
  {
    bug: "tombstone GC continues while a restored member has orphaned data",
    problem: /reappeared or was never purged/,
    patches: [patch("repair/tombstone-gc/gc-history-call.ts", "kept.length === 0", "true")],
    run: pausedWithOrphanedData,
  },
]);

const SLOW_PINGS = { pingEveryMs: 500, suspectAfterMs: 1_500, distantPingsMax: 2 };

if (IS_NIGHTLY)
  test("during rolling outages, a three-region cluster grows, repairs and purges tombstones with no failed request", () => {
    const shape = { members: 36, spares: 6, processes: 2, regions: 3, partitions: 32, requestsPerSecond: 20 };
    const fleet = new Fleet(core, { ...shape, limits: { ...SLOW_PINGS, maxFallbacks: 1 } });
    fleet.form();
    const endRollingOutage = fleet.startRollingOutage(1, 20);
    fleet.grow();
    const lost = fleet
      .at({ zone: "zone-2" })
      .filter((id) => fleet.open.includes(id))
      .slice(0, 1);
    fleet.stop(lost, true);
    fleet.run(3);
    fleet.giveUp(lost);
    fleet.runUntil("the cluster is balanced", () => fleet.isBalanced());
    expect([fleet.replicasOn((id) => id > 36) > 0, fleet.replicasOn((id) => lost.includes(id))]).toEqual([
      true,
      0,
    ]);
    const removal = fleet.remove(5);
    fleet.runUntil("the tombstones are gone", () => removal().left === 0, 240);
    endRollingOutage();
    fleet.run(5);
    expect([fleet.requests().failed, fleet.lostWrites()]).toEqual([[], []]);
  });

if (IS_NIGHTLY)
  test("a delete and an idle second cost as many messages with 48 members as with 24", () => {
    const [few, many] = [24, 48].map((members) => {
      const shape = {
        members,
        spares: 0,
        processes: 1,
        regions: 1,
        partitions: (2 * members) / 3,
        requestsPerSecond: 1,
      };
      const fleet = new Fleet(core, { ...shape, limits: SLOW_PINGS });
      fleet.form();
      const idle = fleet.idleFrames(10);
      const removal = fleet.remove(20);
      fleet.runUntil("the tombstones are gone", () => removal().left === 0);
      return { idle, named: removal().named };
    });
    // Each of the three calls goes to two other replicas and three fallbacks.
    expect([few?.named, many?.named]).toEqual([20 * 15, 20 * 15]);
    expect((many?.idle ?? NaN) / (few?.idle ?? NaN)).toBeLessThan(1.3);
  });
