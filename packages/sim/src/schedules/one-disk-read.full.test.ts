/** Tests that replicas share one disk read of a record, but only while their Merkle digests are equal. */
import * as core from "@kvorum/core";
import { expect, test } from "vitest";
import type { CoreCode } from "../environment/core-code.ts";
import { patch } from "../mutants/mutant.ts";
import { type FormedCluster, formed } from "../scenarios/script.ts";
import { testPlanted } from "./planted.fixture.ts";

const KNOWN = "replication/replica/known-records.ts";
const LIMITS = { ...core.DEFAULT_LIMITS, hintsMax: 0, readRepairsMax: 0, repairIntervalMs: 1e9 };

/** Restarts all members, so that no record is cached. */
function restartAll({ script, sim }: FormedCluster): void {
  sim.pass(1_000);
  for (const member of sim.members) member.kill();
  for (const member of sim.members) member.boot();
  script.awaitFullyUp();
  sim.pass(3_000);
}

test.each(["get", "put"] as const)("a %s of an uncached key reads only its coordinator's disk", (ask) => {
  const cluster = formed(core, { limits: LIMITS });
  const { script, sim, key } = cluster;
  script.ok(script.put(1, key, { replicas: 3 }));
  restartAll(cluster);
  const readers: number[] = [];
  for (const { id, disk } of sim.members)
    disk.onCall = (operation) => void (operation === "engine-get" && readers.push(id));
  script.ok(script[ask](1, key, { replicas: ask === "put" ? 3 : 2 }));
  expect(readers).toEqual([1]);
});

/** Member 1 misses the second write of a key, and then has to read the first from its disk. */
function staleCoordinator(code: CoreCode): readonly string[] {
  const cluster = formed(code, { limits: LIMITS });
  const { script, sim, key } = cluster;
  script.ok(script.put(1, key, { replicas: 3 }));
  sim.member(1).kill();
  sim.pass(1_000);
  const second = script.ok(script.put(2, key));
  restartAll(cluster);
  const { values } = script.ok(script.get(1, key));
  return values.join() === String(second.id) ? [] : ["the read has missed an acknowledged write"];
}

/** The coordinator's disk hangs while it reads the record, so there is nothing to share. */
function hungCoordinator(code: CoreCode): readonly string[] {
  const cluster = formed(code, { limits: LIMITS });
  const { script, sim, key } = cluster;
  script.ok(script.put(1, key, { replicas: 3 }));
  restartAll(cluster);
  sim.member(1).disk.hang("reads");
  const read = script.get(1, key);
  sim.pass(LIMITS.readHedgeMs + 5);
  return read.ending === "ok" ? [] : ["the read waits for the hung disk"];
}

testPlanted([
  {
    bug: "a replica believes a coordinator whose digest differs",
    problem: /missed an acknowledged write/,
    patches: [patch(KNOWN, "own !== null && bytesEqual(own, digest)", "true")],
    run: staleCoordinator,
  },
  {
    bug: "a read asks its peers only after its own disk has answered",
    problem: /waits for the hung disk/,
    patches: [patch("coordinator/read/get-operation.ts", "this.#askPostponed(null);", "")],
    run: hungCoordinator,
  },
]);
