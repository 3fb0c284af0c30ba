import { describe, expect, test } from "vitest";
import { FairShare, type FairShareGroup, GroupMembership } from "./window.ts";

const LIMITS = { fairShareMax: 100, fairShareMin: 4, fairShareHeavyMax: 12, fairShareBatchMax: 80 };

function membershipIn(
  group: FairShareGroup,
  inFlight: number,
  wake = (): void => undefined,
): GroupMembership {
  const membership = new GroupMembership(group, wake);
  for (let i = 0; i < inFlight; i++) membership.begin();
  return membership;
}

/** Applies the same load sample until the adaptive limits have converged. */
function adapt(fairShare: FairShare, utilization: number, perMs: number): void {
  for (let i = 0; i < 50; i++) fairShare.adapt(utilization, perMs);
}

test.each([
  [1, 99, 0, 0, Infinity],
  [1, 100, 0, 0, 100],
  [20, 10, 0, 0, 5],
  [200, 10, 0, 0, 1],
  [1, 31, 1, 0, Infinity],
  [2, 16, 1, 1, 16],
  [2, 37, 1, 3, Infinity],
  [3, 25, 1, 3, 25],
  [3, 25, 0.94, 3, Infinity],
  [33, 3, 1, 1, 4],
  [34, 3, 1, 1, 1],
])(
  "with %d connections, %d requests in flight, utilization %d and %d replies per ms, the per-connection limit is %d",
  (count, each, utilization, perMs, share) => {
    const fairShare = new FairShare(LIMITS);
    for (let i = 0; i < count; i++) membershipIn(fairShare.light, each);
    adapt(fairShare, utilization, perMs);
    expect(fairShare.share(fairShare.light)).toBe(share);
  },
);

test("a connection's in-flight requests move with it to another group", () => {
  const { light, heavy } = new FairShare(LIMITS);
  membershipIn(light, 3).endIteration(heavy);
  membershipIn(light, 0).endIteration(heavy);
  expect([light.inFlight, light.busy, heavy.inFlight, heavy.busy]).toEqual([0, 0, 3, 1]);
});

test.each([
  [0, 12, 10],
  [20, 100, 10],
  [50, 100, 80],
])(
  "with the event loop idle for %d of 100 ms, heavy connections get %d requests and batch users %d while other clients are active",
  (idleMs, ...windows) => {
    let samples = 0;
    const fairShare = new FairShare(LIMITS, () => samples * idleMs);
    const { light, heavy, batch } = fairShare;
    membershipIn(heavy, 1);
    for (; samples < 50; samples++) {
      fairShare.onAnswered(light);
      fairShare.onIterationEnd(100 * samples, true);
    }
    expect([fairShare.share(heavy), fairShare.share(batch)]).toEqual(windows);
    fairShare.onAnswered(batch);
    fairShare.onIterationEnd(100 * samples, false);
    expect([fairShare.share(heavy), fairShare.share(batch)]).toEqual([Infinity, Infinity]);
  },
);

describe("connections blocked by a full window", () => {
  function crowd(): {
    fairShare: FairShare;
    holder: GroupMembership;
    memberships: GroupMembership[];
    woken: number[];
  } {
    const fairShare = new FairShare(LIMITS);
    fairShare.onIterationEnd(0, true);
    fairShare.onIterationEnd(1, true);
    const holder = membershipIn(fairShare.heavy, 12);
    const woken: number[] = [];
    const memberships = [0, 1, 2].map((index) =>
      membershipIn(fairShare.heavy, 0, () => void woken.push(index)),
    );
    expect(memberships.filter((membership) => membership.admits(0, 1))).toEqual([]);
    fairShare.onIterationEnd(2, true);
    expect(woken).toEqual([]);
    return { fairShare, holder, memberships, woken };
  }

  test("are resumed in order, and a closed connection passes its turn to the next", () => {
    const { fairShare, holder, memberships, woken } = crowd();
    while (holder.inFlight > 5) holder.end();
    expect(holder.admits(5, 12)).toBe(false);
    fairShare.onIterationEnd(3, true);
    expect(memberships.map((membership) => membership.admits(0, 1))).toEqual([true, false, false]);
    memberships[0]?.onClosed();
    fairShare.onIterationEnd(4, true);
    expect(woken).toEqual([0, 1]);
  });

  test.each<[when: string, happen: (fairShare: FairShare) => void]>([
    ["the light clients have disconnected", (fairShare) => fairShare.onIterationEnd(3, false)],
    ["the requests in the window hang", (fairShare) => fairShare.sweep()],
    [
      "the light clients have many more requests in flight",
      (fairShare) => {
        membershipIn(fairShare.light, 50);
        fairShare.onIterationEnd(3, true);
      },
    ],
  ])("all resume when %s", (_when, happen) => {
    const { fairShare, memberships, woken } = crowd();
    happen(fairShare);
    expect([woken, memberships.every((membership) => membership.admits(0, 1))]).toEqual([[0, 1, 2], true]);
  });
});

describe("open-loop clients", () => {
  test.each<[what: string, open: number[], closed: number, full: boolean[]]>([
    ["may have as many requests in flight as can be answered promptly", [15, 16], 0, [false, false]],
    ["may not exceed the adaptive limit", [16, 16], 0, [true, true]],
    ["may have a few requests each in a large pool", Array(20).fill(3), 0, Array(20).fill(false)],
    ["each get a share of the limit", [30, 2], 0, [true, false]],
    ["may have as many requests as all other clients combined", [20, 20], 50, [false, false]],
    ["may not have more requests than all other clients combined", [25, 25], 50, [true, true]],
  ])("%s", (_what, open, closed, full) => {
    const fairShare = new FairShare(LIMITS);
    adapt(fairShare, 1, 1);
    membershipIn(fairShare.light, closed);
    const memberships = open.map((count) => membershipIn(fairShare.openLoops, count));
    expect(memberships.map((membership) => fairShare.isFull(membership))).toEqual(full);
  });

  test("keep their limit when the reply rate has just dropped", () => {
    const fairShare = new FairShare(LIMITS);
    const membership = membershipIn(fairShare.openLoops, 40);
    adapt(fairShare, 1, 3);
    for (let look = 0; look < 10; look++) fairShare.adapt(1, 1);
    expect(fairShare.isFull(membership)).toBe(false);
    for (let look = 0; look < 100; look++) fairShare.adapt(1, 1);
    expect(fairShare.isFull(membership)).toBe(true);
  });
});
