/**
 * Pins what one request costs three members together when nothing shares its rounds. These counts decide the
 * latency, and unlike CPU time they do not depend on the machine. A change that raises one needs a reason.
 */
import { Prng } from "@kvorum/core";
import { expect, test } from "vitest";
import type { CoreCode } from "../../../packages/sim/src/environment/core-code.ts";
import { between } from "../../../packages/sim/src/environment/draws.ts";
import { patch } from "../../../packages/sim/src/mutants/mutant.ts";
import { testPlanted } from "../../../packages/sim/src/schedules/planted.fixture.ts";
import { VirtualCluster } from "../../fixtures/virtual-cluster.fixture.ts";
import { messagesIn, mostFrequent, syncsOf } from "./costs.fixture.ts";
import { checkSizeAtRest } from "../../../packages/sim/src/checkers/size-at-rest.ts";

const SAMPLES = 20;

/**
 * The most frequent cost of `SAMPLES` requests, which leaves out heartbeats and other background work. Each
 * has its number in place of `VALUE`. The reply to the client is not counted.
 */
function costOf(cluster: VirtualCluster, member: number, command: string): number[] {
  const { sim } = cluster;
  const samples = Array.from({ length: SAMPLES }, (_, round) => {
    const [chunks, before] = [[] as Buffer[], syncsOf(sim)];
    sim.network.onChunk = (_from, _to, chunk) => chunks.push(Buffer.from(chunk));
    expect(cluster.ask(member, command.replaceAll("VALUE", String(round)))).not.toEqual(
      expect.stringMatching(/^-/),
    );
    sim.pass(10);
    return [syncsOf(sim) - before, messagesIn(Buffer.concat(chunks)).length, chunks.length];
  });
  return mostFrequent(samples);
}

/**
 * Each cost is the number of fsyncs, of messages between members, and of the socket writes that carry them.
 */
test.each([
  { command: "GET string", cheapest: [0, 2, 2], dearest: [0, 2, 2] },
  { command: "SET string VALUE", cheapest: [3, 6, 6], dearest: [3, 6, 6] },
  { command: "INCR counter", cheapest: [5, 8, 8], dearest: [5, 10, 10] },
  { command: "HSET hash field VALUE", cheapest: [5, 8, 8], dearest: [5, 10, 10] },
  { command: "HSET hash field VALUE ; EXPIRE hash 60", cheapest: [5, 8, 8], dearest: [5, 12, 10] },
])("$command costs from $cheapest to $dearest, depending on the member", ({ command, cheapest, dearest }) => {
  const cluster = new VirtualCluster({ members: 3, isSteady: true });
  // The first conditional write also reads the disks, which may make its proposer count as slow for a moment.
  cluster.ask(1, `SET string first ; ${command}`);
  cluster.sim.pass(5_000);
  const costs = [1, 2, 3].map((member) => costOf(cluster, member, command));
  expect(costs.toSorted(([, a = 0], [, b = 0]) => a - b)).toEqual([cheapest, dearest, dearest]);
});

/** A hash tag gives all keys the same proposer, which is member 2. */
const NEW_SESSION = "HSET {visits}VALUE field 1 ; EXPIRE {visits}VALUE 600";

test.each(["siblings", "lww", "strong", "merge"] as const)(
  "under %s, a pipelined HSET and EXPIRE of a new key take one round",
  (policy) => {
    const cluster = new VirtualCluster({ members: 3, policy, isSteady: true });
    cluster.sim.pass(500);
    expect(costOf(cluster, 1, NEW_SESSION)).toEqual([5, 12, 10]);
  },
);

test("a key costs no more than a new one, however long it was idle", () => {
  const limits = { recordAgeMsMax: 6_000, timeoutMsMax: 2_000, requestTimeoutMs: 2_000 };
  const cluster = new VirtualCluster({ members: 3, isSteady: true, limits });
  const costs = [500, 1_000, 5_000, 6_500].map((idleMs) => {
    cluster.sim.pass(idleMs);
    return costOf(cluster, 1, "HSET {visits}VALUE field 1").join();
  });
  expect(costs).toEqual(costs.map(() => "5,10,10"));
});

test.each(["siblings", "merge"] as const)(
  "under %s, conditional writes leave no work for later",
  (policy) => {
    const limits = { recordAgeMsMax: 6_000, timeoutMsMax: 2_000, requestTimeoutMs: 2_000 };
    const cluster = new VirtualCluster({ members: 3, policy, isSteady: true, limits });
    const { sim } = cluster;
    // The first pass after a start reads all acceptor rows.
    sim.pass(3 * limits.recordAgeMsMax);
    for (let key = 0; key < 200; key++) cluster.ask(1 + (key % 3), `HSET key-${key % 100} field ${key}`);
    sim.pass(100);
    expect(checkSizeAtRest(sim)).toEqual([]);
    sim.pass(3 * limits.recordAgeMsMax);
    expect(sim.members.map(({ disk }) => disk.acceptorRowsScanned)).toEqual([0, 0, 0]);
  },
);

/**
 * Every member runs for about a quarter of the time, as on an overloaded machine. Five clients increment keys
 * of their own.
 */
function starvedCluster(code: CoreCode): string[] {
  const cluster = new VirtualCluster({ members: 3, code });
  const { members } = cluster.sim;
  const random = new Prng(1);
  const starve = (member: (typeof members)[number]): void =>
    cluster.after(between(random, 1, 10_000), () => {
      member.pause();
      cluster.after(between(random, 1, 30_000), () => {
        member.resume();
        starve(member);
      });
    });
  let keys = 0;
  const repeatedAfter = (writes: number): number => {
    let left = 5 * writes;
    cluster.run<void>((done) => {
      for (const line of [1, 2, 3, 1, 2].map((member) => cluster.connect(member))) {
        const write = (more: number): void =>
          line.send([["INCR", `key-${keys++}`]], () => {
            if (more > 0) write(more - 1);
            if (--left === 0) done();
          });
        write(writes - 1);
      }
    });
    return members.reduce(
      (sum, { process }) => sum + (process?.api?.status().counters.repeatedConditionals ?? NaN),
      0,
    );
  };
  members.forEach(starve);
  // The members first have to see how long answers take.
  const before = repeatedAfter(10);
  const repeated = repeatedAfter(40) - before;
  return repeated === 0 ? [] : [`${repeated} of 200 writes ran twice`];
}

testPlanted([
  {
    bug: "a starved cluster sends uncontended writes to a second proposer",
    problem: /writes ran twice/,
    patches: [patch("coordinator/cas/proposer-hedges.ts", "PATIENCE_TIMES = 2", "PATIENCE_TIMES = 0")],
    run: starvedCluster,
  },
]);

test.each([
  ["siblings", "INCR k ; EXPIRE k 60", 1],
  ["lww", "PEXPIRE k 60000 ; HINCRBY k f 1", 200],
  ["strong", "SET k 0 EX 60 NX ; INCR k ; PERSIST k ; TTL k", -1],
  ["merge", "APPEND k x ; EXPIRE k 60 ; STRLEN k", 200],
] as const)("under %s, a pipeline that repeats %s shares its fsyncs", (policy, commands, last) => {
  const cluster = new VirtualCluster({ members: 3, policy });
  const before = syncsOf(cluster.sim);
  expect(cluster.ask(1, Array.from({ length: 200 }, () => commands).join(" ; "))).toBe(last);
  expect((syncsOf(cluster.sim) - before) / 3 / 200).toBeLessThan(0.3);
});
