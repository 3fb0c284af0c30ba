import fc from "fast-check";
import { describe, expect, it } from "vitest";
import { type Bytes, bytesEqual, EMPTY_BYTES } from "../../base/bytes.ts";
import {
  coveredClockOf,
  contextBeyond,
  contextDominates,
  contextDots,
  contextMaxClock,
  contextUnion,
  contextUpTo,
  contextWith,
  isContext,
  actorIndexOf,
} from "./causal-context.ts";
import type { Dot } from "./dot.ts";
import { contextOfDots, dots, manyDots } from "../../fixtures/algorithms/record-arbitraries.fixture.ts";
import { ENTRY_BYTES, writeEntry, writeU64 } from "./record-layout.ts";

/** Reference model of a context: maps `member.start` to the highest clock covered for that actor. */
type Model = ReadonlyMap<string, number>;

function nameOf({ member, start }: Dot): string {
  return `${member}.${start}`;
}

function modelOf(...vectorEntries: Dot[]): Model {
  const model = new Map<string, number>();
  for (const dot of vectorEntries) model.set(nameOf(dot), Math.max(model.get(nameOf(dot)) ?? 0, dot.clock));
  return model;
}

/** Encodes a model as context bytes. Of the code under test it uses only `writeEntry`. */
function bytesOf(model: Model): Bytes {
  const entries = [...model].map(([name, clock]) => {
    const [member = 0, start = 0] = name.split(".").map(Number);
    return { member, start, clock };
  });
  entries.sort((a, b) => a.member - b.member || a.start - b.start);
  const bytes = new Uint8Array(entries.length * ENTRY_BYTES);
  for (const [i, { member, start, clock }] of entries.entries()) {
    writeEntry(bytes, i * ENTRY_BYTES, member, start, clock);
  }
  return bytes;
}

function dominates(a: Model, b: Model): boolean {
  return [...b].every(([name, clock]) => (a.get(name) ?? 0) >= clock);
}

describe("a context, compared with a map from actors to clocks,", () => {
  it("keeps its entries up to a clock when capped, and covers nothing above it", () => {
    fc.assert(
      fc.property(manyDots, dots, (vectorEntries, { clock }) => {
        const capped = vectorEntries
          .filter(({ start }) => start <= clock)
          .map((dot) => ({ ...dot, clock: Math.min(dot.clock, clock) }));
        const context = contextUpTo(contextOfDots(vectorEntries), clock);
        expect(context).toEqual(bytesOf(modelOf(...capped)));
        expect(isContext(context)).toBe(true);
      }),
    );
  });

  it("has the same valid encoding regardless of entry order", () => {
    fc.assert(
      fc.property(manyDots, (vectorEntries) => {
        const context = contextOfDots(vectorEntries);
        expect(context).toEqual(bytesOf(modelOf(...vectorEntries)));
        expect(context).toEqual(contextOfDots(vectorEntries.toReversed()));
        expect(isContext(context)).toBe(true);
      }),
    );
  });

  it("covers each actor up to the clock in the map, and no other actor", () => {
    fc.assert(
      fc.property(manyDots, manyDots, (vectorEntries, others) => {
        const context = contextOfDots(vectorEntries);
        const model = modelOf(...vectorEntries);
        const names = [...model.keys()];
        for (const dot of [...vectorEntries, ...others]) {
          expect(coveredClockOf(context, dot.member, dot.start)).toBe(model.get(nameOf(dot)) ?? 0);
          const index = actorIndexOf(context, dot.member, dot.start);
          expect(index >= 0).toBe(names.includes(nameOf(dot)));
          if (index < 0) continue;
          expect(contextDots(context)[index]).toMatchObject({ member: dot.member, start: dot.start });
        }
        expect(modelOf(...contextDots(context))).toEqual(model);
        expect(contextMaxClock(context)).toBe(Math.max(0, ...model.values()));
      }),
    );
  });

  it("joins", () => {
    fc.assert(
      fc.property(manyDots, manyDots, (a, b) => {
        const union = contextUnion(contextOfDots(a), contextOfDots(b));
        expect(union).toEqual(bytesOf(modelOf(...a, ...b)));
        expect(union).toEqual(contextUnion(contextOfDots(b), contextOfDots(a)));
        expect(contextUnion(union, contextOfDots(a))).toEqual(union);
      }),
    );
  });

  it("dominates exactly the contexts that it covers", () => {
    fc.assert(
      fc.property(manyDots, manyDots, fc.boolean(), (a, b, over) => {
        const wide = over ? [...a, ...b] : a;
        const [left, right] = [contextOfDots(wide), contextOfDots(b)];
        expect(contextDominates(left, right)).toBe(dominates(modelOf(...wide), modelOf(...b)));
        expect(contextDominates(left, left)).toBe(true);
        expect(contextDominates(left, EMPTY_BYTES)).toBe(true);
      }),
    );
  });

  it("reports exactly the entries that are ahead of another context", () => {
    fc.assert(
      fc.property(manyDots, manyDots, (a, b) => {
        const [left, right] = [contextOfDots(a), contextOfDots(b)];
        const other = modelOf(...b);
        const more = [...modelOf(...a)].filter(([name, clock]) => clock > (other.get(name) ?? 0));
        const beyond = contextBeyond(left, right);
        expect(beyond).toEqual(bytesOf(new Map(more)));
        expect(contextUnion(right, beyond)).toEqual(contextUnion(left, right));
        expect(beyond.length === 0).toBe(contextDominates(right, left));
      }),
    );
  });

  it("raises a single entry, never lowers it, and does not modify its argument", () => {
    fc.assert(
      fc.property(manyDots, dots, (vectorEntries, dot) => {
        const context = contextOfDots(vectorEntries);
        const before = context.slice();
        expect(contextWith(context, dot.member, dot.start, dot.clock)).toEqual(
          bytesOf(modelOf(...vectorEntries, dot)),
        );
        expect(context).toEqual(before);
      }),
    );
  });
});

describe("validation of untrusted contexts", () => {
  it("rejects truncated, unordered and duplicate entries", () => {
    fc.assert(
      fc.property(manyDots, (vectorEntries) => {
        const context = contextOfDots(vectorEntries);
        for (let end = 0; end < context.length; end++) {
          expect(isContext(context.subarray(0, end))).toBe(end % ENTRY_BYTES === 0);
        }
        for (let at = 0; at + 2 * ENTRY_BYTES <= context.length; at += ENTRY_BYTES) {
          const swapped = context.slice();
          swapped.copyWithin(at, at + ENTRY_BYTES, at + 2 * ENTRY_BYTES);
          expect(isContext(swapped)).toBe(false);
          swapped.set(context.subarray(at, at + ENTRY_BYTES), at + ENTRY_BYTES);
          expect(isContext(swapped)).toBe(false);
        }
      }),
    );
  });

  it.each([
    ["member 0", { member: 0, start: 1, clock: 1 }],
    ["an actor that starts after its entry's clock", { member: 1, start: 2, clock: 1 }],
    ["a clock that is not a safe integer", { member: 1, start: 1, clock: 2 ** 53 }],
    ["a start that is not a safe integer", { member: 1, start: 2 ** 53, clock: 2 ** 53 - 1 }],
    ["the largest clock that eight bytes hold", { member: 1, start: 1, clock: 2 ** 64 - 2048 }],
  ])("rejects %s", (_, { member, start, clock }) => {
    const entry = new Uint8Array(ENTRY_BYTES);
    writeEntry(entry, 0, member, start, clock);
    expect(isContext(entry)).toBe(false);
  });

  it("accepts the largest valid member ID and clock", () => {
    const entry = new Uint8Array(ENTRY_BYTES);
    writeEntry(entry, 0, 2 ** 32 - 1, Number.MAX_SAFE_INTEGER, Number.MAX_SAFE_INTEGER);
    expect(isContext(entry)).toBe(true);
    writeU64(entry, 12, Number.MAX_SAFE_INTEGER - 1);
    expect(isContext(entry)).toBe(false);
  });

  it("never throws on random bytes, and accepts only the canonical encoding", () => {
    const hostile = fc.oneof(
      fc.uint8Array({ maxLength: 70 }),
      fc.tuple(manyDots, fc.nat(), fc.nat(255)).map(([vectorEntries, at, byte]) => {
        const context = contextOfDots(vectorEntries).slice();
        if (context.length > 0) context[at % context.length] = byte;
        return context;
      }),
    );
    fc.assert(
      fc.property(hostile, (bytes) => {
        if (!isContext(bytes)) return;
        expect(bytesEqual(bytesOf(modelOf(...contextDots(bytes))), bytes)).toBe(true);
      }),
    );
  });
});
