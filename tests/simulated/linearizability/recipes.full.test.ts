/**
 * Runs common Redis usage patterns in virtual time, and checks their results and how many fsyncs they cost.
 */
import { IS_NIGHTLY } from "@kvorum/testkit";
import { describe, expect, test } from "vitest";
import { type Reply, readReply } from "../../fixtures/raw-replies.fixture.ts";
import { crash, lag, stutter } from "./disturbances.fixture.ts";
import { LIMITER_TTL, byCount, counted, limit, type LimiterResult } from "./recipes.fixture.ts";
import type { TestConnection } from "../../fixtures/test-connection.fixture.ts";
import { VirtualCluster } from "../../fixtures/virtual-cluster.fixture.ts";

const OK = "+OK\r\n";
const NIL = "_\r\n";

test.each(["siblings", "lww"] as const)(
  "a rate limiter with six clients is exact and expires (%s)",
  (policy) => {
    const cluster = new VirtualCluster({ seed: 1, skewMs: 50, policy });
    for (let window = 0; window < 10; window++) {
      const limited = cluster.run<LimiterResult>((done) => limit(cluster, `limit-${window}`, 6, done));
      expect(limited).toEqual({ counts: counted(36), ttl: expect.stringMatching(LIMITER_TTL) as string });
    }
  },
);

test.each([
  ["a member stutters", stutter],
  ["a member crashes", crash],
  ["links are uneven", lag],
])("pipelined increments from four clients are exact and in order while %s", (_, disturb) => {
  const cluster = new VirtualCluster({ seed: 1, skewMs: 50 });
  const lines = [1, 2, 3, 4].map((member) => cluster.connect(member));
  disturb(cluster);
  for (let round = 0; round < (IS_NIGHTLY ? 40 : 20); round++) {
    const pipeline = Array.from({ length: 5 }, () => ["INCR", `counter-${round}`]);
    const replies = lines.map((): string[] => []);
    cluster.run<void>((done) => {
      // Stagger the pipelines, so that later ones arrive while earlier ones on the same connection are still
      // in progress.
      for (const delayUs of [0, 1_000, 3_000, 10_000, 30_000])
        for (const [at, line] of lines.entries())
          cluster.after(delayUs, () =>
            line.send(pipeline, (reply) => {
              replies[at]?.push(reply);
              if (replies.flat().length === 100) done();
            }),
          );
    });
    expect(replies.flat().toSorted(byCount)).toEqual(counted(100));
    expect(replies).toEqual(replies.map((own) => own.toSorted(byCount)));
  }
});

describe.each([
  { kind: "a member stutters", disturb: stutter },
  { kind: "a member crashes", disturb: crash },
  { kind: "links are uneven", disturb: lag },
  { kind: "they are in two regions", members: 6, regions: 2 },
])("four clients, while $kind", ({ disturb, ...choices }) => {
  /** Lets each client run `step` ten times in a row, and returns what the steps have reported, sorted. */
  function tenEach(step: (line: TestConnection, done: (count: string) => void) => void): string[] {
    const cluster = new VirtualCluster({ seed: 1, skewMs: 50, ...choices });
    const lines = [1, 2, 3, 4].map((member) => cluster.connect(member));
    disturb?.(cluster);
    const counts: string[] = [];
    cluster.run<void>((done) => {
      const again = (line: TestConnection, left: number): void =>
        step(line, (count) => {
          if (counts.push(count) === 40) done();
          else if (left > 1) again(line, left - 1);
        });
      for (const line of lines) again(line, 10);
    });
    return counts.toSorted(byCount);
  }

  test("count exactly with WATCH, GET and a transaction", () => {
    const step = (line: TestConnection, done: (count: string) => void): void =>
      line.send(
        [
          ["WATCH", "n"],
          ["GET", "n"],
        ],
        (reply, index) => {
          if (index === 0) return;
          const next = Number(readReply(reply)) + 1;
          line.send([["MULTI"], ["SET", "n", String(next)], ["EXEC"]], (end, at) => {
            if (at === 2 && end === NIL) step(line, done);
            else if (at === 2) done(end === `*1\r\n${OK}` ? `:${next}\r\n` : end);
          });
        },
      );
    expect(tenEach(step)).toEqual(counted(40));
  });

  test("count exactly with a script, which takes effect once", () => {
    const script =
      "local n = (redis.call('hget', KEYS[1], 'n') or 0) + 1 redis.call('hset', KEYS[1], 'n', n) return n";
    expect(tenEach((line, done) => line.send([["EVAL", script, "1", "h"]], done))).toEqual(counted(40));
  });
});

test("a script loaded at one member is available in both regions until SCRIPT FLUSH", () => {
  const cluster = new VirtualCluster({ seed: 1, members: 6, regions: 2 });
  const ask = (member: number, ...words: string[]): Reply =>
    readReply(cluster.exchange(cluster.connect(member), [words])[0] ?? "");
  const digest = ask(4, "SCRIPT", "LOAD", "return redis.call('incr', KEYS[1])");
  if (typeof digest !== "string") throw new Error("SCRIPT LOAD returns a digest");
  cluster.sim.pass(500);
  expect([1, 5].map((member) => ask(member, "EVALSHA", digest, "1", "n"))).toEqual([1, 2]);
  // A command behind one that has to fetch its script does not overtake it.
  const pipeline = [
    ["EVALSHA", digest, "1", "n"],
    ["INCR", "n"],
    ["EVALSHA", digest, "1", "n"],
  ];
  expect(cluster.exchange(cluster.connect(6), pipeline)).toEqual(counted(5).slice(2));
  expect(ask(1, "SCRIPT", "FLUSH")).toBe("OK");
  expect([1, 2, 3].map((member) => ask(member, "SCRIPT", "EXISTS", digest))).toEqual([[0], [0], [0]]);
});

test("changes of a large list are decided in batches that leave time for other work", () => {
  const cluster = new VirtualCluster({ seed: 1, members: 1 });
  const line = cluster.connect(1);
  const elements = Array.from({ length: 4_000 }, () => "v");
  cluster.exchange(line, [["RPUSH", "large", ...elements]]);
  const syncs = (): number => cluster.sim.member(1).process?.api?.status().storage.syncs ?? NaN;
  const before = syncs();
  expect(
    cluster.exchange(
      line,
      Array.from({ length: 60 }, () => ["RPUSH", "large", "v"]),
    ),
  ).toEqual(counted(4_060).slice(4_000));
  // Each takes an estimated 4 ms, so three make a batch, which takes two fsyncs.
  expect(syncs() - before).toBeGreaterThanOrEqual(40);
});

describe("two regions", () => {
  const choices = { seed: 1, members: 6, regions: 2, skewMs: 50 };

  test.each([
    ["INCR k; EXPIRE k 600; PERSIST k", [":1\r\n", ":1\r\n", ":1\r\n"]],
    ["SET k me NX; GET k", [OK, "$2\r\nme\r\n"]],
    ["SET k me NX; DEL k; GET k; SET k me NX", [OK, ":1\r\n", NIL, OK]],
    ["SET k 10; INCR k", [OK, ":11\r\n"]],
  ])("a client sees its own writes at every member: %s", (text, replies) => {
    const cluster = new VirtualCluster(choices);
    for (const member of cluster.sim.ids) {
      const line = cluster.connect(member);
      const commands = text.split("; ").map((command) => command.replace(" k", ` k${member}`).split(" "));
      expect([member, commands.flatMap((words) => cluster.exchange(line, [words]))]).toEqual([
        member,
        replies,
      ]);
    }
  });

  test.each([
    [1, 4],
    [4, 1],
  ])(
    "a session that member %d deletes stays deleted, though member %d extends it 10 ms later",
    (near, far) => {
      const cluster = new VirtualCluster(choices);
      const [deleting, extending] = [cluster.connect(near), cluster.connect(far)];
      const forAll = (name: string, ...rest: string[]): string[][] =>
        Array.from({ length: 10 }, (_, index) => [name, `session-${index}`, ...rest]);
      cluster.exchange(deleting, forAll("SET", "old", "EX", "600"));
      cluster.sim.pass(500);
      deleting.send(forAll("DEL"), () => undefined);
      cluster.sim.pass(10);
      expect(cluster.exchange(extending, forAll("EXPIRE", "600"))).toEqual(new Array(10).fill(":1\r\n"));
      cluster.sim.pass(500);
      for (const line of [deleting, extending])
        expect(cluster.exchange(line, forAll("GET"))).toEqual(new Array(10).fill(NIL));
    },
  );
});

describe("one pipeline", () => {
  /**
   * Runs a pipeline on a new cluster. Returns its replies, and the highest number of fsyncs that any member
   * needed for it.
   */
  function cost(
    member: number,
    commands: readonly (readonly string[])[],
  ): { replies: string[]; syncs: number } {
    const cluster = new VirtualCluster({ seed: 1, members: 3 });
    const syncsOf = (id: number): number =>
      cluster.sim.member(id).process?.api?.status().storage.syncs ?? NaN;
    const before = cluster.sim.ids.map(syncsOf);
    const replies = cluster.exchange(cluster.connect(member), commands);
    return {
      replies,
      syncs: Math.max(...cluster.sim.ids.map((id, at) => syncsOf(id) - (before[at] ?? NaN))),
    };
  }

  test("300 pairs of SET and PEXPIRE share their fsyncs", () => {
    const pairs = Array.from({ length: 300 }, (_, index) => [
      ["SET", `key-${index}`, "value"],
      ["PEXPIRE", `key-${index}`, "600000"],
    ]);
    const { replies, syncs } = cost(1, pairs.flat());
    expect(replies).toEqual(pairs.flatMap(() => [OK, ":1\r\n"]));
    expect(syncs).toBeLessThanOrEqual(6);
  });

  test.each([1, 2, 3])(
    "1,000 INCRs of one key at member %d share Paxos rounds and are applied in order",
    (member) => {
      const { replies, syncs } = cost(
        member,
        Array.from({ length: 1_000 }, () => ["INCR", "counter"]),
      );
      expect(replies).toEqual(counted(1_000));
      expect(syncs).toBeLessThanOrEqual(20);
    },
  );
});
