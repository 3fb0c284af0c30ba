/**
 * Tests what is left of the failover of 1.0.0-rc.3 (`repair/hints/rc3-failover.ts`): the rows that it has
 * stored, and the messages that its members send during a rolling upgrade.
 */
import { expect, test } from "vitest";
import { type Bytes, EMPTY_BYTES } from "../base/bytes.ts";
import { latin1Decode, latin1Encode } from "../base/utf8.ts";
import { slotOf } from "../algorithms/ring/slot.ts";
import { running } from "../fixtures/cluster/fake-peer.fixture.ts";
import { partitionDigests } from "../repair/antientropy/digest-calls.ts";
import { referenceRow } from "../repair/hints/hint-row.ts";
import { reportForFailover } from "../repair/hints/rc3-failover.ts";
import { backlogSummary } from "../repair/hints/spilled-references.ts";
import { hintKey, hintSpace, recordKey } from "../storage/keyspace.ts";
import { encode } from "../wire/codec.ts";
import { encodeConditional, encodeKeepAfterFailover } from "../wire/data-messages.ts";
import { TestCluster } from "./cluster.fixture.ts";
import { NOW, askFrom2, callFrom2 } from "./forged-messages.fixture.ts";

const FAR_REGION = 2;
/** The target under which 1.0.0-rc.3 has stored the references for that region. */
const FAR_FAILOVERS = 2 ** 24 + FAR_REGION;
const NO_SUCH_CALL = 0;

const storageKeyOf = (key: string): Bytes => recordKey(slotOf(latin1Encode(key)), 1, latin1Encode(key));

/** Member 1 is one region, and member 2 the other. */
const twoRegions = (): TestCluster => new TestCluster(2, {}, "merge", 2);

function referencesAt1(cluster: TestCluster): string[] {
  const prefix = latin1Decode(hintSpace("region").from);
  return [...cluster.at(1).storage.rows.keys()].filter((row) => row.startsWith(prefix));
}

/** Writes keys that only member 1 has, and that it has no reference to. */
function writeUnqueued(cluster: TestCluster, keys: readonly string[]): void {
  cluster.isolate(2);
  for (const key of keys) expect(cluster.set(1, key, "served").code).toBe("OK");
  cluster.at(1).kill();
  for (const row of referencesAt1(cluster)) cluster.at(1).storage.rows.delete(row);
}

/** Starts member 1 again. Exchanges are refused, so only its backlog can deliver a key. */
function startWithoutAntiEntropy(cluster: TestCluster): void {
  cluster.at(1).boot();
  cluster.run(10);
  for (const member of cluster.members) {
    const { messages } = running(member);
    const onCall = messages.onCall.bind(messages);
    messages.onCall = (peer, id, deadline, number, body) =>
      onCall(peer, id, deadline, number === partitionDigests.number ? NO_SUCH_CALL : number, body);
  }
  cluster.heal(10_000);
}

test("the references of failovers move to the ordinary backlog, and are delivered", () => {
  const cluster = twoRegions();
  // These take more than one page.
  const keys = Array.from({ length: 1_100 }, (_, i) => `key-${i}`);
  writeUnqueued(cluster, [...keys, "unqueued"]);
  const store = (storageKey: Bytes, row: Bytes): void =>
    void cluster.at(1).storage.rows.set(latin1Decode(hintKey("region", FAR_FAILOVERS, storageKey)), row);
  store(EMPTY_BYTES, encode(backlogSummary, { keys: keys.length, bytes: 0, sinceMs: 0 }));
  for (const key of keys) store(storageKeyOf(key), referenceRow(NOW));
  startWithoutAntiEntropy(cluster);
  expect(keys.filter((key) => cluster.values(2, key).join() !== "served")).toEqual([]);
  expect(cluster.values(2, "unqueued")).toEqual([]);
  expect(referencesAt1(cluster)).toEqual([]);
});

test("a key that is to be kept after a failover is delivered", () => {
  const cluster = twoRegions();
  writeUnqueued(cluster, ["key"]);
  startWithoutAntiEntropy(cluster);
  expect(cluster.values(2, "key")).toEqual([]);
  askFrom2(cluster, (writer) => encodeKeepAfterFailover(writer, FAR_REGION, storageKeyOf("key")));
  cluster.run(1_000);
  expect(cluster.values(2, "key")).toEqual(["served"]);
});

test("a request that fails over gets QUORUM, and writes nothing", () => {
  const cluster = twoRegions();
  const key = latin1Encode("key");
  const change = { namespace: 1, key, condition: "none", operand: EMPTY_BYTES, change: "put" } as const;
  const request = { ...change, value: key, expiryMs: 0, want: "nothing", wantReceipt: false } as const;
  const ids = { id: NOW, floor: NOW, after: 0, run: 0 };
  const envelope = { ...ids, mustRecord: false, isFailover: true, carried: EMPTY_BYTES, wantsRecord: true };
  const { outcome } = askFrom2(cluster, (...head) => encodeConditional(...head, request, envelope));
  expect(outcome).toMatchObject({ code: "QUORUM", decisionStatus: "unrecorded" });
  cluster.run(1_000);
  expect([1, 2].map((member) => cluster.values(member, "key"))).toEqual([[], []]);
});

test("a report is acknowledged", () => {
  const report = encode(reportForFailover.request, { reached: [1], undelivered: [0, 7] });
  expect(callFrom2(twoRegions(), reportForFailover.number, report)).toEqual({ code: "OK", body: "01" });
});
