/**
 * Measures what the failure of one region costs the conditional writes of the other two. As in the benchmark
 * of a year, a request is lost if it fails or takes more than a second.
 */
import * as core from "@kvorum/core";
import { IS_NIGHTLY } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { Regions } from "./regions.fixture.ts";

const SECONDS = 30;
const EVERY_US = 100_000;

type Links = readonly (readonly [from: number, to: number])[];

const FAULTS: Record<string, (c: Regions, links: Links) => void> = {
  "is cut off": ({ sim }, links) => links.forEach((link) => sim.network.cut(...link)),
  "loses 30% of its packets": ({ sim }, links) => links.forEach((link) => sim.network.lose(...link, 0.3)),
  "is down for 2 s of every 5": (c, links) => {
    for (let second = 0; second < SECONDS; second += 5) {
      c.after(1e6 * second, () => links.forEach((link) => c.sim.network.cut(...link)));
      c.after(1e6 * (second + 2), () => links.forEach((link) => c.sim.network.heal(...link)));
    }
  },
};

/** Returns the seconds that a key of each region, and one that all regions share, lose outside `region`. */
function secondsLost(region: number, fault: string): Record<"own" | "shared", number> {
  const c = new Regions(core);
  const faulty = c.sim.regionOf(3 * region);
  const others = c.sim.ids.filter((id) => !faulty.includes(id));
  const lost = { own: 0, shared: 0 };
  for (let at = 0; at < (1e6 * SECONDS) / EVERY_US; at++)
    for (const first of [1, 4, 7])
      c.after(at * EVERY_US + 7_000 * first, () => {
        const [member, kind] = [first + (at % 3), at % 2 === 0 ? "own" : "shared"] as const;
        const beganUs = c.nowUs();
        // The request counts as lost until its reply has come in time. Each key gets half of two regions'
        // requests.
        const seconds = others.includes(member) ? EVERY_US / 1e6 : 0;
        lost[kind] += seconds;
        c.connect(member).send([["INCR", kind === "own" ? `own${first}` : kind]], (reply) => {
          if (reply.startsWith(":") && c.nowUs() - beganUs <= 1e6) lost[kind] -= seconds;
        });
      });
  c.sim.pass(2_000);
  FAULTS[fault]?.(
    c,
    faulty.flatMap((a) => others.flatMap((b) => [[a, b] as const, [b, a] as const])),
  );
  c.sim.pass(1_000 * SECONDS);
  return lost;
}

test.each(
  (IS_NIGHTLY ? [1, 2, 3] : [1]).flatMap((region) =>
    Object.keys(FAULTS).map((fault) => [region, fault] as const),
  ),
)("the other regions lose only the first seconds if region %i %s", (region, fault) => {
  const { own, shared } = secondsLost(region, fault);
  expect(own).toBeLessThanOrEqual(2);
  // A region needs about four seconds to find that it loses packets, and preempts the others until then.
  expect(shared).toBeLessThanOrEqual(fault.includes("packets") ? 4 : 2);
});
