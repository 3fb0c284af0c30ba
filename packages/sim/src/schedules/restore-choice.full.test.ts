/**
 * Tests each rule for how a restore selects data, resumes and reports (design/backup.md#restoring), with a
 * schedule that fails without the rule.
 */
import { LATEST, Omissions } from "@kvorum/backup";
import { type MemberId, Prng } from "@kvorum/core";
import { expect } from "vitest";
import { RestoreRuns } from "../checkers/restore-runs.ts";
import { patch } from "../mutants/mutant.ts";
import { BackupCluster, HOUR_MS } from "../scenarios/backups.ts";
import { FAST_GC } from "../scenarios/tombstone-gc.ts";
import { keysOnDisks } from "../scenarios/restore-steps.ts";
import { BackupProcess } from "../workloads/backup-process.ts";
import type { CoreCode } from "../environment/core-code.ts";
import { testSlowPlanted } from "./planted.fixture.ts";

/** A cluster whose backups have run for longer than the margin. */
class BackupFixture extends BackupCluster {
  readonly backup = this.processes[0] ?? expect.unreachable();

  constructor(code: CoreCode, members = 3, regions = 1, keepMs = HOUR_MS) {
    super(code, members, { regions, limits: FAST_GC });
    for (const process of this.processes) {
      process.keepMs = keepMs;
      process.start();
    }
    this.sim.pass(FAST_GC.recordAgeMsMax);
  }

  /** Writes keys, and waits until the backups that run have stored them. */
  put(member: MemberId, ...keys: string[]): void {
    for (const key of keys) this.script.ok(this.script.put(member, key));
    this.sim.pass(3_000);
  }

  /** The members of the first and of the second region. */
  get sides(): [MemberId[], MemberId[]] {
    const isFirst = (id: MemberId): boolean => this.regionOf(id) === this.backup.region;
    return [this.sim.ids.filter(isFirst), this.sim.ids.filter((id) => !isFirst(id))];
  }

  cutRegions(): void {
    const [west, east] = this.sides;
    for (const one of west) for (const other of east) this.sim.cut(one, other);
  }

  /** A restore of the latest state must succeed, and have all that the backups have reported. */
  mustRestoreLatest(processes = this.processes): string[] {
    return this.restored().vouchesFor(LATEST)
      ? this.checkLatestRestore(processes)
      : ["the latest state is not restored"];
  }

  mustRestore(atMs: number): string[] {
    const restored = this.restored();
    return restored.vouchesFor(atMs) ? restored.check([atMs]) : [`${atMs} is not restored`];
  }

  mustNotVouch(instant: number): string[] {
    return this.restored().vouchesFor(instant) ? ["the restore would exit with 0"] : [];
  }

  /**
   * The latest state must have every write that was acknowledged so far, whether or not the restore warns.
   */
  mustHaveAll(): string[] {
    return this.restored().checkLatest(this.nowMs, this.nowMs);
  }

  removeObjects(isLost: (name: string) => boolean): void {
    for (const name of this.archive.objects.keys()) if (isLost(name)) this.archive.objects.delete(name);
  }
}

/**
 * Both regions take writes while their link is cut. The backup of the second ends `laterMs` before that of
 * the first.
 */
function cutRegions(code: CoreCode, laterMs: number): BackupFixture {
  const scene = new BackupFixture(code, 6, 2);
  const [[west = 0], [east = 0]] = scene.sides;
  scene.cutRegions();
  scene.put(west, "west");
  scene.put(east, "east");
  scene.processes[1]?.kill();
  scene.sim.pass(laterMs);
  return scene;
}

function streamsEndApart(code: CoreCode): readonly string[] {
  const scene = cutRegions(code, 5_000);
  return [...scene.mustRestoreLatest(), ...scene.mustHaveAll()];
}

function oneStreamEndsEarly(code: CoreCode): readonly string[] {
  const scene = cutRegions(code, 20_000);
  return [...scene.mustNotVouch(LATEST), ...scene.mustHaveAll(), ...scene.mustNotVouch(scene.nowMs - 5_000)];
}

/**
 * The backup of the second region ends. A key is then deleted and purged, and the first backup stream drops
 * its older snapshots.
 */
function staleStream(code: CoreCode): readonly string[] {
  const scene = new BackupFixture(code, 6, 2, 10_000);
  const [[west = 0]] = scene.sides;
  scene.put(west, "key");
  scene.processes[1]?.kill();
  scene.script.ok(scene.script.remove(west, "key"));
  scene.sim.passUntil(120_000, () => !keysOnDisks(scene.sim).has("key"));
  scene.sim.pass(40_000);
  return [...scene.mustHaveAll(), ...scene.mustRestoreLatest()];
}

/** Two of five members die, and the others keep serving the keys that still have a majority. */
function twoOfFiveDead(code: CoreCode): readonly string[] {
  const scene = new BackupFixture(code, 5);
  for (const id of [4, 5]) scene.sim.member(id).kill();
  scene.sim.pass(5_000);
  const writes = Array.from({ length: 8 }, (_, at) => scene.script.ended(scene.script.put(1, `key-${at}`)));
  expect(writes.map(({ ending }) => ending)).toContain("ok");
  scene.sim.pass(20_000);
  return [...scene.mustHaveAll(), ...scene.mustNotVouch(LATEST)];
}

/** A second process stores many chunks and ends. The first continues, and is restarted. */
function abandonedFork(code: CoreCode): readonly string[] {
  const scene = new BackupFixture(code);
  const rival = new BackupProcess(scene.sim, code, scene.archive, scene.backup.region, 99);
  rival.everyMs = 50;
  rival.start();
  scene.sim.pass(5_000);
  rival.kill();
  const request = { name: "later", policy: "lww", n: 3, timeoutMs: 3_000 } as const;
  scene.sim.member(1).process?.api?.createNamespace(request, { onNamespaceCreated: () => undefined }, 0);
  scene.put(1, "key");
  const names = scene
    .restored()
    .choose(LATEST, new Omissions())
    ?.namespaces.map(({ name }) => name);
  return [
    ...scene.mustRestoreLatest(),
    ...(names?.includes("later") === true ? [] : ["a namespace is left out"]),
  ];
}

/** All clocks are wrong for some seconds, during which a key changes. */
function wrongClocks(ms: number, isBackupDown: boolean): (code: CoreCode) => readonly string[] {
  return (code) => {
    const scene = new BackupFixture(code);
    scene.put(1, "key");
    const beforeMs = scene.nowMs - 2_500;
    if (isBackupDown) scene.backup.kill();
    scene.withWrongClocks(ms, () => scene.put(1, "key"));
    const duringMs = scene.nowMs - 3_000;
    scene.backup.start();
    scene.sim.pass(2_000);
    const afterMs = scene.nowMs - 1_000;
    scene.put(1, "key");
    const isReportRight = Math.abs(scene.backup.reportedMs - scene.nowMs) < 3_000;
    return [
      ...[beforeMs, afterMs].flatMap((atMs) => scene.mustRestore(atMs)),
      ...[duringMs, scene.nowMs + 60_000].flatMap((atMs) => scene.mustNotVouch(atMs)),
      ...scene.mustRestoreLatest(),
      ...(isReportRight ? [] : ["the backup reports a wrong time"]),
    ];
  };
}

/** The clocks reach a wrong time in two steps back, and are corrected in one. */
function twoStepsBack(code: CoreCode): readonly string[] {
  const scene = new BackupFixture(code);
  scene.put(1, "key");
  const atMs = scene.nowMs - 1_000;
  scene.put(1, "key");
  for (const ms of [-HOUR_MS, -300_000, HOUR_MS + 300_000]) {
    for (const { clock } of scene.sim.members) clock.offsetMs += ms;
    scene.sim.pass(3_000);
  }
  return scene.mustRestore(atMs);
}

/**
 * The clocks are further ahead than the retention period, while the backup renews its snapshots and prunes.
 */
function pruningUnderWrongClocks(code: CoreCode): readonly string[] {
  const scene = new BackupFixture(code, 3, 1, 40_000);
  scene.put(1, "key");
  const atMs = scene.nowMs - 1_000;
  scene.put(1, "key");
  scene.sim.pass(25_000);
  // The retention clock gains a second in each second, so it takes this long to pass the second snapshot.
  scene.withWrongClocks(HOUR_MS, () => scene.sim.pass(26_000));
  return scene.mustRestore(atMs + 8_000);
}

/** The members restart while their clocks are far ahead, so that their hybrid clocks jump too. */
function pruningAfterWrongRestart(code: CoreCode): readonly string[] {
  const scene = new BackupFixture(code, 3, 1, 60_000);
  const atMs = scene.nowMs - 3_000;
  scene.sim.pass(55_000);
  const lateMs = scene.nowMs - 20_000;
  expect(scene.mustRestore(atMs)).toEqual([]);
  for (const member of scene.sim.members) {
    member.kill();
    member.clock.offsetMs += HOUR_MS;
    member.boot();
  }
  scene.sim.pass(16_000);
  return scene.mustRestore(lateMs);
}

/**
 * The retention period is lengthened at the second region's process, while the first region's process keeps
 * running.
 */
function lengthenedElsewhere(code: CoreCode): readonly string[] {
  const scene = new BackupFixture(code, 6, 2, 10_000);
  const second = scene.processes[1] ?? expect.unreachable();
  second.kill();
  second.keepMs = HOUR_MS;
  second.start();
  scene.sim.pass(4_000);
  second.kill();
  scene.sim.pass(1_000);
  const atMs = scene.nowMs;
  scene.sim.pass(25_000);
  return scene.mustRestore(atMs);
}

/**
 * An expiry rule removes objects. The backup must stop reporting that it is complete, and then become
 * complete again.
 */
function expired(isLost: (name: string) => boolean): (code: CoreCode) => readonly string[] {
  return (code) => {
    const scene = new BackupFixture(code);
    scene.put(1, "key");
    scene.backup.exporter = 0;
    scene.removeObjects(isLost);
    const problems = scene.mustNotVouch(LATEST);
    scene.sim.pass(15_000);
    if (scene.backup.reportedMs > 0)
      problems.push("a backup that cannot be restored is reported as complete");
    scene.backup.exporter = null;
    scene.sim.pass(15_000);
    if (scene.backup.reportedMs === 0) problems.push("the backup does not recover");
    return [...problems, ...scene.mustRestoreLatest()];
  };
}

/** An object gets another name, so restores refuse the archive. */
function renamed(code: CoreCode): readonly string[] {
  const scene = new BackupFixture(code);
  const [name, object] = [...scene.archive.objects].at(-1) ?? expect.unreachable();
  scene.archive.objects.set(`${name}0`, object);
  scene.sim.pass(15_000);
  const isReported = scene.backup.reportedMs > 0;
  return [
    ...scene.mustNotVouch(LATEST),
    ...(isReported ? ["a refused archive is reported as complete"] : []),
  ];
}

/**
 * A verification finds an object damaged. The backup is not complete until the object is put back and
 * verified, or moved out.
 */
function damaged(code: CoreCode): readonly string[] {
  const scene = new BackupFixture(code);
  const name = [...scene.archive.objects.keys()].find((each) => each.includes("/snapshots/")) ?? "";
  const isComplete = (change: () => unknown): boolean => {
    change();
    scene.restored().verify();
    scene.sim.pass(15_000);
    return scene.backup.reportedMs > 0;
  };
  const changes = [
    () => scene.archive.damaged.add(name),
    () => scene.archive.damaged.clear(),
    () => scene.archive.damaged.add(name),
    () => scene.archive.objects.delete(name),
  ];
  const states = changes.map(isComplete).join();
  return states === "false,true,false,true"
    ? scene.mustRestoreLatest()
    : [`the backup is complete: ${states}`];
}

/** The users change three times. Whichever list is lost, no time may get the users of another. */
function lostUsers(code: CoreCode): readonly string[] {
  const scene = new BackupFixture(code);
  const instants = [1, 2, 3].map((version) => {
    scene.backup.users = Uint8Array.of(version);
    scene.sim.pass(4_000);
    return scene.nowMs - 1_000;
  });
  const lists = [...scene.archive.objects].filter(([name]) => name.includes("/users/")).slice(1);
  expect(lists).toHaveLength(3);
  return lists.flatMap(([name, object], lost) => {
    scene.archive.objects.delete(name);
    const found = instants.map((atMs) => scene.restored().usersAt(atMs));
    scene.archive.objects.set(name, object);
    const isRight = found.every(
      (users, at) => users === (at > lost ? `${at + 1}` : null) || users === `${at + 1}`,
    );
    return isRight ? [] : [`without list ${lost + 1}, the users are ${found.join(", ")}`];
  });
}

/**
 * A copy of the archive has the record of a restore test, but not the chunks from the half minute before it.
 */
function partialCopy(code: CoreCode): readonly string[] {
  const scene = new BackupFixture(code);
  scene.put(1, "key");
  const copied = new Set(scene.archive.objects.keys());
  scene.sim.pass(30_000);
  scene.archive.objects.set(
    `restore-tests/${scene.backup.region}.0-16383-${Math.floor(scene.nowMs) - 3_000}`,
    {
      header: new Uint8Array(0),
      body: new Uint8Array(0),
    },
  );
  const problems = scene.mustRestoreLatest();
  scene.removeObjects((name) => name.includes("/log/") && !copied.has(name));
  return [...problems, ...scene.mustNotVouch(LATEST)];
}

/** The archive is full, and the backup is restarted with a shorter retention period. */
function fullArchive(code: CoreCode): readonly string[] {
  const scene = new BackupFixture(code, 3, 1, 20_000);
  const bases = (): number =>
    [...scene.archive.objects.keys()].filter((name) => name.includes("/snapshots/")).length;
  scene.sim.pass(21_000);
  scene.backup.kill();
  const before = bases();
  [scene.archive.isFull, scene.backup.keepMs] = [true, 10_000];
  scene.backup.start();
  scene.sim.pass(2_000);
  return bases() < before ? [] : ["nothing is freed"];
}

/** Runs `act` with the target of a completed restore. */
function afterRestore(
  act: (runs: RestoreRuns, scene: BackupFixture) => void,
): (code: CoreCode) => readonly string[] {
  return (code) => {
    const scene = new BackupFixture(code);
    const runs = new RestoreRuns(code, new Prng(1), "siblings");
    scene.put(1, "a", "b", "c");
    const first = runs.run(scene.restored(), scene.nowMs);
    expect([...runs.target.keys.keys()].toSorted()).toEqual(["a", "b", "c"]);
    act(runs, scene);
    return [...first, ...runs.run(scene.restored(), scene.nowMs)];
  };
}

/** The source changes after a restore. The same command must bring the target up to date. */
function sourceKeepsChanging(code: CoreCode): readonly string[] {
  const keys: string[][] = [];
  const problems = afterRestore((runs, scene) => {
    scene.script.ok(scene.script.remove(1, "a"));
    scene.put(1, "b", "d");
    runs.run(scene.restored(), scene.nowMs);
    keys.push([...runs.target.keys.keys()].toSorted());
  })(code);
  return [...problems, ...(keys.join() === "b,c,d" ? [] : [`the target has ${keys.join()}`])];
}

function killedOften(code: CoreCode): readonly string[] {
  const scene = new BackupFixture(code);
  scene.put(1, ...Array.from({ length: 12 }, (_, at) => `key-${at}`));
  return new RestoreRuns(code, new Prng(1), "siblings").runMany(scene.restored(), scene.nowMs, 300);
}

const PLAN = "backup/plan.ts";
const RESTORABLE = "backup/restorable.ts";
const SELECTION = "backup/restore-selection.ts";
const RESTORE = "backup/restore.ts";
const STEPS = "backup/clock-steps.ts";
const BACKUP = "backup/backup.ts";

testSlowPlanted([
  {
    bug: "a backup stream that ends earlier is dropped",
    problem: /restored: a read missed an acknowledged write/,
    patches: [patch(PLAN, "return { sources,", "return { sources: sources.slice(0, 1),")],
    run: streamsEndApart,
  },
  {
    bug: "a restore point counts as complete if any one region is complete",
    problem: /the restore would exit with 0/,
    patches: [patch(RESTORABLE, "[...lacking([stream]).values()].flat()", "[]")],
    run: oneStreamEndsEarly,
  },
  {
    bug: "a stale backup stream is merged with newer snapshots",
    problem: /restored: a read returned a superseded version/,
    patches: [patch(PLAN, "timeOfSnapshot(stream, snapshot) <= safeMs", "true")],
    run: staleStream,
  },
  {
    bug: "a gap before the end of the archive is not reported",
    problem: /the restore would exit with 0/,
    patches: [patch(SELECTION, "stoppedMs - STREAM_LAG_MS", "0")],
    run: twoOfFiveDead,
  },
  {
    bug: "the longest chain counts as the newest",
    problem: /a namespace is left out/,
    patches: [
      patch(
        "backup/catalog.ts",
        "b.header.coverage.lastChecked.stamp - a.header.coverage.lastChecked.stamp",
        "0",
      ),
    ],
    run: abandonedFork,
  },
  {
    bug: "times that were ahead are not corrected",
    problem: /restored: a read missed an acknowledged write/,
    patches: [patch(STEPS, "Math.min(timeMs, to.ms)", "timeMs")],
    run: wrongClocks(HOUR_MS, false),
  },
  {
    bug: "times that were behind are not corrected",
    problem: /restored: a read returned an impossible value/,
    patches: [patch(STEPS, "Math.max(timeMs, from.ms)", "timeMs")],
    run: wrongClocks(-HOUR_MS, false),
  },
  {
    bug: "a second step of a clock that is already wrong counts as a correction",
    problem: /a read returned an impossible value/,
    patches: [patch(STEPS, "isWithinError && !reversing.has(step)", "false")],
    run: twoStepsBack,
  },
  {
    bug: "clock steps are detected only while the backup is running",
    problem: /restored: a read missed an acknowledged write/,
    patches: [patch("backup/log-follower.ts", "onReading(change);", ";")],
    run: wrongClocks(HOUR_MS, true),
  },
  {
    bug: "pruning trusts the wall clock",
    problem: /is not restored/,
    patches: [patch("backup/prune.ts", "at.stamp <= since.stamp && ", "")],
    run: pruningUnderWrongClocks,
  },
  {
    bug: "pruning trusts the clocks if both of them jump",
    problem: /is not restored/,
    patches: [patch(BACKUP, "Math.min(log.now.ms, clockMs)", "log.now.ms")],
    run: pruningAfterWrongRestart,
  },
  {
    bug: "each backup process has its own retention period",
    problem: /is not restored/,
    patches: [patch(BACKUP, "this.#adoptRetention(log);", "")],
    run: lengthenedElsewhere,
    isNightly: true,
  },
  {
    bug: "a backup trusts its cached list of snapshots",
    problem: /a backup that cannot be restored is reported as complete/,
    patches: [patch(BACKUP, "[...unlisted, ...listed]", "this.#snapshots")],
    run: expired((name) => name.includes("/snapshots/000-")),
  },
  {
    bug: "a backup trusts its cached list of log chunks",
    problem: /a backup that cannot be restored is reported as complete/,
    patches: [patch(BACKUP, "chain !== undefined || hasLog", "false")],
    run: expired((name) => name.includes("/log/")),
  },
  {
    bug: "a backup overlooks an object name that makes restores fail",
    problem: /a refused archive is reported as complete/,
    patches: [patch(BACKUP, "foreign.length + damaged.length", "damaged.length")],
    run: renamed,
  },
  {
    bug: "a backup ignores corruption that a verification has found",
    problem: /the backup is complete: true/,
    patches: [patch(BACKUP, "foreign.length + damaged.length", "foreign.length")],
    run: damaged,
  },
  {
    bug: "an older user list is used in place of a lost one",
    problem: /without list/,
    patches: [patch(SELECTION, " || missing.length > 0", "")],
    run: lostUsers,
  },
  {
    bug: "a log that ends before the last restore test counts as complete",
    problem: /the restore would exit with 0/,
    patches: [patch(SELECTION, "Math.max(...tested, ", "Math.max(0, ")],
    run: partialCopy,
  },
  {
    bug: "pruning waits for a new snapshot",
    problem: /nothing is freed/,
    patches: [
      patch(
        BACKUP,
        "if (contents !== undefined) {",
        "if (contents !== undefined && this.#unlisted.length > 0) {",
      ),
    ],
    run: fullArchive,
  },
  {
    bug: "a restore trusts the progress saved by an earlier trial restore",
    problem: /a restore left c different from the archive without reporting it/,
    patches: [
      patch(RESTORE, "if (first === null) {", "if (parseNote(text) === null) {"),
      patch(RESTORE, "yield* this.#compare(earlier);", ""),
      patch(
        RESTORE,
        'yield* this.#scan(begun, isResumed, "writing", write);',
        'if (begun.done < 1) yield* this.#scan(begun, isResumed, "writing", write);',
      ),
    ],
    run: afterRestore((runs, scene) => {
      runs.empty();
      scene.put(1, "d");
    }),
  },
  {
    bug: "a repeated restore overwrites client writes",
    problem: /a repeated restore undid a client's change to b/,
    patches: [patch(RESTORE, "isForeign: found.some(", "isForeign: false && found.some(")],
    run: afterRestore((runs) => runs.write("b")),
  },
  {
    bug: "a repeated restore resurrects keys that clients have deleted",
    problem: /a repeated restore undid a client's change to b/,
    patches: [patch(RESTORE, "++lacking.count > note.refused", "false")],
    run: afterRestore((runs) => runs.remove("b")),
  },
  {
    bug: "a repeated restore resurrects a deleted key that was the last one archived",
    problem: /a repeated restore undid a client's change to d/,
    patches: [patch(RESTORE, "note.extent === extent", "false")],
    run: afterRestore((runs, scene) => {
      scene.put(1, "d");
      runs.run(scene.restored(), scene.nowMs);
      runs.remove("d");
    }),
  },
  {
    bug: "a restore from an archive that has grown resurrects keys that clients have deleted",
    problem: /a repeated restore undid a client's change to b/,
    patches: [patch(RESTORE, ": pair.wasAlwaysWanted", ": false")],
    run: afterRestore((runs, scene) => {
      runs.remove("b");
      scene.put(1, "d");
    }),
  },
  {
    bug: "values from an earlier restore are mistaken for client writes",
    problem: /the target has a,b,c/,
    patches: [patch(RESTORE, "[archived, ...past].some", "[archived].some")],
    run: sourceKeepsChanging,
  },
  {
    bug: "progress is saved before the writes have completed",
    problem: /a restore refused to resume its own earlier run/,
    patches: [
      patch(RESTORE, "refused: yield* target.flush()", "refused: done < 1 ? 0 : yield* target.flush()"),
    ],
    run: killedOften,
  },
]);
