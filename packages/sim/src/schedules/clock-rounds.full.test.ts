/**
 * Tests SET and DEL coordinated by any member (design/writes-and-reads.md#write-path). Each rule has a
 * schedule that fails when the rule is patched out.
 */
import * as core from "@kvorum/core";
import {
  DEFAULT_LIMITS,
  EACH_QUORUM,
  type PreferenceList,
  preferenceListOf,
  seenBy,
  slotOf,
} from "@kvorum/core";
import { expect, test } from "vitest";
import { patch } from "../mutants/mutant.ts";
import { keyBytes } from "../workloads/key-bytes.ts";
import {
  A,
  B,
  C,
  F,
  FAR,
  type OneKey,
  REPLICAS,
  type Reply,
  SUSPICION_MS,
  X,
  Y,
  onOneKey,
} from "./one-key.fixture.ts";
import { testPlanted } from "./planted.fixture.ts";
import { change } from "./regions.fixture.ts";

const PUT = "coordinator/write/put-operation.ts";
const COVERING = "coordinator/write/covering-round.ts";
const WRITES = "coordinator/write/writes.ts";
const REPLICATE = /REPLICATE /;

/**
 * Writes with a context, so that the dot is issued under the replica's own actor ID. A dot of the region's
 * shared actor does not implicitly cover it.
 */
function putAsOwnActor(k: OneKey, at: number, value: string): void {
  k.ok(k.set(at, value, { context: k.get(at, { r: 1 }).token() }));
}

function laterSetAtStaleClock(k: OneKey): readonly string[] {
  k.hold(k.sim.ids, Y);
  k.pass(20);
  k.ok(k.set(X, "first"));
  const second = k.set(Y, "second");
  k.pass();
  k.release();
  k.ok(second);
  return k.endsWith("second");
}

function deleteBeforeSecondRound(k: OneKey): readonly string[] {
  putAsOwnActor(k, A, "old");
  k.hold(REPLICAS, X, /REPLICATED/);
  const set = k.set(X, "new");
  k.pass(5);
  k.expect("before the delete", k.values(Y), "new | old");
  k.ok(k.del(Y));
  k.pass(5);
  k.release();
  k.ok(set);
  return k.endsWith("");
}

function coordinatorWakesUp(k: OneKey): readonly string[] {
  const context = k.get(X).token();
  // Let A answer the clock round first, so that X forwards the write to A.
  k.hold([B, C], X);
  k.hold(X, A, /WRITE /);
  const put = k.set(X, "value", { context });
  k.pass();
  k.release([B, C], X);
  k.hold(A, X);
  k.pass(SUSPICION_MS);
  const isAcknowledged = put.code === "OK";
  k.ok(k.del(Y));
  return k.endsWith(isAcknowledged ? "" : "value");
}

function overlappingSets(k: OneKey): readonly string[] {
  k.hold(A, [B, C], REPLICATE);
  const first = k.set(A, "first");
  k.pass();
  k.ok(k.set(B, "second"));
  k.release();
  k.ok(first);
  return k.endsWith("second");
}

function equalClocks(k: OneKey): readonly string[] {
  for (let tries = 0; tries < 20; tries++) {
    k.hold([X, Y], k.sim.ids, REPLICATE);
    const sets = [k.set(X, "of X"), k.set(Y, "of Y")];
    k.pass();
    k.release();
    const [ofX, ofY] = sets.map((set) => k.ok(set).clock);
    if (ofX === ofY) return k.endsWith("of Y");
  }
  throw new Error("X and Y never issued the same timestamp");
}

/**
 * A is the only running member that has seen the first SET's clock, and A has restarted since. The second SET
 * must still win.
 */
function restartAfterAcknowledging(k: OneKey): readonly string[] {
  k.hold([A, B, X], [C, Y]);
  k.pass(300);
  k.ok(k.set(X, "first"));
  for (const id of [A, B, X]) k.sim.member(id).kill();
  k.release();
  k.sim.member(A).boot();
  k.until("A's return", () => k.sim.isFullyUp([A, C, Y]));
  k.ok(k.set(Y, "second"));
  k.sim.healAll();
  return k.endsWith("second");
}

function setAfterWriteToOneReplica(k: OneKey): readonly string[] {
  k.hold([B, C], A);
  const first = k.set(A, "first", { w: 1 });
  k.pass(5);
  k.hold(A, k.sim.ids);
  k.release([B, C], A);
  if (first.code === "") k.release();
  k.ok(first);
  k.ok(k.set(X, "second"));
  return k.endsWith("second");
}

function setOverAnotherActor(k: OneKey): readonly string[] {
  putAsOwnActor(k, A, "old");
  k.ok(k.set(X, "new"));
  return k.endsWith("new");
}

/**
 * The SET is acknowledged by A, where another SET has already replaced the old value, and by C, which never
 * had it. The old value on B must still be covered.
 */
function onlyVectorEntryIsLeft(k: OneKey): readonly string[] {
  k.hold(B, C, REPLICATE);
  putAsOwnActor(k, B, "old");
  k.hold(X, [A, B], REPLICATE);
  const set = k.set(X, "new");
  k.pass();
  k.hold(A, [B, C], REPLICATE);
  k.set(A, "newest");
  k.pass();
  k.release(X, A);
  k.ok(set);
  k.hold(A, Y);
  k.expect("B and C", k.values(Y), "new");
  return k.wrong;
}

function newerWriteBeforeSecondRound(k: OneKey): readonly string[] {
  k.hold(X, [B, C], REPLICATE);
  const set = k.set(X, "set");
  k.pass(5);
  putAsOwnActor(k, C, "newer");
  k.release(X, C);
  k.ok(set);
  return k.endsWith("newer | set");
}

function setArrivesAfterPartition(k: OneKey): readonly string[] {
  k.hold(k.sim.ids, C);
  k.hold(C, k.sim.ids);
  k.pass(SUSPICION_MS);
  k.ok(k.set(X, "set"));
  k.ok(k.set(C, "cut off", { w: 1 }));
  return k.endsWith("cut off | set");
}

function repeatedDelete(k: OneKey): readonly string[] {
  k.ok(k.set(A, "value"));
  k.hold(X, [B, C], REPLICATE);
  k.del(X);
  k.pass(20);
  k.hold(C, Y);
  k.ok(k.del(Y));
  k.release(C, Y);
  k.hold(A, Y);
  k.expect("B and C", k.values(Y), "");
  return k.wrong;
}

/**
 * A has missed the old value, and its first-round record reaches the other region before A learns of that
 * value. The second round must be sent there too.
 */
function secondRoundCrosses(k: OneKey): readonly string[] {
  k.hold(B, A, REPLICATE);
  putAsOwnActor(k, B, "old");
  k.lose(B, A);
  k.hold([B, C], A, /REPLICATED/);
  const set = k.set(A, "new");
  k.pass(100);
  k.release();
  k.ok(set);
  k.pass(1_000);
  k.expect("the other region", k.values(F), "new");
  return k.wrong;
}

/**
 * The second SET waits for the round of the first. The third SET needs a fallback, so X forwards it to a
 * replica. The third must not overtake the second.
 */
function pipelineLosesReplica(k: OneKey): readonly string[] {
  const set = (value: string): Reply => {
    const reply = k.set(X, value, { w: 3, fallbacks: "allow" });
    k.pass();
    return reply;
  };
  k.sim.member(B).disk.holdSyncs(true);
  const sets = [set("first"), set("second")];
  k.sim.member(C).kill();
  k.pass();
  sets.push(set("third"));
  k.sim.member(B).disk.holdSyncs(false);
  k.pass(1_000);
  k.expect("answers", sets.map(({ code }) => code).join(), "OK,OK,OK");
  k.expect("A and B", k.values(A), "third");
  return k.wrong;
}

/**
 * A write with `EACH_QUORUM` shares no round with others, but must not overtake the SETs that wait for one.
 */
function unsharedBehindSets(k: OneKey): readonly string[] {
  for (const reply of [k.set(X, "first"), k.set(X, "second"), k.set(X, "third", { w: EACH_QUORUM })])
    k.ok(reply);
  k.expect("A and B", k.values(A), "third");
  return k.wrong;
}

/**
 * The region of F begins to leave while a write there waits for its clock round. The write must be refused.
 */
function regionLeavesInClockRound(k: OneKey): readonly string[] {
  k.hold(FAR, FAR, /PROBE/);
  const set = k.set(F, "value");
  k.pass(1);
  change(k.script, A, { kind: "remove-region", region: "region-2" });
  k.until(
    "the handover",
    () =>
      k.sim.member(F).process?.api?.topology.regions.some((region) => region.change !== undefined) === true,
  );
  k.release();
  k.expect("the answer", k.ended(set).code, "LOADING");
  return k.wrong;
}

/**
 * C leaves, and X or Y takes its place while coordinating `EACH_QUORUM` writes. No record reaches the other
 * region, so no write may be acknowledged.
 */
function coordinatorBecomesReplica(k: OneKey): readonly string[] {
  const { sim } = k;
  const move = (): PreferenceList["move"] =>
    preferenceListOf(seenBy(sim.latestTopology, A), slotOf(keyBytes(k.key))).move;
  for (const replica of REPLICAS) for (const other of [X, Y]) sim.network.slow(other, replica, 500);
  change(k.script, A, { kind: "remove", member: C, state: "leaving" });
  k.until("the move", () => move() !== undefined);
  k.hold([...REPLICAS, X, Y], FAR, /DeliverToRegion /);
  const at = move()?.member ?? X;
  const sets: Reply[] = [];
  for (; move()?.stage === "copying"; k.pass(25)) sets.push(k.set(at, "value", { w: EACH_QUORUM }));
  k.pass(100);
  k.expect("acknowledged writes", sets.filter(({ code }) => code === "OK").length, 0);
  return k.wrong;
}

test("a SET does not replace the write of a replica that was cut off", () => {
  expect(onOneKey(setArrivesAfterPartition, { ahead: X })(core)).toEqual([]);
});

testPlanted([
  {
    bug: "a SET gets its timestamp without a clock round",
    problem: /in the end: "first", not "second"/,
    patches: [
      patch(
        "coordinator/write/clock-round.ts",
        "if (!isNeeded || this.#reachable < this.#needed)",
        "if (isNeeded) this.#end(true); else if (!isNeeded)",
      ),
      patch("coordinator/write/clock-round.ts", "!hasMajority || this.#heard", "true || this.#heard"),
    ],
    run: onOneKey(laterSetAtStaleClock, { ahead: X }),
  },
  {
    bug: "the second round issues a new dot",
    problem: /in the end: "new", not ""/,
    patches: [
      patch(
        PUT,
        "coverAlso(written, this.#covering.begin())",
        "writeOver(written.record, this.#covering.begin(), { ...written.version, dot: this.#issueDot(0) }, 0)",
      ),
    ],
    run: onOneKey(deleteBeforeSecondRound),
  },
  {
    bug: "a second coordinator takes a forwarded write over",
    problem: /in the end: "value", not ""/,
    patches: [
      patch(
        "coordinator/write/forward-operation.ts",
        "const { timers, limits } = this.deps;",
        "return this.#tryNext(); const { timers, limits } = this.deps;",
      ),
    ],
    run: onOneKey(coordinatorWakesUp),
  },
  {
    bug: "replicas issue the dots of SETs under their own actor IDs",
    problem: /in the end: "first \| second", not "second"/,
    patches: [
      patch(
        WRITES,
        "hasMajority && seen === null;",
        "hasMajority && seen === null && !place.replicas.includes(deps.self);",
      ),
    ],
    run: onOneKey(overlappingSets),
  },
  {
    bug: "the issuing member's ID does not break ties between equal timestamps",
    problem: /in the end: "", not "of Y"/,
    patches: [
      patch("algorithms/version/causal-context.ts", " - (start > readU64(context, at + 4) ? 1 : 0)", ""),
    ],
    run: onOneKey(equalClocks),
  },
  {
    bug: "a replica acknowledges timestamps above its clock ceiling",
    problem: /in the end: "first", not "second"/,
    patches: [
      patch("replication/replica/timestamp-issuer.ts", "if (clock <= this.clock.ceiling)", "if (true)"),
    ],
    run: onOneKey(restartAfterAcknowledging, { ahead: X }),
  },
  {
    bug: "a write with W 1 is acknowledged before a majority has its clock",
    problem: /in the end: "first", not "second"/,
    patches: [patch(PUT, "this.#awaitsClockSpread(written)", "false")],
    run: onOneKey(setAfterWriteToOneReplica, { ahead: A }),
  },
  {
    bug: "there is no second round to cover other actors",
    problem: /in the end: "new \| old", not "new"/,
    patches: [patch(PUT, "if (this.#covering.isNeeded)", "if (false)")],
    run: onOneKey(setOverAnotherActor),
  },
  {
    bug: "only versions trigger a second round, but version vector entries do not",
    problem: /B and C: "new \| old", not "new"/,
    patches: [patch(COVERING, " || (this.#reported !== null && !bytesEqual(known, entries))", "")],
    run: onOneKey(onlyVectorEntryIsLeft),
  },
  {
    bug: "the second round covers newer writes",
    problem: /in the end: "set", not "newer \| set"/,
    patches: [
      patch("algorithms/version/reconcile.ts", "contextUpTo(contextOf(held), clock - 1)", "contextOf(held)"),
      patch(COVERING, " && contextMaxClock(entries) < clock", ""),
    ],
    run: onOneKey(newerWriteBeforeSecondRound),
  },
  {
    bug: "a DEL writes nothing if differing record metadata merges to no value",
    problem: /B and C: "value", not ""/,
    patches: [patch(WRITES, "!hasLive(record, 0) && !read.isDivergent", "!hasLive(record, 0)")],
    run: onOneKey(repeatedDelete),
  },
  {
    bug: "the second round is not enqueued for other regions",
    problem: /the other region: "new \| old", not "new"/,
    patches: [patch("coordinator/write/replicated-write.ts", "this.#isEnqueued = false;", "")],
    run: onOneKey(secondRoundCrosses, { regions: 2 }),
  },
  {
    bug: "a write overtakes one that waits for a shared round",
    problem: /A and B: "second", not "third"/,
    patches: [patch(WRITES, "this.#groups.flush(storageKey);", "")],
    run: onOneKey(unsharedBehindSets),
  },
  {
    bug: "a region acknowledges a write in flight after its handover has begun",
    problem: /the answer: "OK", not "LOADING"/,
    patches: [
      patch(
        "coordinator/write/replicated-write.ts",
        "this.deps.placement.isHandedOver(this.#settings.namespace)",
        "false",
      ),
    ],
    run: onOneKey(regionLeavesInClockRound, { regions: 2 }),
  },
  {
    bug: "writes that have shared a clock round are not all forwarded",
    problem: /answers: "OK,OK,", not "OK,OK,OK"/,
    patches: [
      patch(WRITES, "one of write.group?.asked ?? [write]", "one of [write.group?.asked[0] ?? write]"),
    ],
    run: onOneKey(pipelineLosesReplica, { limits: { maxFallbacks: 2, hintsMax: DEFAULT_LIMITS.hintsMax } }),
  },
  {
    bug: "a coordinator that has become a replica acknowledges EACH_QUORUM without the other regions",
    problem: /acknowledged writes: \d+, not 0/,
    patches: [
      patch(
        "coordinator/write/replicated-write.ts",
        "(this.#regionWaiter === null || !this.#isEnqueued)",
        "!this.#isEnqueued",
      ),
    ],
    run: onOneKey(coordinatorBecomesReplica, { regions: 2 }),
  },
]);
