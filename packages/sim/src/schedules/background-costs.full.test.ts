/**
 * Tests the scrub (`core/src/repair/hashtree/scrub.ts`) and the rate of epochs
 * (`core/src/membership/moves/epoch-rate.ts`), each with two sizes of cluster.
 */
import { IS_NIGHTLY } from "@kvorum/testkit";
import type { CoreCode } from "../environment/core-code.ts";
import { patch } from "../mutants/mutant.ts";
import { growthCosts, scrubCosts } from "./background-costs.fixture.ts";
import { testPlanted } from "./planted.fixture.ts";

function scrubbing(code: CoreCode): string[] {
  return (IS_NIGHTLY ? [12, 48] : [6, 12]).flatMap((members) => {
    const { peak, together, covered } = scrubCosts(code, members, (8 * members) / 3);
    return [
      peak <= 1.5 ? [] : `one of ${members} members read at ${peak} times its average rate`,
      together <= 0.05
        ? []
        : `${together} of the rows of ${members} members were read at all replicas together`,
      covered >= 0.98 ? [] : `one of ${members} members read only ${covered} of its rows`,
    ].flat();
  });
}

function growing(code: CoreCode): string[] {
  return [10, 20].flatMap((members) => {
    const { paused, seconds, jointSeconds } = growthCosts(code, members, (1_024 * members) / 10, 400);
    return [
      paused < 0.001 ? [] : `${members} members were paused for ${paused} of the time`,
      seconds < 800 ? [] : `${members} members took ${seconds} s to grow`,
      jointSeconds < 30
        ? []
        : `the partitions of ${members} members were in the joint stage for ${jointSeconds} s`,
    ].flat();
  });
}

const EARLY_REPORTS = patch("membership/moves/moves.ts", "return this.#due < before;", "return false;");

testPlanted([
  {
    bug: "the scrub is paced by its position among all slots",
    problem: /times its average rate/,
    patches: [
      patch("repair/hashtree/scrub.ts", "this.#pacer.charge(bytes);", ""),
      patch(
        "repair/hashtree/scrub.ts",
        "this.#tries = 0;",
        `this.#tries = 0;
        const slots = (slotOfRecordKey(builder.from) - slotOfRecordKey(this.#from) + SLOTS) % SLOTS;
        this.#pacer.charge((this.#storedBytes() * slots) / SLOTS);`,
      ),
    ],
    run: scrubbing,
  },
  {
    bug: "all members begin their scrub at the same slot",
    problem: /at all replicas together/,
    patches: [patch("repair/hashtree/scrub.ts", "phaseOf(deps.self)", "0")],
    run: scrubbing,
  },
  {
    bug: "every report gets an epoch at once, even in the middle of a batch",
    problem: /were paused for/,
    patches: [
      patch("membership/moves/epoch-rate.ts", "INTERVAL_MS_PER_ENTRY = 5", "INTERVAL_MS_PER_ENTRY = 0"),
      EARLY_REPORTS,
    ],
    run: growing,
    isNightly: true,
  },
  {
    bug: "copied partitions enter the joint stage while the rest of their batch is being copied",
    problem: /in the joint stage/,
    patches: [EARLY_REPORTS],
    run: growing,
    isNightly: true,
  },
]);
