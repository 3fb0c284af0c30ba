import fc from "fast-check";
import { expect, test } from "vitest";
import { ALL_SLOTS } from "../algorithms/ring/slot.ts";
import { NO_REPORT } from "./journal-call.ts";
import { ReaderWorkers } from "./reader-workers.ts";

const call = fc.record({
  count: fc.constantFrom(3, 3, 3, 3, 2),
  number: fc.nat(5),
  saved: fc.nat(50),
  fromMs: fc.nat(20),
  lengthMs: fc.nat(30),
});
const REQUEST = { ...NO_REPORT, reader: "backup:a", from: null, saved: null, slots: ALL_SLOTS, keysOf: 0 };

test("the journal is kept for the slowest worker, and a restore point is one that all workers have had", () => {
  fc.assert(
    fc.property(fc.array(call, { maxLength: 30, size: "max" }), (calls) => {
      const workers = new ReaderWorkers({ timers: { nowMs: () => 0 }, clock: { nowMs: () => 0 } });
      let latest: ((typeof calls)[number] | null)[] = [];
      const common = new Set([0]);
      for (const each of calls) {
        const { count, saved, fromMs, lengthMs } = each;
        const worker = { count, number: 1 + (each.number % count) };
        workers.onRequest(
          { ...REQUEST, worker, completeFromMs: fromMs, completeMs: fromMs + lengthMs },
          saved,
        );
        if (latest.length !== count) latest = Array.from({ length: count }, () => null);
        latest[worker.number - 1] = each;
        expect(workers.savedCommit).toBe(Math.min(...latest.map((one) => one?.saved ?? 0)));
        const endMs = Math.min(...latest.map((one) => (one === null ? 0 : one.fromMs + one.lengthMs)));
        const isCommon = latest.every((one) => (one?.fromMs ?? 0) <= endMs);
        if (isCommon) common.add(endMs);
        const { completeMs } = workers.progress();
        expect([...common]).toContain(completeMs);
        expect(isCommon ? completeMs === endMs : completeMs <= endMs).toBe(true);
      }
    }),
  );
});
