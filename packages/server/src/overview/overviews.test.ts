import { DEFAULT_LIMITS, type MemberId, type MemberStatus, type PeerStatus } from "@kvorum/core";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { FixedHistogram } from "../observability/fixed-histogram.ts";
import { reportedStatus } from "../observability/listed-peers.ts";
import { replicationStatus } from "../observability/replication-status.ts";
import { testPeer } from "../fixtures/resp/canned-status.fixture.ts";
import { ADMIN_ANSWERS } from "../admin/answers.ts";
import { COMMANDS } from "../registry/table.ts";
import { MemoryMember, testMember } from "../fixtures/resp/memory-member.fixture.ts";
import { testHost } from "../fixtures/resp/resp-server.fixture.ts";
import { CommandMeter, columnOfError } from "../commands/session/command-meter.ts";
import { Overviews } from "./overviews.ts";
import { hotKeysFor, trimmed } from "./report.ts";
import { IN_FLIGHT_MAX } from "./survey.ts";
import { TrafficRecorder, pointOf } from "./traffic.ts";

beforeEach(() => void vi.useFakeTimers({ now: 1_800_000_000_000 }));
afterEach(() => void vi.useRealTimers());

const process = testHost();
const idle = new MemoryMember();
const replication = replicationStatus(idle.topology, idle.status());
const statusOf = (status: MemberStatus, wanted: readonly string[]) => ({
  ...reportedStatus(status, [], wanted),
  release: "1",
  replication,
  process,
  largeCollections: [],
  refused: [],
});

/** Members in virtual time. A request takes a millisecond, unless its receiver is `paused`. */
class FakeCluster {
  readonly paused = new Set<MemberId>();
  readonly suspected = new Set<MemberId>();
  /** The members that have been suspect only briefly. */
  readonly slow = new Set<MemberId>();
  readonly members: MemoryMember[];
  readonly latencies: FixedHistogram[] = [];
  readonly gatherer: Overviews;
  asked = 0;
  inFlight = 0;
  inFlightMost = 0;

  constructor(count: number) {
    const infos = Array.from({ length: count }, (_, at) => testMember(at + 1));
    this.members = infos.map(({ id }) => new MemoryMember({ id, members: infos }));
    const [first] = this.members.map((member) => this.#start(member));
    if (first === undefined) throw new Error("there is no member");
    this.gatherer = first;
  }

  async answer<T>(promise: Promise<T>): Promise<T> {
    let isDone = false;
    void promise.finally(() => (isDone = true));
    while (!isDone) await vi.advanceTimersByTimeAsync(10);
    return promise;
  }

  #start(member: MemoryMember): Overviews {
    const status = member.status();
    const peers = (): PeerStatus[] =>
      member.topology.members
        .filter(({ id }) => id !== member.id)
        .map(({ id }) =>
          testPeer(
            id,
            this.slow.has(id)
              ? { state: "suspect", code: "SLOW" }
              : { state: this.suspected.has(id) ? "suspect" : "up" },
          ),
        );
    member.status = () => ({ ...status, epochAgeMs: 0, peers: peers() });
    member.nowMs = () => Date.now();
    member.reports.ask = (id, query, ended) => {
      this.asked++;
      this.inFlightMost = Math.max(this.inFlightMost, ++this.inFlight);
      if (this.paused.has(id)) return;
      setTimeout(() => {
        this.inFlight--;
        ended(this.members[id - 1]?.reports.answer(member.id, query) ?? null);
      }, 1);
    };
    const histogram = new FixedHistogram(1);
    this.latencies.push(histogram);
    const read = () =>
      (["read", "other"] as const).map((kind) => ({
        command: kind,
        kind,
        outcomes: [],
        rejected: 0,
        latency: histogram.read(0),
        failed: new FixedHistogram(1).read(0),
      }));
    const traffic = new TrafficRecorder({ read }, member);
    traffic.start();
    const recentEvents = () => [
      { atMs: member.id, level: "info", name: "ready", text: `${member.id} is ready` },
    ];
    return new Overviews({
      member,
      traffic,
      recentEvents,
      status: (wanted) => statusOf(member.status(), wanted),
      arm: () => undefined,
    });
  }
}

test.each([0, 150, 300])(
  "a member that is paused %i ms after a poll is shown as slow within two seconds",
  async (afterMs) => {
    const cluster = new FakeCluster(3);
    let overview = ADMIN_ANSWERS.OVERVIEW.parse(await cluster.answer(cluster.gatherer.overview()));
    expect(overview.health.level).toBe("ok");
    const pausedMs = Date.now() + afterMs;
    setTimeout(() => cluster.paused.add(2), afterMs);
    setTimeout(
      () => cluster.slow.add(2),
      afterMs + DEFAULT_LIMITS.suspectAfterMs + 2 * DEFAULT_LIMITS.pingEveryMs,
    );
    while (overview.health.level === "ok" && Date.now() < pausedMs + 10_000) {
      // The page waits this long after each answer.
      await vi.advanceTimersByTimeAsync(overview.refreshMs);
      overview = await cluster.answer(cluster.gatherer.overview());
    }
    expect([overview.health.text, overview.findings.errors]).toEqual(["member-2 is slow to respond.", []]);
    expect(Date.now() - pausedMs).toBeLessThan(1_500);
    expect(cluster.inFlight).toBe(1);
    cluster.slow.clear();
    cluster.suspected.add(2);
    await vi.advanceTimersByTimeAsync(overview.refreshMs);
    overview = await cluster.answer(cluster.gatherer.overview());
    expect(overview.findings.errors).toEqual([expect.stringMatching(/^member-2 is not responding/)]);
  },
);

test("a slow member briefly delays one collection pass, and its report is dropped once it is stale", async () => {
  const cluster = new FakeCluster(3);
  await cluster.answer(cluster.gatherer.overview());
  cluster.paused.add(3);
  const releaseAfter = async (ms: number): Promise<unknown> => {
    await vi.advanceTimersByTimeAsync(ms);
    const beganMs = Date.now();
    const { members } = await cluster.answer(cluster.gatherer.overview());
    expect(Date.now() - beganMs).toBeLessThan(300);
    return members[2]?.release;
  };
  expect([await releaseAfter(500), await releaseAfter(4_000)]).toEqual(["1", null]);
});

test.each([
  { links: "up", level: "ok" },
  { links: "briefly suspect", level: "warning" },
])("members whose reports are late keep their quorum while their links are $links", async ({ level }) => {
  const cluster = new FakeCluster(3);
  for (const id of [2, 3]) cluster.paused.add(id);
  if (level === "warning") for (const id of [2, 3]) cluster.slow.add(id);
  const { health, members, findings, availability } = await cluster.answer(cluster.gatherer.overview());
  expect([health.level, findings.errors, findings.next, availability]).toEqual([level, [], [], [["all"]]]);
  expect(members).toMatchObject(
    [false, true, true].map((isSlow) => ({ condition: "serving", hasQuorum: true, isSlow })),
  );
});

test("viewers share one collection pass with limited concurrency, and nothing is collected without viewers", async () => {
  const cluster = new FakeCluster(50);
  const [first] = await cluster.answer(
    Promise.all([cluster.gatherer.overview(), cluster.gatherer.overview()]),
  );
  expect(await cluster.gatherer.overview()).toBe(first);
  await vi.advanceTimersByTimeAsync(3_000);
  expect([cluster.asked, cluster.inFlightMost, first.refreshMs]).toEqual([50, IN_FLIGHT_MAX, 500]);
});

test("a member's report stays small in a 1,000-member cluster with many problems", () => {
  const status = new MemoryMember().status();
  const names = Array.from({ length: 999 }, (_, at) => `member-${at + 2}`);
  const peers = names.map((name, id) =>
    testPeer(id + 2, { name, state: id % 2 ? "down" : "up", clockOffsetMs: id + 2 }),
  );
  const exchanges = names.flatMap((name, at) =>
    status.maintenance.exchanges.map((exchange) => ({ ...exchange, peer: at + 2, name })),
  );
  const report = trimmed(
    statusOf({ ...status, peers, maintenance: { ...status.maintenance, exchanges } }, ["member-500"]),
  );
  expect(JSON.stringify(report).length).toBeLessThan(5_000);
  expect(report.peers.map(({ name }) => name)).toEqual(
    expect.arrayContaining(["member-3", "member-500", "member-1000"]),
  );
});

test("hot keys do not reach a region that must not have their namespace", () => {
  const member = new MemoryMember({ members: [1, 2].map((id) => ({ ...testMember(id), region: `r${id}` })) });
  const { preferenceLists } = member.topology;
  const regions = [1, 2].map((id) => ({ id, name: `r${id}`, isWitness: false, preferenceLists }));
  member.topology = { ...member.topology, regions, region: 1 };
  member.changeNamespaces({ regions: [1] });
  member.hotKeys.reads = [{ namespace: 1, key: Buffer.from("a"), perSecond: 1 }];
  expect([1, 2].map((requester) => hotKeysFor(member, requester).reads.length)).toEqual([1, 0]);
});

test.each([
  [60, 2],
  [3_600, 30],
])(
  "the history of %i s adds buckets, counts each request once, and retains a dead member's traffic",
  async (span, step) => {
    const cluster = new FakeCluster(3);
    for (let request = 0; request < 294; request++) cluster.latencies[0]?.add(0, 0.7);
    for (let request = 0; request < 6; request++) cluster.latencies[1]?.add(0, 70);
    const busy = async (): Promise<unknown> => {
      await vi.advanceTimersByTimeAsync(step * 1_000 + 500);
      const { points } = await cluster.answer(cluster.gatherer.history(span * 1_000));
      expect(points).toHaveLength(span / step);
      return points.map(({ reads }) => reads).filter(({ perSecond }) => perSecond > 0);
    };
    const expected = [{ perSecond: 300 / step, p50Ms: 0.755, p99Ms: 75 }];
    expect(await busy()).toEqual(expected);
    cluster.suspected.add(2);
    expect(await busy()).toEqual(expected);
  },
);

test("a member whose partitions lack a quorum is not shown as healthy", async () => {
  const cluster = new FakeCluster(3);
  const hasQuorum = async () =>
    ADMIN_ANSWERS.OVERVIEW.parse(await cluster.answer(cluster.gatherer.overview())).members[0]?.hasQuorum;
  expect(await hasQuorum()).toBe(true);
  for (const id of [2, 3]) for (const set of [cluster.paused, cluster.suspected]) set.add(id);
  await vi.advanceTimersByTimeAsync(10_000);
  expect(await hasQuorum()).toBe(false);
});

test("failed requests count neither as served nor towards the latency", async () => {
  const meter = new CommandMeter(COMMANDS, { event: () => undefined, fatal: () => undefined }, 0, () =>
    Date.now(),
  );
  const traffic = new TrafficRecorder(meter, { nowMs: () => Date.now() });
  traffic.start();
  const get = COMMANDS.find(Buffer.from("GET"))?.row ?? 0;
  for (const served of [1, 0]) {
    for (let i = 0; i < 100; i++) meter.ended(get, columnOfError("QUORUM too few"), Date.now());
    if (served > 0) meter.ended(get, columnOfError("WRONGTYPE another type"), Date.now() - 40);
    meter.onIterationEnd();
    await vi.advanceTimersByTimeAsync(2_000);
  }
  const [some, none] = traffic.since("fine", 0).map(([, sample]) => pointOf(sample, 1_000));
  expect(some).toMatchObject({ reads: { perSecond: 1 }, failedPerSecond: 100 });
  expect(some?.reads.p50Ms).toBeGreaterThan(20);
  expect(none).toMatchObject({ reads: { perSecond: 0, p50Ms: null }, failedPerSecond: 100 });
});

test("the overview includes the version, disk capacity, and events of each responding member", async () => {
  const cluster = new FakeCluster(3);
  cluster.suspected.add(3);
  const { members, events } = ADMIN_ANSWERS.OVERVIEW.parse(await cluster.answer(cluster.gatherer.overview()));
  const reported = {
    release: "1",
    disk: { freeBytes: process.diskFreeBytes, totalBytes: process.diskTotalBytes },
  };
  expect(members).toMatchObject([reported, reported, { release: null, disk: null }]);
  expect(events.map(({ reporters, text }) => [...reporters, text])).toEqual([
    ["member-2", "2 is ready"],
    ["member-1", "1 is ready"],
  ]);
});

test("a member's own report is available only while that member responds", async () => {
  const cluster = new FakeCluster(3);
  const report = async () =>
    ADMIN_ANSWERS["MEMBER-REPORT"].parse(await cluster.answer(cluster.gatherer.reportOf(2)));
  expect(await report()).toMatchObject({
    status: { process: { usage: { cores: 0.5 } } },
    events: [{ text: "2 is ready" }],
  });
  cluster.suspected.add(2);
  await vi.advanceTimersByTimeAsync(500);
  expect(await report()).toEqual({ status: null, events: [] });
});

test.each([
  { id: 4, condition: "joining", errors: 0 },
  { id: 3, condition: "silent", errors: 1 },
])(
  "a member that has never connected is an error only if it owns partitions: $condition",
  async ({ id, condition, errors }) => {
    const cluster = new FakeCluster(3);
    const added = { ...testMember(id), resp: { host: `member-${id}.invalid`, port: 2 } };
    for (const member of cluster.members) {
      member.topology = { ...member.topology, members: [...member.topology.members.slice(0, id - 1), added] };
      member.advice = () => [{ kind: "start", members: [added.name] }];
    }
    cluster.suspected.add(id);
    const { members, findings } = await cluster.answer(cluster.gatherer.overview());
    expect(members.at(-1)).toMatchObject({ condition, resp: "" });
    expect(findings.errors).toHaveLength(errors);
    expect(findings.next).toEqual(errors === 0 ? [] : [expect.stringContaining("Start member-3")]);
    expect(findings.progress.includes("member-4 is joining the cluster")).toBe(errors === 0);
  },
);
