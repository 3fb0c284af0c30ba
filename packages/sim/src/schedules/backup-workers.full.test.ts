/**
 * Tests each rule for the workers of a backup and of a restore (design/backup.md#workers), with a schedule
 * that fails without the rule.
 */
import { ALL_SLOTS, Prng } from "@kvorum/core";
import { LATEST, Omissions } from "@kvorum/backup";
import { expect } from "vitest";
import { RestoreRuns } from "../checkers/restore-runs.ts";
import { type CoreCode, backupOf } from "../environment/core-code.ts";
import { patch } from "../mutants/mutant.ts";
import { BackupCluster } from "../scenarios/backups.ts";
import { FAST_GC } from "../scenarios/tombstone-gc.ts";
import { BackupProcess } from "../workloads/backup-process.ts";
import { testPlanted } from "./planted.fixture.ts";

/** Each of four workers has one of these keys in its slots. */
const KEYS = ["b", "c", "d", "a"];

/** Three members, and a backup with four workers that has run for longer than the margin. */
class WorkersFixture extends BackupCluster {
  readonly backup = this.processes[0] ?? expect.unreachable();

  constructor(code: CoreCode, ...absent: number[]) {
    super(code, 3, { limits: FAST_GC }, 1, 4);
    for (const number of absent) this.backup.absent.add(number);
    this.backup.start();
    this.sim.pass(FAST_GC.recordAgeMsMax);
    this.put(KEYS);
  }

  put(keys: readonly string[], valueBytes = 100): void {
    for (const key of keys) this.script.ok(this.script.put(1, key, { valueBytes }));
    this.sim.pass(3_000);
  }

  /** A restore to the instant must refuse or warn, and name the workers. */
  mustName(workers: string, instant: number): string[] {
    const omissions = new Omissions();
    const request = {
      namespace: null,
      slots: ALL_SLOTS,
      instants: [instant],
      allowsIncomplete: false,
      timeText: String,
    };
    try {
      backupOf(this.code).choose(this.restored().deps().catalog, request, omissions);
    } catch (error) {
      if (!(error instanceof this.code.TaskError)) throw error;
      omissions.addWarning(error.message);
    }
    if (omissions.isEmpty) return ["the restore would exit with 0"];
    const text = omissions.warnings.join();
    return text.includes(` ${workers} of 4`) ? [] : [`the restore does not name ${workers}: ${text}`];
  }
}

/**
 * One worker is down while the others read and save several segments. Then the members restart, and lose
 * their cached pages.
 */
function workerDown(code: CoreCode): readonly string[] {
  const scene = new WorkersFixture(code);
  scene.backup.kill(2);
  for (let round = 0; round < 2; round++) scene.put(new Array<string>(20).fill("filler"), 3_000);
  for (const member of scene.sim.members) member.kill();
  scene.sim.healAll();
  scene.script.awaitFullyUp();
  return resumed(scene);
}

/** Three workers are down for a moment, and then get the pages that the fourth has read meanwhile. */
function sharedPages(code: CoreCode): readonly string[] {
  const scene = new WorkersFixture(code);
  for (const number of [1, 2, 3]) scene.backup.kill(number);
  scene.put(KEYS);
  return resumed(scene);
}

function resumed(scene: WorkersFixture): readonly string[] {
  scene.backup.start();
  if (!scene.catchUp()) return ["the backup did not complete"];
  return scene.restored().periods.length > 1
    ? ["the archive has an unnecessary gap"]
    : scene.checkLatestRestore();
}

function workerDied(code: CoreCode): readonly string[] {
  const scene = new WorkersFixture(code);
  scene.backup.kill(3);
  scene.put(KEYS);
  scene.sim.pass(20_000);
  return [LATEST, scene.nowMs - 5_000].flatMap((instant) => scene.mustName("worker 3", instant));
}

function neverStarted(code: CoreCode): readonly string[] {
  const scene = new WorkersFixture(code, 2, 3);
  return [LATEST, scene.nowMs - 2_000].flatMap((instant) => scene.mustName("workers 2 to 3", instant));
}

/** A command that runs only the first worker lengthens the retention period. */
function lengthenedOnOneMachine(code: CoreCode): readonly string[] {
  const scene = new WorkersFixture(code);
  const other = new BackupProcess(scene.sim, code, scene.archive, scene.backup.region, 99);
  for (const number of [2, 3, 4]) other.absent.add(number);
  other.keepMs = 7_200_000;
  other.start();
  scene.sim.pass(25_000);
  const followers = scene.backup.events.filter((name) => name === "backup-retention").length;
  return followers === 4 ? [] : [`${followers} of 4 workers follow the new retention period`];
}

function restoredOnTwoMachines(code: CoreCode): readonly string[] {
  const scene = new WorkersFixture(code);
  const runs = new RestoreRuns(code, new Prng(1), "siblings", { workers: 4, machines: 2 });
  return runs.runMany(scene.restored(), scene.nowMs, 150);
}

function lastKeyOfWorkerDeleted(code: CoreCode): readonly string[] {
  const scene = new WorkersFixture(code);
  const runs = new RestoreRuns(code, new Prng(1), "siblings", { workers: 4 });
  const first = runs.run(scene.restored(), scene.nowMs);
  runs.remove("c");
  return [...first, ...runs.run(scene.restored(), scene.nowMs)];
}

const LEAD = "backup/lead-restore.ts";
const UNREPORTED = /a restore left \w+ different from the archive without reporting it/;

testPlanted([
  {
    bug: "a member releases segments that only the fastest worker has saved",
    problem: /the archive has an unnecessary gap/,
    patches: [
      patch(
        "changes/reader-workers.ts",
        "Math.min(...this.#workers.map(({ savedCommit",
        "Math.max(...this.#workers.map(({ savedCommit",
      ),
    ],
    run: workerDown,
  },
  {
    bug: "a shared page has only the slots of the worker that has read it",
    problem: /restored: a read missed an acknowledged write/,
    patches: [
      patch("changes/journal-server.ts", "slots: ALL_SLOTS", "slots: this.slots"),
      patch("changes/journal-server.ts", "read(from, slots)", "read(from, (this.slots = slots))"),
    ],
    run: sharedPages,
  },
  {
    bug: "the latest state ends where the slowest worker has stopped",
    problem: /the restore would exit with 0/,
    patches: [
      patch(
        "backup/restore-selection.ts",
        "const neededMs = Math.max(1, stoppedMs",
        "const neededMs = Math.max(1, Math.min(...streams.map(endMsOf))",
      ),
    ],
    run: workerDied,
  },
  {
    bug: "the slots of a worker that was never started are not assessed",
    problem: /the restore would exit with 0/,
    patches: [patch("backup/restorable.ts", "groups.set(name, [", 'if (name !== "") groups.set(name, [')],
    run: neverStarted,
  },
  {
    bug: "a new retention period reaches only the workers of one machine",
    problem: /1 of 4 workers follow/,
    patches: [patch("backup/backup.ts", "yield* this.#announceRetention();", "")],
    run: lengthenedOnOneMachine,
  },
  {
    bug: "a machine reports success without waiting for the others",
    problem: UNREPORTED,
    patches: [patch("backup/machines.ts", 'STAGES.indexOf("complete"))', 'STAGES.indexOf("prepared"))')],
    run: restoredOnTwoMachines,
  },
  {
    bug: "the note of an earlier attempt counts",
    problem: UNREPORTED,
    patches: [patch("backup/machines.ts", "note.attempt === current", "true")],
    run: restoredOnTwoMachines,
  },
  {
    bug: "a machine ignores the omissions of another",
    problem: UNREPORTED,
    patches: [patch(LEAD, "incomplete !== null", "false")],
    run: restoredOnTwoMachines,
  },
  {
    bug: "each worker decides for itself whether the target is new",
    problem: /a repeated restore undid a client's change to c/,
    patches: [
      patch(
        "backup/restore.ts",
        "if (first === null) {",
        "if ((yield* firstKeyIn(this.#deps, yield* existingTargets(this.#deps))) === null) {",
      ),
    ],
    run: lastKeyOfWorkerDeleted,
  },
]);
