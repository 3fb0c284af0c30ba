/**
 * Tests plain writes concurrent with conditional writes
 * (design/conditional-writes.md#ordering-with-plain-writes). Each rule has a schedule that fails when the
 * rule is patched out.
 */
import * as core from "@kvorum/core";
import { expect, test } from "vitest";
import { patch } from "../mutants/mutant.ts";
import { FAST_GC } from "../scenarios/tombstone-gc.ts";
import { A, B, BULKY_BYTES, C, F, FAR, type OneKey, REPLICAS, X, Y, onOneKey } from "./one-key.fixture.ts";
import { testPlanted } from "./planted.fixture.ts";

const VERDICT = "coordinator/cas/evaluate.ts";
const PROPOSAL = "coordinator/cas/proposal-operation.ts";
const LOGS = "if (entries.length === 0)";
const STORES = 'for (const entry of entries) this.deps.ledger.store(this.#key, entry, "fsync");';
const NEAR = [...REPLICAS, X, Y];
const CROSSING_MS = 300;

const NO_FLOOR = patch(VERDICT, "Math.max(0, clock - Math.floor(inFlightMs) * HLC_TICKS)", "0");

/**
 * An increment reads the key, a DEL is acknowledged, and then the increment gets a higher timestamp. The DEL
 * must still win.
 */
function deleteWithinIncrement(k: OneKey): readonly string[] {
  k.ok(k.set(A, "1"));
  k.hold([B, C, X], A);
  const incr = k.incr(A);
  k.pass();
  k.ok(k.del(X));
  k.pass();
  k.release([B, C], A);
  k.expect("the increment", k.ok(incr).value, "2");
  return k.endsWith("");
}

/**
 * Makes a SET reach only C, and kills its coordinator. Messages from C to A are held back until the caller
 * releases them.
 */
function setOnlyAtC(k: OneKey): void {
  k.hold(X, [A, B], /REPLICATE /);
  k.set(X, "set");
  k.pass();
  k.sim.member(X).kill();
  k.hold(C, A);
}

function oldSetTurnsUp(k: OneKey): readonly string[] {
  k.ok(k.set(A, "1"));
  setOnlyAtC(k);
  k.pass(FAST_GC.recordAgeMsMax / 2);
  k.ok(k.incr(A));
  return k.endsWith("2 | set");
}

function lockOnPartlyPurgedKey(k: OneKey): readonly string[] {
  k.ok(k.set(A, "old"));
  k.hold(A, C, / Purge count/);
  k.ok(k.del(A));
  if (!k.sim.passUntil(120_000, () => k.stored(A).length + k.stored(B).length === 0))
    throw new Error("A and B did not purge the tombstone");
  k.expect("versions at C", k.stored(C).length, 1);
  // The lock must be decided without C's tombstone.
  k.hold(C, A);
  k.ok(k.conditional(A, "lock", { condition: "absent" }));
  k.lose(A, C);
  return k.endsWith("lock");
}

function remoteSetDuringIncrement(k: OneKey): readonly string[] {
  k.hold(FAR, NEAR);
  k.ok(k.set(F, "far"));
  k.ok(k.incr(A));
  k.release();
  k.pass(CROSSING_MS);
  return k.endsWith("1 | far");
}

function incrementMissesWriteToOneReplica(k: OneKey): readonly string[] {
  const value = "v".repeat(BULKY_BYTES);
  k.ok(k.set(A, "1"));
  k.holdBulky(X, [A, B]);
  k.ok(k.set(X, value, { w: 1 }));
  k.hold(C, A);
  k.expect("the increment", k.ok(k.incr(A)).value, "2");
  k.release();
  k.expect("the ledger", k.ledger(), "2");
  return k.endsWith(value);
}

/**
 * In clock order: a local SET, a write in the other region, and an increment that has seen only the latter.
 */
function incrementOfFarWrite(k: OneKey): readonly string[] {
  setOnlyAtC(k);
  k.ok(k.set(F, "10"));
  k.until("the remote write", () => k.stored(A).length > 0);
  // The increment sees only what is committed, so A's fsync must end first.
  k.pass();
  k.expect("the increment", k.ok(k.incr(A)).value, "11");
  return k.endsWith("11");
}

/** Leaves the siblings "one" and "two" on the key. */
function twoSiblings(k: OneKey): void {
  k.ok(k.set(A, "first"));
  const context = k.get(A).token();
  for (const value of ["one", "two"]) k.ok(k.set(A, value, { context }));
  k.pass();
}

/**
 * A proposes a write that replaces two siblings, and loses power as soon as B has accepted it, or gives up if
 * its disk is too slow. Another member completes the write.
 */
function proposerOfOverwriteFails(isDiskSlow: boolean): (k: OneKey) => readonly string[] {
  return (k) => {
    twoSiblings(k);
    const proposer = k.sim.member(A);
    k.hold([B, C], A, /ACCEPTED /);
    const write = k.conditional(X, "new", { condition: "present" });
    if (isDiskSlow) {
      k.hold([B, C], A);
      k.pass();
      proposer.disk.holdSyncs(true);
      k.hold([B, C], A, /ACCEPTED /);
    }
    k.pass();
    proposer.powerCut("everything");
    proposer.disk.holdSyncs(false);
    k.release();
    k.ok(write);
    proposer.boot();
    k.endsWith("new");
    k.expect("the ledger", k.ledger(), "one | two");
    return k.wrong;
  };
}

/**
 * A write times out while its proposer waits for the acceptors' ledgers. Its client is told that nothing was
 * written.
 */
function timeoutWhileLogging(k: OneKey): readonly string[] {
  twoSiblings(k);
  k.hold(A, [B, C], /StoreConflict /);
  const write = k.conditional(A, "new", { timeoutMs: 20 });
  // Another request of the same batch keeps the operation alive after the timeout.
  const other = k.conditional(A, "other", { condition: "absent" });
  k.until("the timeout", () => write.code !== "");
  k.release();
  k.expect("the other write", k.ended(other).code, "CONDITION");
  k.expect("the write", write.code, "TIMEOUT");
  return k.endsWith("one | two");
}

test("a SET from another region does not replace a conditional write", () => {
  expect(onOneKey(remoteSetDuringIncrement, { regions: 2 })(core)).toEqual([]);
});

test("the ledger records a conditional write that an older SET overtakes", () => {
  expect(onOneKey(incrementMissesWriteToOneReplica)(core)).toEqual([]);
});

test("an increment replaces the write from another region that it has read", () => {
  expect(onOneKey(incrementOfFarWrite, { regions: 2, policy: "lww" })(core)).toEqual([]);
});

testPlanted([
  {
    bug: "a conditional write is ordered by its own timestamp",
    problem: /in the end: "2", not ""/,
    patches: [patch(VERDICT, "baseOf(record, clock, rules))", "{ clock, member: 0, region: rules.region })")],
    run: onOneKey(deleteWithinIncrement),
  },
  {
    bug: "a base has no lower bound, and an old SET arrives",
    problem: /in the end: "set", not "2 \| set"/,
    patches: [NO_FLOOR],
    run: onOneKey(oldSetTurnsUp, { limits: { ...FAST_GC, repairIntervalMs: 1e9, hintsMax: 0 } }),
  },
  {
    bug: "a base has no lower bound, and one replica has not purged a tombstone",
    problem: /in the end: "", not "lock"/,
    patches: [NO_FLOOR],
    run: onOneKey(lockOnPartlyPurgedKey, { limits: FAST_GC }),
  },
  {
    bug: "the proposer logs replaced siblings only when it commits",
    problem: /the ledger: "", not "one \| two"/,
    patches: [
      patch(PROPOSAL, LOGS, "if (true)"),
      patch(
        PROPOSAL,
        'this.#enter("committing");',
        `this.#enter("committing"); const entries = this.#attempt.entriesOfDropped(this.deps, this.#key, { ...proposal.plan, jobs: [] }); ${STORES}`,
      ),
    ],
    run: onOneKey(proposerOfOverwriteFails(false)),
  },
  {
    bug: "the proposer sends ACCEPT before its ledger entries are on disk",
    problem: /the ledger: "", not "one \| two"/,
    patches: [patch(PROPOSAL, LOGS, `${STORES} if (true)`)],
    run: onOneKey(proposerOfOverwriteFails(true)),
  },
  {
    bug: "a write that timed out while the ledger was fsynced is proposed",
    problem: /in the end: "new", not "one \| two"/,
    patches: [patch(PROPOSAL, "this.#batch.jobs.some(({ isDone }) => isDone)", "false")],
    run: onOneKey(timeoutWhileLogging),
  },
]);
