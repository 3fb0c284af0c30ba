/**
 * Tests how a member finds records to purge and expired values to free. `recordAgeMsMax` is 8 seconds here,
 * and `expiredAgeMsMax` 12.
 */
import { expect, test } from "vitest";
import { ByteWriter } from "../../base/byte-writer.ts";
import { type Bytes, EMPTY_BYTES, compareBytes } from "../../base/bytes.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import { latin1Encode } from "../../base/utf8.ts";
import type { HashTrees } from "../hashtree/hash-trees.ts";
import { SlotTrees } from "../hashtree/slot-trees.ts";
import type { ScanServer } from "../../replication/replica/scan-server.ts";
import { slotOf } from "../../algorithms/ring/slot.ts";
import { recordKey, slotOfRecordKey } from "../../storage/keyspace.ts";
import { contextWith } from "../../algorithms/version/causal-context.ts";
import { contextOf, encodeSingle } from "../../algorithms/version/record.ts";
import { mergeRecords } from "../../algorithms/version/reconcile.ts";
import { putScanRow } from "../../wire/scan-rows.ts";
import { AmongPeers } from "../../fixtures/repair/among-peers.fixture.ts";
import { ExpiredValues } from "./expired-values.ts";
import { GcQueue } from "./gc-queue.ts";
import { TombstoneGc } from "./tombstone-gc.ts";
import { KEY, NAMESPACE, twoRegions } from "../../fixtures/repair/one-replica.fixture.ts";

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
const KEYS = times(601, (at) => keyOf(`{key}${at}`)).sort(compareBytes);
const MOVING = { move: { member: 4, position: 2, stage: "copying" } } as const;

/** Two regions, of which `region` is still cleaning up the namespace. */
function clearing(region: number) {
  const change = { kind: "deleting", region, other: 0, since: 2, ready: [] } as const;
  return { ...twoRegions(), namespaces: [{ ...NAMESPACE, regions: [3 - region], change }] };
}

/** Only `SLOT` has records, and they stay even after a purge request. */
class Harness extends AmongPeers {
  records = [DEAD, LIVE];
  scanCode: OutcomeCode = "OK";
  readonly read: ScanServer["read"] = ({ from, to, rows }, handler) => {
    const stored = KEYS.slice(0, this.scanCode === "OK" ? this.records.length : 0);
    const keys = stored.filter((key) => compareBytes(key, to) < 0);
    const [first, out] = [keys.findIndex((key) => compareBytes(key, from) >= 0), new ByteWriter()];
    keys
      .slice(first, first + rows)
      .forEach((key, at) => putScanRow(out, key, this.records[first + at] ?? null));
    this.later(() => handler.onScanPage(0, this.scanCode, keys[first + rows] ?? EMPTY_BYTES, out.view()));
    return "OK";
  };

  /** The names of the calls that were made, in order. */
  get calls(): string[] {
    return this.sent.map(({ name }) => name);
  }

  start<Sweeper extends { start(): void }>(
    Class: new (parts: never, trees: HashTrees) => Sweeper,
    away: number[] = [],
  ): Sweeper {
    const parts = this.depsWith<object>({ ...this.stubs, scans: this, expiredServer: {} });
    const trees = new SlotTrees(this.topology, 1);
    trees.install(SLOT, null);
    for (const [at, record] of this.records.entries())
      trees.apply(trees.describe(KEYS[at] ?? KEY, null, record));
    const sweeper = new Class(parts as never, { trees } as unknown as HashTrees);
    [this.away, this.clock.expiry.clocks] = [away, 2];
    sweeper.start();
    return sweeper;
  }
}

type Act = (harness: Harness) => unknown;

test.each<[string, Act]>([
  ["while a member is down", ({ away }) => away.push(3)],
  ["during a recovery", (harness) => (harness.isRecovering = true)],
  ["at the second replica", (harness) => harness.place({ replicas: [2, 1, 3] })],
  ["while the partition moves", (harness) => harness.place(MOVING)],
  ["if another region is responsible", (harness) => harness.change(clearing(1))],
])("no round begins %s", (_, prepare) => {
  const harness = new Harness();
  harness.start(TombstoneGc);
  prepare(harness);
  expect(harness.pass(60).calls).toEqual([]);
});

test("dead records are reported as waiting while they cannot be read, and are purged afterward", () => {
  const harness = new Harness();
  const tombstoneGc = harness.start(TombstoneGc);
  harness.scanCode = "CORRUPT";
  expect(harness.pass(30).calls).toEqual([]);
  expect(tombstoneGc.status()).toMatchObject({
    waiting: 1,
    waitingBytes: (KEYS[0]?.length ?? 0) + DEAD.length,
  });
  harness.scanCode = "OK";
  expect(harness.pass(60).calls).toContain("Purge");
});

test("a single expired value among many live ones is purged at once", () => {
  const harness = Object.assign(new Harness(), { records: [DEAD, ...times(600, () => LIVE)] });
  harness.start(TombstoneGc);
  expect(harness.pass(30).calls).toContain("Purge");
});

test("a single missed tombstone among many live records is purged after a day", () => {
  const harness = Object.assign(new Harness(), { records: [DELETED, ...times(600, () => LIVE)] });
  harness.start(TombstoneGc);
  expect(harness.pass(60).calls).toEqual([]);
  harness.wall.pass(86_400_000);
  expect(harness.pass(60).calls).toContain("Purge");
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

test("while rounds hold `gcBytesMax`, no further record is queued", () => {
  const harness = Object.assign(new Harness(), { records: [DEAD, DEAD, DEAD, DEAD] });
  harness.stubs.limits.gcBytesMax = 100_000;
  const tombstoneGc = harness.start(TombstoneGc);
  // A huge key takes the place of many small keys. The next key starts its round, which ends a second later.
  const huge = new Uint8Array(100_000);
  huge.set(KEY);
  harness.pass(3);
  for (const key of [huge, keyOf("queued"), keyOf("left out")]) tombstoneGc.onCommitted(key, DELETED);
  expect(harness.pass(12)).toMatchObject({ sent: [{ size: 4 + 1 }] });
});

const split: Act = (harness) =>
  harness.change({ preferenceLists: times(2, () => harness.topology.preferenceLists).flat() });
const unrepaired = (member: number) => (member === 2 ? null : { isRepaired: false, answers: [] });

/** Queues a dead record in a cluster of two regions. The round begins with the queue's next tick. */
function queued(topology = twoRegions()) {
  const harness = new Harness();
  const queue = new GcQueue(harness.depsWith(harness.stubs));
  harness.change(topology);
  queue.add(KEY, DEAD);
  return { harness, queue };
}

test("a round asks all members twice before it purges, including a region that is still deleting the namespace", () => {
  const { harness, queue } = queued(clearing(2));
  queue.onTick(Infinity);
  // Records that were in flight at the first prepare must be too old to be stored by the second.
  expect(harness.pass(9).calls).toEqual(["GcPrepare"]);
  expect(harness.pass(30).calls).toEqual(["GcPrepare", "GcPrepare", "Purge"]);
  for (const { to } of harness.sent) expect(to).toBe("1,2,3,4,5,6");
});

test.each<[string, Act]>([
  ["another region becomes responsible", (harness) => harness.change(clearing(1))],
  ["the preference list gains a member", (harness) => harness.place({ fallbacks: [7] })],
  ["a member becomes unavailable", ({ away }) => away.push(3)],
])("a queued round is abandoned if %s", (_, disturb) => {
  const { harness, queue } = queued();
  disturb(harness);
  queue.onTick(Infinity);
  expect([harness.pass(30).calls, queue.countOf(SLOT)]).toEqual([[], 0]);
});

test.each<[string, Act]>([
  ["a member becomes unavailable", ({ away }) => away.push(3)],
  ["the preference list changes", (harness) => harness.place({ replicas: [1, 3, 2] })],
  ["the partitions are split", split],
  ["a region is removed", (harness) => harness.change({ regions: harness.topology.regions.slice(0, 1) })],
  ["one member refuses while others await repair", (harness) => (harness.answer = unrepaired)],
])("a round ends without a purge if, after the first prepare, %s", (_, disturb) => {
  const { harness, queue } = queued();
  queue.onTick(Infinity);
  expect(harness.pass(2).calls).toEqual(["GcPrepare"]);
  disturb(harness);
  expect(harness.pass(30).calls).not.toContain("Purge");
  expect(queue.countOf(SLOT)).toBe(0);
});

test("while a member is down, the other replicas free expired values, but only after expiredAgeMsMax", () => {
  const harness = new Harness();
  harness.start(ExpiredValues, [3]);
  expect(harness.pass(12).calls).toEqual([]);
  expect(harness.pass(12).sent).toEqual([{ name: "FreeExpired", to: "1,2", size: 1 }]);
});

test.each<[string, Act]>([
  ["if the member that was down returns in time", (harness) => harness.pass(4).away.pop()],
  ["during a recovery", (harness) => (harness.isRecovering = true)],
  ["by the second replica", (harness) => harness.place({ replicas: [2, 1, 3] })],
])("expired values are not freed %s", (_, prepare) => {
  const harness = new Harness();
  harness.start(ExpiredValues, [3]);
  prepare(harness);
  expect(harness.pass(24).calls).toEqual([]);
});

test("a member stops freeing expired values when their partition begins to move", () => {
  const harness = Object.assign(new Harness(), { records: KEYS.map(() => DEAD) });
  harness.start(ExpiredValues, [3]);
  harness.answer = () => {
    harness.place(MOVING);
    return {};
  };
  expect(harness.pass(60).calls).toEqual(["FreeExpired"]);
});
