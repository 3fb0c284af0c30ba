/** Measures, in fsyncs, the cost of a hot key whose clients wait for each answer before they send the next request (ADR 60). */
import { patch } from "../mutants/mutant.ts";
import { A, B, C, type OneKey, REPLICAS, type Reply, onOneKey } from "./one-key.fixture.ts";
import { testPlanted } from "./planted.fixture.ts";

const CLIENTS = 20;
const REQUESTS = 1_000;
const NO_LINGER = patch("coordinator/operation/linger.js", "ANSWERED_MIN = 4", "ANSWERED_MIN = 1e9");

/**
 * Returns a schedule that checks that all clients share each round, apart from the first few. `syncsPerRound` is the
 * number of fsyncs per round at each replica.
 */
function closedLoop(ask: (k: OneKey) => Reply, syncsPerRound: number): (k: OneKey) => readonly string[] {
  return (k) => {
    const syncs = (): number => k.world.member(C).process?.api?.status().storage.syncs ?? NaN;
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
 * The proposer's answers have been taking 12 ms, as they do under load. A pause of the same length must then not send
 * the request to a second proposer.
 */
function busyProposer(k: OneKey): readonly string[] {
  const holdSyncs = (isHeld: boolean): void => {
    for (const replica of REPLICAS) k.world.member(replica).disk.holdSyncs(isHeld);
  };
  for (let round = 0; round < 100; round++) {
    holdSyncs(true);
    const reply = k.incr(B);
    k.pass(12);
    holdSyncs(false);
    k.ok(reply);
  }
  k.world.member(A).pause();
  const reply = k.incr(B);
  k.pass(12);
  k.world.member(A).resume();
  k.ok(reply);
  k.expect(
    "requests to a second proposer",
    k.world.member(B).process?.api?.status().counters.repeatedConditionals,
    0,
  );
  return k.wrong;
}

testPlanted([
  {
    bug: "the clients of a hot key take turns in two groups",
    patches: [NO_LINGER],
    run: onOneKey(closedLoop((k) => k.set(B, "value"), 1)),
  },
  {
    bug: "the clients of a hot counter take turns in two groups",
    patches: [NO_LINGER],
    run: onOneKey(closedLoop((k) => k.incr(B), 2)),
  },
  {
    bug: "a busy proposer is replaced for a pause that is shorter than its usual answer takes",
    patches: [patch("coordinator/cas/proposer-hedges.js", "TOLERATED_TIMES = 2", "TOLERATED_TIMES = 0")],
    run: onOneKey(busyProposer),
  },
]);
