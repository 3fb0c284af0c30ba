/**
 * A fault that comes and goes costs no more than a clean one, and nothing else counts as one
 * (design/topology.md#unsteady-links).
 */
import * as core from "@kvorum/core";
import { DEFAULT_LIMITS, type MemberId, Prng } from "@kvorum/core";
import { expect, test } from "vitest";
import type { CoreCode } from "../environment/core-code.ts";
import { between } from "../environment/draws.ts";
import type { SimCluster } from "../environment/sim-cluster.ts";
import { patch } from "../mutants/mutant.ts";
import {
  GRAY_SETUPS,
  type GraySetup,
  type RecurringFailure,
  runRecurringFailure,
  unsteadyAccordingTo,
} from "../scenarios/gray-failures.ts";
import { Script } from "../scenarios/script.ts";
import { testSlowPlanted } from "./planted.fixture.ts";

const STEADINESS = "cluster/peers/steadiness.ts";
const ROUTING = "member/client-routing.ts";
const FLAPS = "the link is down for 2 seconds of every 5";
const COSTS = /requests failed or were slow/;

const MEMBER = GRAY_SETUPS["a member"];
const FIRST_REGION = GRAY_SETUPS["the deciding region of three"];

function recurring(setup: GraySetup, failure: RecurringFailure): (code: CoreCode) => string[] {
  return (code) => runRecurringFailure(code, setup, failure);
}

const flappingMember = recurring(MEMBER, FLAPS);

function start(code: CoreCode, n = 3): Script {
  const namespaces = [{ name: "other", policy: "siblings", n }] as const;
  const script = new Script({
    members: 3,
    code,
    change: { namespaces, partitions: 16, limits: DEFAULT_LIMITS },
  });
  script.form();
  return script;
}

function turningAway(sim: SimCluster): MemberId[] {
  return sim.ids.filter((id) => sim.member(id).process?.api?.routing.turnsAway(1) === true);
}

function alarms(sim: SimCluster): string[] {
  return unsteadyAccordingTo(sim, sim.ids).map((id) => `false alarm about member ${id}`);
}

/** Interrupts the links of `ids` four times, and compares the members that then turn their clients away. */
function flap(sim: SimCluster, ids: readonly MemberId[], expected: readonly MemberId[]): string[] {
  for (let round = 0; round < 4; round++) {
    for (const id of ids) sim.isolate([id]);
    sim.pass(2_000);
    sim.healAll();
    sim.pass(3_000);
  }
  const found = turningAway(sim).join();
  return found === expected.join() ? [] : [`the members [${found}] turn their clients away`];
}

/**
 * Every member is short of CPU time: it often pauses briefly, and sometimes for longer than its peers wait.
 */
function slowCluster(code: CoreCode): string[] {
  const { sim } = start(code);
  const random = new Prng(1);
  const problems = new Set<string>();
  for (let round = 0; round < 40; round++)
    for (const member of sim.members) {
      member.pause();
      sim.pass(between(random, 100, 900));
      member.resume();
      sim.pass(200);
      for (const text of alarms(sim)) problems.add(text);
    }
  return [...problems];
}

/**
 * The verdict is taken after ten seconds, because a member cannot know at once that its own disk is slow too.
 */
function slowDisks(code: CoreCode): string[] {
  const script = start(code);
  const { sim } = script;
  const problems = new Set<string>();
  for (const { disk } of sim.members) disk.slowness = 3_000;
  for (let ms = 0; ms < 30_000; ms += 200) {
    script.put(1, `key-${ms}`);
    sim.pass(200);
    if (ms >= 10_000) for (const text of alarms(sim)) problems.add(text);
  }
  return [...problems];
}

/** Pauses that are too short for a suspicion must not be mistaken for packet loss. */
function briefPauses(code: CoreCode): string[] {
  const { sim } = start(code);
  for (let round = 0; round < 20; round++) {
    sim.member(2).pause();
    sim.pass(400);
    sim.member(2).resume();
    sim.pass(1_000);
  }
  return alarms(sim);
}

/**
 * Loss that is too light to silence a link. It affects one link only, so both ends still have a steady
 * quorum.
 */
function lightLoss(code: CoreCode): string[] {
  const { sim } = start(code);
  sim.network.lose(1, 2, 0.04);
  sim.pass(20_000);
  if (turningAway(sim).length > 0) return ["a member with a steady quorum turns its clients away"];
  return unsteadyAccordingTo(sim, [1]).join() === "2" ? [] : ["no status names the lossy link"];
}

function restarts(code: CoreCode): string[] {
  const script = start(code);
  const { sim } = script;
  for (let round = 0; round < 3; round++) {
    sim.member(2).process?.api?.leave();
    sim.pass(100);
    sim.member(2).kill();
    sim.pass(2_000);
    sim.member(2).boot();
    script.awaitFullyUp();
  }
  sim.pass(500);
  return alarms(sim);
}

function forgetfulFirewall(code: CoreCode): string[] {
  const script = start(code);
  const { sim } = script;
  for (const a of sim.ids) for (const b of sim.ids) sim.network.forget(a, b);
  sim.pass(1_300);
  const writes = sim.ids.map((id) =>
    script.put(id, `key-${id}`, { valueBytes: DEFAULT_LIMITS.bulkBytesMin }),
  );
  sim.pass(500);
  return writes.some(({ ending }) => ending !== "ok")
    ? ["writes still fail on the dead connections"]
    : alarms(sim);
}

test("a preempted proposer does not back off for longer because one deciding region flaps", () => {
  const setup = { seed: 5020130, regions: 4, membersPerRegion: 3, part: "region", member: 10 } as const;
  expect(runRecurringFailure(core, setup, FLAPS)).toEqual([]);
});

testSlowPlanted([
  {
    bug: "failure detection has no memory",
    patches: [patch("cluster/peers/lapses.ts", "this.penalty - excused >=", "0 >=")],
    run: flappingMember,
    problem: COSTS,
  },
  {
    bug: "lapses are never forgotten",
    patches: [patch("cluster/peers/lapses.ts", "this.forgetUntil(nowMs - MEMORY_MS);", "")],
    run: flappingMember,
    problem: /still avoided/,
  },
  {
    bug: "a member is not told that its peers find it unsteady",
    patches: [patch("cluster/peers/pings.ts", "= status.findsUnsteady", "= false")],
    run: recurring(MEMBER, "the process pauses for 2 seconds of every 5"),
    problem: /a sick member kept a client/,
    isNightly: true,
  },
  {
    bug: "retransmissions do not count",
    patches: [patch(STEADINESS, "if (hasJumped &&", "if (false &&")],
    run: lightLoss,
    problem: /no status names/,
  },
  {
    bug: "a slow disk does not count",
    patches: [patch(STEADINESS, "isDiskSlow && !peer.isDiskSlow", "false")],
    run: recurring(MEMBER, "the disk stays very slow"),
    problem: COSTS,
  },
  {
    bug: "a proposer behind a lossy link is asked first",
    patches: [
      patch(ROUTING, "if (!this.hasUnsteadyLinks) return false;", "return false;"),
      patch(ROUTING, "if (!this.hasUnsteadyLinks) return members;", "return members;"),
    ],
    run: recurring(FIRST_REGION, "a third of the packets are lost"),
    problem: COSTS,
    isNightly: true,
  },
  {
    bug: "all members turn their clients away when all links flap",
    patches: [
      patch(ROUTING, "peers.impairmentOf(id) < this.#settledImpairment", "this.#settledImpairment > 0"),
    ],
    run: (code) => flap(start(code).sim, [1, 2, 3], []),
    problem: /\[1,2,3\] turn/,
  },
  {
    bug: "a flapping member keeps its clients because its peers need it for some keys",
    patches: [patch(ROUTING, "return 1 + topology", "return 1 + 0 * topology")],
    run: (code) => flap(start(code, 2).sim, [2], [2]),
    problem: /\[\] turn/,
  },
  {
    bug: "the members of a slow cluster blame each other",
    patches: [patch(STEADINESS, "EXCUSED_TIMES = 2", "EXCUSED_TIMES = 0")],
    run: slowCluster,
    problem: /false alarm/,
  },
  {
    bug: "members with equally slow disks blame each other",
    patches: [patch(STEADINESS, "disk.isSlow && !this.#wasDiskSlow", "false")],
    run: slowDisks,
    problem: /false alarm/,
  },
  {
    bug: "a brief pause counts as a lost packet",
    patches: [patch(STEADINESS, " && !wasPeerPaused", "")],
    run: briefPauses,
    problem: /false alarm/,
  },
  {
    bug: "a restart counts against a member",
    patches: [patch(STEADINESS, "if (hasRestarted) {", "if (false) {")],
    run: restarts,
    problem: /false alarm/,
  },
  {
    bug: "no spare link is dialed",
    patches: [patch("cluster/peers/spare-links.ts", "peer.dialers.foreground?.dialSpare();", "")],
    run: forgetfulFirewall,
    problem: /dead connections/,
  },
]);
