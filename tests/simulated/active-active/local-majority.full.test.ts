/**
 * Redis commands in a `merge` namespace whose local majority is down
 * (docs/concepts/active-active.md#when-a-region-loses-its-majority). `kept-writes.full.test.ts` does the same
 * for every write command.
 */
import { expect, test } from "vitest";
import { readiness } from "../../../packages/server/src/observability/readiness.ts";
import { type Reply, readReply } from "../../fixtures/raw-replies.fixture.ts";
import { VirtualCluster } from "../../fixtures/virtual-cluster.fixture.ts";

const cluster = new VirtualCluster({ members: 6, regions: 2, policy: "merge" });
const { sim } = cluster;
const ask = (text: string): Reply => cluster.ask(3, text);
const FAR = 4;

function during(down: readonly number[], run: () => void): void {
  for (const id of down) sim.member(id).kill();
  sim.pass(100);
  run();
  cluster.start(down);
}

test("without a local majority, commands fail with QUORUM, and write nothing in any region", () => {
  const reads = ["GET k", "KV.GET k SERIAL", "SCAN 0"];
  const writes = ["SET k 2", "DEL k", "INCR k", "EXPIRE k 900", "KV.PUT k 2", "SADD s b", "RENAME k {k}2"];
  const commands = [...reads, ...writes, "MULTI ; INCR k ; EXEC", "FLUSHDB", "WATCH k"];
  ask("KV.ADMIN SET-NAMESPACE default MULTI-KEY batch ; SET k 1 ; SADD s a");
  during([1, 2], () => {
    for (const text of commands) expect([text, ask(text)]).toEqual([text, expect.stringMatching(/^-QUORUM/)]);
    ask("UNWATCH");
    expect(cluster.ask(FAR, "INCR far")).toBe(1);
  });
  sim.pass(3_000);
  for (const member of [3, FAR]) {
    const checks = ["GET k", "TTL k", "SCARD s", "EXISTS {k}2", "GET far"];
    expect(checks.map((text) => cluster.ask(member, text))).toEqual(["1", -1, 1, 0, "1"]);
  }
});

test("local_quorum is another name for quorum", () => {
  expect(ask("KV.DEFAULTS R local_quorum W local_quorum ; KV.DEFAULTS")).toMatchObject({
    r: "quorum",
    w: "quorum",
  });
});

test("a member that is cut off from its neighbors writes nothing, and is not ready", () => {
  const isReady = (id: number): boolean => {
    const member = sim.member(id).process?.api ?? null;
    return member !== null && readiness(member, "traffic").missing.length === 0;
  };
  for (const neighbor of [2, 3]) sim.cut(1, neighbor);
  sim.pass(700);
  expect(cluster.ask(1, "INCR cut-off")).toMatch(/^-QUORUM .*nothing was written/);
  sim.pass(500);
  expect([1, 2, 3].map(isReady)).toEqual([false, true, true]);
  cluster.heal();
  expect(isReady(1)).toBe(true);
  expect(ask("GET cut-off")).toBe(null);
});

test("a region whose disks are all full can still delete its keys", () => {
  ask("SET large 1 ; RPUSH queue a b");
  for (const id of [1, 2, 3]) sim.member(id).isAtReserve = true;
  sim.pass(1_500);
  const replies = ["INCR new", "DEL large", "RPUSH queue c", "LPOP queue"].map(ask);
  const left = cluster.ask(2, "EXISTS large");
  for (const id of [1, 2, 3]) sim.member(id).isAtReserve = false;
  sim.pass(1_500);
  const full: unknown = expect.stringMatching(/^-DISKFULL/);
  expect([...replies, left]).toEqual([full, 1, full, "a", 0]);
});

const DEBIT = `local left = redis.call("GET", KEYS[1]) - 1; redis.call("SET", KEYS[1], left); return left`;
const BALANCE = 1_000;

test("no number is repeated and no debit is lost while one member is down and another keeps pausing", () => {
  const numbers: Reply[] = [];
  const debits: Reply[] = [];
  const work = (member: number): void => {
    const commands = [
      ["INCR", "order"],
      ["EVAL", DEBIT, "1", "balance"],
    ];
    for (const [at, reply] of cluster.exchange(cluster.connect(member), commands).entries())
      (at === 0 ? numbers : debits).push(reply.startsWith("-") ? reply : readReply(reply));
  };
  ask(`SET balance ${BALANCE}`);
  during([1], () => {
    for (let pauses = 0; pauses < 4; pauses++) {
      sim.member(2).pause();
      sim.pass(1_500);
      work(3);
      sim.member(2).resume();
      sim.pass(1_500);
      for (const member of [2, 3, 2, 3, 3, 2]) work(member);
    }
  });
  sim.pass(3_000);
  const refused: unknown = expect.stringMatching(/^-QUORUM/);
  const expected = (valueOf: (served: number) => number): unknown[] =>
    [0, 6, 12, 18].flatMap((before) => [refused, ...[1, 2, 3, 4, 5, 6].map((i) => valueOf(before + i))]);
  expect(numbers).toEqual(expected((served) => served));
  expect(debits).toEqual(expected((served) => BALANCE - served));
  for (const member of [1, FAR])
    expect(["GET order", "GET balance"].map((text) => cluster.ask(member, text))).toEqual(["24", "976"]);
});
