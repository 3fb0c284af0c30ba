import fc from "fast-check";
import { expect, test } from "vitest";
import { latin1Decode, latin1Encode } from "../base/utf8.ts";
import { DEFAULT_LIMITS } from "../config/limits.ts";
import { Timers } from "../control/timers.ts";
import { SYSTEM_NAMESPACE } from "../model/namespace.ts";
import { topologyOf } from "../peers/topology.fixture.ts";
import { addTo, newSum } from "../merkle/leaf-sums.ts";
import type { RecordRepairer } from "../replica/record-merge.ts";
import { partitionOfSlot, slotsOfPartition } from "../ring/placement.ts";
import { slotOf } from "../ring/slot.ts";
import { HeldStorage, flipped } from "../storage/held-storage.fixture.ts";
import type { KeyEntry, RecordHandler } from "../storage/records/key-entry.ts";
import { isRecordKey, recordKey, slotOfRecordKey, treeKey } from "../storage/keyspace.ts";
import { over } from "../storage/records/record-store.fixture.ts";
import { RecordStore } from "../storage/records/record-store.ts";
import { sequenceOfRow, totalsOfRow } from "../storage/tree-row.ts";
import { ManualClock } from "../version/manual-clock.fixture.ts";
import { isRecord } from "../version/record.ts";
import { HashTrees } from "./hash-trees.ts";
import { SlotTrees } from "./slot-trees.ts";

const SEED = 7;
const FORMED = topologyOf([1]);
/** Namespaces 2 and 3 are stored in one region and namespace 4 in two, so they have sums of their own. */
const APART = [[1], [1], [1, 2]].map((regions, i) => ({
  id: i + 2,
  name: `apart-${i}`,
  policy: "siblings" as const,
  n: FORMED.replicas,
  regions,
}));

const TOPOLOGY = { ...FORMED, namespaces: [...FORMED.namespaces, ...APART] };
/** Twelve keys, chosen so that some share a slot, some a leaf and some a namespace. */
const KEYS = Array.from({ length: 12 }, (_, i) => {
  const name = latin1Encode(`{${i % 3}}${i}`);
  return recordKey(slotOf(name), 1 + (i % 4), name);
});
const SLOTS_USED = [...new Set(KEYS.map(slotOfRecordKey))];

/** A member's record store and hash trees during one process run. The storage survives restarts. */
class Life {
  readonly storage: HeldStorage;
  readonly clock: ManualClock;
  readonly #startCount: number;
  readonly store: RecordStore;
  readonly hashTrees: HashTrees;
  readonly #timers: Timers;
  #values = 0;

  constructor(storage: HeldStorage, clock: ManualClock, startCount: number, isDoubted = false) {
    this.storage = storage;
    this.clock = clock;
    this.#startCount = startCount;
    this.#timers = new Timers(clock, { wakeAt: () => undefined });
    const limits = { ...DEFAULT_LIMITS, valueCacheBytesMax: 200, contextCacheEntriesMax: 2 };
    this.hashTrees = new HashTrees({
      storage,
      timers: this.#timers,
      startCount,
      isDoubted,
      limits,
      topology: TOPOLOGY,
      seed: SEED,
      nowMs: () => clock.wallMs(),
      store: () => this.store,
      repairer: () => this.#repairer,
      onCommitted: () => undefined,
    });
    this.store = new RecordStore(storage, limits, undefined, this.hashTrees);
    this.hashTrees.start();
  }

  /** Whether another replica is available to repair a corrupt record. */
  hasPeers = true;
  /** Fake repairer: replaces a corrupt record at once, or keeps it pinned in memory while `hasPeers` is false. */
  readonly #repairer: RecordRepairer = {
    repair: (entry) => {
      if (!this.hasPeers) this.store.hold(entry);
      else if (!entry.replacing) this.store.replaceCorrupt(entry, this.#over(entry), NO_HANDLER, 0);
    },
  };

  #over(entry: KeyEntry): Uint8Array {
    return over(entry.corrupt ? null : entry.latest, `value ${this.clock.mono} ${this.#values++}`);
  }

  write(key: Uint8Array): void {
    const writer: RecordHandler = {
      onEntry: (_tag, entry) => {
        if (entry.corrupt) this.#repairer.repair(entry, null);
        else this.store.put(entry, this.#over(entry), "os", NO_HANDLER, 0);
      },
      onCommitted: () => undefined,
    };
    this.store.withEntry(key, false, writer, 0);
  }

  /** Restarts the member on the same storage. */
  next(isDoubted = false): Life {
    return new Life(this.storage, this.clock, this.#startCount + 1, isDoubted);
  }

  /** Completes pending reads, and holds appends back. */
  answer(): void {
    this.storage.held = true;
    this.storage.pump();
  }

  pass(ms: number): void {
    this.clock.pass(ms);
    this.#timers.onAlarm();
  }

  settle(): void {
    this.storage.held = false;
    for (let i = 0; i < 8; i++) {
      while (this.storage.pump());
      this.pass(20);
    }
  }
}

const NO_HANDLER: RecordHandler = { onEntry: () => undefined, onCommitted: () => undefined };

/** The expected leaf sums and counts of `SLOTS_USED`, computed from the stored rows. */
function sumsOfRows(rows: ReadonlyMap<string, Uint8Array>): string[] {
  const trees = new SlotTrees(TOPOLOGY, SEED);
  for (const [name, row] of rows) {
    const key = latin1Encode(name);
    if (isRecordKey(key) && isRecord(row)) trees.change(key, null, row);
  }
  return sumsOf(trees);
}

function sumsOf(trees: SlotTrees): string[] {
  return SLOTS_USED.flatMap((slot) => [
    `${slot}. ${trees.records[slot] ?? 0} records, ${trees.bytes[slot] ?? 0} bytes, ${trees.liveKeys(slot, 1, 0)} live`,
    // Region 0 gives the sums of all namespaces, region 2 those of the namespaces that it shares.
    ...[0, 2].flatMap((region) =>
      trees
        .sumsOfLeaves(slot, 0, region)
        .map((sum, leaf) => `${slot}.${leaf} in ${region}: ${sum.join(" ")}`),
    ),
  ]);
}

type Step = readonly [
  what: "write" | "answer" | "complete" | "pass" | "write sums" | "remove" | "corruption" | "crash",
  n: number,
];

const step: fc.Arbitrary<Step> = fc.oneof(
  { weight: 6, arbitrary: fc.tuple(fc.constant("write" as const), fc.nat(KEYS.length - 1)) },
  { weight: 6, arbitrary: fc.tuple(fc.constant("answer" as const), fc.constant(0)) },
  { weight: 6, arbitrary: fc.tuple(fc.constant("complete" as const), fc.integer({ min: 1, max: 6 })) },
  { weight: 3, arbitrary: fc.tuple(fc.constant("pass" as const), fc.integer({ min: 1, max: 20 })) },
  { weight: 2, arbitrary: fc.tuple(fc.constant("write sums" as const), fc.constant(0)) },
  { weight: 1, arbitrary: fc.tuple(fc.constant("remove" as const), fc.nat(SLOTS_USED.length - 1)) },
  { weight: 1, arbitrary: fc.tuple(fc.constant("corruption" as const), fc.nat(KEYS.length - 1)) },
  { weight: 1, arbitrary: fc.tuple(fc.constant("crash" as const), fc.constant(0)) },
);

function run(steps: readonly Step[], isDone: (life: Life) => boolean): Life {
  let life = new Life(new HeldStorage(), new ManualClock(1_000), 1);
  for (const [what, n] of steps) {
    const { storage } = life;
    if (what === "write") life.write(KEYS[n] ?? new Uint8Array());
    else if (what === "answer") life.answer();
    else if (what === "complete") for (let i = 0; i < n; i++) storage.completeFirst();
    else if (what === "pass") life.pass(n);
    else if (what === "remove") {
      const slot = SLOTS_USED[n] ?? 0;
      life.store.removeSlots({ first: slot, last: slot }, () => undefined);
    } else if (what === "write sums") life.pass(DEFAULT_LIMITS.treeWriteEveryMs + 1);
    else if (what === "corruption") {
      const name = latin1Decode(KEYS[n] ?? new Uint8Array());
      const row = storage.rows.get(name);
      if (row !== undefined) storage.rows.set(name, flipped(row));
    } else {
      storage.lose();
      life = life.next();
    }
    if (!isDone(life)) break;
  }
  return life;
}

test("whatever happens, once all is calm the sums are those of the records", () => {
  fc.assert(
    fc.property(fc.array(step, { maxLength: 80 }), (steps) => {
      const life = run(steps, () => true);
      // Write every key, because a corrupt record is only detected when it is next read.
      life.settle();
      for (const key of KEYS) life.write(key);
      life.settle();
      expect(life.hashTrees.unknown).toBe(0);
      expect(sumsOf(life.hashTrees.trees)).toEqual(sumsOfRows(life.storage.rows));
      // The sums must also be right after a crash, and need no rebuild unless a slot has a dirty mark.
      life.storage.lose();
      const next = life.next();
      next.answer();
      next.answer();
      const changed = [...life.storage.rows].filter(([name, row]) => name.length === 3 && row.length < 20);
      if (changed.length === 0) expect(next.hashTrees.unknown).toBe(0);
      next.settle();
      expect(sumsOf(next.hashTrees.trees)).toEqual(sumsOfRows(life.storage.rows));
    }),
  );
});

test("where it says that they are exact, they are, at any time", () => {
  const calm = step.filter(([what]) => what !== "corruption");
  fc.assert(
    fc.property(fc.array(calm, { maxLength: 80 }), (steps) => {
      run(steps, ({ hashTrees, storage }) => {
        const exact = SLOTS_USED.filter((slot) => hashTrees.trees.exact[slot] === 1);
        const of = (sums: readonly string[]): string[] =>
          sums.filter((sum) => exact.some((slot) => sum.startsWith(`${slot}.`)));
        expect(of(sumsOf(hashTrees.trees))).toEqual(of(sumsOfRows(storage.rows)));
        expectWhole(hashTrees);
        return true;
      });
    }),
  );
});

/** A restarted member with one committed record and no marker row, so that it is about to rebuild its sums. */
function reading(): Life {
  const first = run([["write", 0]], () => true);
  first.settle();
  first.storage.rows.delete("\u0001trees");
  const life = first.next();
  life.storage.held = true;
  return life;
}

function expectRight({ hashTrees, storage }: Life): void {
  expect(sumsOf(hashTrees.trees)).toEqual(sumsOfRows(storage.rows));
  expectWhole(hashTrees);
}

/** Checks that the cached sums and exactness of each partition agree with those of its slots. */
function expectWhole({ trees }: HashTrees): void {
  const partitions = TOPOLOGY.preferenceLists.length;
  for (const partition of new Set(SLOTS_USED.map((slot) => partitionOfSlot(slot, partitions)))) {
    const { first, last } = slotsOfPartition(partition, partitions);
    const slots = Array.from({ length: last - first + 1 }, (_, i) => first + i);
    const sum = newSum();
    for (const slot of slots) addTo(sum, 0, trees.sumOfSlot(slot, 0, 0));
    expect(trees.sumOfPartition(partition, 0, 0)).toEqual(sum);
    expect(trees.isPartitionExact(partition)).toBe(slots.every((slot) => trees.exact[slot] === 1));
  }
  expect(trees.unknown).toBe(trees.exact.filter((each) => each === 0).length);
}

test("a slot may hold a record that is corrupt while no other replica can be asked", () => {
  const life = reading();
  life.hasPeers = false;
  const key = KEYS[0] ?? new Uint8Array();
  const name = latin1Decode(key);
  life.storage.rows.set(name, flipped(life.storage.rows.get(name) ?? new Uint8Array()));
  for (let i = 0; i < 200; i++) {
    life.answer();
    expect(life.hashTrees.counts.mayHold(slotOfRecordKey(key))).toBe(true);
    life.pass(20);
  }
});

test("keys of a slot that has not been read do not count, though one of them has gone since the start", () => {
  const { hashTrees, storage } = reading();
  const key = KEYS[0] ?? new Uint8Array();
  hashTrees.trees.change(key, storage.rows.get(latin1Decode(key)) ?? null, null);
  const partition = partitionOfSlot(slotOfRecordKey(key), TOPOLOGY.preferenceLists.length);
  expect([hashTrees.counts.isCounted(partition), hashTrees.counts.liveKeys(partition, 1)]).toEqual([
    false,
    0,
  ]);
});

test("what completes while a page is under way counts once, whatever the page shows", () => {
  const life = reading();
  life.write(KEYS[0] ?? new Uint8Array());
  // Answer the reads of the marker and the record. This starts the page read and the append.
  life.answer();
  while (life.storage.completeFirst() !== "");
  expect(life.hashTrees.unknown).toBeGreaterThan(0);
  life.answer();
  expect(life.hashTrees.unknown).toBe(0);
  expectRight(life);
});

test("what a page shows before it has completed counts when it has", () => {
  const life = reading();
  const key = KEYS[0] ?? new Uint8Array();
  life.write(key);
  life.answer();
  life.answer();
  expect(life.hashTrees.unknown).toBe(0);
  life.storage.showAppends();
  // Force a rebuild of the key's slot while the append is in flight.
  life.hashTrees.onCorrupt(key);
  life.pass(200);
  life.answer();
  expect(life.hashTrees.unknown).toBe(0);
  while (life.storage.completeFirst() !== "");
  expectRight(life);
});

test("a slot that was not at rest when the sums were written for the first time is read after a crash", () => {
  const life = reading();
  life.answer();
  life.answer();
  life.settle();
  life.storage.held = true;
  life.storage.rows.delete("\u0001trees");
  const next = life.next();
  next.write(KEYS[0] ?? new Uint8Array());
  for (let i = 0; i < 4; i++) next.answer();
  expect(next.hashTrees.unknown).toBe(0);
  // With the append still in flight, let the trees write every sum that they can.
  next.pass(DEFAULT_LIMITS.treeWriteEveryMs);
  for (let i = 0; i < 100; i++) next.pass(20);
  while (next.storage.completeFirst() !== "");
  expectRight(next);
  const last = next.next();
  last.settle();
  expectRight(last);
});

test("what was not to be believed is not believed by the next life either", () => {
  const life = reading();
  for (let i = 0; i < 3; i++) {
    life.settle();
    life.pass(DEFAULT_LIMITS.treeWriteEveryMs + 1);
  }
  expect(life.storage.rows.has("\u0001trees")).toBe(true);
  // Simulate a corrupt block that held the sums of one slot.
  life.storage.rows.delete(latin1Decode(treeKey(SLOTS_USED[0] ?? 0)));
  const doubted = life.next(true);
  while (doubted.storage.pump());
  expectRight(doubted);
  // Restart after the recovery, before all sums have been written again.
  const next = doubted.next();
  next.settle();
  expectRight(next);
});

test("a row of a later life is the later one, whatever the clock says and however many the earlier one wrote", () => {
  const key = KEYS[0] ?? new Uint8Array();
  const name = latin1Decode(treeKey(slotOfRecordKey(key)));
  const life = run([["write", 0]], () => true);
  const rest = (): void => {
    for (let i = 0; i < 2; i++) {
      life.settle();
      life.pass(DEFAULT_LIMITS.treeWriteEveryMs + 1);
    }
  };
  for (let i = 0; i < 9; i++) {
    rest();
    life.write(key);
  }
  rest();
  life.settle();
  const exact = life.storage.rows.get(name) ?? new Uint8Array();
  expect(totalsOfRow(exact, life.hashTrees.trees.width)?.records).toBe(1);
  life.clock.wall -= 60_000;
  const next = life.next();
  next.settle();
  next.write(key);
  while (next.storage.pump());
  const changed = next.storage.rows.get(name) ?? new Uint8Array();
  expect(totalsOfRow(changed, life.hashTrees.trees.width)).toBe(null);
  expect(sequenceOfRow(changed)).toBeGreaterThan(sequenceOfRow(exact) ?? Infinity);
});

test("a slot that is written to all the time keeps its mark, and its sums are not written", () => {
  const key = KEYS[0] ?? new Uint8Array();
  const name = latin1Decode(treeKey(slotOfRecordKey(key)));
  const life = run([["write", 0]], () => true);
  life.settle();
  const mark = life.storage.rows.get(name);
  for (let i = 0; i < 5; i++) {
    life.write(key);
    life.settle();
    life.pass(DEFAULT_LIMITS.treeWriteEveryMs + 1);
  }
  life.settle();
  expect(mark).toBeDefined();
  expect(life.storage.rows.get(name)).toEqual(mark);
});

test("records of the system are counted, however few members there are yet", () => {
  const [name, value] = [latin1Encode("topology 2"), over(null, "text")];
  const key = recordKey(slotOf(name), SYSTEM_NAMESPACE, name);
  const namespaces = [{ id: 1, name: "default", policy: "siblings" as const, n: 3 }];
  const trees = new SlotTrees({ ...FORMED, namespaces, replicas: 1 }, SEED);
  trees.change(key, null, value);
  expect(trees.totals(slotOf(name)).records).toBe(1);
});
