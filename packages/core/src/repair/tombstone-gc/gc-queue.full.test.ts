/**
 * Tests that tombstone GC keeps up with deletes (`gc-queue.ts`). Its waits and its memory are a tenth of the
 * defaults.
 */
import { expect, test } from "vitest";
import { EMPTY_BYTES } from "../../base/bytes.ts";
import { latin1Encode } from "../../base/utf8.ts";
import { DEFAULT_LIMITS } from "../../model/limits.ts";
import { Budget } from "../../control/budget.ts";
import { Delay } from "../../control/timers.ts";
import { slotOf } from "../../algorithms/ring/slot.ts";
import { contextWith } from "../../algorithms/version/causal-context.ts";
import { encodeSingle } from "../../algorithms/version/record.ts";
import { recordKey } from "../../storage/keyspace.ts";
import { AmongPeers } from "../../fixtures/repair/among-peers.fixture.ts";
import { RECORDS_MAX } from "./gc-calls.ts";
import { GcQueue, type GcQueueDeps } from "./gc-queue.ts";

const limits = {
  ...DEFAULT_LIMITS,
  recordAgeMsMax: DEFAULT_LIMITS.recordAgeMsMax / 10,
  gcBytesMax: DEFAULT_LIMITS.gcBytesMax / 10,
};
/**
 * A member coordinates the purge of a third of its keys, so this stands for 15,000 deletes a second, which
 * saturate a core.
 */
const DELETES_PER_MS = 5;
const KEY_BYTES = 32;
const CALL_MS = 25;
const DELETED = encodeSingle(contextWith(EMPTY_BYTES, 1, 1, 9), 1, 1, 9, "tombstone", 0, EMPTY_BYTES);
const YES = Array.from({ length: RECORDS_MAX }, () => true);

test("rounds keep up with a member that only deletes, although its budget is at the floor", () => {
  const harness = new AmongPeers();
  const { timers, wall, topology } = harness;
  const budget = new Budget({
    self: 1,
    topology,
    timers,
    limits,
    lateMs: () => 300,
    peerLoads: () => new Map(),
  });
  const callAll: GcQueueDeps["calls"]["callAll"] = (to, _call, _request, ended) => {
    const results = to.map(() => ({ code: "OK", reply: { isRepaired: true, answers: YES, purged: YES } }));
    return void new Delay(timers, CALL_MS, () => ended(results as never));
  };
  const queue = new GcQueue(harness.depsWith({ ...harness.stubs, limits, budget, calls: { callAll } }));
  let deletes = 0;
  const purgedIn = (ms: number): number => {
    const before = queue.purged;
    for (let passed = 0; passed < ms; passed++) {
      for (let i = 0; i < DELETES_PER_MS; i++) {
        const name = latin1Encode(`${deletes++}`.padStart(KEY_BYTES));
        queue.add(recordKey(slotOf(name), 1, name), DELETED);
      }
      wall.pass(1);
      timers.onAlarm();
    }
    return queue.purged - before;
  };
  purgedIn(40_000);
  expect(purgedIn(25_000) / 25_000).toBeGreaterThan(0.98 * DELETES_PER_MS);
});
