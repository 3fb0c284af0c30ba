/**
 * Tests the removal of the first region, which passes the system namespace to the next one. That namespace holds the topologies, and
 * also users, scripts and the state of feeds.
 */
import { SYSTEM_NAMESPACE } from "@kvorum/core";
import { patch } from "../mutants/mutant.ts";
import type { CoreCode } from "../world/core-code.ts";
import { ChosenWrite, NO_ROWS, lockBy } from "./chosen-write.fixture.ts";
import { testPlanted } from "./planted.fixture.ts";

const FIRST = [1, 2, 3];
const REMOVAL = { kind: "remove-region", region: "region-1" } as const;

function inSystemNamespace(code: CoreCode): ChosenWrite {
  const c = new ChosenWrite(code);
  c.takeOver("region-2");
  c.namespace = SYSTEM_NAMESPACE;
  return c;
}

/** Members 4 and 5 copy everything, and only the report of member 5 is missing to end the removal. Returns what releases it. */
function removeAlmost(c: ChosenWrite): () => void {
  const isReady = (): boolean => c.world.latestTopology.regions?.[0]?.change?.ready.includes(4) === true;
  c.separate(FIRST, [5, 6]);
  c.change(REMOVAL);
  c.until("member 4", isReady);
  const report = c.hold(5, FIRST, /CONDITIONAL /);
  c.join(FIRST, [5]);
  c.until("member 5", () => report.isHeld);
  return () => report.release();
}

function writeAfterTheCopy(code: CoreCode): readonly string[] {
  const c = inSystemNamespace(code);
  const finish = removeAlmost(c);
  const written = c.ended(c.ask(1, lockBy("alice")));
  finish();
  c.awaitRemoval(1);
  const { code: read, value } = c.ended(c.ask(4));
  if (read !== "OK") throw new Error(`the read ends in ${read}`);
  return written.code === "OK" && value !== "alice" ? ["an acknowledged write has left with its region"] : [];
}

function chooseBefore(code: CoreCode): readonly string[] {
  const c = inSystemNamespace(code);
  c.choose(lockBy("alice"));
  c.loseCommit();
  c.change(REMOVAL);
  c.awaitRemoval(1);
  return c.lockAt([5, 6]);
}

/** Member 4 proposes a topology for the epoch that ends the removal, and its request reaches only the region that remains. */
function proposeAcross(code: CoreCode): readonly string[] {
  const c = inSystemNamespace(code);
  const finish = removeAlmost(c);
  const request = c.hold(4, FIRST, /CONDITIONAL /);
  let ending = "";
  c.world
    .member(4)
    .process?.api?.changeMembers({ kind: "pause", isPaused: true }, 5_000, (end) => (ending = end));
  c.until("the proposal", () => request.isHeld);
  finish();
  c.until("an answer", () => ending !== "");
  c.world.pass(1_000);
  return ending === "OK" && c.world.latestTopology.isPaused !== true
    ? ["an acknowledged change is not made"]
    : [];
}

testPlanted([
  {
    bug: "the first region decides system keys while it leaves",
    problem: /an acknowledged write has left with its region/,
    patches: [patch("topology/key-placement.ts", "isTopologyKey(keyOfRecordKey(storageKey))", "true")],
    run: writeAfterTheCopy,
  },
  {
    bug: "the rows of system keys leave with the first region",
    problem: /a lock that was chosen is given again/,
    patches: [NO_ROWS],
    run: chooseBefore,
  },
  {
    bug: "the next region decides an epoch for a second time",
    problem: /an acknowledged change is not made/,
    patches: [patch("moves/topology-changes.ts", "this.#decider !== decisionOf(topology).region", "false")],
    run: proposeAcross,
  },
]);
