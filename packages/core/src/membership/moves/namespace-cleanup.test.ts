import { expect, test, vi } from "vitest";
import { latin1Decode } from "../../base/utf8.ts";
import { DEFAULT_LIMITS } from "../../model/limits.ts";
import { KEY, NAMESPACE, OneReplica, RECORD } from "../../fixtures/repair/one-replica.fixture.ts";
import { flipped } from "../../fixtures/storage/held-storage.fixture.ts";
import { acceptorKey, hintKey, recordKey } from "../../storage/keyspace.ts";
import { runCleanupPass } from "./cleanup-pass.ts";
import { NamespaceCleanup, type NamespaceCleanupDeps } from "./namespace-cleanup.ts";

const limits = { ...DEFAULT_LIMITS, recordAgeMsMax: 5_000 };
const LONG_MS = 2 * limits.recordAgeMsMax;

class Harness extends OneReplica {
  readonly drop = vi.fn<() => void>();
  readonly proposeStep = vi.fn<() => void>();
  readonly cleanupDeps = this.depsWith<NamespaceCleanupDeps>({
    limits,
    ledger: { whenCounted: (next) => next() },
    hints: { readdress: () => undefined },
    regions: { drop: this.drop },
    changes: { proposeStep: this.proposeStep },
  });
  readonly cleanup = new NamespaceCleanup(this.cleanupDeps);

  /** Says whether this region stores the namespace. */
  place(isHere: boolean): this {
    this.change({ namespaces: [{ ...NAMESPACE, regions: isHere ? [1] : [] }] });
    this.cleanup.onTopology();
    while (this.storage.pump());
    return this;
  }
}

test("a namespace is not cleaned up while the disk is unreadable, and afterward even corrupt records are removed", () => {
  const harness = new Harness(flipped(RECORD)).place(false);
  const repair = harness.failRanges();
  let isDiscarded = false;
  harness.cleanup.discard(new Map([[1, 0]]), () => (isDiscarded = true));
  harness.run(LONG_MS);
  expect([harness.cleanup.uncleared(), isDiscarded]).toEqual([[1], false]);
  repair();
  harness.run(LONG_MS);
  expect([harness.cleanup.uncleared(), isDiscarded, harness.rowOf(KEY)]).toEqual([[], true, null]);
});

test("a namespace that returns during a pass keeps its records", () => {
  const harness = new Harness(RECORD).place(false);
  harness.storage.silent = true;
  harness.run(2_000);
  harness.place(true).storage.silent = false;
  harness.run(2_000);
  expect(harness.rowOf(KEY)).toEqual(RECORD);
});

test.each([
  ["silent", [true, false]],
  ["held", [true]],
] as const)("a final pass is invalidated if the namespace returns while the disk is %s", (state, places) => {
  const harness = new Harness(null).place(false);
  harness.run(2_000);
  harness.storage[state] = true;
  harness.run(LONG_MS);
  for (const isHere of places) harness.place(isHere);
  harness.storage[state] = false;
  harness.run(0);
  expect(harness.cleanup.emptyUntil(1)).toBeLessThan(Infinity);
});

test("a pass removes records, acceptor rows and region hints", () => {
  const [harness, ended] = [new Harness(RECORD), vi.fn<() => void>()];
  const hints = [hintKey("region", 2, KEY), hintKey("record", 2, KEY)];
  for (const key of [recordKey(0, 1, KEY), acceptorKey(KEY), ...hints])
    harness.storage.rows.set(latin1Decode(key), RECORD);
  runCleanupPass(harness.cleanupDeps, (namespace) => namespace === 1, ended);
  harness.run(0);
  expect([...harness.storage.rows.keys()]).toEqual(hints.map((key) => latin1Decode(key)));
  expect([harness.drop.mock.calls, ended.mock.calls]).toEqual([[[hints[0]]], [[5, true]]]);
});

test("a record that arrives late is removed too, and stays removed after a power failure", () => {
  const harness = new Harness(null).place(false);
  harness.run(limits.recordAgeMsMax);
  expect(harness.cleanup.uncleared()).toEqual([1]);
  harness.storage.rows.set(latin1Decode(KEY), RECORD);
  harness.run(LONG_MS);
  harness.storage.lose();
  expect([harness.cleanup.uncleared(), harness.rowOf(KEY)]).toEqual([[], null]);
});

test("a cleanup does not touch other namespaces", () => {
  const harness = new Harness(RECORD);
  harness.change({ namespaces: [NAMESPACE, { ...NAMESPACE, id: 2, regions: [] }] });
  harness.cleanup.onTopology();
  harness.run(2_000);
  harness.cleanup.discard(new Map([[2, 0]]), () => undefined);
  harness.run(LONG_MS);
  expect(harness.rowOf(KEY)).toEqual(RECORD);
});

test("a namespace is not marked as cleaned up if a row could not be read", () => {
  const harness = new Harness(null).place(false);
  harness.run(LONG_MS);
  harness.storage.get = (key, handler, tag) =>
    handler.onRows(tag, { code: "EIO", text: "" }, [key], [harness.rowOf(key)], false);
  const restarted = new NamespaceCleanup(harness.cleanupDeps);
  restarted.onTopology();
  expect(restarted.uncleared()).toEqual([1]);
});

const clears = (region: number) => ({ kind: "deleting", region, other: 0, since: 2, ready: [] }) as const;

test.each([
  ["is reported if its region is awaited", { regions: [], change: clears(1) }, 1, 0],
  ["is not reported if another region is awaited", { regions: [], change: clears(2) }, 0, 0],
  ["is saved once as arrived if it has returned", {}, 0, 1],
])("after a restart, a cleared namespace %s", (_, place, proposals, writes) => {
  const harness = new Harness(null).place(false);
  harness.run(LONG_MS);
  harness.change({ namespaces: [{ ...NAMESPACE, ...place }] });
  const restarted = new NamespaceCleanup(harness.cleanupDeps);
  harness.storage.held = true;
  restarted.onTopology();
  restarted.onTopology();
  harness.run(LONG_MS);
  expect(harness.proposeStep).toHaveBeenCalledTimes(proposals);
  expect(harness.storage.waiting).toBe(writes);
});
