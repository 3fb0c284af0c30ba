/** Tests the races and faults that can meet the trimming of one acceptor row. */
import { expect, test } from "vitest";
import { EMPTY_BYTES } from "../../base/bytes.ts";
import { latin1Decode } from "../../base/utf8.ts";
import { DEFAULT_LIMITS } from "../../model/limits.ts";
import { type AcceptorState, decodeAcceptorRow } from "../../algorithms/paxos/acceptor-row.ts";
import { Outcomes } from "../../algorithms/paxos/outcomes.ts";
import { hlcOfMs } from "../../algorithms/version/hlc.ts";
import { updateTtl } from "../../algorithms/version/ttl.ts";
import { flipped } from "../../fixtures/storage/held-storage.fixture.ts";
import { acceptorKey } from "../../storage/keyspace.ts";
import { KEY, OneReplica, RECORD, START_MS, twoRegions } from "../../fixtures/repair/one-replica.fixture.ts";
import { SlotTrees } from "../hashtree/slot-trees.ts";
import { AcceptorTrimmer, type AcceptorTrimmerDeps, OUTCOME_BYTES_KEPT } from "./acceptor-trimmer.ts";

const REST_MS = 2 * DEFAULT_LIMITS.recordAgeMsMax;
const ROW_KEY = acceptorKey(KEY);
const CLOCK = hlcOfMs(START_MS);
const BALLOT = { epoch: 1, clock: CLOCK, member: 1 };
const LATER = { ...BALLOT, member: 2 };
const EXPIRING = updateTtl(RECORD, START_MS, 2 * START_MS, BALLOT);
const ACTOR = { member: 1, start: 7 };
const REQUESTER = 4;

function acceptedState(record = RECORD): AcceptorState {
  const outcomes = Object.assign(new Outcomes(EMPTY_BYTES, 0), { actor: ACTOR, actorClock: 9 });
  const reply = {
    code: "OK",
    text: "",
    existed: true,
    bytes: new Uint8Array(1_000),
    isLeftOut: false,
  } as const;
  outcomes.raiseFloor(REQUESTER, CLOCK);
  outcomes.add(REQUESTER, CLOCK, { ...reply, clock: CLOCK, attempt: BALLOT });
  return { promised: BALLOT, accepted: BALLOT, outcomes: outcomes.encode(), record };
}

function started(
  replica = new OneReplica(RECORD, acceptedState()),
  stubs: Partial<AcceptorTrimmerDeps> = {},
) {
  const hashTrees = { trees: new SlotTrees(replica.topology, 1) };
  const defaults = { repairer: { repair: () => undefined }, hashTrees, onUnfinished: () => undefined };
  const trimmer = new AcceptorTrimmer(replica.depsWith<AcceptorTrimmerDeps>({ ...defaults, ...stubs }));
  trimmer.start();
  const row = () => decodeAcceptorRow(replica.rowOf(ROW_KEY) ?? EMPTY_BYTES);
  return { replica, trimmer, row, outcomes: () => new Outcomes(row()?.outcomes ?? EMPTY_BYTES, 0) };
}

/** Runs `interfere` once, when the trimmer has begun to read `key`. */
function whileReading({ storage }: OneReplica, key: Uint8Array, interfere: () => void): void {
  const get = storage.get.bind(storage);
  storage.get = (asked, ...rest) => {
    get(asked, ...rest);
    if (latin1Decode(asked) !== latin1Decode(key)) return;
    storage.get = get;
    interfere();
  };
}

test("an idle row keeps its ballots and actor, needs no fsync, and is not read again", () => {
  const { replica, row, outcomes } = started();
  replica.run(REST_MS);
  expect(row()).toMatchObject({ promised: BALLOT, accepted: BALLOT, record: EMPTY_BYTES });
  expect(outcomes()).toMatchObject({ actor: ACTOR, actorClock: 9 });
  expect(row()?.outcomes.length).toBeLessThan(OUTCOME_BYTES_KEPT);
  const { rangesRead } = replica.storage;
  replica.run(REST_MS);
  expect(replica.storage).toMatchObject({ rangesRead, syncedCommit: 0 });
});

test("a requested pass waits for running requests, and replaces recent outcomes by a floor", () => {
  const { replica, trimmer, row, outcomes } = started();
  let ended = 0;
  for (let i = 0; i < 2; i++) trimmer.trimNow(() => ended++);
  replica.run(DEFAULT_LIMITS.requestTimeoutMs / 2);
  expect(row()).toEqual(acceptedState());
  replica.run(DEFAULT_LIMITS.requestTimeoutMs);
  expect([ended, row()?.record.length]).toEqual([2, 0]);
  expect([CLOCK, CLOCK + 1].map((id) => outcomes().isOver(REQUESTER, id))).toEqual([true, false]);
});

test.each([
  ["is missing", null],
  ["is corrupt", flipped(EXPIRING)],
  ["lacks the accepted TTL", RECORD],
])("a row keeps its value while the record %s", (_, record) => {
  const reported: Uint8Array[] = [];
  const onUnfinished = (key: Uint8Array): void => void reported.push(key);
  const { replica, row } = started(new OneReplica(record, acceptedState(EXPIRING)), { onUnfinished });
  replica.run(REST_MS);
  expect([row(), reported[0]?.subarray(1)]).toEqual([acceptedState(EXPIRING), ROW_KEY.subarray(1)]);
});

test.each(["a full disk", "a read error"])("trimming waits for the end of %s", (cause) => {
  let obstacle = cause;
  const { replica, row } = started(undefined, {
    storable: () => (obstacle === "a full disk" ? "DISKFULL" : "OK"),
  });
  const heal = cause === "a read error" ? replica.failRanges() : () => (obstacle = "");
  replica.run(REST_MS);
  expect(row()).toEqual(acceptedState());
  heal();
  replica.run(REST_MS);
  expect(row()?.record).toHaveLength(0);
});

test("a concurrent accept is kept", () => {
  const change = { promised: LATER, accepted: LATER, record: EXPIRING };
  const { replica, row } = started();
  const handler = { onState: () => undefined, onDurable: () => undefined };
  whileReading(replica, KEY, () =>
    replica.acceptors.put(ROW_KEY, { ...acceptedState(), ...change }, handler),
  );
  replica.run(REST_MS);
  expect(row()).toMatchObject(change);
});

test("a row does not return after its partition was removed", () => {
  const { replica } = started();
  whileReading(replica, ROW_KEY, () => {
    for (const store of [replica.acceptors, replica.store])
      store.removeSlots({ first: 0, last: 16_383 }, () => undefined);
  });
  replica.run(REST_MS);
  expect(replica.rowOf(ROW_KEY)).toBeNull();
});

test("a clock that jumps ahead does not age a row", () => {
  let reading = CLOCK - 1;
  const { replica, row } = started();
  replica.clock.reading = () => reading;
  replica.run(REST_MS);
  reading = hlcOfMs(START_MS + 3_600_000);
  replica.run(DEFAULT_LIMITS.recordAgeMsMax / 2);
  expect(row()).toEqual(acceptedState());
});

test.each([
  ["is kept for a value with a TTL", EXPIRING, REQUESTER],
  ["is dropped for a value without one", RECORD, null],
])("with several regions, the last writer %s", (_, record, writer) => {
  const { replica, outcomes } = started(new OneReplica(record, acceptedState(record)));
  replica.change(twoRegions());
  replica.run(REST_MS);
  expect(outcomes().requesterOf(CLOCK)).toBe(writer);
});
