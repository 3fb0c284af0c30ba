/** Runs 300 fresh seeds of the general simulation. */
import { test } from "vitest";
import { FIRST_FRESH_SEED, failuresOf } from "./fresh-seeds.fixture.ts";

const BATCH = 15;
const firsts = Array.from({ length: 300 / BATCH }, (_, i) => FIRST_FRESH_SEED + BATCH * i);

test.concurrent.for(firsts)(`${BATCH} seeds from %i cause no violation`, async (first, { expect }) => {
  expect(await failuresOf(`--seeds ${BATCH} --from ${first}`)).toBeNull();
});
