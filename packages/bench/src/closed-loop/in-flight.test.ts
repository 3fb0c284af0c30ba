import { setImmediate } from "node:timers/promises";
import { expect, it } from "vitest";
import { keepInFlight } from "./in-flight.ts";

it("begins a request for each that is answered", async () => {
  const underWay: number[] = [];
  let open = 0;
  await keepInFlight(3, 6, async (index) => {
    underWay[index] = ++open;
    await setImmediate();
    open--;
  });
  expect(underWay).toEqual([1, 2, 3, 3, 3, 3]);
});

it("begins no more after a failure", async () => {
  let begun = 0;
  const run = keepInFlight(3, 100, async (index) => {
    begun++;
    if (index === 0) throw new Error("refused");
    await setImmediate();
  });
  await expect(run).rejects.toThrow("refused");
  await setImmediate();
  expect(begun).toBe(3);
});
