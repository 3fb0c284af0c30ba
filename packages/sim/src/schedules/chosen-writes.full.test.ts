/**
 * Tests that a takeover keeps a conditional write that was chosen, although no client was told and only one
 * replica committed it.
 */
import { type MemberId, Prng, type TopologyRequest, isRecordKey, keyOfRecordKey } from "@kvorum/core";
import { toyChange } from "@kvorum/core/for-simulator";
import { patch } from "../mutants/mutant.ts";
import { FAST_GC } from "../scenarios/tombstone-gc.ts";
import { keyBytes, keyText } from "../workloads/key-bytes.ts";
import type { CoreCode } from "../environment/core-code.ts";
import { ChosenWrite, NO_ROWS, type ConditionalSpec, lockBy } from "./chosen-write.fixture.ts";
import { isServing } from "./is-serving.fixture.ts";
import { type PlantedSchedule, testSlowPlanted } from "./planted.fixture.ts";
import { addMember } from "./regions.fixture.ts";

/** The members of the first region that are not isolated, and those of the second region. */
const NEAR = [2, 3];
const FAR = [4, 5, 6];

const SCHEDULER = "repair/antientropy/sync-scheduler.ts";
const ROWS_IGNORED = patch("member/coordination-deps.ts", "(key)).actorEpoch", "(key)).since");

/** Two writes, of which the second must build on the first. */
interface Race {
  readonly name: string;
  readonly before: string | null;
  readonly first: ConditionalSpec;
  /** The value after the first write. */
  readonly shown: string | null;
  readonly second: ConditionalSpec;
  /** The value after both writes. */
  readonly last: string | null;
}

const ifHeld = { condition: "value", operand: keyBytes("alice") } as const;
const increment = toyChange("increment");
const RACES: readonly Race[] = [
  {
    name: "a lock",
    before: null,
    first: lockBy("alice"),
    shown: "alice",
    second: lockBy("bob"),
    last: "alice",
  },
  { name: "an increment", before: "1", first: increment, shown: "2", second: increment, last: "3" },
  {
    name: "the release of a lock",
    before: "alice",
    first: { ...ifHeld, change: "delete" },
    shown: null,
    second: { ...ifHeld, change: "put", value: keyBytes("renewed") },
    last: null,
  },
];

/**
 * The first write reaches the new region between the prepare and the accept of the second, and a serial read
 * returns it.
 */
function arriveLate({ before, first, shown, second, last }: Race, code: CoreCode): readonly string[] {
  const c = new ChosenWrite(code);
  if (before !== null) c.ended(c.ask(1, lockBy(before)));
  c.sim.pass(1_000);
  c.choose(first);
  c.takeOver("region-2");
  const [proposer = 0, reader = 0, third = 0] = c.replicasAt(4);
  const record = c.hold(1, FAR, c.key);
  c.join([1], [reader, third]);
  c.until("the first write", () => record.isHeld);
  const accept = c.hold(proposer, [reader, third], /ACCEPT /);
  const write = c.ask(proposer, second);
  c.until("the second write", () => accept.isHeld);
  record.release();
  c.sim.pass(50);
  const read = c.ask(reader);
  c.sim.pass(100);
  const wasShown = read.code === "OK" && read.value === shown;
  accept.release();
  c.ended(write);
  c.sim.healAll();
  c.sim.pass(5_000);
  const { value } = c.ended(c.ask(reader));
  if (value === last) return [];
  if (!wasShown) throw new Error("the first write does not arrive between the two phases");
  return [`a serial read has shown the first write, and the second has ignored it: ${value}`];
}

/**
 * Gets Alice's lock chosen, and runs `steps`. Then the majority that they return must refuse the lock to Bob.
 */
function lockAcross(
  steps: (c: ChosenWrite) => readonly MemberId[],
  options: ConstructorParameters<typeof ChosenWrite>[1] = {},
): PlantedSchedule["run"] {
  return (code) => {
    const c = new ChosenWrite(code, options);
    if (c.decision?.regions.length !== 1) c.takeOver("region-1");
    c.choose(lockBy("alice"));
    return c.lockAt(steps(c));
  };
}

function thereAndBack(c: ChosenWrite): readonly MemberId[] {
  c.takeOver("region-2");
  c.takeOver("region-1");
  return NEAR;
}

/**
 * Cuts `far` off, and begins a takeover by the second region. The vote must not wait for member 1: by then
 * the cut would be noticed, and the takeover refused.
 */
function beginWithout(c: ChosenWrite, far: readonly MemberId[]): void {
  c.sim.pass(1_000);
  c.separate(NEAR, far);
  c.beginTakeover("region-2");
}

function cancel(c: ChosenWrite): readonly MemberId[] {
  beginWithout(c, FAR);
  c.takeOver("region-1");
  return NEAR;
}

function redirect(c: ChosenWrite): readonly MemberId[] {
  beginWithout(c, [5, 6]);
  c.until("member 4", () => c.decision?.ready?.includes(4) === true);
  c.takeOver("region-3");
  return [7, 8];
}

/**
 * The second region hands over the deciding role without having accessed the key, so it passes on rows that
 * it has only copied.
 */
function passOn(c: ChosenWrite): readonly MemberId[] {
  c.takeOver("region-2");
  c.takeOver("region-3");
  return [8, 9];
}

function splitAndRestart(c: ChosenWrite): readonly MemberId[] {
  const rows = [4, 5, 6].map((id) => c.hold(id, NEAR, /FetchAcceptors|PartitionDigests/));
  c.beginTakeover("region-2");
  c.until("a comparison", () => rows.some(({ isHeld }) => isHeld));
  c.change({ kind: "split", partitions: 2 * c.sim.topology.preferenceLists.length });
  for (const held of rows) held.release();
  c.awaitTakeover();
  for (const id of FAR) c.sim.member(id).powerCut();
  for (const id of FAR) c.sim.member(id).boot();
  c.until("the restart", () => FAR.every((id) => isServing(c.sim.member(id))));
  return [5, 6];
}

function removeOldRegion(c: ChosenWrite): readonly MemberId[] {
  c.loseCommit();
  c.takeOver("region-2");
  c.change({ kind: "remove-region", region: "region-1" });
  c.awaitRemoval(1);
  return [5, 6];
}

/** The first region deletes the namespace with its rows, gets the records back, and decides again. */
function leaveAndReturn(c: ChosenWrite): readonly MemberId[] {
  c.loseCommit();
  c.takeOver("region-2");
  for (const regions of [["region-2"], ["region-1", "region-2"]]) {
    c.change({ kind: "place", namespace: 1, regions });
    c.until("the namespace", () => c.sim.latestTopology.namespaces[0]?.change === undefined);
    c.sim.pass(1_000);
  }
  c.takeOver("region-1");
  return NEAR;
}

/** After the takeover, new members replace two of the three that have copied the rows. */
function moveAfterwards(c: ChosenWrite): readonly MemberId[] {
  c.loseCommit();
  c.takeOver("region-2");
  for (const id of [7, 8]) addMember(c.script, id, { region: "region-2" });
  for (const member of [4, 5]) c.change({ kind: "remove", member, state: "leaving" });
  for (const member of [4, 5]) c.awaitRemoval(member);
  return [7, 8];
}

/** While the takeover is stuck, new members replace two of the three that have accepted the write. */
function moveMeanwhile(c: ChosenWrite): readonly MemberId[] {
  c.loseCommit();
  for (const id of [7, 8]) addMember(c.script, id, { region: "region-1" });
  c.until("the moves", () => c.sim.isSettled(c.sim.memberIds));
  for (const id of [5, 6]) c.sim.member(id).kill();
  c.beginTakeover("region-2");
  for (const member of [1, 3]) c.change({ kind: "remove", member, state: "leaving" });
  c.until("the moves", () => !c.replicasAt(2).some((id) => id === 1 || id === 3));
  for (const id of [5, 6]) c.sim.member(id).boot();
  c.awaitTakeover();
  return [5, 6];
}

/**
 * Random takeovers among three regions overlap with cuts, power cuts, lost disks and splits. The first region
 * never comes last.
 */
function mix(seed: number): (c: ChosenWrite) => readonly MemberId[] {
  return (c) => {
    const { sim } = c;
    const random = new Prng(seed);
    const anyone = (): MemberId => 1 + random.below(9);
    const request = (spec: TopologyRequest): void =>
      sim.member(anyone()).process?.api?.changeMembers(spec, 3_000, () => undefined);
    const endFault = (): void => {
      sim.healLinks(sim.ids);
      for (const member of sim.members) member.bootEvenIfWiped();
      c.until("all members", () => sim.members.every(isServing));
    };
    c.loseCommit();
    for (let step = 0; step < 24; step++) {
      const what = random.below(12);
      if (what < 5) request({ kind: "decide", namespace: 1, regions: [`region-${1 + random.below(3)}`] });
      else if (what < 7)
        c.separate(
          [anyone()],
          sim.regionOf(anyone()).filter(() => random.below(4) > 0),
        );
      else if (what === 7) sim.member(anyone()).powerCut();
      else if (what === 8) request({ kind: "split", partitions: 2 * sim.topology.preferenceLists.length });
      else endFault();
      // A disk is lost only while all others are intact, since no value survives the loss of a majority.
      if (what === 11) {
        const member = sim.member(anyone());
        member.loseDisk();
        member.bootEvenIfWiped();
      }
      sim.pass(1 + random.below(600));
    }
    endFault();
    sim.pass(4_000);
    const last = 2 + random.below(2);
    c.takeOver(`region-${last}`);
    return c.replicasAt(3 * last).toSpliced(random.below(3), 1);
  };
}

/** Member 4 alone reaches the first region, and starts to take over. */
function beginAtFour(c: ChosenWrite): void {
  c.separate(NEAR, [5, 6]);
  c.beginTakeover("region-2");
}

function loseDiskOfFour(c: ChosenWrite): void {
  c.separate(NEAR, [4]);
  c.sim.member(4).loseDisk();
  c.sim.member(4).bootEvenIfWiped();
  c.sim.pass(20_000);
}

/**
 * Member 5 completes the takeover. Member 6 has copied nothing, so in a majority with it all depends on
 * member 4.
 */
function endAtFive(c: ChosenWrite): readonly MemberId[] {
  c.join(NEAR, [5]);
  c.awaitTakeover();
  c.until("the recovery", () => isServing(c.sim.member(4)));
  return [4, 6];
}

function loseDiskWhenReady(c: ChosenWrite): void {
  beginAtFour(c);
  c.until("member 4", () => c.decision?.ready?.includes(4) === true);
  loseDiskOfFour(c);
}

function recoverBeforeTheEnd(c: ChosenWrite): readonly MemberId[] {
  loseDiskWhenReady(c);
  c.join(NEAR, [4]);
  c.until("the recovery", () => isServing(c.sim.member(4)));
  return endAtFive(c);
}

function recoverAcrossTheEnd(c: ChosenWrite): readonly MemberId[] {
  loseDiskWhenReady(c);
  return endAtFive(c);
}

function recoverAfterTheEnd(c: ChosenWrite): readonly MemberId[] {
  beginAtFour(c);
  endAtFive(c);
  loseDiskOfFour(c);
  c.until("the recovery", () => isServing(c.sim.member(4)));
  return [4, 6];
}

/**
 * The topology that lists member 4 as ready is accepted by one member, and is completed after member 4 has
 * lost its disk.
 */
function readyAfterTheLoss(c: ChosenWrite): readonly MemberId[] {
  beginWithout(c, FAR);
  const accepts = [c.hold(2, [3], "kvorum topology"), c.hold(3, [2], "kvorum topology")];
  c.join(NEAR, [4]);
  c.until("the proposal", () => accepts.some(({ isHeld }) => isHeld));
  c.separate([2], [3]);
  for (const held of accepts) held.release();
  loseDiskOfFour(c);
  if (c.decision?.ready?.length !== 0) throw new Error("the proposal is completed too early");
  c.join([2], [3]);
  return endAtFive(c);
}

/**
 * Member 1 has cleared the value from its row, and member 4 can fetch that row but not the record. Members 5
 * and 6 take over from the others, whose rows have the same ballot and still hold the value.
 */
function clearedRow(code: CoreCode): readonly string[] {
  const c = new ChosenWrite(code);
  // An acceptor drops a committed value from memory at a serial read, and from its row at the next prepare.
  c.choose(lockBy("alice"), () => {
    for (const change of ["none", "delete"] as const) c.ended(c.ask(1, { change, timeoutMs: 50 }));
  });
  c.separate(NEAR, [4]);
  const sums = c.hold(4, [1], /PartitionDigests/);
  c.separate(NEAR, [6]);
  c.beginTakeover("region-2");
  c.until("member 5", () => c.decision?.ready?.includes(5) === true);
  c.join([1], [4]);
  c.until("the comparison", () => sums.isHeld);
  c.separate([1], [4]);
  c.join(NEAR, [6]);
  c.awaitTakeover();
  // Among rows of the same ballot, the proposer uses the first that it receives.
  c.sim.network.slow(6, 4, 30);
  return c.lockAt([4, 6]);
}

/**
 * The proposer of an increment gets it chosen and falls silent. After the takeover, member 4 sends the
 * request to the new region.
 */
function repeatAcross(code: CoreCode): readonly string[] {
  const c = new ChosenWrite(code);
  c.ended(c.ask(1, lockBy("1")));
  c.sim.pass(1_000);
  c.separate([1], [5, 6]);
  c.separate(NEAR, [4]);
  const commit = c.hold(1, NEAR, /REPLICATE /);
  const write = c.ask(4, { ...increment, timeoutMs: 10_000 });
  c.until("the commit", () => commit.isHeld);
  c.hold(1, [4], /./);
  c.separate([1], NEAR);
  c.takeOver("region-2");
  c.separate([1], [4]);
  if (c.ended(write).code !== "OK") throw new Error(`the increment ends in ${write.code}`);
  const { value } = c.ended(c.ask(5));
  return value === "2" ? [] : [`one increment of 1 gives ${value}`];
}

/** A tombstone must be kept while a takeover is stuck, and purged afterwards. */
function purgeMeanwhile(code: CoreCode): readonly string[] {
  const c = new ChosenWrite(code, { limits: FAST_GC });
  const isKept = (): boolean =>
    c.sim
      .member(4)
      .disk.rows()
      .some(([key]) => isRecordKey(key) && keyText(keyOfRecordKey(key)) === c.key);
  c.ended(c.ask(1, lockBy("alice")));
  c.script.ok(c.script.remove(1, c.key));
  // Member 1, which removes the key's tombstone, still reaches all members.
  c.separate([5, 6], [2, 3]);
  c.beginTakeover("region-2");
  c.sim.pass(8 * FAST_GC.recordAgeMsMax);
  if (c.decision?.from === undefined) throw new Error("the takeover is not stuck");
  if (!isKept()) return ["a tombstone is removed while acceptor rows are being copied"];
  c.sim.healAll();
  return c.sim.passUntil(8 * FAST_GC.recordAgeMsMax, () => !isKept()) ? [] : ["the tombstone was not purged"];
}

const THREE_REGIONS = { members: 9, regions: 3 };
const SPARES = { ...THREE_REGIONS, spares: 3 };

testSlowPlanted([
  ...RACES.map((race) => ({
    bug: `a takeover copies no acceptor rows, and ${race.name} arrives late`,
    problem: /the second has ignored/,
    patches: [NO_ROWS],
    run: (code: CoreCode) => arriveLate(race, code),
  })),
  {
    bug: "a region ignores its acceptor rows when it becomes the deciding region again",
    problem: /a lock that was already chosen is granted again/,
    patches: [ROWS_IGNORED],
    run: lockAcross(thereAndBack),
  },
  {
    bug: "a region ignores its acceptor rows after a canceled takeover",
    problem: /a lock that was already chosen is granted again/,
    patches: [ROWS_IGNORED],
    run: lockAcross(cancel),
  },
  {
    bug: "a redirected takeover copies no rows",
    problem: /a lock that was already chosen is granted again/,
    patches: [NO_ROWS],
    run: lockAcross(redirect, THREE_REGIONS),
  },
  {
    bug: "two takeovers in a row copy no rows",
    problem: /a lock that was already chosen is granted again/,
    patches: [NO_ROWS],
    run: lockAcross(passOn, THREE_REGIONS),
  },
  {
    bug: "a takeover with a split and a power cut copies no rows",
    problem: /a lock that was already chosen is granted again/,
    patches: [NO_ROWS],
    run: lockAcross(splitAndRestart),
  },
  {
    bug: "the acceptor rows are lost with the old region",
    problem: /a lock that was already chosen is granted again/,
    patches: [NO_ROWS],
    run: lockAcross(removeOldRegion),
  },
  {
    bug: "the acceptor rows are lost when the namespace is removed from a region",
    problem: /a lock that was already chosen is granted again/,
    patches: [NO_ROWS],
    run: lockAcross(leaveAndReturn, { limits: FAST_GC }),
  },
  {
    bug: "a move after a takeover finds no rows",
    problem: /a lock that was already chosen is granted again/,
    patches: [NO_ROWS],
    run: lockAcross(moveAfterwards, SPARES),
  },
  {
    bug: "a takeover during a move copies no rows",
    problem: /a lock that was already chosen is granted again/,
    patches: [NO_ROWS],
    run: lockAcross(moveMeanwhile, SPARES),
  },
  ...[1, 2, 3, 4].map((seed) => ({
    bug: `no acceptor rows are copied in random sequence ${seed} of takeovers and faults`,
    problem: /a lock that was already chosen is granted again/,
    patches: [NO_ROWS],
    run: lockAcross(mix(seed), THREE_REGIONS),
    isNightly: seed > 1,
  })),
  {
    bug: "a member that was ready for a takeover recovers its rows only from its own region",
    problem: /a lock that was already chosen is granted again/,
    patches: [patch("membership/recovery/recovery-goal.ts", "isHandover: true", "isHandover: false")],
    run: lockAcross(recoverBeforeTheEnd),
  },
  {
    bug: "a recovery does not compare again when a handover ends",
    problem: /a lock that was already chosen is granted again/,
    patches: [patch("membership/recovery/recovery.ts", "this.#handovers !== handoversOf(topology)", "false")],
    run: lockAcross(recoverAcrossTheEnd),
  },
  {
    bug: "a recovery after a takeover copies no rows",
    problem: /a lock that was already chosen is granted again/,
    patches: [patch(SCHEDULER, "else if (isLocal)", "else if (false)")],
    run: lockAcross(recoverAfterTheEnd),
  },
  {
    bug: "a recovery takes part in a handover only if the member is listed as ready",
    problem: /a lock that was already chosen is granted again/,
    patches: [
      patch(
        "membership/recovery/recovery-goal.ts",
        "takenOver(topology)",
        "takenOver(topology).filter(({ ready }) => ready.length > 0)",
      ),
    ],
    run: lockAcross(readyAfterTheLoss),
  },
  {
    bug: "a cleared row arrives before its record, and without its value",
    problem: /a lock that was already chosen is granted again/,
    patches: [
      patch("repair/antientropy/acceptor-fetch.ts", "row.state.record.length !== 0", "true"),
      // This stands for a long backlog. A short one brings the record as soon as the link is back.
      patch("repair/hints/region-delivery.ts", "if (deps.isRecovering())", "if (true)"),
      patch("coordinator/cas/promises.ts", "order === 0 && unfinished.length === 0", "order === 0"),
      patch(
        SCHEDULER,
        'copyHistory("OK");',
        `{ const { topology } = this.#deps;
           const decisions = decisionsToCopy(topology, regionOf(topology, peer), topology.region);
           const partitions = [...topology.preferenceLists.keys()];
           copyAcceptors(peer, { partitionCount: partitions.length, partitions, decisions }, copyHistory); }`,
      ),
    ],
    run: clearedRow,
  },
  {
    bug: "a takeover copies rows without their outcomes",
    problem: /one increment of 1 gives 3/,
    patches: [
      patch(
        "repair/antientropy/acceptor-fetch.ts",
        "promised: row.accepted",
        "promised: row.accepted, outcomes: new Uint8Array()",
      ),
    ],
    run: repeatAcross,
  },
  {
    bug: "tombstones are removed during a takeover",
    problem: /a tombstone is removed while acceptor rows are being copied/,
    patches: [patch("repair/tombstone-gc/gc-server.ts", "placement.isInTakeover(storageKey)", "false")],
    run: purgeMeanwhile,
  },
]);
