/**
 * In one region, exactly one of several racing deletes reports the key (design/writes-and-reads.md#deletes).
 */
import { expect, test } from "vitest";
import type { CoreCode } from "../../../packages/sim/src/environment/core-code.ts";
import { patch } from "../../../packages/sim/src/mutants/mutant.ts";
import { testPlanted } from "../../../packages/sim/src/schedules/planted.fixture.ts";
import { VirtualCluster } from "../../fixtures/virtual-cluster.fixture.ts";

const DELETES = [
  "DEL @",
  "UNLINK @",
  "DEL @ absent",
  "EXPIRE @ 0",
  "MULTI ; DEL @ ; EXEC",
  "MULTI ; DEL @ ; SET @:redeemed 1 ; EXEC",
  "KV.DEFAULTS W all ; DEL @",
];

function races(code: CoreCode): string[] {
  return (["siblings", "lww"] as const).flatMap((policy) => {
    const cluster = new VirtualCluster({ policy, code, skewMs: 200 });
    const pairs = DELETES.flatMap((one) => DELETES.map((other) => [one, other] as const));
    return pairs.flatMap((pair, round) => {
      const key = `token${round}`;
      cluster.ask(1, round % 3 === 0 ? `SET ${key} 1 NX` : `SET ${key} 1`);
      const replies = cluster.askConcurrently(
        pair.map((text, at) => [
          1 + ((round + 2 * at) % 5),
          text.replaceAll("@", key),
          50 * at * (round % 4),
        ]),
      );
      const counts = replies.map((reply) => JSON.stringify(Array.isArray(reply) ? reply[0] : reply));
      const isRight = counts.toSorted().join() === "0,1" && cluster.ask(2, `EXISTS ${key}`) === 0;
      return isRight ? [] : [`${pair.join(" and ")} return ${counts.join(" and ")}`];
    });
  });
}

/** Lets clients take and delete a lock in quick succession. Each holder must be counted by one delete. */
function successions(code: CoreCode): string[] {
  const cluster = new VirtualCluster({ policy: "siblings", code });
  return Array.from({ length: 6 * DELETES.length }, (_, round) => {
    const [key, remove = ""] = [`lock${round}`, DELETES[round % DELETES.length]];
    cluster.ask(1, `SET ${key} 1 NX`);
    const replies = cluster.askConcurrently(
      [0, 1, 2, 3, 4, 5, 6, 7, 8].map((at) => [
        1 + ((round + at) % 5),
        at % 3 === 1 ? `SET ${key} ${at} NX` : remove.replaceAll("@", key),
        at * (1_000 + 50 * round),
      ]),
    );
    const count = (wanted: unknown): number =>
      replies.filter((reply) => (Array.isArray(reply) ? reply[0] : reply) === wanted).length;
    const left = 1 + count("OK") - count(1);
    return left === cluster.ask(2, `EXISTS ${key}`) ? [] : [`${remove} has not counted a value`];
  }).flat();
}

testPlanted([
  {
    bug: "a DEL that finds no value writes a plain tombstone",
    patches: [
      patch("coordinator/write/writes.ts", "isCounted === true", "isCounted === true && live !== null"),
    ],
    run: successions,
    problem: /has not counted a value/,
  },
  {
    bug: "DEL is a plain write",
    patches: [patch("coordinator/write/writes.ts", "isCounted === true", "false")],
    run: races,
    problem: /return 1 and 1/,
  },
]);

test("DEL still works with one replica and a fallback, and a later SET of its pipeline stays", () => {
  const cluster = new VirtualCluster({ policy: "siblings" });
  const keys = Array.from({ length: 20 }, (_, at) => `key${at}`);
  for (const key of keys)
    expect(cluster.ask(1, `SET ${key} 1 ; DEL ${key} ; SET ${key} 2 ; GET ${key}`)).toBe("2");
  cluster.cutOff([4, 5]);
  cluster.sim.pass(3_500);
  expect(keys.map((key) => cluster.ask(1, `DEL ${key}`))).toEqual(keys.map(() => 1));
  cluster.heal();
  expect(cluster.ask(5, `EXISTS ${keys.join(" ")}`)).toBe(0);
});
