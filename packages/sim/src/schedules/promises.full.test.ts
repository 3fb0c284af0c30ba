/**
 * Tests that an acceptor keeps its word after it has forgotten a promise
 * (`core/src/replication/replica/promise-table.ts`).
 */
import { DEFAULT_LIMITS } from "@kvorum/core";
import type { CoreCode } from "../environment/core-code.ts";
import { patch } from "../mutants/mutant.ts";
import { ChosenWrite, lockBy } from "./chosen-write.fixture.ts";
import { testPlanted } from "./planted.fixture.ts";

const TABLE = "replication/replica/promise-table.ts";

/**
 * Members 1 and 2 promise Alice's ballot, and members 2 and 3 promise Bob's higher one. Member 3 forgets that
 * before Alice's proposal arrives. If it accepted her proposal, members 1 and 2 could still choose Bob's.
 */
function forgottenPromise(forget: (c: ChosenWrite) => void): (code: CoreCode) => string[] {
  return (code) => {
    const limits = { ...DEFAULT_LIMITS, promisesMax: 2, suspectAfterMs: 5_000 };
    const c = new ChosenWrite(code, { members: 3, regions: 1, limits });
    c.separate([1], [3]);
    const promise = c.hold(2, [1], /PREPARED/);
    const alice = c.ask(1, lockBy("alice"));
    c.until("the promise to member 1", () => promise.isHeld);
    c.hold(1, [2], /./);
    const accept = c.hold(2, [3], /ACCEPT /);
    const bob = c.ask(2, lockBy("bob"));
    c.until("the proposal of member 2", () => accept.isHeld);
    c.join([1], [3]);
    forget(c);
    c.sim.pass(1_000);
    c.hold(2, [1], /PREPARE |CONDITIONAL /);
    c.ended(alice);
    for (const [from, to] of [
      [2, 1],
      [1, 2],
      [2, 3],
    ] as const)
      c.sim.network.hold(from, to, null);
    return alice.code === "OK" && c.ended(bob).code === "OK" ? ["a lock is granted twice"] : [];
  };
}

function restart({ sim }: ChosenWrite): void {
  sim.member(3).kill();
  sim.member(3).boot();
}

function evict(c: ChosenWrite): void {
  for (let key = 0; key < 8; key++)
    c.script.conditional(3, `other-${key}`, { ...lockBy("carol"), timeoutMs: 900 }, () => undefined);
}

testPlanted([
  {
    bug: "an acceptor has no floor after a restart",
    problem: /granted twice/,
    patches: [patch(TABLE, "this.#floor = ceiling", "this.#floor = 0")],
    run: forgottenPromise(restart),
  },
  {
    bug: "a promise is evicted without raising the floor",
    problem: /granted twice/,
    patches: [patch(TABLE, "Math.max(this.#floor, clock)", "this.#floor")],
    run: forgottenPromise(evict),
  },
]);
