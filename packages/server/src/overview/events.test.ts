import { expect, test } from "vitest";
import { mergeEvents } from "./overview-of.ts";

const event = (atMs: number, text: string) => ({ atMs, level: "warn", name: "peer-down", text });

test("an event that many members report is listed once, with only a few of their names", () => {
  const logs = ["a", "b", "c", "d"].map((member, at) => ({ member, events: [event(at, "down")] }));
  expect(mergeEvents(logs)).toEqual([{ ...event(3, "down"), reporters: ["a", "b", "c"], reporterCount: 4 }]);
});

test("an event that recurs is listed each time, newest first", () => {
  const merged = mergeEvents([
    { member: "a", events: [event(1, "down"), event(1, "up"), event(2, "down")] },
    { member: "b", events: [event(9_000, "down")] },
  ]);
  expect(merged.map(({ text, reporters }) => `${reporters.join()} ${text}`)).toEqual([
    "b down",
    "a down",
    "a up",
    "a down",
  ]);
});

test("only the newest 50 events in the cluster are listed", () => {
  const merged = mergeEvents(
    Array.from({ length: 1_000 }, (_, at) => ({ member: `m${at}`, events: [event(at, String(at))] })),
  );
  expect([merged.length, merged[0]?.atMs]).toEqual([50, 999]);
});
