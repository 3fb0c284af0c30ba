/** Checks what the console and `kvorum status` report about three regions during outages, from each side. */
import { DEFAULT_LIMITS, type Topology, formTopology } from "@kvorum/core";
import { expect, test } from "vitest";
import { membersOf } from "../admin/members-of.ts";
import { decidersOf, namespacesOf } from "../admin/namespaces-of.ts";
import { regionsOf } from "../admin/regions-of.ts";
import { findingsOf } from "../findings/findings.ts";
import type { StatusRow } from "../findings/health.ts";
import { testPeer } from "../fixtures/resp/canned-status.fixture.ts";
import { MemoryMember, testMember } from "../fixtures/resp/memory-member.fixture.ts";
import { testHost } from "../fixtures/resp/resp-server.fixture.ts";
import { replicationStatus } from "../observability/replication-status.ts";
import { overviewOf } from "./overview-of.ts";
import { type MemberReport, trimmed } from "./report.ts";

const IDS = [1, 2, 3, 4, 5, 6, 7, 8, 9];
const REGIONS = ["au", "eu", "us"];
const regionOf = (id: number): string => REGIONS[Math.floor((id - 1) / 3)] ?? "";

function memberOf(self: number, zones = 3): MemoryMember {
  const members = IDS.map((id) => ({
    ...testMember(id),
    region: regionOf(id),
    host: `h${id}`,
    zone: `z${id % zones}`,
  }));
  const first = {
    name: "default",
    policy: "siblings",
    n: 3,
    decision: { regions: [1], since: 0, actorEpoch: 0 },
  } as const;
  const formed = formTopology(
    { cluster: "test", members, namespaces: [first], partitions: 16, maxFallbacks: 0 },
    DEFAULT_LIMITS,
  );
  const decision = { regions: [1, 2, 3], since: 1, actorEpoch: 0 };
  const namespaces: Topology["namespaces"] = [
    { id: 1, ...first },
    { id: 2, name: "locks", policy: "strong", n: 3, database: 1, decision },
    {
      id: 3,
      name: "carts",
      policy: "merge",
      n: 3,
      regions: [1, 2],
      decision: { regions: [], since: 0, actorEpoch: 0 },
    },
  ];
  const member = new MemoryMember({ id: self, members });
  member.topology = {
    ...(formed.ok ? formed.topology : expect.unreachable()),
    namespaces,
    systemDecision: decision,
  };
  return member;
}

type IsCut = (a: number, b: number) => boolean;
const isolating =
  (...ids: number[]): IsCut =>
  (a, b) =>
    ids.includes(a) !== ids.includes(b);
const IDLE = { rates: { reads: 0, writes: 0 }, hotKeys: { reads: [], writes: [] }, events: [] };
const canned = new MemoryMember().status();
const { topology } = memberOf(1);

function statusOf(self: number, isCut: IsCut): StatusRow {
  const peers = IDS.filter((id) => id !== self).map((id) =>
    testPeer(id, {
      state: isCut(self, id) ? "down" : "up",
      roundTripMs: regionOf(id) === regionOf(self) ? 1 : 80,
    }),
  );
  const replication = replicationStatus(topology, { ...canned, id: self, state: "serving", peers });
  return {
    ...canned,
    peers,
    replication,
    release: "1",
    process: testHost(),
    largeCollections: [],
    refused: [],
  };
}

function consoleAt(self: number, isCut: IsCut, full: readonly number[] = []) {
  const member = memberOf(self);
  const missed = IDS.filter((id) => isCut(self, id)).map((id) => `member-${id}`);
  member.advice = () => (missed.length === 0 ? [] : [{ kind: "start", members: missed }]);
  const reports = IDS.filter((id) => !isCut(self, id)).map((id): [number, MemberReport] => {
    const status = trimmed(statusOf(id, isCut));
    const advice = full.includes(id) ? [{ kind: "free-disk", member: `member-${id}` } as const] : [];
    return [id, { status, advice, ...IDLE }];
  });
  const overview = overviewOf(member, new Map(reports), null);
  return { ...overview, table: overview.availability.map((row) => row.join(" ")) };
}

function findingsWith(status: (id: number) => StatusRow | null) {
  const member = memberOf(4);
  const seen = membersOf(member).map((row) => ({ member: row, status: status(row.id), error: "" }));
  return findingsOf(
    seen,
    {
      namespaces: namespacesOf(member),
      regions: regionsOf(member),
      deciders: decidersOf(member),
      topology: member.topology,
    },
    [],
  );
}

const IN_AU =
  "Rejected in au: reads and writes in namespace locks; cluster changes; user changes and feed reads.";
const IN_OTHERS =
  "Rejected in eu, us: conditional writes (such as INCR, HSET, SET NX, scripts, and any write of a global key) and serial reads (such as WATCH) in namespace default.";

test("healthy regions serve everything that they store, and every link has a round-trip time", () => {
  const { table, links, findings } = consoleAt(1, isolating());
  expect(table).toEqual(["all all all", "all all all", "all all absent"]);
  expect(links.map(({ roundTripMs }) => roundTripMs)).toEqual([80, 80, 80, 80, 80, 80]);
  expect(findings.errors).toEqual([]);
});

test("regions whose reports are all late are neither down nor cut off", () => {
  const member = memberOf(1);
  const peers = IDS.slice(1).map((id) => testPeer(id));
  member.status = () => ({ ...canned, peers });
  const report = { status: statusOf(1, isolating()), advice: [], ...IDLE };
  const { health, findings, links, availability } = overviewOf(member, new Map([[1, report]]), null);
  expect([health.level, findings.errors, links.filter(({ isCut }) => isCut)]).toEqual(["ok", [], []]);
  expect(availability).toEqual(consoleAt(1, isolating()).availability);
});

test("a dead region is one error", () => {
  const { table, findings } = consoleAt(4, isolating(1, 2, 3));
  expect(findings.errors).toEqual([`au is down or cut off from eu, us. ${IN_OTHERS}`]);
  expect(findings.next).toEqual([expect.stringMatching(/^Check the network to au, /)]);
  expect(table).toEqual(["unknown plain plain", "unknown all all", "unknown all absent"]);
  expect(consoleAt(4, isolating(7, 8, 9)).findings.errors).toEqual([
    "us is down or cut off from au, eu. With the default quorums, all requests still work in au, eu.",
  ]);
});

test.each([
  { isolated: [], underReplicated: 0, withoutMajority: 0 },
  { isolated: [1], underReplicated: 16, withoutMajority: 0 },
  { isolated: [1, 2, 3, 9], underReplicated: 32, withoutMajority: 16 },
])("the partitions of the members $isolated are under-replicated", ({ isolated, ...counts }) => {
  expect(consoleAt(4, isolating(...isolated)).replication).toMatchObject({
    partitions: 48,
    ...counts,
    unreported: isolated.length,
    hintTargets: ["member-2"],
    // One of the canned partitions has never been compared.
    comparedAgeMs: null,
  });
});

test("a namespace is named if all its regions are silent", () => {
  expect(consoleAt(7, isolating(7, 8, 9)).findings.errors).toEqual([
    expect.stringContaining("No responding region stores namespace carts."),
  ]);
});

test("a network partition is one error if both sides respond", () => {
  expect(findingsWith((id) => statusOf(id, isolating(1, 2, 3))).errors).toEqual([
    `au cannot reach eu, us. ${IN_AU} ${IN_OTHERS}`,
  ]);
});

test("a link that is broken in one direction has the same effects", () => {
  const { errors } = findingsWith((id) => statusOf(id, (from, to) => from <= 3 && to > 3));
  expect(errors).toEqual([`au cannot reach eu, us. ${IN_AU} ${IN_OTHERS}`]);
});

test("a region that only the observer cannot reach is not reported as down", () => {
  expect(findingsWith((id) => (id > 3 ? statusOf(id, isolating()) : null)).errors).toEqual([
    "au is not reachable from here, but eu, us can reach it.",
  ]);
  const { table, findings } = consoleAt(4, (a, b) => [a, b].map(regionOf).sort().join() === "au,eu");
  expect(table[0]).toBe("unknown plain all");
  expect(findings).toMatchObject({ errors: [expect.stringContaining("but us can reach it")], next: [] });
});

test.each([[[1, 2, 3]], [[1, 2]], [[1]]])(
  "the isolated members %j do not present the others as dead",
  (ids) => {
    const { members, findings } = consoleAt(1, isolating(...ids));
    expect(members.map(({ condition }) => condition)).toEqual(
      IDS.map((id) => (ids.includes(id) ? "serving" : "unreachable")),
    );
    expect(findings.next).toEqual([expect.stringMatching(/^This is only the view from au, /)]);
  },
);

test("a dead member does not break its region's links", () => {
  const { links, members, findings } = consoleAt(4, isolating(1));
  expect(links.filter(({ isCut }) => isCut)).toEqual([]);
  expect(members[0]?.condition).toBe("silent");
  expect(findings.errors).toEqual([expect.stringMatching(/^member-1 is not responding/)]);
});

test("a merge namespace is not available in a region without a quorum", () => {
  expect(consoleAt(4, isolating(1, 2)).table[2]).toBe("none all absent");
});

test("a region without a quorum, or with full disks, does not count toward a majority", () => {
  const { table, findings } = consoleAt(4, isolating(1, 2, 3, 8, 9));
  expect(table).toEqual(["unknown plain none", "unknown none none", "unknown all absent"]);
  expect(findings.errors[0]).toMatch(
    /Rejected in eu: .*locks; cluster changes.* Rejected in us: .*local quorum/,
  );
  expect(consoleAt(4, isolating(), [1, 2]).table).toEqual([
    "full plain plain",
    "all all all",
    "full all absent",
  ]);
});

test("a region tolerates a zone failure only with three zones, and no failure while a replica is lost", () => {
  expect(regionsOf(memberOf(1))[0]?.tolerates).toEqual(["nothing", "nothing", "zone"]);
  const member = memberOf(1, 2);
  const members = member.topology.members.map((each) =>
    each.id === 9 ? { ...each, state: "lost" as const } : each,
  );
  member.topology = { ...member.topology, members };
  expect(regionsOf(member).map(({ tolerates }) => tolerates[2])).toEqual(["member", "member", "nothing"]);
});

test("a lock that two regions granted is reported once, for a day, with the database to use", () => {
  const warnings = (hours: number): string[] => {
    const doubleGrants = [{ namespace: "carts", lastMs: canned.clock.nowMs - hours * 3_600_000 }];
    const status = (id: number): StatusRow => ({
      ...statusOf(id, isolating()),
      conflicts: { overflowed: 0, doubleGrants },
    });
    return findingsWith(status).warnings.filter((text) => text.includes("same lock"));
  };
  expect(warnings(23)).toEqual([
    expect.stringMatching(/namespace carts.* 23h ago.* database 0 \(namespace default\)/),
  ]);
  expect(warnings(25)).toEqual([]);
});

test("the latest flush of a namespace is reported for a day if it has stopped", () => {
  const isReported = (...latest: readonly (readonly [state: string, hoursAgo: number])[]): boolean => {
    const status = (id: number): StatusRow => ({
      ...statusOf(id, isolating()),
      flushes: latest.slice(id - 1, id).map(([state, hours]) => ({
        namespace: "carts",
        state,
        startedMs: canned.clock.nowMs - hours * 3_600_000,
      })),
    });
    return findingsWith(status).warnings.some((text) => text.includes("flush of namespace carts"));
  };
  expect([isReported(["stopped", 23]), isReported(["stopped", 25])]).toEqual([true, false]);
  expect(isReported(["stopped", 1], ["finished", 2])).toBe(true);
  expect(isReported(["finished", 1], ["stopped", 2])).toBe(false);
  expect(isReported(["stopped", 2], ["running", 1])).toBe(false);
});

test("the progress of a move includes its later batches, as in kvorum status", () => {
  const counts = {
    partitions: 1,
    verified: 0,
    keys: 9,
    bytes: 100,
    bytesPerSecond: 0,
    remainingBytes: 100,
    remainingMs: null,
    isYielding: false,
  };
  const goals = [{ name: "move", awaited: [], absent: [], ...counts }];
  const status = { ...statusOf(1, isolating()), maintenance: { ...canned.maintenance, goals } };
  const members = [{ name: "member-1", partitions: 0, goal: 4 }];
  const moves = {
    replicas: 4,
    bytes: 800,
    minDurationMs: 0,
    moving: 1,
    awaited: [],
    members,
    isPaused: false,
  };
  const { findings } = overviewOf(memberOf(1), new Map([[1, { status, advice: [], ...IDLE }]]), moves);
  expect(JSON.stringify(findings)).toContain("move on member-1: 10% of");
});
