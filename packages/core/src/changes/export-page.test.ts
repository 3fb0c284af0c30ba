import { expect, test } from "vitest";
import { type Bytes, EMPTY_BYTES } from "../base/bytes.ts";
import { latin1Decode } from "../base/utf8.ts";
import { decode, encode } from "../wire/codec.ts";
import { AmongPeers, FILLING } from "../fixtures/repair/among-peers.fixture.ts";
import { NAMESPACE, RECORD, callerWith } from "../fixtures/repair/one-replica.fixture.ts";
import { SYSTEM_NAMESPACE } from "../model/namespace.ts";
import { SLOTS } from "../algorithms/ring/slot.ts";
import { bucketStart, slotStart } from "../storage/keyspace.ts";
import { exportFormat, exportPage, readRecords } from "./export-page.ts";

const REQUEST = { from: bucketStart(1, 0, 0), to: slotStart(2), lastSlot: 1, namespace: 0 };
const keyAt = (hash: number, namespace = 1) => bucketStart(1, namespace, hash);
const pageOf = (keys: Bytes[], next = EMPTY_BYTES) => ({
  rows: keys.map((key) => ({ key, value: RECORD })),
  next,
});
const exported = (harness: AmongPeers) =>
  harness.finish(exportPage(harness.depsWith(harness.stubs), REQUEST));
type Act = (harness: AmongPeers) => unknown;

test("a request fails to decode unless it starts at a record key and has a valid slot range", () => {
  for (const wrong of [{ from: EMPTY_BYTES }, { lastSlot: 0 }, { lastSlot: SLOTS }])
    expect(decode(exportFormat.request, encode(exportFormat.request, { ...REQUEST, ...wrong }))).toBeNull();
  const beyond = { ...REQUEST, from: bucketStart(SLOTS, 0, 0) };
  expect(decode(readRecords.request, encode(readRecords.request, beyond))).toBeNull();
});

test.each<[string, string, Act, Bytes?]>([
  ["has only system records", "0 rows", () => null],
  ["is past the deadline", "", ({ wall }) => wall.pass(1)],
  ["recovers", "LOADING", (harness) => (harness.isRecovering = true)],
  ["begins to recover", "EPOCH", (harness) => harness.later(() => (harness.isRecovering = true))],
  ["knows of a later move", "EPOCH", (harness) => harness.place({ since: 3 })],
  ["is not a replica", "EPOCH", (harness) => harness.place({ replicas: [2, 3] })],
  ["is asked for an empty range", "INVALID", () => null, REQUEST.from],
  ["is asked for a range outside the record key space", "INVALID", () => null, slotStart(SLOTS + 1)],
])("a member that %s answers ReadRecords with '%s'", (_, answer, prepare, to = REQUEST.to) => {
  const [harness, said] = [new AmongPeers(), new Array<string>()];
  const reply = ({ rows }: { rows: readonly unknown[] }) => said.push(`${rows.length} rows`);
  const caller = { ...callerWith(said), reply, deadline: harness.clock.reading() };
  harness.storage.rows.set(latin1Decode(keyAt(1, SYSTEM_NAMESPACE)), RECORD);
  prepare(harness);
  readRecords.serve(
    harness.depsWith({ ...harness.stubs, hashTrees: {}, unfinished: { within: () => [] } }),
    { ...REQUEST, to },
    caller,
  );
  harness.pass(0);
  expect(said.join()).toBe(answer);
});

test.each<[string, string, Act]>([
  ["the member recovers", "LOADING", (harness) => (harness.isRecovering = true)],
  ["its region is being filled", "LOADING", (harness) => harness.change(FILLING)],
  [
    "tombstones may have been purged in the meantime",
    "TIMEOUT",
    (harness) => harness.later(() => harness.wall.pass(8_000)),
  ],
  ["replicas refuse", "returned LOADING", (harness) => (harness.answer = () => null)],
  [
    "rows are out of order",
    "returned CORRUPT",
    (harness) => (harness.answer = () => pageOf([keyAt(2), keyAt(1)])),
  ],
])("an export fails if %s", (_, error, prepare) => {
  const harness = Object.assign(new AmongPeers(), { answer: () => pageOf([]) });
  prepare(harness);
  expect(() => exported(harness)).toThrow(error);
});

test("an export prefers this member, ends with the shortest page, and takes served keys only from their replicas", () => {
  const harness = new AmongPeers();
  harness.place({ replicas: [3, 2, 1] });
  harness.change({ namespaces: [NAMESPACE, { ...NAMESPACE, id: 2, n: 1 }, { ...NAMESPACE, id: 3 }] });
  harness.answer = (id) =>
    id === 1 ? pageOf([keyAt(1), keyAt(2, 2), keyAt(5, 3)]) : pageOf([keyAt(3, 2)], keyAt(4, 2));
  expect(exported(harness)).toMatchObject(pageOf([keyAt(1), keyAt(3, 2)], keyAt(4, 2)));
  harness.change({ namespaces: [{ ...NAMESPACE, regions: [] }] });
  expect(exported(harness)).toMatchObject({ rows: [], namespaces: [] });
});
