import { expect, test } from "vitest";
import { latin1Decode, latin1Encode } from "../../base/utf8.ts";
import { DEFAULT_LIMITS, type Limits } from "../../model/limits.ts";
import { KEY, NAMESPACE, OneReplica, RECORD, lists } from "../../fixtures/repair/one-replica.fixture.ts";
import { LocalMerge } from "../../replication/replica/local-merge.ts";
import { recordOf } from "../../scenarios/forged-messages.fixture.ts";
import { flipped } from "../../fixtures/storage/held-storage.fixture.ts";
import { hintKey, recordKey } from "../../storage/keyspace.ts";
import { HLC_EPOCH_MS } from "../../algorithms/version/hlc.ts";
import { referenceRow, sinceOfRow } from "./hint-row.ts";
import { Hints, type HintsDeps } from "./hints.ts";

const COPY = hintKey("record", 2, KEY);
const OTHER = recordKey(0, 9, latin1Encode("other"));

/** Starts a fallback with a copy on disk for member 2, which rejects every delivery. */
function fallback(limits: Partial<Limits> = {}, copy = RECORD, stubs: Partial<HintsDeps> = {}) {
  const harness = new OneReplica(null);
  const events: string[] = [];
  harness.change({ preferenceLists: lists(2) });
  harness.storage.rows.set(latin1Decode(COPY), copy);
  const target = { isUp: true, code: "CLOCK" };
  const hints = new Hints(
    harness.depsWith({
      limits: { ...DEFAULT_LIMITS, ...limits },
      events: { event: (_level, name) => void events.push(name) },
      peers: { reachable: () => target.isUp },
      calls: {
        call: (_to, _call, _page, ended) => ended({ code: target.code, reply: [target.code] } as never),
      },
      mayKeep: () => true,
      ...stubs,
    }),
  );
  hints.start();
  const keep = (key = COPY): void =>
    new LocalMerge(harness.depsWith({ store: hints.copies }), key, RECORD, "os", Infinity, () => 0).start();
  return { harness, hints, events, target, keep };
}

test("until its hinted copies are loaded, a fallback accepts no new ones and does not count as empty", () => {
  const { hints } = fallback();
  expect([hints.admits(2, KEY, 1), hints.isEmpty]).toEqual(["LOADING", false]);
});

test.each([{ hintBytesPerTargetMax: 1_000 }, { maxHintBytes: 1_000 }, { hintsTotalMax: 1 }])(
  "a fallback refuses copies beyond %o, and raises each alarm once a minute",
  (limit) => {
    const { harness, hints, events } = fallback({ ...limit, hintAgeMsMax: 1 });
    for (let i = 0; i < 8; i++) {
      harness.run(10_000);
      expect([hints.admits(2, KEY, 1), hints.admits(2, OTHER, 1_000)]).toEqual(["OK", "OVERLOADED"]);
    }
    expect(events.toSorted()).toEqual(["hints-full", "hints-full", "hints-old", "hints-old"]);
  },
);

test("a refused copy is kept however small the window is, until its namespace leaves the region", () => {
  const { harness, hints } = fallback({ hintWindowMax: 1 });
  harness.run(5_000);
  expect(hints.keepsCopy(KEY)).toBe(true);
  harness.change({ namespaces: [{ ...NAMESPACE, regions: [] }] });
  hints.readdress();
  harness.run(0);
  expect(harness.rowOf(COPY)).toBeNull();
});

test("a refused copy is sent again about once a minute", () => {
  let sent = 0;
  const call: HintsDeps["calls"]["call"] = (_to, _call, _page, ended) => {
    sent++;
    ended({ code: "OK", reply: ["CLOCK"] } as never);
  };
  const { harness } = fallback({}, RECORD, { calls: { call } as HintsDeps["calls"] });
  for (let minute = 0; minute < 10; minute++) harness.run(60_000);
  expect(sent).toBeGreaterThan(7);
  expect(sent).toBeLessThan(13);
});

test("a corrupt copy is not passed to a new replica, and does not stop the removal of copies", () => {
  const { harness, hints } = fallback({}, flipped(RECORD));
  harness.run(0);
  harness.change({ preferenceLists: lists(1) });
  hints.readdress();
  harness.run(0);
  let hasEnded = false;
  const keepsNone = (): boolean => false;
  hints.removeCopies(keepsNone, () => (hasEnded = true));
  harness.run(0);
  expect([harness.rowOf(KEY), hasEnded]).toEqual([null, true]);
});

test("a fallback takes no copy of a key that it may not keep", () => {
  const { harness, hints } = fallback({}, RECORD, { mayKeep: () => false });
  harness.run(0);
  expect([hints.admits(2, KEY, 1), hints.isEmpty]).toEqual(["LOADING", false]);
});

test("references do not count toward the limit on copies, and a key that is written twice has one reference", () => {
  const { harness, hints, keep } = fallback({ hintsTotalMax: 2, maxHintBytes: 500 });
  harness.run(0);
  keep();
  for (let i = 0; i < 100; i++) hints.refer(2, recordKey(i % 50, 1, KEY));
  harness.run(1_000);
  expect(hints.admits(2, OTHER, 1)).toBe("OK");
  expect(hints.status()).toMatchObject([{ written: 50, lastCode: "CLOCK" }]);
});

test("a copy that is written during startup waits until loading ends, and supersedes the loaded row", () => {
  const { harness, hints, keep } = fallback();
  harness.storage.range = () => undefined;
  keep();
  harness.run(1_000);
  hints.onRow(COPY, recordOf([1, 2], 5));
  hints.onRowsRead(true);
  expect(hints.status()).toMatchObject([{ bytes: COPY.length + RECORD.length, lastCode: "" }]);
});

test("an ordinary outage logs one warning and the delivery", () => {
  const { harness, hints, events, target } = fallback({ hintAgeMsMax: Infinity });
  for (let i = 0; i < 2; i++) hints.reportFallbackWrite();
  harness.run(20_000);
  target.code = "OK";
  hints.onPeerUp(2);
  harness.run(30_000);
  expect([events, hints.mayHaveKeptSince(KEY, 1)]).toEqual([["fallback-write", "hints-delivered"], true]);
});

test.each([
  ["an unavailable replica", [NAMESPACE]],
  ["an unknown namespace", []],
])("hints for %s are kept and not sent", (_, namespaces) => {
  const { harness, hints, target } = fallback();
  target.isUp = false;
  hints.refer(2, KEY);
  harness.change({ namespaces, lastNamespaceId: namespaces.length });
  hints.readdress();
  harness.run(0);
  harness.run(20_000);
  expect(hints.status()).toMatchObject([{ references: 1, copies: 1, lastCode: "" }]);
});

test("a recovering member passes no hints to a new replica", () => {
  const { harness, hints } = fallback({}, RECORD, { isRecovering: () => true });
  harness.storage.lose();
  harness.storage.rows.set(latin1Decode(hintKey("reference", 2, KEY)), referenceRow(1));
  harness.change({ preferenceLists: lists(3) });
  hints.start();
  harness.run(20_000);
  expect(hints.status()).toMatchObject([{ target: 2, references: 1, copies: 1 }]);
});

test("a copy that is corrupt at the start is not passed to a new replica", () => {
  const { harness } = fallback({}, flipped(RECORD));
  harness.change({ preferenceLists: lists(1) });
  harness.run(0);
  expect(harness.rowOf(KEY)).toBeNull();
});

test("a copy is kept until it is stored for all new replicas, and a failed attempt is retried", () => {
  let refusals = 1;
  const { harness, hints } = fallback({}, RECORD, { copyable: () => (refusals-- > 0 ? "DISKFULL" : "OK") });
  harness.run(1_000);
  harness.change({ preferenceLists: lists(1, 3) });
  hints.readdress();
  harness.run(0);
  expect([harness.rowOf(COPY), harness.rowOf(KEY)]).toEqual([RECORD, null]);
  harness.run(10_000);
  expect([harness.rowOf(COPY), harness.rowOf(KEY)]).toEqual([null, RECORD]);
});

test.each([
  { replica: "the fallback itself", id: 1, key: KEY },
  { replica: "another member", id: 3, key: hintKey("record", 3, KEY) },
])("a copy that was stored for a new replica survives a power failure: $replica", ({ id, key }) => {
  const { harness, hints } = fallback();
  harness.run(1_000);
  harness.change({ preferenceLists: lists(id) });
  hints.readdress();
  harness.run(0);
  expect(harness.rowOf(COPY)).toBeNull();
  harness.storage.lose();
  expect(harness.rowOf(key)).toEqual(RECORD);
});

test("a stored copy's age comes from its versions or else its context, and a malformed row has no age", () => {
  const copies = [RECORD, recordOf([], 10, "", [1]), flipped(RECORD)];
  expect(copies.map((row) => sinceOfRow("record", row))).toEqual([HLC_EPOCH_MS, HLC_EPOCH_MS, 0]);
  expect(sinceOfRow("reference", RECORD)).toBe(0);
});
