/**
 * The full linearizability check (see `law.test.ts`): all pairs of samples, from several initial states, on several
 * kinds of cluster.
 */
import { describe, expect, test } from "vitest";
import { loadPatchedCore } from "../../packages/sim/src/mutants/patched-core.ts";
import { crash, lag, stutter } from "./disturbances.fixture.ts";
import { SAMPLES, STARTS } from "./samples.fixture.ts";
import { type Trial, expectNone, violationsOf } from "./virtual-law.fixture.ts";

/** Offset added to every seed, to explore other runs: `KVORUM_LAW_SEED=1000 npm test -- --only law.full`. */
const SEED = Number(process.env["KVORUM_LAW_SEED"] ?? 0);

const KINDS: readonly (Omit<Trial, "seed"> & { readonly kind: string })[] = [
  { kind: "equal clocks" },
  { kind: "clocks that are seconds apart", skewMs: 3_000 },
  { kind: "slow disks", skewMs: 50, delayUs: 50, syncUs: 5_000 },
  { kind: "a slow network", skewMs: 50, delayUs: 5_000, syncUs: 100 },
  { kind: "three members", skewMs: 50, members: 3 },
  { kind: "last writer wins", skewMs: 3_000, policy: "lww" },
  { kind: "a member that stutters", skewMs: 50, disturb: stutter },
  { kind: "a member that crashes", skewMs: 50, disturb: crash, asked: [1, 2, 3, 4] },
  { kind: "uneven links", skewMs: 50, disturb: lag },
];

describe.each(KINDS.map((kind, index) => ({ ...kind, seed: SEED + index })))("$kind", (trial) => {
  // Each pair runs on every second kind of cluster, each time from a different initial state.
  test("pairs, at two members at once", () => {
    const violations = violationsOf(trial, (planner) =>
      planner.pairs
        .filter((_, at) => (at + trial.seed) % 2 === 0)
        .map((pair, at) => planner.race(pair, STARTS[(at + (trial.seed >> 1)) % STARTS.length])),
    );
    expectNone(violations);
  });

  test("three or four clients with random commands", () => {
    expectNone(violationsOf(trial, (planner) => Array.from({ length: 150 }, () => planner.crowd())));
  });
});

test("all pairs in a pipeline take effect in their order", () => {
  const violations = violationsOf({ seed: SEED, skewMs: 50 }, (planner) =>
    planner.pairs.map(([first, second]) => planner.pipeline([first, second, first])),
  );
  expectNone(violations);
});

test("one client in a region that does not decide sees its own writes, for all pairs", () => {
  const trial = { seed: SEED, skewMs: 50, members: 8, regions: 2, asked: [5, 6, 7, 8] };
  const violations = violationsOf(trial, (planner) =>
    planner.pairs.map(([first, second]) => planner.pipeline([first, second, first])),
  );
  expectNone(violations);
});

test.each([
  {
    bug: "a conditional write stays beside the SET that overtook it",
    file: "version/record.js",
    find: "function isOvertaken(",
    replace: "function isOvertaken() { return false; }\nfunction unused(",
  },
  {
    bug: "INCR brings back the expiry that it read",
    file: "version/reconcile.js",
    find: ".map((version) => amendedBy(all, version))",
    replace: "",
  },
])("planted: $bug", async (patch) => {
  const trial = { seed: 1, skewMs: 50, disturb: lag, code: await loadPatchedCore([patch]) };
  const texts = ["SET $key $value", "EXPIRE $key $s", "INCR $key", "APPEND $key 1"];
  const samples = SAMPLES.filter(({ words }) => texts.includes(words.join(" ")));
  const violations = violationsOf(trial, (planner) =>
    Array.from({ length: 150 }, () => planner.crowd(samples)),
  );
  expect(violations).not.toEqual([]);
});
