/** Runs 24 fresh seeds of each stress scenario. */
import { test } from "vitest";
import { STRESS_SCENARIOS } from "../commands/scenarios.ts";
import { FIRST_FRESH_SEED, failuresOf } from "./fresh-seeds.fixture.ts";

const batches = [0, 12].flatMap((offset) =>
  Object.keys(STRESS_SCENARIOS).map(
    (name) => `--scenario ${name} --seeds 12 --from ${FIRST_FRESH_SEED + offset}`,
  ),
);

test.concurrent.for(batches)("%s causes no violation", async (options, { expect }) => {
  expect(await failuresOf(options)).toBeNull();
});
