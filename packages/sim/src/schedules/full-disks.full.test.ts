/**
 * A full disk is a condition of one replica. Clients see it only if too few replicas have space for a quorum
 * (design/storage.md#full-disks).
 */
import * as core from "@kvorum/core";
import { type ConditionalRequest, DEFAULT_LIMITS } from "@kvorum/core";
import { toyChange } from "@kvorum/core/for-simulator";
import { expect, test } from "vitest";
import { patch } from "../mutants/mutant.ts";
import { GRAY_SETUPS, runGrayFailure } from "../scenarios/gray-failures.ts";
import { type FormedCluster, formed } from "../scenarios/script.ts";
import { NAMESPACE, keyBytes, keyText } from "../workloads/key-bytes.ts";
import { PLAIN } from "../workloads/serial-ask.ts";
import { testPlanted } from "./planted.fixture.ts";
import { attempt, ended } from "./regions.fixture.ts";

const HEARTBEATS_MS = 2 * DEFAULT_LIMITS.pingEveryMs;

/**
 * Pipelines increments through member 3, and returns their replies or error codes. `meanwhile` runs while
 * they are in flight.
 */
function increments({ sim, key }: FormedCluster, count: number, meanwhile?: () => void): string[] {
  const { process } = sim.member(3);
  const replies = Array.from({ length: count }, () => "");
  let follows: ConditionalRequest | null = null;
  process?.admits({ onDue: () => undefined }, 0);
  for (let i = 0; i < count; i++) {
    follows = { ...PLAIN, ...toyChange("add"), key: keyBytes(key), timeoutMs: 2_000, follows };
    process?.api?.conditional(
      follows,
      { onConditional: (tag, { code, bytes }) => (replies[tag] = bytes === null ? code : keyText(bytes)) },
      i,
    );
  }
  meanwhile?.();
  sim.passUntil(3_000, () => !replies.includes(""));
  return replies;
}

test.each(["siblings", "merge"] as const)(
  "under %s, a pipeline succeeds in order whenever the disk of its proposer fills up",
  (policy) => {
    const cluster = formed(core, { policy, limits: DEFAULT_LIMITS });
    const { sim } = cluster;
    const replies = [0, 0.25, 0.5, 1, 2].flatMap((delayMs) => {
      sim.member(1).isAtReserve = false;
      sim.pass(HEARTBEATS_MS);
      const fill = (): void => {
        sim.pass(delayMs);
        sim.member(1).isAtReserve = true;
      };
      return [...increments(cluster, 50, fill), ...increments(cluster, 50)];
    });
    expect(replies).toEqual(replies.map((_, at) => String(at + 1)));
  },
);

test.each([
  { full: [1, 2], down: [] },
  { full: [2, 3], down: [] },
  { full: [1, 2, 3], down: [] },
  { full: [2], down: [1] },
])(
  "with full disks at $full and members $down down, writes fail definitely and deletes work",
  ({ full, down }) => {
    const cluster = formed(core, { limits: DEFAULT_LIMITS });
    const { script, sim, key } = cluster;
    increments(cluster, 9);
    for (const id of full) sim.member(id).isAtReserve = true;
    for (const id of down) sim.member(id).kill();
    sim.pass(HEARTBEATS_MS);
    expect(new Set(increments(cluster, 50))).toEqual(new Set(["DISKFULL"]));
    expect(ended(script, attempt(script, 3, key, "a longer value"))).toBe("DISKFULL");
    expect(ended(script, attempt(script, 3, key, "", { change: "delete" }))).toBe("OK");
  },
);

test("the key count includes the keys that a full replica has rejected", () => {
  const { script, sim, key } = formed(core, { limits: DEFAULT_LIMITS });
  sim.member(1).isAtReserve = true;
  script.ok(script.put(2, key));
  sim.pass(HEARTBEATS_MS);
  const counts: number[] = [];
  for (const { process } of sim.members)
    process?.api?.count(NAMESPACE, 1_000, { onCounted: (_tag, _code, keys) => counts.push(keys) }, 0);
  sim.pass(1_000);
  expect(counts).toEqual([1, 1, 1]);
});

testPlanted([
  {
    bug: "a recovery onto a full disk retries without a pause",
    problem: /the value is fetched/,
    patches: [patch("repair/antientropy/sync-scheduler.ts", 'code === "DISKFULL"', "false")],
    run(code) {
      const { script, sim, key } = formed(code, { limits: DEFAULT_LIMITS });
      const valueBytes = 50_000;
      script.ok(script.put(1, key, { valueBytes, replicas: 3 }));
      let received = 0;
      sim.network.onChunk = (_from, to, chunk) => void (received += to === 3 ? chunk.length : 0);
      sim.member(3).restore(null);
      sim.member(3).isAtReserve = true;
      sim.member(3).boot();
      sim.pass(5_000);
      sim.member(3).isAtReserve = false;
      script.awaitFullyUp();
      const fetches = Math.floor(received / valueBytes);
      return fetches < 30 ? [] : [`the value is fetched ${fetches} times`];
    },
  },
  {
    bug: "one full disk decides the outcome of a conditional write",
    patches: [
      patch("coordinator/operation/disk-space.ts", "isDiskFull(member))) &&", "isDiskFull(member))) ||"),
    ],
    run: (code) => runGrayFailure(code, GRAY_SETUPS["a member"], "the disk is down to its reserve"),
    problem: /but 0 with the member switched off.*DISKFULL/,
    isNightly: true,
  },
]);
