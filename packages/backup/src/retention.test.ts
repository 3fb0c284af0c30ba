import { expect, test } from "vitest";
import { chunk, snapshot } from "./fixtures/objects.fixture.ts";
import { started } from "./fixtures/process.fixture.ts";
import { DEFAULT_RETENTION, withRetentionClock } from "./retention.ts";

const DAY_MS = 86_400_000;

/** The process itself was started with 90,000 ms as version 1. */
test.each([
  ["a later, longer one", 2, DAY_MS, DAY_MS],
  ["a later, shorter one", 2, 20_000, 20_000],
  ["a concurrent, longer one", 1, DAY_MS, DAY_MS],
  ["a concurrent, shorter one", 1, 20_000, 90_000],
  ["the default", 0, 14 * DAY_MS, 90_000],
])("the retention period of a process that finds %s in any stream", (_, version, keepMs, expected) => {
  const retention = { ...DEFAULT_RETENTION, version, keepMs };
  for (const region of ["a", "b"]) {
    const { stream } = started({
      objects: [snapshot(10, { region }), chunk(1, 20, { region, retention })],
    }).pass(3_000);
    expect(stream()?.chains[0]?.header.retention.keepMs).toBe(expected);
  }
});

test.each([
  ["a year ahead", 1, 365, 2],
  ["a year ahead", 14, 365, 28],
  ["a year ahead", 15, 365, 380],
  ["a day ahead", 2, 1, 3],
  ["a year behind", 1, -365, -2],
])(
  "the retention clock follows a clock that is %s only gradually (after %i days)",
  (_, days, jump, moved) => {
    const startMs = 1_000 * DAY_MS;
    let state = withRetentionClock(DEFAULT_RETENTION, startMs, 0);
    for (let day = 1; day <= days; day++)
      state = withRetentionClock(state, startMs + (jump + day) * DAY_MS, DAY_MS);
    expect((state.clockMs - startMs) / DAY_MS).toBe(moved);
  },
);
