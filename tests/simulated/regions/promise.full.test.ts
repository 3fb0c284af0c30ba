/**
 * Checks random histories of every write command against the promise of `siblings` and `lww` with regions.
 * The nightly set has every kind of cluster with every fault, and plants bugs.
 */
import { IS_NIGHTLY } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { loadPatchedCore } from "../../../packages/sim/src/mutants/patched-core.ts";
import { expectNone } from "../linearizability/virtual-trial.fixture.ts";
import { BUGS } from "./planted-bugs.fixture.ts";
import { type Trial, violationsIn } from "./promise-trial.fixture.ts";

const SEED = Number(process.env["KVORUM_LINEARIZABILITY_SEED"] ?? 0);

const WITNESS = { regions: 3, witnesses: ["region-3"] };
const CLUSTERS = {
  "two regions": { regions: 2 },
  "three regions": { regions: 3 },
  "two regions and a witness": WITNESS,
  "two regions and a witness that holds the namespace": {
    ...WITNESS,
    setup: { kind: "place", namespace: 1, regions: ["region-1", "region-2", "region-3"] },
  },
  "three regions with a pinned decider": {
    regions: 3,
    setup: { kind: "decide", namespace: 1, regions: ["region-2"] },
  },
} satisfies Record<string, Partial<Trial>>;

type Case = readonly [cluster: keyof typeof CLUSTERS, fault: Trial["fault"], policy: "siblings" | "lww"];

/** Together, these give each write command a history. */
const QUICK: readonly Case[] = [
  ["three regions", "cut", "siblings"],
  ["two regions", "cut", "lww"],
  ["two regions", "growth", "siblings"],
];

const ALL = (Object.keys(CLUSTERS) as Case[0][]).flatMap((cluster) =>
  (["cut", "outage", "kills", "lost disk", "move", "takeover", "growth"] as const)
    .filter((fault) => fault !== "growth" || cluster === "two regions" || cluster === "three regions")
    .flatMap((fault) => (["siblings", "lww"] as const).map((policy): Case => [cluster, fault, policy])),
);

test.each((IS_NIGHTLY ? ALL : QUICK).map((each, at) => [...each, SEED + at] as const))(
  "the promise holds in %s with the fault '%s' under %s (seed %i)",
  (name, fault, policy, seed) => {
    const cluster: Pick<Trial, "regions" | "witnesses"> = CLUSTERS[name];
    const size = IS_NIGHTLY ? { usages: 12 } : { usages: 4, thinning: QUICK.length };
    // A witness cannot decide alone.
    const region = 1 + (seed % (fault === "takeover" ? 2 : cluster.regions));
    const members = cluster.regions * (fault === "move" ? 4 : 3);
    const skewMs = seed % 3 === 1 ? 1_500 : 50;
    expectNone(violationsIn({ ...cluster, ...size, seed, fault, policy, region, members, skewMs }));
  },
);

if (IS_NIGHTLY)
  test.each([
    "neverGlobal",
    "hidesNothing",
    "expiredIsPlain",
    "keepsTtlOrigin",
    "carriesNothing",
    "staysGlobal",
    "stopsHalfway",
  ] as const)("planted: %s", async (bug) => {
    const code = await loadPatchedCore(BUGS[bug]);
    const isCaught = (seed: number): boolean =>
      violationsIn({ seed, code, regions: 2, region: 2, fault: "cut", usages: 16, thinning: 8 }).length > 0;
    expect([1, 2, 3, 4, 5, 6, 7, 8].some(isCaught)).toBe(true);
  });
