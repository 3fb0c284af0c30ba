/** Runs the stress scenario in which proposers compete, once for each use of Paxos. */
import type { CoreCode } from "../environment/core-code.ts";
import { patch } from "../mutants/mutant.ts";
import { DUELS, duelScenario } from "../scenarios/duels.ts";
import { testSlowPlanted } from "./planted.fixture.ts";

/** Each `variant` has other seeds. */
function duelsOver(subjects: RegExp, variant = 0): (code: CoreCode) => string[] {
  return (code) =>
    DUELS.flatMap(({ subject }, at) => {
      const seed = variant * DUELS.length + at;
      return subjects.test(subject)
        ? duelScenario(seed, code).map((problem) => `seed ${seed}: ${problem}`)
        : [];
    });
}

const TOPOLOGIES = { run: duelsOver(/topology/), problem: /decided twice/ };
const KEYS = { run: duelsOver(/key/), problem: /the append of/ };
const PROPOSER = "membership/voting/topology-proposer.ts";
const PROMISES = "coordinator/cas/promises.ts";

testSlowPlanted([
  {
    ...TOPOLOGIES,
    bug: "a proposer adopts the topology with the highest promise",
    patches: [patch(PROPOSER, "b.accepted, a.accepted", "b.promised, a.promised")],
  },
  {
    ...TOPOLOGIES,
    bug: "a proposer adopts any accepted topology",
    patches: [patch(PROPOSER, "compareBallots(b.accepted, a.accepted) > 0", "a.text.length === 0")],
  },
  {
    ...TOPOLOGIES,
    bug: "a refused vote counts",
    patches: [patch("membership/voting/voter.ts", "reply(next !== null)", "reply(true)")],
  },
  {
    ...TOPOLOGIES,
    run: duelsOver(/topology/, 1),
    bug: "a voter does not store its promise",
    patches: [
      patch(
        "membership/voting/voter.ts",
        "this.#put(epoch, next,",
        "this.#put(epoch, text.length > 0 ? next : null,",
      ),
    ],
  },
  {
    ...TOPOLOGIES,
    bug: "two of four regions choose a topology",
    patches: [patch("algorithms/quorum/regions.ts", "> items.length / 2", ">= items.length / 2")],
  },
  {
    ...KEYS,
    bug: "a proposer adopts the value with the highest promise",
    patches: [patch(PROMISES, "add({ accepted,", "add({ promised: accepted,")],
  },
  {
    ...KEYS,
    bug: "an acceptor breaks its promise",
    patches: [
      patch(
        "algorithms/paxos/acceptor.ts",
        "compareBallots(ballot, state.promised) < 0",
        "compareBallots(ballot, state.accepted) < 0",
      ),
    ],
  },
  {
    ...KEYS,
    bug: "a proposer ignores accepted values",
    patches: [patch(PROMISES, "return length === 0 ?", "return true ?")],
  },
]);
