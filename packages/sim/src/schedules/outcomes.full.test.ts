/**
 * Tests that a conditional write that reaches two proposers takes effect once
 * (design/conditional-writes.md#retries). Each rule has a schedule that fails when the rule is patched out.
 */
import * as core from "@kvorum/core";
import type { ConditionalRequest } from "@kvorum/core";
import { toyChange } from "@kvorum/core/for-simulator";
import { expect, test } from "vitest";
import { patch } from "../mutants/mutant.ts";
import { keyBytes } from "../workloads/key-bytes.ts";
import type { CoreCode } from "../environment/core-code.ts";
import {
  A,
  B,
  BULKY_BYTES,
  C,
  F,
  FAR,
  type OneKey,
  REPLICAS,
  SUSPICION_MS,
  X,
  Y,
  onOneKey,
} from "./one-key.fixture.ts";
import { testPlanted } from "./planted.fixture.ts";
import { takeOver } from "./regions.fixture.ts";

const ASK = "coordinator/cas/conditional-dispatch.ts";
const PLAN = "coordinator/cas/plan.ts";

/** The size of a reply that is too large to be recorded. */
const UNRECORDED_BYTES = 66_000;
/** Keeps such a reply off the bulk link, so that messages stay in order. */
const ONE_LINK = { limits: { bulkBytesMin: 4 * UNRECORDED_BYTES } };

const CALLS_ALL_RECORDED = patch(
  PLAN,
  "return isChosen && evaluation !== OVER",
  "return evaluation !== OVER",
);
const TAKES_ANSWER_WITHOUT_REPLY = patch(PLAN, 'return "without-reply"', 'return "recorded"');
const ANSWERS_WHAT_IT_FINDS = [
  patch(
    "coordinator/cas/attempt.ts",
    "!plan.needsRound && !this.#hasLateJobs && promises.isClean",
    "plan.evaluations.every(({ clock, written }) => clock !== 0 && written === null)",
  ),
  CALLS_ALL_RECORDED,
];

/** A's proposal is chosen, but A falls silent before any other replica has the committed record. */
function proposerStopsBeforeCommit(k: OneKey): readonly string[] {
  k.ok(k.set(A, "0"));
  k.hold(A, [B, C], /REPLICATE /);
  k.hold(A, [X, Y]);
  k.expect("the increment", k.ok(k.incr(X)).value, "1");
  k.expect("B and C", k.values(Y), "1");
  return k.endsWith("1");
}

/**
 * Only A has accepted its own proposal. B finds the proposal there after A's restart, and then A goes down
 * again.
 */
function proposalAtOneAcceptor(k: OneKey): readonly string[] {
  k.ok(k.set(A, "0"));
  k.hold(A, [B, C], /ACCEPT /);
  k.hold(X, [B, C]);
  const incr = k.incr(X);
  k.pass(5);
  k.sim.member(A).kill();
  k.release(A);
  k.sim.member(A).boot();
  k.until("A's return", () => k.sim.isFullyUp([A, B, C]));
  k.hold(C, B);
  k.release(X, B);
  k.expect("the increment", k.ok(incr).value, "1");
  k.sim.member(A).kill();
  k.release(C, B);
  k.expect("the next increment", k.ok(k.incr(B)).value, "2");
  return k.wrong;
}

function refusedCopyArrivesLate(k: OneKey): readonly string[] {
  k.ok(k.set(A, "first"));
  k.hold(X, A);
  k.expect("SET NX", k.ended(k.conditional(X, "second", { condition: "absent" })).code, "CONDITION");
  k.ok(k.del(Y));
  return k.endsWith("");
}

/**
 * A refuses the request without a Paxos round. A's answer is late, so X has also sent the request to other
 * proposers, and those copies arrive later still.
 */
function refusalWhileCopyIsUnderWay(k: OneKey): readonly string[] {
  k.ok(k.set(A, "first"));
  k.hold(A, X);
  k.hold(X, [B, C], /CONDITIONAL/);
  const lock = k.conditional(X, "second", { condition: "absent" });
  k.pass(20);
  k.release(A, X);
  k.ok(k.del(Y));
  k.release();
  return k.endsWith(k.ended(lock).code === "OK" ? "second" : "");
}

function copyArrivesAfterItsOutcomeIsDropped(k: OneKey): readonly string[] {
  k.hold(X, A);
  k.ok(k.incr(X));
  k.ok(k.incr(X));
  return k.endsWith("2");
}

/**
 * The replies to the first increment's prepare are sent before a SET. A second increment arrives after the
 * SET, so it must not use those replies.
 */
function requestDuringPrepare(k: OneKey): readonly string[] {
  k.ok(k.incr(A));
  k.hold([B, C, X], A);
  k.incr(A);
  k.pass();
  k.ok(k.set(X, "10"));
  const second = k.incr(A);
  k.release([B, C], A);
  k.expect("the second increment", k.ok(second).value, "11");
  return k.endsWith("11");
}

function pipelinedRequestOvertakes(k: OneKey): readonly string[] {
  k.holdBulky(X, [A, B, C]);
  const first = k.request("v".repeat(BULKY_BYTES));
  const replies = [k.propose(X, first), k.propose(X, k.request("second", { follows: first }))];
  k.pass(5);
  k.release();
  for (const reply of replies) k.ok(reply);
  return k.endsWith("second");
}

/**
 * Y's clock is ahead, and Y falls silent, so the other members' clocks only count upwards from Y's. A and B
 * each run a program, with different results. B's attempt is chosen, and A answers. Before its attempt, A has
 * issued `padding` other timestamps.
 */
function twoAttempts(k: OneKey, padding: number): readonly string[] {
  const other = { key: keyBytes(k.script.keyAt(B, C, X)) };
  k.hold(Y, [A, B, C, X]);
  for (const member of [A, B, X]) k.ok(k.set(member, "", other));
  k.hold([B, C], A, /PREPARED/);
  k.hold(B, X, /CONDITIONAL_DONE/);
  k.hold(X, [B, C]);
  const reply = k.conditional(X, "", toyChange("now"));
  k.pass(10);
  k.hold(A, [B, C, X]);
  for (let i = 0; i < padding; i++) k.conditional(A, "", other);
  k.release([B, C], A);
  k.hold([B, C, X], A);
  k.release(X, B);
  k.until("B's commit", () => k.stored(C).length > 0);
  k.release([A, B, C, X], A);
  k.release(A);
  return k.endsWith(k.ok(reply).value);
}

/** For one of the paddings, both attempts have the same timestamp. */
function attemptsWithOneTimestamp(code: CoreCode): readonly string[] {
  return [0, 1, 2, 3, 4, 5].flatMap((padding) =>
    onOneKey((k) => twoAttempts(k, padding), { ahead: Y })(code),
  );
}

/**
 * A has decided a request with a large reply, and is slow to deliver it. B can only tell that the request has
 * ended.
 */
function largeAnswerIsLate(
  spec: Partial<ConditionalRequest>,
  code: string,
): (k: OneKey) => readonly string[] {
  return (k) => {
    k.hold(A, X);
    const write = k.request("v".repeat(UNRECORDED_BYTES));
    const asked = k.request("new", { ...spec, want: "before", follows: write });
    k.propose(X, write);
    const reply = k.propose(X, asked);
    k.propose(X, k.request("later", { follows: asked }));
    k.pass(100);
    k.release();
    k.expect("the reply", `${k.ended(reply).code} ${reply.value.length}`, `${code} ${UNRECORDED_BYTES}`);
    return k.endsWith("later");
  };
}

/**
 * For a large reply, the recorded outcome holds only the dot. The next proposer therefore cannot repeat the
 * reply, and must answer UNKNOWN.
 */
function largeAnswerIsLost(k: OneKey): readonly string[] {
  k.ok(k.set(A, "v".repeat(UNRECORDED_BYTES)));
  k.hold(A, X, /CONDITIONAL_DONE/);
  const swap = k.conditional(X, "new", { want: "before" });
  k.pass();
  k.sim.member(A).kill();
  k.expect("GETSET", k.ended(swap).code, "UNKNOWN");
  k.expect("B and C", k.values(Y), "new");
  return k.wrong;
}

/**
 * A failed condition's large reply is lost. The next proposer recomputes it, unless the pipeline has since
 * changed the key.
 */
function largeRefusalIsLost(isFollowed: boolean): (k: OneKey) => readonly string[] {
  return (k) => {
    k.hold(A, X, /CONDITIONAL_DONE/);
    const write = k.request("v".repeat(UNRECORDED_BYTES));
    const refused = k.request("new", { condition: "absent", want: "before", follows: write });
    k.propose(X, write);
    const reply = k.propose(X, refused);
    if (isFollowed) k.propose(X, k.request("later", { follows: refused }));
    k.pass(10);
    k.sim.member(A).kill();
    const { code, value } = k.ended(reply);
    k.expect(
      "SET NX GET",
      `${code} ${value.length}`,
      isFollowed ? "QUORUM 0" : `CONDITION ${UNRECORDED_BYTES}`,
    );
    return k.wrong;
  };
}

/**
 * A has decided the increment, but X has not received the answer. Then another region takes over. The
 * increment must not be applied again.
 */
function anotherRegionTakesOver(k: OneKey): readonly string[] {
  k.hold(A, X, /CONDITIONAL_DONE/);
  k.hold(X, [B, C, ...FAR], /CONDITIONAL/);
  const incr = k.conditional(X, "", { ...toyChange("increment"), timeoutMs: 30_000 });
  k.pass();
  takeOver(k.script, A, "region-2");
  k.pass(300);
  k.lose(X, REPLICAS);
  k.release();
  k.ended(incr);
  k.pass(300);
  return k.endsWith("1");
}

/**
 * The deciding region is lost with the outcome of an increment, whose value the other region has. It must not
 * be applied again.
 */
function decidingRegionIsLost(k: OneKey): readonly string[] {
  k.hold(REPLICAS, F, /CONDITIONAL_DONE/);
  const incr = k.conditional(F, "", { ...toyChange("increment"), timeoutMs: 30_000 });
  k.pass(100);
  const members = [A, B, C, X, Y];
  // The others abandon the region while F still waits for its proposer.
  const [, viaMember, ...others] = FAR;
  for (const one of members) for (const other of [viaMember, ...others]) k.sim.cut(one, other);
  k.pass(SUSPICION_MS);
  k.sim.member(viaMember).process?.api?.changeMembers({ kind: "abandon", members }, 5_000, () => undefined);
  k.ended(incr);
  k.expect("the increment", `${incr.code} ${incr.value}`, "UNKNOWN ");
  return k.wrong;
}

test("a request is not applied again after a takeover", () => {
  expect(onOneKey(anotherRegionTakesOver, { regions: 2 })(core)).toEqual([]);
});

testPlanted([
  {
    bug: "a proposer ignores recorded outcomes",
    problem: /the increment: "2", not "1"/,
    patches: [patch(PLAN, "const outcome = outcomes.find(requester, id);", "const outcome = null;")],
    run: onOneKey(proposerStopsBeforeCommit),
  },
  {
    bug: "an outcome is repeated before its record is committed",
    problem: /B and C: "0", not "1"/,
    patches: ANSWERS_WHAT_IT_FINDS,
    run: onOneKey(proposerStopsBeforeCommit),
  },
  {
    bug: "an outcome is repeated before it is chosen",
    problem: /the next increment: "1", not "2"/,
    patches: ANSWERS_WHAT_IT_FINDS,
    run: onOneKey(proposalAtOneAcceptor),
  },
  {
    bug: "the second proposer does not record a refusal",
    problem: /in the end: "second", not ""/,
    patches: [patch(PLAN, "needsRound ||= mustRecord ||", "needsRound ||="), CALLS_ALL_RECORDED],
    run: onOneKey(refusedCopyArrivesLate),
  },
  {
    bug: "an unrecorded reply is accepted while a duplicate request is in flight",
    problem: /in the end: "second", not ""/,
    patches: [patch("coordinator/cas/proposer-answer.ts", 'isOnlyCopy ? "final" : "unconfirmed"', '"final"')],
    run: onOneKey(refusalWhileCopyIsUnderWay),
  },
  {
    bug: "a request below the floor is decided again",
    problem: /in the end: "3", not "2"/,
    patches: [patch(PLAN, "if (outcomes.isOver(requester, id))", "if (false)")],
    run: onOneKey(copyArrivesAfterItsOutcomeIsDropped),
  },
  {
    bug: "a request joins a prepare that was sent before the request arrived",
    problem: /the second increment/,
    patches: [
      patch(
        "coordinator/cas/batch.ts",
        "this.jobs = this.jobs.filter(",
        "this.jobs = this.jobs.concat(this.#queue.splice(0)).filter(",
      ),
    ],
    run: onOneKey(requestDuringPrepare),
  },
  {
    bug: "a pipelined request is decided before the one that it follows",
    problem: /in the end: "v/,
    patches: [patch(PLAN, "return after === 0 ||", "return true ||")],
    run: onOneKey(pipelinedRequestOvertakes),
  },
  {
    bug: "an answer that was left out of the outcomes is repeated as nil",
    problem: /GETSET: "OK", not "UNKNOWN"/,
    patches: [patch(PLAN, "if (!outcome.isLeftOut)", "if (true)")],
    run: onOneKey(largeAnswerIsLost, ONE_LINK),
  },
  {
    bug: "a proposer mistakes another proposer's attempt for its own if their timestamps are equal",
    problem: /in the end: /,
    patches: [
      patch(
        PLAN,
        "({ attempt }) => compareStamps(attempt, outcome.attempt) === 0",
        "({ clock }) => clock === outcome.clock",
      ),
    ],
    run: attemptsWithOneTimestamp,
  },
  {
    bug: "a write ends in UNKNOWN although its first proposer still has the reply",
    problem: /the reply: "UNKNOWN/,
    patches: [TAKES_ANSWER_WITHOUT_REPLY],
    run: onOneKey(largeAnswerIsLate({}, "OK"), ONE_LINK),
  },
  {
    bug: "a failed condition ends in QUORUM although its first proposer still has the reply",
    problem: /the reply: "QUORUM/,
    patches: [TAKES_ANSWER_WITHOUT_REPLY],
    run: onOneKey(largeAnswerIsLate({ condition: "absent" }, "CONDITION"), ONE_LINK),
  },
  {
    bug: "a lost reply is not recomputed",
    problem: /SET NX GET: "QUORUM/,
    patches: [patch(PLAN, "outcomes.hasWriteAfter(requester, envelope.id)", "true")],
    run: onOneKey(largeRefusalIsLost(false), ONE_LINK),
  },
  {
    bug: "a lost reply is computed after a later write of its pipeline",
    problem: /SET NX GET: "CONDITION 5", not "QUORUM 0"/,
    patches: [patch(PLAN, "outcomes.hasWriteAfter(requester, envelope.id)", "false")],
    run: onOneKey(largeRefusalIsLost(true), ONE_LINK),
  },
  {
    bug: "a request that may have taken effect is sent to another region",
    problem: /the increment: "OK 2"/,
    patches: [patch(ASK, "if (!this.#hasOpenCopy)", "if (true)")],
    run: onOneKey(decidingRegionIsLost, { regions: 2 }),
  },
]);
