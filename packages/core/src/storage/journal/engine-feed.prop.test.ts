import fc from "fast-check";
import { expect, test } from "vitest";
import { keyHash } from "../../base/byte-map.ts";
import type { Bytes } from "../../base/bytes.ts";
import { DeferredWork } from "../../fixtures/storage/deferred-work.fixture.ts";
import { NOOP_HANDLER } from "../../fixtures/storage/journal-crash.fixture.ts";
import { MemoryEngine } from "../memory/memory-engine.ts";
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
      const feed = new EngineFeed(new MemoryEngine(work.defer), host, 1, 100);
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
