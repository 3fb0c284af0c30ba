/** Tests overload in virtual time, with a member that can answer 4 requests per millisecond (ADR 40). */
import { describe, expect, test } from "vitest";
import { VirtualLoad, type Pattern } from "./virtual-load.fixture.ts";

const PER_MS = 4;
const SECOND = 1_000;

/**
 * An open-loop client, which sends `perMs` requests per millisecond regardless of replies. `due` is its initial phase,
 * as a fraction of a request.
 */
function openLoop(perMs: () => number, due: number): Pattern {
  return () => {
    due += perMs();
    const count = Math.floor(due);
    due -= count;
    return count;
  };
}

/** A closed-loop client that keeps `most` requests in flight, and sends at most `perMs` per millisecond. */
function window(most: number, perMs = Infinity): Pattern {
  return (unanswered) => Math.min(most - unanswered, perMs);
}

/** A closed-loop client that sends `size` requests at once, and the next batch when all are answered. */
function batches(size: number): Pattern {
  return (unanswered) => (unanswered === 0 ? size : 0);
}

describe("clients that do not wait for answers", () => {
  test.each([
    [3, 0],
    [20, 0],
    [200, 0],
    [20, 0.2],
  ])(
    "over %d connections, idle for %d of the time: twice the load is refused within 50 ms, and costs no throughput",
    (count, idleShare) => {
      const load = new VirtualLoad(PER_MS, { surplusMsMax: 500 });
      load.idleShare = idleShare;
      let share = 0.5;
      load.connect(count, (index) => openLoop(() => (share * PER_MS) / count, index / count));
      const before = load.run(SECOND);
      expect([before.refused.length, before.p99Ms < 5]).toEqual([0, true]);
      share = 2;
      load.run(2 * SECOND);
      const during = load.run(SECOND);
      expect(during.answered.length).toBeGreaterThan(0.9 * PER_MS * SECOND);
      expect(during.refused.length).toBeGreaterThan(0.9 * PER_MS * SECOND);
      expect(during.refusedP99Ms).toBeLessThan(50);
      share = 0.5;
      load.run(SECOND);
      const after = load.run(SECOND);
      expect([after.refused.length, after.p99Ms < 5]).toEqual([0, true]);
    },
  );

  test("are refused too if the limit is a disk, and the event loop has little to do", () => {
    const load = new VirtualLoad(PER_MS, { surplusMsMax: 500 });
    load.idleShare = 0.9;
    load.connect(20, (index) => openLoop(() => (2 * PER_MS) / 20, index / 20));
    load.run(2 * SECOND);
    const { answered, p99Ms } = load.run(SECOND);
    expect([answered.length > 0.9 * PER_MS * SECOND, p99Ms < 500]).toEqual([true, true]);
  });

  test("may send twice what is answered for ten seconds, if they wait for it then", () => {
    const load = new VirtualLoad(PER_MS, { surplusMsMax: 10_000 });
    let left = 19 * PER_MS * SECOND;
    load.connect(1, () => () => {
      const count = Math.min(left, 2 * PER_MS);
      left -= count;
      return count;
    });
    const { answered, refused } = load.run(20 * SECOND);
    expect([answered.length, refused.length]).toEqual([19 * PER_MS * SECOND, 0]);
  });

  test("wait unless they are to be refused: many write files or arrays at once, and wait only then", () => {
    const load = new VirtualLoad(PER_MS);
    load.connect(1, () => openLoop(() => 2 * PER_MS, 0));
    const { answered, refused } = load.run(13 * SECOND);
    expect(answered.length).toBeGreaterThan(12.9 * PER_MS * SECOND);
    expect(refused).toEqual([]);
  });

  test("wait when they have said that they have time", () => {
    const load = new VirtualLoad(PER_MS, { surplusMsMax: 500 });
    load.connect(1, () => openLoop(() => 2 * PER_MS, 0), "KV.DEFAULTS TIMEOUT 60000\r\n");
    const { answered, refused } = load.run(3 * SECOND);
    expect(answered.length).toBeGreaterThan(2.9 * PER_MS * SECOND);
    expect(refused).toEqual([]);
  });

  test("wait when the member does: it answers all as soon as it can", () => {
    const load = new VirtualLoad(PER_MS, { surplusMsMax: 500 });
    load.connect(20, (index) => openLoop(() => PER_MS / 2 / 20, index / 20));
    load.isStuck = true;
    load.run(2 * SECOND);
    load.isStuck = false;
    const { answered, refused } = load.run(3 * SECOND);
    expect(answered.length).toBeGreaterThan(0.95 * (PER_MS / 2) * 5 * SECOND);
    expect(refused).toEqual([]);
  });
});

// Closed-loop clients must not be refused, even with a `surplusMsMax` as short as half a second.
test.each<[what: string, connections: number, pattern: () => Pattern]>([
  ["one request at a time", 500, () => window(1)],
  ["batches of 16", 1_000, () => batches(16)],
  ["batches of 100", 50, () => batches(100)],
  ["batches of 10,000", 3, () => batches(10_000)],
  ["50 requests at a time", 20, () => window(50)],
  ["10,000 requests at a time", 5, () => window(10_000)],
  ["as much as the network takes", 3, () => window(100_000, 1_000)],
])("clients that wait for answers are never refused: %s over %d connections", (_what, count, pattern) => {
  const load = new VirtualLoad(PER_MS, { surplusMsMax: 500 });
  load.connect(count, pattern);
  const { answered, refused } = load.run(3 * SECOND);
  expect(answered.length).toBeGreaterThan(2.95 * PER_MS * SECOND);
  expect(refused).toEqual([]);
});

test("nor are those whose requests come in small pieces, as over TLS", () => {
  const load = new VirtualLoad(PER_MS, { surplusMsMax: 500 });
  load.chunkBytes = 16_384;
  load.connect(5, () => window(10_000));
  expect(load.run(2 * SECOND).refused).toEqual([]);
});
