/**
 * Tests which members turn their clients away, and where they send them (design/requests.md#sick-members).
 */
import type { MemberId } from "@kvorum/core";
import type { CoreCode } from "../environment/core-code.ts";
import type { SimCluster } from "../environment/sim-cluster.ts";
import { GRAY_SETUPS, runGrayFailure } from "../scenarios/gray-failures.ts";
import { CALM_NETWORK, Script } from "../scenarios/script.ts";
import { testPlanted } from "./planted.fixture.ts";

const FILE = "member/client-routing.ts";
const [SIBLINGS, MERGE, STRONG] = [1, 2, 3];
const NOTICED_MS = 3_500;

function start(code: CoreCode, members: number, regions = 1): Script {
  const namespaces = [
    { name: "merge", policy: "merge", n: 3 },
    { name: "strong", policy: "strong", n: 3 },
  ] as const;
  const change = { regions, replicas: 3, partitions: 16, namespaces, network: CALM_NETWORK };
  const script = new Script({ members, code, change });
  script.form();
  return script;
}

/**
 * Compares, for each member in `expected`, the members to which it sends clients. A member that turns them
 * away omits itself.
 */
function check(
  sim: SimCluster,
  situation: string,
  expected: Readonly<Record<MemberId, readonly MemberId[]>>,
  namespace = SIBLINGS,
): string[] {
  sim.pass(NOTICED_MS);
  return Object.entries(expected).flatMap(([id, wanted]) => {
    const routing = sim.member(Number(id)).process?.api?.routing;
    const found = routing?.destinations(namespace).join();
    const isRight = found === wanted.join() && routing?.turnsAway(namespace) !== wanted.includes(Number(id));
    return isRight ? [] : [`${situation}: member ${id} sends its clients to ${found}`];
  });
}

function threeMembers(code: CoreCode): string[] {
  const { sim } = start(code, 3);
  sim.cut(1, 2);
  const problems = check(sim, "one link is cut", { 1: [1, 3], 2: [2, 3], 3: [1, 2, 3] });
  sim.cut(1, 3);
  problems.push(...check(sim, "a member that is cut off", { 1: [2, 3], 2: [2, 3] }));
  sim.healAll();
  return [...problems, ...check(sim, "healed", { 1: [1, 2, 3], 2: [1, 2, 3] })];
}

/** This needs a new cluster: after other faults, unsteady links would turn the clients away too. */
function stalledDisk(code: CoreCode): string[] {
  const script = start(code, 3);
  script.sim.member(1).disk.hang("all");
  script.put(2, "key");
  return check(script.sim, "a stalled disk", { 1: [2, 3], 2: [2, 3] });
}

function sixMembers(code: CoreCode): string[] {
  const { sim } = start(code, 6);
  const others = [2, 3, 4, 5, 6];
  for (const id of [3, 4, 5, 6]) sim.cut(1, id);
  const problems = check(sim, "a member reaches only one peer", { 1: others, 2: others, 3: others });
  sim.healAll();
  sim.pass(NOTICED_MS);
  const dead = sim.topology.preferenceLists[0]?.replicas.slice(0, 2) ?? [];
  for (const id of dead) sim.member(id).kill();
  const left = sim.ids.filter((id) => !dead.includes(id));
  return [
    ...problems,
    ...check(sim, "two replicas are dead", Object.fromEntries(left.map((id) => [id, left]))),
  ];
}

function twoRegions(code: CoreCode): string[] {
  const { sim } = start(code, 6, 2);
  sim.isolate([1, 2, 3]);
  const problems = check(sim, "a region is cut off", { 1: [1, 2, 3], 4: [4, 5, 6] }, MERGE);
  sim.healAll();
  // Only under `strong` does the first region serve the clients of the second.
  for (const id of [5, 6]) sim.member(id).kill();
  problems.push(...check(sim, "the last member of a region", { 4: [4] }, STRONG));
  problems.push(...check(sim, "that member under merge", { 4: [5, 6] }, MERGE));
  sim.isolate([4]);
  return [...problems, ...check(sim, "that member is cut off", { 4: [5, 6] }, STRONG)];
}

const KEEPS_CLIENTS = {
  file: FILE,
  find: `this.#coverage("steady", namespace) === "none" &&`,
  replace: "false &&",
};

testPlanted([
  {
    bug: "a member that is cut off keeps its clients",
    patches: [KEEPS_CLIENTS],
    run: threeMembers,
    problem: /^a member that is cut off: member 1/,
  },
  {
    bug: "a member that is cut off keeps its clients, whose requests fail",
    patches: [KEEPS_CLIENTS],
    run: (code) => runGrayFailure(code, GRAY_SETUPS["a member"], "outgoing packets are lost"),
    problem: /^a sick member kept a client/,
    isNightly: true,
  },
  {
    bug: "a member with a stalled disk keeps its clients",
    patches: [{ file: FILE, find: "if (isRefusing() && reached.length > 0) return true;", replace: "" }],
    run: stalledDisk,
    problem: /^a stalled disk: member 1/,
  },
  {
    bug: "members turn their clients away although their peers lack the same quorums",
    patches: [
      {
        file: FILE,
        find: "peers.impairmentOf(id) < this.#settledImpairment",
        replace: "this.#settledImpairment > 0",
      },
    ],
    run: sixMembers,
    problem: /^two replicas are dead/,
  },
  {
    bug: "members send clients to a peer that turns them away",
    patches: [
      { file: FILE, find: "return peers.impairmentOf(id) <= impairmentMax;", replace: "return true;" },
    ],
    run: sixMembers,
    problem: /^a member reaches only one peer: member 2/,
  },
  {
    bug: "the last member of a region turns away clients that other regions can serve",
    patches: [{ file: FILE, find: "return reads;", replace: "return spare >= 0;" }],
    run: twoRegions,
    problem: /^the last member of a region/,
  },
]);
