import fc from "fast-check";
import { expect, test } from "vitest";
import { ByteReader } from "../../base/byte-reader.ts";
import { ByteWriter } from "../../base/byte-writer.ts";
import { ExpiryTimes, HASHES, type HashRange } from "./expiry-times.ts";

const includes = (ranges: readonly HashRange[], hash: number): boolean =>
  ranges.some(({ from, to }) => from <= hash && hash < to);

function stored(times: ExpiryTimes): ExpiryTimes {
  const out = new ByteWriter();
  times.write(out);
  return ExpiryTimes.read(new ByteReader(out.view()));
}

const step = fc.record({
  what: fc.constantFrom("write", "write", "write", "grow", "begin", "end", "restart"),
  hash: fc.nat(HASHES - 1),
  ms: fc.integer({ min: 1, max: 100_000 }),
  records: fc.nat(2_000),
});

test("every record is due once it has expired, whatever happens during reads", () => {
  fc.assert(
    fc.property(fc.array(step, { maxLength: 60, size: "max" }), (steps) => {
      let times = new ExpiryTimes();
      const all = new Map<number, number>();
      /** The records that the current read will find, which omits those written since it began. */
      let found: [number, number][] = [];
      for (const { what, hash, ms, records } of steps) {
        if (what === "write") {
          all.set(hash, ms);
          times.note(hash, ms);
        } else if (what === "grow") times.fit(records);
        else if (what === "restart") times = stored(times);
        else if (what === "begin") {
          const due = times.due(ms);
          times.beginRead(due);
          found = [...all].filter(([each]) => includes(due, each));
        } else {
          for (const record of found) times.note(...record);
          times.endRead(records);
        }
        const missed = [...all].filter(
          ([each, untilMs]) => times.earliestMs > untilMs + 999 || !includes(times.due(untilMs + 999), each),
        );
        expect(missed).toEqual([]);
      }
    }),
  );
});

test("only the range of an expired record is due, and only until it has been read", () => {
  const times = new ExpiryTimes();
  times.fit(32 * 1_024);
  times.note(100, 60_000);
  times.note(101, 9_000_000);
  expect([times.due(59_999), times.due(60_000)]).toEqual([[], [{ from: 64, to: 128 }]]);
  times.beginRead(times.due(60_000));
  times.note(101, 9_000_000);
  times.endRead(32 * 1_024);
  expect([times.earliestMs, times.memoryBytes]).toEqual([9_000_000, 4 * 1_024]);
});

test("a record that was postponed by a clock that was ahead is due again, even after a restart", () => {
  const before = new ExpiryTimes();
  before.postpone(7, 9_000_000, 1_000);
  const times = stored(before);
  times.checkClock(9_000_000);
  expect(times.due(60_000)).toEqual([]);
  times.checkClock(60_000);
  expect(times.due(60_000)).toEqual([{ from: 0, to: HASHES }]);
});
