import { expect, test } from "vitest";
import type { MemberApi, MemberStatus } from "@kvorum/core";
import { testPeer } from "../fixtures/resp/canned-status.fixture.ts";
import { MemoryMember, testMember } from "../fixtures/resp/memory-member.fixture.ts";
import { missingAtStart, readiness } from "./readiness.ts";

function member(unreachable: readonly number[], size = 3, change: Partial<MemberStatus> = {}): MemberApi {
  const made = new MemoryMember({
    members: Array.from({ length: size }, (_, index) => testMember(index + 1)),
  });
  for (const id of unreachable) made.unreachable.add(id);
  made.isCutOff = 2 * unreachable.length > size;
  const down = { state: "down", reason: "connection refused" } as const;
  const peers = made.topology.members.slice(1).map(({ id }) => testPeer(id, made.reachable(id) ? {} : down));
  const status = made.status();
  const maintenance = { ...status.maintenance, slotsUnknown: 0, hints: [] };
  made.status = () => ({ ...status, peers, maintenance, ...change });
  return made;
}

test.each([
  [[], true, true],
  [[2], true, false],
  [[3], true, false],
  [[2, 3], false, false],
])(
  "with %j of three members down, readiness for traffic is %j and for a restart %j",
  (gone, traffic, restart) => {
    expect(readiness(member(gone), "traffic").ready).toBe(traffic);
    expect(readiness(member(gone), "restart").ready).toBe(restart);
  },
);

test("a member that lacks quorums stays ready while no other can do better, but waits for them at its start", () => {
  const survivor = member([2, 3], 5);
  expect(readiness(survivor, "traffic").ready).toBe(true);
  expect(missingAtStart(survivor)).toMatchObject([{ code: "quorum" }]);
});

test("a restart is unsafe while another member is rebuilding its Merkle trees or missing writes", () => {
  const { maintenance } = new MemoryMember().status();
  const reasons = (change: Partial<typeof maintenance>, stopping: number): string[] =>
    readiness(
      member([], 3, { maintenance: { ...maintenance, ...change } }),
      "restart",
      null,
      stopping,
    ).missing.map(({ text }) => text);
  expect(reasons({ hints: [] }, 2)).toEqual(["member-1 is rebuilding the Merkle trees of 3 slots"]);
  expect(reasons({ hints: [] }, 1)).toEqual([]);
  expect(reasons({ slotsUnknown: 0 }, 3)).toEqual([
    "member-2 has not yet received 8 missed writes from member-1; see: kvorum hints --watch",
  ]);
  expect(reasons({ slotsUnknown: 0 }, 2)).toEqual([]);
});

test("a member that turns its clients away because it is unsteady says so", () => {
  // A member that pauses finds nothing wrong with its peers, and knows of the fault only from their pings.
  const made = member([]);
  Object.assign(made.routing, { turnsAway: () => true, hasUnsteadyLinks: true });
  expect(readiness(made, "traffic").missing).toMatchObject([{ code: "unsteady" }]);
});

test("while a member is unsteady, only that member may be restarted", () => {
  const made = member([]);
  Object.assign(made.routing, { avoids: (id: number) => id === 2 });
  expect([1, 2, 3].map((id) => readiness(made, "restart", null, id).ready)).toEqual([false, true, false]);
  expect(readiness(made, "traffic").ready).toBe(true);
});

test("the response names the unavailable members", () => {
  const found = readiness(member([2, 3]), "traffic");
  expect(found.missing).toEqual([
    {
      code: "quorum",
      text: "16 of 16 partitions of namespace default have no quorum: this member cannot reach member-2, member-3",
    },
  ]);
  expect(found.unreachable).toEqual([
    { id: 2, name: "member-2", state: "down", reason: "connection refused" },
    { id: 3, name: "member-3", state: "down", reason: "connection refused" },
  ]);
  expect(readiness(member([2]), "restart").missing[0]?.text).toContain(
    "would have no quorum without member-1, member-2",
  );
});

test("a starting member waits only for the partitions that it replicates", () => {
  // With five members, each replicates the partitions whose first replica is itself or one of the two members
  // before it.
  expect(missingAtStart(member([2, 3], 5))[0]?.text).toMatch(/^4 of 10 partitions .* member-2, member-3$/);
  expect(missingAtStart(member([3, 4], 5))).toEqual([]);
});

test("a new member without data is ready when it reaches another member", () => {
  const newcomer = (unreachable: readonly number[]): MemberApi => {
    const made = member(unreachable, 4);
    const { topology } = made;
    const preferenceLists = topology.preferenceLists.map(() => ({ replicas: [2, 3, 4], fallbacks: [] }));
    return Object.assign(made, {
      topology: { ...topology, preferenceLists },
      isCutOff: unreachable.length === 3,
    });
  };
  expect(readiness(newcomer([2, 3]), "traffic").ready).toBe(true);
  expect(readiness(newcomer([2, 3, 4]), "traffic").missing).toEqual([
    {
      code: "quorum",
      text: "this member cannot reach enough of the other members",
    },
  ]);
});

test("a member that is not serving yet is not ready, even if its peers are reachable", () => {
  const found = readiness(member([], 3, { state: "starting" }), "traffic");
  expect(found).toMatchObject({ ready: false, state: "starting", missing: [{ code: "state" }] });
});

test("namespaces with the same n are reported together, and a single replica is a quorum while it is up", () => {
  const alone = member([]);
  const { topology } = alone;
  const namespaces = Array.from({ length: 7 }, (_, index) => ({
    id: index + 1,
    name: `name-${index + 1}`,
    policy: "siblings" as const,
    n: 1,
    decision: { regions: [1], since: 0, actorEpoch: 0 },
  }));
  const single = Object.assign(alone, { topology: { ...topology, namespaces } });
  expect(readiness(single, "traffic").ready).toBe(true);
  expect(readiness(single, "restart").missing.map(({ text }) => text)).toEqual([
    expect.stringMatching(
      /^keys of namespaces name-1, .*name-5, \.\.\. would have no quorum without member-1$/,
    ),
  ]);
});
