import fc from "fast-check";
import { expect, test } from "vitest";
import { metadataOf } from "../../algorithms/version/record.ts";
import { latin1Decode, latin1Encode } from "../../base/utf8.ts";
import { DEFAULT_LIMITS } from "../../model/limits.ts";
import { Budget } from "../../control/budget.ts";
import { Timers } from "../../control/timers.ts";
import { SYSTEM_NAMESPACE } from "../../model/namespace.ts";
import { topologyOf } from "../../fixtures/cluster/topology.fixture.ts";
import { DEPTH_MIN, addTo, newDigest, nodesAt } from "./tree-digests.ts";
import type { RecordRepairer } from "../../replication/replica/record-merge.ts";
import { partitionOfSlot, slotsOfPartition } from "../../algorithms/ring/placement.ts";
import { SLOTS, slotOf } from "../../algorithms/ring/slot.ts";
import { HeldStorage, flipped } from "../../fixtures/storage/held-storage.fixture.ts";
import type { KeyEntry, RecordHandler } from "../../storage/records/key-entry.ts";
import { parseTreeKey, recordKey, slotOfRecordKey, treeSpace } from "../../storage/keyspace.ts";
import { over } from "../../fixtures/storage/record-store.fixture.ts";
import { RecordStore } from "../../storage/records/record-store.ts";
import { ManualClock } from "../../fixtures/algorithms/manual-clock.fixture.ts";
import { HashTrees } from "./hash-trees.ts";
import { healRecord } from "./heal-record.ts";
import { SlotTree } from "./slot-tree.ts";
import { SlotTrees } from "./slot-trees.ts";

const SEED = 7;
const FORMED = topologyOf([1]);
/** Namespaces 2 and 3 are stored in one region and namespace 4 in two, so they have digests of their own. */
const APART = [[1], [1], [1, 2]].map((regions, i) => ({
  id: i + 2,
  name: `apart-${i}`,
  policy: "siblings" as const,
  decision: { regions: [1], since: 0, actorEpoch: 0 },
  n: FORMED.replicas,
  regions,
}));

const TOPOLOGY = { ...FORMED, namespaces: [...FORMED.namespaces, ...APART] };
/** Twelve keys, chosen so that some share a slot, some a leaf and some a namespace. */
const KEYS = Array.from({ length: 12 }, (_, i) => {
  const name = latin1Encode(`{${i % 3}}${i}`);
  return recordKey(slotOf(name), 1 + (i % 4), name);
});
const [FIRST_KEY = new Uint8Array()] = KEYS;
const SLOTS_USED = [...new Set(KEYS.map(slotOfRecordKey))];

const MARKER = latin1Decode(treeSpace().from);
/** With these limits a few writes cause a checkpoint, and the third record of a slot deepens its tree. */
const LIMITS = {
  ...DEFAULT_LIMITS,
  valueCacheBytesMax: 200,
  contextCacheEntriesMax: 2,
  treeLogBytes: 1,
  leafKeysMax: 1 / 8,
};

/** A member's record store and hash trees during one process run. The storage survives restarts. */
class MemberHarness {
  readonly storage: HeldStorage;
  readonly clock: ManualClock;
  readonly store: RecordStore;
  readonly hashTrees: HashTrees;
  readonly events: string[] = [];
  /** Slots whose removal is in progress. No exchange compares them meanwhile. */
  readonly removing: number[] = [];
  readonly #timers: Timers;
  #values = 0;

  constructor(storage = new HeldStorage(), clock = new ManualClock(1_000)) {
    const timers = new Timers(clock, { wakeAt: () => undefined });
    const deps = {
      self: 1,
      storage,
      timers,
      limits: LIMITS,
      budget: new Budget({
        timers,
        limits: LIMITS,
        lateMs: () => 0,
        self: 1,
        topology: { preferenceLists: [] },
        peerLoads: () => new Map(),
      }),
      events: {
        event: (_level: string, name: string) => void this.events.push(name),
        fatal: () => undefined,
      },
      topology: TOPOLOGY,
      seed: SEED,
      nowMs: () => clock.wallMs(),
      store: () => this.store,
      repairer: () => this.#repairer,
      onCommitted: () => undefined,
    };
    this.storage = storage;
    this.clock = clock;
    this.#timers = timers;
    this.hashTrees = new HashTrees(deps, treeRows(storage));
    this.store = new RecordStore(storage, LIMITS, undefined, this.hashTrees);
    this.hashTrees.start();
  }

  /** Whether another replica is available to repair a corrupt record. */
  hasPeers = true;
  /**
   * Fake repairer: replaces a corrupt record immediately, or keeps it pinned in memory while `hasPeers` is
   * false.
   */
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
        else this.store.put(entry, this.#over(entry), this.#values % 3 === 0 ? "fsync" : "os", NO_HANDLER, 0);
      },
      onCommitted: () => undefined,
    };
    this.store.withEntry(key, false, writer, 0);
  }

  remove(slot: number): void {
    this.removing.push(slot);
    this.store.removeSlots({ first: slot, last: slot }, () =>
      this.removing.splice(this.removing.indexOf(slot), 1),
    );
  }

  /** Cuts the power, and restarts the member on the same storage. */
  next(): MemberHarness {
    this.storage.lose();
    return new MemberHarness(this.storage, this.clock);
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
    for (let i = 0; i < 20; i++) {
      while (this.storage.pump());
      this.pass(50);
    }
  }
}

const NO_HANDLER: RecordHandler = { onEntry: () => undefined, onCommitted: () => undefined };

function treeRows({ rows }: HeldStorage): { key: Uint8Array; value: Uint8Array }[] {
  const names = [...rows.keys()]
    .filter((name) => name >= MARKER && name < latin1Decode(treeSpace().to))
    .toSorted();
  return names.map((name) => ({ key: latin1Encode(name), value: rows.get(name) ?? new Uint8Array() }));
}

/**
 * The counts and leaf digests of a slot. Region 1 gives the digests of all namespaces, region 2 those of the
 * namespaces that it shares.
 */
function describe({ ranks }: SlotTrees, tree: SlotTree): string[] {
  const leaves = Array.from({ length: nodesAt(tree.depth) }, (_, leaf) => leaf);
  const sums = [1, 2].flatMap((region) =>
    leaves.map((leaf) => tree.nodeDigest(ranks.shared(0, region), tree.depth, leaf).join()),
  );
  return [
    `${tree.records} records, ${tree.bytes} bytes, ${tree.counts.live("keys", 0)} live`,
    sums.join(" "),
  ];
}

/**
 * Checks each exact tree against the stored records, and the digests and counts of partitions against
 * their slots.
 */
function expectRight({ hashTrees: { trees, counts }, storage, removing }: MemberHarness): void {
  const partitions = TOPOLOGY.preferenceLists.length;
  const fresh = new SlotTrees(TOPOLOGY, SEED);
  for (const slot of SLOTS_USED.filter((each) => trees.exact[each] === 1 && !removing.includes(each))) {
    const expected = new SlotTree(trees.of(slot).depth);
    for (const key of KEYS.filter((each) => slotOfRecordKey(each) === slot)) {
      const change = fresh.describe(key, null, storage.rows.get(latin1Decode(key)) ?? null);
      expected.apply(fresh.ranks.of(change.namespace), change);
    }
    expect(describe(trees, trees.of(slot))).toEqual(describe(fresh, expected));
    const partition = partitionOfSlot(slot, partitions);
    const { first, last } = slotsOfPartition(partition, partitions);
    const ranks = trees.ranks.shared(0, 1);
    const sum = newDigest();
    const own = SLOTS_USED.filter((each) => first <= each && each <= last).map((each) => trees.of(each));
    for (const tree of own) addTo(sum, 0, tree.nodeDigest(ranks));
    expect(counts.liveKeys(partition, 1)).toBe(
      own.reduce((keys, tree) => keys + tree.counts.recordsOf(1), 0),
    );
    expect(trees.digestOfPartition(partition, ranks)).toEqual(sum);
    expect(trees.isPartitionExact(partition)).toBe(!trees.exact.subarray(first, last + 1).includes(0));
  }
}

type Step = readonly [
  what: "write" | "answer" | "complete" | "pass" | "remove" | "corruption" | "crash",
  n: number,
];

const step: fc.Arbitrary<Step> = fc.oneof(
  { weight: 8, arbitrary: fc.tuple(fc.constant("write" as const), fc.nat(KEYS.length - 1)) },
  { weight: 6, arbitrary: fc.tuple(fc.constant("answer" as const), fc.constant(0)) },
  { weight: 6, arbitrary: fc.tuple(fc.constant("complete" as const), fc.integer({ min: 1, max: 6 })) },
  { weight: 4, arbitrary: fc.tuple(fc.constant("pass" as const), fc.integer({ min: 1, max: 60 })) },
  { weight: 1, arbitrary: fc.tuple(fc.constant("remove" as const), fc.nat(SLOTS_USED.length - 1)) },
  { weight: 1, arbitrary: fc.tuple(fc.constant("corruption" as const), fc.nat(KEYS.length - 1)) },
  { weight: 1, arbitrary: fc.tuple(fc.constant("crash" as const), fc.constant(0)) },
);

/**
 * Each start sets up 16,384 slots, so these properties get fewer cases: 5 in `npm test`, 200 in the nightly
 * set.
 */
function check(property: fc.IProperty<[Step[]]>): void {
  const cases = fc.readConfigureGlobal().numRuns ?? 100;
  fc.assert(property, { numRuns: Math.ceil(cases / (cases > 100 ? 5 : 20)) });
}

function stepsWithout(...excluded: Step[0][]): fc.Arbitrary<Step[]> {
  return fc.array(
    step.filter(([what]) => !excluded.includes(what)),
    { maxLength: 80, size: "max" },
  );
}

function corrupt({ storage }: MemberHarness, key: Uint8Array): void {
  const row = storage.rows.get(latin1Decode(key));
  if (row !== undefined) storage.rows.set(latin1Decode(key), flipped(row));
}

function run(
  steps: readonly Step[],
  after: (harness: MemberHarness) => void = () => undefined,
  first = new MemberHarness(),
): MemberHarness {
  let harness = first;
  for (const [what, n] of steps) {
    const slot = SLOTS_USED[n] ?? 0;
    if (what === "write") harness.write(KEYS[n] ?? FIRST_KEY);
    else if (what === "answer") harness.answer();
    else if (what === "complete") for (let i = 0; i < n; i++) harness.storage.completeFirst();
    else if (what === "pass") harness.pass(n);
    else if (what === "remove") harness.remove(slot);
    else if (what === "corruption") corrupt(harness, KEYS[n] ?? FIRST_KEY);
    else harness = harness.next();
    after(harness);
  }
  return harness;
}

/** A member whose digests are all known and on disk, with the records of `keys`. */
function settled(keys: readonly Uint8Array[] = [FIRST_KEY]): MemberHarness {
  const harness = new MemberHarness();
  harness.settle();
  for (const key of keys) harness.write(key);
  harness.settle();
  harness.storage.keepUnsynced();
  return harness;
}

test("after any sequence of events, the digests eventually match the records, including after a crash", () => {
  check(
    fc.property(stepsWithout(), (steps) => {
      const harness = run(steps);
      // Write every key, because a corrupt record is only detected when it is next read.
      harness.settle();
      for (const key of KEYS) harness.write(key);
      harness.settle();
      harness.storage.keepUnsynced();
      for (const each of [harness, harness.next()]) {
        expect(each.hashTrees.unknown).toBe(0);
        expectRight(each);
      }
    }),
  );
});

test("digests that are reported as exact always match the records", () => {
  check(
    fc.property(stepsWithout("corruption"), (steps) => {
      expect(run(steps, expectRight).events).toEqual([]);
    }),
  );
});

test("no digest has to be rebuilt after a crash at any moment", () => {
  const isKnown = (harness: MemberHarness): void => {
    expect(harness.hashTrees.unknown).toBe(0);
    expectRight(harness);
  };
  check(fc.property(stepsWithout("corruption", "remove"), (steps) => void run(steps, isKnown, settled([]))));
});

test("a slot that outgrows its leaves is deepened, and stays so after a restart", () => {
  const depthOf = ({ hashTrees }: MemberHarness): number =>
    hashTrees.trees.of(slotOfRecordKey(FIRST_KEY)).depth;
  const harness = settled(KEYS);
  expect([depthOf(settled()), depthOf(harness), depthOf(harness.next())]).toEqual([
    DEPTH_MIN,
    DEPTH_MIN + 1,
    DEPTH_MIN + 1,
  ]);
});

test("a slot offers no digest for sharing a disk read while it is being streamed", () => {
  const { hashTrees } = settled();
  const onLoaded = hashTrees.onLoading([slotOfRecordKey(FIRST_KEY)]);
  expect(hashTrees.trees.digestAround(FIRST_KEY)).toBeNull();
  onLoaded();
  expect(hashTrees.trees.digestAround(FIRST_KEY)).not.toBeNull();
});

test("a member does not cache a record that it is told of while a slot is being removed", () => {
  const harness = settled([]);
  const metadata = metadataOf(over(null, "value"));
  harness.remove(slotOfRecordKey(FIRST_KEY));
  harness.store.remember(FIRST_KEY, metadata);
  expect(harness.store.peek(FIRST_KEY)).toBeNull();
  harness.settle();
  harness.store.remember(FIRST_KEY, metadata);
  expect(harness.store.peek(FIRST_KEY)?.committed).toEqual(metadata);
});

test("checkpoints keep the log short", () => {
  const harness = settled();
  for (let i = 0; i < 100; i++) {
    harness.write(FIRST_KEY);
    harness.answer();
    for (let append = 0; append < 20; append++) harness.storage.completeFirst();
    harness.pass(10);
  }
  expect(treeRows(harness.storage).filter(({ key }) => parseTreeKey(key).kind === "log").length).toBeLessThan(
    15,
  );
});

test.each([
  ["log", SLOTS],
  ["snapshot", 1],
] as const)("after a %s row is damaged, %i slots are read again", (kind, unknown) => {
  const harness = settled(KEYS);
  harness.write(FIRST_KEY);
  harness.answer();
  harness.storage.completeFirst();
  harness.storage.keepUnsynced();
  corrupt(
    harness,
    treeRows(harness.storage).find(({ key }) => parseTreeKey(key).kind === kind)?.key ?? FIRST_KEY,
  );
  const next = harness.next();
  expect(next.hashTrees.unknown).toBe(unknown);
  next.settle();
  expect(next.hashTrees.unknown).toBe(0);
  expectRight(next);
});

test("stored digests that do not match the records are reported and replaced when the slot is read", () => {
  const first = settled();
  first.storage.rows.delete(latin1Decode(FIRST_KEY));
  const harness = first.next();
  harness.hashTrees.newBuilder().read(SLOTS, () => undefined);
  harness.settle();
  expect(harness.events).toEqual(["digest-mismatch"]);
  expectRight(harness);
});

/**
 * A restarted member with one committed record and no marker row, so that it is about to rebuild its digests.
 */
function reading(): MemberHarness {
  const first = settled();
  first.storage.rows.delete(MARKER);
  const harness = first.next();
  harness.storage.held = true;
  return harness;
}

test("the tree of a slot is rebuilt even if its records fill several pages", () => {
  const names = Array.from({ length: 1_200 }, (_, i) => latin1Encode(`{large}${i}`));
  const slot = slotOf(latin1Encode("large"));
  const first = settled([]);
  for (const name of names) first.storage.rows.set(latin1Decode(recordKey(slot, 1, name)), over(null, "v"));
  first.storage.rows.delete(MARKER);
  const harness = first.next();
  harness.settle();
  expect([harness.hashTrees.unknown, harness.hashTrees.trees.of(slot).records]).toEqual([0, names.length]);
});

test("a slot may hold a record that is corrupt while no other replica can be asked", () => {
  const first = settled();
  first.storage.rows.delete(MARKER);
  corrupt(first, FIRST_KEY);
  const harness = first.next();
  harness.hasPeers = false;
  for (let i = 0; i < 200; i++) {
    harness.answer();
    expect(harness.hashTrees.counts.mayHold(slotOfRecordKey(FIRST_KEY))).toBe(true);
    harness.pass(20);
  }
});

test("keys in an unread slot are not counted, even if one of them was removed since startup", () => {
  const { hashTrees, storage } = reading();
  const { trees, counts } = hashTrees;
  trees.apply(trees.describe(FIRST_KEY, storage.rows.get(latin1Decode(FIRST_KEY)) ?? null, null));
  const partition = partitionOfSlot(slotOfRecordKey(FIRST_KEY), TOPOLOGY.preferenceLists.length);
  expect([counts.isCounted(partition), counts.liveKeys(partition, 1)]).toEqual([false, 0]);
});

test("an uncommitted append that a page includes is counted when it commits", () => {
  const harness = reading();
  harness.write(FIRST_KEY);
  harness.answer();
  harness.answer();
  expect(harness.hashTrees.unknown).toBe(0);
  harness.storage.showAppends();
  // Force a rebuild of the key's slot while the append is in flight.
  harness.hashTrees.onCorrupt(FIRST_KEY);
  harness.pass(200);
  harness.answer();
  expect(harness.hashTrees.unknown).toBe(0);
  while (harness.storage.completeFirst() !== "");
  expectRight(harness);
});

test("system records are counted even while the cluster has few members", () => {
  const name = latin1Encode("topology 2");
  const namespaces = [
    {
      id: 1,
      name: "default",
      policy: "siblings" as const,
      n: 3,
      decision: { regions: [1], since: 0, actorEpoch: 0 },
    },
  ];
  const trees = new SlotTrees({ ...FORMED, namespaces, replicas: 1 }, SEED);
  trees.install(slotOf(name), null);
  trees.apply(trees.describe(recordKey(slotOf(name), SYSTEM_NAMESPACE, name), null, over(null, "text")));
  expect(trees.of(slotOf(name)).records).toBe(1);
});

test.each(SLOTS_USED)("slot %i is known to be empty after its removal and a restart", (slot) => {
  const harness = settled(KEYS);
  harness.remove(slot);
  harness.settle();
  harness.storage.keepUnsynced();
  const next = harness.next();
  expect(next.hashTrees.unknown).toBe(0);
  expectRight(next);
});

test("a record that is healed from memory survives a power failure as soon as that is reported", () => {
  const harness = settled();
  const { store, storage } = harness;
  const intact = storage.rows.get(latin1Decode(FIRST_KEY));
  corrupt(harness, FIRST_KEY);
  const handler = { onHealed: () => storage.lose(), resume: () => undefined };
  healRecord({ store, repairer: { repair: () => undefined } }, FIRST_KEY, handler);
  while (storage.pump());
  expect(storage.rows.get(latin1Decode(FIRST_KEY))).toEqual(intact);
});
