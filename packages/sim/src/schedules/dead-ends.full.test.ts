/**
 * Tests disasters from which the advised commands must lead back to a serving cluster, and repairs that must
 * not make a disaster worse.
 */
import * as core from "@kvorum/core";
import type { ConditionalRequest, ConditionalResult, MemberId, PreferenceList } from "@kvorum/core";
import { toyChange } from "@kvorum/core/for-simulator";
import { IS_NIGHTLY } from "@kvorum/testkit";
import { describe, expect, test } from "vitest";
import { patch } from "../mutants/mutant.ts";
import { loadPatchedCore } from "../mutants/patched-core.ts";
import { SETTLING_MS_MAX, followAdvice, join } from "../scenarios/operator.ts";
import { Script } from "../scenarios/script.ts";
import { keyBytes, keyText } from "../workloads/key-bytes.ts";
import type { CoreCode } from "../environment/core-code.ts";
import type { SimConfig } from "../environment/config.ts";
import type { SimCluster } from "../environment/sim-cluster.ts";
import { testPlanted } from "./planted.fixture.ts";

const SPARES = 3;
const KEYS = Array.from({ length: 24 }, (_, i) => `key-${i}`);

/**
 * A cluster with a value and a counter for each key. `probe` checks that both are served, and that nothing
 * was lost.
 */
class Site {
  readonly script: Script;
  readonly sim: SimCluster;
  readonly #written = new Map<string, number>();
  readonly #counted = new Map<string, number>();

  constructor(code: CoreCode, members: number, limits: Partial<SimConfig["limits"]> = {}) {
    const change = { replicas: 3, spares: SPARES, partitions: 16 };
    const calm = new Script({ members: members + SPARES, code, change }).sim.options.limits;
    this.script = new Script({
      members: members + SPARES,
      code,
      change: { ...change, limits: { ...calm, ...limits } },
    });
    this.sim = this.script.sim;
    this.sim.boot();
    this.until(() => this.sim.isFullyUp(this.sim.memberIds));
  }

  until(isMet: () => boolean): void {
    if (!this.sim.passUntil(SETTLING_MS_MAX, isMet))
      throw new Error(`timed out waiting for ${String(isMet)}`);
  }

  conditional(at: MemberId, key: string, spec: Partial<ConditionalRequest>): ConditionalResult {
    const results: ConditionalResult[] = [];
    this.script.conditional(at, key, spec, (result) => results.push(result));
    while (results[0] === undefined) this.sim.pass(1);
    return results[0];
  }

  /**
   * Reads, writes and increments every key through member `at`, and describes each problem. There is only one
   * client, so each probe must raise each counter by exactly one.
   */
  probe(at: MemberId, replicas = 2): string[] {
    return KEYS.flatMap((key) => {
      const read = this.script.ended(this.script.get(at, key));
      const write = this.script.ended(this.script.put(at, key, { replicas }));
      const sum = this.conditional(at, `${key}-count`, toyChange("increment"));
      const [before, count] = [this.#written.get(key), (this.#counted.get(key) ?? 0) + 1];
      this.#written.set(key, write.id);
      this.#counted.set(key, count);
      if ([read.code, write.code, sum.code].some((code) => code !== "OK"))
        return [`${key} is not served: ${read.code}, ${write.code}, ${sum.code}`];
      if (before !== undefined && !read.values.includes(before)) return [`${key} has lost a write`];
      const said = keyText(sum.bytes ?? keyBytes(""));
      return said === String(count) ? [] : [`the counter of ${key} is ${said}, not ${count}`];
    });
  }

  lose(...members: readonly MemberId[]): void {
    for (const id of members) this.sim.member(id).loseDisk();
    this.sim.pass(2_000);
  }

  adviceAt(member: MemberId): readonly core.Advice[] {
    return this.sim.member(member).process?.api?.advice() ?? [];
  }
}

/**
 * For each stage of a move, a predicate for whether a partition's move to the new member has reached that
 * stage.
 */
const STAGES = {
  added: () => true,
  copying: ({ move }, id) => move?.member === id && move.stage === "copying",
  joint: ({ move }, id) => move?.member === id && move.stage === "joint",
  arrived: ({ replicas }, id) => replicas.includes(id),
} satisfies Record<string, (list: PreferenceList, newcomer: MemberId) => boolean>;

type Stage = keyof typeof STAGES;

/**
 * A new member is lost permanently at the given stage of a move. Every key had a quorum before the member
 * joined, so every key must keep one throughout.
 */
function newcomerDies(
  code: CoreCode,
  members: number,
  isReplacing: boolean,
  stage: Stage,
): readonly string[] {
  const site = new Site(code, members);
  const { sim } = site;
  const newcomer = members + 1;
  const problems = site.probe(1);
  if (isReplacing) site.lose(3);
  problems.push(...site.probe(2));
  join(sim, sim.member(1), isReplacing ? 3 : null);
  site.until(
    () =>
      sim.memberIds.includes(newcomer) &&
      sim.latestTopology.preferenceLists.some((list) => STAGES[stage](list, newcomer)),
  );
  sim.member(newcomer).loseDisk();
  // The loss of a replacement must not interrupt any key, not even until its move is canceled.
  if (isReplacing) problems.push(...site.probe(1));
  site.lose(newcomer);
  problems.push(...site.probe(1));
  if (problems.length > 0) return problems;
  expect(site.adviceAt(2)[0]).toEqual({ kind: "remove-lost", members: [`member-${newcomer}`] });
  return [...followAdvice(sim, stage === "joint"), ...site.probe(2, 3)];
}

describe.each([3, 5])("with %i members", (members) => {
  describe.each([false, true])("replacing a member: %s", (isReplacing) => {
    const stages: Stage[] =
      IS_NIGHTLY || members === 3 ? ["added", "copying", "joint", "arrived"] : ["joint"];
    test.each(stages)("the new member is lost in stage %s", (stage) => {
      expect(newcomerDies(core, members, isReplacing, stage)).toEqual([]);
    });
  });
});

test("writes made while a lost replica is being replaced survive the loss of another replica", () => {
  const site = new Site(core, 3);
  const { sim } = site;
  site.lose(3);
  join(sim, sim.member(1), 3);
  site.until(() => sim.latestTopology.preferenceLists.some((list) => STAGES.joint(list, 4)));
  expect(site.probe(1)).toEqual([]);
  expect(followAdvice(sim, true)).toEqual([]);
  site.lose(1);
  expect(site.probe(4)).toEqual([]);
});

test("a repair reports that it is blocked by a member that is down, and finishes when that member starts", () => {
  const site = new Site(core, 5);
  const { sim } = site;
  expect(site.probe(1, 3)).toEqual([]);
  const [lost = 0, down = 0, asked = 0] = sim.latestTopology.preferenceLists[0]?.replicas ?? [];
  sim.member(down).kill();
  site.lose(lost);
  sim
    .member(asked)
    .process?.api?.changeMembers({ kind: "remove", member: lost, state: "lost" }, 3_000, () => undefined);
  sim.pass(20_000);
  expect(site.adviceAt(asked).slice(1)).toEqual([
    { kind: "repair-blocked", members: [`member-${lost}`], cause: "replicas", awaited: [`member-${down}`] },
  ]);
  expect([...followAdvice(sim, false), ...site.probe(asked, 3)]).toEqual([]);
});

/**
 * Loses the members `lost`, leaving each partition at least one replica. That replica has every write,
 * because the writes waited for all replicas.
 */
function majorityLost(code: CoreCode, members: number, lost: readonly MemberId[]): readonly string[] {
  const site = new Site(code, members);
  const problems = site.probe(1, 3);
  site.lose(...lost);
  problems.push(...followAdvice(site.sim, false));
  return problems.length > 0 ? problems : site.probe(site.sim.memberIds[0] ?? 1, 3);
}

test.each([
  [3, [1, 2]],
  [5, [2, 4]],
])("a cluster of %i recovers after losing members %j", (members, lost) => {
  expect(majorityLost(core, members, lost)).toEqual([]);
});

test.each([
  [3, [2, 3]],
  [5, [3, 4, 5]],
  [5, [2, 3, 4, 5]],
])("a cluster of %i abandons members %j, and serves keys as soon as it has two hosts", (members, lost) => {
  const site = new Site(core, members);
  const { sim } = site;
  site.lose(...lost);
  expect(site.adviceAt(1)).toMatchObject([{ kind: "abandon", members: lost.map((id) => `member-${id}`) }]);
  const api = sim.member(1).process?.api;
  api?.changeMembers({ kind: "abandon", members: lost }, 3_000, () => undefined);
  sim.pass(1_000);
  const count = 3 - (members - lost.length);
  expect(site.adviceAt(1)).toMatchObject([{ kind: "add-members", region: "local", count, replicas: 3 }]);
  if (count === 2) join(sim, sim.member(1));
  const isServed = ({ replicas }: PreferenceList) => replicas.filter((id) => !lost.includes(id)).length === 2;
  site.until(() => sim.latestTopology.preferenceLists.every(isServed));
  sim.pass(1_000);
  expect(site.probe(1)).toEqual([]);
  expect([...followAdvice(sim, false), ...site.probe(1, 3)]).toEqual([]);
});

test.each([1, 2])(
  "a cluster of %i recovers after losing a new member that already counts toward quorums",
  (members) => {
    const site = new Site(core, members);
    const { sim } = site;
    expect(site.probe(1)).toEqual([]);
    join(sim, sim.member(1));
    site.until(() => sim.latestTopology.preferenceLists.some((list) => STAGES.joint(list, members + 1)));
    site.lose(members + 1);
    expect([...followAdvice(sim, false), ...site.probe(1)]).toEqual([]);
  },
);

/**
 * Every disk is down to its reserve. Member 3 got there first and missed writes, so the replicas differ.
 * Deletes and moves must still work.
 */
function disksAtReserve(code: CoreCode): readonly string[] {
  const site = new Site(code, 3);
  const { sim, script } = site;
  sim.member(3).isAtReserve = true;
  const problems = site.probe(1);
  for (const id of [1, 2]) sim.member(id).isAtReserve = true;
  expect(site.adviceAt(2)).toEqual([{ kind: "free-disk", member: "member-2" }]);
  expect(script.ended(script.put(1, "key-0")).code).toBe("DISKFULL");
  expect(site.conditional(2, "key-0-count", { change: "put", value: keyBytes("7") }).code).toBe("DISKFULL");
  const deletes = [
    script.ended(script.remove(1, "key-1")),
    site.conditional(2, "key-1-count", { change: "delete" }),
  ];
  problems.push(...deletes.flatMap(({ code: said }) => (said === "OK" ? [] : [`a delete ends in ${said}`])));
  join(sim, sim.member(1));
  const hasShare = (): boolean =>
    sim.isSettled(sim.memberIds) &&
    sim.latestTopology.preferenceLists.some(({ replicas }) => replicas.includes(4));
  if (!sim.passUntil(60_000, hasShare)) return [...problems, "the new member does not get its share"];
  const found = KEYS.filter((key) => script.ended(script.get(4, key)).values.length > 0);
  expect(found).toEqual(KEYS.filter((key) => key !== "key-1"));
  return problems;
}

test("even deletes cannot use the last part of the disk reserve", () => {
  const { sim, script } = new Site(core, 3);
  script.ok(script.put(1, "key-0"));
  for (const id of sim.memberIds) sim.member(id).disk.isFull = true;
  expect(script.ended(script.remove(1, "key-0")).code).toBe("DISKFULL");
});

test("client limits do not apply to the topology", () => {
  const site = new Site(core, 3, { maxValueBytes: 100, keyBytesMax: 4 });
  join(site.sim, site.sim.member(1));
  expect(followAdvice(site.sim, false)).toEqual([]);
  expect(site.sim.memberIds).toEqual([1, 2, 3, 4]);
});

test("a step that keeps being rejected is reported until it succeeds", () => {
  const site = new Site(core, 3);
  const { sim, script } = site;
  join(sim, sim.member(1));
  site.until(() => sim.latestTopology.preferenceLists.some((list) => STAGES.copying(list, 4)));
  for (const id of [1, 2, 3]) sim.member(id).disk.isFull = true;
  sim.pass(10_000);
  expect(site.adviceAt(1)).toContainEqual(
    expect.objectContaining({ kind: "step-refused", member: "member-1", code: "DISKFULL" }),
  );
  expect(script.reported("step-refused")).toBe(1);
  for (const id of [1, 2, 3]) sim.member(id).disk.isFull = false;
  expect(followAdvice(sim, false)).toEqual([]);
});

test("a step that would produce an invalid topology is reported instead of proposed", async () => {
  const twice = patch(
    "cluster/topology/balance.ts",
    "member === undefined ? replicas : [...replicas, member]",
    "[]",
  );
  const site = new Site(await loadPatchedCore([twice]), 5);
  join(site.sim, site.sim.member(1));
  site.sim.pass(10_000);
  expect(JSON.stringify(site.adviceAt(1))).toMatch(/step-refused.*lists a member twice/);
  expect(site.probe(1)).toEqual([]);
});

testPlanted([
  {
    bug: "a replacement member is required for quorums before it has its data",
    problem: /is not served/,
    patches: [patch("algorithms/ring/placement.ts", 'replaced?.state === "lost"', "false")],
    run: (code) => newcomerDies(code, 3, true, "joint"),
    isNightly: true,
  },
  {
    bug: "the advice is to remove members one by one, though too few are left to decide that",
    problem: /following the advice did not repair the cluster/,
    patches: [patch("membership/moves/advice.ts", "!hasQuorum(votersOf(topology), counts)", "false")],
    run: (code) => majorityLost(code, 3, [2, 3]),
  },
  {
    bug: "a full disk refuses the repairs without which a partition cannot move",
    problem: /the new member does not get its share/,
    patches: [patch("replication/replica/admission.ts", "move?.member === sender", "false")],
    run: disksAtReserve,
  },
]);
