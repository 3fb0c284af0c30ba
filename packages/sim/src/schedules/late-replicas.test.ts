/**
 * Tests that no fallback acknowledges a write while all members are up. Reads do not ask fallbacks, so the
 * next read would miss the write at replicas that are merely slow or have refused it.
 */
import * as core from "@kvorum/core";
import { patch } from "../mutants/mutant.ts";
import { formed } from "../scenarios/script.ts";
import type { CoreCode } from "../environment/core-code.ts";
import type { SimDisk } from "../environment/disk.ts";
import { testPlanted } from "./planted.fixture.ts";

/**
 * Impairs the disks of `replicas`, writes a key, and reads it at the last replica. Returns a description of
 * each problem.
 */
function readAfterWrite(
  code: CoreCode,
  replicas: readonly number[],
  impair: (disk: SimDisk) => void,
  hasContext = false,
): string[] {
  const { script, sim, key } = formed(code, { members: 5, limits: core.DEFAULT_LIMITS });
  const first = script.ok(script.put(1, key, { replicas: 3 }));
  const context = hasContext ? { contextOf: first } : {};
  for (const id of replicas) impair(sim.member(id).disk);
  const write = script.put(1, key, { fallbacks: "allow", timeoutMs: 5_000, ...context });
  // Wait less than `diskTimeoutMs`, so that these replicas count as slow, not as unavailable.
  sim.passUntil(1_000, () => write.ending !== "running");
  if (write.ending === "running") for (const id of replicas) sim.member(id).disk.heal();
  if (script.ended(write).ending !== "ok") return write.code === "TIMEOUT" ? ["the write timed out"] : [];
  const wrong = write.standIns.map((id) => `fallback ${id} acknowledged while all replicas were up`);
  const { values } = script.ok(script.get(3, key));
  return values.includes(write.id) ? wrong : [...wrong, "a read missed an acknowledged write"];
}

const REPLICATION = "coordinator/write/replication.ts";
const ANY_REPLICA = patch(REPLICATION, "!peers.reachable(replica) &&", "");
const fill = (disk: SimDisk): void => void (disk.isFull = true);

testPlanted([
  {
    bug: "fallbacks stand in for replicas that are only late",
    problem: /acknowledged while all replicas were up/,
    patches: [
      ANY_REPLICA,
      patch(REPLICATION, "&& (member === self || peers.linked(member))", "&& member === self"),
    ],
    run: (code) => readAfterWrite(code, [2, 3], (disk) => disk.hang("syncs")),
  },
  {
    bug: "fallbacks stand in for replicas that refuse the write and still serve reads",
    problem: /acknowledged while all replicas were up/,
    patches: [ANY_REPLICA],
    run: (code) => readAfterWrite(code, [2, 3], fill),
  },
  {
    bug: "a fallback coordinates a write that all replicas have refused",
    problem: /acknowledged while all replicas were up/,
    patches: [
      ANY_REPLICA,
      patch("coordinator/write/writes.ts", "present.length < replicas.length ?", "true ?"),
    ],
    // Try both kinds of write: a fallback stores a write itself only if it uses its own actor ID, as it does
    // for a write with a context.
    run: (code) => [false, true].flatMap((hasContext) => readAfterWrite(code, [1, 2, 3], fill, hasContext)),
  },
]);
