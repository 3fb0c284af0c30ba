import { expect, test } from "vitest";
import {
  type AcceptorState,
  NEW_ACCEPTOR,
  decodeAcceptorRow,
  encodeAcceptorRow,
} from "../../algorithms/paxos/acceptor-row.ts";
import { EMPTY_BYTES } from "../../base/bytes.ts";
import {
  KEY,
  NAMESPACE,
  OneReplica,
  RECORD,
  callerWith,
  twoRegions,
} from "../../fixtures/repair/one-replica.fixture.ts";
import { DEFAULT_LIMITS } from "../../model/limits.ts";
import type { RecordHandler } from "../../storage/records/key-entry.ts";
import { acceptorKey, successorOf } from "../../storage/keyspace.ts";
import { MergeQueue } from "../pages/merge-queue.ts";
import {
  type AcceptorFetchDeps,
  type AcceptorPage,
  type FetchAcceptorsDeps,
  copyAcceptors,
  fetchAcceptors,
} from "./acceptor-fetch.ts";
import type { ActorFloorReport } from "./actor-floor.ts";

const ROW_KEY = acceptorKey(KEY);
const ballot = (clock: number) => ({ epoch: 1, clock, member: 2 });
const acceptedAt = (clock: number): AcceptorState => ({
  ...NEW_ACCEPTOR,
  promised: ballot(clock),
  accepted: ballot(clock),
  record: RECORD,
});
const rowsOf = (state: AcceptorState) => [{ key: ROW_KEY, value: encodeAcceptorRow(state) }];
const NO_ROWS: AcceptorPage = { rows: [], next: EMPTY_BYTES, slots: [], actorFloor: 0, isRecovering: false };
const HASH_TREES = { trees: { seed: 1, ranks: { shared: () => [] }, isComparable: () => false } as never };

function wantedOf({ topology }: OneReplica) {
  const { preferenceLists: lists } = topology;
  return { partitionCount: lists.length, partitions: [...lists.keys()], decisions: "all" } as const;
}

/** Starts a copy from a peer that sends `replies`, and empty pages afterwards. Each reply is made when its request arrives. */
function copy(replica: OneReplica, ...replies: (() => Partial<AcceptorPage>)[]) {
  const result = { code: "", adopted: [] as ActorFloorReport[] };
  const deps = replica.depsWith<AcceptorFetchDeps>({
    calls: {
      call(_peer: number, _call: unknown, _request: unknown, ended: unknown) {
        const deadline = replica.clock.reading();
        const reply = { ...NO_ROWS, ...replies.shift()?.() };
        (ended as (result: object) => void)({ code: "OK", reply, bytes: 0, deadline });
      },
    },
    hashTrees: HASH_TREES,
    merges: new MergeQueue(replica.timers, {}),
    actorFloor: {
      adopt(report, saved) {
        result.adopted.push(report);
        saved();
      },
    },
  });
  copyAcceptors(deps, 2, wantedOf(replica), (code) => (result.code = code));
  replica.run(10);
  return result;
}

function storedState(replica: OneReplica): AcceptorState | null {
  return decodeAcceptorRow(replica.rowOf(ROW_KEY) ?? EMPTY_BYTES);
}

test("a peer counts as recovering if it was in any reply, even one whose page had to be fetched again", () => {
  const { adopted } = copy(new OneReplica(null), () => ({
    next: ROW_KEY,
    actorFloor: 7,
    isRecovering: true,
  }));
  expect(adopted).toEqual([{ actorFloor: 7, isRecovering: true }]);
});

test("a row that the receiver lacks is stored without a read of its key", () => {
  const replica = new OneReplica(null);
  replica.storage.get = () => expect.unreachable();
  expect(copy(replica, () => ({ rows: rowsOf(acceptedAt(5)) })).code).toBe("OK");
  expect(storedState(replica)).toEqual(acceptedAt(5));
});

test.each([false, true])("a copied row keeps a higher promise, if reading the range fails: %s", (fails) => {
  const replica = new OneReplica(null, { promised: ballot(9) });
  if (fails) replica.failRanges();
  expect(copy(replica, () => ({ rows: rowsOf(acceptedAt(5)) })).code).toBe("OK");
  expect(storedState(replica)).toEqual({ ...acceptedAt(5), promised: ballot(9) });
});

test("a copy that has skipped a row ends only when the receiver's own row is on disk", () => {
  const replica = new OneReplica(null);
  replica.storage.held = true;
  replica.acceptors.put(ROW_KEY, acceptedAt(5), { onState: () => undefined, onDurable: () => undefined });
  const result = copy(replica, () => ({ rows: rowsOf(acceptedAt(5)) }));
  expect(result.code).toBe("");
  replica.storage.held = false;
  replica.run(10);
  expect(result.code).toBe("OK");
});

test("a row is refused if its key may have been purged since it was read", () => {
  const replica = new OneReplica(null);
  const { code } = copy(replica, () => {
    replica.wall.pass(DEFAULT_LIMITS.recordAgeMsMax);
    return { rows: rowsOf(acceptedAt(5)) };
  });
  expect([code, replica.rowOf(ROW_KEY)]).toEqual(["TIMEOUT", null]);
});

/** Asks for a page without values, and returns the length of the value in its row. `meanwhile` runs after the rows were read. */
function sentValueBytes(replica: OneReplica, meanwhile = (): void => undefined): number | undefined {
  replica.change({ ...twoRegions(), namespaces: [NAMESPACE] });
  const deps = replica.depsWith<FetchAcceptorsDeps>({
    hashTrees: HASH_TREES,
    handedOver: new Set(),
    isOutdated: () => false,
    actorFloor: { report: () => ({ actorFloor: 0, isRecovering: false }) },
  });
  const pages: AcceptorPage[] = [];
  const caller = { ...callerWith([]), deadline: Infinity, reply: (page: AcceptorPage) => pages.push(page) };
  const range = { from: ROW_KEY, to: successorOf(ROW_KEY) };
  const request = { ...wantedOf(replica), ...range, purpose: "goal", known: [], withValues: false } as const;
  const read = replica.storage.range.bind(replica.storage);
  replica.storage.range = (from, ...rest) => {
    if (from !== ROW_KEY) meanwhile();
    read(from, ...rest);
  };
  fetchAcceptors.serve(deps, request, caller);
  replica.run(10);
  return decodeAcceptorRow(pages[0]?.rows[0]?.value ?? EMPTY_BYTES)?.record.length;
}

test("the sender drops a value that an uncached record includes, without a read of its key", () => {
  const replica = new OneReplica(RECORD, acceptedAt(5));
  replica.storage.get = () => expect.unreachable();
  expect(sentValueBytes(replica)).toBe(0);
});

test("the sender keeps a value whose record is corrupt", () => {
  const corrupt = RECORD.map((byte, at) => (at === RECORD.length - 1 ? byte ^ 1 : byte));
  expect(sentValueBytes(new OneReplica(corrupt, acceptedAt(5)))).toBe(RECORD.length);
});

test("the sender keeps a value whose record is still being appended", () => {
  const replica = new OneReplica(null, acceptedAt(5));
  const { store, storage } = replica;
  const append = (): void => {
    const handler: RecordHandler = {
      onEntry: (_tag, entry) => store.put(entry, RECORD, "fsync", handler, 0),
      onCommitted: () => undefined,
    };
    storage.held = true;
    store.withStored(KEY, null, store.watch({ from: KEY, to: successorOf(KEY) }), handler, 0);
    storage.showAppends();
  };
  expect(sentValueBytes(replica, append)).toBe(RECORD.length);
});
