/** Compares the gaps with a model that tries every write, on a timeline of a few whole stamps. */
import fc from "fast-check";
import { expect, test } from "vitest";
import {
  ALL_NAMESPACES,
  BEGINNING,
  type BlindPeriod,
  type CoverageGap,
  type GapRules,
  NEVER,
  completeUntil,
  gapsOf,
  joined,
  openGapsOf,
} from "./gaps.ts";

const STAMPS = Array.from({ length: 30 }, (_, stamp) => stamp);
const SOLE = 7;
const at = (stamp: number) => ({ stamp, ms: stamp });

const period = fc
  .record({ member: fc.nat(2), from: fc.nat(20), length: fc.nat(6) })
  .map(({ member, from, length }): BlindPeriod => ({ member, from: at(from), toStamp: from + length }));
/** Member `i` holds data until `heldUntil[i]`, and the namespace `SOLE` has one replica until `soleUntil`. */
const facts = fc.record({
  margin: fc.nat(3),
  heldUntil: fc.tuple(fc.nat(40), fc.nat(40), fc.nat(40)),
  soleUntil: fc.nat(25),
});
type Facts = typeof facts extends fc.Arbitrary<infer Value> ? Value : never;

function rulesOf({ margin, heldUntil, soleUntil }: Facts): GapRules {
  return {
    margin,
    sharedUntil: (one, other) => Math.min(heldUntil[one] ?? 0, heldUntil[other] ?? 0),
    unreplicatedSince: (stamp) => (stamp <= soleUntil ? [SOLE] : []),
    settled: BEGINNING,
    unsettled: [],
  };
}

function isInGap(gaps: readonly CoverageGap[], namespace: number, stamp: number): boolean {
  return gaps.some(
    (gap) =>
      [ALL_NAMESPACES, namespace].includes(gap.namespace) && gap.from.stamp <= stamp && stamp <= gap.toStamp,
  );
}

/**
 * Whether a write can be acknowledged at `stamp` and be in no journal that was read. Its replicas store it
 * within the margin before then, and it was routed to them up to the margin before that.
 */
function mayBeMissed(
  { margin, heldUntil, soleUntil }: Facts,
  blind: readonly BlindPeriod[],
  namespace: number,
  stamp: number,
): boolean {
  const isBlindAt = ({ member, from, toStamp }: BlindPeriod, stored: number): boolean =>
    from.stamp <= stored && stored <= toStamp && stamp <= (heldUntil[member] ?? 0) + margin;
  const last = blind.filter((one) => isBlindAt(one, stamp));
  if (namespace === SOLE && stamp <= soleUntil && last.length > 0) return true;
  const earlier = STAMPS.filter((stored) => stamp - margin <= stored && stored <= stamp);
  return last.some((one) =>
    blind.some((other) => other.member !== one.member && earlier.some((stored) => isBlindAt(other, stored))),
  );
}

test("every write that no journal shows is in a gap, and a single member with replicas causes none", () => {
  fc.assert(
    fc.property(facts, fc.array(period, { minLength: 1, maxLength: 5 }), (known, holes) => {
      const gaps = holes.flatMap((one, index) => gapsOf(rulesOf(known), one, holes.slice(0, index)));
      for (const namespace of [1, SOLE])
        expect(
          STAMPS.filter(
            (stamp) => mayBeMissed(known, holes, namespace, stamp) && !isInGap(gaps, namespace, stamp),
          ),
        ).toEqual([]);
      if (new Set(holes.map(({ member }) => member)).size === 1)
        expect(STAMPS.filter((stamp) => isInGap(gaps, 1, stamp))).toEqual([]);
    }),
  );
});

test("the shortcut for unread journals ends completeness exactly where comparing all pairs does", () => {
  fc.assert(
    fc.property(
      facts,
      fc.array(period, { maxLength: 4 }),
      fc.array(period, { maxLength: 3 }),
      (known, ends, holes) => {
        const rules = rulesOf(known);
        const unread = ends.map((one) => ({ ...one, toStamp: NEVER }));
        const all = unread.flatMap((one) => gapsOf(rules, one, [...unread, ...holes]));
        const open = openGapsOf(rules, unread, holes);
        for (const namespace of [1, SOLE])
          expect(completeUntil(open, namespace, 0)).toBe(completeUntil(all, namespace, 0));
      },
    ),
  );
});

test("joining gaps neither adds nor removes an instant, and a snapshot hides only the gaps before it", () => {
  const gap = fc
    .tuple(period, fc.constantFrom(ALL_NAMESPACES, 1, SOLE))
    .map(([{ from, toStamp }, namespace]): CoverageGap => ({ namespace, from, toStamp }));
  fc.assert(
    fc.property(fc.array(gap, { maxLength: 6 }), fc.nat(29), (gaps, snapshot) => {
      const missing = (some: readonly CoverageGap[]): number[] =>
        STAMPS.filter((stamp) => isInGap(some, 1, stamp));
      expect(missing(joined(gaps))).toEqual(missing(gaps));
      const first = missing(gaps).find((stamp) => stamp >= snapshot) ?? NEVER;
      expect(Math.max(snapshot, completeUntil(gaps, 1, snapshot))).toBe(first);
    }),
  );
});
