import { describe, expect, it } from "vitest";
import fc from "fast-check";
import { type Bytes, compareBytes } from "../base/bytes.ts";
import { latin1Encode } from "../base/utf8.ts";
import {
  hintKey,
  hintSpace,
  isRecordKey,
  metadataKey,
  namespaceOfRecordKey,
  parseHintKey,
  recordKey,
  slotOfRecordKey,
  slotStart,
} from "./keyspace.ts";

const SLOTS = 16_384;

/** Arbitrary keys, including ones that sort first or last, or that look like storage keys themselves. */
const keys = fc.oneof(
  fc.uint8Array({ maxLength: 12 }),
  fc.constantFrom<Bytes>(
    new Uint8Array(0),
    new Uint8Array(9).fill(255),
    new Uint8Array(9),
    slotStart(5),
    metadataKey("clock"),
  ),
);
const slots = fc.oneof(fc.nat(SLOTS - 1), fc.constantFrom(0, 1, 255, 256, 257, SLOTS - 1));
const namespaces = fc.oneof(
  fc.integer({ min: 1, max: 65_535 }),
  fc.constantFrom(1, 2, 255, 256, 257, 65_535),
);
const places = fc.tuple(slots, namespaces, keys);

describe("the storage key of a record", () => {
  it("has a stable encoding", () => {
    // Expected layout: key space byte, slot 12,345, namespace 7, the low 16 bits of the key's hash, the key.
    const expected = [0x10, 0x30, 0x39, 0x00, 0x07, 0x40, 0x31, ...latin1Encode("cart")];
    expect([...recordKey(12_345, 7, latin1Encode("cart"))]).toEqual(expected);
  });

  it("is recognized as a record key and decodes to its slot, namespace and key", () => {
    fc.assert(
      fc.property(places, ([slot, namespace, key]) => {
        const stored = recordKey(slot, namespace, key);
        expect(isRecordKey(stored)).toBe(true);
        expect([slotOfRecordKey(stored), namespaceOfRecordKey(stored)]).toEqual([slot, namespace]);
        expect(stored.slice(7)).toEqual(key);
      }),
    );
  });

  it("lies in the range of its slot and of no other", () => {
    fc.assert(
      fc.property(places, slots, ([slot, namespace, key], other) => {
        const stored = recordKey(slot, namespace, key);
        const isIn = (each: number): boolean =>
          compareBytes(slotStart(each), stored) <= 0 && compareBytes(stored, slotStart(each + 1)) < 0;
        expect(isIn(slot)).toBe(true);
        expect(isIn(other)).toBe(other === slot);
      }),
    );
  });

  it("sorts by slot, then by namespace, then by key hash", () => {
    const hashOf = (stored: Bytes): number => ((stored[5] ?? 0) << 8) | (stored[6] ?? 0);
    fc.assert(
      fc.property(places, places, (a, b) => {
        const [left, right] = [recordKey(...a), recordKey(...b)];
        const order = a[0] - b[0] || a[1] - b[1] || hashOf(left) - hashOf(right) || compareBytes(a[2], b[2]);
        expect(Math.sign(compareBytes(left, right))).toBe(Math.sign(order));
      }),
    );
  });

  it("contains a hash that depends only on the key", () => {
    fc.assert(
      fc.property(places, slots, namespaces, ([slot, namespace, key], otherSlot, otherNamespace) => {
        const hash = recordKey(slot, namespace, key).slice(5, 7);
        expect(recordKey(otherSlot, otherNamespace, key).slice(5, 7)).toEqual(hash);
      }),
    );
  });
});

describe("slots", () => {
  it("start in ascending order, and the slot after the last marks the end of the key space", () => {
    for (let slot = 0; slot < SLOTS; slot++) {
      if (compareBytes(slotStart(slot), slotStart(slot + 1)) >= 0) expect.unreachable(`slot ${slot}`);
    }
    const last = recordKey(SLOTS - 1, 65_535, new Uint8Array(20).fill(255));
    expect(compareBytes(last, slotStart(SLOTS))).toBeLessThan(0);
    expect([...slotStart(SLOTS)]).toEqual([0x10, 0x40, 0x00]);
  });
});

describe("other byte strings", () => {
  it("shorter than seven bytes are not record keys", () => {
    const shortest = recordKey(1, 1, new Uint8Array(0));
    expect(shortest).toHaveLength(7);
    expect(isRecordKey(shortest)).toBe(true);
    for (let end = 0; end < 7; end++) expect(isRecordKey(shortest.subarray(0, end))).toBe(false);
  });

  it("from another key space are not record keys", () => {
    const stored = recordKey(1, 1, latin1Encode("k"));
    for (let space = 0; space < 256; space++) {
      stored[0] = space;
      expect(isRecordKey(stored)).toBe(space === 0x10);
    }
  });

  it("never cause an exception", () => {
    fc.assert(
      fc.property(fc.uint8Array({ maxLength: 12 }), (bytes) => {
        expect(isRecordKey(bytes)).toBe(bytes.length >= 7 && bytes[0] === 0x10);
        expect(slotOfRecordKey(bytes)).toBeLessThan(65_536);
        expect(namespaceOfRecordKey(bytes)).toBeLessThan(65_536);
      }),
    );
  });

  it("such as metadata keys of any length lie outside all slots", () => {
    for (const name of ["", "clock", "heard", "\u00ff".repeat(40)]) {
      const stored = metadataKey(name);
      expect(isRecordKey(stored)).toBe(false);
      expect(compareBytes(stored, slotStart(16_384))).toBeGreaterThan(0);
    }
    expect([...metadataKey("clock")]).toEqual([0x40, ...latin1Encode("clock")]);
  });
});

describe("the storage key of a hint", () => {
  const targets = fc.oneof(
    fc.integer({ min: 1, max: 0xffff_ffff }),
    fc.constantFrom(1, 255, 2 ** 31, 2 ** 32 - 1),
  );
  const kinds = fc.constantFrom("reference" as const, "record" as const);

  it("round-trips, and lies in the range for its kind, outside all record ranges", () => {
    fc.assert(
      fc.property(kinds, targets, slots, namespaces, keys, (kind, target, slot, namespace, key) => {
        const storageKey = recordKey(slot, namespace, key);
        const hint = hintKey(kind, target, storageKey);
        expect(parseHintKey(hint)).toEqual({ kind, target, storageKey });
        const { from, to } = hintSpace(kind);
        expect(compareBytes(from, hint) < 0 && compareBytes(hint, to) < 0).toBe(true);
        expect(isRecordKey(hint)).toBe(false);
      }),
    );
  });

  it("is not parsed from unrelated bytes", () => {
    fc.assert(
      fc.property(fc.uint8Array({ maxLength: 20 }), (bytes) => {
        const place = parseHintKey(bytes);
        if (place !== null) expect(hintKey(place.kind, place.target, place.storageKey)).toEqual(bytes);
      }),
    );
    expect(parseHintKey(recordKey(1, 1, new Uint8Array(3)))).toBeNull();
  });
});
