/**
 * Schedules for the rules of the policy `merge` (design/regions.md#active-active), each with a planted bug.
 * The checkers are those of the scenario.
 */
import * as core from "@kvorum/core";
import { IS_NIGHTLY } from "@kvorum/testkit";
import { expect, test } from "vitest";
import type { MergeCommandName } from "../history/merge-history.ts";
import { type Patch, loadPatchedCore } from "../mutants/patched-core.ts";
import type { CartView } from "../scenarios/merge-carts.ts";
import { MERGE_LIMITS, MergeSteps, SKEW_MS } from "../scenarios/merge-steps.ts";
import { join } from "../scenarios/operator.ts";
import type { CoreCode } from "../environment/core-code.ts";
import type { SimConfig } from "../environment/config.ts";
import { type PlantedSchedule, testPlanted } from "./planted.fixture.ts";

/**
 * Three regions that work on one key. By default each has a single member, so that 1, 2 and 3 name the
 * regions too.
 */
class Regions extends MergeSteps {
  /**
   * Sends a command with a field or a time to live, and waits until its result can have reached the other
   * regions.
   */
  run(member: number, name: MergeCommandName, argument: string | number = ""): void {
    const [field, ttlMs] = typeof argument === "string" ? [argument, 0] : ["", argument];
    const operation = this.send(member, "key", { name, field, ttlMs });
    this.sim.passUntil(3_000, () => operation.isCertain);
    this.sim.pass(200);
  }

  until(isMet: () => boolean): void {
    if (!this.sim.passUntil(120_000, isMet)) throw new Error(`timed out waiting for ${String(isMet)}`);
  }

  restart(member: number): void {
    this.sim.member(member).kill();
    this.sim.member(member).boot();
    this.sim.pass(1_200);
  }

  /** Lets the regions converge, and then isolates the second one. */
  part(): void {
    this.converge();
    this.isolate(2);
  }
}

function schedule(
  steps: (regions: Regions) => void,
  change: Partial<SimConfig> = {},
): PlantedSchedule["run"] {
  return (code: CoreCode) => {
    const { replicas = 1 } = change;
    const regions = new Regions(code, 3 * replicas, { replicas, ...change });
    steps(regions);
    regions.converge();
    return regions.judge();
  };
}

const countingApart = schedule((regions) => {
  regions.run(1, "INCR");
  regions.part();
  regions.run(1, "INCR");
  regions.run(2, "INCR");
});

/** Reads a cart through one member, and writes it with that context through each of the `writers`. */
function updateCart({ carts, sim }: Regions, reader: number, ...writers: number[]): void {
  const views: CartView[] = [];
  carts.read(reader, "cart", (view) => views.push(view));
  sim.pass(200);
  for (const view of views) for (const writer of writers) carts.write(writer, view, "put");
  sim.pass(200);
}

const cartsApart = schedule((regions) => {
  updateCart(regions, 1, 1);
  regions.part();
  updateCart(regions, 1, 1, 2);
});

const cartsInOneRegion = schedule((regions) => updateCart(regions, 1, 1, 1));

/** The client reads in the first region, and writes in the second, which has not received what it read. */
const cartCarriedOver = schedule((regions) => {
  regions.part();
  updateCart(regions, 1, 1);
  updateCart(regions, 1, 2);
});

/**
 * Some of the second region's increments arrive while the first one is between its prepare and its commit.
 */
const countingConcurrently = schedule((regions) => {
  regions.run(1, "INCR");
  regions.sim.member(1).disk.slowness = 1_000;
  for (let i = 0; i < 12; i++) {
    regions.send(1, "key", { name: "INCR", field: "", ttlMs: 0 });
    regions.sim.pass(20 * i);
    regions.send(2, "key", { name: "INCR", field: "", ttlMs: 0 });
    // A lost increment has to disappear from its own region before the next one, which would otherwise
    // restore the count.
    regions.sim.pass(2_000);
  }
  regions.converge();
});

/**
 * The second increment survives only at member 7, while member 3 still lists the actor to which it belongs.
 */
const recovery = schedule(
  (regions) => {
    const { sim } = regions;
    regions.run(1, "INCR");
    regions.converge();
    for (const id of [3, 4, 5, 6, 8, 9]) sim.member(id).kill();
    sim.pass(2_000);
    regions.run(1, "INCR");
    regions.noteLoss([1, 2]);
    for (const id of sim.ids) if (id !== 7) sim.cut(7, id);
    regions.restores.restore([
      [1, null],
      [2, null],
    ]);
    regions.until(() => sim.isFullyUp([1, 2, 3]));
    regions.run(1, "INCR");
  },
  { replicas: 3 },
);

/**
 * The member of a new region gets increments while its region is added. Until then it routes them to the
 * first region.
 */
const newcomer = schedule(
  (regions) => {
    const { sim } = regions;
    const spec = { kind: "add-region", region: regions.regionOf(3) } as const;
    regions.restores.begin(spec);
    join(sim, sim.member(1));
    sim.pass(5_000);
    const onDue = (): void => {
      regions.send(3, "key", { name: "INCR", field: "", ttlMs: 0 });
      // The reset makes the member repeat its unanswered requests.
      if (sim.member(3).process?.api?.topology.region === 3) sim.network.reset(1, 3);
      else sim.scheduler.after(12_000, { onDue }, 0);
    };
    regions.impaired.add(spec.region);
    onDue();
    regions.restores.change(spec);
  },
  { spares: 1 },
);

/** The first region deletes a key that it has never seen, after the second one has written it. */
const logout = schedule((regions) => {
  regions.part();
  for (const field of ["f", "g", "h"]) regions.run(2, "HSET", field);
  regions.sim.pass(6_000);
  regions.run(1, "DEL");
});

/** The tombstone is queued for tombstone GC just before the sibling arrives that it hides. */
const concurrentLogout = schedule((regions) => {
  regions.send(2, "key", { name: "HSET", field: "f", ttlMs: 0 });
  regions.sim.pass(10);
  regions.run(1, "DEL");
});

const lastFieldRemoved = schedule((regions) => {
  regions.run(3, "HSET", "f");
  regions.part();
  regions.run(1, "HDEL", "f");
  regions.run(2, "HSET", "g");
});

const counterRemoved = schedule((regions) => {
  regions.run(2, "HINCR", "f");
  regions.part();
  regions.run(1, "HDEL", "f");
  for (let i = 0; i < 2; i++) regions.run(2, "HINCR", "f");
});

/**
 * An increment survives the removal at first. Its region, which has not learned of the removal, then adds it
 * to the removed share.
 */
const survivorSummed = schedule((regions) => {
  regions.run(2, "HINCR", "f");
  regions.converge();
  regions.isolate(1);
  regions.run(1, "HDEL", "f");
  regions.run(2, "HINCR", "f");
  regions.reconnect();
  regions.isolate(2);
  regions.until(() => core.hasLive(regions.records([1]).get("key")?.[0] ?? null, 0));
  regions.run(1, "IDLE");
  regions.run(2, "HINCR", "f");
});

/**
 * Each tombstone GC round covers only the first of three tombstones, and the key is written again as soon as
 * the round has ended.
 */
const deletedAgain = schedule((regions) => {
  const { sim } = regions;
  const purged = (): number => sim.member(1).process?.api?.status().tombstoneGc.purged ?? 0;
  for (let round = 0; round < 3; round++) {
    regions.until(() => purged() >= round);
    for (const member of [1, 2, 3]) regions.run(member, "DEL");
  }
});

const createdTwice = schedule((regions) => {
  regions.part();
  for (const member of [1, 2]) for (const name of ["SETNX", "INCR"] as const) regions.run(member, name);
});

const addedAgain = schedule((regions) => {
  regions.run(1, "SADD", "f");
  regions.part();
  regions.run(2, "SADD", "f");
  regions.run(1, "SREM", "f");
});

/** The first region, which would join the siblings in the background, is isolated. */
const idleScript = schedule((regions) => {
  regions.isolate(1);
  regions.send(2, "key", { name: "INCR", field: "", ttlMs: 0 });
  regions.run(3, "INCR");
  regions.run(2, "IDLE");
});

/** The regions meet when the first one's version has expired, and the second one's has been extended. */
const extended = schedule((regions) => {
  regions.run(1, "HSET", "f");
  regions.run(1, "HSET", "g");
  regions.run(1, "EXPIRE", 2_000);
  regions.part();
  regions.run(1, "HDEL", "f");
  regions.run(2, "EXPIRE", 60_000);
  regions.sim.pass(1_500);
});

const shortened = schedule((regions) => {
  regions.run(1, "HSET", "f");
  regions.part();
  regions.run(1, "EXPIRE", 90_000);
  regions.run(2, "EXPIRE", 60_000);
});

const nextWindow = schedule((regions) => {
  regions.part();
  regions.run(1, "LIMIT", 1_000);
  regions.sim.pass(2_000);
  regions.run(2, "LIMIT", 60_000);
});

/** The second region begins a new window while the first one's clock is still in the old window. */
const slowClock = schedule(
  (regions) => {
    // The first restart discards the member's readings of the other clocks, and the second makes it connect
    // immediately.
    regions.part();
    regions.restart(2);
    // A member that has restarted waits for the other regions for a moment before it decides.
    regions.sim.pass(2_000);
    regions.run(1, "LIMIT", SKEW_MS);
    regions.run(2, "LIMIT", 60_000);
    regions.reconnect();
    regions.restart(2);
    regions.run(1, "GET");
  },
  { machines: [0, SKEW_MS, 0].map((clockOffsetMs) => ({ clockOffsetMs, clockDriftPpm: 0 })) },
);

test("a counter can be recreated at any point while its tombstone is being purged", () => {
  const keys = Array.from({ length: 60 }, (_, i) => `key-${i}`);
  const deleted = (): MergeSteps => {
    const merges = new MergeSteps(core, 3, { replicas: 1 });
    for (const name of ["INCR", "DEL"] as const) {
      for (const key of keys)
        for (const member of [1, 2, 3]) merges.send(member, key, { name, field: "", ttlMs: 0 });
      merges.converge();
    }
    return merges;
  };
  // A first run finds the time of the purge request. The writes of the second run come ever closer to it, and
  // some come after it. They begin with the round, because earlier writes would change when it starts.
  const first = deleted();
  expect(first.sim.passUntil(120_000, () => first.records([1]).size === 0)).toBe(true);
  const merges = deleted();
  const { scheduler } = merges.sim;
  const orderUs = first.sim.scheduler.nowUs - scheduler.nowUs;
  const roundUs = 1_000 * (MERGE_LIMITS.recordAgeMsMax + 500);
  for (const [i, key] of keys.entries())
    for (const member of [1, 2, 3]) {
      const onDue = (): void => void merges.send(member, key, { name: "INCR", field: "", ttlMs: 0 });
      scheduler.after(Math.round(orderUs - roundUs * (1 - i / 45) ** 3), { onDue }, 0);
    }
  merges.sim.pass(orderUs / 1_000 + 3_000);
  merges.converge();
  expect(merges.judge()).toEqual([]);
  // A key has more than three actors only if one region had purged it, and another one had not.
  expect(merges.reached).toContain("new actor");
});

const patch =
  (file: string) =>
  (find: string, replace: string): Patch => ({ file, find, replace });
const inJoin = patch("algorithms/merge/join.ts");
const inEffects = patch("algorithms/merge/effects.ts");
const inWrite = patch("coordinator/cas/merge-write.ts");
const inProposer = patch("coordinator/cas/proposal-operation.ts");
const inTombstoneGc = patch("algorithms/version/purge.ts");

/** Leaves out of the join the siblings for which `condition` is false. */
function joinsOnly(condition: string): Patch {
  return inJoin("const siblings = all.map(", `const siblings = all.filter((version) => ${condition}).map(`);
}

const PURGES_PARTIALLY = inTombstoneGc("contextDominates(vectorEntries, contextOf(record))", "true");

/** This patch is not a bug: it delays a background join as a large backlog would. */
const BACKLOG = patch("coordinator/cas/background-joins.ts")("IDLE_MS = 2_000", "IDLE_MS = 60_000");

if (IS_NIGHTLY)
  test("a tombstone is kept while its join is delayed", async () => {
    expect(concurrentLogout(await loadPatchedCore([BACKLOG]))).toEqual([]);
  });

testPlanted([
  {
    bug: "all regions write under one actor ID",
    patches: [inWrite("{ member: self, start: clock }", "{ member: 1, start: 1 }")],
    run: countingApart,
    problem: /^lost: /,
  },
  {
    bug: "a region keeps its actor ID after a recovery",
    patches: [inWrite("|| holder.actor.start <= actorFloor", "")],
    run: recovery,
    problem: /^lost: /,
  },
  {
    bug: "a region executes the requests of another region",
    patches: [
      patch("coordinator/cas/conditionals.ts")(
        "regionOf(topology, peer) !==",
        "regionOf(topology, self) !==",
      ),
    ],
    run: newcomer,
    problem: /^doubled: /,
  },
  {
    bug: "dots count up from the record, not from the clock",
    patches: [
      inWrite(
        "issue(Math.max(latestClock(record), actorFloor, holder.actor?.start ?? 0))",
        "latestClock(record) + 1",
      ),
    ],
    run: logout,
    problem: /^returned: /,
  },
  {
    bug: "a commit covers siblings that have arrived since the prepare",
    patches: [
      inProposer(
        "import { latestClock }",
        'import { contextUnion } from "../../algorithms/version/causal-context.ts"; import { contextOf, encodeRecord, latestClock, versionsOf }',
      ),
      inProposer("if (entry.corrupt) this", "this.entry = entry; if (entry.corrupt) this"),
      inProposer(
        "const { record } = attempt.proposal;",
        `const chosen = attempt.proposal.record;
        const record = encodeRecord(contextUnion(contextOf(chosen), contextOf(this.entry.latest)), versionsOf(chosen));`,
      ),
    ],
    run: countingConcurrently,
    problem: /^lost: /,
  },
  {
    bug: "the join skips tombstones",
    patches: [joinsOnly('version.kind === "value"')],
    run: logout,
    problem: /^returned: /,
  },
  {
    bug: "the join skips expired siblings",
    patches: [joinsOnly("endOf(version) > nowMs")],
    run: extended,
    problem: /^returned: /,
  },
  {
    bug: "a tombstone does not record which writes it has seen",
    patches: [inEffects("...BLANK_STATE, seen,", "...BLANK_STATE, seen: [dot],")],
    run: lastFieldRemoved,
    problem: /^returned: /,
  },
  {
    bug: "DEL of an absent key erases nothing elsewhere",
    patches: [inEffects("effects.isReset ? dot", "effects.isReset && isChange ? dot")],
    run: logout,
    problem: /^returned: /,
  },
  {
    bug: "a tombstone is purged although it has a live sibling",
    patches: [
      BACKLOG,
      PURGES_PARTIALLY,
      inTombstoneGc("isMergeRecord(record) && hasLive(record, nowMs)", "false"),
    ],
    run: concurrentLogout,
    problem: /^returned: /,
  },
  {
    bug: "concurrent writes that a DEL erases are not logged",
    patches: [
      inJoin(
        "(other) => hasSeen(other,",
        "(other) => compareStamps(copy.dot, other.merge.reset) < 0 || hasSeen(other,",
      ),
    ],
    run: logout,
    problem: /^not logged: /,
  },
  {
    bug: "a share gets a new dot with each increment",
    patches: [inEffects("{ ...older, last:", "{ ...newer, last:")],
    run: counterRemoved,
    problem: /^returned: /,
  },
  {
    bug: "an increment that is added to a removed share is not logged",
    patches: [inJoin("part.sibling === other && includes(copy, part, field)", "false")],
    run: survivorSummed,
    problem: /^not logged: /,
  },
  {
    bug: "creating a key erases earlier writes",
    patches: [inEffects("effects.isReset ? dot", "effects.isReset || effects.isCreated ? dot")],
    run: createdTwice,
    problem: /^lost: /,
  },
  {
    bug: "SADD of a present member writes nothing",
    patches: [inEffects("|| edits.length > 0", "")],
    run: addedAgain,
    problem: /^lost: /,
  },
  {
    bug: "a program that changes nothing leaves siblings",
    patches: [
      patch("coordinator/cas/plan.ts")(
        "needsRound ||= record !== base",
        'needsRound ||= jobs.some(({ request }) => request.change === "join")',
      ),
    ],
    run: idleScript,
    problem: /^not joined: /,
  },
  {
    bug: "the longest expiry wins",
    patches: [inJoin("compareStamps(b.merge.expirySet, a.merge.expirySet)", "endOf(b) - endOf(a)")],
    run: shortened,
    problem: /^old expiry: /,
  },
  {
    bug: "each sibling keeps its own expiry",
    patches: [inJoin("expirySourceOf(version, all, valueExpiries);", "version;")],
    run: extended,
    problem: /^expired early: /,
  },
  {
    bug: "an expiry applies to lifetimes that it does not overlap",
    patches: [inJoin("&& overlaps(other)", "")],
    run: nextWindow,
    problem: /^expired late: /,
  },
  {
    bug: "only the local clock can expire a sibling",
    patches: [inJoin("endOf(expirySource) <= nowMs", "endOf(expirySource) <= localMs")],
    run: slowClock,
    problem: /^expired late: /,
  },
  {
    bug: "the join keeps only the newest write with a context",
    patches: [
      inJoin(
        "cursor.entries())\n        field.copies.push({ dot, isShare, hasContext,",
        "cursor.entries())\n        field.copies.push({ dot, isShare, hasContext: false,",
      ),
    ],
    run: cartsApart,
    problem: /^dropped: /,
  },
  {
    bug: "a write with a context replaces values that it has not seen",
    patches: [
      patch("algorithms/merge/siblings.ts")("(entries) => isUnseen(entries, context)", "() => false"),
    ],
    run: cartsInOneRegion,
    problem: /^dropped: /,
  },
  {
    bug: "a write does not adopt its context",
    patches: [patch("algorithms/merge/siblings.ts")("...contextDots(context.vectorEntries), dot", "dot")],
    run: cartCarriedOver,
    problem: /^not replaced: /,
  },

  // The remaining bugs show that the other checks can fail too.
  {
    bug: "the join keeps every copy of a share",
    patches: [inJoin("isLatest(copy, field.copies) &&", "")],
    run: countingApart,
    problem: /^doubled: /,
  },
  {
    bug: "the join drops the expiry",
    patches: [inJoin("expiryMs: last.expiryMs", "expiryMs: 0")],
    run: nextWindow,
    problem: /^no expiry: /,
  },
  {
    bug: "only part of a deleted record is purged",
    patches: [PURGES_PARTIALLY],
    run: deletedAgain,
    problem: /^too many actors: /,
  },
  {
    bug: "no region joins idle keys",
    patches: [
      patch("coordinator/cas/background-joins.ts")('POLICIES[info.policy].conflicts === "joined"', "false"),
    ],
    run: countingApart,
    problem: /^not converged: /,
  },
  {
    bug: "one region decides for all",
    patches: [
      patch("cluster/topology/key-placement.ts")(
        'if (this.traitsOf(namespace).decidedBy === "each")',
        "if (false)",
      ),
      patch("algorithms/ring/regions.ts")(
        "{ ...decision, regions: [region] }",
        "{ ...decision, regions: [1] }",
      ),
    ],
    run: countingApart,
    problem: /^refused: /,
  },
  {
    bug: "deleted keys are never purged",
    patches: [inTombstoneGc("isMergeRecord(record) && hasLive(record, nowMs)", "isMergeRecord(record)")],
    run: schedule((regions) => {
      regions.run(2, "INCR");
      regions.purgeAll();
    }),
    problem: /^not purged: /,
  },
]);
