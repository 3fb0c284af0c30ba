import fc from "fast-check";
import { expect, test } from "vitest";
import { type Period, contains, dividedAt, intersected, outside, united, without } from "./periods.ts";

const INSTANTS = Array.from({ length: 25 }, (_, ms) => ms);
const periods = fc.array(fc.record({ fromMs: fc.nat(20), toMs: fc.nat(20) }), { maxLength: 5 });
const instantsOf = (some: readonly Period[]): number[] =>
  INSTANTS.filter((ms) => some.some((period) => contains(period, ms)));

test("the operations on periods agree with those on sets of instants", () => {
  fc.assert(
    fc.property(periods, periods, (a, b) => {
      const isInB = (ms: number): boolean => b.some(({ fromMs, toMs }) => fromMs <= ms && ms <= toMs);
      expect(instantsOf(united(b))).toEqual(INSTANTS.filter(isInB));
      expect(united(b)).toHaveLength(INSTANTS.filter((ms) => isInB(ms) && !isInB(ms - 1)).length);
      expect(instantsOf(outside(b))).toEqual(INSTANTS.filter((ms) => !isInB(ms)));
      expect(instantsOf(without(a, b))).toEqual(instantsOf(a).filter((ms) => !isInB(ms)));
      expect(instantsOf(intersected(a, b))).toEqual(instantsOf(a).filter(isInB));
      const parts = dividedAt(a.map(({ fromMs }) => fromMs));
      expect(parts.flatMap((part) => instantsOf([part]))).toEqual(INSTANTS);
    }),
  );
});
