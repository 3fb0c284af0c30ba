/**
 * Tests which members take part in a tombstone GC round, and what blocks it. `recordAgeMsMax` is 8 seconds
 * here.
 */
import { expect, test } from "vitest";
import { AmongPeers } from "../../fixtures/repair/among-peers.fixture.ts";
import { GcHistory } from "./gc-history.ts";
import { copyGcHistory, getGcHistory } from "./gc-history-call.ts";
import { GcBlockers } from "./gc-blockers.ts";
import { Holdings, type HoldingsDeps, hasNoOrphanedData } from "./holdings.ts";
import { KEY, callerWith, lists } from "../../fixtures/repair/one-replica.fixture.ts";
import { isRepairedWithin } from "./repair-proof.ts";

const OUTSIDE = { replicas: [2, 3] };
const FALLBACK = { ...OUTSIDE, fallbacks: [1] };

/** A member in epoch 2 that has records of partition 1, and a copy of `KEY`. */
class Harness extends AmongPeers {
  peerEpoch = 2;
  readonly all = this.depsWith<HoldingsDeps>({
    ...this.stubs,
    links: { ...this.stubs.peers, epochOf: () => this.peerEpoch },
    hashTrees: { mayHold: (partition) => partition === 1 },
    hints: Object.assign(this.hints, { copiedKeys: () => [KEY] }),
  });
  readonly holdings = new Holdings(this.all);

  override place(...list: Parameters<AmongPeers["place"]>): this {
    super.place(...list);
    this.holdings.onTopology();
    return this;
  }
}

test("a new fallback takes copies once a reachable replica has seen it listed, and needs that only once", () => {
  const harness = new Harness().place(FALLBACK);
  const mayKeepWith = (peers: { peerEpoch: number; away: number[] }) =>
    Object.assign(harness, peers).pass(1).holdings.mayKeep(KEY);
  const listedIn = harness.topology.epoch;
  expect(mayKeepWith({ peerEpoch: listedIn - 1, away: [] })).toBe(false);
  expect(mayKeepWith({ peerEpoch: listedIn, away: [2, 3] })).toBe(false);
  expect(mayKeepWith({ peerEpoch: listedIn, away: [2] })).toBe(true);
  // The next epoch lists the member again, which needs neither a restore check nor a sync.
  const { syncedCommit } = harness.place(FALLBACK).storage;
  expect(mayKeepWith({ peerEpoch: listedIn, away: [] })).toBe(true);
  expect(mayKeepWith({ peerEpoch: listedIn + 1, away: [] })).toBe(true);
  expect(harness.pass(10).storage.syncedCommit).toBe(syncedCommit);
});

test("a former replica reports that it has no data only after a sync, so that a power failure cannot bring the data back", () => {
  const harness = new Harness().place({}).place({ ...OUTSIDE, formers: [1] });
  harness.storage.held = true;
  expect(harness.pass(15).holdings.vacated()).toEqual([]);
  harness.storage.held = false;
  expect(harness.pass(1).holdings.vacated()).not.toEqual([]);
});

test("a fallback of the first epoch needs no replica to see it", () => {
  const { all, topology, server } = new Harness().place(FALLBACK);
  const links = { reachable: () => false, epochOf: () => 0 };
  const holdings = new Holdings({ ...all, links, topology: { ...topology.current, epoch: 1 } });
  expect(holdings.mayKeep(KEY)).toBe(true);
  holdings.onTopology();
  expect(server.history.of(0)).toMatchObject({ isFallback: true, answered: 0 });
});

test("a split renumbers the partitions, so new fallbacks and former members begin to wait again", () => {
  const fallback = Object.assign(new Harness().place(FALLBACK).place(FALLBACK, 32), { peerEpoch: 3 });
  expect(fallback.pass(1).server.history.of(0).isFallback).toBe(false);
  const harness = new Harness().place({});
  const vacatedAfter = (seconds: number) => harness.pass(seconds).holdings.vacated().length;
  for (const count of [16, 32]) {
    harness.pass(15).place({ ...OUTSIDE, formers: [1] }, count);
    expect([0, 6, 6].map(vacatedAfter)).toEqual([0, 0, count - 2]);
  }
});

test("a member that enters a list is up to date only where it has no data", () => {
  const { server, clock } = new Harness().place(OUTSIDE).place({});
  expect([0, 1].map((partition) => server.history.answeredAbout(partition))).toEqual([clock.reading(), 0]);
});

test.each([
  [false, true],
  [true, false],
])("the lists are read only after the history (%s) and the hints (%s)", (isLoaded, isKnown) => {
  const harness = new Harness();
  for (const part of [harness.server, harness.hints]) Object.assign(part, { isLoaded, isKnown });
  expect(harness.place({}).holdings.hasOrphanedData()).toBe(true);
  for (const part of [harness.server, harness.hints]) Object.assign(part, { isLoaded: true, isKnown: true });
  expect(harness.pass(1).holdings.hasOrphanedData()).toBe(false);
});

test.each<[string, string, (harness: Harness) => unknown]>([
  ["is listed for all its data", "OK", () => null],
  ["knows later lists", "EPOCH", (harness) => harness.place({}).place({})],
  ["has an orphaned copy", "LOADING", (harness) => harness.place(OUTSIDE)],
  ["has orphaned records", "LOADING", ({ server }) => (server.history.hasOrphanedData = true)],
  ["recovers", "LOADING", (harness) => (harness.isRecovering = true)],
])("a restored member that %s answers HasNoOrphanedData with %s", (_, code, prepare) => {
  const [harness, said] = [new Harness().place({}), new Array<string>()];
  prepare(harness);
  hasNoOrphanedData.serve(
    { ...harness.all, holdings: harness.holdings },
    {},
    { ...callerWith(said), epoch: 4 },
  );
  harness.pass(0);
  expect(said).toEqual([code]);
});

test.each<[string, (harness: Harness, said: string[]) => void]>([
  [
    "confirms that it has no orphaned data",
    ({ all, holdings }, said) =>
      hasNoOrphanedData.serve({ ...all, holdings }, {}, { ...callerWith(said), epoch: 4 }),
  ],
  [
    "reports that it has adopted a peer's history",
    ({ all, server }, said) => copyGcHistory(all.calls, server, 2, (code) => said.push(code)),
  ],
])("a member %s only after a sync", (_, begin) => {
  const [harness, said] = [new Harness().place({}).pass(0), new Array<string>()];
  harness.answer = () => new GcHistory();
  harness.storage.held = true;
  begin(harness, said);
  harness.pass(1);
  expect(said).toEqual([]);
  harness.storage.held = false;
  harness.pass(0);
  expect(said).toEqual(["OK"]);
});

test("a restored member blocks tombstone GC until it confirms that it has no orphaned data", () => {
  const harness = new Harness().place({});
  getGcHistory.serve(harness.stubs, { count: 16, kept: [1] }, callerWith([]));
  harness.answer = () => null;
  expect([...harness.pass(20).server.history.restoredMembers()]).toEqual([2]);
  harness.answer = () => ({});
  expect([...harness.pass(20).server.history.restoredMembers()]).toEqual([]);
});

test("a member adopts a peer's history of the partitions whose lists name it", () => {
  const adopted = [new Harness(), new Harness().place(OUTSIDE)].map((harness) => {
    const history = new GcHistory();
    history.recordPurge(0, "local", 7);
    harness.answer = () => history;
    copyGcHistory(harness.all.calls, harness.server, 2, () => undefined);
    return harness.pass(0).server.lastPurgeClock;
  });
  expect(adopted).toEqual([7, 0]);
});

test("unavailable and restored members of local partitions are reported as GC blockers until a round has had time to finish", () => {
  const harness = Object.assign(new AmongPeers(), { away: [2] });
  harness.change({ preferenceLists: [...lists(1), ...lists(1, 3), ...lists(2), ...lists(2)] });
  const blockers = new GcBlockers(harness.depsWith(harness.stubs), () => true);
  const expectAt = (nowMs: number, sinceMs: number, ...names: string[]) => {
    blockers.onTick(nowMs);
    expect(blockers.longest()).toEqual({ sinceMs, names });
  };
  expectAt(1, 0);
  harness.server.history.noteRestored(0, 2);
  expectAt(2, 2, "member-2");
  harness.away = [3];
  harness.server.release(2);
  expectAt(3, 2, "member-2", "member-3");
  expectAt(16_003, 3, "member-3");
});

test.each([
  ["a copy for an unavailable member of the list", false, 3, 1],
  ["a copy for a reachable member", false, 2, 1],
  ["a copy for an unavailable member of other lists", true, 4, 1],
  ["only references", true, 3, 0],
])("a member that has long kept %s counts as repaired: %s", (_, isRepaired, target, copies) => {
  const harness = Object.assign(new AmongPeers(), { away: [3, 4] });
  const hints = { status: () => [{ target, copies, oldestMs: 9 } as never] };
  const stubs = {
    ...harness.stubs,
    hints,
    log: { unverifiedSince: () => new Map() },
    regions: { status: () => [] },
  };
  expect(isRepairedWithin(harness.depsWith(stubs), 5, [0], [1, 3])).toBe(isRepaired);
});
