/** Compares the structures that avoid decoding a whole collection with models that decode all of it. */
import { DEFAULT_LIMITS, encodeItems } from "@kvorum/core";
import fc from "fast-check";
import { expect, test } from "vitest";
import { latin1 } from "../../protocol/arguments.ts";
import { KeyState } from "./key-state.ts";
import { Ranking } from "./ranking.ts";
import { decodeScore, encodeScore } from "./scores.ts";

const bytesOf = (text: string): Buffer => Buffer.from(text, "latin1");
const name = fc.string({ unit: fc.constantFrom("a", "b", "\xff"), maxLength: 3 });

/** Scores that an estimate cannot tell apart, in several notations, among arbitrary ones. */
const score = fc.oneof(
  fc.constantFrom("0", "1", "1.0", "-1", "inf", "-inf", "1e-30", "0.1", "0.10000000000000001"),
  fc.integer({ min: -4, max: 4 }).map((steps) => String(0.7 + steps * 2 ** -53)),
  fc.integer({ min: -4, max: 4 }).map((steps) => String(2n ** 60n + BigInt(100 * steps))),
  fc.double({ noNaN: true }).map((number) => latin1(encodeScore(number))),
);

/** A stored sorted set, and changes to it, in which null removes a member. */
const history = fc.record({
  stored: fc.uniqueArray(fc.tuple(name, score), {
    selector: ([member]) => member,
    size: "max",
    maxLength: 30,
  }),
  changes: fc.array(fc.tuple(name, fc.option(score, { freq: 2 })), { size: "max", maxLength: 30 }),
});

function replay({ stored, changes }: typeof history extends fc.Arbitrary<infer Value> ? Value : never) {
  const value = encodeItems(stored.flat().map(bytesOf));
  const key = new KeyState(
    stored.length === 0 ? null : { type: "zset", value, expiryMs: 0 },
    0,
    DEFAULT_LIMITS,
  );
  const model = new Map(stored);
  for (const [member, text] of changes) {
    const had = model.has(member);
    if (text === null) model.delete(member);
    else model.set(member, text);
    const found =
      text === null ? key.remove("zset", bytesOf(member)) : !key.put("zset", [member, text].map(bytesOf));
    expect(found).toBe(had);
  }
  return { key, model };
}

test("entries behave like a Map, and are stored in its order", () => {
  fc.assert(
    fc.property(history, name, (steps, wanted) => {
      const { key, model } = replay(steps);
      const entries = key.entries("zset");
      expect(entries.size).toBe(model.size);
      expect(entries.get(bytesOf(wanted))?.map(latin1)[1]).toBe(model.get(wanted));
      expect(entries.list().map((entry) => entry.map(latin1))).toEqual([...model]);
      expect([...(key.held?.value ?? [])]).toEqual([...encodeItems([...model].flat().map(bytesOf))]);
    }),
  );
});

test("a ranking finds the same members as a full sort", () => {
  const rank = fc.integer({ min: -35, max: 35 });
  fc.assert(
    fc.property(
      history,
      score,
      fc.boolean(),
      rank,
      rank,
      fc.boolean(),
      (steps, text, isIncluded, ...range) => {
        const { key, model } = replay(steps);
        const sorted = [...model]
          .map(([member, stored]) => ({ member, exact: decodeScore(bytesOf(stored)) }))
          .toSorted((a, b) => (a.exact === b.exact ? (a.member < b.member ? -1 : 1) : a.exact - b.exact));
        const ranks = sorted.map(({ member, exact }) => new Ranking(key).rankOf(bytesOf(member), exact));
        expect(ranks).toEqual([...sorted.keys()]);
        const value = decodeScore(bytesOf(text));
        const kept = sorted.filter(({ exact }) => exact > value || (isIncluded && exact === value));
        const [start, end, isReverse] = range;
        const found = new Ranking(key).limit({ value, isIncluded }, 1).slice(start, end, isReverse);
        expect(found.map((each) => each.name)).toEqual(
          (isReverse ? kept.toReversed() : kept).slice(start, end).map(({ member }) => member),
        );
      },
    ),
  );
});
