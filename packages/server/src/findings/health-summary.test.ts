import type { MemberId, PreferenceList, Topology } from "@kvorum/core";
import { expect, test } from "vitest";
import { MemoryMember, testMember } from "../fixtures/resp/memory-member.fixture.ts";
import { type ClusterObservation, healthSummaryOf } from "./health-summary.ts";

/** 16 partitions, each on three consecutive members. */
function cluster(count: number, first = 1): Topology {
  return new MemoryMember({ members: Array.from({ length: count }, (_, at) => testMember(first + at)) })
    .topology;
}

function said(
  topology: Topology,
  unreachable: readonly MemberId[],
  more: Partial<ClusterObservation> = {},
): string {
  const up = new Set(topology.members.map(({ id }) => id).filter((id) => !unreachable.includes(id)));
  const { level, text } = healthSummaryOf(topology, {
    self: 1,
    isBootstrapped: true,
    answering: up,
    serving: up,
    full: new Set(),
    ...more,
  });
  return `${level}: ${text}`;
}

const HEALTHY = "ok: All keys are readable and writable; one more member can fail safely.";
const TIGHT = "warning: All keys are readable and writable, but no further member failure can be tolerated.";

test("a broken link is a warning, because the members at its ends may lose their quorum", () => {
  expect(said(cluster(4), [], { hasBrokenLinks: true })).toBe(
    "warning: Some members cannot reach each other.",
  );
});

test("an unsteady member never makes the headline milder", () => {
  const unsteady = [{ subject: "member-3", members: ["member-3"] }];
  expect(said(cluster(3), [], { unsteady })).toBe(TIGHT.replace(".", ", as member-3 is unsteady."));
  expect(said(cluster(3), [2], { unsteady })).toBe(
    "error: Requests can fail at any moment: member-3 is unsteady, and quorums need it, because member-2 is not serving.",
  );
  expect(said(cluster(3), [3], { unsteady })).toBe(TIGHT);
  expect(said(cluster(8), [7], { unsteady })).toBe(`${TIGHT} However, member-3 is unsteady.`);
  expect(said(cluster(4), [2], { hasBrokenLinks: true })).toContain("no further member failure");
});

test.each([
  [3, [], HEALTHY],
  [3, [2], TIGHT],
  [1, [], TIGHT],
  // Members 2 and 6 of eight have no partition in common; 2 and 3 have a quarter of them.
  [8, [2, 6], TIGHT],
  [8, [2, 3], "error: 25% of the keys have no quorum."],
  [3, [2, 3], "error: member-1 cannot reach any other member and has no quorum."],
])("%i members, of which %j are down", (count, unreachable, expected) => {
  expect(said(cluster(count), unreachable)).toBe(expected);
});

test("responding members do not count toward a quorum if they are not serving or have full disks", () => {
  expect(said(cluster(3), [], { serving: new Set([1]) })).toBe("error: Keys have no quorum.");
  expect(said(cluster(3), [], { full: new Set([1, 2]) })).toBe(
    "error: All keys are readable, but keys cannot accept new values.",
  );
  expect(said(cluster(3), [], { isBootstrapped: false })).toMatch(
    /^error: member-1 is not part of an initialized cluster yet/,
  );
});

test("the namespace with the fewest replicas determines the result and is named", () => {
  const topology = cluster(4);
  const namespaces = [
    ...topology.namespaces,
    {
      id: 2,
      name: "Cache",
      policy: "lww",
      n: 1,
      decision: { regions: [1], since: 0, actorEpoch: 0 },
    } as const,
  ];
  expect(said({ ...topology, namespaces }, [])).toBe(TIGHT);
  expect(said({ ...topology, namespaces }, [2])).toBe("error: 25% of the keys of Cache have no quorum.");
});

test("an incoming replica counts only in the joint stage, where quorums need one more", () => {
  const moving = (stage: "copying" | "joint"): Topology => {
    const list: PreferenceList = {
      replicas: [1, 2, 3],
      fallbacks: [],
      move: { member: 4, position: 2, stage },
    };
    return { ...cluster(4), preferenceLists: Array.from({ length: 16 }, () => list) };
  };
  expect(said(moving("copying"), [4])).toBe(HEALTHY);
  expect(said(moving("joint"), [])).toBe(HEALTHY);
  expect(said(moving("joint"), [4])).toBe(TIGHT);
  expect(said(moving("joint"), [3, 4])).toBe("error: Keys have no quorum.");
});

test("regions are evaluated separately, and unreachable regions are skipped", () => {
  const parts = Object.entries({ eu: cluster(3), us: cluster(3, 4) });
  let topology: Topology = {
    ...cluster(3),
    members: parts.flatMap(([region, { members }]) => members.map((member) => ({ ...member, region }))),
    regions: parts.map(([name, { preferenceLists }], at) => ({
      id: at + 1,
      name,
      isWitness: false,
      preferenceLists,
    })),
    region: 1,
  };
  expect(said(topology, [])).toBe(HEALTHY.replace(".", " in each region."));
  expect(said(topology, [5])).toBe(TIGHT.replace(".", " in us."));
  expect(said(topology, [5, 6])).toBe("error: Keys in us have no quorum.");
  const detail = (...up: MemberId[]): string => {
    const serving = new Set(up);
    return healthSummaryOf(topology, {
      self: 1,
      isBootstrapped: true,
      answering: serving,
      serving,
      full: new Set(),
    }).detail;
  };
  expect(detail(1, 2, 3, 4)).toMatch(
    /Other regions still decide conditional writes .* in namespace default\./,
  );
  expect(detail(1, 4, 5, 6)).toMatch(
    /Too few regions can decide conditional writes .* can fail in every region/,
  );
  expect(said(topology, [4, 5, 6])).toBe(
    "warning: Keys are readable and writable in eu; us cannot be reached.",
  );
  expect(said(topology, [1, 2, 3], { self: 4 })).toBe(
    "warning: Some commands are rejected in us; eu cannot be reached.",
  );
  expect(detail(4, 5, 6)).toMatch(/^Rejected here: conditional writes .* in namespace default\./);

  topology = {
    ...topology,
    namespaces: [
      { id: 1, name: "carts", policy: "merge", n: 3, decision: { regions: [], since: 0, actorEpoch: 0 } },
    ],
  };
  expect(said(topology, [1, 2, 3], { self: 4 })).toContain("Keys are readable and writable in us;");
  expect(detail(1, 4, 5, 6)).toContain(
    "reads of these keys fail in that region. All writes to carts also fail in that region.",
  );
});

test("a namespace that a majority of regions decides is refused only on the smaller side", () => {
  const parts = Object.entries({ eu: cluster(3), us: cluster(3, 4), asia: cluster(3, 7) });
  const decided = (regions: number[], more = {}): Topology => ({
    ...cluster(3),
    members: parts.flatMap(([region, { members }]) => members.map((member) => ({ ...member, region }))),
    regions: parts.map(([name, { preferenceLists }], at) => ({
      id: at + 1,
      name,
      isWitness: false,
      preferenceLists,
    })),
    region: 1,
    namespaces: [
      {
        id: 1,
        name: "locks",
        policy: "strong",
        n: 3,
        decision: { regions, since: 2, actorEpoch: 0, ...more },
      },
    ],
  });
  const topology = decided([1, 2, 3]);
  expect(said(topology, [1, 2, 3], { self: 4 })).toContain("Keys are readable and writable in us and asia;");
  expect(said(topology, [4, 5, 6, 7, 8, 9])).toContain("Some commands are rejected in eu;");
  expect(said(decided([1, 0, 3]), [7, 8, 9])).toContain("Some commands are rejected in eu and us;");
  const takeover = decided([2], { from: [1] });
  expect(said(takeover, [])).toMatch(/^ok/);
  const namespaces = takeover.namespaces.map((each) => ({ ...each, policy: "lww" as const }));
  expect(said({ ...takeover, namespaces }, [])).toContain("rejected during a takeover");
  const global = (from: Topology): Topology => ({
    ...from,
    namespaces: from.namespaces.map((each) => ({ ...each, policy: "siblings", hasGlobalKeys: true })),
  });
  expect(said(global(takeover), [])).toMatch(/^ok/);
  expect(said(global(takeover), [7, 8, 9])).toContain("Keys are readable and writable in eu and us;");
  expect(said(global(takeover), [1, 2, 3], { self: 4 })).toContain(
    "Some commands are rejected in us and asia;",
  );
  expect(said(global(topology), [1, 2, 3], { self: 4 })).toContain("readable and writable in us and asia;");
  const detail = (...up: MemberId[]): string =>
    healthSummaryOf(topology, {
      self: 1,
      isBootstrapped: true,
      answering: new Set(up),
      serving: new Set(up),
      full: new Set(),
    }).detail;
  expect(detail(1, 4, 5, 7, 8)).toContain("Other regions still decide reads and writes in namespace locks.");
  expect(detail(1, 4, 5)).toContain("Too few regions can decide reads and writes in namespace locks,");
});
