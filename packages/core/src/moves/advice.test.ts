import { expect, test } from "vitest";
import { twoRegions } from "../forgetting/one-replica.fixture.ts";
import type { Topology } from "../model/topology.ts";
import { topologyOf } from "../peers/topology.fixture.ts";
import { LEAVES, placedOn, withStates } from "../recovery/placement.fixture.ts";
import { adviceOf } from "./advice.ts";

const LOST = withStates(4, { 3: "lost" });
const LEAVING = twoRegions({ change: LEAVES });

test.each<[string, string[], Partial<Topology>, silent?: number[], recovering?: number[]]>([
  ["most members recover", [], {}, [], [2, 3]],
  ["a whole region is silent", ["abandon"], twoRegions(), [4, 5, 6]],
  ["a leaving member is silent", ["remove-lost"], withStates(4, { 3: "leaves" }), [3]],
  ["a replica is lost", ["await-repair"], LOST],
  ["a replica is lost during a pause", ["resume-moves"], { ...LOST, isPaused: true }],
  ["a partition has no voter", ["abandon", "await-repair"], { ...LOST, ...placedOn([3]) }, [2]],
  ["a member without data is lost", [], { ...withStates(3, { 3: "lost" }), ...placedOn([1, 2]) }],
  ["a leaving region loses a replica", [], { ...LEAVING, ...withStates(LEAVING.members, { 4: "lost" }) }],
])("when %s, the advice is %j", (_, kinds, changes, silent = [], recovering = []) => {
  const linked = (id: number) => !silent.includes(id);
  const links = {
    linked,
    reachable: (id: number) => linked(id) && !recovering.includes(id),
    downMs: () => 1,
  };
  const healthy = { self: 1, lostAfterMs: 1, isRecovering: false, held: 0, isDiskFull: false, refusal: null };
  const advice = adviceOf({ ...healthy, links, topology: { ...topologyOf([1, 2, 3]), ...changes } });
  expect(advice.map(({ kind }) => kind)).toEqual(kinds);
});
