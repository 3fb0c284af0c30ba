/**
 * Members that are rolled back to a volume snapshot look intact, and serve until they meet a peer that
 * remembers more. Their writes must not silently replace those that they had replicated since the snapshot
 * (design/recovery.md#rollbacks).
 */
import * as core from "@kvorum/core";
import { IS_NIGHTLY } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { ENTRY_BYTES } from "../../../packages/core/src/algorithms/version/record-layout.ts";
import type { CoreCode } from "../../../packages/sim/src/environment/core-code.ts";
import { patch } from "../../../packages/sim/src/mutants/mutant.ts";
import { FAST_GC } from "../../../packages/sim/src/scenarios/tombstone-gc.ts";
import {
  type PlantedSchedule,
  testSlowPlanted,
} from "../../../packages/sim/src/schedules/planted.fixture.ts";
import { VirtualCluster, type VirtualClusterOptions } from "../../fixtures/virtual-cluster.fixture.ts";

/** The first region, which decides conditional writes by default. */
const HOME = [1, 2, 3];
const LIMITS = { repairIntervalMs: 4_000, regionRepairIntervalMs: 4_000, hintsMax: 0, timeoutMsMax: 5_000 };
/** Turns anti-entropy off where it could hide a bug by repairing a key before the next write. */
const NO_REPAIR = { ...LIMITS, repairIntervalMs: 1e9, regionRepairIntervalMs: 1e9 };

/** For a key of each type, the command that adds a word to it and the command that reads it. */
const TYPES = [
  ["{n}set", "SADD {n}set $", "SMEMBERS {n}set"],
  ["{n}hash", "HSET {n}hash $ 1", "HKEYS {n}hash"],
  ["{n}zset", "ZADD {n}zset 1 $", "ZRANGE {n}zset 0 -1"],
  ["{n}list", "RPUSH {n}list $", "LRANGE {n}list 0 -1"],
  ["{n}text", "APPEND {n}text $", "GET {n}text"],
] as const;

class Rollback extends VirtualCluster {
  readonly #words: string[] = [];
  readonly #counts: string[] = [];
  /**
   * The ledger entries found so far, by key. A later rollback also removes the entries of its own members.
   */
  readonly #logged = new Map<string, string[]>();
  #sum = 100;

  constructor(code: CoreCode, choices: VirtualClusterOptions) {
    super({ code, members: 6, regions: 2, limits: LIMITS, ...choices });
    this.ask(1, "INCRBY n 100 ; SADD {n}set before ; RPUSH {n}list before");
    this.sim.pass(1_000);
  }

  /** Returns a function that kills the members and rolls them back to their present state. */
  snapshot(members: readonly number[]): () => void {
    const copies = members.map((id) => [this.sim.member(id).disk, this.sim.member(id).disk.copy()] as const);
    return () => {
      this.kill(members);
      for (const [disk, copy] of copies) disk.restoreSnapshot(copy);
    };
  }

  kill(members: readonly number[]): void {
    for (const id of members) this.sim.member(id).kill();
  }

  /** Increments the counter, adds `word` to the other keys, and waits for replication. */
  write(member: number, amount: number, word: string, waitMs = 500): void {
    const count = this.#numberFrom(member, `INCRBY n ${amount}`);
    this.#counts.push(String(count));
    this.#sum += amount;
    this.#words.push(word);
    for (const [, command] of TYPES) this.#numberFrom(member, command.replace("$", word));
    this.sim.pass(waitMs);
  }

  #numberFrom(member: number, command: string): number {
    const reply = this.ask(member, command);
    if (typeof reply !== "number") throw new Error(`${command} answers ${JSON.stringify(reply)}`);
    return reply;
  }

  /**
   * Heals the network. Every write must then be part of its key's value, or in the ledger if it cannot be
   * merged.
   */
  problems(): string[] {
    const { sim } = this;
    sim.healLinks(sim.ids);
    sim.pass(12_000);
    const [reader, merges] = [sim.ids.length, sim.options.policy === "merge"];
    const found = (key: string, read: string): string => {
      const value = this.ask(reader, `KV.DEFAULTS R all ; ${read}`);
      const isMerged = merges && key !== "{n}list" && key !== "{n}text";
      this.#logged.set(key, [...(this.#logged.get(key) ?? []), ...this.ledger(reader, key)]);
      return JSON.stringify([value, isMerged ? [] : this.#logged.get(key)]);
    };
    const missing = (wanted: readonly string[], text: string): string[] =>
      wanted.filter((each) => !text.includes(each)).map((each) => `lost: ${each} is not in ${text}`);
    return [
      ...missing(merges ? [String(this.#sum)] : this.#counts, found("n", "GET n")),
      ...TYPES.flatMap(([key, , read]) => missing(this.#words, found(key, read))),
    ];
  }
}

type Steps = (cluster: Rollback) => void;

function schedule(steps: Steps, choices: VirtualClusterOptions): PlantedSchedule["run"] {
  return (code) => {
    const cluster = new Rollback(code, choices);
    steps(cluster);
    return cluster.problems();
  };
}

/**
 * Rolls the first region back to before a replicated write, and starts it without a link. Returns the
 * rollback for another use.
 */
function startIsolated(cluster: Rollback): () => void {
  const rollBack = cluster.snapshot(HOME);
  cluster.write(1, 50, "between");
  rollBack();
  cluster.cutOff(HOME);
  cluster.start(HOME);
  return rollBack;
}

/**
 * Delays the second region's messages to the first, from the first chunk that matches. Null releases them.
 */
function holdFromFar({ sim }: Rollback, matches: ((chunk: Uint8Array) => boolean) | null): void {
  for (const near of HOME) for (const far of [4, 5, 6]) sim.network.hold(far, near, matches);
}

const isolated: Steps = (cluster) => {
  startIsolated(cluster);
  cluster.write(1, 1, "after");
};

const twice: Steps = (cluster) => {
  const rollBack = startIsolated(cluster);
  cluster.write(1, 1, "after");
  expect(cluster.problems()).toEqual([]);
  rollBack();
  cluster.cutOff(HOME);
  cluster.start(HOME);
  cluster.write(2, 7, "again");
};

/**
 * The snapshot is taken of stopped members, and the write comes before the other region's handshakes arrive.
 */
const slowLink: Steps = (cluster) => {
  cluster.kill(HOME);
  const rollBack = cluster.snapshot(HOME);
  cluster.start(HOME);
  cluster.write(1, 50, "between");
  rollBack();
  holdFromFar(cluster, () => true);
  cluster.start(HOME);
  cluster.write(1, 1, "after");
  holdFromFar(cluster, null);
};

/**
 * By its second start, the region's journals and clocks have passed those that the other region remembers.
 */
function restartedAgain(code: CoreCode): string[] {
  const cluster = new Rollback(code, { policy: "merge", limits: NO_REPAIR });
  startIsolated(cluster);
  for (let i = 0; i < 60; i++) cluster.ask(1, "INCR other");
  cluster.kill(HOME);
  cluster.start(HOME);
  cluster.heal();
  const count = cluster.ask(1, "GET n");
  return count === "150" ? [] : [`lost: the region still reads ${JSON.stringify(count)}`];
}

/**
 * The other region hears only from the first replica after the snapshot, so it finds nothing wrong with the
 * other two.
 */
const oneDetected: Steps = (cluster) => {
  const { sim } = cluster;
  const { replicas } = core.preferenceListOf(
    core.seenBy(sim.latestTopology, 1),
    core.slotOf(Buffer.from("n")),
  );
  for (const near of replicas.slice(1)) for (const far of [4, 5, 6]) sim.cut(near, far);
  // The cut connections must time out, or their messages would arrive after the healing.
  sim.pass(25_000);
  const rollBack = cluster.snapshot(HOME);
  cluster.write(1, 50, "between");
  expect(cluster.ask(4, "GET n")).toBe("150");
  rollBack();
  sim.healLinks(sim.ids);
  // Anti-entropy runs once after a start, and must not repair the keys yet.
  holdFromFar(cluster, (chunk) => Buffer.from(chunk).includes("{n}"));
  cluster.start(HOME);
  sim.pass(3_000);
  cluster.write(replicas[1] ?? 0, 1, "after");
  holdFromFar(cluster, null);
};

/**
 * Only `rolled` and `informed` learn of a write. Then `rolled` forms a quorum with the members that have
 * missed it.
 */
function withUninformed(rolled: number[], informed: number[], uninformed: number[]): Steps {
  return (cluster) => {
    cluster.cutOff(uninformed);
    cluster.sim.pass(2_000);
    const rollBack = cluster.snapshot(rolled);
    cluster.write(1, 50, "between");
    rollBack();
    cluster.sim.healLinks(cluster.sim.ids);
    cluster.cutOff(informed);
    cluster.start(rolled);
    cluster.sim.pass(2_000);
    cluster.write(uninformed[0] ?? 0, 1, "after");
  };
}

/** The region recovers from a majority of the other region, which has missed the write. */
const emptyDisks: Steps = (cluster) => {
  cluster.kill([4, 5]);
  cluster.write(1, 50, "between", 3_000);
  cluster.cutOff([6]);
  cluster.kill(HOME);
  for (const id of HOME) cluster.sim.member(id).disk.lose();
  cluster.start([...HOME, 4, 5]);
  cluster.write(1, 1, "after");
};

const oneMember = withUninformed([1], [2], [3]);
const CASES: [title: string, steps: Steps, choices?: VirtualClusterOptions][] = [
  ["a region that is rolled back twice", twice],
  ["a rolled-back region that serves before its links are up", slowLink],
  ["a region with empty disks", emptyDisks],
  ["a rolled-back member", oneMember, { members: 3, regions: 1 }],
];

for (const policy of IS_NIGHTLY ? (["merge", "siblings"] as const) : (["siblings"] as const))
  test.each(CASES)(`%s erases no replicated write under ${policy}`, (_title, steps, choices = {}) => {
    expect(schedule(steps, { ...choices, policy })(core)).toEqual([]);
  });

test.each(["lww", "strong"] as const)(
  "a rolled-back region erases no replicated write under %s",
  (policy) => {
    expect(schedule(isolated, { policy })(core)).toEqual([]);
  },
);

test("a rolled-back region erases no write that a majority of regions has decided", () => {
  const steps: Steps = (cluster) => {
    const { sim } = cluster;
    const change = { kind: "decide", namespace: 1, regions: core.regionNames(sim.latestTopology) } as const;
    expect(
      cluster.run((done) =>
        cluster.inProcess(1, () => sim.member(1).process?.api?.changeMembers(change, 5_000, done)),
      ),
    ).toBe("OK");
    sim.pass(10_000);
    withUninformed(HOME, [4, 5, 6], [7, 8, 9])(cluster);
  };
  expect(schedule(steps, { policy: "strong", members: 9, regions: 3 })(core)).toEqual([]);
});

test.each([0, 20_000])("a plain write survives a command that runs %i ms after a rollback", (delayMs) => {
  const cluster = new Rollback(core, {});
  const rollBack = cluster.snapshot(HOME);
  cluster.ask(1, "SET n 500 ; SET untouched 1");
  cluster.sim.pass(500);
  rollBack();
  cluster.cutOff(HOME);
  cluster.start(HOME);
  cluster.sim.pass(delayMs);
  cluster.ask(1, "INCR n");
  cluster.heal();
  expect(new Set([cluster.ask(4, "GET n"), ...cluster.ledger(4, "n")])).toEqual(new Set(["101", "500"]));
  expect(cluster.ask(1, "GET untouched")).toBe("1");
});

type Change = (api: core.MemberApi, done: (code: string) => void, code: CoreCode) => void;

function requesting(request: core.TopologyRequest): Change {
  return (api, done) => api.changeMembers(request, 5_000, done);
}

function codeOf(cluster: Rollback, member: number, change: Change, code: CoreCode = core): string {
  const api =
    cluster.sim.member(member).process?.api ?? expect.unreachable(`member ${member} is not running`);
  return cluster.run((done) => cluster.inProcess(member, () => change(api, done, code)));
}

/** Changes that cannot be merged with those that a rollback has undone. */
const CHANGES: Readonly<Record<string, Change>> = {
  users: (api, done, code) =>
    code.runTask(
      api.users.replace(null, Buffer.from(JSON.stringify({ format: 1, changedMs: 1, users: [] }))),
      (end) => done(end instanceof code.TaskError ? end.code : "OK"),
    ),
  namespaces: (api, done) =>
    api.createNamespace(
      { name: "new", policy: "siblings", n: 3, timeoutMs: 5_000 },
      { onNamespaceCreated: (_tag, code) => done(code) },
      0,
    ),
  members: requesting({ kind: "weigh", member: 2, weight: 3 }),
  regions: requesting({ kind: "add-region", region: "new" }),
  feeds: requesting({ kind: "reader", name: "feed:new", region: "region-1", isListed: true }),
};

/**
 * The first region forgets a topology that the second one uses. Member 3 then also loses its disk, and
 * recovers from the other two.
 */
function changeInIsolation(code: CoreCode): string[] {
  const cluster = new Rollback(code, {});
  const { sim } = cluster;
  const unexpected = (members: readonly number[], expected: string): string[] =>
    members.flatMap((member) =>
      Object.entries(CHANGES).flatMap(([what, change]) => {
        const ended = codeOf(cluster, member, change, code);
        return ended === expected ? [] : `a change of ${what} at member ${member} ends in ${ended}`;
      }),
    );
  const rollBack = cluster.snapshot(HOME);
  expect(codeOf(cluster, 1, requesting({ kind: "pause", isPaused: true }))).toBe("OK");
  rollBack();
  cluster.cutOff(HOME);
  sim.member(3).disk.lose();
  cluster.start(HOME);
  const problems = unexpected([3, 1], "QUORUM");
  if (problems.length > 0) return problems;
  cluster.heal();
  expect(sim.members.map(({ process }) => process?.api?.topology.isPaused)).not.toContain(false);
  return unexpected([1], "OK");
}

test("a region that has restarted in isolation can give up the other region, but none of its own members", () => {
  const cluster = new Rollback(core, {});
  startIsolated(cluster);
  cluster.kill([3]);
  cluster.sim.pass(2_000);
  const requests: core.TopologyRequest[] = [
    { kind: "remove", member: 3, state: "lost" },
    { kind: "abandon", members: [3] },
    { kind: "abandon", members: [4, 5, 6] },
    { kind: "remove", member: 3, state: "lost" },
  ];
  const codes = requests.map((request) => codeOf(cluster, 1, requesting(request)));
  expect(codes).toEqual(["QUORUM", "INVALID", "OK", "OK"]);
});

test("writes after a rollback are logged if their partitions are discarded as outdated", () => {
  const cluster = new Rollback(core, { policy: "merge", limits: FAST_GC });
  cluster.ask(1, "SET {n}deleted 1");
  const rollBack = cluster.snapshot(HOME);
  cluster.ask(1, "INCRBY n 50 ; DEL {n}deleted");
  cluster.sim.pass(60_000);
  expect(cluster.stored(4, "{n}deleted")).toBeNull();
  rollBack();
  cluster.cutOff(HOME);
  cluster.start(HOME);
  cluster.ask(1, "INCR n");
  cluster.heal();
  expect([cluster.ask(1, "MGET n {n}deleted"), cluster.ledger(1, "n")]).toEqual([["150", null], ["101"]]);
});

/** Restarts single members and the whole region in turn, and writes as soon as there is a quorum. */
function restarts(policy: "merge" | "siblings", actorsMax: number): PlantedSchedule["run"] {
  return (code) => {
    const cluster = new Rollback(code, { policy });
    const { sim } = cluster;
    for (let round = 0; round < (IS_NIGHTLY ? 24 : 4); round++) {
      const members = round % 2 === 0 ? HOME : [1 + (round % 3)];
      cluster.kill(members);
      sim.pass(2_000);
      for (const id of members) sim.member(id).boot();
      sim.passUntil(5_000, () => sim.isFullyUp(HOME));
      cluster.serve(members);
      expect(cluster.askConcurrently([[1, "INCR n"]])).toEqual([101 + round]);
    }
    const length = core.contextOf(cluster.stored(1, "n")).length / ENTRY_BYTES;
    return length > actorsMax ? [`too many actors: ${length}`] : [];
  };
}

const CHECK = "cluster/peers/rollback-check.ts";
const NEVER_WAITS = patch("coordinator/cas/attempt.ts", "isRecent && hasTime", "false");

testSlowPlanted([
  {
    bug: "a rolled-back region forks the topology",
    run: changeInIsolation,
    patches: [patch("membership/moves/proposal.ts", "links.rollbacks.hasRestartedInIsolation", "false")],
    problem: /^a change of members at member 3 ends in OK/,
  },
  {
    bug: "a member that has recovered from a rolled-back region trusts its data",
    run: changeInIsolation,
    patches: [patch(CHECK, "this.#startedEmpty &&", "false &&")],
    problem: /^a change of users at member 3 ends in OK/,
  },
  {
    bug: "a restarted region continues its actors",
    run: schedule(isolated, { policy: "merge" }),
    patches: [patch(CHECK, "isAsked(peer) &&", "peer.isPartner &&")],
    problem: /^lost: 151/,
  },
  {
    bug: "conditional writes ignore the actor floor",
    run: schedule(isolated, {}),
    patches: [patch("algorithms/version/cas-actor.ts", "actorEpoch + actorFloor", "actorEpoch")],
    problem: /^lost: 150/,
  },
  {
    bug: "a second restart hides a rollback",
    run: restartedAgain,
    patches: [patch("member/boot.ts", "...memory.starts,", "")],
    problem: /^lost: /,
  },
  {
    bug: "a member trusts its data although its partner was rolled back",
    run: schedule(oneDetected, { limits: NO_REPAIR }),
    patches: [patch("member/background.ts", "links.rollbacks.floorOf(self)", "0")],
    problem: /^lost: /,
  },
  ...(
    [
      ["merge", 1],
      ["siblings", 8],
    ] as const
  ).map(([policy, actorsMax]) => ({
    bug: `every restart adds an actor under ${policy}`,
    run: restarts(policy, actorsMax),
    patches: [NEVER_WAITS],
    problem: /^too many actors: /,
    // The gate's few restarts cannot exceed the larger limit.
    isNightly: actorsMax > 1,
  })),
]);
