/**
 * Tests takeovers: another region becomes the one that decides conditional writes, while the previous region
 * is still running.
 */
import { DEFAULT_LIMITS, type NamespaceInfo } from "@kvorum/core";
import { patch } from "../mutants/mutant.ts";
import type { CoreCode } from "../environment/core-code.ts";
import { isServing } from "./is-serving.fixture.ts";
import { testPlanted } from "./planted.fixture.ts";
import { type Ending, attempt, change, decide, ended, keyIn, takeOver } from "./regions.fixture.ts";
import { Script } from "../scenarios/script.ts";

/**
 * Turns background replication off, so that only the data that a takeover fetches crosses between the
 * regions.
 */
const LIMITS = {
  ...DEFAULT_LIMITS,
  repairIntervalMs: 1e9,
  regionRepairIntervalMs: 1e9,
  regionWindowMax: 0,
  hintsMax: 0,
  readRepairsMax: 0,
  scrubIntervalMs: 0,
  timeoutMsMax: 30_000,
};

/**
 * Starts two regions: members 1 to 3, which decide, and members 4 to 6. The clock of member 1 is `aheadMs`
 * ahead.
 */
function formed(code: CoreCode, aheadMs = 0): { readonly script: Script; readonly key: string } {
  const machines = [1, 2, 3, 4, 5, 6].map((id) => ({
    clockOffsetMs: id === 1 ? aheadMs : 0,
    clockDriftPpm: 0,
  }));
  const options = { replicas: 3, regions: 2, limits: LIMITS, machines };
  const script = new Script({ members: 6, code, change: options });
  script.form();
  return { script, key: keyIn(script.sim, [1, 2, 3]) };
}

/**
 * Begins a conditional write at member 1, and returns once the other acceptors have answered its read-only
 * prepare. Their answers are still in flight, so the next network fault hits the proposal itself.
 */
function pastReadOnlyPrepare({ sim }: Script, begin: () => Ending): Ending {
  for (const member of [2, 3]) sim.network.slow(member, 1, 100);
  const ending = begin();
  sim.pass(2);
  for (const member of [2, 3]) sim.network.slow(member, 1, 1);
  return ending;
}

/** A proposal is on its way to its acceptors while the other region takes over. */
function acceptLate(code: CoreCode): readonly string[] {
  const { script, key } = formed(code);
  const { sim } = script;
  decide(script, 1, key, "before");
  const spec = { condition: "value", operand: bytes("before"), timeoutMs: 30_000 } as const;
  const late = pastReadOnlyPrepare(script, () => attempt(script, 1, key, "late", spec));
  for (const member of [2, 3]) sim.network.hold(1, member, () => true);
  // The new region must not copy the proposal from its proposer's own acceptor.
  for (const far of [4, 5, 6]) sim.cut(1, far);
  // A running proposer would find its acceptors silent, and give up before the takeover is complete.
  sim.pass(30);
  sim.member(1).pause();
  takeOver(script, 3, "region-2");
  const next = ended(
    script,
    attempt(script, 5, key, "next", { condition: "value", operand: bytes("before") }),
  );
  for (const member of [2, 3]) sim.network.hold(1, member, null);
  sim.pass(10);
  sim.member(1).resume();
  const codes = [ended(script, late), next];
  return codes.filter((each) => each === "OK").length < 2 ? [] : ["two clients have replaced the same value"];
}

/**
 * A member whose clock is ahead accepts a value that no other member receives. The other region takes over
 * and decides a different value. When the first region decides again, because `handBack` makes it, the stale
 * accepted value must not count.
 */
function remember(code: CoreCode, handBack: (script: Script) => void): readonly string[] {
  const { script, key } = formed(code, 0.8 * DEFAULT_LIMITS.maxClockDriftMs);
  const { sim } = script;
  decide(script, 1, key, "before");
  const lost = pastReadOnlyPrepare(script, () => attempt(script, 1, key, "lost", { timeoutMs: 500 }));
  const others = [2, 3, 4, 5, 6];
  for (const other of others) sim.network.cut(1, other);
  sim.pass(100);
  for (const other of others) sim.cut(1, other);
  takeOver(script, 3, "region-2");
  decide(script, 5, key, "next");
  ended(script, lost);
  sim.healAll();
  script.awaitFullyUp();
  handBack(script);
  // Without member 3, member 1 is in every majority.
  sim.member(3).kill();
  const last = ended(script, attempt(script, 1, key, "last", { condition: "value", operand: bytes("next") }));
  return last === "OK" ? [] : [`a value that was never chosen is a sibling of the chosen one: ${last}`];
}

/** Abandons the second region, after a serial read from the first has stored the decided value there. */
function loseSecondRegion(script: Script): void {
  const { sim } = script;
  ended(script, attempt(script, 2, keyIn(sim, [1, 2, 3]), "", { change: "none" }));
  for (const member of [4, 5, 6]) sim.member(member).kill();
  sim.pass(5_000);
  change(script, 2, { kind: "abandon", members: [4, 5, 6] });
  sim.pass(1_000);
}

/**
 * Member 4 reports ready for the takeover, and loses its disk before the takeover completes. The other
 * members of its region do not have the decided writes yet.
 */
function loseReady(code: CoreCode): readonly string[] {
  const { script, key } = formed(code);
  const { sim } = script;
  decide(script, 1, key, "first");
  for (const near of [1, 2, 3]) for (const far of [5, 6]) sim.cut(near, far);
  change(script, 4, { kind: "decide", namespace: 1, regions: ["region-2"] });
  const decision = (): NamespaceInfo["decision"] | undefined => sim.latestTopology.namespaces[0]?.decision;
  if (!sim.passUntil(30_000, () => decision()?.ready?.includes(4) === true))
    throw new Error("member 4 did not become ready");
  for (const near of [1, 2, 3]) sim.cut(near, 4);
  const member = sim.member(4);
  member.loseDisk();
  member.bootEvenIfWiped();
  sim.pass(40_000);
  const first = [1, 2, 3, 4, 5];
  sim.healLinks(first);
  if (!sim.passUntil(60_000, () => isServing(member))) return ["member 4 did not recover"];
  if (!sim.passUntil(60_000, () => decision()?.from === undefined)) return ["the region did not take over"];
  for (const other of [4, 6]) sim.cut(5, other);
  sim.pass(2_000);
  const second = ended(script, attempt(script, 4, key, "second", { condition: "absent" }));
  return second === "CONDITION" ? [] : [`two regions have let a client take the lock: ${second}`];
}

function bytes(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}

testPlanted([
  {
    bug: "a member that was ready for a takeover recovers its data only from its own region",
    problem: /two regions have let a client take the lock: OK/,
    patches: [patch("membership/recovery/recovery-goal.ts", "isHandover: true", "isHandover: false")],
    run: loseReady,
  },
  {
    bug: "the previous deciding region's acceptors keep accepting proposals",
    problem: /two clients have replaced the same value/,
    patches: [
      patch("cluster/topology/decisions.ts", "fencedIn(still, epoch)", "still"),
      patch("cluster/topology/handovers.ts", "fencedIn(preferenceLists, epoch + 1)", "preferenceLists"),
    ],
    run: acceptLate,
  },
  {
    bug: "a region that decides again does not copy the rows that replace its own",
    problem: /a value that was never chosen is a sibling of the chosen one: CONDITION/,
    patches: [patch("repair/antientropy/sync-scheduler.ts", "decisions.length === 0 ||", "true ||")],
    run: (code) => remember(code, (script) => takeOver(script, 5, "region-1")),
  },
  {
    bug: "a region's stale accepted value is used after the loss of the region that took over",
    problem: /a value that was never chosen is a sibling of the chosen one: CONDITION/,
    patches: [
      patch("storage/acceptor-store.ts", "state.accepted.epoch >= this.#epochs.actorEpochOf(key)", "true"),
    ],
    run: (code) => remember(code, loseSecondRegion),
  },
]);
