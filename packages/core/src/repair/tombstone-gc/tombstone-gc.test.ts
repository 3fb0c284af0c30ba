/** Tests how a member finds records to purge and expired values to free. `recordAgeMsMax` is 8 seconds here, and `expiredAgeMsMax` 12. */
import { expect, test } from "vitest";
import { ByteWriter } from "../../base/byte-writer.ts";
import { type Bytes, EMPTY_BYTES, compareBytes } from "../../base/bytes.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import { latin1Encode } from "../../base/utf8.ts";
import type { HashTrees } from "../hashtree/hash-trees.ts";
import type { ScanServer } from "../../replication/replica/scan-server.ts";
import { SLOTS, slotOf } from "../../algorithms/ring/slot.ts";
import { recordKey, slotOfRecordKey } from "../../storage/keyspace.ts";
import { contextWith } from "../../algorithms/version/causal-context.ts";
import { contextOf, encodeSingle } from "../../algorithms/version/record.ts";
import { mergeRecords } from "../../algorithms/version/reconcile.ts";
import { putScanRow } from "../../wire/scan-rows.ts";
import { AmongPeers } from "./among-peers.fixture.ts";
import { ExpiredValues } from "./expired-values.ts";
import { GcQueue } from "./gc-queue.ts";
import { TombstoneGc } from "./tombstone-gc.ts";
import { KEY, NAMESPACE, lists, twoRegions } from "./one-replica.fixture.ts";

const times = <Item>(length: number, make: (at: number) => Item) =>
  Array.from({ length }, (_, at) => make(at));
const keyOf = (name: string) => recordKey(slotOf(latin1Encode(name)), 1, latin1Encode(name));
const value = (member: number, expiryMs = 0, over: Bytes | null = null, bytes = 100) => {
  const context = contextWith(contextOf(over), member, 1, 9);
  return encodeSingle(context, member, 1, 9, "string", expiryMs, new Uint8Array(bytes));
};
const [LIVE, DEAD] = [value(1), value(1, 1)];
const DELETED = encodeSingle(contextOf(LIVE), 1, 1, 9, "tombstone", 0, EMPTY_BYTES);
const NINE_SIBLINGS = times(9, (at) => value(at + 1)).reduce((a, b) => mergeRecords(a, b) ?? a);
const SLOT = slotOfRecordKey(KEY);
const KEYS = times(10_001, (at) => keyOf(`{key}${at}`)).sort(compareBytes);
const MOVING = { move: { member: 4, position: 2, stage: "copying" } } as const;

/** Two regions, of which `region` is still cleaning up the namespace. */
function clearing(region: number) {
  const change = { kind: "deleting", region, other: 0, since: 2, ready: [] } as const;
  return { ...twoRegions(), namespaces: [{ ...NAMESPACE, regions: [3 - region], change }] };
}

/** Only `SLOT` has records, and they stay even after a purge request. A sweep reaches it after 3.5 seconds, and then every 4. */
class Harness extends AmongPeers {
  records = [DEAD, LIVE];
  scanCode: OutcomeCode = "OK";
  /** The second at which each page was read. */
  readonly reads: number[] = [];
  readonly #dead = () => this.records.filter((record) => record !== LIVE);
  readonly trees = {
    exact: new Uint8Array(SLOTS).fill(1),
    of: (slot: number) => ({ records: slot === SLOT ? this.records.length : 0 }),
    deadRecords: (slot: number) => (slot === SLOT ? this.#dead().length : 0),
    deadBytes: (slot: number) =>
      slot === SLOT ? this.#dead().reduce((sum, { length }) => sum + length + KEY.length, 0) : 0,
  };
  readonly read: ScanServer["read"] = ({ from, rows }, handler) => {
    this.reads.push(this.second);
    const keys = KEYS.slice(0, this.scanCode === "OK" ? this.records.length : 0);
    const [first, out] = [keys.findIndex((key) => compareBytes(key, from) >= 0), new ByteWriter()];
    keys
      .slice(first, first + rows)
      .forEach((key, at) => putScanRow(out, key, this.records[first + at] ?? null));
    this.later(() => handler.onScanPage(0, this.scanCode, keys[first + rows] ?? EMPTY_BYTES, out.view()));
    return "OK";
  };

  start<Sweeper extends { start(): void }>(
    Class: new (parts: never, trees: HashTrees) => Sweeper,
    away: number[] = [],
  ): Sweeper {
    const parts = this.depsWith<object>({ ...this.stubs, scans: this, expiredServer: {} });
    const sweeper = new Class(parts as never, { trees: this.trees } as unknown as HashTrees);
    [this.away, this.clock.expiry.clocks] = [away, 2];
    sweeper.start();
    return sweeper;
  }
}

type Act = (harness: Harness) => unknown;

test.each<[string, number[], number, number, Act]>([
  ["read once if they are queued then", [3.5], 1, 0, () => null],
  ["read once while the disk is silent", [3.5], 1, 0, ({ storage }) => (storage.silent = true)],
  [
    "read again after a delay if the read fails",
    [3.5, 15.5],
    1,
    0,
    (harness) => (harness.scanCode = "CORRUPT"),
  ],
  ["not read while a member is down", [], 1, 21_500, ({ away }) => away.push(3)],
  ["not read during a recovery", [], 1, 21_500, (harness) => (harness.isRecovering = true)],
  [
    "not read once they are gone",
    [],
    0,
    0,
    (harness) => Object.assign(harness, { records: [LIVE], away: [3] }),
  ],
  ["not read before they are counted exactly", [], 1, 0, ({ trees }) => trees.exact.fill(0)],
  ["not read by its second replica", [], 0, 0, (harness) => harness.place({ replicas: [2, 1, 3] })],
  ["not read while it moves", [], 0, 0, (harness) => harness.place(MOVING)],
  ["not read if another region purges them", [], 0, 0, (harness) => harness.change(clearing(1))],
])("a slot with dead records is %s", (_, reads, waiting, blockedMs, prepare) => {
  const harness = new Harness();
  const tombstoneGc = harness.start(TombstoneGc);
  prepare(harness);
  expect([harness.pass(22).reads, tombstoneGc.status()]).toMatchObject([reads, { waiting, blockedMs }]);
  expect(tombstoneGc.status().waitingBytes).toBe(waiting * (KEY.length + DEAD.length));
});

test("the pages of a large slot with one dead record are read only after a day", () => {
  const harness = Object.assign(new Harness(), { records: [DEAD, ...times(600, () => LIVE)] });
  harness.start(TombstoneGc);
  harness.pass(4).wall.pass(86_400_000);
  expect(harness.pass(4).reads).toEqual([86_407.5, 86_407.5]);
});

test.each<[string, number[], Bytes[], Bytes, number[]]>([
  ["a key that is deleted twice", [1], [KEY, KEY], DELETED, []],
  ["many keys", [200, 1], KEYS.slice(0, 201), DELETED, []],
  ["long keys", [2, 1], times(3, (at) => keyOf(`${at}`.repeat(25_000))), DELETED, []],
  ["a live record with many obsolete version vector entries", [1], [KEY], value(10, 0, NINE_SIBLINGS), []],
  ["a record that needs all its version vector entries", [], [KEY], NINE_SIBLINGS, []],
  ["a delete while a member is down", [], [KEY], DELETED, [3]],
])("committing %s starts rounds of the sizes %j", (_, sizes, keys, record, away) => {
  const harness = Object.assign(new Harness(), { records: [], answer: () => null });
  const tombstoneGc = harness.start(TombstoneGc, away);
  harness.pass(1).away = [];
  for (const key of keys) tombstoneGc.onCommitted(key, record);
  expect(harness.pass(12).sent.map(({ size }) => size)).toEqual(sizes);
});

test("while rounds hold 32 MiB, no record is queued and no slot is read", () => {
  const harness = Object.assign(new Harness(), { records: [DEAD, DEAD, DEAD, DEAD] });
  const tombstoneGc = harness.start(TombstoneGc);
  // A key of 32 MiB takes the place of many small keys. The next key starts its round, which ends a second later.
  const huge = new Uint8Array(32 * 1024 * 1024);
  huge.set(KEY);
  harness.pass(3);
  for (const key of [huge, keyOf("queued"), keyOf("left out")]) tombstoneGc.onCommitted(key, DELETED);
  expect(harness.pass(12)).toMatchObject({ reads: [7.5], sent: [{ size: 4 + 1 }] });
});

const split: Act = (harness) =>
  harness.change({ preferenceLists: times(2, () => harness.topology.preferenceLists).flat() });
const unrepaired = (member: number) => (member === 2 ? null : { isRepaired: false, answers: [] });

test.each<[string, number, number, Partial<Record<"before" | "queued" | "asked", Act>>]>([
  ["another region is clearing the namespace", 3, 9.5, { before: (harness) => harness.change(clearing(2)) }],
  ["another region is responsible", 0, 0, { before: (harness) => harness.change(clearing(1)) }],
  ["another region becomes responsible", 0, 1, { queued: (harness) => harness.change(clearing(1)) }],
  ["the list gains a member", 0, 1, { queued: (harness) => harness.place({ fallbacks: [7] }) }],
  ["a member is down from the start", 0, 1, { queued: ({ away }) => away.push(3) }],
  ["a member becomes unavailable", 1, 25.5, { asked: ({ away }) => away.push(3) }],
  ["the list changes", 1, 9.5, { asked: (harness) => harness.place({ replicas: [1, 3, 2] }) }],
  ["the partitions are split", 1, 9.5, { asked: split }],
  [
    "a region is removed",
    1,
    9.5,
    { asked: (harness) => harness.change({ regions: harness.topology.regions.slice(0, 1) }) },
  ],
  ["one refuses while others await repair", 2, 9.5, { asked: (harness) => (harness.answer = unrepaired) }],
])("if %s, a round calls both regions %i times and ends after %d seconds", (_, calls, seconds, acts) => {
  const harness = new Harness();
  const queue = new GcQueue(harness.depsWith(harness.stubs));
  harness.change(twoRegions());
  acts.before?.(harness);
  queue.add(KEY, DEAD);
  acts.queued?.(harness);
  queue.onTick(Infinity);
  while (queue.countOf(SLOT) > 0 && harness.second < 30)
    if (harness.pass(0.5).second === 2) acts.asked?.(harness);
  expect([harness.sent.map(({ to }) => to), harness.second]).toEqual([
    times(calls, () => "1,2,3,4,5,6"),
    seconds,
  ]);
});

test("at most eight rounds have a GC prepare in flight", () => {
  const harness = new Harness();
  const queue = new GcQueue(harness.depsWith(harness.stubs));
  harness.change({ preferenceLists: lists(1).map((list, at) => ({ ...list, fallbacks: [2 + at] })) });
  times(100, (at) => queue.add(keyOf(`${at}`), DEAD));
  queue.onTick(Infinity);
  harness.storage.silent = true;
  expect(harness.pass(2).sent).toHaveLength(8);
});

const ODD = [{}, {}, {}, { region: "local", state: "left" }, { region: "local", state: "lost" }] as const;
const members = twoRegions().members.map((info, at) => ({ ...info, ...ODD[at] }));
const refusing = { records: times(201, () => DEAD), answer: () => null };

test.each<[string, number[], number[], Act]>([
  ["freed once in each period", [15.5, 27.5], [1, 1], () => null],
  ["freed if most local clocks are known", [15.5, 27.5], [1, 1], (harness) => harness.change({ members })],
  [
    "freed after it missed a round",
    [25.5],
    [1],
    (harness) => harness.away.pop() && harness.pass(14).away.push(3),
  ],
  ["left for later if all refuse", [15.5, 27.5], [200, 200], (harness) => Object.assign(harness, refusing)],
  [
    "scanned for once if they are too small",
    [15.5],
    [],
    (harness) => (harness.records = [value(1, 1, null, 60)]),
  ],
  ["scanned for once while the disk is silent", [15.5], [], ({ storage }) => (storage.silent = true)],
  [
    "scanned for again if reads fail",
    [15.5, 19.5, 23.5, 27.5],
    [],
    (harness) => (harness.scanCode = "CORRUPT"),
  ],
  ["kept if it has returned", [], [], (harness) => harness.pass(4).away.pop()],
  ["kept during a recovery", [], [], (harness) => (harness.isRecovering = true)],
  ["kept until they are counted exactly", [], [], ({ trees }) => trees.exact.fill(0)],
  ["left to the first replica", [], [], (harness) => harness.place({ replicas: [2, 1, 3] })],
])("while a member is down, expired values are %s", (_, reads, sizes, prepare) => {
  const harness = new Harness();
  harness.start(ExpiredValues, [3]);
  prepare(harness);
  expect(harness.pass(28 - harness.second)).toMatchObject({
    reads,
    sent: sizes.map((size) => ({ size, to: "1,2" })),
  });
});

test("10,000 expired values of a slot are freed in one pass, and the next pass continues until the slot moves", () => {
  const harness = Object.assign(new Harness(), { records: KEYS.map(() => DEAD) });
  harness.start(ExpiredValues, [3]);
  expect(harness.pass(16).sent.splice(0)).toHaveLength(10_000 / 200);
  harness.answer = () => {
    harness.place(MOVING);
    return {};
  };
  expect(harness.pass(4).sent).toHaveLength(1);
});
