import fc from "fast-check";
import { expect, test } from "vitest";
import { EMPTY_BYTES } from "../../base/bytes.ts";
import { contextWith } from "../../algorithms/version/causal-context.ts";
import { CoveringRound } from "./covering-round.ts";

const CLOCK = 4;
/** For each of two members, the reported clock, or 0. A clock from `CLOCK` on makes the report invalid. */
const report = fc.record({ isSibling: fc.boolean(), clocks: fc.tuple(fc.nat(CLOCK), fc.nat(2)) });
const entriesOf = (clocks: readonly number[]) =>
  clocks.reduce((all, clock, at) => (clock === 0 ? all : contextWith(all, at + 1, 1, clock)), EMPTY_BYTES);

test("another round follows while a replica keeps a sibling that the rounds have not covered", () => {
  fc.assert(
    fc.property(fc.array(fc.array(report, { minLength: 1, maxLength: 3 }), { maxLength: 4 }), (rounds) => {
      const covering = new CoveringRound();
      let union = [0, 0];
      for (const [round, reports] of rounds.entries()) {
        let isNeeded = false;
        const valid = reports.filter(({ clocks }) => clocks[0] < CLOCK);
        for (const { isSibling, clocks } of valid) {
          const isNew = clocks.some((clock, at) => clock > (union[at] ?? 0));
          isNeeded ||=
            round === 0 ? isSibling || clocks.join() !== valid[0]?.clocks.join() : isSibling && isNew;
          union = union.map((clock, at) => Math.max(clock, clocks[at] ?? 0));
        }
        for (const { isSibling, clocks } of reports) covering.onReport(isSibling, entriesOf(clocks), CLOCK);
        expect(covering.isNeeded).toBe(isNeeded);
        if (!isNeeded) return;
        expect(covering.begin()).toEqual(entriesOf(union));
      }
    }),
  );
});
