/**
 * Tests that background work shares a thin link between regions with requests and heartbeats, and that it
 * still finishes (`core/src/control/congestion-window.ts`).
 */
import type { CoreCode } from "../environment/core-code.ts";
import { patch } from "../mutants/mutant.ts";
import { keysOnDisks } from "../scenarios/restore-steps.ts";
import { testPlanted } from "./planted.fixture.ts";
import { addRegion } from "./regions.fixture.ts";
import { DistantRegions, FIRST_REGIONS, LAST_REGION, type Measured } from "./thin-links.fixture.ts";

/** These keys take 5 s to cross a link of 2 Mbit/s. The `strong` writes use about a quarter of it. */
const [KEYS, VALUE_BYTES, MBIT] = [600, 2_000, 2];

function problemsOf({ seconds, bad, suspicions, unsteady }: Measured, secondsMax: number): string[] {
  return [
    ...(bad > 0 ? [`${bad} requests failed or took over a second`] : []),
    ...(suspicions > 0 ? [`${suspicions} members were suspected`] : []),
    ...(unsteady > 0 ? [`${unsteady} links were found unsteady`] : []),
    ...(seconds > secondsMax ? [`the work took ${seconds} s, more than ${secondsMax}`] : []),
  ];
}

/** Returns a cluster whose last region has just come back, and has missed `keys` writes. */
function withBacklog(code: CoreCode, mbit: number, keys = KEYS, valueBytes = VALUE_BYTES): DistantRegions {
  const regions = new DistantRegions(code);
  const { sim } = regions;
  sim.isolate(LAST_REGION);
  sim.pass(1_000);
  regions.fill(keys, valueBytes);
  sim.pass(5_000);
  regions.limitUplinks(mbit);
  sim.healAll();
  sim.passUntil(10_000, () => sim.isFullyUp(sim.ids));
  return regions;
}

function backlog(code: CoreCode): string[] {
  return problemsOf(withBacklog(code, MBIT).catchUp(), 11);
}

/** Each record is ten times the smallest window, and alternates with the short calls of anti-entropy. */
function largeValues(code: CoreCode): string[] {
  return problemsOf(withBacklog(code, MBIT, 150, 20_000).catchUp(), 30);
}

/** The loss itself makes the link unsteady, so only the other regions' requests and the progress count. */
function lossyLink(code: CoreCode): string[] {
  const regions = withBacklog(code, 20, 3 * KEYS);
  const { network } = regions.sim;
  for (const a of FIRST_REGIONS)
    for (const b of LAST_REGION) {
      network.lose(a, b, 0.1);
      network.lose(b, a, 0.1);
    }
  return problemsOf({ ...regions.catchUp(FIRST_REGIONS), suspicions: 0, unsteady: 0 }, 20);
}

function burstOfWrites(code: CoreCode): string[] {
  const regions = new DistantRegions(code);
  regions.limitUplinks(MBIT);
  regions.fill(KEYS, VALUE_BYTES);
  return problemsOf(regions.catchUp(), 20);
}

function antiEntropy(code: CoreCode): string[] {
  const regions = new DistantRegions(code, { regionWindowMax: 0, regionRepairIntervalMs: 5_000 });
  regions.limitUplinks(MBIT);
  regions.fill(KEYS, VALUE_BYTES);
  const hasAll = (member: number): boolean =>
    [...keysOnDisks(regions.sim, [member])].filter((key) => key.startsWith("data-")).length === KEYS;
  return problemsOf(
    regions.measure(() => hasAll(4) && hasAll(7)),
    40,
  );
}

/** The new region streams the records, and then takes part in a takeover, which copies acceptor rows. */
function newRegion(code: CoreCode): string[] {
  const regions = new DistantRegions(code, { streamKeysMin: 1 }, LAST_REGION.length);
  const { sim, script } = regions;
  regions.fill(KEYS, VALUE_BYTES);
  sim.pass(3_000);
  regions.limitUplinks(MBIT);
  addRegion(script, "region-3", LAST_REGION);
  const isDone = (): boolean =>
    sim.latestTopology.regions.every(({ change }) => change === undefined) && sim.isSettled(sim.ids);
  return problemsOf(regions.measure(isDone, FIRST_REGIONS), 70);
}

/** The route has become 50 ms longer since the members measured it, and is not congested. */
function longerRoute(code: CoreCode): string[] {
  const regions = new DistantRegions(code);
  const { sim } = regions;
  for (const a of [1, 2, 3]) for (const b of LAST_REGION) sim.network.slow(a, b, 1_000);
  sim.pass(41_000);
  regions.fill(KEYS, VALUE_BYTES);
  return problemsOf(regions.catchUp([1]), 5);
}

/** The members of the first region are so busy that each of their messages waits 25 ms. */
function busyMembers(code: CoreCode): string[] {
  const regions = new DistantRegions(code);
  const { sim } = regions;
  for (const a of [1, 2, 3])
    for (const b of sim.ids) {
      sim.network.slow(a, b, 500);
      sim.network.slow(b, a, 500);
    }
  sim.pass(500);
  regions.fill(KEYS, VALUE_BYTES);
  return problemsOf(regions.catchUp([1]), 5);
}

/** Pages to a member without power stay unanswered until their calls time out. */
function deadReceiver(code: CoreCode): string[] {
  const regions = new DistantRegions(code);
  const { sim } = regions;
  sim.isolate([7]);
  regions.fill(KEYS, VALUE_BYTES);
  sim.pass(5_000);
  const arrived = keysOnDisks(sim, [8]).size;
  return arrived > 0.9 * KEYS ? [] : [`only ${arrived} keys have arrived`];
}

function distanceAlone(code: CoreCode): string[] {
  const regions = new DistantRegions(code);
  let steps = 0;
  regions.measure(() => ++steps > 6);
  return [1, 2, 3].flatMap((id) => {
    const { observedLatencyMs, targetLatencyMs } = regions.statusOf(id).budget;
    return observedLatencyMs > targetLatencyMs ? [`member ${id} counts itself as overloaded`] : [];
  });
}

const WINDOW = "control/congestion-window.ts";
const DELAYED = /requests failed or took over a second/;
const NO_WINDOW = patch("replication/calls/calls.ts", "region === regionNameOf(topology, self)", "true");

testPlanted([
  {
    bug: "the window ignores the delay of pings",
    patches: [
      patch(WINDOW, "delayMs > TARGET_DELAY_MS || this.#wasLate", "this.#wasLate"),
      patch(WINDOW, "delayMs < TARGET_DELAY_MS / 4", "true"),
    ],
    run: backlog,
    problem: DELAYED,
  },
  {
    bug: "a region's backlog does not wait for the link",
    patches: [NO_WINDOW],
    run: backlog,
    problem: DELAYED,
  },
  {
    bug: "a page is expected to be as small as the last one",
    patches: [patch(WINDOW, "PREDICTION_DECAY = 15 / 16", "PREDICTION_DECAY = 0")],
    run: largeValues,
    problem: /unsteady/,
    isNightly: true,
  },
  {
    bug: "a lost ping to any one member counts as congestion",
    patches: [patch("replication/calls/calls.ts", "Math.min(", "Math.max(")],
    run: lossyLink,
    problem: /the work took/,
    isNightly: true,
  },
  {
    bug: "fresh writes do not wait for the link",
    patches: [NO_WINDOW],
    run: burstOfWrites,
    problem: DELAYED,
    isNightly: true,
  },
  {
    bug: "exchanges do not wait for the link",
    patches: [NO_WINDOW],
    run: antiEntropy,
    problem: DELAYED,
    isNightly: true,
  },
  {
    bug: "the progress of a copy is measured with full pages",
    patches: [
      patch("repair/antientropy/copy-progress.ts", "slots.splice(Math.ceil(bytesMax / SLOT_BYTES));", ""),
    ],
    run: newRegion,
    problem: DELAYED,
    isNightly: true,
  },
  {
    bug: "the shortest round trip is never forgotten",
    patches: [patch("control/queueing-delay.ts", "this.#shortestMs = Infinity;", "")],
    run: longerRoute,
    problem: /the work took/,
    isNightly: true,
  },
  {
    bug: "the delay of busy members counts as congestion",
    patches: [patch("replication/calls/calls.ts", "localMs === Infinity ? 0 : localMs", "0")],
    run: busyMembers,
    problem: /the work took/,
    isNightly: true,
  },
  {
    bug: "pages to a dead member keep their room in the window",
    patches: [patch(WINDOW, "nowMs - each.startMs > LATE_MS", "false")],
    run: deadReceiver,
    problem: /keys have arrived/,
  },
  {
    bug: "a round trip between regions counts as overload",
    patches: [patch("control/budget.ts", "if (!isDistant)", "")],
    run: distanceAlone,
    problem: /overloaded/,
  },
]);
