/**
 * Crosses each reader of a quorum with each situation that changes who counts in it
 * (docs/contributing/safety-rules.md). A write is acknowledged by as few members as possible. Each reader
 * must find it if it can reach a quorum, and must fail otherwise.
 */
import { describe, expect, test } from "vitest";
import type { MemberId } from "../model/member.ts";
import { CONFLICT_POLICIES, type ConflictPolicy } from "../model/namespace.ts";
import type { TopologyRequest } from "../cluster/topology/topology-request.ts";
import { ALL_READERS, KEYS, QuorumTrial, type ReaderName } from "./quorum-readers.fixture.ts";

const READ_ONLY: ReaderName[] = [
  "GET",
  "EXISTS",
  "GET of each region",
  "serial read",
  "SCAN",
  "export",
  "snapshot",
];
const BY_PAXOS: ReaderName[] = ["serial read", "INCR", "INCR with a promise", "SET NX"];
/** The readers that ask other regions under every policy but `merge`. */
const REMOTE: ReaderName[] = [...BY_PAXOS, "GET of each region"];
const LOCAL = ALL_READERS.filter((name) => !REMOTE.includes(name));
/**
 * A backup reads only its own region even under `strong`, so that it continues while the region is cut off.
 */
const STRONG = ALL_READERS.filter((name) => name !== "snapshot");

/** The readers run at member `at`, while the members `away` are cut off. */
interface Where {
  readonly at: MemberId;
  readonly away?: readonly MemberId[];
}

function expectFound(trial: QuorumTrial, { at, away = [] }: Where, readers = ALL_READERS): void {
  trial.without(...away);
  expect(trial.ask(at, readers, "found")()).toEqual([]);
}

function expectRefused(trial: QuorumTrial, { at, away = [] }: Where, readers = ALL_READERS): void {
  trial.without(...away);
  expect(trial.ask(at, readers, "refused")()).toEqual([]);
}

/** Members 1, 2 and 3 are the replicas, and 1 and 2 have the write. Member 4 is their fallback. */
function missedBy3(policy: ConflictPolicy = "siblings"): QuorumTrial {
  const trial = new QuorumTrial(4, policy);
  trial.place({ replicas: [1, 2, 3] });
  trial.without(1);
  trial.givePromise(3);
  return trial.write(1, 3);
}

describe("a replica has missed the write", () => {
  test.each(CONFLICT_POLICIES)(
    "under %s, it counts only with another, and a fallback does not count",
    (policy) => {
      const trial = missedBy3(policy);
      expectRefused(trial, { at: 3, away: [1, 2] });
      expectFound(trial, { at: 3, away: [1] });
    },
  );

  test.each(["strong", "merge"] as const)("the policy has changed to %s since", (policy) => {
    expectFound(missedBy3().change({ kind: "policy", namespace: 1, policy }), { at: 3, away: [1] });
  });

  test("a corrupt record does not count as absent", () => {
    const trial = missedBy3();
    for (const key of KEYS) trial.cluster.at(2).corrupt(key);
    expectRefused(trial, { at: 3, away: [1] });
    expectRefused(trial, { at: 2, away: [1] });
    expectFound(trial, { at: 4 });
  });

  test("a replica that has lost its disk counts only when it has copied from all others", () => {
    const trial = missedBy3();
    trial.cluster.at(2).storage.rows.clear();
    trial.cluster.restart(2);
    trial.copyFrom(3, 4);
    expectRefused(trial, { at: 3, away: [1] });
    expectRefused(trial, { at: 2, away: [1] });
    expectFound(trial.copyFrom(1, 3, 4), { at: 3, away: [1] });
  });

  test("the write was a delete", () => {
    const trial = new QuorumTrial(3, "siblings").write(1);
    trial.without(3);
    for (const key of KEYS) trial.cluster.remove(1, key);
    trial.without(1);
    expect(trial.ask(3, READ_ONLY, "missed")()).toEqual([]);
  });

  test("a reader does not share the replies to a request that began before the write", () => {
    const trial = new QuorumTrial(3, "siblings");
    const { cluster } = trial;
    const { carry } = cluster;
    const delayed: (() => void)[] = [];
    cluster.carry = (_from, to, bytes, deliver) =>
      to === 3 ? delayed.push(() => deliver(bytes)) : deliver(bytes);
    trial.ask(3, READ_ONLY, "missed");
    const unexpected = trial.write(1).ask(3, READ_ONLY, "found");
    cluster.carry = carry;
    for (const deliver of delayed) deliver();
    expect(unexpected()).toEqual([]);
  });

  test("a write that is not on any disk yet is not shown", () => {
    const trial = new QuorumTrial(3, "siblings").write(1);
    const { cluster } = trial;
    for (const key of KEYS) cluster.remove(1, key);
    for (const { storage } of cluster.members) storage.held = true;
    for (const key of KEYS) cluster.put(1, key, "5");
    cluster.pump();
    for (const { storage } of cluster.members) storage.showAppends();
    expect(trial.ask(3, ["GET", "EXISTS", "serial read", "SCAN"], "missed")()).toEqual([]);
    // An export waits for the appends that it may have read.
    expect(trial.ask(3, ["export"], "refused")()).toEqual([]);
  });
});

describe("member 4 replaces member 1", () => {
  const move = { member: 4, position: 0 };

  test("it does not count while it copies, and is needed in a joint quorum", () => {
    const trial = missedBy3();
    trial.place({ replicas: [1, 2, 3], move: { ...move, stage: "copying" } });
    expectRefused(trial, { at: 4, away: [1, 2] });
    trial.place({ replicas: [1, 2, 3], move: { ...move, stage: "joint" } });
    // The planner would cancel a joint move whose member is down together with a replica.
    for (const id of [1, 2, 3, 4]) trial.keepTopologyAt(id);
    expectRefused(trial, { at: 3, away: [1, 4] });
    expectFound(trial, { at: 4, away: [1] });
  });

  test("it takes the place only when it has copied from all replicas", () => {
    const trial = missedBy3();
    trial.place({ replicas: [1, 2, 3], move: { ...move, stage: "joint" } });
    expectRefused(trial.copyFrom(3), { at: 3, away: [1, 2] });
    expectFound(trial.copyFrom(1, 2, 3, 4), { at: 3, away: [1, 2] });
  });

  test("member 1 does not count afterward, not even for a reader that has missed the move", () => {
    const trial = new QuorumTrial(5, "siblings");
    trial.place({ replicas: [1, 2, 3] });
    trial.keepTopologyAt(5);
    trial.place({ replicas: [4, 2, 3], move: { member: 1, position: 0, stage: "draining" } });
    // Members 1 and 3 must stay connected, because member 5 could connect again only with the new topology.
    for (const id of [1, 3]) trial.cluster.at(id).freeBytes = 0;
    trial.write(4);
    for (const id of [1, 3]) trial.cluster.at(id).freeBytes = Infinity;
    expectRefused(trial, { at: 5, away: [2, 4] });
    expectRefused(trial, { at: 1, away: [2, 4] });
    expectFound(trial, { at: 1, away: [4] });
  });
});

describe("members 1 to 3 are the deciding region, and 4 to 6 are another", () => {
  const writtenBy1And2 = (policy: ConflictPolicy) => new QuorumTrial(6, policy, 2).write(1, 3);
  const writtenBy4And5 = () => new QuorumTrial(6, "siblings", 2).write(4, 6);
  const takeover: TopologyRequest = { kind: "decide", namespace: 1, regions: ["region-2"] };

  test.each([
    ["strong", STRONG],
    ["siblings", REMOTE],
  ] as const)("under %s, a reader needs a majority of the deciding region", (policy, readers) => {
    const trial = writtenBy1And2(policy);
    expectRefused(trial, { at: 4, away: [1, 2] }, readers);
    expectFound(trial, { at: 4, away: [1] }, readers);
  });

  test("a reader finds a write of its own region that has not reached the deciding one", () => {
    expectFound(writtenBy4And5(), { at: 6, away: [4] });
  });

  test("during a takeover of a strong namespace, a reader needs both regions", () => {
    const trial = writtenBy1And2("strong").change(takeover).copyFrom(3);
    expectRefused(trial, { at: 4, away: [1, 2] }, STRONG);
    expectRefused(trial, { at: 3, away: [4, 5] }, STRONG);
    expectFound(trial, { at: 4, away: [1] }, STRONG);
  });

  test("after a takeover, the old region refuses a reader that has missed it", () => {
    const trial = new QuorumTrial(6, "strong", 2);
    trial.keepTopologyAt(3);
    trial.change(takeover).copyFrom(1, 2).write(4);
    expectRefused(trial, { at: 3, away: [4, 5, 6] }, STRONG);
  });

  test("a takeover of a namespace with plain writes needs the old region until the new one has the write", () => {
    const trial = writtenBy1And2("siblings").change(takeover).copyFrom(3);
    expectRefused(trial, { at: 4, away: [1, 2] }, BY_PAXOS);
    expectFound(trial.copyFrom(2, 3), { at: 4, away: [1, 2, 3] }, [...BY_PAXOS, ...LOCAL]);
  });

  test("a region serves a namespace only when it has copied from a majority", () => {
    const trial = new QuorumTrial(6, "siblings", 2);
    trial.namespace = trial.cluster.createNamespace("siblings", ["region-1"]);
    trial
      .write(1, 3)
      .change({ kind: "place", namespace: trial.namespace, regions: ["region-1", "region-2"] });
    expectRefused(trial.copyFrom(3), { at: 4 });
    expectFound(trial.copyFrom(2, 3), { at: 4, away: [1, 2, 3] }, LOCAL);
  });

  test("a new region serves only when it has copied from a majority", () => {
    const addition = { kind: "add-region", region: "far" } as const;
    const trial = new QuorumTrial(3, "siblings").write(1, 3).change(addition);
    for (let i = 0; i < 3; i++) trial.cluster.join("far");
    trial.cluster.run(2_000);
    expectRefused(trial.change(addition).copyFrom(3), { at: 4 });
    expectFound(trial.copyFrom(2, 3), { at: 4, away: [1, 2, 3] }, LOCAL);
  });

  test.each<[string, TopologyRequest]>([
    ["is removed", { kind: "remove-region", region: "region-2" }],
    ["gives up the namespace", { kind: "place", namespace: 1, regions: ["region-1"] }],
  ])("a region that %s stops serving, and hands its writes over", (_, request) => {
    const trial = writtenBy4And5().change(request);
    expectRefused(trial, { at: 6 });
    expectFound(trial.copyFrom(1, 2, 3, 4, 5, 6), { at: 3, away: [4, 5, 6] });
  });
});

test("under merge, another region's majority does not count, although it has the write", () => {
  const trial = new QuorumTrial(6, "merge", 2, 1_000).write(1);
  trial.cluster.run(1_000);
  expectFound(trial, { at: 4, away: [1, 2, 3] }, ["GET"]);
  expectRefused(trial, { at: 3, away: [1, 2] });
});

test("three regions decide a strong namespace, and a reader needs two", () => {
  const trial = new QuorumTrial(3, "strong", 3);
  trial.givePromise(3);
  trial.write(1, 3);
  expectRefused(trial, { at: 3, away: [1, 2] }, STRONG);
  expectFound(trial, { at: 3, away: [1] }, STRONG);
});
