/**
 * Schedules for orderings of the write path that random faults seldom produce. All three members are replicas
 * of every key.
 */
import { expect, test } from "vitest";
import { isRecord } from "../algorithms/version/record.ts";
import type { PutRequest } from "../coordinator/request/request.ts";
import { TestCluster, keyAt } from "./cluster.fixture.ts";
import { holdPrepares, increment, isAccepted, propose, said, serial } from "./conditional.fixture.ts";
import { MessageText } from "./message-text.fixture.ts";

const INCREMENT = { change: "apply", value: "increment 1" } as const;

/**
 * A cluster with a key whose proposer is member 1, and whose value is 1. `sent` collects the messages from
 * now on.
 */
function started(): { cluster: TestCluster; key: string; sent: string[] } {
  // No acceptor completes a value, so that only the test begins rounds.
  const cluster = new TestCluster(3, { completeAfterMs: 3_600_000 });
  const key = keyAt(cluster, 1, 2);
  cluster.set(1, key, "1");
  const sent: string[] = [];
  const text = new MessageText((line) => sent.push(line));
  cluster.onDelivery = (from, to, bytes) => text.read(from, to, bytes);
  return { cluster, key, sent };
}

test.each<Partial<PutRequest>>([{ w: 1 }, { durability: "os" }])(
  "an overwrite keeps its guarantee among overwrites with %j",
  (weaker) => {
    const { cluster, key } = started();
    for (const value of ["first", "second"]) cluster.put(1, key, value, weaker);
    const strict = cluster.put(1, key, "strict");
    cluster.put(1, key, "last", weaker);
    expect(cluster.wait(strict).receipt?.fsynced).toBeGreaterThanOrEqual(2);
  },
);

test("a write that times out while its record is read from disk is not proposed afterward", () => {
  const { cluster, key, sent } = started();
  cluster.restart(1);
  cluster.at(1).storage.silent = true;
  const write = propose(cluster, 1, key, { ...INCREMENT, timeoutMs: 10 });
  expect(cluster.wait(write).code).toBe("TIMEOUT");
  cluster.run(20);
  cluster.at(1).storage.silent = false;
  cluster.run(100);
  expect(sent.filter((line) => line.includes("PREPARE"))).toEqual([]);
});

test("a write that times out before its promises arrive is not proposed afterward", () => {
  const { cluster, key } = started();
  const release = holdPrepares(cluster, 2, 3);
  expect(cluster.wait(propose(cluster, 1, key, { ...INCREMENT, timeoutMs: 10 })).code).toBe("TIMEOUT");
  release();
  cluster.run(100);
  expect(serial(cluster, 1, key)).toBe("OK 1");
});

test("a late acceptance of the proposer's own acceptor does not count for its next round", () => {
  const { cluster, key, sent } = started();
  const { storage } = cluster.at(1);
  cluster.isolate(3);
  const first = storage.holdRows(key, isAccepted);
  cluster.wait(propose(cluster, 1, key, { ...INCREMENT, timeoutMs: 10 }));
  cluster.run(20);
  // The next round gets member 2's reply, and needs member 1's too. Its disk completes only the write of the
  // first round.
  cluster.heal(2_000);
  const third = cluster.at(3).storage.holdRows(key, isAccepted);
  propose(cluster, 1, key, INCREMENT);
  cluster.pump();
  expect(first.waiting.length).toBeGreaterThan(1);
  storage.held = true;
  first.release();
  storage.completeFirst();
  cluster.pump();
  const hasContinued = () => sent.some((line) => line.includes("REPLICATE "));
  expect(hasContinued()).toBe(false);
  storage.held = false;
  third.release();
  cluster.pump();
  expect(hasContinued()).toBe(true);
});

test("a chosen write whose commit fails has an unknown outcome, and takes effect once", () => {
  const { cluster, key } = started();
  const commits = [2, 3].map((id) => cluster.at(id).storage.holdRows(key, isRecord));
  const write = propose(cluster, 1, key, INCREMENT);
  cluster.pump();
  cluster.isolate(1);
  cluster.wait(write);
  expect(said(write)).toBe("UNKNOWN");
  for (const held of commits) held.release();
  cluster.heal(2_000);
  expect(increment(cluster, 2, key)).toBe("OK 3");
});

test("no disk is needed to answer that a condition is false", () => {
  const { cluster, key, sent } = started();
  for (const { storage } of cluster.members) storage.held = true;
  cluster.wait(propose(cluster, 2, key, { condition: "absent", change: "put", value: "other" }));
  expect(sent).toContainEqual(expect.stringContaining("1 -> 2  CONDITIONAL_DONE CONDITION"));
});

test("a corrupt record is not overwritten while a replica that may have an intact copy is unreachable", () => {
  const { cluster, key } = started();
  cluster.at(1).corrupt(key);
  cluster.restart(1);
  cluster.isolate(1);
  expect(cluster.set(1, key, "2", { w: 1 }).code).not.toBe("OK");
  cluster.heal(2_000);
  expect(cluster.values(2, key)).toEqual(["1"]);
});
