/**
 * Crosses each reader of a quorum with each situation that changes who counts in it (docs/contributing/safety-rules.md). A write is
 * acknowledged by as few members as possible. Each reader must find it if it can reach a quorum, and must fail otherwise.
 */
import { expect, test } from "vitest";
import type { MemberId } from "../model/member.ts";
import type { ConflictPolicy } from "../model/namespace.ts";
import type { Move } from "../model/topology.ts";
import { running } from "../fixtures/cluster/fake-peer.fixture.ts";
import { ALL_READERS, type Outcome, QuorumTrial, type ReaderName, keyOf } from "./quorum-readers.fixture.ts";

const READ_ONLY: readonly ReaderName[] = [
  "GET",
  "EXISTS",
  "GET of each region",
  "serial read",
  "SCAN",
  "export",
  "snapshot",
];
const BY_PAXOS: readonly ReaderName[] = ["serial read", "INCR", "INCR with a promise", "SET NX"];
/** A backup reads only its own region, so that it continues while the region is cut off. */
const ACROSS_REGIONS = ALL_READERS.filter((name) => name !== "snapshot");

/** Members 1, 2 and 3 are the replicas, and 1 and 2 have the write. Member 4 is their fallback. */
function missedBy3(policy: ConflictPolicy = "siblings"): QuorumTrial {
  const trial = new QuorumTrial(4, policy);
  trial.place({ replicas: [1, 2, 3] });
  trial.without(1);
  trial.givePromise(3);
  trial.write(1, 3);
  return trial;
}

function changedTo(policy: ConflictPolicy): QuorumTrial {
  const trial = missedBy3();
  trial.without();
  expect(trial.cluster.change(1, { kind: "policy", namespace: 1, policy })).toBe("OK ");
  return trial;
}

/** Member 4 is to replace member 1. */
function moving(stage: Move["stage"]): QuorumTrial {
  const trial = missedBy3();
  trial.place({ replicas: [1, 2, 3], move: { member: 4, position: 0, stage } });
  return trial;
}

/** Member 4 has replaced member 1, and only 4 and 2 have the write. `stale` never learns of the move. */
function moved(stale: MemberId = 0): QuorumTrial {
  const trial = new QuorumTrial(5, "siblings");
  trial.place({ replicas: [1, 2, 3] });
  if (stale !== 0) trial.cluster.at(stale).storage.requireFormat = () => undefined;
  trial.place({ replicas: [4, 2, 3], move: { member: 1, position: 0, stage: "draining" } });
  trial.write(4, 1, 3);
  return trial;
}

function wiped2(): QuorumTrial {
  const trial = missedBy3();
  const member = trial.cluster.at(2);
  member.crash();
  member.storage.rows.clear();
  member.boot();
  trial.cluster.pump();
  trial.stopExchangesAt(2);
  return trial;
}

function corrupt2(): QuorumTrial {
  const trial = missedBy3();
  for (const name of ALL_READERS) trial.cluster.at(2).corrupt(keyOf(name));
  return trial;
}

/** Members 1 to 3 are the deciding region, and 1 and 2 have the write. Members 4 to 6 are another region. */
function twoRegions(policy: ConflictPolicy): QuorumTrial {
  const trial = new QuorumTrial(6, policy, 2);
  trial.write(1, 3);
  return trial;
}

function takeover(policy: ConflictPolicy): QuorumTrial {
  const trial = twoRegions(policy);
  trial.without();
  expect(trial.cluster.change(1, { kind: "decide", namespace: 1, regions: ["region-2"] })).toBe("OK ");
  return trial;
}

/** Three regions of one member decide together, and 1 and 2 have the write. */
function threeRegions(): QuorumTrial {
  const trial = new QuorumTrial(3, "strong", 3);
  trial.givePromise(3);
  trial.write(1, 3);
  return trial;
}

/** The write is made in the region that does not decide, where members 4 and 5 have it. */
function writtenElsewhere(): QuorumTrial {
  const trial = new QuorumTrial(6, "siblings", 2);
  trial.write(4, 6);
  return trial;
}

/** A namespace of the first region is being copied to the second. */
function spreading(): QuorumTrial {
  const trial = new QuorumTrial(6, "siblings", 2);
  trial.namespace = trial.cluster.createNamespace("siblings", ["region-1"]);
  trial.write(1);
  expect(trial.cluster.change(1, { kind: "place", namespace: 2, regions: ["region-1", "region-2"] })).toBe(
    "OK ",
  );
  return trial;
}

/** Members 4 to 6 are a new region, which is copying the data. */
function newRegion(): QuorumTrial {
  const trial = new QuorumTrial(3, "siblings");
  trial.write(1);
  expect(trial.cluster.change(1, { kind: "add-region", region: "far" })).toBe("OK ");
  for (let i = 0; i < 3; i++) trial.cluster.join("far");
  trial.cluster.run(2_000);
  expect(trial.cluster.change(1, { kind: "add-region", region: "far" })).toBe("OK ");
  trial.cluster.run(1_000);
  expect(running(trial.cluster.at(4)).topology.regions[1]?.change?.kind).toBe("syncing");
  return trial;
}

type Situation = [
  name: string,
  arrange: () => QuorumTrial,
  at: MemberId,
  away: MemberId[],
  outcome: Outcome,
  readers?: readonly ReaderName[],
];

test.each<Situation>([
  ["the reader's replica has missed the write", missedBy3, 3, [1], "found"],
  ["the same under lww", () => missedBy3("lww"), 3, [1], "found"],
  ["the same under strong", () => missedBy3("strong"), 3, [1], "found"],
  ["the same under merge", () => missedBy3("merge"), 3, [1], "found"],
  ["the same after a change to strong", () => changedTo("strong"), 3, [1], "found"],
  ["the same after a change to merge", () => changedTo("merge"), 3, [1], "found"],
  ["the reader is no replica", missedBy3, 4, [1], "found"],
  ["a fallback does not count", missedBy3, 3, [1, 2], "refused"],
  ["a copying member does not count", () => moving("copying"), 4, [1, 2], "refused"],
  ["a joint quorum of a move has three members", () => moving("joint"), 4, [1], "found"],
  ["two members are no joint quorum", () => moving("joint"), 3, [1, 2], "refused"],
  ["a draining member asks the new replicas", moved, 1, [4], "found"],
  ["a draining member does not count", moved, 1, [2, 4], "refused"],
  ["the former replicas refuse a reader that has missed a move", () => moved(5), 5, [2, 4], "refused"],
  ["a recovering replica does not count", wiped2, 3, [1], "refused"],
  ["a recovering replica does not count itself", wiped2, 2, [1], "refused"],
  ["a corrupt record is read from another replica", corrupt2, 3, [], "found"],
  ["a corrupt record does not count as absent", corrupt2, 3, [1], "refused"],
  ["the reader's own corrupt record does not count as absent", corrupt2, 2, [1], "refused"],
  ["strong reads the deciding region", () => twoRegions("strong"), 4, [1], "found", ACROSS_REGIONS],
  [
    "strong needs a majority in the deciding region",
    () => twoRegions("strong"),
    4,
    [1, 2],
    "refused",
    ACROSS_REGIONS,
  ],
  ["strong reads a majority of regions", threeRegions, 3, [1], "found", ACROSS_REGIONS],
  ["one of three regions is no majority", threeRegions, 3, [1, 2], "refused", ACROSS_REGIONS],
  ["a takeover reads the old region", () => takeover("strong"), 4, [1], "found", ACROSS_REGIONS],
  ["a takeover needs the old region", () => takeover("strong"), 4, [1, 2], "refused", ACROSS_REGIONS],
  ["a takeover needs the new region", () => takeover("strong"), 3, [4, 5], "refused", ACROSS_REGIONS],
  ["other policies suspend Paxos in the new region", () => takeover("siblings"), 4, [], "refused", BY_PAXOS],
  ["other policies suspend Paxos in the old region", () => takeover("siblings"), 3, [], "refused", BY_PAXOS],
  [
    "the write has not left the deciding region",
    () => twoRegions("siblings"),
    4,
    [1],
    "found",
    [...BY_PAXOS, "GET of each region"],
  ],
  [
    "a minority of the deciding region does not count",
    () => twoRegions("siblings"),
    4,
    [1, 2],
    "refused",
    [...BY_PAXOS, "GET of each region"],
  ],
  ["the write has not reached the deciding region", writtenElsewhere, 6, [4], "found"],
  ["a region that is copying a namespace does not serve it", spreading, 4, [], "refused"],
  ["a new region that is copying the data serves nothing", newRegion, 4, [], "refused"],
])("%s", (_, arrange, at, away, outcome, readers = ALL_READERS) => {
  const trial = arrange();
  trial.without(...away);
  expect(trial.ask(at, readers)()).toEqual(each(readers, outcome));
});

test("a reader does not share the replies to a request that began before the write", () => {
  const trial = new QuorumTrial(3, "siblings");
  const { cluster } = trial;
  const delayed: (() => void)[] = [];
  cluster.carry = (_from, to, bytes, deliver) =>
    to === 3 ? delayed.push(() => deliver(bytes)) : deliver(bytes);
  trial.ask(3, READ_ONLY);
  trial.write(1);
  const outcomes = trial.ask(3, READ_ONLY);
  cluster.carry = (_from, _to, bytes, deliver) => deliver(bytes);
  for (const deliver of delayed) deliver();
  expect(outcomes()).toEqual(each(READ_ONLY, "found"));
});

function each(readers: readonly ReaderName[], outcome: Outcome): Record<string, Outcome> {
  return Object.fromEntries(readers.map((name) => [name, outcome]));
}
