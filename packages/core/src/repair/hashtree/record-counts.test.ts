import fc from "fast-check";
import { expect, test } from "vitest";
import { ByteReader } from "../../base/byte-reader.ts";
import { ByteWriter } from "../../base/byte-writer.ts";
import { CountTable } from "./count-table.ts";
import { LIVE, RecordCounts } from "./record-counts.ts";

const DAY_MS = 86_400_000;
const YEAR_MS = 365 * DAY_MS;
const START_MS = 1_800_000_000_000;
const BYTES = 30_000;

/** The counts of a slot, with the totals of its partition. */
class Counted {
  counts = new RecordCounts();
  readonly totals = new CountTable();

  constructor(counts = new RecordCounts()) {
    this.#use(counts);
  }

  liveAt(nowMs: number, namespace = 1): number {
    this.counts.advance(nowMs);
    return this.totals.keys(this.totals.find(namespace, LIVE));
  }

  restart(): void {
    const out = new ByteWriter();
    this.counts.write(out);
    this.#use(RecordCounts.read(new ByteReader(out.view())));
  }

  #use(counts: RecordCounts): void {
    this.counts.countIn(null);
    this.counts = counts;
    counts.countIn(this.totals);
  }
}

const step = fc.record({
  namespace: fc.constantFrom(1, 1, 1, 2, 0xffff),
  ttlMs: fc.oneof(
    fc.constantFrom(Infinity, -START_MS),
    fc.integer({ min: -60_000, max: 60_000 }),
    fc.integer({ min: 1, max: DAY_MS }),
  ),
  passMs: fc.integer({ min: 0, max: 20_000 }),
  removes: fc.nat(3),
  restarts: fc.boolean(),
});

test("a key is counted from when it is added until it is removed, or shortly after it expires", () => {
  fc.assert(
    fc.property(fc.array(step, { maxLength: 150, size: "max" }), (steps) => {
      const slot = new Counted();
      let nowMs = START_MS;
      const all: { namespace: number; untilMs: number }[] = [];
      for (const { namespace, ttlMs, passMs, removes, restarts } of steps) {
        const gone = removes === 0 ? all.shift() : undefined;
        if (gone !== undefined) slot.counts.add(gone.namespace, gone.untilMs, -1, BYTES);
        const untilMs = ttlMs === -START_MS ? 0 : nowMs + ttlMs;
        slot.counts.add(namespace, untilMs, 1, BYTES);
        all.push({ namespace, untilMs });
        nowMs += passMs;
        if (restarts) slot.restart();
        const own = all.filter((key) => key.namespace === namespace);
        const liveAt = (ms: number): number => own.filter((key) => key.untilMs > ms).length;
        const live = slot.liveAt(nowMs, namespace);
        expect([liveAt(nowMs) <= live, live <= liveAt(nowMs - DAY_MS / 2)]).toEqual([true, true]);
        expect(slot.totals.bytes(slot.totals.find(namespace, LIVE))).toBe(live * BYTES);
        expect(slot.counts.recordsOf(namespace)).toBe(own.length);
        expect(slot.counts.transient).toBe(all.filter((key) => key.untilMs < Infinity).length);
      }
      for (const { namespace, untilMs } of all) slot.counts.add(namespace, untilMs, -1, BYTES);
      expect([slot.totals.rows, slot.counts.namespaces()]).toEqual([0, []]);
    }),
  );
});

test("with few keys, the count is accurate to about a second, whatever TTLs other namespaces have", () => {
  const slot = new Counted();
  for (let i = 1; i <= 100; i++) slot.counts.add(2, i * YEAR_MS, 1, BYTES);
  for (let i = 1; i <= 10; i++) slot.counts.add(1, i * 60_000, 1, BYTES);
  expect([60_000 - 1, 60_000 + 1_024].map((nowMs) => slot.liveAt(nowMs))).toEqual([10, 9]);
});

test("keys that expired according to a clock that was ahead are counted again when it is corrected", () => {
  const slot = new Counted();
  slot.counts.add(1, 60_000, 1, BYTES);
  expect([slot.liveAt(3_600_000), slot.liveAt(50_000)]).toEqual([0, 1]);
});

test("keys whose buckets were dropped while the clock was ahead are reported as possibly live", () => {
  const { counts } = new Counted();
  counts.advance(3_600_000);
  for (let i = 1; i <= 33; i++) counts.add(1, i * 60_000, 1, BYTES);
  expect(counts.live("keys", 50_000)).toBe(0);
  expect([counts.mayLive(1, 50_000), counts.mayLive(1, 3_700_000)]).toEqual([true, false]);
});

test.each([
  { namespaces: 15, keys: 1, ttlMs: Infinity, bytesMax: 10 },
  { namespaces: 1_000, keys: 1, ttlMs: Infinity, bytesMax: 10 },
  { namespaces: 1_000, keys: 1, ttlMs: YEAR_MS, bytesMax: 20 },
  { namespaces: 15, keys: 100, ttlMs: YEAR_MS, bytesMax: 100 },
])("$namespaces namespaces of $keys keys with TTLs up to $ttlMs take $bytesMax bytes each", (size) => {
  const counts = new RecordCounts();
  for (let key = 1; key <= size.keys; key++)
    for (let namespace = 1; namespace <= size.namespaces; namespace++)
      counts.add(namespace, START_MS + (size.ttlMs * key) / size.keys, 1, 100);
  expect(counts.memoryBytes).toBeLessThanOrEqual(size.namespaces * size.bytesMax);
});

test("counts of layout 1 keep their buckets, so that each record leaves the one that it is in", () => {
  const out = new ByteWriter();
  const count = (keys: number): void => {
    out.u32(keys);
    out.u64(keys * BYTES);
  };
  // Namespace 1 has a lasting key, two keys in a bucket, and one whose bucket was dropped. Namespace 2 has a
  // tombstone.
  out.u16(2);
  for (const [namespace, records] of [
    [1, 4],
    [2, 1],
  ] as const) {
    out.u16(namespace);
    out.u64(records);
  }
  out.u16(1);
  out.u16(1);
  count(1);
  for (const ms of [65_536, 2 * 65_536]) out.u64(ms);
  out.u32(1);
  out.u64(4 * 65_536);
  count(2);
  const slot = new Counted(RecordCounts.readLayout1(new ByteReader(out.view())));
  const { counts } = slot;
  expect([slot.liveAt(140_000), counts.recordsOf(1), counts.recordsOf(2)]).toEqual([3, 4, 1]);
  expect(counts.earliestExpiryMs).toBe(0);
  counts.add(1, 100_000, -1, BYTES);
  expect([slot.liveAt(140_000), counts.earliestExpiryMs]).toEqual([3, 3 * 65_536]);
  for (const untilMs of [200_000, 260_000]) counts.add(1, untilMs, -1, BYTES);
  expect([slot.liveAt(140_000), counts.earliestExpiryMs, counts.transient]).toEqual([1, Infinity, 1]);
});
