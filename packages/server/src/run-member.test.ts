import { expect, onTestFinished, test, vi } from "vitest";
import { whenComplete } from "./run-member.ts";

test("a starting member warns of its first state and of lasting ones, and is ready once", () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  let missing = ["not initialized"];
  const told: string[] = [];
  whenComplete(
    { missing: () => missing },
    () => told.push("ready"),
    (text) => told.push(text),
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
  expect(told).toEqual(["not initialized", "pear is recovering", "ready"]);
});
