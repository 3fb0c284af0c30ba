/**
 * Tests that idle keys are stored once, however a member got them, and that trimming drops nothing that Paxos
 * needs (`core/src/storage/acceptor-store.ts`).
 */
import { toyChange } from "@kvorum/core/for-simulator";
import { checkSizeAtRest, trimNow } from "../checkers/size-at-rest.ts";
import type { SimConfig } from "../environment/config.ts";
import type { CoreCode } from "../environment/core-code.ts";
import { patch } from "../mutants/mutant.ts";
import { DUELS, duelScenario } from "../scenarios/duels.ts";
import { FAST_GC } from "../scenarios/tombstone-gc.ts";
import { keyBytes } from "../workloads/key-bytes.ts";
import { ChosenWrite, lockBy } from "./chosen-write.fixture.ts";
import { testPlanted } from "./planted.fixture.ts";
import { addMember } from "./regions.fixture.ts";

const TRIMMER = "repair/trimming/acceptor-trimmer.ts";
const STORE = "storage/acceptor-store.ts";
const LIMITS = { ...FAST_GC, requestTimeoutMs: 1_000, timeoutMsMax: 2_000, recordAgeMsMax: 6_000 };
const REST_MS = 2 * LIMITS.recordAgeMsMax;
const PUT = { change: "put", value: new Uint8Array(1_000) } as const;

function clusterOf(code: CoreCode, options: Partial<SimConfig> = {}): ChosenWrite {
  return new ChosenWrite(code, { members: 3, regions: 1, partitions: 16, limits: LIMITS, ...options }, "key");
}

/** Writes the key twice, so that the recorded reply holds a value too. */
function write(c: ChosenWrite): void {
  for (const member of [1, 2])
    if (c.ended(c.ask(member, PUT)).code !== "OK") throw new Error("a conditional write fails");
}

/** Checks the size at rest after each way in which a member can get an untrimmed row. */
function lifeOfKey(policy: SimConfig["policy"]): (code: CoreCode) => string[] {
  return (code) => {
    const c = clusterOf(code, { members: 4, spares: 1, policy });
    const { sim, script } = c;
    const third = sim.member(3);
    const steps = {
      "a power failure": () => {
        write(c);
        third.powerCut();
        third.boot();
      },
      "a serial read": () => {
        write(c);
        c.ended(c.ask(1));
      },
      "an overwrite": () => {
        write(c);
        script.ok(script.put(1, c.key));
      },
      "a missed write": () => {
        write(c);
        c.separate([3], [1, 2]);
        write(c);
        sim.healAll();
      },
      "a recovery": () => {
        third.loseDisk();
        third.bootEvenIfWiped();
      },
      "a move": () => {
        addMember(script, 4, {});
        c.change({ kind: "remove", member: 3, state: "leaving" });
        c.awaitRemoval(3);
      },
    };
    return Object.entries(steps).flatMap(([name, step]) => {
      step();
      sim.pass(REST_MS);
      return checkSizeAtRest(sim).map((text) => `after ${name}, ${text}`);
    });
  };
}

/**
 * The second and third region get their rows from a takeover, and then from a write that all regions decide.
 */
function majorityOfRegions(code: CoreCode): string[] {
  const c = clusterOf(code, { regions: 3, replicas: 1, policy: "strong" });
  write(c);
  c.sim.pass(REST_MS);
  c.change({ kind: "decide", namespace: 1, regions: ["region-1", "region-2", "region-3"] });
  c.awaitTakeover();
  c.key = "another key";
  write(c);
  c.sim.pass(REST_MS);
  return checkSizeAtRest(c.sim);
}

/**
 * Members 2 and 3 have an older record and the accepted value, and rest while member 1 with the only commit
 * is cut off.
 */
function missedCommit(code: CoreCode): string[] {
  const c = new ChosenWrite(code, { members: 3, regions: 1, limits: LIMITS });
  c.ended(c.ask(1, lockBy("1")));
  c.sim.pass(100);
  c.choose(toyChange("increment"));
  c.sim.pass(REST_MS);
  const { value } = c.ended(c.ask(2));
  return value === "2" ? [] : [`the chosen increment of 1 gives ${value}`];
}

/**
 * An increment is committed, its reply is lost, and the rows are trimmed before member 2 sends it to another
 * proposer.
 */
function retryAfterTrim(code: CoreCode): string[] {
  const c = new ChosenWrite(code, { members: 3, regions: 1, limits: { ...LIMITS, requestTimeoutMs: 1 } });
  c.ended(c.ask(2, PUT));
  c.sim.pass(REST_MS);
  // Only a row with a large reply is trimmed again after its commit.
  c.ended(c.ask(3, { change: "put", value: keyBytes("1") }));
  const reply = c.hold(1, [2], /CONDITIONAL_DONE/);
  const retry = c.hold(2, [1, 3], /PREPARE /);
  const increment = c.ask(2, toyChange("increment"));
  c.until("the reply", () => reply.isHeld);
  for (const member of c.sim.members) trimNow(member);
  c.sim.pass(100);
  retry.release();
  c.ended(increment);
  const { value } = c.ended(c.ask(3));
  return value === "2" ? [] : [`one increment of 1 gives ${value}`];
}

/**
 * Member 1 alone accepts a value with a lower ballot, but a later timestamp, than the append that members 2
 * and 3 have chosen.
 */
function outbidValue(code: CoreCode): string[] {
  const c = new ChosenWrite(code, { members: 3, regions: 1, limits: LIMITS });
  c.ended(c.ask(1, lockBy("a")));
  c.separate([1], [2]);
  const promise = c.hold(3, [1], /PREPARED/);
  c.ask(1, toyChange("append", "b"));
  c.until("the promise", () => promise.isHeld);
  c.ended(c.ask(2, toyChange("append", "c")));
  const accept = c.hold(1, [3], /ACCEPT /);
  promise.release();
  c.until("the proposal", () => accept.isHeld);
  c.separate([1], [3]);
  accept.release();
  c.sim.pass(REST_MS);
  c.sim.healAll();
  c.script.awaitFullyUp();
  const { value } = c.ended(c.ask(1));
  return value === "ac" ? [] : [`an acknowledged append is lost: ${value}`];
}

/**
 * Members 1 and 3 choose a lock. Member 2 asks for it too while the commit is on its way to the disk of
 * member 3.
 */
function slowCommit(code: CoreCode): string[] {
  const c = new ChosenWrite(code, { members: 3, regions: 1, limits: LIMITS });
  c.separate([1], [2]);
  const commit = c.hold(1, [3], /REPLICATE /);
  c.ask(1, lockBy("alice"));
  c.until("the commit", () => commit.isHeld);
  c.sim.member(3).disk.hang("syncs");
  commit.release();
  c.sim.pass(5);
  c.separate([1], [3]);
  const accept = c.hold(2, [3], /ACCEPT /);
  const bob = c.ask(2, lockBy("bob"));
  c.until("the proposal", () => accept.isHeld);
  c.sim.member(3).disk.hang(null);
  accept.release();
  return c.ended(bob).code === "CONDITION" ? [] : ["a lock that was already chosen is granted again"];
}

testPlanted([
  {
    bug: "a restart forgets the untrimmed rows",
    problem: /after a power failure, member 3 keeps old outcomes/,
    patches: [patch(TRIMMER, "new Uint8Array(SLOTS).fill(1)", "new Uint8Array(SLOTS)")],
    run: lifeOfKey("siblings"),
  },
  {
    bug: "a value is hidden before its record is durable",
    problem: /granted again/,
    patches: [
      patch(
        STORE,
        "this.#append(key, state, durability, { onDurable }, {",
        "this.#append(key, {...state, record: EMPTY_BYTES}, durability, { onDurable }, {",
      ),
    ],
    run: slowCommit,
  },
  {
    bug: "a row with a large reply counts as trimmed",
    problem: /keeps old outcomes/,
    patches: [patch(TRIMMER, "length <= OUTCOME_BYTES_KEPT ? -1 : 0", "-1")],
    run: lifeOfKey("merge"),
  },
  {
    bug: "a row that was too recent is not visited again",
    problem: /keeps old outcomes/,
    patches: [patch(TRIMMER, "idleSince) this.#dirty[slotOfRecordKey(key)] = 1", "idleSince) continue")],
    run: majorityOfRegions,
  },
  {
    bug: "a value is trimmed before it is committed",
    problem: /the chosen increment of 1 gives 1/,
    patches: [patch(TRIMMER, "!supersedes(committed, current.record)", "false")],
    run: missedCommit,
  },
  {
    bug: "the outcomes of running requests are trimmed",
    problem: /one increment of 1 gives 3/,
    patches: [patch(TRIMMER, "current.outcomes, oldest", "current.outcomes, Infinity")],
    run: retryAfterTrim,
  },
  {
    bug: "an outcome is dropped without raising the floor",
    problem: /one increment of 1 gives 3/,
    patches: [patch("algorithms/paxos/outcomes.ts", "id + 1", "id")],
    run: retryAfterTrim,
  },
  {
    bug: "trimming drops the accepted ballot",
    problem: /an acknowledged append is lost: ab/,
    patches: [patch(STORE, "...state, record:", "...state, accepted: NEW_ACCEPTOR.accepted, record:")],
    run: outbidValue,
  },
  {
    bug: "all outcomes are trimmed while proposers compete",
    problem: /the append of/,
    patches: [patch(STORE, "...state, record:", "...state, outcomes: EMPTY_BYTES, record:")],
    isNightly: true,
    run: (code) => [4, 6, 7].flatMap((duel) => duelScenario(DUELS.length + duel, code)),
  },
]);
