import { expect, test } from "vitest";
import type { Bytes } from "../../base/bytes.ts";
import { decodeAcceptorRow } from "../../algorithms/paxos/acceptor-row.ts";
import { acceptorKey } from "../../storage/keyspace.ts";
import { contextWith } from "../../algorithms/version/causal-context.ts";
import type { Version } from "../../algorithms/version/dot.ts";
import { hlcOfMs } from "../../algorithms/version/hlc.ts";
import { contextOf, encodeRecord, versionsOf } from "../../algorithms/version/record.ts";
import { ExpiredServer, freeExpired } from "./expired-server.ts";
import { KEY, OneReplica, START_MS, callerWith, lists } from "../../fixtures/repair/one-replica.fixture.ts";

const BYTES = 100;
const HOUR_MS = 3_600_000;

/** A record with one concurrent value for each given expiry time (0 means no expiry). */
function siblings(...expiryMs: readonly number[]): Bytes {
  const versions = expiryMs.map((each, i): Version => {
    const dot = { member: i + 1, start: 1, clock: 10 };
    return { dot, kind: "value", expiryMs: each, value: new Uint8Array(BYTES) };
  });
  const vectorEntries = versions.reduce(
    (context: Bytes, { dot }) => contextWith(context, dot.member, dot.start, dot.clock),
    new Uint8Array(0),
  );
  return encodeRecord(vectorEntries, versions);
}

/** Runs the removal on `KEY`. Returns the remaining value length of each version, and the bytes freed. */
function remove(harness: OneReplica, untilMs = START_MS - HOUR_MS): { left: number[]; freed: number } {
  const server = new ExpiredServer(harness.deps);
  const codes: string[] = [];
  server.remove([KEY], untilMs, (code) => codes.push(code));
  while (harness.storage.pump());
  expect(codes).toEqual(["OK"]);
  return { left: versionsOf(harness.rowOf(KEY)).map(({ value }) => value.length), freed: server.freedBytes };
}

test("values that expired long ago become tombstones, and their siblings are unchanged", () => {
  const record = siblings(START_MS - HOUR_MS, 0, START_MS - HOUR_MS + 1);
  const harness = new OneReplica(record);
  expect(remove(harness)).toEqual({ left: [0, BYTES, BYTES], freed: BYTES });
  expect(contextOf(harness.rowOf(KEY))).toEqual(contextOf(record));
  expect(remove(harness)).toEqual({ left: [0, BYTES, BYTES], freed: 0 });
});

test("values that are live by the local clock are kept, regardless of the caller's clock", () => {
  expect(remove(new OneReplica(siblings(START_MS + 1)), START_MS + HOUR_MS)).toEqual({
    left: [BYTES],
    freed: 0,
  });
});

test("an accepted Paxos value is removed too if it is committed, and kept if it is still undecided", () => {
  const ballot = { epoch: 1, clock: hlcOfMs(START_MS - HOUR_MS), member: 1 };
  const record = siblings(START_MS - HOUR_MS);
  const later = siblings(START_MS - HOUR_MS, 0);
  const acceptedAfter = (accepted: Bytes): number | undefined => {
    const harness = new OneReplica(record, { promised: ballot, accepted: ballot, record: accepted });
    remove(harness);
    return decodeAcceptorRow(harness.rowOf(acceptorKey(KEY)) ?? new Uint8Array(0))?.record.length;
  };
  expect([record, later].map(acceptedAfter)).toEqual([0, later.length]);
});

test.each<[string, string, (harness: OneReplica) => unknown]>([
  ["recovers", "LOADING", ({ deps }) => Object.assign(deps, { isRecovering: () => true })],
  ["is busy", "OVERLOADED", ({ deps }) => Object.assign(deps, { limits: { operationsMax: 1 } })],
  ["is not a replica", "OK", (harness) => harness.change({ preferenceLists: lists(2) })],
])("a member that %s frees nothing", (_, code, prepare) => {
  const harness = new OneReplica(siblings(1));
  prepare(harness);
  const said: string[] = [];
  const expiredServer = new ExpiredServer(harness.deps);
  freeExpired.serve({ expiredServer }, { storageKeys: [KEY], untilMs: 1 }, callerWith(said));
  harness.run(0);
  expect([said, harness.rowOf(KEY)]).toEqual([[code], siblings(1)]);
});
