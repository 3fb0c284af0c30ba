import { expect, test } from "vitest";
import { row, topologyWith } from "../../fixtures/algorithms/cluster.fixture.ts";
import type { PreferenceList } from "../../model/topology.ts";
import { EpochRate } from "./epoch-rate.ts";

const STILL: PreferenceList = { replicas: [1], fallbacks: [] };
const MOVING: PreferenceList = { ...STILL, move: { member: 2, position: 0, stage: "copying" } };

/** The rate of a cluster with 32 members, and a region of 256 partitions for each of `lists`. */
function rateOf(...lists: PreferenceList[]): EpochRate {
  const regions = lists.map((list, id) => ({
    id,
    name: `region-${id}`,
    isWitness: false,
    preferenceLists: Array.from({ length: 256 }, () => list),
  }));
  const rate = new EpochRate();
  rate.onTopology({ ...topologyWith(row(32, 3), 1, regions[0]?.preferenceLists ?? []), region: 0, regions });
  return rate;
}

test("a small topology has no limit, and the regions with moves share the rate of a larger one", () => {
  const rates = [rateOf(MOVING), rateOf(MOVING, STILL, STILL), rateOf(MOVING, MOVING, STILL)];
  expect(rates.map(({ intervalMs }) => intervalMs)).toEqual([0, 4_000, 8_000]);
});

test("an idle planner saves up five minutes, and no more", () => {
  const rate = rateOf(MOVING, STILL, STILL);
  let epochs = 0;
  for (; rate.paidMs < 1e9; epochs++) rate.charge(1e9);
  expect(epochs).toBe(75);
});
