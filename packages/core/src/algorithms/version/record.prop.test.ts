import fc from "fast-check";
import { describe, expect, it } from "vitest";
import { bytesEqual, EMPTY_BYTES } from "../../base/bytes.ts";
import { type Version } from "./dot.ts";
import { recordParts, records } from "../../fixtures/algorithms/record-arbitraries.fixture.ts";
import {
  contextOf,
  encodeRecord,
  encodeSingle,
  expiresWithin,
  hasLive,
  metadataOf,
  isRecordMetadata,
  isMetadataOnly,
  isRecord,
  newestLive,
  storedKindOf,
  versionsOf,
} from "./record.ts";
import { RECORD_FORMAT, sealRecord } from "./record-layout.ts";
import { sameRecord } from "./reconcile.ts";

function oldestFirst(a: Version, b: Version): number {
  return a.dot.clock - b.dot.clock || a.dot.member - b.dot.member || a.dot.start - b.dot.start;
}

function isLive(version: Version, nowMs: number): boolean {
  return version.kind === "value" && (version.expiryMs === 0 || nowMs < version.expiryMs);
}

describe("arbitrary records", () => {
  it("are valid and decode to their inputs", () => {
    fc.assert(
      fc.property(recordParts, ({ context, versions }) => {
        const record = encodeRecord(context, versions);
        expect(isRecord(record)).toBe(true);
        expect(contextOf(record)).toEqual(context);
        expect(versionsOf(record)).toEqual(versions.toSorted(oldestFirst));
      }),
    );
  });

  it("have the same encoding regardless of version order", () => {
    const shuffled = recordParts.chain(({ context, versions }) =>
      fc
        .shuffledSubarray([...versions], { minLength: versions.length })
        .map((others) => ({ context, versions, others })),
    );
    fc.assert(
      fc.property(shuffled, ({ context, versions, others }) => {
        expect(encodeRecord(context, others)).toEqual(encodeRecord(context, versions));
      }),
    );
  });

  it("with one version match the output of the fast path", () => {
    fc.assert(
      fc.property(recordParts, ({ context, versions }) => {
        const [version] = versions;
        if (version === undefined) return;
        const { dot, expiryMs, value } = version;
        const { member, start, clock } = dot;
        const single = encodeSingle(context, member, start, clock, storedKindOf(version), expiryMs, value);
        expect(single).toEqual(encodeRecord(context, [version]));
      }),
    );
  });

  it("have valid metadata that contains everything except the values", () => {
    fc.assert(
      fc.property(records, (record) => {
        const metadata = metadataOf(record);
        expect(isRecordMetadata(metadata)).toBe(true);
        expect(metadataOf(metadata)).toEqual(metadata);
        expect([isMetadataOnly(metadata), isMetadataOnly(record)]).toEqual([
          metadata.length < record.length,
          false,
        ]);
        expect(isRecord(metadata)).toBe(metadata.length === record.length);
        expect(isRecordMetadata(record)).toBe(metadata.length === record.length);
        expect(contextOf(metadata)).toEqual(contextOf(record));
        expect(sameRecord(metadata, record)).toBe(true);
        const bare = versionsOf(record).map((version) => ({ ...version, value: EMPTY_BYTES }));
        expect(versionsOf(metadata)).toEqual(bare);
      }),
    );
  });

  it("can be read at any offset in a larger buffer", () => {
    fc.assert(
      fc.property(records, fc.uint8Array({ maxLength: 9 }), (record, around) => {
        const buffer = new Uint8Array([...around, ...record, ...around]);
        const view = buffer.subarray(around.length, around.length + record.length);
        expect(isRecord(view)).toBe(true);
        expect(versionsOf(view)).toEqual(versionsOf(record));
        expect(newestLive(view, 5)).toEqual(newestLive(record, 5));
      }),
    );
  });

  it("return the newest live version at any time, from the full record or its metadata", () => {
    fc.assert(
      fc.property(recordParts, fc.integer({ min: 0, max: 10 }), ({ context, versions }, nowMs) => {
        const record = encodeRecord(context, versions);
        const live = versions.filter((version) => isLive(version, nowMs)).toSorted(oldestFirst);
        const newest = live.at(-1) ?? null;
        expect(newestLive(record, nowMs)).toEqual(newest);
        expect(hasLive(record, nowMs)).toBe(newest !== null);
        expect(newestLive(metadataOf(record), nowMs)).toEqual(newest && { ...newest, value: EMPTY_BYTES });
        expect(hasLive(metadataOf(record), nowMs)).toBe(newest !== null);
        const gone = live.some((version) => !isLive(version, nowMs + 2));
        expect(expiresWithin(record, nowMs, nowMs + 2)).toBe(gone);
        expect(expiresWithin(metadataOf(record), nowMs, nowMs + 2)).toBe(gone);
      }),
    );
  });
});

describe("corrupt and malicious input", () => {
  it("every flipped bit and every truncation is rejected", () => {
    fc.assert(
      fc.property(records, (record) => {
        const flipped = record.slice();
        let accepted = 0;
        for (let bit = 0; bit < record.length * 8; bit++) {
          flipped[bit >> 3] = (flipped[bit >> 3] ?? 0) ^ (1 << (bit & 7));
          if (isRecord(flipped)) accepted++;
          flipped[bit >> 3] = record[bit >> 3] ?? 0;
        }
        for (let end = 0; end < record.length; end++) if (isRecord(record.subarray(0, end))) accepted++;
        expect(accepted).toBe(0);
        expect(isRecord(flipped)).toBe(true);
      }),
      { numRuns: 200 },
    );
  });

  it("random bytes are rejected and never throw", () => {
    const prefix = fc.constantFrom(
      [],
      ...[[], [0], [0, 0, 1, 0, 1, 0, 0], [0, 0, 0, 0, 0, 0, 0]].map((rest) => [RECORD_FORMAT, ...rest]),
    );
    const bytes = fc
      .tuple(prefix, fc.uint8Array({ maxLength: 90 }))
      .map(([start, rest]) => new Uint8Array([...start, ...rest]));
    fc.assert(
      fc.property(bytes, (hostile) => {
        expect(isRecord(hostile)).toBe(false);
        expect(typeof isRecordMetadata(hostile)).toBe("boolean");
      }),
    );
  });

  it("a modified record with a recomputed checksum is accepted only if it is canonical", () => {
    const changes = fc.array(fc.tuple(fc.nat(), fc.constantFrom(0, 1, 2, 255)), {
      minLength: 1,
      maxLength: 3,
    });
    fc.assert(
      fc.property(records, changes, fc.nat(3), (record, all, cut) => {
        const hostile = record.slice(0, record.length - cut);
        for (const [at, byte] of all) hostile[at % hostile.length] = byte;
        sealRecord(hostile);
        if (!isRecord(hostile)) return;
        expect(bytesEqual(encodeRecord(contextOf(hostile), versionsOf(hostile)), hostile)).toBe(true);
      }),
    );
  });
});
