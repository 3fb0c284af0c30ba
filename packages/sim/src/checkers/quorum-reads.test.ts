import { describe, expect, test } from "vitest";
import { HistoryBuilder, TOMBSTONE } from "./history-builder.fixture.ts";
import { checkReads } from "./quorum-reads.ts";

function found(history: HistoryBuilder): string[] {
  return checkReads(history).map(({ checker, operations }) => `${checker} ${operations.join(" ")}`);
}

describe("allowed", () => {
  test("reads that return the last write, a sibling, a write in flight, or a successor of these", () => {
    const history = new HistoryBuilder();
    const first = history.put(0, 10);
    history.read(10, 20, [first]);
    const running = history.put(25, 100);
    history.read(30, 40, [first]);
    history.read(50, 60, [running]);
    history.read(50, 60, [first, running]);
    history.remove(200, 210);
    history.read(220, 230, [TOMBSTONE]);
    expect(found(history)).toEqual([]);
  });

  test("a missed write when R + W does not exceed N", () => {
    const history = new HistoryBuilder();
    history.put(0, 10, { replicas: 1 });
    history.read(20, 30, []);
    history.put(40, 50, { replicas: 2 });
    history.read(60, 70, [], { replicas: 1 });
    expect(found(history)).toEqual([]);
  });

  test("a missed write at the fourth replica of a moving partition, only if R + W does not exceed N", () => {
    const missed = (w: number): number => {
      const history = new HistoryBuilder();
      history.put(0, 10, { replicas: w, holders: [1, 2, 3] });
      history.read(20, 30, [], { replicas: 1, answered: [5] });
      return found(history).length;
    };
    expect([missed(2), missed(3)]).toEqual([0, 1]);
  });

  test("siblings of two overwrites whose quorums share no replica", () => {
    const history = new HistoryBuilder();
    const first = history.put(0, 10, { replicas: 1, holders: [1] });
    const second = history.put(20, 30, { replicas: 2, holders: [2, 3] });
    history.read(40, 50, [first, second]);
    expect(found(history)).toEqual([]);
  });

  test("a sibling that the token did not cover, or that was still being written when the token was issued", () => {
    const history = new HistoryBuilder();
    const first = history.put(0, 10);
    const read = history.read(20, 30, [first]);
    const second = history.put(40, 50);
    const third = history.put(60, 70, { contextOf: read });
    history.read(80, 90, [second, third]);

    const running = history.put(100, 140);
    const early = history.read(110, 120, [running]);
    const replacing = history.put(150, 160, { contextOf: early });
    history.read(170, 180, [running, replacing]);
    expect(found(history)).toEqual([]);
  });

  test("the tombstone of a value that had expired long ago by the clock of another member", () => {
    const history = new HistoryBuilder();
    history.purgesAfterUs = 15_000;
    history.put(0, 10, { expiryMs: 1_000 });
    history.read(20, 30, [TOMBSTONE], { clocksMs: [900, 1_016, 900] });
    expect(found(history)).toEqual([]);
    history.read(40, 50, [TOMBSTONE], { clocksMs: [900, 1_015, 900] });
    expect(found(history)).toEqual(["quorum 1 3"]);
  });

  test("an os write that was lost in a power cut", () => {
    const history = new HistoryBuilder();
    history.put(0, 10, { durability: "os", holders: [1, 2] });
    history.powerCuts.push({ member: 2, atUs: 15 });
    history.read(20, 30, []);
    history.put(40, 50, { durability: "os", holders: [1, 2] });
    history.powerCuts.push({ member: 2, atUs: 60 });
    history.put(70, 80, { holders: [2, 3] });
    history.read(90, 100, [3, 4]);
    expect(found(history)).toEqual([]);
  });
});

describe("violations", () => {
  test("an empty result after an acknowledged write", () => {
    const history = new HistoryBuilder();
    history.put(0, 10);
    history.read(20, 30, []);
    expect(found(history)).toEqual(["quorum 1 2"]);
  });

  test("an older write after a newer one", () => {
    const history = new HistoryBuilder();
    const first = history.put(0, 10);
    history.put(20, 30);
    history.read(40, 50, [first]);
    expect(found(history)).toEqual(["quorum 2 3", "resurrection 1 2 3"]);
  });

  test("a value that was never written, or comes from a failed write, another key or a future write", () => {
    const history = new HistoryBuilder();
    const failed = history.failedPut(0, 10);
    history.read(20, 30, [77]);
    history.read(20, 30, [failed]);
    const other = history.put(40, 50, { key: "other" });
    history.read(60, 70, [other]);
    const future = 7;
    history.read(60, 70, [future]);
    expect(history.put(80, 90)).toBe(future);
    expect(found(history)).toEqual(["invented 77 2", "invented 1 3", "invented 4 5", "invented 7 6"]);
  });

  test("a missed os write that enough replicas must still hold", () => {
    const history = new HistoryBuilder();
    history.put(0, 10, { durability: "os", replicas: 3 });
    history.powerCuts.push({ member: 2, atUs: 15 });
    history.read(20, 30, []);
    expect(found(history)).toEqual(["quorum 1 2"]);
  });

  test("siblings without any concurrency", () => {
    const history = new HistoryBuilder();
    const first = history.put(0, 10);
    const second = history.put(20, 30);
    history.read(40, 50, [first, second]);
    expect(found(history)).toEqual(["resurrection 1 2 3"]);
  });

  test("a deleted value that comes back", () => {
    const history = new HistoryBuilder();
    const write = history.put(0, 10);
    history.remove(20, 30);
    history.read(40, 50, [write, TOMBSTONE]);
    history.read(60, 70, [write]);
    expect(found(history)).toEqual(["resurrection 1 2 3", "quorum 2 4", "resurrection 1 2 4"]);
  });

  test("a value returned together with the write whose token replaced it", () => {
    const history = new HistoryBuilder();
    const first = history.put(0, 10, { replicas: 1 });
    const second = history.put(20, 30, { contextOf: first });
    history.read(40, 50, [first, second]);
    const read = history.read(60, 70, [second]);
    const third = history.put(80, 90, { contextOf: read });
    history.read(100, 110, [second, third]);
    expect(found(history)).toEqual(["resurrection 1 2 3", "resurrection 2 5 6"]);
  });
});

test("with global keys, a plain write neither displaces nor hides a conditional one", () => {
  const history = new HistoryBuilder();
  const plain = history.put(0, 10, { replicas: 1, dot: { member: 1, start: 1, clock: 1 } });
  const lock = history.put(20, 30, { isConditional: true });
  history.read(40, 50, [plain]);
  const hiding = history.operations[history.read(40, 50, [lock, plain]) - 1];
  if (hiding !== undefined) hiding.newest = plain;
  expect(found(history)).toEqual([]);
  history.hasGlobalKeys = true;
  expect(found(history)).toEqual(["quorum 2 3", "quorum 4"]);
});
