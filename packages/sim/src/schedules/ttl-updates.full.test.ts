/**
 * Tests EXPIRE and PERSIST concurrent with other writes (design/conditional-writes.md#ttl-updates). Each rule
 * has a schedule that fails when the rule is patched out.
 */
import * as core from "@kvorum/core";
import { ALL, type ConditionalRequest, QUORUM, fingerprintOf } from "@kvorum/core";
import { toyChange } from "@kvorum/core/for-simulator";
import { expect, test } from "vitest";
import { patch } from "../mutants/mutant.ts";
import { FAST_GC } from "../scenarios/tombstone-gc.ts";
import {
  A,
  B,
  C,
  F,
  FAR,
  type OneKey,
  type OneKeyOptions,
  REPLICAS,
  X,
  Y,
  onOneKey,
} from "./one-key.fixture.ts";
import { testPlanted } from "./planted.fixture.ts";

const ACCEPTOR = "replication/replica/cas-acceptor.ts";
const TTL_UPDATE = "coordinator/write/ttl-update.ts";
const TTL = "algorithms/version/ttl.ts";
const DISPLACED = "algorithms/version/displaced.ts";
const VERDICT = "coordinator/cas/evaluate.ts";
const REPLICATE = /REPLICATE /;
const HOUR_MS = 3_600_000;

function expireDuringSet(k: OneKey): readonly string[] {
  k.ok(k.set(A, "old"));
  k.hold(A, [B, C], REPLICATE);
  const expire = k.expire(A, k.in(HOUR_MS));
  k.pass();
  k.ok(k.set(B, "new"));
  k.release();
  k.ok(expire);
  return k.endsWith("new", 0);
}

/**
 * Interleaves an EXPIRE with a conditional write: the write is decided, the EXPIRE is acknowledged, and only
 * then the write is committed. Returns the EXPIRE's expiry time.
 */
function expireWithin(k: OneKey, write: () => ReturnType<OneKey["incr"]>): number {
  k.ok(k.set(A, "1", { expiryMs: k.in(HOUR_MS) }));
  k.hold(A, [B, C], /ACCEPT /);
  const reply = write();
  k.pass(5);
  const expiryMs = k.in(3 * HOUR_MS);
  k.ok(k.expire(X, expiryMs));
  k.expect("after the EXPIRE", k.values(X), "1");
  k.release();
  k.ok(reply);
  return expiryMs;
}

function expireWithinIncrement(k: OneKey): readonly string[] {
  const expiryMs = expireWithin(k, () => k.incr(A));
  return k.endsWith("2", expiryMs);
}

/**
 * A reader has seen the old value with the EXPIRE applied, so the SET XX is ordered after the EXPIRE, and its
 * own expiry must win.
 */
function expireWithinSetIfPresent(k: OneKey): readonly string[] {
  const expiryMs = k.in(2 * HOUR_MS);
  expireWithin(k, () => k.conditional(A, "new", { condition: "present", expiryMs }));
  return k.endsWith("new", expiryMs);
}

/** Races EXPIRE GT with a plain EXPIRE. In either order, the key must end with the later expiry. */
function expireWithinExpireIfGreater(k: OneKey): readonly string[] {
  const expiryMs = expireWithin(k, () =>
    k.conditional(A, "", toyChange("expire-if-earlier", k.in(2 * HOUR_MS))),
  );
  return k.endsWith("1", expiryMs);
}

/** The condition of a transaction that has watched the key from now on. */
function watched(k: OneKey): Partial<ConditionalRequest> {
  const read = k.get(A);
  return { condition: "fingerprint", operand: fingerprintOf(read.versions(), read.nowMs) };
}

function expireWithinWatchedSet(k: OneKey): readonly string[] {
  const expiryMs = expireWithin(k, () => k.conditional(A, "new", watched(k)));
  return k.endsWith("new", expiryMs);
}

/**
 * A transaction has found the watched key unchanged, so it is ordered before an EXPIRE that arrives now. A
 * read after that EXPIRE must therefore see the transaction.
 */
function readAfterExpireDuringTransaction(k: OneKey): readonly string[] {
  k.ok(k.set(A, "old"));
  k.hold(A, [B, C, X], /ACCEPT /);
  const exec = k.conditional(A, "new", watched(k));
  k.pass(5);
  const expiryMs = k.in(HOUR_MS);
  k.hold(A, X);
  k.ok(k.expire(X, expiryMs, { w: QUORUM }));
  const value = k.values(X);
  k.release();
  k.expect("EXEC", k.ended(exec).code, value === "old" ? "CONDITION" : "OK");
  return k.endsWith(value, expiryMs);
}

/**
 * The value expires while its TTL extension is in flight. A DEL at that moment finds no value, but must still
 * win.
 */
function deleteWhileExtended(k: OneKey): readonly string[] {
  k.ok(k.set(A, "value", { expiryMs: k.in(100), w: 3 }));
  k.hold(A, [B, C], /ACCEPT /);
  const extension = k.expire(A, k.in(HOUR_MS), { w: QUORUM });
  k.pass(150);
  k.ok(k.del(X));
  k.release();
  k.ok(extension);
  return k.endsWith("");
}

function replicaFreesPersistedValue(k: OneKey): readonly string[] {
  const value = "v".repeat(100);
  k.ok(k.set(A, value, { expiryMs: k.in(2_000), w: 3 }));
  for (const other of [A, B]) k.sim.cut(C, other);
  k.ok(k.expire(A, 0));
  if (!k.sim.passUntil(60_000, () => k.stored(C)[0]?.kind === "tombstone"))
    throw new Error("C did not free the value");
  k.sim.healAll();
  return k.endsWith(value, 0);
}

function lockExpiresWhileExtended(k: OneKey): readonly string[] {
  k.ok(k.conditional(A, "first", { condition: "absent", expiryMs: k.in(100) }));
  k.hold(X, REPLICAS, REPLICATE);
  const extension = k.expire(X, k.in(HOUR_MS));
  k.pass(150);
  k.ok(k.conditional(Y, "second", { condition: "absent" }));
  k.release();
  k.expect("the extension", k.ended(extension).code, "UNKNOWN");
  return k.endsWith("second", 0);
}

function incrementAfterLateExpiry(k: OneKey): readonly string[] {
  k.ok(k.set(A, "1"));
  k.hold(X, REPLICAS, REPLICATE);
  const expire = k.expire(X, k.in(10));
  k.pass(20);
  k.ok(k.incr(A));
  k.release();
  k.ok(expire);
  k.expect("the ledger", k.ledger(), "2");
  return k.endsWith("");
}

/**
 * An EXPIRE has reached only A, which therefore refuses an EXPIRE NX and then falls silent. B repeats that
 * refusal, so B and C must have the EXPIRE by then.
 */
function refusalDependsOnTtlUpdate(k: OneKey): readonly string[] {
  const expiryMs = k.in(HOUR_MS);
  k.ok(k.set(A, "value"));
  k.hold([X, A], [B, C], REPLICATE);
  k.expire(X, expiryMs);
  k.pass();
  k.hold(A, Y);
  const spec = toyChange("expire-if-none", k.in(60_000));
  k.expect("EXPIRE NX", k.ended(k.conditional(Y, "", spec)).value, "0");
  k.expect("the expiry at B and C", k.get(Y).newestLive()?.expiryMs, expiryMs);
  return k.wrong;
}

function shortExpiryWhileClocksAreAhead(k: OneKey): readonly string[] {
  k.ok(k.incr(A));
  k.ok(k.expire(A, k.in(1_000)));
  k.expect("the ledger", k.ledger(), "");
  return k.wrong;
}

/**
 * The EXPIRE reaches only C, and the increment only A and B. The two writes are first merged by the proposer
 * of the next increment.
 */
function proposerMeetsLateExpiry(k: OneKey): readonly string[] {
  k.ok(k.set(A, "1"));
  k.hold(X, [A, B], REPLICATE);
  k.expire(X, k.in(10));
  k.pass(20);
  k.hold([A, C], [A, C]);
  k.ok(k.incr(A));
  k.lose(A, C);
  k.release(C, A);
  k.hold(B, A);
  k.expect("the next increment", k.ok(k.incr(A)).value, "1");
  k.release();
  k.expect("the ledger", k.ledger(), "2");
  return k.wrong;
}

const OLD = "old";

/**
 * Ways in which a client creates a key again after it has found the key expired. Each leaves the value "1".
 */
const RECREATIONS = {
  SET: (k) => k.ok(k.set(A, "1")),
  "SET NX": (k) => k.ok(k.conditional(X, "1", { condition: "absent" })),
  INCR: (k) => k.ok(k.incr(A)),
  "a write with a context": (k) => k.ok(k.set(X, "1", { context: k.get(X).token() })),
  "a write with a context that is sent after the regions have reconnected": (k) => {
    const context = k.get(X).token();
    k.sim.healAll();
    k.sim.passUntil(60_000, () => k.values(A, { r: ALL }) === OLD);
    k.ok(k.set(X, "1", { context }));
  },
  "two writes": (k) => [k.ok(k.incr(A)), k.ok(k.set(B, "1"))],
  "a value that expires too": (k) => [
    k.ok(k.set(A, "0", { expiryMs: k.in(100) })),
    k.pass(200),
    k.ok(k.incr(A)),
  ],
} satisfies Record<string, (k: OneKey) => unknown>;

/** The second region extends a value while it is cut off, and the value expires in the first region. */
function recreatedWhileExtended(recreate: (k: OneKey) => unknown, options: OneKeyOptions = {}) {
  const schedule = (k: OneKey): readonly string[] => {
    k.ok(k.set(A, OLD, { expiryMs: k.in(2_000) }));
    k.until("the other region", () => k.values(F) === OLD);
    for (const near of [...REPLICAS, X, Y]) for (const far of FAR) k.sim.cut(near, far);
    k.ok(k.expire(F, k.in(HOUR_MS)));
    k.pass(3_000);
    recreate(k);
    k.sim.healAll();
    k.sim.passUntil(60_000, () => k.values(F) === "1");
    k.expect("the extended value is in the ledger", k.ledger() === OLD, true);
    return k.endsWith("1", 0);
  };
  return onOneKey(schedule, { regions: 2, ...options });
}

test.each(Object.entries(RECREATIONS))(
  "the ledger has an extended value that is replaced by %s",
  (_, recreate) => {
    expect(recreatedWhileExtended(recreate)(core)).toEqual([]);
  },
);

/** A rate limiter starts three windows, and its counter is finally overwritten. No value is lost. */
function windowsExpire(k: OneKey): readonly string[] {
  for (const at of [A, B, X]) {
    k.pass(700);
    k.expect("the first count of a window", k.ok(k.incr(at)).value, "1");
    k.ok(k.expire(at, k.in(100), { w: QUORUM }));
    k.ok(k.incr(at));
  }
  k.ok(k.set(A, "0"));
  k.expect("the ledger", k.ledger(), "");
  return k.wrong;
}

const NOT_LOGGED = /the extended value is in the ledger: false/;

test("a later TTL update wins over a freed value", () => {
  expect(onOneKey(replicaFreesPersistedValue, { limits: FAST_GC })(core)).toEqual([]);
});

testPlanted([
  {
    bug: "a write does not record the expiry that it has seen",
    problem: NOT_LOGGED,
    patches: [patch(TTL, "expiryMs <= nowMs ? expiryMs : 0", "0")],
    run: recreatedWhileExtended(RECREATIONS["SET NX"], { policy: "lww" }),
  },
  {
    bug: "a write forgets the expiry that the write before it has seen",
    problem: NOT_LOGGED,
    patches: [patch(TTL, "versionSeenExpiryMs(held, at),", "")],
    run: recreatedWhileExtended(RECREATIONS["two writes"]),
    isNightly: true,
  },
  {
    bug: "a write with a context records its coordinator's TTL instead of its client's",
    problem: NOT_LOGGED,
    patches: [patch("coordinator/write/build-record.ts", "seen.dots.length === 0", "false")],
    run: recreatedWhileExtended(
      RECREATIONS["a write with a context that is sent after the regions have reconnected"],
    ),
    isNightly: true,
  },
  {
    bug: "the ledger records the values that were written after a key had expired",
    problem: /the ledger: "1/,
    patches: [patch(DISPLACED, "(version.seenExpiryMs ?? 0)", "0")],
    run: onOneKey(windowsExpire),
  },
  {
    bug: "EXPIRE writes the value again",
    problem: /in the end: "new \| old", not "new"/,
    patches: [
      patch(
        TTL_UPDATE,
        "import { updateTtl }",
        'import { writeOver } from "./build-record.ts"; import { updateTtl }',
      ),
      patch(
        TTL_UPDATE,
        "updateTtl(record, read.nowMs, expiryMs, { clock: issued, member: self })",
        "writeOver(record, new Uint8Array(0), { ...this.#before, expiryMs, dot: { member: self, start: issuer.actorStart, clock: issued } }, 0).record",
      ),
    ],
    run: onOneKey(expireDuringSet),
  },
  {
    bug: "a TTL update applies only to the dot that it read",
    problem: /the expiry: /,
    patches: [patch(TTL, "{ ttlOrigin, expiryMs } of others", "{ ttlOrigin, expiryMs } of []")],
    run: onOneKey(expireWithinIncrement),
  },
  {
    bug: "SET XX inherits the TTL updates of the old value",
    problem: /the expiry: /,
    patches: [patch(VERDICT, "keepsTtl && !isFirstGlobal ? live : null", "live")],
    run: onOneKey(expireWithinSetIfPresent),
  },
  {
    bug: "EXPIRE GT discards concurrent TTL updates of the value",
    problem: /the expiry: /,
    patches: [patch(VERDICT, "keepsTtl && !isFirstGlobal ? live : null", "null")],
    run: onOneKey(expireWithinExpireIfGreater),
  },
  {
    bug: "a watched transaction undoes a TTL update that it has not seen",
    problem: /the expiry: 0/,
    patches: [patch(VERDICT, ' || request.condition === "fingerprint";', ";")],
    run: onOneKey(expireWithinWatchedSet),
  },
  {
    bug: "EXPIRE bypasses Paxos",
    problem: /EXEC: "OK", not "CONDITION"/,
    patches: [patch("coordinator/coordinator.ts", "w === QUORUM && isLocal", "false")],
    run: onOneKey(readAfterExpireDuringTransaction),
  },
  {
    bug: "DEL of an expired value writes nothing",
    problem: /in the end: "value", not ""/,
    patches: [patch("coordinator/write/writes.ts", "!hasLive(record, 0)", "live === null")],
    run: onOneKey(deleteWhileExtended),
  },
  {
    bug: "a TTL update is acknowledged although the old expiry has passed",
    problem: /the extension: "OK", not "UNKNOWN"/,
    patches: [patch(TTL_UPDATE, "this.#isUpdated && before !== null", "false")],
    run: onOneKey(lockExpiresWhileExtended),
  },
  {
    bug: "the ledger misses a write that a TTL update expires before the write's own timestamp",
    problem: /the ledger: "", not "2"/,
    patches: [patch(DISPLACED, 'updated?.kind !== "value" ||', "true ||")],
    run: onOneKey(incrementAfterLateExpiry),
  },
  {
    bug: "an accepted record counts as committed although its TTL update is not",
    problem: /the expiry at B and C/,
    patches: [
      patch(
        ACCEPTOR,
        "import { supersedes }",
        'import { contextDominates, contextOf } from "../../index.ts"; import {}',
      ),
      patch(
        ACCEPTOR,
        "supersedes(committed, record)",
        "contextDominates(contextOf(committed), contextOf(record))",
      ),
    ],
    run: onOneKey(refusalDependsOnTtlUpdate),
  },
  {
    bug: "the ledger records a write that a later EXPIRE has read",
    problem: /the ledger: "1", not ""/,
    patches: [patch(DISPLACED, "return clock <= dot.clock ?", "return true ?")],
    run: onOneKey(shortExpiryWhileClocksAreAhead, { ahead: X }),
  },
  {
    bug: "the ledger misses a write that expires in a proposer's merge",
    problem: /the ledger: "", not "2"/,
    patches: [patch("coordinator/cas/promises.ts", "this.#allSame && carried.length === 0", "true")],
    run: onOneKey(proposerMeetsLateExpiry),
  },
]);
