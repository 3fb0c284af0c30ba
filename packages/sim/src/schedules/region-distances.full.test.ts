/**
 * Measures, in virtual time and with the default limits, what requests cost when a majority of regions
 * decides them (design/regions.md#majority-of-regions).
 */
import * as core from "@kvorum/core";
import { DEFAULT_LIMITS, type MemberId } from "@kvorum/core";
import { toyChange } from "@kvorum/core/for-simulator";
import { IS_NIGHTLY } from "@kvorum/testkit";
import { describe, expect, test } from "vitest";
import { CALM_NETWORK } from "../scenarios/script.ts";
import { regionOf } from "../environment/topology.ts";
import { type ConditionalSpec, lockBy } from "./chosen-write.fixture.ts";
import { MajorityFixture } from "./majority.fixture.ts";

interface Layout {
  /** Members in each region. */
  readonly size: number;
  /** Round trips between regions 1 and 2, 1 and 3, and 2 and 3. */
  readonly tripsMs: readonly [number, number, number];
}

const LAYOUTS: readonly Layout[] = [
  { size: 3, tripsMs: [80, 80, 80] },
  { size: 4, tripsMs: [20, 150, 160] },
  { size: 5, tripsMs: [80, 80, 80] },
  { size: 3, tripsMs: [150, 160, 20] },
];

/** Allows for fsyncs and for messages within a region. It is less than any round trip between regions. */
const LOCAL_MS = 10;

class Distant extends MajorityFixture {
  readonly #tripsMs: Layout["tripsMs"];
  /** When a region was isolated. Requests that were running then are timed from this moment. */
  cutMs = 0;

  constructor({ size, tripsMs }: Layout) {
    super(core, { members: 3 * size, limits: DEFAULT_LIMITS, network: { ...CALM_NETWORK, delayUsMean: 0 } });
    this.#tripsMs = tripsMs;
    this.decidedBy([1, 2, 3]);
    const { ids, network } = this.sim;
    for (const a of ids)
      for (const b of ids)
        network.slow(a, b, Math.max(1, (500 * this.tripMs(a, b)) / CALM_NETWORK.delayUsMin));
    this.sim.pass(3_000);
  }

  get nowMs(): number {
    return this.sim.scheduler.nowUs / 1_000;
  }

  tripMs(a: MemberId, b: MemberId): number {
    const [from, to] = [regionOf(this.sim.options, a), regionOf(this.sim.options, b)];
    return from === to ? 0 : (this.#tripsMs[from + to - 3] ?? 0);
  }

  nearestMs(member: MemberId): number {
    return Math.min(...this.sim.ids.map((id) => this.tripMs(member, id) || Infinity));
  }
}

function timeOf(d: Distant, member: MemberId, spec: ConditionalSpec): number {
  const startMs = d.nowMs;
  expect(d.ended(d.ask(member, spec)).code).toBe("OK");
  return d.nowMs - startMs;
}

/**
 * Each of `members` has a client that increments the key and one that reads it. Returns the longest that any
 * request took.
 */
function contend(d: Distant, members: readonly MemberId[], meanwhile: () => void): number {
  const codes = new Set<string>();
  let [longestMs, increments, running, isOver] = [0, 0, 0, false];
  const ask = (member: MemberId, spec: ConditionalSpec): void => {
    const startMs = d.nowMs;
    running++;
    d.script.conditional(member, d.key, { ...spec, timeoutMs: 10_000 }, ({ code }) => {
      running--;
      codes.add(code);
      longestMs = Math.max(longestMs, d.nowMs - Math.max(startMs, d.cutMs));
      if (spec.change === "apply") increments++;
      if (code === "OK" && !isOver) ask(member, spec);
    });
  };
  for (const member of members) for (const spec of [toyChange("increment"), {}]) ask(member, spec);
  meanwhile();
  isOver = true;
  d.until("the last answers", () => running === 0);
  expect([...codes]).toEqual(["OK"]);
  expect(d.ended(d.ask(members[0] ?? 0)).value).toBe(`${increments}`);
  return longestMs;
}

describe.each(LAYOUTS.slice(0, IS_NIGHTLY ? undefined : 1))(
  "regions of $size, $tripsMs ms apart",
  (layout) => {
    test("a lock takes three round trips from its proposer, a serial read takes one, and no client starves", () => {
      const d = new Distant(layout);
      for (const member of d.sim.ids) {
        // The proposer has been idle for so long that it has no timestamps in reserve.
        if (member === d.sim.ids.length) d.sim.pass(2 * DEFAULT_LIMITS.clockReserveMs);
        const lockMs = d.tripMs(member, 1) + 3 * d.nearestMs(1) + LOCAL_MS;
        const times = [lockBy("alice"), {}, { change: "delete" } as const].map((spec) =>
          timeOf(d, member, spec),
        );
        const [lock, read, unlock] = times;
        expect.soft(lock, `lock at ${member}`).toBeLessThan(lockMs);
        expect.soft(read, `read at ${member}`).toBeLessThan(d.nearestMs(member) + LOCAL_MS);
        expect.soft(unlock, `unlock at ${member}`).toBeLessThan(lockMs);
      }
      const longestMs = contend(d, d.sim.ids, () => d.sim.pass(5_000));
      // A request waits for at most one round before its own. A read may first have tried to bypass the
      // proposer.
      expect(longestMs).toBeLessThan(2 * Math.max(...layout.tripsMs) + 7 * d.nearestMs(1));
    });

    test.each(IS_NIGHTLY ? [1, 2, 3] : [1])(
      "all clients get replies within 2 s after region %i is silently partitioned",
      (region) => {
        const d = new Distant(layout);
        const { sim } = d;
        const away = sim.regionOf(region * layout.size);
        const others = sim.ids.filter((id) => !away.includes(id));
        const longestMs = contend(d, others, () => {
          sim.pass(1_000);
          for (const a of away) for (const b of others) sim.cut(a, b);
          d.cutMs = d.nowMs;
          sim.pass(3_000);
        });
        expect(longestMs).toBeLessThan(2_000);
      },
    );
  },
);
