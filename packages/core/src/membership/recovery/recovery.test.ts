import { expect, test, vi } from "vitest";
import { OneReplica, lists, twoRegions } from "../../fixtures/repair/one-replica.fixture.ts";
import { PeerStateStore } from "../../cluster/peers/peer-state-store.ts";
import { NEW_DIRECTORY_STATE } from "../../storage/metadata-store.ts";
import { topologyOf } from "../../fixtures/cluster/topology.fixture.ts";
import { TestCluster } from "../../scenarios/cluster.fixture.ts";
import { classifyEmptyDirectory } from "./bootstrap.ts";
import { LEAVES, placedOn } from "../../fixtures/membership/placement.fixture.ts";
import { Recovery } from "./recovery.ts";

const THREE = topologyOf([1, 2, 3]);
const filling = (...ready: number[]) =>
  twoRegions({ change: { kind: "syncing", other: 1, since: 1, ready } });

test("an empty directory in a region that is being filled counts as data loss only if its member had reported ready", () => {
  const known = { clusterId: 1, directoryId: 1, directoryIds: new Map() };
  const far = { epoch: 2, region: 2, preferenceLists: lists(4) };
  const seen = (...ready: number[]) => ({ ...THREE, ...filling(...ready), ...far });
  expect([seen(), seen(4)].map((each) => classifyEmptyDirectory(each, 4, known))).toEqual(["new", "lost"]);
});

test.each([
  ["undecided until all initial members have connected", [2], {}, "undecided"],
  ["treated as data loss if it did not take part in the bootstrap", [2, 3], {}, "lost"],
  ["new if its member is still in the copying stage", [2, 3], placedOn([2, 3], "copying"), "new"],
])("an empty directory is %s", (_, met, changes, verdict) => {
  const known = { clusterId: 1, directoryId: 1, directoryIds: new Map(met.map((id) => [id, id])) };
  expect(classifyEmptyDirectory({ ...THREE, ...changes }, 1, known)).toBe(verdict);
});

test("a wiped member that lists only itself does not bootstrap a cluster while other members are connecting to it", () => {
  const cluster = new TestCluster(3);
  const first = cluster.at(1);
  first.crash();
  first.storage.rows.clear();
  first.configured = topologyOf([1]);
  first.boot();
  cluster.run(3_000);
  expect(first.member?.bootstrap()).toContain("all members need the same release and the same member list");
});

/** Member 1, started with an empty directory. It has no partition to verify. */
class Harness extends OneReplica {
  readonly memory = new PeerStateStore({
    ...NEW_DIRECTORY_STATE,
    isEmpty: true,
    isRecovering: false,
    clusterId: 0,
    directoryId: 1,
    directoryIds: new Map([[2, 2]]),
  });
  unmet: number[] = [];
  refused = 0;
  readonly saves: (() => void)[] = [];
  readonly sync = {
    require: vi.fn<() => void>(),
    release: vi.fn<() => void>(),
    copyMetadataFrom: vi.fn<() => void>(),
  };
  readonly check = {
    isPending: false,
    held: 0,
    begin: vi.fn<() => void>(),
    onMet: vi.fn<() => void>(),
    end: vi.fn<() => void>(),
    unasked: () => [],
  };
  readonly recovery = new Recovery(
    this.depsWith({
      links: {
        memory: this.memory,
        state: (id) => (id === this.refused ? "refused" : "up"),
        reason: () => "another release",
        unlistedCallerSince: () => (this.refused === 0 ? "" : "a stranger"),
        unmet: () => this.unmet,
        reachable: () => true,
        reconnect: vi.fn<() => void>(),
      },
      random: { u32: () => 1 },
      issuer: { saveNow: (saved) => this.saves.push(saved) },
      log: { unverifiedSince: () => new Map(), isIntactSince: () => true },
      sync: this.sync,
      restoreCheck: this.check,
      fence: { restart: () => undefined, ask: () => undefined, covers: () => false },
      votes: { restart: () => undefined, ask: () => undefined, awaited: () => [] },
      onRecovered: vi.fn<() => void>(),
    }),
  );

  constructor() {
    super(null);
    this.recovery.start();
  }
}

test("an empty directory stores nothing until its acceptance is saved", () => {
  const { recovery, saves } = new Harness();
  expect([recovery.mayStore, recovery.text]).toEqual([false, expect.stringContaining("kvorum init")]);
  recovery.bootstrap();
  expect([recovery.mayStore, recovery.text]).toEqual([
    false,
    expect.stringMatching(/is new or has lost its data$/),
  ]);
  saves[0]?.();
  expect([recovery.mayStore, recovery.text]).toEqual([true, ""]);
});

test.each(["before", "after"])("a recovery that begins just %s the bootstrap continues", (when) => {
  const { recovery, saves } = new Harness();
  if (when === "after") recovery.bootstrap();
  recovery.begin("it lost data");
  recovery.bootstrap();
  for (const saved of saves) saved();
  expect(recovery.text).toMatch(/^it lost data.*until it has finished$/);
});

test("a member that has joined cannot bootstrap a cluster, and its status reports the most urgent blocker", () => {
  const harness = Object.assign(new Harness(), { unmet: [3] });
  const { recovery } = harness;
  harness.change({ members: THREE.members });
  expect(recovery.bootstrap()).toContain("already initialized");
  expect(recovery.text).toMatch(/waiting to connect to member-3$/);
  harness.refused = 3;
  expect(recovery.text).toMatch(/is empty, and .* reject each other: another release$/);
  recovery.begin("it lost data");
  harness.check.held = 1;
  expect(recovery.text).toMatch(/cannot recover its data while .* reject each other/);
  harness.refused = 0;
  expect(recovery.text).toContain("kvorum recovery keep");
});

test("a recovery waits for an unavailable coordinator before it compares, also during a handover", () => {
  const harness = Object.assign(new Harness(), { unmet: [3] });
  harness.change(twoRegions({ change: LEAVES }));
  harness.recovery.begin("it lost data");
  harness.run(1_000);
  expect(harness.recovery.text).toContain("waiting to synchronize with member-3;");
  // Paxos state that was copied now would have to be copied again.
  expect(harness.sync.copyMetadataFrom).not.toHaveBeenCalled();
});

test("a directory that may be outdated stores nothing, and its recovery does not end", () => {
  const harness = new Harness();
  harness.check.isPending = true;
  harness.recovery.begin("it was restored");
  harness.run(1_000);
  expect([harness.recovery.mayStore, harness.memory.isRecovering]).toEqual([false, true]);
});
