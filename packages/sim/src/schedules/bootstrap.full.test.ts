/**
 * Tests that an empty data directory never bootstraps a cluster by itself, and that two clusters with the
 * same name never merge (design/topology.md#bootstrapping).
 */
import * as core from "@kvorum/core";
import { type MemberId, isRecordKey } from "@kvorum/core";
import { toyChange } from "@kvorum/core/for-simulator";
import { expect, test } from "vitest";
import { patch } from "../mutants/mutant.ts";
import { Script } from "../scenarios/script.ts";
import { keyText } from "../workloads/key-bytes.ts";
import type { CoreCode } from "../environment/core-code.ts";
import type { DiskCopy } from "../environment/disk.ts";
import type { SimCluster } from "../environment/sim-cluster.ts";
import { isServing } from "./is-serving.fixture.ts";
import { testPlanted } from "./planted.fixture.ts";
import { addMember, attempt, ended } from "./regions.fixture.ts";

/** `INCRBY counter by`. Returns the new value, or the code of the error. */
function increment(script: Script, member: MemberId, by: number): string {
  const ending = { code: "" };
  const spec = toyChange("increment", by);
  script.conditional(member, "counter", spec, ({ code, bytes }) => {
    ending.code = code === "OK" && bytes !== null ? keyText(bytes) : code;
  });
  return ended(script, ending);
}

/** `SET lock holder NX`. Returns `OK`, `CONDITION` if the lock is held, or the code of the error. */
function lock(script: Script, member: MemberId, holder: string): string {
  return ended(script, attempt(script, member, "lock", holder, { condition: "absent" }));
}

/** Checks what a client of this member is told when it increments the counter and asks for the lock. */
function checkAnswers(script: Script, member: MemberId, expected: string): string[] {
  const answers = `${increment(script, member, 1)} ${lock(script, member, "second")}`;
  return answers === expected ? [] : [`member ${member} answers ${answers}, not ${expected}`];
}

/** Runs `kvorum init` at `member`. Returns the reason for a refusal, or "" if the cluster is bootstrapped. */
function init(sim: SimCluster, member: MemberId): string {
  const { process } = sim.member(member);
  if (process === null || process.api === null || !process.admits({ onDue: () => undefined }, 0))
    throw new Error(`member ${member} is not running`);
  return process.api.bootstrap();
}

/** Starts these members with empty directories, isolated from all other members. */
function wipeApart(sim: SimCluster, wiped: readonly MemberId[]): void {
  for (const id of wiped) {
    for (const other of sim.ids) if (!wiped.includes(other)) sim.cut(id, other);
    sim.member(id).loseDisk();
    sim.member(id).bootEvenIfWiped();
  }
  sim.pass(3_000);
}

/** Sets the counter to 1000 and takes the lock. */
function fill(script: Script): void {
  expect([increment(script, 1, 1_000), lock(script, 1, "first")]).toEqual(["1000", "OK"]);
  script.sim.pass(1_000);
}

/** Member 1 bootstraps a cluster alone, so its configuration lists no other member. Members 2 and 3 join. */
function grown(code: CoreCode, whileAlone: (sim: SimCluster) => void = () => undefined): Script {
  const script = new Script({ members: 3, code, change: { spares: 2, partitions: 16 } });
  const { sim } = script;
  sim.boot();
  expect(sim.passUntil(10_000, () => sim.isFullyUp([1]))).toBe(true);
  whileAlone(sim);
  for (const id of [2, 3]) addMember(script, id);
  const isSpread = (): boolean =>
    sim.latestTopology.preferenceLists.every(({ replicas }) => replicas.length === 3);
  expect(sim.passUntil(60_000, () => isSpread() && sim.isSettled(sim.ids))).toBe(true);
  fill(script);
  return script;
}

/**
 * The wiped members must refuse clients while they are isolated, and have the counter and the lock
 * afterwards.
 */
function checkLoss(script: Script, wiped: readonly MemberId[]): string[] {
  const { sim } = script;
  const early = wiped.flatMap((member) => checkAnswers(script, member, "LOADING LOADING"));
  if (early.length > 0) return early;
  sim.healLinks(sim.ids);
  if (!sim.passUntil(60_000, () => sim.isFullyUp(sim.ids))) return ["the cluster did not recover"];
  return checkAnswers(script, 1, "1001 CONDITION");
}

function loseFirstMember(code: CoreCode): string[] {
  const script = grown(code);
  wipeApart(script.sim, [1]);
  return checkLoss(script, [1]);
}

/**
 * Two wiped members form a majority and reach each other. The operator mistakenly runs `kvorum init` at both,
 * which must be refused.
 */
function loseTwoOfThree(code: CoreCode): string[] {
  const script = new Script({ members: 3, code });
  const { sim } = script;
  for (const member of sim.members) member.boot();
  sim.pass(3_000);
  expect(init(sim, 1)).toBe("");
  script.awaitFullyUp();
  fill(script);
  wipeApart(sim, [1, 2]);
  const bootstrapped = [1, 2].filter((member) => init(sim, member) === "");
  if (bootstrapped.length > 0) return [`member ${bootstrapped.join()} bootstrapped a second cluster`];
  return checkLoss(script, [1, 2]);
}

/**
 * `kvorum init` cannot be refused at a wiped member whose configuration lists only itself. The new cluster
 * must then stay separate from the old one.
 */
function bootstrapAgain(code: CoreCode): string[] {
  const script = grown(code);
  const { sim } = script;
  const first = sim.member(1);
  wipeApart(sim, [1]);
  expect(init(sim, 1)).toBe("");
  expect(sim.passUntil(1_000, () => isServing(first))).toBe(true);
  expect([increment(script, 1, 1), lock(script, 1, "second")]).toEqual(["1", "OK"]);
  sim.healLinks(sim.ids);
  sim.pass(15_000);
  if (first.process?.api?.topology.epoch !== 1) return ["member 1 has adopted the first cluster's topology"];
  expect(script.reported("peer-refused")).toBeGreaterThan(0);
  const apart = [...checkAnswers(script, 1, "2 CONDITION"), ...checkAnswers(script, 2, "1001 CONDITION")];
  // Follow the advice in the refusal: move the directory away, and start the member without `kvorum init`.
  first.kill();
  first.disk.lose();
  first.bootEvenIfWiped();
  if (!sim.passUntil(60_000, () => sim.isFullyUp(sim.ids))) return ["member 1 did not rejoin"];
  return [...apart, ...checkAnswers(script, 1, "1002 CONDITION")];
}

/**
 * Restores member 1 of a grown cluster from a copy made when it was the only member, and starts it isolated
 * from the others.
 */
function restoredApart(code: CoreCode): Script {
  const copies: DiskCopy[] = [];
  const script = grown(code, (sim) => void copies.push(sim.member(1).disk.copy()));
  const { sim } = script;
  const first = sim.member(1);
  first.kill();
  for (const copy of copies) first.disk.restoreSnapshot(copy);
  first.disk.suspectedLoss = { text: "a copy", resolve: () => void (first.disk.suspectedLoss = null) };
  for (const other of [2, 3]) sim.cut(1, other);
  first.boot();
  return script;
}

function restoreAndCallSoon(code: CoreCode): string[] {
  const script = restoredApart(code);
  script.sim.pass(1_000);
  return checkLoss(script, [1]);
}

/**
 * The restored member finishes its recovery alone, before the others reach it. It must then recover again.
 */
function restoreAndCallLate(code: CoreCode): string[] {
  const script = restoredApart(code);
  const { sim } = script;
  expect(sim.passUntil(20_000, () => isServing(sim.member(1)))).toBe(true);
  sim.healLinks(sim.ids);
  if (!sim.passUntil(60_000, () => sim.isFullyUp(sim.ids))) return ["the cluster did not recover"];
  const { values } = script.ok(script.get(1, "lock", { replicas: 1 }));
  return values.length === 1
    ? checkAnswers(script, 1, "1001 CONDITION")
    : ["member 1 counts toward quorums without having the lock"];
}

testPlanted([
  {
    bug: "an empty directory whose configuration lists no other member bootstraps a cluster",
    problem: /member 1 answers 1 OK, not LOADING LOADING/,
    patches: [
      patch(
        "membership/recovery/recovery.ts",
        'this.#enter("empty");',
        'this.#enter("empty"); if (this.#deps.topology.members.length === 1) this.bootstrap();',
      ),
    ],
    run: loseFirstMember,
  },
  {
    bug: "a majority of the members can bootstrap a cluster",
    problem: /member 1,2 bootstrapped a second cluster/,
    patches: [
      patch("membership/recovery/recovery.ts", "if (missing.length > 0)", "if (missing.length > 1)"),
      patch("membership/recovery/bootstrap.ts", "if (ids.includes(undefined))", "if (false)"),
    ],
    run: loseTwoOfThree,
  },
  {
    bug: "clusters are identified only by name",
    problem: /has adopted the first cluster's topology/,
    patches: [patch("cluster/peers/hello-check.ts", "hello.clusterId !== memory.clusterId", "false")],
    run: bootstrapAgain,
  },
  {
    bug: "a restored directory that lists no other member does not wait for peers to connect",
    problem: /member 1 answers 1 OK, not LOADING LOADING/,
    patches: [
      patch("membership/recovery/recovery.ts", "const REDIALS_AWAITED = 5;", "const REDIALS_AWAITED = 0;"),
    ],
    run: restoreAndCallSoon,
  },
  {
    bug: "a recovery is not repeated when members unknown to the restored directory appear",
    problem: /member 1 counts toward quorums without having the lock/,
    patches: [patch("cluster/peers/hello-check.ts", "member <= memory.recoveredLastId", "true")],
    run: restoreAndCallLate,
  },
]);

test("a cluster is bootstrapped only once, and only when all its members are running", () => {
  const script = new Script({ members: 3, code: core });
  const { sim } = script;
  for (const id of [1, 2]) sim.member(id).boot();
  sim.pass(3_000);
  expect(init(sim, 1)).toMatch(/must be running, but these are not responding: \S*3 /);
  expect(checkAnswers(script, 1, "LOADING LOADING")).toEqual([]);
  sim.member(3).boot();
  sim.pass(3_000);
  expect(sim.members.filter(isServing)).toEqual([]);
  expect(sim.members.flatMap(({ disk }) => disk.rows()).filter(([key]) => isRecordKey(key))).toEqual([]);
  expect(init(sim, 2)).toBe("");
  script.awaitFullyUp();
  fill(script);
  for (const member of sim.ids) expect(init(sim, member)).toBe("");
  expect([script.reported("bootstrapped"), script.reported("recovering")]).toEqual([1, 0]);
  expect(checkAnswers(script, 3, "1001 CONDITION")).toEqual([]);
});
