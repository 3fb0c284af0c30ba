/**
 * Tests each rule of backups and feeds (design/backup.md#archive, design/backup.md#change-feeds) with a
 * schedule in which a restore or a feed goes wrong without it.
 */
import type { Limits, MemberId } from "@kvorum/core";
import { expect } from "vitest";
import { Omissions } from "@kvorum/backup";
import { patch } from "../mutants/mutant.ts";
import { BackupCluster } from "../scenarios/backups.ts";
import { FAST_GC } from "../scenarios/tombstone-gc.ts";
import { keysOnDisks } from "../scenarios/restore-steps.ts";
import type { CoreCode } from "../environment/core-code.ts";
import type { DiskCopy } from "../environment/disk.ts";
import { testPlanted } from "./planted.fixture.ts";

const NO_REPAIR = { repairIntervalMs: 1e9, hintsMax: 0, readRepairsMax: 0 };

/**
 * Three members, and a backup process that has not started. By default a replica that misses a write stays
 * behind.
 */
class BackupFixture extends BackupCluster {
  readonly #beganMs = this.nowMs;
  readonly backup = this.processes[0] ?? expect.unreachable();

  constructor(code: CoreCode, limits: Partial<Limits> = NO_REPAIR) {
    super(code, 3, { limits: { ...FAST_GC, ...limits } });
  }

  /** Starts the backup unless it runs, and waits until it is complete. */
  backUp(): this {
    this.backup.start();
    if (!this.catchUp()) throw new Error("the backup did not complete");
    return this;
  }

  /**
   * The time before the log began counts as missing from every journal. Wait out the margin, after which one
   * unread journal causes no gap.
   */
  begin(): this {
    this.backup.start();
    this.sim.pass(FAST_GC.recordAgeMsMax);
    return this;
  }

  /** Writes a key and waits, so that a restore can tell the write from the next. */
  put(key = "key"): void {
    this.script.ok(this.script.put(1, key));
    this.sim.pass(1_000);
  }

  remove(): void {
    this.script.ok(this.script.remove(1, "key"));
    this.sim.pass(1_000);
  }

  /** Runs `act` while `member` is isolated from the others. */
  without(member: MemberId, act: () => unknown): void {
    for (const other of this.sim.ids.filter((id) => id !== member)) {
      this.sim.cut(member, other);
      this.sim.network.reset(member, other);
    }
    this.sim.pass(1_000);
    act();
    this.heal();
  }

  heal(): void {
    this.sim.healAll();
    this.script.awaitFullyUp();
  }

  /** Fills several segments of each journal. */
  fill(): void {
    for (let i = 0; i < 20; i++) this.script.ok(this.script.put(1, "filler", { valueBytes: 3_000 }));
    this.sim.pass(3_000);
  }

  /** Restores to every half second for which the archive claims to be complete. */
  judge(): string[] {
    const restored = this.restored();
    const instants = restored.periods.flatMap(({ fromMs, toMs }) => {
      const count = Math.ceil((toMs - Math.max(fromMs, this.#beganMs)) / 500);
      return Array.from({ length: count }, (_, i) => toMs - 500 * i);
    });
    const isChecked = instants.some((atMs) => restored.vouchesFor(atMs));
    return isChecked
      ? restored.check(instants)
      : ["no restore point is free of warnings, so none was checked"];
  }

  /** Like `judge`, for schedules in which no journal loses anything that the backup may read. */
  checkWithoutGap(): string[] {
    return this.backUp().restored().periods.length > 1
      ? ["the archive has an unnecessary gap"]
      : this.judge();
  }
}

/** Member 3 misses a write, and the journal of member 1 cannot be read. */
function inOneJournal(code: CoreCode): readonly string[] {
  const scene = new BackupFixture(code).begin();
  scene.backup.blind.add(1);
  scene.without(3, () => scene.put());
  return scene.backUp().judge();
}

/** Consecutive writes have different types. Some are in the snapshot, and some in the log. */
function ofEachType(code: CoreCode): readonly string[] {
  const scene = new BackupFixture(code);
  for (const key of ["a", "b", "c"]) scene.put(key);
  scene.backUp();
  for (const key of ["d", "e", "f"]) scene.put(key);
  return scene.backUp().judge();
}

/** The journal of member 3 is read late, and has only the older of two values. */
function oldValueLast(code: CoreCode): readonly string[] {
  const scene = new BackupFixture(code).begin();
  scene.backup.blind.add(3);
  scene.put();
  scene.without(3, () => scene.put());
  scene.backUp().backup.blind.clear();
  scene.sim.pass(2_000);
  return scene.backUp().judge();
}

/** Both journals of a write are read late, after a later write in the third. */
function twoJournalsLate(code: CoreCode): readonly string[] {
  const scene = new BackupFixture(code).begin();
  scene.backup.blind.add(1).add(2);
  scene.without(3, () => scene.put());
  scene.put("later");
  const meanwhile = scene.judge();
  scene.backup.blind.clear();
  return [...meanwhile, ...scene.backUp().judge()];
}

/** Member 3 misses a write before the backup begins, and is asked for the snapshot. */
function snapshotAtStaleReplica(code: CoreCode): readonly string[] {
  const scene = new BackupFixture(code);
  scene.without(3, () => scene.put());
  scene.backup.exporter = 3;
  // Restore points begin after the first chunk of the log.
  scene.backUp().sim.pass(2_000);
  return scene.judge();
}

/**
 * Member 1 stores a write before the snapshot is read from the others. Member 2 stores it afterwards, but its
 * journal cannot be read.
 */
function writeAcrossSnapshot(code: CoreCode): readonly string[] {
  const scene = new BackupFixture(code);
  const { script, sim, backup } = scene;
  backup.exporter = 0;
  scene.begin();
  sim.cut(1, 3);
  sim.pass(1_000);
  backup.blind.add(2);
  sim.network.hold(1, 2, ({ length }) => length > 1_000);
  const write = script.put(1, "key", { valueBytes: 1_000 });
  sim.pass(100);
  backup.exporter = 3;
  sim.pass(600);
  sim.network.hold(1, 2, null);
  script.ok(write);
  return scene.backUp().judge();
}

/**
 * Member 3 misses a delete before the backup begins. Then it stores a sibling alone, and so logs the deleted
 * value again.
 */
function deletedValueLogged(code: CoreCode): readonly string[] {
  const scene = new BackupFixture(code);
  const { script } = scene;
  const absent = script.ok(script.get(1, "key"));
  scene.put();
  scene.without(3, () => scene.remove());
  scene.backUp().without(3, () => script.ok(script.put(3, "key", { replicas: 1, contextOf: absent })));
  return scene.backUp().judge();
}

/**
 * While the backup and the feed's reader are down, a key is deleted and purged, and all journals drop that
 * delete.
 */
function longOutage(code: CoreCode): readonly string[] {
  const scene = new BackupFixture(code, { journalRetentionBytes: 20_000 }).backUp();
  const { sim, backup, feed } = scene;
  feed.start();
  scene.put();
  scene.backUp();
  backup.kill();
  feed.kill();
  sim.pass(2_000);
  scene.remove();
  scene.put("other");
  sim.pass(3 * FAST_GC.recordAgeMsMax);
  expect(keysOnDisks(sim)).not.toContain("key");
  scene.put("other");
  scene.fill();
  feed.start();
  sim.pass(5_000);
  return [...scene.backUp().judge(), ...scene.verifyFeed(1)];
}

/** All members lose power, and with it writes that were not synced. */
function powerCut(code: CoreCode): readonly string[] {
  const scene = new BackupFixture(code).begin();
  const { script, sim } = scene;
  script.reserveClocks(1);
  for (const { disk } of sim.members) disk.holdSyncs(true);
  for (let i = 0; i < 5; i++) script.put(1, "key", { durability: "os" });
  sim.pass(1_000);
  for (const member of sim.members) member.powerCut("everything");
  for (const { disk } of sim.members) disk.holdSyncs(false);
  scene.heal();
  scene.put();
  return scene.checkWithoutGap();
}

/** The backup is killed with entries that it has read but could not upload. Then all members restart. */
function killedBeforeUpload(code: CoreCode): readonly string[] {
  const scene = new BackupFixture(code).begin();
  scene.archive.isDown = true;
  scene.fill();
  scene.backup.kill();
  scene.archive.isDown = false;
  for (const member of scene.sim.members) member.kill();
  scene.heal();
  return scene.checkWithoutGap();
}

/**
 * Members 1 and 3 store a write that the backup has not read. Member 1 is restored from a copy that ends at
 * the backup's read position.
 */
function directoryRestored(code: CoreCode): readonly string[] {
  const scene = new BackupFixture(code).begin();
  const member = scene.sim.member(1);
  scene.backup.blind.add(1).add(3);
  const copy = member.disk.copy();
  scene.without(2, () => scene.put());
  member.kill();
  member.disk.restoreSnapshot(copy);
  scene.heal();
  scene.backup.blind.delete(1);
  return scene.backUp().judge();
}

/** Snapshots are renewed and pruned under steady writes. The whole retention period must stay restorable. */
function pruning(code: CoreCode): readonly string[] {
  const scene = new BackupFixture(code);
  const keepMs = (scene.backup.keepMs = 15_000);
  scene.backUp();
  for (let second = 0; second < 50; second++) {
    scene.put();
    const fromMs = scene.restored().periods.at(-1)?.fromMs ?? Infinity;
    if (second > 15 && fromMs > scene.nowMs - keepMs) return ["pruning has removed too much"];
  }
  return scene.judge();
}

/** A key is deleted by mistake. Later it is made again and deleted on purpose. */
function deletedTwice(code: CoreCode): readonly string[] {
  const scene = new BackupFixture(code).backUp();
  scene.put();
  const fromMs = scene.nowMs - 500;
  scene.remove();
  const toMs = scene.nowMs - 500;
  scene.put();
  scene.remove();
  const { nowMs } = scene;
  return scene.backUp().restored().checkUndo(fromMs, toMs, nowMs);
}

/**
 * Only member 3 has a write when the feed returns it. That member dies, and the reader starts again from
 * before that write.
 */
function stateOfOneReplica(code: CoreCode): readonly string[] {
  const scene = new BackupFixture(code);
  const { script, sim, feed } = scene;
  scene.feedAt = 1;
  feed.acknowledges = false;
  feed.start();
  scene.put();
  scene.without(3, () => script.ok(script.put(3, "key", { replicas: 1 })));
  sim.pass(2_000);
  feed.kill();
  sim.member(3).kill();
  sim.pass(1_000);
  feed.start();
  sim.pass(2_000);
  scene.heal();
  sim.pass(2_000);
  return scene.verifyFeed(1);
}

/** The feed reads the journal of member 3 late, which has only the older of two values. */
function oldStateLast(code: CoreCode): readonly string[] {
  const scene = new BackupFixture(code);
  const { sim, feed } = scene;
  scene.feedAt = 1;
  feed.start();
  sim.pass(1_000);
  feed.kill();
  sim.pass(2_000);
  scene.put();
  scene.without(3, () => {
    feed.start();
    scene.put();
  });
  sim.pass(2_000);
  return scene.verifyFeed(1);
}

const FOLLOWER = "backup/log-follower.ts";
const REPLAY = "backup/replay.ts";
const EXPORT = "changes/export-page.ts";
const FEED = "changes/feed-reader.ts";

function deleteNamespace(code: CoreCode): readonly string[] {
  const scene = new BackupFixture(code).backUp();
  const api = scene.sim.member(1).process?.api;
  api?.createNamespace(
    { name: "carts", policy: "lww", n: 3, timeoutMs: 1_000 },
    { onNamespaceCreated: () => undefined },
    0,
  );
  scene.put();
  scene.backUp();
  api?.changeMembers({ kind: "delete", namespace: 2 }, 1_000, () => undefined);
  scene.put();
  return [...scene.checkWithoutGap(), ...scene.backup.events.filter((name) => name === "backup-gap")];
}

/** A namespace is created and deleted while the backup is down. */
function unseenNamespace(code: CoreCode): readonly string[] {
  const scene = new BackupFixture(code).backUp();
  const api = scene.sim.member(1).process?.api;
  scene.backup.kill();
  api?.createNamespace(
    { name: "carts", policy: "lww", n: 3, timeoutMs: 1_000 },
    { onNamespaceCreated: () => undefined },
    0,
  );
  scene.put();
  const { nowMs } = scene;
  scene.put();
  api?.changeMembers({ kind: "delete", namespace: 2 }, 1_000, () => undefined);
  scene.put();
  const omissions = new Omissions();
  scene.backUp().restored().choose(nowMs, omissions);
  return omissions.warnings.join().includes("namespace carts was skipped")
    ? []
    : ["the namespace is not named"];
}

/** All members start at new addresses, from their own disks or from earlier snapshots of them. */
function moveCluster(scene: BackupFixture, snapshots: readonly DiskCopy[] = []): void {
  const { members } = scene.sim;
  scene.backup.kill();
  for (const member of members) member.kill();
  for (const [at, snapshot] of snapshots.entries()) members[at]?.disk.restoreSnapshot(snapshot);
  for (const member of members) member.move();
  for (const member of members) member.boot();
  scene.script.awaitFullyUp();
}

function movedCluster(code: CoreCode): readonly string[] {
  const scene = new BackupFixture(code).begin();
  scene.put();
  moveCluster(scene);
  scene.put();
  return scene.checkWithoutGap();
}

/** A copy is started from volume snapshots, after the backup has gone on with the original. */
function copiedCluster(code: CoreCode): readonly string[] {
  const scene = new BackupFixture(code).begin();
  const snapshots = scene.sim.members.map(({ disk }) => disk.copy());
  scene.fill();
  moveCluster(scene.backUp(), snapshots);
  const before = [...scene.archive.objects.keys()].join();
  scene.backup.start();
  scene.fill();
  return [...scene.archive.objects.keys()].join() === before ? [] : ["the copy has written to the archive"];
}

const IDENTITY = "changes/journal-identity.ts";

testPlanted([
  {
    bug: "a journal keeps its ID at a new address",
    problem: /the copy has written/,
    patches: [patch(IDENTITY, "nextId: session", "nextId: directoryId")],
    run: copiedCluster,
  },
  {
    bug: "a journal with a new ID is not continued",
    problem: /unnecessary gap/,
    patches: [patch(IDENTITY, "commit <= each.commit", "false")],
    run: movedCluster,
  },
  {
    bug: "a backup knows only the namespaces that it has seen",
    problem: /the namespace is not named/,
    patches: [patch("changes/coverage.ts", ", ...this.#unseenNamespaces(topology)", "")],
    run: unseenNamespace,
  },
  {
    bug: "a deleted namespace counts as a gap",
    problem: /backup-gap/,
    patches: [patch("backup/backup.ts", "toStamp === NEVER ? 0 : toStamp", "toStamp")],
    run: deleteNamespace,
  },
  {
    bug: "the log is read from one journal",
    problem: /restored: a read missed an acknowledged write/,
    patches: [patch(FOLLOWER, "this.#buffer.add(", "if (member === 3) this.#buffer.add(")],
    run: inOneJournal,
  },
  {
    bug: "a new write is marked as a copy",
    problem: /restored: a read missed an acknowledged write/,
    patches: [patch("replication/replica/record-merge.ts", "isCopy = false;", "isCopy = true;")],
    run: inOneJournal,
  },
  {
    bug: "the last entry of a key wins, without a merge",
    problem: /restored: a read missed an acknowledged write/,
    patches: [patch(REPLAY, "mergeArchived(known.records[at] ?? null, record)", "record")],
    run: oldValueLast,
  },
  {
    bug: "one time is the cursor of all journals",
    problem: /restored: a read missed an acknowledged write/,
    patches: [
      patch(
        "backup/chunk-buffer.ts",
        "const hash =",
        "if (ms < this.cursor) continue;\nthis.cursor = ms;\nconst hash =",
      ),
    ],
    run: twoJournalsLate,
  },
  {
    bug: "the backup counts as complete while two journals are unread",
    problem: /restored: a read missed an acknowledged write/,
    patches: [patch("changes/gaps.ts", "open.slice(0, at)", "[]")],
    run: twoJournalsLate,
  },
  {
    bug: "a snapshot is read from one replica",
    problem: /restored: a read missed an acknowledged write/,
    patches: [patch(EXPORT, "return [...chosen];", "return [self];")],
    run: snapshotAtStaleReplica,
  },
  {
    bug: "log replay starts at the time of a snapshot page, without a margin",
    problem: /restored: a read missed an acknowledged write/,
    patches: [patch(EXPORT, "marginMsOf(limits)", "0")],
    run: writeAcrossSnapshot,
  },
  {
    bug: "a snapshot omits tombstones",
    problem: /restored: a read missed an acknowledged write/,
    patches: [
      patch(
        EXPORT,
        "import { mergeRecords,",
        'import { versionsOf } from "../algorithms/version/record.ts";\nimport { mergeRecords,',
      ),
      patch(
        EXPORT,
        "range.to, electorates)",
        'range.to, electorates).filter((row) => versionsOf(row.value).some(({ kind }) => kind === "value"))',
      ),
    ],
    run: deletedValueLogged,
  },
  {
    bug: "gaps are not declared",
    problem: /restored: a read returned a superseded version/,
    patches: [patch(FOLLOWER, "onPage(member, page)", "onPage(member, { ...page, isHole: false })")],
    run: longOutage,
  },
  {
    bug: "the log has no lower bound",
    problem: /restored: a read returned a superseded version/,
    patches: [
      patch(REPLAY, "highStamp >= Math.max(1, logFrom)", "highStamp >= 1"),
      patch(REPLAY, "stamp >= Math.max(source.logFrom, logFroms.get(source) ?? 0)", "true"),
    ],
    run: longOutage,
  },
  {
    bug: "a snapshot is used to restore a time before it was complete",
    problem: /restored: a read returned an impossible value/,
    patches: [
      patch(
        "backup/catalog.ts",
        "return timeline.timeOf({ stamp: snapshot.endedStamp, ms: snapshot.endedMs });",
        "return 0;",
      ),
    ],
    run: longOutage,
  },
  {
    bug: "a feed skips a gap",
    problem: /the feed ends stale: key has \[\], and its copy/,
    patches: [patch(FEED, "gapMs === NEVER", "true")],
    run: longOutage,
  },
  {
    bug: "commit groups are served before they are synced",
    problem: /the archive has an unnecessary gap/,
    patches: [
      patch(
        "storage/journal/journal.ts",
        "group.isWritten = true;",
        "group.isWritten = true;\nthis.#end = this.#log.positionAfter(group.sequence);",
      ),
    ],
    run: powerCut,
  },
  {
    bug: "a position counts as saved before the upload",
    problem: /the archive has an unnecessary gap/,
    patches: [patch(FOLLOWER, "this.#saved.get(member) ?? null", "cursor.position")],
    run: killedBeforeUpload,
  },
  {
    bug: "startup deletes retained segments",
    problem: /the archive has an unnecessary gap/,
    patches: [patch("storage/journal/journaled-storage.ts", "deps.awaitsReaders", "false")],
    run: killedBeforeUpload,
  },
  {
    bug: "a restored directory continues its old journal",
    problem: /restored: a read missed an acknowledged write/,
    patches: [patch(IDENTITY, "id === this.id", "true")],
    run: directoryRestored,
  },
  {
    bug: "pruning ignores the margin",
    problem: /pruning has removed too much/,
    patches: [
      patch("backup/prune.ts", "({ logFrom }) => logFrom", "({ beganStamp }) => beganStamp"),
      patch("backup/prune.ts", "assert(kept", "assert(true || kept"),
    ],
    run: pruning,
  },
  {
    bug: "an undo compares values to find later changes",
    problem: /an undo of key would overwrite #3/,
    patches: [
      patch(
        "backup/values.ts",
        "sameRecord(last, latest)",
        "sameValues(after, liveValues(latest, policy, nowMs))",
      ),
    ],
    run: deletedTwice,
  },
  {
    bug: "a restore drops the type",
    problem: /restored: b has a string, and #2 wrote a set/,
    patches: [
      patch(
        "backup/values.ts",
        "return shown.filter(",
        "return shown.map(({ type, ...rest }) => rest).filter(",
      ),
    ],
    run: ofEachType,
  },
  {
    bug: "a feed returns the journals' records",
    problem: /the feed went back: key had \[2\], then \[1\]/,
    patches: [
      patch("changes/journal-server.ts", "storageKey, EMPTY_BYTES", "storageKey, record ?? EMPTY_BYTES"),
      patch(FEED, "{ isLiveVersion }", "{ isLiveVersion, versionsOf }"),
      patch(FEED, "const { storageKey } of", "const { storageKey, record } of"),
      patch(
        FEED,
        "(keyOfRecordKey(storageKey))",
        "(keyOfRecordKey(storageKey), (this.last = copyBytes(record)))",
      ),
      patch(FEED, "result.versions()", "versionsOf(this.last)"),
    ],
    run: oldStateLast,
  },
  {
    bug: "a feed reads without repair",
    problem: /the feed went back: key had \[2\], then \[1\]/,
    patches: [patch(FEED, 'repair: "before"', 'repair: "none"')],
    run: stateOfOneReplica,
  },
  {
    bug: "a feed reads only a majority",
    problem: /the feed ends stale: key has/,
    patches: [patch(FEED, "Math.max(reachable, ", "Math.max(0, ")],
    run: stateOfOneReplica,
  },
]);
