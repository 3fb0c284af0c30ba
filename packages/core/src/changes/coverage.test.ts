import { expect, test } from "vitest";
import { decode, encode } from "../wire/codec.ts";
import { FILLING } from "../fixtures/repair/among-peers.fixture.ts";
import { NAMESPACE } from "../fixtures/repair/one-replica.fixture.ts";
import type { MoveStage, Topology } from "../model/topology.ts";
import type { JournalTime } from "../ports/journal-tail.ts";
import { memberAt, topologyWith } from "../fixtures/algorithms/cluster.fixture.ts";
import { HLC_TICKS } from "../algorithms/version/hlc.ts";
import { Coverage, NOTHING_COVERED, coverageState } from "./coverage.ts";
import { NEVER, advanced, completeUntil } from "./gaps.ts";
import { FIRST_POSITION, type JournalPage } from "./journal-call.ts";

const MARGIN_MS = 10;
const at = (ms: number): JournalTime => ({ stamp: ms * HLC_TICKS, ms });

function topologyOf(epoch: number, ...lists: number[][]): Topology {
  const members = [...new Set(lists.flat())].map((id) =>
    memberAt(id, { host: `host-${id}`, zone: "a", weight: 1 }),
  );
  const preferenceLists = lists.map((replicas) => ({ replicas, fallbacks: [], since: epoch }));
  return { ...topologyWith(members, lists[0]?.length ?? 0, preferenceLists), epoch };
}

/** Members 1 and 4 share no partition. */
const TOPOLOGY = topologyOf(1, [1, 2, 3], [2, 3, 4]);

/** Gives each of `members` a page that reaches `ms`. */
function read(
  coverage: Coverage,
  members: readonly number[],
  ms: number,
  more: Partial<JournalPage> = {},
): void {
  const flags = { isHole: false, isMore: false, isRetired: false };
  const page = { changes: new Uint8Array(0), next: FIRST_POSITION, through: at(ms), now: at(ms), epoch: 1 };
  for (const member of members) coverage.onPage(member, { ...page, ...flags, marginMs: MARGIN_MS, ...more });
}

/** A reader that has read all journals up to 100 ms, and has last seen the topology at 1,000 ms. */
function following(topology = TOPOLOGY): Coverage {
  const coverage = new Coverage(NOTHING_COVERED);
  coverage.onTopology(topology, at(50));
  read(coverage, [...coverage.cursors.keys()], 100);
  coverage.onTopology(topology, at(1_000));
  return coverage;
}

function completeMs(coverage: Coverage, snapshotMs = 0, namespace = 1): number {
  return completeUntil([...coverage.state.gaps, ...coverage.openGaps()], namespace, at(snapshotMs).stamp);
}

test("one lagging member causes no gap, but two that share a partition cause a gap until one of them is read", () => {
  const coverage = following();
  read(coverage, [3, 4], 500);
  read(coverage, [2], 200);
  expect(completeMs(coverage)).toBe(200);
  read(coverage, [2], 600);
  expect(completeMs(coverage)).toBe(500);
});

test("two members that share no partition may both lag", () => {
  const coverage = following();
  read(coverage, [2, 3], 500);
  expect(completeMs(coverage)).toBe(500);
});

test("coverage ends when the topology was last seen, because members may have joined since", () => {
  const coverage = following();
  read(coverage, [1, 2, 3, 4], 2_000);
  expect(completeMs(coverage)).toBe(1_000);
});

test("a hole is covered once the other journals have been read past it by the margin", () => {
  const coverage = following();
  read(coverage, [1], 300, { isHole: true });
  read(coverage, [1, 3, 4], 900);
  read(coverage, [2], 300 + MARGIN_MS);
  expect(completeMs(coverage)).toBe(300 + MARGIN_MS);
  read(coverage, [2], 301 + MARGIN_MS);
  expect(completeMs(coverage)).toBe(900);
});

test("two holes leave a permanent gap that survives a restart and is closed only by a later snapshot", () => {
  const before = following();
  read(before, [2], 200);
  read(before, [1], 300, { isHole: true });
  read(before, [2], 400, { isHole: true });
  const coverage = new Coverage(
    decode(coverageState, encode(coverageState, before.state)) ?? NOTHING_COVERED,
  );
  coverage.onTopology(TOPOLOGY, at(1_000));
  read(coverage, [1, 2, 3, 4], 900);
  expect([310, 311].map((snapshotMs) => completeMs(coverage, snapshotMs))).toEqual([200, 900]);
  coverage.discardGaps(at(310).stamp);
  expect(coverage.state.gaps).toHaveLength(1);
  coverage.discardGaps(at(311).stamp);
  expect(coverage.state.gaps).toEqual([]);
});

test.each([
  [1, 900],
  [2, 100],
])(
  "holes of members that share no partition count only if the topology is outdated (epoch %i)",
  (epoch, ms) => {
    const coverage = following();
    read(coverage, [1, 4], 300, { isHole: true, epoch });
    read(coverage, [1, 2, 3, 4], 900);
    expect(completeMs(coverage)).toBe(ms);
  },
);

test("one hole is a gap for a namespace with one replica, and for no other", () => {
  const lone = { ...NAMESPACE, id: 2, name: "lone", policy: "lww", n: 1 } as const;
  const coverage = following({ ...TOPOLOGY, namespaces: [...TOPOLOGY.namespaces, lone] });
  read(coverage, [1], 300, { isHole: true });
  read(coverage, [1, 2, 3, 4], 900);
  expect([1, 2].map((namespace) => completeMs(coverage, 0, namespace))).toEqual([900, 100]);
});

test.each([
  ["was read to its end just now", 1_000, true, []],
  ["was read to its end long ago", 900, true, [900]],
  ["still counted in quorums", 1_000, false, [1_000]],
])("a removed member leaves a hole unless it is known to be retired: it %s", (_, ms, isRetired, holes) => {
  const coverage = following();
  read(coverage, [4], ms, { isRetired });
  coverage.onTopology(topologyOf(2, [1, 2, 3], [2, 3, 1]), at(1_005));
  expect(coverage.state.holes.map(({ from }) => from.ms)).toEqual(holes);
  expect([...coverage.cursors.keys()]).toEqual([1, 2, 3]);
});

test("a new member is read from the start of its journal, and one that joined and left unobserved leaves a hole", () => {
  const coverage = following();
  coverage.onTopology({ ...topologyOf(2, [1, 2, 3], [2, 4, 6]), lastMemberId: 6 }, at(2_000));
  expect(coverage.cursors.get(6)).toMatchObject({ position: FIRST_POSITION, through: at(1_000) });
  expect(coverage.state.holes).toEqual([{ member: 5, from: at(1_000), toStamp: at(2_000).stamp }]);
});

test("a namespace has a gap for the time in which the region did not serve it", () => {
  const coverage = following();
  const namespaces = TOPOLOGY.namespaces.map((namespace) => ({ ...namespace, regions: [] }));
  coverage.onTopology({ ...TOPOLOGY, epoch: 2, namespaces }, at(2_000));
  expect(coverage.openGaps()).toContainEqual({ namespace: 1, from: at(1_000), toStamp: NEVER });
  coverage.onTopology({ ...TOPOLOGY, epoch: 3 }, at(3_000));
  expect(coverage.state.gaps).toEqual([{ namespace: 1, from: at(1_000), toStamp: at(3_000).stamp }]);
});

test("an older topology does not prove that no member has joined", () => {
  const coverage = following({ ...TOPOLOGY, epoch: 2 });
  coverage.onTopology(TOPOLOGY, at(2_000));
  expect(coverage.state.lastChecked).toEqual(at(1_000));
});

test("unobserved topologies may hide a member that has since been lost, or a period in which the region did not serve a namespace", () => {
  const namespaces = TOPOLOGY.namespaces.map((namespace) => ({ ...namespace, regions: [1] }));
  const coverage = following({ ...TOPOLOGY, namespaces });
  const lost = { ...memberAt(5, { host: "host-5", zone: "a", weight: 1 }), state: "lost" } as const;
  const members = [...TOPOLOGY.members, lost];
  coverage.onTopology({ ...TOPOLOGY, epoch: 9, namespaces, members, lastMemberId: 5 }, at(2_000));
  expect(coverage.state).toMatchObject({ holes: [{ member: 5 }], gaps: [{ namespace: 1, from: at(1_000) }] });
});

/** A topology whose first partition has these replicas, and a moving member if one is given. */
function placed(
  epoch: number,
  replicas: number[],
  since = epoch,
  member = 0,
  stage: MoveStage = "copying",
): Topology {
  const first = {
    replicas,
    fallbacks: [],
    since,
    ...(member > 0 && { move: { member, position: 0, stage } }),
  };
  return { ...TOPOLOGY, epoch, preferenceLists: TOPOLOGY.preferenceLists.with(0, first) };
}

test.each([
  ["a move that was seen", 0, [TOPOLOGY, placed(2, [1, 3, 2])]],
  ["moves that were not seen", 1, [TOPOLOGY, placed(9, [1, 3, 2])]],
  ["many epochs without a move", 0, [TOPOLOGY, placed(9, [1, 2, 3], 1)]],
  ["one has started to join the other's partition", 1, [placed(1, [1, 2, 3], 1, 4, "joint")]],
  ["one has been replaced in a partition that they shared", 0, [placed(1, [1, 2, 3], 1, 4, "draining")]],
  ["they have only copied a partition in turn", 0, [placed(1, [2, 3], 1, 1), placed(2, [2, 3], 1, 4)]],
  [
    "they stopped sharing a partition long ago",
    0,
    [placed(1, [1, 4]), placed(2, [1, 2]), placed(3, [1, 2], 2)],
  ],
])("after %s, holes of two members leave %i gaps", (_, gaps, topologies) => {
  const coverage = new Coverage(NOTHING_COVERED);
  topologies.forEach((topology, i) => coverage.onTopology(topology, at(1_000 * (i + 1))));
  read(coverage, [1, 4], 1_000 * topologies.length - 500);
  read(coverage, [1, 4], 5_000, { isHole: true });
  expect(coverage.state.gaps).toHaveLength(gaps);
});

test("a new reader has no gaps because of earlier epochs, a later epoch, or two holes in the same journal", () => {
  const coverage = new Coverage(NOTHING_COVERED);
  const namespaces = [{ ...NAMESPACE, regions: [1] }];
  for (const epoch of [9, 10])
    coverage.onTopology({ ...TOPOLOGY, epoch, lastMemberId: 6, namespaces }, at(100 * epoch));
  read(coverage, [1, 4], 1, { epoch: 11 });
  read(coverage, [1, 4, 4], 2_000, { isHole: true, marginMs: 1 });
  expect(coverage.state).toMatchObject({ gaps: [], changedStamp: -Infinity, marginMs: MARGIN_MS });
  expect(coverage.state.holes).toHaveLength(3);
});

test("with one replica, only a member that owns partitions leaves a gap, which includes the gaps of later members", () => {
  const namespaces = [{ ...NAMESPACE, n: 1 }];
  const coverage = following({ ...topologyOf(1, [1], [2]), members: TOPOLOGY.members });
  read(coverage, [4], 300, { isHole: true });
  coverage.onTopology({ ...TOPOLOGY, epoch: 2, namespaces }, at(1_000));
  read(coverage, [2, 3, 4], 2_000);
  expect(coverage.state.gaps).toEqual([]);
  expect(coverage.openGaps().map(({ namespace }) => namespace)).not.toContain(1);
});

test("a region that is being filled serves no namespace", () => {
  const coverage = following();
  const namespaces = [NAMESPACE, { ...NAMESPACE, id: 2 }];
  coverage.onTopology({ ...TOPOLOGY, ...FILLING, members: [], epoch: 2, namespaces }, at(2_000));
  expect(coverage.state.namespaces).toMatchObject([{ absentSince: at(1_000) }, { absentSince: at(0) }]);
  expect(coverage.state.gaps.filter(({ namespace }) => namespace > 0)).toEqual([]);
});

test("gaps are merged only if they overlap, belong to the same namespace, and are both bounded", () => {
  const gap = (namespace: number, from: number, to: number) => ({
    namespace,
    from: at(from),
    toStamp: Math.min(NEVER, at(to).stamp),
  });
  const apart = [gap(1, 8, 9), gap(1, 4, Infinity), gap(2, 2, 3)];
  const coverage = new Coverage({ ...NOTHING_COVERED, gaps: [...apart, gap(1, 1, 4), gap(1, 3, 6)] });
  coverage.onTopology(TOPOLOGY, at(1));
  expect(coverage.state.gaps).toEqual([gap(1, 1, 6), ...apart]);
});

test("a gap that begins on a wrong clock is not merged with an earlier one", () => {
  const gaps = [at(5_000), { ...at(6_000), ms: 1 }].map((from) => ({
    namespace: 0,
    from,
    toStamp: at(7_000).stamp,
  }));
  const coverage = new Coverage({ ...NOTHING_COVERED, gaps });
  coverage.onTopology(TOPOLOGY, at(1));
  expect(coverage.state.gaps).toEqual(gaps);
});

test("the earliest open gap is found, although a later stamp can have an earlier time", () => {
  const coverage = following();
  read(coverage, [1, 2], 500);
  read(coverage, [3, 4], 0, { through: { ...at(600), ms: 300 } });
  expect(completeMs(coverage)).toBe(300);
});

test.each([false, true])(
  "a published time stays complete when two blind members begin to share a partition (restart: %s)",
  (restarts) => {
    const before = following();
    read(before, [2, 3], 900);
    expect(completeUntil(before.checkpoint(), 1, 0)).toBe(900);
    const coverage = restarts ? new Coverage(before.state) : before;
    coverage.onTopology(topologyOf(2, [1, 2, 4], [2, 3, 4]), at(2_000));
    read(coverage, [1, 4], 2_000, { isHole: true });
    read(coverage, [2, 3], 2_000);
    expect(coverage.state.gaps).toMatchObject([{ from: at(900) }]);
  },
);

test("a published time stays complete although an older gap is still open, because a member is down", () => {
  const before = following();
  read(before, [2], 200, { isHole: true });
  read(before, [4], 850);
  read(before, [2, 3], 900);
  expect([0, 300].map((ms) => completeUntil(before.checkpoint(), 1, at(ms).stamp))).toEqual([100, 900]);
  const coverage = new Coverage(before.state);
  coverage.onTopology(topologyOf(2, [1, 2, 4], [2, 3, 4]), at(2_000));
  read(coverage, [4], 2_000, { isHole: true });
  read(coverage, [2, 3], 2_000);
  expect([0, 300].map((ms) => completeMs(coverage, ms))).toEqual([100, 900]);
});

test("the last known time moves backward only for a valid reading that is more than a second earlier", () => {
  expect([0, 3_999, 4_000].map((ms) => advanced(at(5_000), at(ms)).ms)).toEqual([5_000, 3_999, 5_000]);
});

const DELETION = { ...TOPOLOGY, epoch: 2, lastNamespaceId: 2 };

test("a deleted namespace is complete until its deletion, and stays listed until it is forgotten", () => {
  const coverage = following({
    ...TOPOLOGY,
    namespaces: [NAMESPACE, { ...NAMESPACE, id: 2, name: "second" }],
    lastNamespaceId: 2,
  });
  coverage.onTopology(DELETION, at(2_000));
  coverage.onTopology({ ...DELETION, epoch: 3 }, at(3_000));
  read(coverage, [1, 2, 3, 4], 3_000);
  coverage.forgetDeleted(({ ms }) => ms < 2_000);
  expect([1, 2].map((id) => completeMs(coverage, 0, id))).toEqual([3_000, 2_000]);
  coverage.forgetDeleted(({ ms }) => ms < 2_001);
  expect(coverage.state).toMatchObject({ namespaces: [{ id: 1 }], gaps: [] });
});

test("of the namespaces that had one name during an outage, each can be selected", () => {
  const coverage = following({
    ...TOPOLOGY,
    namespaces: [NAMESPACE, { ...NAMESPACE, id: 2, name: "a" }],
    lastNamespaceId: 2,
  });
  const deletedNamespaces = ["a", "a", "b", "b"].map((name, i) => ({
    id: i + 2,
    name,
    policy: "lww" as const,
  }));
  coverage.onTopology({ ...TOPOLOGY, epoch: 9, lastNamespaceId: 5, deletedNamespaces }, at(9_000));
  expect(coverage.state.namespaces.slice(1).map(({ name }) => name)).toEqual([
    "a",
    "unnamed:3",
    "b",
    "unnamed:5",
  ]);
});

test("a namespace that has returned to all regions unseen may have been absent", () => {
  const coverage = following();
  coverage.onTopology(
    { ...TOPOLOGY, epoch: 20, namespaces: [{ ...NAMESPACE, wasRestricted: true }] },
    at(9_000),
  );
  expect(coverage.state.gaps).toMatchObject([{ namespace: 1, from: at(1_000) }]);
});
