/** Tests that replicas share one disk read of a record, but only while their Merkle digests are equal. */
import * as core from "@kvorum/core";
import { expect, test } from "vitest";
import type { CoreCode } from "../environment/core-code.ts";
import { patch } from "../mutants/mutant.ts";
import { loadPatchedCore } from "../mutants/patched-core.ts";
import { type FormedCluster, Script, formed } from "../scenarios/script.ts";
import { keyBytes } from "../workloads/key-bytes.ts";
import { testPlanted } from "./planted.fixture.ts";

const KNOWN = "replication/replica/known-records.ts";
const LIMITS = { ...core.DEFAULT_LIMITS, hintsMax: 0, readRepairsMax: 0, repairIntervalMs: 1e9 };

/** Restarts all members, so that no record is cached. */
function restartAll({ script, sim }: FormedCluster, whileStopped = (): void => undefined): void {
  sim.pass(1_000);
  for (const member of sim.members) member.kill();
  whileStopped();
  for (const member of sim.members) member.boot();
  script.awaitFullyUp();
  sim.pass(3_000);
}

/** The members that read their disks for a request of an uncached key at member 1. */
function readersOf(ask: "get" | "put", cluster: FormedCluster): number[] {
  const { script, sim, key } = cluster;
  script.ok(script.put(1, key, { replicas: 3 }));
  restartAll(cluster);
  const readers: number[] = [];
  for (const { id, disk } of sim.members)
    disk.onCall = (operation) => void (operation === "engine-get" && readers.push(id));
  script.ok(script[ask](1, key, { replicas: ask === "put" ? 3 : 2 }));
  return readers;
}

test.each(["get", "put"] as const)("a %s of an uncached key reads only its coordinator's disk", (ask) => {
  expect(readersOf(ask, formed(core, { limits: LIMITS }))).toEqual([1]);
});

test("a replica of an older release is told of no record, and reads its own disk", async () => {
  const older = await loadPatchedCore([
    patch("model/protocol.ts", `const PROTOCOL_MAX = ${core.PROTOCOL_MAX};`, "const PROTOCOL_MAX = 23;"),
  ]);
  const codeOf = (id: number): CoreCode => (id === 3 ? older : core);
  const script = new Script({ members: 3, code: older, codeOf, change: { limits: LIMITS } });
  script.form();
  expect(readersOf("put", { script, sim: script.sim, key: script.keyAt(1, 2, 3) })).toEqual([1, 3]);
});

/** The engine of member 1 loses a row that the member's Merkle digests still count. */
function lostRow(code: CoreCode): readonly string[] {
  const cluster = formed(code, { limits: LIMITS });
  const { script, sim, key } = cluster;
  const { disk } = sim.member(1);
  const name = keyBytes(key);
  const isOfKey = ([stored]: readonly [core.Bytes, ...unknown[]]): boolean =>
    core.bytesEqual(stored.subarray(-name.length), name);
  const written = script.ok(script.put(1, key, { replicas: 3 }));
  // A restart would restore the row from the journal, until the engine has flushed it.
  sim.passUntil(600_000, () => disk.durableRows().some(isOfKey));
  restartAll(cluster, () => {
    const copy = disk.copy();
    disk.restoreEngine({ ...copy, rows: copy.rows.filter((row) => !isOfKey(row)) });
  });
  expect(disk.rows().filter(isOfKey)).toEqual([]);
  const { values } = script.ok(script.get(1, key));
  return values.join() === String(written.id) ? [] : ["the read has missed an acknowledged write"];
}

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
    bug: "a coordinator tells the replicas that a key has no record",
    problem: /missed an acknowledged write/,
    patches: [
      patch(KNOWN, "!isFromDisk || committed === null", "!isFromDisk"),
      patch(KNOWN, "metadataOf(committed)", "committed ? metadataOf(committed) : new Uint8Array()"),
      patch(KNOWN, " || !isRecordMetadata(metadata)", ""),
      patch(
        KNOWN,
        "store.remember(storageKey, metadata)",
        "store.remember(storageKey, metadata.length ? metadata : null)",
      ),
    ],
    run: lostRow,
  },
  {
    bug: "a read asks its peers only after its own disk has answered",
    problem: /waits for the hung disk/,
    patches: [patch("coordinator/read/get-operation.ts", "this.#askPostponed(null);", "")],
    run: hungCoordinator,
  },
]);
