/**
 * Compares what `availabilityIn` predicts with the replies of generated clusters
 * (`core/src/cluster/topology/availability.ts`).
 */
import * as core from "@kvorum/core";
import { IS_NIGHTLY } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { ADMIN_ANSWERS } from "../../../packages/server/src/admin/answers.ts";
import { overviewOf } from "../../../packages/server/src/overview/overview-of.ts";
import type { MemberReport } from "../../../packages/server/src/overview/report.ts";
import type { CoreCode } from "../../../packages/sim/src/environment/core-code.ts";
import { between, oneIn, pick, pickFrom } from "../../../packages/sim/src/environment/draws.ts";
import { patch } from "../../../packages/sim/src/mutants/mutant.ts";
import { addMember } from "../../../packages/sim/src/scenarios/topology-steps.ts";
import { testPlanted } from "../../../packages/sim/src/schedules/planted.fixture.ts";
import { VirtualCluster } from "../../fixtures/virtual-cluster.fixture.ts";

const SEEDS = IS_NIGHTLY ? 300 : 40;
const PARTITIONS = 16;
/** Long enough for all members to notice every fault. */
const NOTICED_MS = 7_000;

/** A cluster with faults that last. `sideOf` is equal for the members that can reach each other. */
class Trial {
  readonly cluster: VirtualCluster;
  readonly policy: core.ConflictPolicy;
  readonly random: core.Prng;
  readonly down = new Set<number>();
  readonly full = new Set<number>();
  isolated: readonly number[] = [];
  /** The kinds of fault and of prediction that the trial has covered. */
  readonly reached = new Set<string>();

  constructor(code: CoreCode, seed: number) {
    const random = (this.random = new core.Prng(seed));
    const regions = pick(random, [1, 1, 2, 3, 3]);
    const size = between(random, regions === 1 ? 2 : 1, [7, 5, 3][regions - 1] ?? 0);
    const spares = regions === 1 && size > 3 && !oneIn(random, 4) ? 1 : 0;
    const replicas = Math.min(size - spares, pick(random, [1, 2, 3, 3, 3, 5]));
    this.policy = pick(random, core.CONFLICT_POLICIES);
    const shape = { regions, members: regions * size, spares, replicas, partitions: PARTITIONS };
    this.cluster = new VirtualCluster({ ...shape, seed, code, policy: this.policy });
    const { sim } = this.cluster;
    if (oneIn(random, 4)) this.#flap(pickFrom(random, sim.memberIds));
    if (spares > 0) this.#beginMove(code, size, oneIn(random, 4) ? "copying" : "joint");
    const [downOneIn, fullOneIn] = [pick(random, [3, 4, 8]), pick(random, [3, 100, 100])];
    for (const id of sim.ids)
      if (oneIn(random, downOneIn)) this.down.add(id);
      else if (oneIn(random, fullOneIn)) this.full.add(id);
    // A move stays at its stage while the new member is down.
    if (spares > 0 && !oneIn(random, 4)) this.down.add(size);
    for (const id of this.down) sim.member(id).kill();
    for (const id of this.full) sim.member(id).isAtReserve = true;
    if (regions > 1 && oneIn(random, 2)) this.isolated = sim.regionOf(pickFrom(random, sim.ids));
    this.cluster.cutOff(this.isolated);
    sim.pass(NOTICED_MS);
  }

  /** Pauses a member until its peers find it unsteady. It serves again afterward. */
  #flap(id: number): void {
    const { sim } = this.cluster;
    for (let round = 0; round < 4; round++) {
      sim.member(id).pause();
      sim.pass(1_500);
      sim.member(id).resume();
      sim.pass(1_500);
    }
    if (sim.members.some(({ process }) => process?.api?.routing.avoids(id))) this.reached.add("unsteady");
  }

  #beginMove(code: CoreCode, id: number, stage: string): void {
    const { sim } = this.cluster;
    addMember({ sim, codeOf: () => code }, id);
    sim.passUntil(120_000, () =>
      sim.latestTopology.preferenceLists.some(({ move }) => move?.stage === stage),
    );
  }

  predictionAt(code: CoreCode, client: number, partition: number): core.Availability | undefined {
    const topology = this.cluster.sim.member(client).process?.api?.topology;
    const serves = (id: number): boolean =>
      !this.down.has(id) && this.isolated.includes(id) === this.isolated.includes(client);
    if (topology?.preferenceLists[partition]?.move?.stage === "joint") this.reached.add("joint quorum");
    return topology && code.availabilityIn(topology, serves, (id) => this.full.has(id))(1)[partition];
  }
}

function tagIn(partition: number): string {
  for (let tag = 0; ; tag++)
    if (core.partitionOfSlot(core.slotOf(Buffer.from(String(tag))), PARTITIONS) === partition)
      return `{${tag}}`;
}

/** Sends each kind of request for each partition, and returns the wrong predictions. */
function wrongPredictions(code: CoreCode, seed: number, reached = new Set<string>()): string[] {
  const trial = new Trial(code, seed);
  const { cluster, policy, random } = trial;
  const clients = cluster.servers.filter((id) => !trial.down.has(id));
  const wrong: string[] = [];
  for (let partition = 0; partition < PARTITIONS && clients.length > 0; partition++) {
    const [client, tag] = [pickFrom(random, clients), tagIn(partition)];
    const setIs = core.POLICIES[policy].hasPlainWrites ? "plainWrites" : "conditionalWrites";
    const requests = [
      ["reads", `GET ${tag}read`],
      [setIs, `SET ${tag}plain 1`],
      ["conditionalWrites", `INCR ${tag}counter`],
    ] as const;
    for (const [kind, command] of requests) {
      const before = trial.predictionAt(code, client, partition)?.[kind];
      const reply = JSON.stringify(cluster.ask(client, command));
      // A move may have advanced meanwhile.
      if (before !== trial.predictionAt(code, client, partition)?.[kind]) continue;
      trial.reached.add(`${policy} ${kind} ${before}`);
      if (before === reply.startsWith('"-'))
        wrong.push(
          `seed ${seed}, ${policy}, member ${client}: ${kind} is ${before}, but ${command} gives ${reply}`,
        );
    }
  }
  for (const state of trial.reached) reached.add(state);
  return wrong;
}

test("requests work exactly where they are predicted to", () => {
  const reached = new Set<string>();
  const wrong = Array.from({ length: SEEDS }, (_, seed) => wrongPredictions(core, seed, reached));
  expect(wrong.flat()).toEqual([]);
  const predictions = core.CONFLICT_POLICIES.flatMap((policy) =>
    ["reads", "conditionalWrites", ...(core.POLICIES[policy].hasPlainWrites ? ["plainWrites"] : [])].flatMap(
      (kind) => [`${policy} ${kind} true`, `${policy} ${kind} false`],
    ),
  );
  expect([...reached].toSorted()).toEqual([...predictions, "joint quorum", "unsteady"].toSorted());
});

const AVAILABILITY = "cluster/topology/availability.ts";
const overSeeds =
  (count: number) =>
  (code: CoreCode): string[] =>
    Array.from({ length: count }, (_, seed) => wrongPredictions(code, seed)).flat();
const firstSeeds = overSeeds(20);

testPlanted([
  {
    bug: "conditional writes are predicted from the client's region alone",
    problem: /conditionalWrites is/,
    patches: [patch(AVAILABILITY, "hasQuorum(acceptors, stores)", "hasQuorum([local], stores)")],
    run: firstSeeds,
    isNightly: true,
  },
  {
    bug: "a fallback coordinates a write that needs it to stand in, because another replica is full",
    problem: /plainWrites is true/,
    patches: [patch("coordinator/write/writes.ts", "!isDiskFull(replica)", "true")],
    run: overSeeds(4),
  },
]);

test("status and the console name the same keys, when most members of a region serve but not most replicas", () => {
  const cluster = new VirtualCluster({ regions: 2, members: 10 });
  cluster.cutOff([1, 2, 3, 4, 5]);
  for (const id of [4, 5]) cluster.sim.member(id).kill();
  cluster.sim.pass(NOTICED_MS);
  const failing = Array.from({ length: PARTITIONS }, (_, partition) =>
    cluster.ask(1, `GET ${tagIn(partition)}`),
  );
  const share = `${Math.ceil((100 * failing.filter((reply) => reply !== null).length) / PARTITIONS)}% of the keys`;
  const reports = [1, 2, 3].map((id): [number, MemberReport] => {
    const status = ADMIN_ANSWERS.STATUS.parse(JSON.parse(cluster.ask(id, "KV.ADMIN STATUS") as string));
    return [
      id,
      { status, advice: [], rates: { reads: 0, writes: 0 }, hotKeys: { reads: [], writes: [] }, events: [] },
    ];
  });
  const member = cluster.sim.member(1).process?.api ?? expect.unreachable();
  const { health, findings, availability } = overviewOf(member, new Map(reports), null);
  expect(health.text).toContain(`${share} in region-1 have no quorum`);
  expect(findings.errors[0]).toContain(
    `requests that need a local quorum in namespace default, for ${share}`,
  );
  expect(availability).toEqual([["none", "unknown"]]);
});
