import { expect, test } from "vitest";
import { DEFAULT_LIMITS } from "../config/limits.ts";
import { KEY, NAMESPACE, OneReplica, RECORD } from "../forgetting/one-replica.fixture.ts";
import { flipped } from "../storage/held-storage.fixture.ts";
import { Clearing } from "./clearing.ts";

const LONG_MS = 2 * DEFAULT_LIMITS.recordAgeMsMax;

class World extends OneReplica {
  readonly clearing = new Clearing(
    this.partsWith({ ledger: { whenCounted: (next) => next() }, hints: { readdress: () => undefined } }),
  );

  /** Says whether this region stores the namespace. */
  place(isHere: boolean): this {
    this.change({ namespaces: [{ ...NAMESPACE, regions: isHere ? [1] : [] }] });
    this.clearing.onTopology();
    while (this.storage.pump());
    return this;
  }
}

test("a namespace is not cleared or discarded while the disk cannot be read, and then even a corrupt record goes", () => {
  const world = new World(flipped(RECORD)).place(false);
  const repair = world.failRanges();
  let isDiscarded = false;
  world.clearing.discard(new Map([[1, 0]]), () => (isDiscarded = true));
  world.run(LONG_MS);
  expect([world.clearing.uncleared(), isDiscarded]).toEqual([[1], false]);
  repair();
  world.run(LONG_MS);
  expect([world.clearing.uncleared(), isDiscarded, world.rowOf(KEY)]).toEqual([[], true, null]);
});

test("a namespace that returns during a pass keeps its records", () => {
  const world = new World(RECORD).place(false);
  world.storage.silent = true;
  world.run(2_000);
  world.place(true).storage.silent = false;
  world.run(2_000);
  expect(world.rowOf(KEY)).toEqual(RECORD);
});

test.each([
  ["silent", [true, false]],
  ["held", [true]],
] as const)("a last pass proves nothing if the namespace returns while the disk is %s", (state, places) => {
  const world = new World(null).place(false);
  world.run(2_000);
  world.storage[state] = true;
  world.run(LONG_MS);
  for (const isHere of places) world.place(isHere);
  world.storage[state] = false;
  world.run(0);
  expect(world.clearing.emptyUntil(1)).toBeLessThan(Infinity);
});
