import { expect, test } from "vitest";
import { DEFAULT_LIMITS } from "../config/limits.ts";
import { Timers } from "../control/timers.ts";
import { row, topologyOf } from "../ring/cluster.fixture.ts";
import { LiveTopology } from "../topology/live-topology.ts";
import { followedBy } from "../topology/succession.ts";
import { Planner } from "./planner.ts";
import type { TopologyChanges } from "./topology-changes.ts";

test("moves begin although the newcomer's link is down for a moment while they are planned", () => {
  let [nowMs, proposals] = [0, 0];
  const timers = new Timers({ monoMs: () => nowMs, wallMs: () => nowMs }, { wakeAt: () => undefined });
  const linked = (member: number): boolean => member !== 2 || nowMs < 105 || nowMs > 600;
  const changes: Partial<TopologyChanges> = { proposeStep: () => void proposals++ };
  new Planner({
    self: 1,
    topology: new LiveTopology(
      followedBy(topologyOf(row(1, 1), 128, 1, 0), { members: row(2, 1), replicas: 2 }),
    ),
    limits: DEFAULT_LIMITS,
    timers,
    links: { linked, reachable: linked },
    changes: changes as TopologyChanges,
    hashTrees: { averageBytes: () => 0 },
  }).onTopology();
  for (; nowMs < 5_000; nowMs++) timers.onAlarm();
  expect(proposals).toBe(1);
});
