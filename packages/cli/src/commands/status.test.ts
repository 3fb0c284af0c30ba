import { describe, expect, test } from "vitest";
import type { MemberRow } from "../client/each-member.ts";
import { memberRow } from "../fixtures/member-row.fixture.ts";
import { counted, GIB, healthy } from "../fixtures/status-row.fixture.ts";
import { statusText } from "./status.ts";
import { findingsOf } from "@kvorum/server/findings/findings";
import { healthOf, type ObservedMember, type StatusRow } from "@kvorum/server/findings/health";
import { unsteadyParts } from "@kvorum/server/findings/unsteady";

type PeerRow = StatusRow["peers"][number];
type ExchangeRow = StatusRow["maintenance"]["exchanges"][number];

const NO_PLACEMENT = {
  namespaces: [],
  regions: [],
  deciders: { voters: [], system: { decides: [], before: [] } },
};

function peer(id: number, change: Partial<PeerRow> = {}): PeerRow {
  return {
    name: `m${id}`,
    state: "up",
    reason: "",
    code: "",
    roundTripMs: 0.4,
    clockOffsetMs: 0,
    unsteady: null,
    ...change,
  };
}

function seen(id: number, change: Partial<StatusRow> = {}): ObservedMember {
  const peers = [1, 2, 3].filter((other) => other !== id).map((other) => peer(other));
  return { member: memberRow(id), status: { ...healthy, peers, ...change }, error: "" };
}

function gone(id: number, error = ""): ObservedMember {
  return { member: memberRow(id), status: null, error };
}

const down = (id: number): PeerRow => peer(id, { state: "down", reason: "connection refused" });

test("cross-region replication lag is reported once it exceeds the threshold", () => {
  const region = { name: "us", bytes: 90, delivered: 5 };
  const pending = (id: number, keys: number, oldestMs: number): ObservedMember =>
    seen(id, { maintenance: { ...healthy.maintenance, regions: [{ ...region, keys, oldestMs }] } });
  const far = { ...seen(3), member: memberRow(3, { region: "us" }) };
  const warnings = (oldestMs: number) =>
    findingsOf([pending(1, 3, 100), pending(2, 4, oldestMs), far], NO_PLACEMENT, []).warnings;
  expect(warnings(200)).toEqual([]);
  expect(warnings(65_000)).toEqual([
    expect.stringContaining("replication from eu to us is 1m 5s behind (7 keys pending)"),
  ]);
});

describe("errors", () => {
  test("a healthy cluster has no findings", () => {
    expect(healthOf([seen(1), seen(2), seen(3)])).toEqual({ errors: [], warnings: [] });
  });

  test("a dead member is reported once, even if several peers cannot reach it", () => {
    const dead = [gone(1), seen(2, { peers: [down(1), peer(3)] }), seen(3, { peers: [down(1), peer(2)] })];
    expect(healthOf(dead).errors).toEqual([
      "m1 is not responding at 10.0.0.1:7400, and its peers cannot reach it",
    ]);
    const added = { ...gone(1), member: { ...memberRow(1), resp: "member-1.invalid:2" } };
    expect(healthOf([added, ...dead.slice(1)]).errors).toEqual(["m1 was added, but has not connected yet"]);
    expect(healthOf([gone(1), seen(2), seen(3, { peers: [down(1), peer(2)] })]).errors).toEqual([
      "m1 is not responding at 10.0.0.1:7400, but m2 can reach it",
    ]);
    expect(healthOf([gone(1, "LOADING")]).errors).toEqual(["m1 returned an error: LOADING"]);
  });

  test("a certificate error is reported from the peers' side if they reject the member too", () => {
    const expired = gone(1, "certificate has expired");
    const rejecting = seen(2, {
      peers: [{ ...down(1), reason: "rejected the remote certificate", code: "CERTIFICATE" }],
    });
    expect(healthOf([expired, rejecting]).errors).toEqual([
      "m1 is not responding at 10.0.0.1:7400; m2 reports: rejected the remote certificate",
    ]);
    expect(healthOf([expired, seen(2)]).errors).toEqual(["m1 returned an error: certificate has expired"]);
  });

  test("each broken link is reported once", () => {
    const alone = [
      seen(1, { peers: [peer(2), down(3)] }),
      seen(2, { peers: [peer(1), down(3)] }),
      seen(3, { peers: [down(1), down(2)] }),
    ];
    expect(healthOf(alone).errors).toEqual(["m3 is cut off from m1, m2"]);
    expect(healthOf([seen(1, { peers: [down(2)] }), seen(2)]).errors).toEqual(["m1 cannot reach m2"]);
  });

  test("a dead zone is one error, even in a small cluster", () => {
    const zone = [4, 5].map((id) => ({
      ...gone(id),
      member: memberRow(id, { zone: "south", reachable: false }),
    }));
    expect(healthOf([seen(1), seen(2), seen(3), ...zone]).errors).toEqual([
      "zone south is not responding (2 members)",
    ]);
  });

  test("a stalled disk is reported once, and not as a broken link", () => {
    const stalled = { state: "stalled", disk: { stall: "a read has not returned for 2000 ms" } };
    expect(healthOf([seen(1, stalled), seen(2, { peers: [peer(1, { state: "stalled" })] })]).errors).toEqual([
      expect.stringContaining("the disk on m1 has stalled: a read has not returned for 2000 ms"),
    ]);
  });

  test("a mismatched member list is reported once, even if several peers reject the member", () => {
    const refusing = (id: number, others: number[], hosts: string): ObservedMember => {
      const reason = `the topologies differ: member 2: host is ${hosts}`;
      const peers = others.map((other) => peer(other, { state: "refused", reason, code: "TOPOLOGY" }));
      const recovery = `its data directory is empty, and ${reason}`;
      return seen(id, { state: "recovering", recovery, peers, topologyDigest: hosts });
    };
    const two = [1, 2].map((id) => refusing(id, [3], "b on m1 but x on m3"));
    expect(healthOf([...two, refusing(3, [1, 2], "x on m3 but b on m1")]).errors).toEqual([
      "the members do not agree on the topology: m1, m2 / m3; m1 rejects m3 because the topologies differ: " +
        "member 2: host is b on m1 but x on m3; fix the incorrect configuration and restart that member",
    ]);
  });

  test("rejected peers, non-serving states, fast clocks, and topology mismatches are reported", () => {
    const refused = peer(2, { state: "refused", reason: "another topology" });
    expect(healthOf([seen(1, { peers: [refused] }), seen(2)]).errors).toEqual([
      "m2 is rejected by m1 (another topology)",
    ]);
    // Refusing a member that has left the cluster, and so was not asked for its status, is not a problem.
    expect(healthOf([seen(1, { peers: [refused] })]).errors).toEqual([]);
    expect(healthOf([seen(1, { state: "starting" })]).errors).toEqual(["m1 is starting, not serving"]);
    const lost = { state: "recovering", recovery: "its disk was lost; it catches up" };
    expect(healthOf([seen(1, lost)]).errors).toEqual([
      "m1 is not serving yet: its disk was lost; it catches up",
    ]);
    expect(healthOf([seen(1, { clock: { ...healthy.clock, suspended: true } })]).errors).toEqual([
      expect.stringContaining("the clock on m1 is too far ahead"),
    ]);
    expect(healthOf([seen(1), seen(2, { topologyDigest: "bb" }), seen(3)]).errors).toEqual([
      "the members do not agree on the topology: m1, m3 / m2; compare their configurations",
    ]);
    expect(healthOf([seen(1, { topologyDigest: "bb", epoch: 2 }), seen(2), seen(3)]).errors).toEqual([
      "the latest change to members, namespaces, or regions has not reached m2, m3 yet",
    ]);
  });
});

describe("unsteady links", () => {
  const SILENT = { silences: 12, delays: 0, slowDiskCalls: 0 };

  /**
   * The errors in two regions of three members, where each pair `ab` means that member `a` finds member `b`
   * unsteady.
   */
  function errors(pairs: string, unsteady = SILENT): string[] {
    const all = [1, 2, 3, 4, 5, 6].map((id) => {
      const others = pairs.split(" ").flatMap((pair) => (Number(pair[0]) === id ? Number(pair[1]) : []));
      const one = seen(id, { peers: others.map((other) => peer(other, { unsteady })) });
      return { ...one, member: { ...one.member, region: id <= 3 ? "eu" : "us" } };
    });
    return unsteadyParts(all).map(({ finding }) => finding.replace("; see docs/runbooks/unsteady.md", ""));
  }

  test.each([
    ["12 21 32 23 42 24", ["m2"]],
    ["12", ["m2"]],
    ["12 21", ["the link between m2 and m1"]],
    ["14 25 36", ["region us"]],
    ["14 41 25 52", ["the link between region us and region eu"]],
    ["12 32 45 54", ["m2", "the link between m5 and m4"]],
  ])("the complaints %s blame %j", (pairs, subjects) => {
    expect(errors(pairs)).toEqual(
      subjects.map((subject) => `${subject} is unsteady: in the last minute, it went silent 12 times`),
    );
  });

  test("each kind of lapse is counted", () => {
    expect(errors("12", { silences: 0, delays: 9, slowDiskCalls: 1 })).toEqual([
      "m2 is unsteady: in the last minute, it was delayed by lost packets or connections 9 times and waited for a slow disk once",
    ]);
  });
});

describe("false alarms", () => {
  const QUIET = { errors: [], warnings: [], next: [] };

  test("a peer is reported only once it has been suspect for seconds", () => {
    const findings = (code: string) =>
      findingsOf([seen(1, { peers: [peer(2, { state: "suspect", code })] }), seen(2)], NO_PLACEMENT, [
        { kind: "start", members: ["m2"] },
      ]);
    expect(findings("SLOW")).toMatchObject(QUIET);
    expect(findings("").errors).toEqual(["m1 cannot reach m2"]);
  });

  test("a member that is added while the status is collected gets no advice", () => {
    expect(findingsOf([seen(1)], NO_PLACEMENT, [{ kind: "start", members: ["m4"] }])).toMatchObject(QUIET);
  });

  test("a new topology has ten seconds to reach all members", () => {
    const errors = (epochAgeMs: number) =>
      healthOf([seen(1, { topologyDigest: "bb", epoch: 2, epochAgeMs }), seen(2)]).errors;
    expect([errors(9_999).length, errors(10_000).length]).toEqual([0, 1]);
  });

  const joined = (newcomer: ObservedMember, change: Partial<MemberRow>, link: PeerRow, epochAgeMs = 500) =>
    findingsOf(
      [
        ...[1, 2, 3].map((id) => seen(id, { epochAgeMs, peers: [link] })),
        { ...newcomer, member: memberRow(4, { partitions: 0, reachable: link.state === "up", ...change }) },
      ],
      NO_PLACEMENT,
      link.state === "up" ? [] : [{ kind: "start", members: ["m4"] }],
    );

  test.each([
    ["has not started", gone(4), { resp: "member-4.invalid:2" }, down(4)],
    ["has an empty directory", seen(4, { recovery: "it is empty" }), {}, peer(4, { state: "recovering" })],
    ["is reconnecting", seen(4), {}, down(4)],
    ["reconnects as its moves begin", gone(4), { arriving: 16 }, down(4)],
    ["is warming up", gone(4), { isWarmingUp: true, partitions: 16, arriving: 16 }, peer(4)],
  ])("a new member that %s is joining", (_, newcomer, change, link) => {
    expect(joined(newcomer, change, link)).toMatchObject({
      ...QUIET,
      progress: ["m4 is joining the cluster"],
    });
  });

  test.each([
    ["has not started after a minute", {}, down(4), 60_000],
    ["dies during its first move", { arriving: 16 }, down(4), 10_000],
    ["is rejected", {}, peer(4, { state: "refused" }), 500],
  ])("a new member that %s is an error", (_, change, link, ageMs) => {
    const { errors, progress } = joined(gone(4), change, link, ageMs);
    expect([errors[0], progress]).toEqual([expect.stringMatching(/^m4 is not responding/), []]);
  });
});

describe("warnings", () => {
  test.each([
    [{ diskFreeBytes: GIB, diskTotalBytes: 10 * GIB }, 0],
    [{ diskFreeBytes: GIB - 1, diskTotalBytes: 2 * GIB }, 1],
    [{ diskFreeBytes: 9 * GIB, diskTotalBytes: 100 * GIB }, 1],
  ])("disk space is reported only when it is low: %j", (change, count) => {
    const process = { ...healthy.process, ...change };
    expect(healthOf([seen(1, { process })])).toMatchObject({ errors: [], warnings: { length: count } });
  });

  test("a member that has blocked tombstone GC for a day is reported", () => {
    const dayMs = 86_400_000;
    const blocked = (blockedMs: number) => ({
      tombstoneGc: { waiting: 7, waitingBytes: 3 * 1024 ** 2, blockedMs, awaited: ["m3"] },
    });
    expect(healthOf([seen(1, blocked(dayMs))]).warnings).toEqual([]);
    expect(healthOf([seen(1, blocked(dayMs + 1))]).warnings).toEqual([
      "tombstone GC on m1 (7 pending, 3.0 MiB) is held up by m3; check whether those members are down or keep restarting",
    ]);
  });

  test("corruption, ledger overflow, clock skew, and mixed versions are reported", () => {
    expect(healthOf([seen(1, { counters: { ...healthy.counters, corruptRecords: 2 } })]).warnings).toEqual([
      expect.stringContaining("corrupt records (2 since startup)"),
    ]);
    expect(healthOf([seen(1, { conflicts: { overflowed: 12, doubleGrants: [] } })])).toEqual({
      errors: [],
      warnings: [
        "the conflict ledger on m1 overflowed: 12 entries have been evicted early since startup; to read the ledger: kvorum conflicts",
      ],
    });
    expect(healthOf([seen(1, { peers: [peer(2, { clockOffsetMs: 3_000 })] }), seen(2)]).warnings).toEqual([
      "the clock on m2 is 3s ahead of the clock on m1",
    ]);
    expect(healthOf([seen(1), seen(2, { release: "0.2.0" })]).warnings).toEqual([
      "members are running different versions: 0.1.0 on m1; 0.2.0 on m2",
    ]);
  });
});

describe("anti-entropy verification", () => {
  const exchange: ExchangeRow = {
    peer: 2,
    name: "m2",
    partitions: 16,
    inSync: 16,
    verifiedAgeMs: 30_000,
    exchanges: 3,
    different: 0,
    repaired: 0,
    bytes: 0,
    lastCode: "OK",
  };
  const maintenance = (change: Partial<ExchangeRow>) => ({
    ...healthy.maintenance,
    exchanges: [{ ...exchange, ...change }],
  });

  test("causes a warning after thirty intervals without success, if the peer is up", () => {
    expect(healthOf([seen(1, { maintenance: maintenance({}) })]).warnings).toEqual([]);
    const late = maintenance({ verifiedAgeMs: 30_001 });
    expect(healthOf([seen(1, { maintenance: late })]).warnings).toEqual([
      "m1 and m2 were last verified to be in sync 30s ago; see kvorum exchanges",
    ]);
    expect(healthOf([seen(1, { maintenance: late, peers: [down(2)] })]).warnings).toEqual([]);
  });

  test("is shown in the member's row as an age, unless it is incomplete", () => {
    const text = (comparedAgeMs: number | null, slotsUnknown = 0): string => {
      const replication = { ...healthy.replication, comparedAgeMs };
      const all = [seen(1, { replication, maintenance: { ...healthy.maintenance, slotsUnknown } })];
      return statusText(all, healthOf(all));
    };
    expect(text(30_000)).toMatch(/ serving +30s +1m 40s /);
    expect(text(null)).toMatch(/compared: +not yet\n[^]* serving +not yet +1m/);
    expect(text(30_000, 7)).toMatch(/ serving +loading +1m/);
  });
});

describe("the text output", () => {
  const spaced = (text: string): string[] => text.split("\n").map((line) => line.replaceAll(/ {2,}/g, "  "));
  const all = [gone(1), seen(2, { peers: [down(1), peer(3, { roundTripMs: 1.26 })] })];

  test("counts the peers that a member of a large cluster does not list", () => {
    const otherPeers = [{ state: "up", code: "", clockOffsetMs: 0, count: 17, ids: "4-20" }];
    const large = [seen(2, { peers: [down(1), peer(3)], otherPeers })];
    expect(statusText(large, healthOf(large), { wide: true })).toContain(" 18 of 19 ");
  });

  test("lists problems first, then one row per member, within 80 characters", () => {
    const text = statusText(all, healthOf(all));
    expect(spaced(text)).toEqual([
      "orchard, epoch 1: 1 of 2 members are serving, as seen from here",
      "",
      "  error: m1 is not responding at 10.0.0.1:7400, and m2 cannot reach it",
      "",
      "  pending hints:  0 at the members that respond",
      "  under-replicated partitions: 0 of 256",
      "  all replicas last compared:  no peers",
      "",
      "  member  redis  state  compared  uptime  gets/s  puts/s  data",
      "  m1  10.0.0.1:7400  no response",
      "  m2  10.0.0.2:7400  serving  1m 40s  5.0  0.25  3.0 GiB",
      "",
    ]);
    const busy = { ...healthy.process, uptimeMs: 86_300_000, dataBytes: 999 * GIB };
    const far = { ...seen(1, { process: busy, counters: { ...healthy.counters, gets: 86_300 * 99_999 } }) };
    const long = [{ ...far, member: { ...far.member, name: "member-1", resp: "10.0.12.13:7401" } }];
    const widest = Math.max(
      ...statusText(long, healthOf(long))
        .split("\n")
        .map((line) => line.length),
    );
    expect(widest).toBeLessThanOrEqual(80);
  });

  test("shows all columns with --wide", () => {
    const [header, , row] = spaced(statusText(all, healthOf(all), { wide: true })).slice(-4);
    expect([header, row]).toEqual([
      "  region  member  redis  state  peers  round trip  hints  compared  uptime  version  gets  gets/s  puts  puts/s  failed  journal  data  disk free  memory",
      "  eu  m2  10.0.0.2:7400  serving  1 of 2  1.3 ms  0  1m 40s  0.1.0  500  5.0  25  0.25  1  4.0 KiB  3.0 GiB  50 GiB  120 MiB",
    ]);
  });

  test("shows rates since the previous poll, or since startup for a restarted member", () => {
    const process = { ...healthy.process, uptimeMs: 102_000 };
    const now = [seen(1, { process, counters: { ...healthy.counters, gets: 600 } })];
    expect(statusText(now, healthOf(now), { before: [seen(1)] })).toMatch(/ 1m 42s +50 +0 /);
    expect(statusText([seen(1)], healthOf([seen(1)]), { before: now })).toMatch(/ 1m 40s +5\.0 +0\.25 /);
  });

  test("says when partitions have no majority, and that silent members may have hints", () => {
    const replication = { ...healthy.replication, regions: [counted("eu", 256, 256)] };
    const text = statusText([seen(1, { replication }), gone(2), gone(3)], { errors: [], warnings: [] });
    expect(spaced(text).slice(2, 4)).toEqual([
      "  pending hints:  0 at the members that respond",
      "  under-replicated partitions: 256 of 256, and 256 have no reachable majority",
    ]);
  });

  test("counts the partitions of a region that is cut off as its own members see them", () => {
    const members = [
      [counted("eu", 0, 0), counted("us", 256, 256)],
      [counted("eu", 256, 256), counted("us", 3, 0)],
    ].map((regions, at) => seen(at + 1, { replication: { ...healthy.replication, regions } }));
    expect(statusText(members, { errors: [], warnings: [] })).toMatch(/partitions: +3 of 512\n/);
  });

  test("sums up hints, takes the oldest comparison, and names the regions if there are several", () => {
    const holding = (id: number, underReplicated: number, comparedAgeMs: number) =>
      seen(id, {
        hints: { ...healthy.hints, references: 200, copies: id, bytes: 1_024, oldestMs: 30_000 * id },
        replication: {
          ...healthy.replication,
          hintTargets: ["m3"],
          regions: [counted("eu", underReplicated, 0)],
          comparedAgeMs,
        },
      });
    const members = [
      holding(1, 256, 5_000),
      holding(2, 64, 70_000),
      { ...gone(3), member: memberRow(3, { region: "us" }) },
    ];
    expect(spaced(statusText(members, { errors: [], warnings: [] })).slice(2)).toEqual([
      "  pending hints:  403 for m3 (2.0 KiB, oldest 1m)",
      "  pending for other regions:  0",
      "  under-replicated partitions: 64 of 256",
      "  all replicas last compared:  1m 10s ago (within each region)",
      "",
      "  region  member  redis  state  compared  gets/s  puts/s  data",
      "  eu  m1  10.0.0.1:7400  serving  5s  5.0  0.25  3.0 GiB",
      "  eu  m2  10.0.0.2:7400  serving  1m 10s  5.0  0.25  3.0 GiB",
      "  us  m3  10.0.0.3:7400  no response",
      "",
    ]);
  });

  test("summarizes how many members are serving", () => {
    expect(statusText([seen(1)], healthOf([seen(1)]))).toMatch(
      /^orchard, epoch 1: the only member is serving\n/,
    );
    const three = [seen(1), seen(2), seen(3)];
    expect(statusText(three, healthOf(three))).toMatch(/^orchard, epoch 1: all 3 members are serving\n/);
    expect(statusText([gone(1)], healthOf([gone(1)]))).toMatch(/^no member responded\n/);
  });
});

test("a sync goal shows its progress and the members it is waiting for", () => {
  const estimate = {
    bytes: 0,
    bytesPerSecond: 0,
    remainingBytes: null,
    remainingMs: null,
    isYielding: false,
  };
  const goals = [
    {
      ...estimate,
      name: "move",
      partitions: 12,
      verified: 4,
      keys: 900,
      awaited: ["m2", "m3"],
      absent: ["m3"],
    },
  ];
  const waiting = seen(1, { maintenance: { ...healthy.maintenance, goals } });
  expect(findingsOf([waiting], NO_PLACEMENT, [])).toMatchObject({
    warnings: ["move on m1: 900 keys copied, 4 of 12 partitions verified; waiting for m3 to respond"],
    progress: [],
  });
  const running = { ...healthy.maintenance, goals: goals.map((goal) => ({ ...goal, absent: [] })) };
  expect(findingsOf([seen(1, { maintenance: running })], NO_PLACEMENT, [])).toMatchObject({
    warnings: [],
    progress: ["move on m1: 900 keys copied, 4 of 12 partitions verified; syncing with m2, m3"],
  });
  const { member } = seen(2, {});
  expect(healthOf([{ member: { ...member, arriving: 12 }, status: null, error: "" }]).warnings).toEqual([
    "partition moves to or from m2 are stalled until m2 responds (partitions waiting: 12)",
  ]);
});

test("a thousand members are shown by zone, and a silent zone or host is one finding", () => {
  const all = Array.from({ length: 1_000 }, (_, at): ObservedMember => {
    const host = at >> 3;
    const isSilent = host % 3 === 1 || host === 0;
    const member = memberRow(at + 1, { host: `h${host}`, zone: `z${host % 3}`, reachable: !isSilent });
    return {
      member,
      status: isSilent ? null : { ...healthy, conflicts: { overflowed: 1, doubleGrants: [] } },
      error: "",
    };
  });
  const health = healthOf(all);
  expect(health.errors).toEqual([
    "zone z1 is not responding (336 members)",
    "host h0 is not responding (8 members)",
  ]);
  const lines = statusText(all, health).trimEnd().split("\n");
  expect(lines.length).toBeLessThan(34);
  expect(lines.slice(-4).map((line) => line.trim().split(/ {2,}/).slice(0, 3))).toEqual([
    ["zone", "serving", "compared"],
    ["z0", "328 of 336", "1640"],
    ["z1", "0 of 336", "no response"],
    ["z2", "328 of 328", "1640"],
  ]);
  expect(statusText(all, health, { members: true }).split("\n").length).toBeGreaterThan(1_000);
});
