/**
 * Schedules in which another region serves a `merge` key (design/regions.md#failover). The checkers are those
 * of the scenario.
 */
import type { CoreCode } from "../environment/core-code.ts";
import { type MergeCommand, type MergeOperation, indexesIn } from "../history/merge-history.ts";
import { patch } from "../mutants/mutant.ts";
import { unsteadyAccordingTo } from "../scenarios/gray-failures.ts";
import { MERGE_LIMITS, MergeSteps } from "../scenarios/merge-steps.ts";
import { mergeScenario } from "../scenarios/merge.ts";
import { type PlantedSchedule, testPlanted } from "./planted.fixture.ts";

/** Three regions of three members. The client's member is 3, and the key's proposer is member 1. */
class Outage extends MergeSteps {
  readonly key = this.restores.script.keyAt(1, 2, 3);
  readonly stale: string[] = [];

  start(more: Partial<MergeCommand> = {}): MergeOperation {
    return this.send(3, this.key, { name: "INCR", field: "", ttlMs: 0, ...more });
  }

  /** Runs a command, which must find all increments that its client has had acknowledged. */
  run(more: Partial<MergeCommand> = {}): void {
    const earlier = this.operations.filter(({ name, isCertain }) => name === "INCR" && isCertain);
    const operation = this.start(more);
    this.until(() => operation.endedUs < Infinity);
    const found = indexesIn(operation.executions[0]?.before.fields.get("") ?? 0n);
    if (operation.isCertain && earlier.some(({ index }) => !found.includes(index)))
      this.stale.push(`stale: ${operation.name} misses an increment of its own client`);
  }

  /** Advances in steps that are shorter than a message's delay. */
  until(isMet: () => boolean): void {
    for (let steps = 0; steps < 100_000 && !isMet(); steps++) this.sim.pass(0.05);
  }

  /** Kills two members of the first region. Afterward, no request may fail. */
  killMajority(): void {
    for (const id of [1, 2]) this.sim.member(id).kill();
    this.restarts += 2;
    this.sim.pass(50);
    this.availableSinceUs = this.sim.scheduler.nowUs;
  }

  /** Sends an increment, and waits until `member` is storing its result. */
  commitAt(member: number): void {
    const stored = (): string => String(this.records([member]).get(this.key));
    const before = stored();
    this.start();
    this.until(() => stored() !== before);
  }

  /** Sends an increment, and waits until a proposer has evaluated it. */
  propose(): void {
    const operation = this.start();
    this.until(() => operation.executions.length > 0);
  }
}

/** Hints and anti-entropy take ten seconds or more, as they would with a large backlog. */
const limits = { ...MERGE_LIMITS, hintRetryMsMin: 20_000, hintRetryMsMax: 20_000, repairIntervalMs: 60_000 };

function schedule(steps: (outage: Outage) => void): PlantedSchedule["run"] {
  return (code: CoreCode) => {
    const outage = new Outage(code, 9, { replicas: 3, limits });
    outage.sim.pass(1_000);
    outage.run();
    outage.sim.pass(200);
    outage.impaired.add(outage.regionOf(3));
    steps(outage);
    outage.availableSinceUs = Infinity;
    for (const member of outage.sim.members) {
      member.resume();
      member.boot();
    }
    outage.reconnect();
    outage.restores.settle();
    // The next write in each region completes any unfinished proposal.
    for (const member of [1, 4, 7]) outage.send(member, outage.key, { name: "INCR", field: "", ttlMs: 0 });
    outage.converge();
    return [...outage.judge(), ...outage.stale];
  };
}

/** The increment is committed in its own region, but the proposer dies before it answers. */
const lostAnswer = schedule((outage) => {
  outage.commitAt(3);
  outage.killMajority();
  outage.sim.pass(500);
});

/** The same happens in the region that serves the key, and a third region could take its place. */
const lostRemoteAnswer = schedule((outage) => {
  outage.killMajority();
  outage.availableSinceUs = Infinity;
  outage.commitAt(6);
  for (const id of [4, 5, 6]) outage.sim.member(id).kill();
  outage.sim.pass(500);
});

/** Only the dead proposer has queued the last write for the other regions. */
const unshipped = schedule((outage) => {
  outage.run();
  outage.killMajority();
  outage.run({ name: "GET" });
  outage.run();
  outage.run({ isLocal: true });
});

/** One member is dead, and another flaps. It goes silent right after a write that could not fail over. */
const flappingSurvivor = schedule((outage) => {
  const { sim } = outage;
  sim.member(1).kill();
  outage.restarts++;
  for (let round = 0; round < 2; round++) {
    sim.isolate([2]);
    sim.pass(limits.suspectAfterMs + 1_000);
    for (const other of sim.ids) sim.healLinks([2, other]);
    sim.pass(3_000);
  }
  if (unsteadyAccordingTo(sim, [3]).join() !== "2") throw new Error("member 2 does not count as unsteady");
  outage.run({ isLocal: true });
  sim.isolate([2]);
  outage.run({ name: "GET" });
});

/**
 * One member returns, and forms a majority with the survivor, after the region that has served the key is cut
 * off.
 */
const returned = schedule((outage) => {
  const { sim } = outage;
  outage.killMajority();
  outage.run();
  outage.availableSinceUs = Infinity;
  outage.isolate(3);
  sim.member(2).boot();
  outage.until(() => sim.member(3).process?.api?.reachable(2) === true);
  outage.run();
});

/** One member is dead, and the proposer hangs in the middle of a write. */
const hungProposer = schedule((outage) => {
  const { sim } = outage;
  sim.member(1).kill();
  sim.pass(50);
  outage.propose();
  sim.member(2).pause();
  sim.pass(2_500);
  outage.availableSinceUs = sim.scheduler.nowUs;
  outage.run();
  outage.run({ name: "GET" });
});

const DISPATCH = "coordinator/cas/conditional-dispatch.ts";
const ROUTE = "coordinator/cas/conditional-route.ts";
const FAILOVER = "coordinator/operation/failover.ts";
const IGNORES_OPEN_COPIES = patch(DISPATCH, "return !this.#hasOpenCopy;", "return true;");
const WITHOUT_SURVIVORS = patch(FAILOVER, "reachableAmong(deps, local) > 0", "false");

testPlanted([
  {
    bug: "a failover misses the writes of a steady survivor when an unsteady one goes silent",
    patches: [patch("coordinator/read/regions-get.ts", "deps.peers.unsteady.length > 0", "false")],
    run: flappingSurvivor,
    problem: /^stale/,
  },
  {
    bug: "a write fails over although it may have taken effect in its own region",
    patches: [IGNORES_OPEN_COPIES],
    run: lostAnswer,
    problem: /^doubled: /,
  },
  {
    bug: "a write fails over to a second region although it may have taken effect in the first",
    patches: [IGNORES_OPEN_COPIES],
    run: lostRemoteAnswer,
    problem: /^doubled: /,
  },
  {
    bug: "no other region serves a key",
    patches: [patch(FAILOVER, "request.mayFailOver === true", "false")],
    run: hungProposer,
    problem: /^refused: /,
  },
  {
    bug: "no other region serves a key in the stress scenario",
    patches: [patch(FAILOVER, "request.mayFailOver === true", "false")],
    run: (code) => mergeScenario(5, code),
    problem: /^refused: /,
    isNightly: true,
  },
  {
    bug: "another region serves local_quorum",
    patches: [patch(FAILOVER, "request.mayFailOver === true", "true")],
    run: unshipped,
    problem: /^not local: /,
  },
  {
    bug: "a write fails over without the record of the surviving replica",
    patches: [WITHOUT_SURVIVORS],
    run: unshipped,
    problem: /^stale: INCR/,
  },
  {
    bug: "a read fails over without the record of the surviving replica",
    patches: [WITHOUT_SURVIVORS],
    run: unshipped,
    problem: /^stale: GET/,
  },
  {
    bug: "the surviving replica does not store the result of another region",
    patches: [patch(ROUTE, "survivorQuorum(this.#deps, this.#asked.storageKey)", "null")],
    run: returned,
    problem: /^stale: INCR/,
  },
]);
