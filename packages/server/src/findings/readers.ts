/** Reports the progress of backups and change feeds in `kvorum status`. */
import { workersText } from "@kvorum/core/for-clients";
import type { AdminAnswers } from "../admin/answers.ts";
import type { Placement } from "./deciders.ts";
import { durationText } from "./units.ts";
import { groupBy } from "./group-by.ts";

interface MemberReaders {
  readonly region: string;
  readonly status: Pick<AdminAnswers["STATUS"], "backups" | "feeds" | "clock">;
}

/** A backup stores a chunk every 10 seconds, and a restore test is due every day. */
const BACKUP_AGE_MS_MAX = 60_000;
const RESTORE_TEST_AGE_MS_MAX = 8 * 86_400_000;
/** Removing a reader cannot be undone, so the advice mentions it only after this time. */
const ABANDONED_MS = 600_000;

/**
 * Returns warnings, and a status line for each healthy backup. A reader reports to every member of its
 * region, so the newest report is used. `regions` lists all regions of the cluster, including those in which
 * no member has responded.
 */
export function readersOf(
  results: readonly MemberReaders[],
  regions: readonly string[],
): {
  readonly warnings: string[];
  readonly ok: string[];
} {
  const [warnings, ok]: [string[], string[]] = [removedReaders(results), []];
  for (const region of regions) {
    const where = regions.length === 1 ? "" : ` of ${region}`;
    const statuses = results.filter((each) => each.region === region).map(({ status }) => status);
    const nowMs = Math.max(...statuses.map(({ clock }) => clock.nowMs));
    const ago = (ms: number): string => `${durationText(Math.max(0, nowMs - ms))} ago`;
    const backups = statuses.flatMap((status) => status.backups).filter(isFollowing);
    for (const [name, reports] of groupBy(backups, (backup) => backup.name)) {
      const backup = combinedReport(reports);
      const { completeMs, restoreTestedMs, gapFromMs, gapToMs } = backup;
      const title = `${name.replace(":", " ")}${where}`;
      const restoreTest =
        restoreTestedMs === 0 ? "has not been test-restored" : `was test-restored ${ago(restoreTestedMs)}`;
      const exception =
        gapToMs === 0
          ? ""
          : `, except for a gap of ${durationText(gapToMs - gapFromMs)} that ended ${ago(gapToMs)} (kvorum backup verify lists the restorable periods)`;
      const workers = workerProblems(backup);
      const state =
        completeMs === 0
          ? `has not reported a restore point since the members started${workers === null ? ", so it is either stopped or still taking its first snapshot" : ""}`
          : `is complete as of ${ago(completeMs)}`;
      const unregisterAdvice =
        nowMs - completeMs > ABANDONED_MS
          ? `; if this backup is no longer in use: kvorum backup unregister ${name.slice(name.indexOf(":") + 1)}`
          : "";
      if (workers !== null && backup.silentWorkers.length > 0)
        warnings.push(
          `${title} ${state}; ${workers}; start kvorum backup run on each backup machine, or check its output${unregisterAdvice}`,
        );
      else if (completeMs - nowMs > BACKUP_AGE_MS_MAX)
        warnings.push(
          `${title} has a restore point with a timestamp in the future; check the output of kvorum backup run`,
        );
      else if (gapToMs > completeMs && nowMs - gapToMs <= BACKUP_AGE_MS_MAX)
        warnings.push(
          `${title} has a gap that began ${ago(gapFromMs)} and is still open; check the output of kvorum backup run`,
        );
      else if (nowMs - completeMs > BACKUP_AGE_MS_MAX)
        warnings.push(
          `${title} ${state}${workers === null ? "" : `; ${workers}`}; check the output of kvorum backup run${unregisterAdvice}`,
        );
      else if (restoreTestedMs > 0 && nowMs - restoreTestedMs > RESTORE_TEST_AGE_MS_MAX)
        warnings.push(`${title} ${restoreTest}; run kvorum backup verify --test-restore`);
      else ok.push(`${title} ${state}${exception}, and ${restoreTest}`);
    }
    for (const [name, completeMs] of newestOf(
      statuses.flatMap((status) => status.feeds).filter(isFollowing),
    )) {
      if (nowMs - completeMs <= ABANDONED_MS) continue;
      const state =
        completeMs === 0
          ? "has not been read since the members started"
          : `is lagging: changes are acknowledged only up to ${ago(completeMs)}`;
      warnings.push(
        `feed ${name}${where} ${state}, so members are retaining extra journal files; ${regions.length === 1 ? "" : "unless a region is unreachable, "}start the feed's consumer, or drop the feed: kvorum feed ${name} --drop`,
      );
    }
  }
  return { warnings, ok };
}

function isFollowing({ removedRegion }: { readonly removedRegion?: string | undefined }): boolean {
  return removedRegion === undefined;
}

/** Every member reports the backups and feeds of regions that are no longer part of the cluster. */
function removedReaders(results: readonly MemberReaders[]): string[] {
  const texts = results.flatMap(({ status: { backups, feeds } }) => [
    ...backups
      .filter((each) => !isFollowing(each))
      .map(
        ({ removedRegion }) =>
          `the cluster has no backup, because region ${removedRegion} was removed; start one in another region: kvorum backup run`,
      ),
    ...feeds
      .filter((each) => !isFollowing(each))
      .map(
        ({ name, removedRegion }) =>
          `feed ${name} receives no changes, because region ${removedRegion} was removed; drop it with: kvorum feed ${name} --drop; then clear its consumer's copy, and create it again with --snapshot`,
      ),
  ]);
  return [...new Set(texts)];
}

type BackupReport = MemberReaders["status"]["backups"][number];

/**
 * Combines the reports that the members of a region have of one backup. The newest one counts, because a
 * member that has restarted has none yet, and one that the backup cannot reach keeps an old one.
 */
export function combinedReport(reports: readonly BackupReport[]): BackupReport {
  const workers = Math.max(...reports.map((each) => each.workers));
  const informed = reports.filter((each) => each.workers === workers);
  const newest = informed.reduce((a, b) =>
    (b.completeMs - a.completeMs || a.lateWorkers.length - b.lateWorkers.length || b.gapToMs - a.gapToMs) > 0
      ? b
      : a,
  );
  return {
    ...newest,
    restoreTestedMs: Math.max(...reports.map((each) => each.restoreTestedMs)),
    silentWorkers: newest.silentWorkers.filter((number) =>
      informed.every(({ silentWorkers }) => silentWorkers.includes(number)),
    ),
  };
}

/** Names the workers that hold a backup back. Null if none does, or if the backup has only one worker. */
export function workerProblems({
  workers: count,
  completeMs,
  lateWorkers,
  silentWorkers,
}: BackupReport): string | null {
  const clause = (numbers: readonly number[], what: string): string[] =>
    numbers.length === 0
      ? []
      : [
          `${workersText(numbers.map((number) => ({ number, count })))} ${numbers.length === 1 ? "is" : "are"} ${what}`,
        ];
  const clauses = [
    ...clause(silentWorkers, "not running or cannot reach the members"),
    ...clause(
      lateWorkers.filter((number) => !silentWorkers.includes(number)),
      completeMs === 0 ? "still taking the first snapshot or behind" : "behind",
    ),
  ];
  return count === 1 || clauses.length === 0 ? null : clauses.join(", and ");
}

/**
 * Warns about backups whose region is down, and about namespaces stored only in regions without a backup.
 * Reports nothing if the cluster has no backup at all. `responding` lists the regions in which a member has
 * responded.
 */
export function backupWarnings(placement: Placement, responding: readonly string[]): string[] {
  const backedUp = placement.regions.flatMap(({ name, hasBackup }) => (hasBackup ? [name] : []));
  const unknown = backedUp
    .filter((region) => !responding.includes(region))
    .map(
      (region) =>
        `the backup status of ${region} is unknown because none of its members responded; list the restorable periods with: kvorum backup verify --from ARCHIVE`,
    );
  const uncovered = placement.namespaces.flatMap(({ name, regions }) =>
    backedUp.length === 0 ||
    regions === null ||
    regions.length === 0 ||
    regions.some((region) => backedUp.includes(region))
      ? []
      : [`namespace ${name} is not backed up; start a backup in ${regions.join(" or ")}: kvorum backup run`],
  );
  return [...unknown, ...uncovered];
}

function newestOf(
  reports: readonly { readonly name: string; readonly completeMs: number }[],
): Map<string, number> {
  return new Map(
    reports.toSorted((a, b) => a.completeMs - b.completeMs).map(({ name, completeMs }) => [name, completeMs]),
  );
}
