/** Generators of arbitrary well-formed contexts and records, reachable or not, for tests of codecs and byte-level functions. */
import fc from "fast-check";
import { type Bytes, EMPTY_BYTES } from "../../base/bytes.ts";
import { contextUnion, contextWith } from "./causal-context.ts";
import type { Dot, Version } from "./dot.ts";
import { encodeRecord } from "./record.ts";

/** Member IDs and clocks are mostly small, so that actors collide, with some values at the limits of their encodings. */
const member = fc.oneof(
  { weight: 5, arbitrary: fc.integer({ min: 1, max: 3 }) },
  fc.constantFrom(255, 256, 65_536, 2 ** 32 - 1),
);
const clock = fc.oneof(
  { weight: 5, arbitrary: fc.integer({ min: 1, max: 5 }) },
  fc.constantFrom(255, 256, 2 ** 32 - 1, 2 ** 32, 2 ** 40 + 1, Number.MAX_SAFE_INTEGER),
);

/** Well-formed dots: `start` is never above `clock`. */
export const dots: fc.Arbitrary<Dot> = fc
  .tuple(member, clock, clock)
  .map(([id, a, b]) => ({ member: id, start: Math.min(a, b), clock: Math.max(a, b) }));

export const manyDots: fc.Arbitrary<Dot[]> = fc.array(dots, { maxLength: 8 });

/** The context that covers these dots, made by raising one version vector entry after the other. */
export function contextOfDots(vectorEntries: readonly Dot[]): Bytes {
  return vectorEntries.reduce(
    (context: Bytes, dot) => contextWith(context, dot.member, dot.start, dot.clock),
    EMPTY_BYTES,
  );
}

const contents = fc.record({
  kind: fc.constantFrom("value" as const, "value" as const, "tombstone" as const),
  expiryMs: fc.oneof(fc.constant(0), fc.integer({ min: 1, max: 9 }), fc.constant(Number.MAX_SAFE_INTEGER)),
  value: fc.uint8Array({ maxLength: 6 }),
  type: fc.constantFrom(undefined, undefined, ...(["hash", "set", "zset", "list"] as const)),
});

const version: fc.Arbitrary<Version> = fc
  .tuple(dots, contents)
  .map(([dot, { kind, expiryMs, value, type }]) => ({
    dot,
    kind,
    expiryMs,
    value: kind === "tombstone" ? EMPTY_BYTES : value,
    ...(kind === "value" && type !== undefined ? { type } : {}),
  }));

export interface RecordParts {
  readonly context: Bytes;
  /** Versions with distinct dots, unsorted. */
  readonly versions: readonly Version[];
}

export const recordParts: fc.Arbitrary<RecordParts> = fc
  .tuple(
    manyDots,
    fc.uniqueArray(version, {
      maxLength: 4,
      selector: ({ dot }) => `${dot.member}.${dot.start}.${dot.clock}`,
    }),
  )
  .map(([superseded, versions]) => ({
    context: contextUnion(contextOfDots(superseded), contextOfDots(versions.map(({ dot }) => dot))),
    versions,
  }));

export const records: fc.Arbitrary<Bytes> = recordParts.map(({ context, versions }) =>
  encodeRecord(context, versions),
);
