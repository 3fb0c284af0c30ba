/**
 * Measures, in fsyncs, the cost of a hot key whose clients wait for each answer before they send the next
 * request (`core/src/coordinator/operation/shared-rounds.ts`), and tests that two proposers do not compete
 * for a key without need or without end.
 */
import { toyChange } from "@kvorum/core/for-simulator";
import { patch } from "../mutants/mutant.ts";
import { CALM_NETWORK } from "../scenarios/script.ts";
import { A, B, type OneKey, REPLICAS, type Reply, X, Y, onOneKey } from "./one-key.fixture.ts";
import { testPlanted } from "./planted.fixture.ts";

const CLIENTS = 20;
const REQUESTS = 1_000;
const NO_LINGER = patch("coordinator/operation/linger.ts", "ANSWERED_MIN = 4", "ANSWERED_MIN = 1e9");

/**
 * Returns a schedule that checks that all clients share each round, apart from the first few. `syncsPerRound`
 * is the number of fsyncs per round at the first replica, which takes part in every round.
 */
function closedLoop(ask: (k: OneKey) => Reply, syncsPerRound: number): (k: OneKey) => readonly string[] {
  return (k) => {
    const syncs = (): number => k.sim.member(A).process?.api?.status().storage.syncs ?? NaN;
    const before = syncs();
    let open: Reply[] = [];
    for (let asked = 0; asked < REQUESTS; k.pass(0.01)) {
      open = open.filter(({ code }) => code !== "OK");
      if (open.length === CLIENTS) continue;
      open.push(ask(k));
      asked++;
    }
    const rounds = (syncs() - before) / syncsPerRound;
    return rounds <= (1.2 * REQUESTS) / CLIENTS ? [] : [`${rounds} rounds for ${REQUESTS} requests`];
  };
}

/**
 * The proposer's answers have been taking 12 ms, as they do under load. A pause of the same length must then
 * not send the request to a second proposer.
 */
function busyProposer(k: OneKey): readonly string[] {
  const holdSyncs = (isHeld: boolean): void => {
    for (const replica of REPLICAS) k.sim.member(replica).disk.holdSyncs(isHeld);
  };
  for (let round = 0; round < 100; round++) {
    holdSyncs(true);
    const reply = k.incr(B);
    k.pass(12);
    holdSyncs(false);
    k.ok(reply);
  }
  k.sim.member(A).pause();
  const reply = k.incr(B);
  k.pass(12);
  k.sim.member(A).resume();
  k.ok(reply);
  k.expect(
    "requests to a second proposer",
    k.sim.member(B).process?.api?.status().counters.repeatedConditionals,
    0,
  );
  return k.wrong;
}

/**
 * Disks and links are so slow that a round takes some 400 ms. X cannot reach the first proposer, and asks the
 * second. The two preempt each other, and both must still finish before the deadline.
 */
function slowRounds(k: OneKey): readonly string[] {
  k.sim.cut(X, A);
  k.pass(2_000);
  for (let round = 0; round < 50; round++) {
    const spec = { ...toyChange("increment"), timeoutMs: 10_000 };
    const replies = [X, Y].map((member) => k.conditional(member, "", spec));
    while (replies.some(({ code }) => code === "")) k.pass(5);
    for (const reply of replies) k.ok(reply);
  }
  return k.wrong;
}

testPlanted([
  {
    bug: "the clients of a hot key split into two alternating groups",
    problem: /rounds for \d+ requests/,
    patches: [NO_LINGER],
    run: onOneKey(closedLoop((k) => k.set(B, "value"), 1)),
  },
  {
    bug: "the clients of a hot counter split into two alternating groups",
    problem: /rounds for \d+ requests/,
    patches: [NO_LINGER],
    run: onOneKey(closedLoop((k) => k.incr(B), 2)),
  },
  {
    bug: "a busy proposer is replaced after a pause shorter than its usual response time",
    problem: /requests to a second proposer: 1, not 0/,
    patches: [patch("coordinator/cas/proposer-hedges.ts", "TOLERATED_TIMES = 2", "TOLERATED_TIMES = 0")],
    run: onOneKey(busyProposer),
  },
  {
    bug: "the longest backoff is shorter than a round, so two proposers preempt each other until the deadline",
    problem: /the answer: "TIMEOUT", not "OK"/,
    patches: [patch("coordinator/cas/backoff.ts", "BACKOFF_ANSWERS_MAX = 16", "BACKOFF_ANSWERS_MAX = 0")],
    run: onOneKey(slowRounds, {
      disk: { writeUs: 20, readUs: 20, syncUs: 100_000 },
      network: { ...CALM_NETWORK, delayUsMin: 60_000, delayUsMean: 10_000 },
    }),
  },
]);
