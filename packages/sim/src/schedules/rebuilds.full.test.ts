/**
 * Tests each rule by which a backup accounts for all regions (design/backup.md#other-regions), with a seed or
 * a schedule that fails without the rule.
 */
import { LATEST } from "@kvorum/backup";
import type { MemberId } from "@kvorum/core";
import type { CoreCode } from "../environment/core-code.ts";
import { patch } from "../mutants/mutant.ts";
import { BackupCluster } from "../scenarios/backups.ts";
import { rebuildScenario } from "../scenarios/rebuilds.ts";
import { CALM_NETWORK } from "../scenarios/script.ts";
import { FAST_GC } from "../scenarios/tombstone-gc.ts";
import { testSlowPlanted } from "./planted.fixture.ts";
import { change } from "../scenarios/topology-steps.ts";

/** A cluster in which only the first region has a backup. */
function backedUp(code: CoreCode, regions: number, replicas: number): BackupCluster {
  const network = { ...CALM_NETWORK, farUs: 100_000 };
  const cluster = new BackupCluster(code, regions * replicas, {
    regions,
    replicas,
    limits: FAST_GC,
    network,
  });
  cluster.processes[0]?.start();
  cluster.sim.pass(FAST_GC.recordAgeMsMax);
  return cluster;
}

function mustWarn(cluster: BackupCluster, instant: number): string[] {
  return cluster.restored().vouchesFor(instant) ? ["the restore would exit with 0"] : [];
}

function mustNotWarn(cluster: BackupCluster, instant: number): string[] {
  return cluster.restored().vouchesFor(instant) ? [] : ["the restore warns without a reason"];
}

function statusOf({ sim }: BackupCluster, member: MemberId) {
  return sim.member(member).process?.api?.status();
}

function lastSurvivor(code: CoreCode): string[] {
  const cluster = backedUp(code, 1, 3);
  for (const id of [2, 3]) cluster.sim.member(id).kill();
  cluster.sim.pass(2_000);
  cluster.script.ok(cluster.script.put(1, "key", { replicas: 1 }));
  cluster.sim.pass(20_000);
  return cluster.restored().recordsAt([LATEST]).has("key")
    ? mustWarn(cluster, LATEST)
    : ["the write is missing"];
}

function noMemberAnswers(code: CoreCode): string[] {
  const cluster = backedUp(code, 1, 1);
  cluster.processes[0]?.blind.add(1);
  cluster.sim.pass(20_000);
  return mustWarn(cluster, LATEST);
}

/**
 * The backup is down before, during and after a partition, so only the other region knows when its writes
 * were late.
 */
function unseenPartition(code: CoreCode): string[] {
  const cluster = backedUp(code, 2, 1);
  const { sim, script, processes } = cluster;
  processes[0]?.kill();
  sim.isolate([2]);
  script.ok(script.put(2, "key"));
  sim.pass(5_000);
  const healedMs = cluster.nowMs;
  sim.healAll();
  sim.pass(15_000);
  processes[0]?.start();
  sim.pass(5_000);
  const isShown = (statusOf(cluster, 1)?.backups[0]?.gapToMs ?? 0) >= healedMs;
  return [
    ...mustWarn(cluster, healedMs - 1_000),
    ...mustNotWarn(cluster, healedMs + 12_000),
    ...(isShown ? [] : ["the status shows no gap"]),
  ];
}

function splitBrain(code: CoreCode): string[] {
  const cluster = backedUp(code, 2, 1);
  cluster.processes[1]?.start();
  cluster.sim.pass(3_000);
  cluster.sim.isolate([2]);
  cluster.sim.pass(3_000);
  for (const id of [1, 2]) change(cluster.script, id, { kind: "abandon", members: [3 - id] });
  cluster.sim.pass(5_000);
  return mustWarn(cluster, LATEST);
}

function hotKey(code: CoreCode): string[] {
  const cluster = backedUp(code, 2, 1);
  for (let i = 0; i < 200; i++) {
    cluster.script.put(2, "key");
    cluster.sim.pass(50);
  }
  return mustNotWarn(cluster, cluster.nowMs - 4_500);
}

/** A dead member of the other region does no harm, unless it may hold the backlog of a partition. */
function deadRemoteMember(code: CoreCode): string[] {
  const cluster = backedUp(code, 2, 3);
  const { sim } = cluster;
  sim.member(6).kill();
  sim.pass(6_000);
  const problems = mustNotWarn(cluster, cluster.nowMs - 4_000);
  sim.isolate([4, 5, 6]);
  sim.pass(7_000);
  sim.healLinks(sim.ids);
  const healedMs = cluster.nowMs;
  sim.pass(18_000);
  return [...problems, ...mustWarn(cluster, healedMs + 6_000), ...mustNotWarn(cluster, healedMs + 14_000)];
}

function twoDisksInTurn(code: CoreCode): string[] {
  const cluster = backedUp(code, 1, 3);
  cluster.processes[0]?.kill();
  for (const id of [1, 2]) {
    cluster.sim.member(id).restore(null);
    cluster.sim.member(id).boot();
    cluster.script.awaitFullyUp();
  }
  cluster.processes[0]?.start();
  cluster.sim.pass(5_000);
  const [before, after] = cluster.restored().periods;
  const { gapFromMs = 0, gapToMs = 0 } = statusOf(cluster, 3)?.backups[0] ?? {};
  return gapFromMs === before?.toMs && gapToMs === after?.fromMs ? [] : ["the status shows no gap"];
}

function feedDuringPartition(code: CoreCode): string[] {
  const cluster = backedUp(code, 2, 1);
  cluster.feed.start();
  cluster.sim.pass(3_000);
  cluster.sim.isolate([2]);
  const cutMs = cluster.nowMs;
  const isPastCut = (): boolean => {
    cluster.sim.pass(10_000);
    return (statusOf(cluster, 1)?.feeds[0]?.completeMs ?? 0) > cutMs;
  };
  if (isPastCut()) return ["the feed is reported as complete"];
  cluster.sim.healAll();
  return isPastCut() ? [] : ["the feed does not catch up"];
}

const seed = (number: number) => (code: CoreCode) => rebuildScenario(number, code);
/** Seeds in which a lost region is added again, and in which other regions than the default decide. */
const [LOST_REGION, OTHER_DECIDERS] = [seed(8), seed(11)];
const REBUILD = "backup/rebuild.ts";

testSlowPlanted([
  {
    bug: "one side of a split brain is restored silently",
    problem: /would exit with 0/,
    patches: [patch("backup/restorable.ts", "splitPeriods(catalog)", "[]")],
    run: splitBrain,
  },
  {
    bug: "the stream of a lost region is restored",
    problem: /but the cluster served/,
    patches: [patch("backup/plan.ts", "discards ? discardedBefore(stream, period.toMs) : 0", "0")],
    run: LOST_REGION,
  },
  {
    bug: "a backup does not look for the members that replace its region",
    problem: /a healthy backup is reported as behind/,
    patches: [patch("backup/log-follower.ts", "this.#isUnknown ||= isSilent();", "")],
    run: LOST_REGION,
  },
  {
    bug: "a rebuilt namespace is stored in all regions",
    problem: /was rebuilt as/,
    patches: [patch(REBUILD, "listed.length > 0 ? listed", "false ? listed")],
    run: LOST_REGION,
  },
  {
    bug: "all namespaces are restored through one region",
    problem: /the rebuild failed/,
    patches: [patch(REBUILD, "serving.includes(preferred)", "true")],
    run: LOST_REGION,
  },
  {
    bug: "a region without a backup needs no confirmation",
    problem: /would exit with 0/,
    patches: [patch("changes/replication-lag.ts", "unread.length < quorum", "true")],
    run: unseenPartition,
  },
  {
    bug: "the reported time ignores the other regions",
    problem: /the backups report an instant/,
    patches: [patch("backup/assessment.ts", "intersected(periods, covered)", "covered")],
    run: LOST_REGION,
  },
  {
    bug: "the deciding regions are not restored",
    problem: /was rebuilt as/,
    patches: [patch(REBUILD, "?? decidersStep(topology, info, source)", "")],
    run: OTHER_DECIDERS,
  },
  {
    bug: "the last surviving member withholds its journal",
    problem: /the write is missing/,
    patches: [patch("changes/journal-server.ts", "#hasMetPeer ||=", "#hasMetPeer =")],
    run: lastSurvivor,
  },
  {
    bug: "a backup that reaches no member counts as stopped",
    problem: /would exit with 0/,
    patches: [patch("backup/restore-selection.ts", " + stream.history.silentMs", "")],
    run: noMemberAnswers,
  },
  {
    bug: "members forget their late deliveries",
    problem: /would exit with 0/,
    patches: [patch("repair/hints/region-backlog.ts", "hint.sinceMs > NORMAL_LAG_MS", "hint.sinceMs < -1")],
    run: unseenPartition,
  },
  {
    bug: "a key that is written continuously counts as undelivered",
    problem: /warns without a reason/,
    patches: [patch("repair/hints/hint-sender.ts", "renew(hint, readMs)", "renew(hint, 0)")],
    run: hotKey,
  },
  {
    bug: "the backlog of a dead member is ignored after a partition",
    problem: /would exit with 0/,
    patches: [patch("changes/replication-lag.ts", "lags.length === own.length", "true")],
    run: deadRemoteMember,
  },
  {
    bug: "a backup does not report its gaps",
    problem: /the status shows no gap/,
    patches: [patch("backup/backup.ts", "...gap,", "...UNASSESSED.gap,")],
    run: twoDisksInTurn,
  },
  {
    bug: "a feed ignores the other regions",
    problem: /the feed is reported as complete/,
    patches: [patch("changes/feed-reader.ts", "readMs, ...confirmed", "readMs")],
    run: feedDuringPartition,
  },
]);
