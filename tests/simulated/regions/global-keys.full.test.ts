/**
 * The schedules that break simpler designs than that of global keys (design/regions.md#global-keys). Each has
 * a planted bug that removes one rule.
 */
import { describe } from "vitest";
import type { CoreCode } from "../../../packages/sim/src/environment/core-code.ts";
import { patch } from "../../../packages/sim/src/mutants/mutant.ts";
import { testSlowPlanted } from "../../../packages/sim/src/schedules/planted.fixture.ts";
import type { VirtualClusterOptions } from "../../fixtures/virtual-cluster.fixture.ts";
import { BUGS } from "./planted-bugs.fixture.ts";
import { ASIA, EU, Regions, US } from "./regions.fixture.ts";

const GLOBAL = /^-QUORUM the key is global/;

function renewedLock(c: Regions): void {
  c.expect(US, "SET lock us NX PX 8000", "OK");
  c.expect(US, "INCR hits", 1);
  c.expect(US, "KV.DEFAULTS W each_quorum ; EXPIRE hits 900 ; PERSIST hits", 1);
  c.settle();
  c.isolate(US);
  for (const renewal of ["PEXPIRE lock 60000", "SET lock us PX 60000", "PERSIST lock", "GETEX lock EX 60"])
    c.expect(US + 1, renewal, GLOBAL);
  for (const write of [
    "DEL lock",
    "UNLINK hits",
    "SET hits 1000",
    "EXPIRE hits 0",
    "MULTI ; DEL hits ; EXEC",
  ])
    c.expect(US + 2, write, GLOBAL);
  c.expect(US, "GET hits", "1");
  c.expect(US, "INCR hits ; TTL hits", -1);
  c.sim.pass(6_000);
  c.expect(EU, "SET lock eu NX", "OK");
  c.heal();
  c.expectEverywhere("GET lock", "eu");
}

function setBesideIncrements(c: Regions): void {
  for (let round = 0; round < 6; round++) {
    const key = `hits${round}`;
    c.expect(EU, `INCR ${key}`, 1);
    c.settle();
    const [, count] = c.askConcurrently([
      [US, `SET ${key} 1000`, 60_000 * round],
      [EU, `INCR ${key}`, 100_000],
    ]);
    c.settle();
    c.expectEverywhere(`GET ${key}`, count === 2 ? "1000" : "1001");
  }
}

/** The value is long enough to be replaced by a tombstone once it has expired. */
function expiredCopy(c: Regions): void {
  const owner = "e".repeat(100);
  c.expect(EU, `SET lock ${owner} NX PX 6000`, "OK");
  c.settle();
  c.isolate(US);
  c.expect(EU, "PEXPIRE lock 600000", 1);
  c.sim.pass(3_000);
  c.expect(US, "GET lock", null);
  c.expect(US, "DEL lock", GLOBAL);
  c.expect(US, "SET lock us", GLOBAL);
  c.heal();
  c.expectEverywhere("GET lock", owner);
}

function contextsOfLock(c: Regions): void {
  c.expect(EU, "SET lock eu NX PX 60000", "OK");
  c.settle();
  const context = c.contextOf(US, "lock");
  c.isolate(US);
  c.expect(US, `KV.DEL lock CONTEXT ${context}`, GLOBAL);
  // These contexts come from another region, and name values that have never arrived here.
  c.expect(EU, "SET other eu NX ; SET brief eu NX PX 3000", "OK");
  c.expect(US, `KV.DEL other CONTEXT ${c.contextOf(EU, "other")}`, GLOBAL);
  c.sim.pass(3_500);
  const expired = c.contextOf(EU, "brief");
  c.ask(US, `KV.PUT brief us CONTEXT ${expired}`);
  c.check(
    "the context of a plain write",
    JSON.stringify(c.ask(US, "KV.EXPLAIN brief")).includes("cas."),
    false,
  );
  c.heal();
  c.expectEverywhere("MGET lock other", ["eu", "eu"]);
}

function cartAfterCondition(c: Regions, isLww: boolean): void {
  c.ask(EU, "KV.PUT cart empty IFABSENT");
  c.settle();
  const context = c.contextOf(EU, "cart");
  c.ask(EU, `KV.PUT cart apples CONTEXT ${context}`);
  c.ask(US, `KV.PUT cart pears CONTEXT ${context}`);
  c.settle();
  c.check("the siblings", c.siblings(EU, "cart"), isLww ? ["pears"] : ["apples", "pears"]);
  c.check("the ledger", c.ledger(EU, "cart"), isLww ? ["apples"] : []);
  c.ask(US, `KV.PUT cart both CONTEXT ${c.contextOf(US, "cart")}`);
  c.settle();
  c.check("the merged cart", c.siblings(EU, "cart"), ["both"]);
}

/** A client brings its context from a region whose plain write has not reached the others yet. */
function contextOfIsolatedRegion(c: Regions): void {
  const far = c.members - 2;
  c.isolate(far);
  c.ask(EU, "KV.PUT cart empty IFABSENT");
  c.expect(far, "SET cart apples", "OK");
  c.ask(EU, `KV.PUT cart pears CONTEXT ${c.contextOf(far, "cart")}`);
  c.expect(EU, "DEL cart", 1);
  c.heal();
  c.expectEverywhere("GET cart", null);
}

/** The last region is cut off before the first conditional writes, so the keys are still plain there. */
function latePlainWrites(c: Regions): void {
  const far = c.members - 2;
  c.expect(EU, "MSET id 10 lock old token old ; PEXPIRE lock 2000", 1);
  c.settle();
  c.isolate(far);
  c.expect(EU, "INCR id ; INCR id", 12);
  c.expect(EU, "DEL token ; SET token eu NX", "OK");
  c.expect(EU, "SET lock eu NX", "OK");
  c.expect(far, "PEXPIRE id 100", 1);
  c.expect(far, "DEL token", 1);
  c.expect(far, "SET lock far", "OK");
  c.heal();
  c.expectEverywhere("MGET id token lock", ["12", "eu", "eu"]);
  c.expect(far, "SET lock other NX", null);
  c.expect(far, "INCR id", 13);
  c.expect(far, "SET lock next IFEQ eu", "OK");
  c.settle();
  c.check("the hidden value is logged", c.ledger(EU, "lock").includes("far"), true);
}

/** Two of the last region's five members are cut off, and write on fallbacks if they are not replicas. */
function minorityOfRegion(c: Regions): void {
  const keys = Array.from({ length: 30 }, (_, at) => `lock${at}`);
  for (const key of keys) c.expect(EU, `SET ${key} held NX`, "OK");
  c.settle();
  c.cutOff([c.members - 1, c.members]);
  c.sim.pass(3_500);
  const replies = keys.map((key) => c.ask(c.members, `SET ${key} stolen`));
  c.check("the schedule reaches a fallback", replies.includes("OK"), true);
  c.heal();
  for (const key of keys) c.expectEverywhere(`GET ${key}`, "held");
}

/** The proposer's region is cut off after the choice, and later deletes what it takes for a plain value. */
function deleteInProposersRegion(c: Regions): void {
  let missed = 0;
  for (let round = 0; round < 3; round++) {
    const key = `lock${round}`;
    c.expect(EU, `SET ${key} old PX 500`, "OK");
    c.settle();
    // After this round of another region, the next request goes to a proposer in eu.
    c.expect(EU, `SET ${key} never IFEQ other`, null);
    c.after(150_000 + 20_000 * round, () => c.cutOff([1, 2, 3]));
    c.expect(US, `SET ${key} us NX`, "OK");
    c.sim.pass(3_500);
    if (c.ask(EU, `DEL ${key}`) === 0) missed++;
    c.heal();
    c.expect(ASIA, `SET ${key} asia NX`, null);
  }
  c.check("the schedule cuts a region off before its commit", missed > 0, true);
}

/** Only the link between the proposer's region and the last one is cut. */
function lockBeyondCutLink(c: Regions): void {
  for (const near of [1, 2, 3]) for (const far of [7, 8, 9]) c.sim.cut(near, far);
  c.sim.pass(3_500);
  const keys = Array.from({ length: 6 }, (_, at) => `lock${at}`);
  for (const [at, key] of keys.entries()) c.expect(1 + at, `SET ${key} held NX`, "OK");
  c.settle();
  for (const key of keys) c.expect(ASIA, `DEL ${key}`, 1);
  c.heal();
  c.expectEverywhere(`EXISTS ${keys.join(" ")}`, 0);
}

function ownWrites(c: Regions): void {
  for (let member = 1; member <= c.members; member++) {
    c.expect(member, `SET stock${member} 3 ; DECR stock${member}`, 2);
    c.expect(member, `SET lock${member} mine NX ; GET lock${member}`, "mine");
    c.expect(member, `SET lock${member} again ; SET lock${member} last ; GET lock${member}`, "last");
    c.expect(member, `SET read${member} mine ; WATCH read${member} ; GET read${member}`, "mine");
    c.expect(member, `UNWATCH ; DEL lock${member} ; EXISTS lock${member}`, 0);
  }
}

/** An increment that has missed a plain write is accepted only in its own region, and is completed later. */
function unfinishedIncrement(c: Regions): void {
  let unfinished = 0;
  for (let round = 0; round < 3; round++) {
    const key = `hits${round}`;
    c.isolate(ASIA);
    c.expect(ASIA, `SET ${key} 1000`, "OK");
    c.after(90_000 + 10_000 * round, () => c.cutOff([1, 2, 3]));
    c.expect(EU, `INCR ${key}`, /^-(UNKNOWN|TIMEOUT)/);
    c.sim.healLinks([4, 5, 6, 7, 8, 9]);
    c.sim.pass(8_000);
    c.expect(US, `WATCH ${key} ; GET ${key}`, "1000");
    c.ask(US, "UNWATCH");
    if (JSON.stringify(c.ask(EU, `KV.EXPLAIN ${key}`)).includes('"unfinished":true')) unfinished++;
    c.heal();
    c.expect(EU, `INCR ${key}`, 1001);
  }
  c.check("the schedule leaves an unfinished proposal", unfinished > 0, true);
}

function plainKeysStayPlain(c: Regions): void {
  const writes = [
    "MSET a 1 b 1",
    "MULTI ; MSET c 1 d 1 ; EXPIRE c 900 ; EXPIRE d 900 ; EXEC",
    "MULTI ; SET e 1 ; EXPIRE e 900 ; EXEC",
    "MULTI ; DEL f ; SET f 1 ; EXPIRE a 900 ; EXEC",
    "SET g 1 ; SET g 2 NX ; EXPIRE g 900 NX ; WATCH g ; UNWATCH",
    "SET h 1 NX ; DEL h",
    "SET i 1 NX PX 1 ; DEL i",
  ];
  for (const commands of writes) c.ask(EU, commands);
  c.settle();
  c.isolate(US);
  for (const key of "abcdefghi") c.check(`SET ${key} is local`, c.isLocal(EU, `SET ${key} 2`), true);
  for (const key of "abcdefghi") c.expect(US, `SET ${key} 3`, "OK");
  c.expect(US, "MULTI ; DEL a ; SET a 4 ; EXPIRE b 900 ; EXPIRE none 900 ; DEL c ; EXEC", [1, "OK", 1, 0, 1]);
  c.expect(US, "EXPIRE d 0", 1);
  c.expect(US, "FLUSHDB ; KEYS *", []);
}

/** The delete makes the key plain, and then waits for its copies at members whose disks hang. */
function writeBehindLargeQuorum(w: string, hung: readonly number[]): (c: Regions) => void {
  return (c) => {
    c.expect(US, "INCR hits", 1);
    c.settle();
    for (const member of hung) c.sim.member(member).disk.hang("syncs");
    const replies = c.askConcurrently([
      [US, `KV.DEFAULTS W ${w} ; DEL hits`],
      [US, "SET hits plain", 700_000],
      [US, "GET hits", 750_000],
    ]);
    c.check(`SET behind W ${w}`, replies.slice(1), ["OK", "plain"]);
    for (const member of hung) c.sim.member(member).disk.hang(null);
    c.sim.pass(10_000);
    c.expectEverywhere("GET hits", "plain");
  };
}

function refusedAsWhole(c: Regions): void {
  const keys = Array.from({ length: 150 }, (_, at) => `k${at}`);
  const mset = (value: string): string => `MSET ${keys.map((key) => `${key} ${value}`).join(" ")}`;
  c.expect(EU, `${mset("1")} ; INCR k149`, 2);
  c.settle();
  c.isolate(US);
  for (const write of [mset("5"), `DEL ${keys.join(" ")}`, "MULTI ; SET k0 5 ; EXPIRE k149 1 ; EXEC"])
    c.expect(US, write, /^-QUORUM one of the keys is global.*nothing was written/);
  c.expect(US, "FLUSHDB", /^-QUORUM one of the keys is global.*no keys were deleted/);
  c.check("the flushes that status reports", c.sim.member(US).process?.api?.status().flushes, []);
  c.expect(
    US,
    `MGET ${keys.join(" ")}`,
    keys.map((key) => (key === "k149" ? "2" : "1")),
  );
  c.heal();
  c.expect(US, "FLUSHDB ; KEYS *", []);
}

describe.each<VirtualClusterOptions>([
  { policy: "siblings", regions: 3 },
  { policy: "lww", regions: 3 },
  { policy: "siblings", regions: 2 },
])("$policy in $regions regions", (options) => {
  const isLww = options.policy === "lww";
  const on =
    (schedule: (c: Regions, isLww: boolean) => void, more: VirtualClusterOptions = {}) =>
    (code: CoreCode): string[] => {
      const cluster = new Regions(code, { ...options, ...more });
      schedule(cluster, isLww);
      return cluster.problems;
    };
  const late = on(latePlainWrites);
  testSlowPlanted([
    {
      bug: "a plain write renews a lock",
      patches: BUGS.neverGlobal,
      run: on(renewedLock),
      problem: /PEXPIRE/,
    },
    {
      bug: "a SET of a counter is lost",
      patches: BUGS.neverGlobal,
      run: on(setBesideIncrements),
      problem: /GET hits/,
    },
    {
      bug: "an expired value makes its key plain",
      patches: BUGS.expiredIsPlain,
      run: on(expiredCopy),
      problem: /GET lock/,
    },
    {
      bug: "a context frees a lock",
      patches: BUGS.contextFreesLock,
      run: on(contextsOfLock),
      problem: /KV.DEL other/,
    },
    {
      bug: "a write of a global key drops the siblings that it has not seen",
      patches: BUGS.dropsSiblings,
      run: on(cartAfterCondition),
      problem: /the siblings|the ledger/,
    },
    {
      bug: "a write of a global key leaves a plain value that its client has seen",
      patches: BUGS.forgetsContext,
      run: on(contextOfIsolatedRegion),
      problem: /GET cart/,
    },
    {
      bug: "a later plain value hides a lock",
      patches: BUGS.hidesNothing,
      run: late,
      problem: /MGET id token lock/,
    },
    {
      bug: "a plain TTL update reaches a counter",
      patches: BUGS.keepsTtlOrigin,
      run: late,
      problem: /INCR id/,
    },
    {
      bug: "a write on fallbacks hides a lock",
      patches: BUGS.hidesNothing,
      run: on(minorityOfRegion, { members: 5 * (options.regions ?? 1) }),
      problem: /stolen/,
    },
    {
      bug: "a conditional write misses the plain writes of its client",
      patches: BUGS.carriesNothing,
      // Among three deciding regions, the client's own usually answers the prepare, which hides the bug.
      run: (code) => [
        ...on(ownWrites)(code),
        ...(options.regions === 2 ? [] : on(ownWrites, { regions: 2 })(code)),
      ],
      problem: /DECR/,
    },
    {
      bug: "a deleted key stays global",
      patches: BUGS.staysGlobal,
      run: on(plainKeysStayPlain),
      problem: /SET h/,
    },
    {
      bug: "a command on several keys stops at a global one",
      patches: BUGS.stopsHalfway,
      run: on(refusedAsWhole),
      problem: /MGET/,
    },
  ]);
  if (options.regions === 3)
    describe("with a majority of regions", () => {
      testSlowPlanted([
        {
          bug: "a plain write of the proposer's region overtakes a lock",
          patches: BUGS.overtakesLock,
          run: on(deleteInProposersRegion),
          problem: /asia NX/,
        },
        {
          bug: "a conditional write does not go around a cut link",
          patches: [patch("coordinator/write/commit.ts", "this.#relayAroundCut();", "")],
          run: on(lockBeyondCutLink),
          problem: /DEL lock/,
        },
        ...Object.entries({ each_quorum: [ASIA, ASIA + 1, ASIA + 2], all: [US + 2] }).map(([w, hung]) => ({
          bug: `a plain write waits for W ${w}`,
          patches: [patch("coordinator/write/writes.ts", ", onStoredInRegion: release", "")],
          run: on(writeBehindLargeQuorum(w, hung)),
          problem: /SET behind W/,
        })),
        {
          bug: "a serial read of a plain value needs no round",
          patches: BUGS.skipsRound,
          run: on(unfinishedIncrement),
          problem: /INCR hits/,
        },
      ]);
    });
});
