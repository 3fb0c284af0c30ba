/**
 * Tests the algebraic properties of merging on records with shared dots, TTL updates, freed values and
 * conditional writes.
 */
import fc from "fast-check";
import { expect, test } from "vitest";
import { type Bytes, EMPTY_BYTES } from "../../base/bytes.ts";
import { CAS_MEMBER } from "../../model/member.ts";
import { casDot } from "./cas-actor.ts";
import { contextDots, contextWith } from "./causal-context.ts";
import { type Dot, type Version, compareStamps, sharedDot, stampOf, ttlOriginOf } from "./dot.ts";
import { EXPIRED_BYTES_MIN, withoutExpired } from "./expired.ts";
import { withoutLosers } from "./last-writer.ts";
import { mergeIntoMetadata, mergeRecords, sameRecord, supersedes, writeWithContext } from "./reconcile.ts";
import {
  contextOf,
  encodeRecord,
  metadataOf,
  isRecordMetadata,
  isRecord,
  latestClock,
  newestLive,
  versionsOf,
} from "./record.ts";
import { seenOf } from "./seen-context.ts";
import { updateTtl } from "./ttl.ts";

/** Steps that model Redis commands in the region that decides conditional writes. */
const REDIS = ["set", "del", "incr", "getset", "expire", "merge"] as const;
/** Adds the steps that create siblings ("far set", "put") and tombstones with the dots of values ("free"). */
const ALL = [...REDIS, "far set", "put", "free"] as const;

interface Step {
  readonly kind: (typeof ALL)[number];
  readonly member: number;
  /**
   * `on` picks the earlier record that the step starts from, and `other` the record to merge in, counting
   * back from the latest.
   */
  readonly on: number;
  readonly other: number;
  /**
   * Ticks by which the member's clock is ahead. Kept small, so that different members often issue equal
   * clocks.
   */
  readonly ahead: number;
  readonly expiryMs: number;
}

/** Every record that some replica or coordinator has held after these steps. */
function reach(steps: readonly Step[]): Bytes[] {
  const records: Bytes[] = [];
  const clocks = new Map<number, number>();
  /** The result of the last conditional write. As in Paxos, the next conditional write builds on it. */
  let chosen: Bytes | null = null;
  for (const [index, { kind, member, on, other, ahead, expiryMs }] of steps.entries()) {
    const pick = (back: number): Bytes | null => records.at(-1 - (back % (records.length + 1))) ?? null;
    const isConditional = kind === "incr" || kind === "getset";
    const held: Bytes | null = mergeRecords(pick(on), isConditional ? chosen : null);
    const clock = Math.max(clocks.get(member) ?? 0, latestClock(held)) + 1 + ahead;
    clocks.set(member, clock);
    const content = {
      kind: "value",
      expiryMs,
      value: new Uint8Array(EXPIRED_BYTES_MIN).fill(index),
    } as const;
    let next: Bytes | null;
    if (isConditional) chosen = next = decided(held, { ...content, dot: casDot(clock, 1) }, kind === "incr");
    else if (kind === "merge") next = mergeRecords(held, pick(other));
    else if (kind === "expire") next = held && updateTtl(held, 0, expiryMs, { clock, member });
    else if (kind === "free") next = held && withoutExpired(held, Infinity);
    else if (kind === "put")
      next = writeWithContext(held, seenOf(null), { ...content, dot: { member, start: clock, clock } });
    else {
      const dot = sharedDot(kind === "far set" ? 2 : 1, member, clock);
      next = overwritten(held, kind === "del" ? tombstone(dot) : { ...content, dot });
    }
    if (next !== null) records.push(next);
  }
  return records;
}

function tombstone(dot: Dot): Version {
  return { dot, kind: "tombstone", expiryMs: 0, value: EMPTY_BYTES };
}

function overwritten(held: Bytes | null, version: Version): Bytes {
  const { member, start, clock } = version.dot;
  return encodeRecord(contextWith(contextOf(held), member, start, clock), [version]);
}

function decided(held: Bytes | null, version: Version, keepsTtl: boolean): Bytes {
  const plain = contextDots(contextOf(held)).filter(({ member }) => member !== CAS_MEMBER);
  const base = {
    ...(plain.map(stampOf).toSorted(compareStamps).at(-1) ?? { clock: 0, member: 0 }),
    region: 1,
  };
  const live = keepsTtl ? newestLive(held, 0) : null;
  return overwritten(held, {
    ...version,
    base,
    ...(live && { ttlOrigin: ttlOriginOf(live), expiryMs: live.expiryMs }),
  });
}

/** Generates three records taken from one random history of steps. */
function triples(kinds: readonly Step["kind"][]): fc.Arbitrary<[Bytes, Bytes, Bytes]> {
  const step = fc.record({
    kind: fc.constantFrom(...kinds),
    member: fc.integer({ min: 1, max: 3 }),
    on: fc.nat(3),
    other: fc.nat(8),
    ahead: fc.nat(1),
    expiryMs: fc.nat(3),
  });
  return fc
    .array(step, { minLength: 4, maxLength: 14, size: "max" })
    .map(reach)
    .filter((records) => records.length > 0)
    .chain((records) => {
      const record = fc.constantFrom(...records);
      return fc.tuple(record, record, record);
    });
}

function merged(a: Bytes, b: Bytes): Bytes {
  return mergeRecords(a, b) ?? EMPTY_BYTES;
}

function holds(kinds: readonly Step["kind"][], checkProperty: (a: Bytes, b: Bytes, c: Bytes) => void): void {
  fc.assert(fc.property(triples(kinds), (records) => checkProperty(...records)));
}

test("a merge is commutative and idempotent", () => {
  holds(ALL, (a, b) => {
    expect(merged(a, b)).toEqual(merged(b, a));
    expect(merged(a, a.slice())).toEqual(a);
    expect(merged(merged(a, b), b)).toEqual(merged(a, b));
  });
});

test("Redis commands in the deciding region leave one version regardless of merge order", () => {
  holds(REDIS, (a, b, c) => {
    expect(versionsOf(merged(a, b))).toHaveLength(1);
    expect(merged(merged(a, b), c)).toEqual(merged(a, merged(b, c)));
  });
});

test("with siblings, different merge orders converge after one more exchange", () => {
  holds(ALL, (a, b, c) => {
    const both = merged(merged(merged(a, b), c), merged(a, merged(b, c)));
    for (const record of [a, b, c]) expect(merged(both, record)).toEqual(both);
  });
});

test("under lww, every merge order picks the same winner", () => {
  const last = (a: Bytes, b: Bytes): Bytes => withoutLosers(merged(withoutLosers(a), withoutLosers(b)));
  const dotsOf = (record: Bytes): Dot[] => versionsOf(record).map(({ dot }) => dot);
  holds(ALL, (a, b, c) => {
    expect(dotsOf(last(last(a, b), c))).toHaveLength(1);
    expect(dotsOf(last(last(a, b), c))).toEqual(dotsOf(last(a, last(b, c))));
  });
});

test("`supersedes` determines from metadata alone whether a merge yields the first record", () => {
  holds(ALL, (a, b) => {
    // Unlike `mergeRecords`, `mergeIntoMetadata` takes no shortcut through `supersedes`.
    const joined = mergeIntoMetadata(metadataOf(b), a);
    expect(supersedes(metadataOf(a), metadataOf(b))).toBe(sameRecord(joined, a));
  });
});

test("`mergeIntoMetadata` returns the merged record unless it needs a value that only the stored record has", () => {
  holds(ALL, (a, b) => {
    const values = (record: Bytes): number[] => versionsOf(record).flatMap(({ value }) => value[0] ?? []);
    const needsHeld = values(merged(a, b)).some((value) => !values(b).includes(value));
    expect(mergeIntoMetadata(metadataOf(a), b)).toEqual(needsHeld ? null : merged(a, b));
  });
});

test("a merged record is canonical: it passes replica validation and re-encodes to the same bytes", () => {
  holds(ALL, (a, b) => {
    const record = merged(a, b);
    expect([isRecord(record), isRecordMetadata(metadataOf(record))]).toEqual([true, true]);
    const spelledOut = versionsOf(record).map((version) => ({ ...version, ttlOrigin: ttlOriginOf(version) }));
    expect(encodeRecord(contextOf(record), spelledOut.toReversed())).toEqual(record);
  });
});
