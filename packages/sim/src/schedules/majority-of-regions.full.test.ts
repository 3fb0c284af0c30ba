/**
 * Schedules for decisions by a majority of regions (design/regions.md#majority-of-regions). Most get Alice's
 * lock chosen by a bare quorum, and change the cluster. Then Bob asks the quorum that has the least in common
 * with the first one, which must refuse him.
 */
import { type MemberId, isRecordKey, keyOfRecordKey, preferenceListOf, slotOf } from "@kvorum/core";
import { patch } from "../mutants/mutant.ts";
import { keyBytes, keyText } from "../workloads/key-bytes.ts";
import type { CoreCode } from "../environment/core-code.ts";
import { NO_HEIR_TAKEOVER, lockBy } from "./chosen-write.fixture.ts";
import { MajorityFixture, singles } from "./majority.fixture.ts";
import { testPlanted } from "./planted.fixture.ts";
import { addMember } from "./regions.fixture.ts";

type Problems = readonly string[];

const ALL = [1, 2, 3];
const SPARES = { members: 12, regions: 4, spares: 3 };
const GIVEN_AGAIN = /a lock that was already chosen is granted again/;
const HANDOVERS = "cluster/topology/handovers.ts";
const DECISIONS = "cluster/topology/decisions.ts";

/**
 * Member 1 and `others` accept the lock. Their answers are lost, so nobody commits it, and only acceptor rows
 * have it.
 */
function accept(m: MajorityFixture, others: readonly MemberId[]): void {
  m.isolate([1, ...others]);
  const answers = others.map((id) => m.hold(id, [1], /ACCEPTED OK/));
  m.ended(m.ask(1, { ...lockBy("alice"), timeoutMs: 50 }));
  if (!answers.every(({ isHeld }) => isHeld)) throw new Error("the lock is not chosen");
  m.isolate([1]);
  for (const held of answers) held.release();
  m.sim.healLinks(m.sim.ids);
  m.connect(m.sim.memberIds);
}

function carriesRecord(lines: string): boolean {
  return lines.includes("alice") && !lines.includes("ACCEPT ");
}

/** An acceptor drops a committed value from memory at a serial read, and from its row at the next prepare. */
function clearRow(m: MajorityFixture, member: MemberId): void {
  for (const change of ["none", "delete"] as const) m.ended(m.ask(member, { change, timeoutMs: 50 }));
}

/**
 * Requests the lock from `proposer`, and isolates that member before it sends its commit. Returns whether it
 * considered the lock chosen.
 */
function commitAlone(m: MajorityFixture, proposer: MemberId): boolean {
  const sent = m.holdWhen(proposer, m.sim.ids, carriesRecord);
  m.ended(m.ask(proposer, { ...lockBy("alice"), timeoutMs: 50 }));
  m.isolate([proposer]);
  for (const id of m.sim.ids) m.sim.network.hold(proposer, id, null);
  return sent.isHeld;
}

/**
 * Holds the ACCEPT of the lock back until `meanwhile` has run, and then isolates its proposer. Returns
 * whether it was accepted.
 */
function acceptLate(
  m: MajorityFixture,
  proposer: MemberId,
  acceptor: MemberId,
  meanwhile: () => void,
): boolean {
  const request = m.hold(proposer, [acceptor], /ACCEPT /);
  m.ask(proposer, lockBy("alice"));
  m.until("the proposal", () => request.isHeld);
  let answer = "";
  m.holdWhen(acceptor, [proposer], (lines) => (answer ||= /ACCEPTED \w+/.exec(lines)?.[0] ?? "") !== "");
  meanwhile();
  request.release();
  m.until("the acceptor's answer", () => answer !== "");
  m.isolate([proposer]);
  return answer === "ACCEPTED OK";
}

function hasRecord(m: MajorityFixture, member: MemberId): boolean {
  const rows = m.sim.member(member).disk.rows();
  return rows.some(([key]) => isRecordKey(key) && keyText(keyOfRecordKey(key)) === m.key);
}

function stageOf(m: MajorityFixture): string | undefined {
  return preferenceListOf(m.topologyAt(4), slotOf(keyBytes(m.key))).move?.stage;
}

/** Lets the move continue until member 4 has done the work of the joint stage, and holds its report back. */
function copyInJoint(m: MajorityFixture): void {
  const report = m.holdWhen(4, [1], (lines) => /ReportReady/.test(lines) && stageOf(m) === "joint");
  m.until("the second copy", () => report.isHeld);
}

/** The key begins to move from member 1 to member 4. Its proposer, member 2, reaches only member 1. */
function beginMove(code: CoreCode): MajorityFixture {
  const m = new MajorityFixture(code, { ...singles(4), spares: 1 }).decidedBy([2, 1, 3]);
  m.change({ kind: "pause", isPaused: true });
  addMember(m.script, 4, { region: "region-1" });
  const report = m.hold(4, [1], /ReportReady/);
  m.request(1, { kind: "pause", isPaused: false });
  m.until("the first copy", () => report.isHeld);
  for (let i = 0; stageOf(m) === undefined; i++) m.key = `key-${i}`;
  m.separate([2], [3, 4]);
  return m;
}

function endMove(m: MajorityFixture, isChosen: boolean): Problems {
  m.sim.network.hold(4, 1, null);
  m.until("the move", () => m.replicasAt(4).includes(4));
  m.sim.pass(100);
  return m.lockAt([4, 3]).filter(() => isChosen);
}

function writeDuringMove(code: CoreCode): Problems {
  const m = beginMove(code);
  copyInJoint(m);
  return endMove(m, commitAlone(m, 2));
}

function acceptAfterCopy(code: CoreCode): Problems {
  const m = beginMove(code);
  const isChosen = acceptLate(m, 2, 1, () => copyInJoint(m));
  return endMove(m, isChosen);
}

/**
 * Scans and backups see only committed records, so an acknowledged one has to outlive its proposer's region.
 */
function holdCommit(code: CoreCode): Problems {
  const m = new MajorityFixture(code, singles(3)).decidedBy(ALL);
  m.holdWhen(1, [2, 3], carriesRecord);
  const lock = m.ask(1, lockBy("alice"));
  m.sim.passUntil(500, () => lock.code !== "");
  if (lock.code === "") for (const id of [2, 3]) m.sim.network.hold(1, id, null);
  if (m.ended(lock).code !== "OK") throw new Error(`the lock ends in ${lock.code}`);
  m.sim.member(1).loseDisk();
  m.sim.pass(100);
  return hasRecord(m, 2) || hasRecord(m, 3) ? [] : ["no surviving region has committed the lock"];
}

/** The end of a takeover is a fence too, so the ACCEPT arrives between the copy and that end. */
function acceptDuringTakeover(code: CoreCode): Problems {
  const m = new MajorityFixture(code, singles(3)).decidedBy(ALL);
  m.separate([1], [3]);
  const isChosen = acceptLate(m, 1, 2, () => {
    m.request(3, { kind: "decide", namespace: 1, regions: ["region-3"] });
    const end = m.holdWhen(
      3,
      [2],
      (lines) => /ProposeTopology/.test(lines) && m.decision?.from !== undefined,
    );
    m.until("the copy", () => end.isHeld);
  });
  m.sim.network.hold(3, 2, null);
  m.awaitTakeover();
  return m.lockAt([3]).filter(() => isChosen);
}

/** The third region takes over alone. At first it reaches only acceptors that have missed the lock. */
function shrinkList(code: CoreCode): Problems {
  const m = new MajorityFixture(code).decidedBy(ALL);
  accept(m, [2, 4, 5]);
  m.separate([1, 2, 4, 5], [7, 8, 9]);
  m.beginList([3], 3);
  m.sim.pass(2_000);
  m.join([4, 5], [7, 8, 9]);
  m.awaitTakeover();
  return m.lockAt([7, 8]);
}

/** Of the new regions, only the third reaches a quorum of the old ones at first. */
function shiftList(code: CoreCode): Problems {
  const m = new MajorityFixture(code, singles(5)).decidedBy(ALL);
  accept(m, [2]);
  m.separate([1, 2], [4, 5]);
  // Member 3 is a source too, so it must not have the lock yet when the others copy from it.
  const copy = m.hold(3, [1, 2], /PartitionDigests/);
  m.beginList([3, 4, 5], 3);
  m.sim.pass(1_000);
  copy.release();
  m.sim.pass(2_000);
  m.connect(m.sim.ids);
  m.awaitTakeover();
  return m.lockAt([4, 5]);
}

/**
 * Both members of the second region that have the lock are wiped. At first they reach only the region that
 * has missed it.
 */
function wipeMajority(code: CoreCode): Problems {
  const m = new MajorityFixture(code).decidedBy(ALL);
  accept(m, [2, 4, 5]);
  m.isolate([1, 2, 3]);
  for (const id of [4, 5]) m.wipe(id);
  m.sim.pass(5_000);
  m.connect(m.sim.ids);
  return m.lockAt([4, 6, 7, 8]);
}

function awaitReplacement(m: MajorityFixture): Problems {
  m.until("the replacement", () => m.replicasAt(6).includes(10) && m.decision?.from === undefined);
  m.sim.pass(1_000);
  return m.lockAt([6, 10, 7, 8]);
}

function giveUp(m: MajorityFixture, members: readonly MemberId[]): void {
  for (const id of members) m.sim.member(id).loseDisk();
  m.sim.pass(100);
  m.change({ kind: "abandon", members });
  m.change({ kind: "pause", isPaused: false });
}

/** The lock is chosen with members 4 and 5, and member 10 has joined their region but holds nothing yet. */
function withNewcomer(code: CoreCode): MajorityFixture {
  const m = new MajorityFixture(code, SPARES).decidedBy(ALL);
  m.change({ kind: "pause", isPaused: true });
  addMember(m.script, 10, { region: "region-2" });
  accept(m, [2, 4, 5]);
  return m;
}

function abandonMajority(code: CoreCode): Problems {
  const m = withNewcomer(code);
  giveUp(m, [4, 5]);
  return awaitReplacement(m);
}

/**
 * Member 4 is replaced while member 5, which was wiped, cannot reach the only region that still has the lock.
 */
function replaceDuringRecovery(code: CoreCode): Problems {
  const m = withNewcomer(code);
  m.separate([5], [1, 2, 3]);
  m.sim.member(4).kill();
  m.wipe(5);
  giveUp(m, [4]);
  m.sim.pass(6_000);
  m.join([5], [1, 2, 3]);
  return awaitReplacement(m);
}

function loseRegion(code: CoreCode): Problems {
  const m = new MajorityFixture(code, singles(3)).decidedBy(ALL);
  accept(m, [3]);
  giveUp(m, [1]);
  return m.lockAt([2, 3]);
}

/**
 * Member 3 recovers. Between its copies of member 2's records and rows, member 2 gets the record and clears
 * its row.
 */
function clearBetweenCopies(code: CoreCode, isPaged = false): Problems {
  const streamLimits = isPaged ? { streamPageBytes: 1 } : {};
  const m = new MajorityFixture(code, { ...singles(5), streamLimits }).decidedBy([1, 2, 3, 4, 5]);
  // Rows that fit into one page always come with their values.
  if (isPaged) m.script.conditional(1, "another key", lockBy("carol"), () => undefined);
  m.sim.pass(1_000);
  m.separate([1, 2], [4, 5]);
  if (!commitAlone(m, 1)) throw new Error("the lock is not chosen");
  const rows = m.hold(3, [2], /FetchAcceptors/);
  m.wipe(3);
  m.until("the copy", () => rows.isHeld);
  m.connect([1, 2]);
  m.until("the record", () => hasRecord(m, 2));
  m.isolate([1]);
  m.connect([2, 4, 5]);
  m.hold(2, [4, 5], /PREPARE /);
  clearRow(m, 2);
  m.separate([2], [4, 5]);
  rows.release();
  m.awaitRecovery(3);
  return m.lockAt([3, 4, 5]);
}

const IS_LOCAL = "placement.replicasOfRecordKey(storageKey).includes(ballot.member)";

testPlanted([
  {
    bug: "a joining replica in another region is not counted",
    problem: GIVEN_AGAIN,
    patches: [
      patch(
        "cluster/topology/key-placement.ts",
        "electorateOf(view, n, partition)",
        "region === this.#topology.region ? electorateOf(view, n, partition) : { members: this.replicasIn(region, namespace, slot), extra: 0 }",
      ),
    ],
    run: writeDuringMove,
  },
  {
    bug: "only local proposers are fenced",
    problem: GIVEN_AGAIN,
    patches: [
      patch(
        "replication/replica/cas-acceptor.ts",
        "ballot.epoch !== since",
        `ballot.epoch !== since && ${IS_LOCAL}`,
      ),
      patch("replication/replica/cas-acceptor.ts", "since === this.#proposal.ballot.epoch", "true"),
      patch("replication/replica/promise-table.ts", "{ ...kept, epoch }", "kept"),
    ],
    run: acceptAfterCopy,
  },
  {
    bug: "the commit waits for one region",
    problem: /no surviving region has committed the lock/,
    patches: [patch("coordinator/write/commit.ts", "tallyOf(regions)", "null")],
    run: holdCommit,
  },
  {
    bug: "a takeover has no fence",
    problem: GIVEN_AGAIN,
    patches: [patch(DECISIONS, "fencedIn(still, epoch)", "still")],
    run: acceptDuringTakeover,
  },
  {
    bug: "a takeover copies one region",
    problem: GIVEN_AGAIN,
    patches: [patch(HANDOVERS, "holdsForMajority(from, isCovered)", "from.some(isCovered)")],
    run: shrinkList,
  },
  {
    bug: "a takeover from several regions copies no rows",
    problem: GIVEN_AGAIN,
    patches: [patch(HANDOVERS, "decision.from?.includes(from) === true", "false")],
    run: shrinkList,
  },
  {
    bug: "a takeover ends with one region ready",
    problem: GIVEN_AGAIN,
    patches: [patch(HANDOVERS, "holdsForMajority(to, (region)", "to.some((region)")],
    run: shiftList,
  },
  {
    bug: "a recovery uses one region",
    problem: GIVEN_AGAIN,
    patches: [patch("membership/recovery/recovery-goal.ts", "votesWithOthers(decision, here)", "false")],
    run: wipeMajority,
  },
  {
    bug: "a recovery copies no rows from other regions",
    problem: GIVEN_AGAIN,
    patches: [patch(HANDOVERS, "return isRecovering &&", "return false &&")],
    run: wipeMajority,
  },
  {
    bug: "empty replacements vote",
    problem: GIVEN_AGAIN,
    patches: [patch(DECISIONS, "hit.length === 0", "true")],
    run: abandonMajority,
  },
  {
    bug: "a joining replica does not wait for a recovering replica",
    problem: GIVEN_AGAIN,
    patches: [patch("membership/moves/moves.ts", "this.#votesWithOthers &&", "false &&")],
    run: replaceDuringRecovery,
  },
  {
    bug: "the oldest surviving region starts deciding immediately",
    problem: GIVEN_AGAIN,
    patches: [NO_HEIR_TAKEOVER, patch(DECISIONS, "holdsForMajority(from, isLeft)", "false")],
    run: loseRegion,
  },
  {
    bug: "a row is copied without its value",
    problem: GIVEN_AGAIN,
    patches: [patch("repair/antientropy/acceptor-fetch.ts", "row.state.record.length !== 0", "true")],
    run: clearBetweenCopies,
  },
  {
    bug: "a row is taken as stored although its slot differs",
    problem: GIVEN_AGAIN,
    patches: [patch("repair/antientropy/acceptor-fetch.ts", "sameDigest(own, theirs)", "true")],
    run: (code) => clearBetweenCopies(code, true),
  },
]);
