/**
 * Checks that wrong clocks in one part of a cluster do no more harm to the rest than switching that part off
 * (design/clocks.md#regional-time).
 */
import * as core from "@kvorum/core";
import { IS_NIGHTLY } from "@kvorum/testkit";
import { expect, test } from "vitest";
import type { CoreCode } from "../../../packages/sim/src/environment/core-code.ts";
import { patch } from "../../../packages/sim/src/mutants/mutant.ts";
import { testPlanted } from "../../../packages/sim/src/schedules/planted.fixture.ts";
import { keyIn } from "../../../packages/sim/src/schedules/regions.fixture.ts";
import { VirtualCluster, type VirtualClusterOptions } from "../../fixtures/virtual-cluster.fixture.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const KEYS = ["a", "b", "c", "d", "e", "f"];

interface Layout extends VirtualClusterOptions {
  /** The members whose clocks become wrong. */
  readonly wrong: readonly number[];
}

const TWO_REGIONS: Layout = { members: 6, regions: 2, policy: "merge", wrong: [4, 5, 6] };
const TWO_MEMBERS: Layout = { members: 2, regions: 2, policy: "merge", wrong: [2] };
const DECIDER: Layout = { members: 2, regions: 2, wrong: [1] };
const MAJORITY: Layout = { members: 3, regions: 3, policy: "strong", wrong: [1] };
const HALF_A_REGION: Layout = { members: 4, wrong: [3, 4] };
/** Some heartbeats are always in flight on this network. */
const FREQUENT_HEARTBEATS = { delayUs: 20_000, limits: { pingEveryMs: 25 } };

class Clocks extends VirtualCluster {
  readonly problems: string[] = [];
  readonly wrong: readonly number[];
  readonly healthy: readonly number[];
  /** A member with a correct clock, and one with a wrong clock. */
  readonly here: number;
  readonly there: number;

  constructor(code: CoreCode, layout: Layout) {
    super({ ...layout, code });
    this.wrong = layout.wrong;
    this.healthy = this.sim.ids.filter((id) => !layout.wrong.includes(id));
    [this.here = 0] = this.healthy;
    [this.there = 0] = this.wrong;
    if (layout.policy === "strong")
      this.change({ kind: "decide", namespace: 1, regions: core.regionNames(this.sim.topology) });
    this.sim.pass(1_000);
  }

  change(request: core.TopologyRequest): void {
    const { api } = this.sim.member(this.here).process ?? {};
    const code = this.run((done) => api?.changeMembers(request, 5_000, done));
    if (code !== "OK" || !this.sim.passUntil(MINUTE_MS, () => this.sim.isSettled(this.healthy)))
      throw new Error(`${request.kind} did not complete`);
  }

  step(offsetMs: number, members = this.wrong): void {
    for (const id of members) this.sim.member(id).stepClock(offsetMs);
    this.sim.pass(3_000);
  }

  boot(offsetMs: number): void {
    for (const id of this.wrong) this.sim.member(id).kill();
    this.step(offsetMs);
    this.restart(this.wrong);
    this.sim.pass(3_000);
  }

  check(member: number, text: string, expected: unknown): void {
    const reply = JSON.stringify(this.ask(member, text));
    if (reply !== JSON.stringify(expected))
      this.problems.push(`${text} at member ${member} returns ${reply}`);
  }

  checkTime(): void {
    for (const { id, process, clock } of this.healthy.map((each) => this.sim.member(each))) {
      const offMs = clock.aheadMs(process?.api?.nowMs() ?? 0);
      if (Math.abs(offMs) > 500) this.problems.push(`the time of member ${id} is off by ${offMs} ms`);
    }
  }
}

type Fault = "step" | "boot";

/**
 * A healthy member serves every kind of request, and keeps its sessions, while the clocks are wrong and after
 * their correction.
 */
function sessions(code: CoreCode, layout: Layout, fault: Fault, offsetMs: number): string[] {
  const cluster = new Clocks(code, layout);
  const { here, there, sim } = cluster;
  cluster.check(here, "SET ended v PX 1000 ; HSET old user 1 ; EXPIRE old 1800", 1);
  cluster[fault](offsetMs);
  cluster.checkTime();
  cluster.ask(there, "HSET old visits 1");
  sim.pass(15_000);
  cluster.check(here, "GET ended", null);
  cluster.check(here, "KEYS *", ["old"]);
  for (const key of KEYS) cluster.check(here, `SET ${key} 1 EX 1800 ; INCR ${key} ; INCR ${key}`, 3);
  cluster.step(0);
  cluster.checkTime();
  if (Math.abs(offsetMs) <= MINUTE_MS && !sim.passUntil(3 * MINUTE_MS, () => sim.isFullyUp(sim.ids)))
    cluster.problems.push("the members do not reconnect");
  cluster.check(here, `EXISTS ${KEYS.join(" ")}`, KEYS.length);
  cluster.check(here, "HGET old user", "1");
  return cluster.problems;
}

/** A healthy member's locks last for their TTL, whichever region proposes, and whichever asks for them. */
function locks(code: CoreCode, layout: Layout, fault: Fault, offsetMs: number): string[] {
  const cluster = new Clocks(code, layout);
  const { here, there, sim } = cluster;
  cluster[fault](offsetMs);
  for (const key of KEYS.slice(0, 4)) {
    cluster.check(here, `EVAL return(redis.call('set',KEYS[1],'first','NX','EX',4)) 1 ${key}`, "OK");
    for (const member of [there, here]) cluster.check(member, `SET ${key} early NX`, null);
    cluster.check(here, `GET ${key}`, "first");
    sim.pass(4_000);
    cluster.check(here, `GET ${key}`, null);
    cluster.check(here, `SET ${key} second NX`, "OK");
  }
  return cluster.problems;
}

/**
 * After a correction, the later of two writes in disconnected regions wins. `cut` says when the regions are
 * disconnected.
 */
function order(
  code: CoreCode,
  layout: Layout,
  offsetMs: number,
  cut: "first" | "between" | "last",
): string[] {
  const cluster = new Clocks(code, layout);
  const { here, there, sim, wrong } = cluster;
  if (cut === "first") cluster.cutOff(wrong);
  cluster.boot(offsetMs);
  if (cut === "between") cluster.cutOff(wrong);
  cluster.step(0);
  if (offsetMs > 0) sim.pass(2 * offsetMs);
  cluster.cutOff(wrong);
  sim.pass(2_000);
  const [earlier, later] = offsetMs < 0 ? [here, there] : [there, here];
  cluster.ask(earlier, "SET email first ; DEL cart");
  sim.pass(2_000);
  cluster.ask(later, "SET email second ; HSET cart apples 1");
  cluster.heal();
  cluster.check(here, "GET email", "second");
  cluster.check(here, "HGET cart apples", "1");
  return cluster.problems;
}

/**
 * Healthy members have requests in flight while the others start with clocks that are ahead by less than the
 * limit.
 */
function inFlight(code: CoreCode, network: Partial<Layout> = FREQUENT_HEARTBEATS): string[] {
  const cluster = new Clocks(code, { ...TWO_REGIONS, ...network });
  const { sim, wrong } = cluster;
  for (const id of wrong) sim.member(id).kill();
  // Even correct clocks differ a little, so members disagree on whether a clock near the limit is acceptable.
  for (const id of [2, 3]) sim.member(id).stepClock(300);
  cluster.step(10_250);
  for (const id of wrong) sim.member(id).boot();
  const requests = Array.from({ length: 500 }, (_, i) => [1 + (i % 3), `INCR n${i}`, i * 6_000] as const);
  return cluster.askConcurrently(requests).flatMap((reply) => (reply === 1 ? [] : JSON.stringify(reply)));
}

function timeOf(code: CoreCode, layout: Layout, fault: Fault, offsetMs: number): string[] {
  const cluster = new Clocks(code, layout);
  cluster[fault](offsetMs);
  cluster.checkTime();
  return cluster.problems;
}

const FAULTS = (["step", "boot"] as const).flatMap((fault) =>
  (IS_NIGHTLY ? [5_000, MINUTE_MS, HOUR_MS] : [fault === "step" ? HOUR_MS : MINUTE_MS]).flatMap((ms) => [
    [fault, -ms] as const,
    [fault, ms] as const,
  ]),
);
const LAYOUTS: Record<string, Layout> = {
  "one of two regions": IS_NIGHTLY ? TWO_REGIONS : TWO_MEMBERS,
  "two of three regions": { members: 3, regions: 3, wrong: [2, 3] },
  "one of three deciding regions": MAJORITY,
  ...(IS_NIGHTLY ? { "a one-member region": TWO_MEMBERS, "a member": { members: 3, wrong: [1] } } : {}),
};

// In the gate, the layouts take turns at the faults.
for (const [turn, [name, layout]] of Object.entries(LAYOUTS).entries())
  test.each(FAULTS.filter((_, at) => IS_NIGHTLY || at % 3 === turn))(
    `sessions are unaffected if the clocks of ${name} %s %i ms off`,
    (fault, offsetMs) => {
      expect(sessions(core, layout, fault, offsetMs)).toEqual([]);
    },
  );

test.each([
  ["boot", -8_000],
  ["boot", 8_000],
  ["step", -HOUR_MS],
  ["step", HOUR_MS],
] as const)("locks last for their TTL if the clocks of deciding regions %s %i ms off", (fault, offsetMs) => {
  for (const layout of [DECIDER, MAJORITY, { ...MAJORITY, wrong: [1, 2] }])
    expect(locks(core, layout, fault, offsetMs)).toEqual([]);
});

test.each([
  [-MINUTE_MS, "first"],
  [-MINUTE_MS, "between"],
  [-MINUTE_MS, "last"],
  [-8_000, "last"],
  [8_000, "last"],
] as const)("the later write wins after a start %i ms off is corrected (cut %s)", (offsetMs, cut) => {
  expect(order(core, IS_NIGHTLY ? TWO_REGIONS : TWO_MEMBERS, offsetMs, cut)).toEqual([]);
});

test("a lost region has no say in the time", () => {
  const cluster = new Clocks(core, TWO_REGIONS);
  cluster.step(-HOUR_MS);
  for (const id of cluster.wrong) cluster.sim.member(id).loseDisk();
  cluster.sim.pass(3_000);
  cluster.change({ kind: "abandon", members: cluster.wrong });
  cluster.checkTime();
  expect(cluster.problems).toEqual([]);
});

test("a step of all clocks is followed once it has reached every region", () => {
  const cluster = new Clocks(core, TWO_REGIONS);
  const { sim } = cluster;
  const hoursAhead = (): number[] =>
    sim.members.map(({ process, clock }) =>
      Math.round(Math.abs(clock.aheadMs(process?.api?.nowMs() ?? 0)) / HOUR_MS),
    );
  cluster.step(HOUR_MS);
  expect(hoursAhead()).toEqual([0, 0, 0, 0, 0, 0]);
  cluster.step(HOUR_MS, cluster.healthy);
  expect(hoursAhead()).toEqual([1, 1, 1, 1, 1, 1]);
  expect(sim.isFullyUp(sim.ids)).toBe(true);
  // Timestamps follow only after the restart that `kvorum status` advises.
  const lagging = (): unknown[] =>
    sim.members.filter(({ process }) => (process?.api?.status().clock.aheadMs ?? 0) < -2_000);
  expect(lagging().length).toBe(6);
  cluster.restart([1]);
  sim.pass(5_000);
  cluster.cutOff([1]);
  sim.pass(5_000);
  expect(lagging().length).toBe(0);
});

/** A region that is a day ahead and disconnected must not free values that are live in the other region. */
function freed(code: CoreCode): string[] {
  const limits = {
    requestTimeoutMs: 2_000,
    timeoutMsMax: 2_000,
    recordAgeMsMax: 6_000,
    expiredAgeMsMax: 6_000,
  };
  const cluster = new Clocks(code, { ...TWO_REGIONS, policy: "siblings", limits });
  const { sim } = cluster;
  // The first replica of a key is the one that frees it.
  const key = keyIn(sim, [6, 4, 5]);
  cluster.ask(1, `SET ${key} ${"v".repeat(500)} EX 1800`);
  sim.pass(1_000);
  // Member 6 follows the time of its neighbors, but its timestamps stay correct, so the other region accepts
  // them later.
  for (const id of [4, 5]) sim.member(id).kill();
  cluster.step(24 * HOUR_MS, [4, 5]);
  for (const id of [4, 5]) sim.member(id).boot();
  sim.pass(MINUTE_MS);
  cluster.step(0);
  sim.pass(5_000);
  cluster.check(1, `STRLEN ${key}`, 500);
  return (cluster.stored(6, key)?.length ?? 0) > 500 ? cluster.problems : ["the session was freed"];
}

const WALL_CLOCKS = "cluster/peers/wall-clocks.ts";
const PEER_CLOCKS = "cluster/peers/peer-clocks.ts";
const REQUEST_TIME = "coordinator/cas/plan.ts";
const fastDecider = (code: CoreCode): string[] => locks(code, DECIDER, "boot", 8_000);

testPlanted([
  {
    bug: "a region follows a step of its clocks that no other region has made",
    patches: [
      patch(
        "algorithms/version/expiry-clock.ts",
        "this.#others.contradict(",
        "false && this.#others.contradict(",
      ),
    ],
    run: (code) => locks(code, DECIDER, "step", HOUR_MS),
    problem: /QUORUM/,
    isNightly: true,
  },
  {
    bug: "half of a region's clocks set its time back",
    patches: [patch(WALL_CLOCKS, "unchanged * 2 >= walls.length", "false")],
    run: (code) =>
      (["step", "boot"] as const).flatMap((fault) => timeOf(code, HALF_A_REGION, fault, -HOUR_MS)),
    problem: /the time of member/,
  },
  {
    bug: "a conditional write uses the time of its proposer's region",
    patches: [patch(REQUEST_TIME, "nowMs + regionOffsetMs(requester)", "nowMs")],
    run: fastDecider,
    problem: /GET . at member 2 returns "first"/,
    isNightly: true,
  },
  {
    bug: "a region that is ahead takes a lock that has not expired for its holder",
    patches: [patch(REQUEST_TIME, "expiryMs > writerMs", "false")],
    run: fastDecider,
    problem: /early NX at member 1/,
    isNightly: true,
  },
  {
    bug: "the hybrid clock ignores a correction of the wall clock",
    patches: [patch(PEER_CLOCKS, "this.#followCorrection();", "")],
    run: (code) => order(code, TWO_MEMBERS, -MINUTE_MS, "last"),
    problem: /GET email/,
    isNightly: true,
  },
  {
    bug: "adopting a clock that is ahead ends the requests in flight",
    patches: [patch(PEER_CLOCKS, "link.frameAheadMs > LEAP_MS_MIN", "false")],
    run: inFlight,
    problem: /TIMEOUT/,
  },
  {
    bug: "members reject each other for passing on a clock that is near the limit",
    patches: [patch(PEER_CLOCKS, "RELAY_SLACK_MS = 1_000", "RELAY_SLACK_MS = 0")],
    run: inFlight,
    problem: /QUORUM|UNKNOWN/,
  },
  {
    bug: "a member stops writing because it has adopted a clock before its neighbors have",
    patches: [patch(PEER_CLOCKS, "delayMs + this.#leapMs", "delayMs")],
    run: inFlight,
    problem: /CLOCK/,
  },
  {
    bug: "a frame carries deadlines from before an adopted clock, and a header from after it",
    patches: [patch("cluster/peers/links.ts", "link.frameAheadMs > LEAP_MS_MIN", "false")],
    // On a slow network, one event-loop iteration often reads several frames.
    run: (code) => inFlight(code, { delayUs: 50_000 }),
    problem: /TIMEOUT/,
    isNightly: true,
  },
  {
    bug: "a region that is ahead frees values that are live in another",
    patches: [
      patch("repair/tombstone-gc/expired-values.ts", "clock.expiry.slowestRegionMs()", "clock.nowMs()"),
    ],
    run: freed,
    problem: /was freed/,
  },
]);
