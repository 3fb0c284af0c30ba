/**
 * Tests that, while a member is down, the other members free the bytes of expired values, and never free a
 * value that may still be live.
 */
import * as core from "@kvorum/core";
import { type MemberId, isRecordKey, keyOfRecordKey, versionsOf } from "@kvorum/core";
import { expect, test } from "vitest";
import { patch } from "../mutants/mutant.ts";
import { FAST_GC } from "../scenarios/tombstone-gc.ts";
import { type FormedCluster, formed } from "../scenarios/script.ts";
import { keyText } from "../workloads/key-bytes.ts";
import type { CoreCode } from "../environment/core-code.ts";
import { testPlanted } from "./planted.fixture.ts";

const AGE_MS = 5_000;
/**
 * Time until an expired value is freed: its clock reading must have been trusted for long enough, and every
 * slot must have been visited.
 */
const FREED_MS = 5 * AGE_MS;
const LIMITS = { ...FAST_GC, expiredAgeMsMax: AGE_MS };
const BYTES = 1_000;

function cluster(code: CoreCode, members = 3): FormedCluster {
  return formed(code, { members, limits: LIMITS });
}

/** Total size of the values of key `wanted` on the member's disk. */
function bytesAt({ sim }: FormedCluster, member: MemberId, wanted: string): number {
  const { disk } = sim.member(member);
  const records = disk.rows().filter(([key]) => isRecordKey(key) && keyText(keyOfRecordKey(key)) === wanted);
  return records
    .flatMap(([, record]) => versionsOf(record))
    .reduce((sum, { value }) => sum + value.length, 0);
}

/**
 * A value expires while member 3 is down. When member 3 returns, the freed bytes must not come back. Member 4
 * is down by then, so that the record cannot be purged entirely.
 */
function freed(code: CoreCode): readonly string[] {
  const at = cluster(code, 4);
  const { script, sim, key } = at;
  // Member 1 misses the write and gets it from member 2, so member 3 still has a hint to deliver when it
  // returns.
  sim.member(1).kill();
  sim.pass(1_000);
  script.ok(script.put(3, key, { ttlMs: 6_000, valueBytes: BYTES }));
  sim.member(3).kill();
  sim.member(1).boot();
  sim.passUntil(AGE_MS, () => bytesAt(at, 1, key) > 0);
  const found = [1, 2, 3]
    .filter((member) => bytesAt(at, member, key) < BYTES)
    .map((member) => `not at ${member}`);
  sim.pass(AGE_MS + FREED_MS);
  for (const member of [1, 2]) if (bytesAt(at, member, key) > 0) found.push(`still at member ${member}`);
  sim.member(4).kill();
  sim.member(3).boot();
  sim.passUntil(AGE_MS, () => sim.isFullyUp([1, 2, 3]));
  // This read merges all copies, starting with member 3's own unfreed value, and repairs every replica with
  // the result.
  script.ended(script.get(3, key, { replicas: 3, repairsFirst: true }));
  sim.pass(FREED_MS);
  for (const member of [1, 2, 3]) if (bytesAt(at, member, key) > 0) found.push(`back at member ${member}`);
  const { freedBytes = 0 } = sim.member(1).process?.api?.status().tombstoneGc ?? {};
  return freedBytes === BYTES ? found : [...found, `${freedBytes} bytes were freed`];
}

/**
 * Writes a value with ten minutes to live, runs `happen`, and reports a problem if the value has been freed
 * or has expired.
 */
function outlives(at: FormedCluster, happen: () => void): readonly string[] {
  const { script, sim, key } = at;
  const written = script.ok(script.put(1, key, { replicas: 3, ttlMs: 600_000, valueBytes: BYTES }));
  happen();
  const emptied = [1, 2, 3].filter((member) => bytesAt(at, member, key) < BYTES);
  if (emptied.length > 0) return [`a value was freed on members ${emptied.join()} before it expired`];
  for (const { id } of sim.members) sim.member(id).boot();
  script.awaitFullyUp();
  sim.pass(AGE_MS);
  return script.valuesAt(2, key).includes(written.id) ? [] : ["a value disappeared before it expired"];
}

/** The first replica's clock is an hour ahead for a long time. The clocks of the other two are right. */
function ahead(code: CoreCode): readonly string[] {
  const at = cluster(code);
  const { sim } = at;
  return outlives(at, () => {
    sim.member(3).kill();
    sim.member(1).stepClock(3_600_000);
    sim.pass(2 * FREED_MS);
    sim.member(1).stepClock(0);
  });
}

/** The clocks of both running members leap an hour ahead, and are corrected before `AGE_MS` has passed. */
function leapt(code: CoreCode): readonly string[] {
  const at = cluster(code);
  const { sim } = at;
  return outlives(at, () => {
    sim.member(3).kill();
    sim.pass(FREED_MS);
    for (const member of [1, 2]) sim.member(member).stepClock(3_600_000);
    sim.pass(0.9 * AGE_MS);
    for (const member of [1, 2]) sim.member(member).stepClock(0);
    sim.pass(FREED_MS);
  });
}

/** A member starts alone, with a clock that is an hour ahead. */
function alone(code: CoreCode): readonly string[] {
  const at = cluster(code);
  const { sim } = at;
  return outlives(at, () => {
    for (const { id } of sim.members) sim.member(id).kill();
    sim.member(1).stepClock(3_600_000);
    sim.member(1).boot();
    sim.pass(FREED_MS);
    sim.member(1).kill();
    sim.member(1).stepClock(0);
  });
}

test("a freed value does not come back from a replica that was down", () => {
  expect(freed(core)).toEqual([]);
});

testPlanted([
  {
    bug: "one member's wall clock determines when a value is freed",
    problem: /a value was freed on members/,
    patches: [
      patch("repair/tombstone-gc/expired-values.ts", "expiry.slowestRegionMs()", "expiry.wallMs()"),
      patch("repair/tombstone-gc/expired-server.ts", "Math.min(untilMs, clock.nowMs())", "untilMs"),
    ],
    run: ahead,
  },
  {
    bug: "a clock that jumped ahead is trusted immediately",
    problem: /a value was freed on members/,
    patches: [
      patch(
        "repair/tombstone-gc/expired-values.ts",
        "= this.#laggedClock.instantMs;",
        "= this.#deps.clock.nowMs();",
      ),
      patch(
        "repair/tombstone-gc/expired-values.ts",
        "{ instantMs } = this.#laggedClock;",
        "instantMs = this.#deps.clock.nowMs();",
      ),
    ],
    run: leapt,
  },
  {
    bug: "an isolated member trusts its own clock",
    problem: /a value was freed on members/,
    patches: [
      patch("repair/tombstone-gc/expired-values.ts", "clock.expiry.clocks * 2 > near.length", "true"),
    ],
    run: alone,
  },
]);
