/**
 * Pins what writes cost three regions of three members, which are 80 ms apart, and what the cluster does when
 * nobody writes.
 */
import * as core from "@kvorum/core";
import { expect, test } from "vitest";
import { encodePing, encodePong } from "../../../packages/core/src/wire/link-messages.ts";
import type { CoreCode } from "../../../packages/sim/src/environment/core-code.ts";
import { patch } from "../../../packages/sim/src/mutants/mutant.ts";
import { CALM_NETWORK, Script } from "../../../packages/sim/src/scenarios/script.ts";
import { testPlanted } from "../../../packages/sim/src/schedules/planted.fixture.ts";
import { messagesIn, mostFrequent, syncsOf } from "./costs.fixture.ts";

function threeRegions(code: CoreCode, policy: core.ConflictPolicy): Script {
  const change = {
    regions: 3,
    replicas: 3,
    partitions: 16,
    policy,
    limits: {
      ...core.DEFAULT_LIMITS,
      repairIntervalMs: 1e9,
      regionRepairIntervalMs: 1e9,
      scrubIntervalMs: 0,
    },
    network: { ...CALM_NETWORK, delayUsMean: 0, farUs: 40_000 },
    disk: { writeUs: 1, syncUs: 1, readUs: 1 },
    iterationUsMax: 1,
  };
  const script = new Script({ members: 9, code, change });
  script.form();
  script.sim.pass(1_000);
  return script;
}

/**
 * The cost of `act`. Messages other than heartbeats are counted separately within region 1 and everywhere
 * else.
 */
function costOf({ sim }: Script, act: () => void) {
  const first = sim.regionOf(1);
  const cost = { local: 0, remote: 0, heartbeats: 0 };
  const before = syncsOf(sim);
  sim.network.onChunk = (from, to, chunk) => {
    for (const type of messagesIn(Buffer.from(chunk)))
      if (type === encodePing.type || type === encodePong.type) cost.heartbeats++;
      else if (first.includes(from) && first.includes(to)) cost.local++;
      else cost.remote++;
  };
  act();
  return { ...cost, syncs: syncsOf(sim) - before };
}

test.each([
  { policy: "siblings", syncs: 9, local: 8, remote: 12 },
  { policy: "merge", syncs: 12, local: 12, remote: 12 },
  // The backlog delivers the record once more, after the commit has sent it to all regions.
  { policy: "strong", syncs: 24, local: 12, remote: 48 },
] as const)(
  "under $policy, a lone write at its proposer costs $syncs fsyncs, $local messages in its region and $remote others",
  ({ policy, syncs, local, remote }) => {
    const script = threeRegions(core, policy);
    const key = script.keyAt(1, 2, 3);
    const samples = Array.from({ length: 7 }, () => {
      const cost = costOf(script, () => {
        script.ok(script.put(1, key));
        script.sim.pass(300);
      });
      return [cost.syncs, cost.local, cost.remote];
    });
    expect(mostFrequent(samples)).toEqual([syncs, local, remote]);
  },
);

/** Writes 100 keys under `merge` in half a second, and then nothing for three seconds. */
function burst(code: CoreCode): string[] {
  const script = threeRegions(code, "merge");
  const { sim } = script;
  const busy = costOf(script, () => {
    for (let key = 0; key < 100; key++) {
      script.put(1, `key-${key}`);
      sim.pass(5);
    }
    // The last write waits for its page for 50 ms, and the page takes a round trip.
    sim.pass(140);
  });
  const quiet = costOf(script, () => sim.pass(3_000));
  const stored = sim.members.map(({ disk }) => disk.rows().filter(([key]) => core.isRecordKey(key)).length);
  return [
    // Three members send at most 11 pages each to two regions, and a page takes six messages.
    ...(busy.remote > 3 * 11 * 2 * 6 ? [`${busy.remote} messages to replicate 100 writes`] : []),
    ...(stored.some((records) => records < 100) ? [`the members store ${stored.join()} records`] : []),
    ...(quiet.local + quiet.remote > 0 ? [`${quiet.local + quiet.remote} messages after the writes`] : []),
    // Each second, a member pings two partners ten times and six distant peers 3.3 times. Bulk links add a
    // tenth.
    ...(quiet.heartbeats > 3 * 9 * 2 * 45 ? [`${quiet.heartbeats} heartbeats in three seconds`] : []),
  ];
}

testPlanted([
  {
    bug: "each write crosses to the other regions in a page of its own",
    problem: /messages to replicate/,
    patches: [patch("repair/hints/hint-sender.ts", "FRESH_EVERY_MS = 50", "FRESH_EVERY_MS = 0")],
    run: burst,
  },
  {
    bug: "the members of other regions are pinged at every beat",
    problem: /heartbeats in three seconds/,
    patches: [patch("cluster/peers/heartbeat.ts", "this.#turnsPerBeat(distant)", "distant")],
    run: burst,
  },
]);
