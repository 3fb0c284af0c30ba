import { expect, test } from "vitest";
import { LoadWatch } from "./load-watch.ts";

test.each([
  [0, true],
  [4, true],
  [6, false],
  [100, false],
])("an event loop that had nothing to do for %d of 100 ms is busy: %s", (idleMs, isBusy) => {
  let idle = 1_000;
  const watch = new LoadWatch(() => idle);
  // The first call only sets the baseline, so that startup work does not count as load.
  expect(watch.look(5_000)).toBeNull();
  for (let i = 0; i < 250; i++) watch.onEnd();
  idle += idleMs;
  expect(watch.look(5_099)).toBeNull();
  expect(watch.look(5_100)).toEqual({ isBusy, perMs: 2.5 });
  expect(watch.look(5_150)).toBeNull();
  idle += 100;
  expect(watch.look(5_200)).toEqual({ isBusy: false, perMs: 0 });
});
