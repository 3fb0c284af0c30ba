import { expect, test } from "vitest";
import type { Bytes } from "../../base/bytes.ts";
import { latin1Decode, latin1Encode } from "../../base/utf8.ts";
import { DEFAULT_LIMITS } from "../../model/limits.ts";
import { type AcceptorState, decodeAcceptorRow } from "../../algorithms/paxos/acceptor-row.ts";
import { LocalMerge } from "../../replication/replica/local-merge.ts";
import { topologyOf } from "../../fixtures/cluster/topology.fixture.ts";
import { partitionOfSlot } from "../../algorithms/ring/placement.ts";
import { flipped } from "../../fixtures/storage/held-storage.fixture.ts";
import { acceptorKey, slotOfRecordKey } from "../../storage/keyspace.ts";
import type { KeyEntry } from "../../storage/records/key-entry.ts";
import { contextWith } from "../../algorithms/version/causal-context.ts";
import { HLC_TICKS, hlcOfMs } from "../../algorithms/version/hlc.ts";
import { contextOf, encodeSingle, versionsOf } from "../../algorithms/version/record.ts";
import { FILLING } from "../../fixtures/repair/among-peers.fixture.ts";
import { GcHistory } from "./gc-history.ts";
import { gcPrepare, purge } from "./gc-calls.ts";
import { GcServer, type GcCandidate } from "./gc-server.ts";
import { Holdings } from "./holdings.ts";
import {
  KEY,
  NAMESPACE,
  OneReplica,
  START_MS,
  callerWith,
  lists,
  twoRegions,
} from "../../fixtures/repair/one-replica.fixture.ts";

const EMPTY = new Uint8Array(0);
const AGE_MS = DEFAULT_LIMITS.recordAgeMsMax;

/** A record that member 1 wrote at `clock`, superseding the record `over`. */
function version(over: Bytes | null, clock: number, isTombstone: boolean): Bytes {
  const context = contextWith(contextOf(over), 1, 1, clock);
  return encodeSingle(
    context,
    1,
    1,
    clock,
    isTombstone ? "tombstone" : "string",
    0,
    isTombstone ? EMPTY : latin1Encode("v"),
  );
}

const VALUE = version(null, 10, false);
const TOMBSTONE = version(VALUE, 20, true);
const ITEM: GcCandidate = { storageKey: KEY, vectorEntries: contextOf(TOMBSTONE) };

const COUNT = topologyOf([1]).preferenceLists.length;
const PARTITION = partitionOfSlot(slotOfRecordKey(KEY), COUNT);
const SCOPE = { epoch: 1, count: COUNT, members: [1] };

class Harness extends OneReplica {
  readonly server = new GcServer(this.deps);
  /** The clock of the next GC prepare. */
  next = 9;

  constructor(record: Bytes | null, accepted: Partial<AcceptorState> = {}) {
    super(record, accepted);
    this.server.start();
    this.storage.pump();
  }

  ask(since = 0, scope = SCOPE): string {
    let answer = "none";
    this.server.ask(
      [ITEM],
      { ...scope, clock: this.next++, since, waitedMs: 0 },
      (code, answers) => (answer = `${code} ${answers.map(Number).join()}`),
    );
    while (this.storage.pump());
    return answer;
  }

  forget(): string {
    let answer = "none";
    this.server.purge(
      [ITEM],
      { ...SCOPE, clock: 5 },
      (code, answers) => (answer = `${code} ${answers.map(Number).join()}`),
    );
    while (this.storage.pump());
    return answer;
  }

  get keys(): readonly string[] {
    return [KEY, acceptorKey(KEY)].map(latin1Decode).filter((key) => this.storage.rows.has(key));
  }
}

test("a replica agrees to purge deleted values, but not live values or writes that it has not received", () => {
  expect(new Harness(TOMBSTONE).ask()).toBe("OK 1");
  expect(new Harness(VALUE).ask()).toBe("OK 0");
  expect(new Harness(null).ask()).toBe("OK 0");
  expect(new Harness(version(TOMBSTONE, 30, false)).ask()).toBe("OK 1");
});

test("a replica agrees to purge a key's superseded versions even while the key is being written", () => {
  const harness = new Harness(version(TOMBSTONE, 30, false));
  expect(harness.ask()).toBe("OK 1");
  // Ask while the record and the acceptor row are both cached and a further write has not reached the disk
  // yet.
  const onEntry = (_: number, entry: KeyEntry): void =>
    harness.store.put(entry, version(entry.latest, 40, false), "fsync", handler, 0);
  const handler = { onEntry, onCommitted: () => undefined };
  harness.store.withEntry(KEY, true, handler, 0);
  while (harness.storage.pump());
  harness.store.withEntry(KEY, true, handler, 0);
  expect(harness.ask()).toBe("OK 1");
});

test("a GC prepare that arrives before the history is loaded does not overwrite the last recorded purge", () => {
  const { deps, server, storage } = new Harness(TOMBSTONE);
  server.purge([ITEM], { ...SCOPE, clock: 5 }, () => undefined);
  while (storage.pump());
  const next = new GcServer(deps);
  next.start();
  const codes: string[] = [];
  // An empty GC prepare needs no record reads, so only the check that the history is loaded can stop an early
  // answer.
  next.ask([], { ...SCOPE, clock: 9, since: 0, waitedMs: 0 }, (code) => codes.push(code));
  while (storage.pump());
  const last = new GcServer(deps);
  last.start();
  while (storage.pump());
  expect([last.lastPurgeClock, codes]).toEqual([5, ["LOADING"]]);
});

test("a directory created after a purge is not outdated by it, even after a restart", () => {
  const { deps, storage, clock } = new Harness(null);
  const early = new GcHistory().splitInto(COUNT);
  early.recordPurge(PARTITION, "local", clock.reading());
  const isAsLate = [true, false].map((isNewDirectory) => {
    const server = new GcServer({ ...deps, isNewDirectory });
    server.start();
    while (storage.pump());
    return !server.history.isOutdatedBy(early, "local", PARTITION);
  });
  expect(isAsLate).toEqual([true, true]);
});

test("a member declines if it holds a hinted copy, or has held one since the first GC prepare", () => {
  const harness = new Harness(TOMBSTONE);
  harness.hints.mayHaveKeptSince = (key, clock) => key === KEY && clock <= 7;
  expect(harness.ask(8)).toBe("OK 1");
  expect(harness.ask(7)).toBe("OK 0");
  harness.hints.keepsCopy = () => true;
  expect(harness.ask()).toBe("OK 0");
});

test("neither a ballot that may still be valid nor an accepted but uncommitted value is purged", () => {
  const old = { epoch: 1, clock: hlcOfMs(START_MS - AGE_MS - 1_000), member: 1 };
  const recent = { ...old, clock: hlcOfMs(START_MS - 1_000) };
  expect(new Harness(TOMBSTONE, { promised: recent }).ask()).toBe("OK 0");
  const newer = version(TOMBSTONE, 30, false);
  expect(new Harness(TOMBSTONE, { promised: old, accepted: old, record: newer }).ask()).toBe("OK 0");
  const settled = new Harness(TOMBSTONE, { promised: old, accepted: old, record: VALUE });
  expect(settled.ask()).toBe("OK 1");
  // The acceptor row must be removed with the record. Otherwise its ballot would make the next proposer
  // refuse older values.
  expect(settled.forget()).toBe("OK 1");
  expect(settled.keys).toEqual([]);
  expect(settled.server.lastPurgeClock).toBe(5);
});

test("an accepted value is cleared at the second GC prepare, before any replica purges the record", () => {
  const old = { epoch: 1, clock: hlcOfMs(START_MS - AGE_MS - 1_000), member: 1 };
  const harness = new Harness(TOMBSTONE, { promised: old, accepted: old, record: VALUE });
  const row = (): AcceptorState | null => decodeAcceptorRow(harness.rowOf(acceptorKey(KEY)) ?? EMPTY);
  expect([harness.ask(), row()?.record]).toEqual(["OK 1", VALUE]);
  expect([harness.ask(8), row()]).toEqual([
    "OK 1",
    { promised: old, accepted: old, outcomes: EMPTY, record: EMPTY },
  ]);
});

test("a value that is accepted but not committed blocks the purge, however old it is", () => {
  const ago = (ms: number): Partial<AcceptorState> => {
    const ballot = { epoch: 1, clock: hlcOfMs(START_MS - ms - 1_000), member: 1 };
    return { promised: ballot, accepted: ballot, record: version(TOMBSTONE, 30, false) };
  };
  expect([AGE_MS, 20 * AGE_MS].map((ms) => new Harness(TOMBSTONE, ago(ms)).ask())).toEqual(["OK 0", "OK 0"]);
});

test.each([
  ["a replica continues", {}, "OK"],
  ["a member that is not a replica rejects", { ...twoRegions(), preferenceLists: lists(2) }, "CONFLICT"],
  [
    "a replica outside the coordinator's region rejects",
    { ...twoRegions(), namespaces: [{ ...NAMESPACE, regions: [2, 1] }] },
    "CONFLICT",
  ],
])("after a restart, %s a round that began earlier", (_, topology, expected) => {
  const harness = new Harness(TOMBSTONE);
  expect(harness.ask()).toBe("OK 1");
  harness.change(topology);
  const scope = { ...SCOPE, epoch: 2, members: [1, 2, 3, 4, 5, 6] };
  const next = new GcServer(harness.deps);
  next.start();
  while (harness.storage.pump());
  const codes = [9, 10].map((since) => {
    let said = "";
    next.ask([ITEM], { ...scope, clock: 11, since, waitedMs: 0 }, (code) => (said = code));
    while (harness.storage.pump());
    return said;
  });
  expect(codes).toEqual([expected, "OK"]);
});

test("a member rejects a round that omits a listed member or uses a different partition count", () => {
  const scopes = [SCOPE, { ...SCOPE, members: [2] }, { ...SCOPE, count: 2 * COUNT }];
  expect(scopes.map((scope) => new Harness(TOMBSTONE).ask(0, scope))).toEqual(["OK 1", "EPOCH ", "EPOCH "]);
});

test("a first GC prepare is rejected after a later one, because only the latest answered clock is stored", () => {
  const harness = new Harness(TOMBSTONE);
  expect(harness.ask()).toBe("OK 1");
  harness.next -= 2;
  expect(harness.ask()).toBe("CONFLICT ");
});

test("a restored member blocks GC in its partitions, and invalidates rounds that began before its release", () => {
  const harness = new Harness(TOMBSTONE);
  harness.server.history.noteRestored(PARTITION, 7);
  expect([harness.ask(), harness.forget()]).toEqual(["LOADING ", "LOADING "]);
  harness.server.release(7);
  harness.next = harness.server.nextPrepareClock();
  expect([harness.ask(), harness.ask(8), harness.forget()]).toEqual(["OK 1", "CONFLICT ", "CONFLICT "]);
});

test("a purge keeps versions written since the prepares, and drops the entries that they replaced", () => {
  const other = contextWith(contextOf(TOMBSTONE), 2, 1, 40);
  const written = encodeSingle(other, 2, 1, 40, "string", 0, latin1Encode("new"));
  const harness = new Harness(written);
  expect(harness.forget()).toBe("OK 1");
  const left = harness.storage.rows.get(latin1Decode(KEY)) ?? null;
  expect(versionsOf(left).map(({ value }) => latin1Decode(value))).toEqual(["new"]);
  expect(contextOf(left)).toEqual(contextWith(EMPTY, 2, 1, 40));
});

test("a record that was read before others may have purged it is not stored", () => {
  const { deps, storage, clock, wall } = new Harness(null);
  const repairer = { repair: () => undefined };
  const codes: string[] = [];
  const merge = (deadline: number): void => {
    new LocalMerge({ ...deps, repairer }, KEY, VALUE, "fsync", deadline, (code) => codes.push(code)).start();
  };
  merge(clock.reading() - (AGE_MS / 3) * HLC_TICKS - 1);
  const deadline = clock.reading();
  // This merge starts in time, but its disk read completes too late.
  merge(deadline);
  wall.pass(AGE_MS / 3 + 1);
  while (storage.pump());
  expect(codes).toEqual(["TIMEOUT", "TIMEOUT"]);
  merge(clock.reading());
  while (storage.pump());
  expect(codes.at(-1)).toBe("OK");
});

const MOVED = lists(1).map((list) => ({ ...list, since: 2 }));

test.each<[string, string, (harness: Harness) => unknown]>([
  ["has not read its copies yet", "LOADING ", ({ hints }) => Object.assign(hints, { isKnown: false })],
  ["recovers", "LOADING ", ({ deps }) => Object.assign(deps, { isRecovering: () => true })],
  ["has records to hand over", "LOADING ", ({ server }) => (server.history.hasOrphanedData = true)],
  ["is busy", "OVERLOADED ", ({ deps }) => Object.assign(deps, { limits: { operationsMax: 1 } })],
  ["knows of a later move", "EPOCH ", (harness) => harness.change({ preferenceLists: MOVED })],
])("a member that %s refuses a GC prepare", (_, code, prepare) => {
  const harness = new Harness(TOMBSTONE);
  prepare(harness);
  expect(harness.ask()).toBe(code);
});

test("a GC prepare is refused if the partitions are split while its records are read", () => {
  const harness = new Harness(TOMBSTONE);
  const codes: string[] = [];
  harness.server.ask([ITEM], { ...SCOPE, clock: 9, since: 0, waitedMs: 0 }, (code) => codes.push(code));
  harness.change({ preferenceLists: [...lists(1), ...lists(1)] });
  harness.run(0);
  expect(codes).toEqual(["CONFLICT"]);
});

test("a member that cannot read its history assumes that it has missed purge requests", () => {
  const harness = new OneReplica(null);
  harness.failRanges();
  const server = new GcServer(harness.deps);
  server.start();
  expect(server.lastPurgeClock).toBe(harness.clock.reading());
});

test("calls with a clock far in the future are rejected and remove nothing, and a rejected purge is reported", () => {
  const harness = new Harness(TOMBSTONE);
  const said: string[] = [];
  const [caller, asked] = [callerWith(said), { ...SCOPE, records: [ITEM] }];
  const deps = { clock: harness.clock, gcServer: harness.server };
  gcPrepare.serve(deps, { ...asked, clock: hlcOfMs(START_MS + 1e9), first: null }, caller);
  purge.serve(deps, { ...asked, firstClock: hlcOfMs(START_MS + 1e9) }, caller);
  purge.serve(deps, { ...asked, members: [2], firstClock: 5 }, caller);
  harness.run(0);
  expect([said, harness.rowOf(KEY)]).toEqual([["CLOCK", "CLOCK", "EPOCH"], TOMBSTONE]);
});

test("a member does not report that it holds no data before it has read the preference lists, or while it is recovering", () => {
  const harness = new Harness(null);
  let isRecovering = false;
  const empty = { hashTrees: { mayHold: () => false }, hints: { isKnown: true, copiedKeys: () => [] } };
  const stubs = { ...empty, gcServer: harness.server, isRecovering: () => isRecovering };
  const holdings = new Holdings(harness.depsWith(stubs));
  harness.change({ preferenceLists: lists(2).map((list) => ({ ...list, formers: [1] })) });
  expect(holdings.hasOrphanedData()).toBe(true);
  holdings.onTopology();
  const vacated = [true, false].map((state) => {
    isRecovering = state;
    harness.run(2 * AGE_MS);
    return holdings.vacated().length;
  });
  expect(vacated).toEqual([0, COUNT]);
});

test("a directory with a history, or one that cannot be read, does not count as new", () => {
  const [used, unreadable] = [new Harness(TOMBSTONE), new Harness(null)];
  used.ask();
  unreadable.failRanges();
  const answered = [used, unreadable].map((harness) => {
    const server = new GcServer({ ...harness.deps, isNewDirectory: true });
    server.start();
    harness.run(0);
    return server.history.answeredAbout(PARTITION);
  });
  expect(answered).toEqual([9, 0]);
});

test("a directory does not count as intact while it recovers or its region is filled", () => {
  const harness = new Harness(null);
  harness.server.save(() => undefined, false);
  harness.change(FILLING);
  harness.server.save(() => undefined);
  expect(harness.server.history.intactEpoch).toBe(0);
});

test("a purge is recorded as an omission for a region that does not store the namespace", () => {
  const harness = new Harness(TOMBSTONE);
  harness.change({
    ...twoRegions(),
    preferenceLists: lists(1),
    namespaces: [{ ...NAMESPACE, regions: [1] }],
  });
  harness.forget();
  expect(new GcHistory().omittedBy(harness.server.history, "far")).toMatchObject([{ clock: 5 }]);
});

test("neither the second GC prepare nor the purge request removes a value that was accepted just now", () => {
  const ballot = { epoch: 1, clock: hlcOfMs(START_MS), member: 1 };
  const harness = new Harness(TOMBSTONE, { promised: ballot, accepted: ballot, record: VALUE });
  const row = harness.rowOf(acceptorKey(KEY));
  expect([harness.ask(8), harness.forget(), harness.rowOf(acceptorKey(KEY))]).toEqual(["OK 0", "OK 0", row]);
});

test("a member declines while the replacement of its corrupt record is not on disk", () => {
  const { server, store, storage } = new Harness(flipped(TOMBSTONE));
  const said: boolean[] = [];
  server.ask([ITEM], { ...SCOPE, clock: 9, since: 0, waitedMs: 0 }, (_, answers) => said.push(...answers));
  const onEntry = (_: number, entry: KeyEntry): void => store.replaceCorrupt(entry, TOMBSTONE, handler, 0);
  const handler = { onEntry, onCommitted: () => undefined };
  store.withEntry(KEY, false, handler, 0);
  for (const held of [true, false]) while (Object.assign(storage, { held }).pump());
  expect(said).toEqual([false]);
});
