import { expect, onTestFinished, test, vi } from "vitest";
import { whenComplete } from "./run-member.ts";

test("a starting member warns about its initial state and persistent problems, and reports readiness once", () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  let missing = ["not initialized"];
  const reported: string[] = [];
  whenComplete(
    { missing: () => missing },
    () => reported.push("ready"),
    (text) => reported.push(text),
  );
  const stay = (ms: number, ...reasons: string[]): void => {
    missing = reasons;
    vi.advanceTimersByTime(ms);
  };
  stay(10_000, "not initialized");
  stay(1_000, "pear is down", "quince is down");
  stay(10_000, "pear is recovering");
  stay(1_000, "pear is down");
  stay(10_000);
  expect(reported).toEqual(["not initialized", "pear is recovering", "ready"]);
});
