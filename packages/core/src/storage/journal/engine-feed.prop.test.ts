import fc from "fast-check";
import { expect, test, vi } from "vitest";
import { keyHash } from "../../base/byte-map.ts";
import type { Bytes } from "../../base/bytes.ts";
import { DeferredWork } from "../../fixtures/storage/deferred-work.fixture.ts";
import { NOOP_HANDLER } from "../../fixtures/storage/journal-crash.fixture.ts";
import { MemoryEngine } from "../../fixtures/simulator/memory-engine.ts";
import { EngineFeed } from "./engine-feed.ts";
import { CommitGroup } from "./commit-group.ts";

/** Keys in ascending order that share a hash bucket, so that every lookup has to follow a chain. */
const KEYS: Bytes[] = [];
for (let i = 0; KEYS.length < 4; i++) {
  const key = Uint8Array.of(KEYS.length, i >> 16, i >> 8, i);
  if (keyHash(key) % 8_192 === 0) KEYS.push(key);
}

const anyKey = fc.constantFrom(...KEYS);
const anyValue = fc.option(fc.uint8Array({ maxLength: 1 }));
const anyStep = fc.oneof(
  fc.array(fc.tuple(anyKey, anyValue), { minLength: 1, maxLength: 3 }),
  fc.record({ from: anyKey, to: anyKey }),
  fc.constant("apply" as const),
);

test("a key's latest value is served from memory until the engine has applied it", () => {
  fc.assert(
    fc.property(fc.array(anyStep, { size: "medium" }), (steps) => {
      const work = new DeferredWork();
      const changes = new Map<Bytes, { readonly round: CommitGroup; readonly value: Bytes | null }>();
      const onApplied = (commitGroups: readonly CommitGroup[]): void => {
        for (const [key, { round }] of changes) if (commitGroups.includes(round)) changes.delete(key);
      };
      const host = { hasFailed: false, onApplied, onEngineFailed: () => expect.unreachable() };
      const feed = new EngineFeed(new MemoryEngine(work.defer), host, 1, {
        engineBatchBytes: 100,
        engineLagBytesMax: 100,
      });
      for (const [i, step] of steps.entries()) {
        const round = Object.assign(new CommitGroup(), { sequence: i + 1 });
        if (step === "apply") for (let calls = 0; calls < 3; calls++) work.step();
        else if ("from" in step) {
          round.addRange(step.from, step.to, NOOP_HANDLER, 0);
          for (const key of KEYS.slice(step.from[0], step.to[0])) changes.set(key, { round, value: null });
        } else
          for (const [key, value] of step) {
            round.add(key, value, "os", NOOP_HANDLER, 0);
            changes.set(key, { round, value });
          }
        if (round.count > 0) feed.add(round);
        for (const key of KEYS) expect(feed.unappliedValueOf(key)).toBe(changes.get(key)?.value);
      }
    }),
  );
});

/** Feeds each list of writes as a commit group, and returns the batches that the engine has got by then. */
function batchesOf(groups: readonly (readonly (readonly [Bytes, Bytes | null])[])[], isFlushed: boolean) {
  const engine = new MemoryEngine(new DeferredWork().defer);
  const write = vi.spyOn(engine, "write");
  const host = { hasFailed: false, onApplied: () => undefined, onEngineFailed: () => expect.unreachable() };
  const feed = new EngineFeed(engine, host, 1, { engineBatchBytes: 100_000, engineLagBytesMax: 16e6 });
  for (const [i, writes] of groups.entries()) {
    const group = Object.assign(new CommitGroup(), { sequence: i + 1 });
    for (const [key, value] of writes) group.add(key, value, "os", NOOP_HANDLER, 0);
    feed.add(group);
  }
  if (isFlushed) feed.send();
  // The last row of a batch is the applied mark.
  return write.mock.calls.map(([keys, values]) =>
    keys.slice(0, -1).map((key, i) => [key, values[i]] as const),
  );
}

test("a batch leaves each key with its last value, even if keys share a hash bucket", () => {
  const anyGroup = fc.array(fc.tuple(anyKey, anyValue), { minLength: 1, maxLength: 3 });
  fc.assert(
    fc.property(fc.array(anyGroup), (groups) => {
      expect(new Map(batchesOf(groups, true).flat())).toEqual(new Map(groups.flat()));
    }),
  );
});

test("the engine does not get a large value that the next commit group replaces", () => {
  const [accepted, record] = [Uint8Array.of(1), Uint8Array.of(2)];
  const [large, small] = [new Uint8Array(1e6), Uint8Array.of(0)];
  const commit = [
    [record, large],
    [accepted, small],
  ] as const;
  const batches = batchesOf([[[accepted, large]], commit], false);
  expect(batches.map((rows) => rows.map(([, value]) => value?.length))).toEqual([[1, 1e6]]);
});
