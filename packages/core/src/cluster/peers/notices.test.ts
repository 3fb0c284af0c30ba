import { expect, test } from "vitest";
import type { EventFields, EventLevel } from "../../ports/events.ts";
import { Notices } from "./notices.ts";

function make(): { told: string[]; note: (nowMs: number, about: number, text: string) => void } {
  const told: string[] = [];
  const notices = new Notices({
    event: (_level: EventLevel, _name: string, text: string, fields: EventFields) =>
      void told.push(`${text} ${JSON.stringify(fields)}`),
    fatal: () => undefined,
  });
  return { told, note: (nowMs, about, text) => notices.note(nowMs, "warn", "matter", about, text, {}) };
}

test("a problem is logged once, then periodically with the number of suppressed events", () => {
  const { told, note } = make();
  for (let nowMs = 0; nowMs <= 60_000; nowMs += 100) note(nowMs, 1, "x");
  expect(told).toEqual(["x {}", 'x {"suppressed":599}']);
});

test("a changed message is logged at most once per second", () => {
  const { told, note } = make();
  for (let nowMs = 0; nowMs <= 2000; nowMs += 10) note(nowMs, 0, `${nowMs}`);
  expect(told).toEqual(["0 {}", '1000 {"suppressed":99}', '2000 {"suppressed":99}']);
});

test("each peer is rate-limited separately", () => {
  const { told, note } = make();
  note(0, 1, "x");
  note(0, 2, "x");
  expect(told).toHaveLength(2);
});
