/** Reports the progress of backups and change feeds in `kvorum status`. */
import { SLOTS } from "@kvorum/core/terms";
import type { AdminAnswers } from "../admin/answers.ts";
import type { Placement } from "./deciders.ts";
import { durationText } from "./units.ts";

interface MemberReaders {
  readonly region: string;
  readonly status: Pick<AdminAnswers["STATUS"], "backups" | "feeds" | "clock">;
}

/** A backup stores a chunk every 10 seconds, and a restore test is due every day. */
const BACKUP_AGE_MS_MAX = 60_000;
const RESTORE_TEST_AGE_MS_MAX = 8 * 86_400_000;
/** Removing a reader cannot be undone, so the advice mentions it only after this time. */
const ABANDONED_MS = 600_000;

/** The name of a backup process that follows only some slots ends in `.FIRST-LAST`. */
const PART = /^(.*)\.(\d+)-(\d+)$/;

/**
 * Returns warnings, and a status line for each healthy backup. A reader reports to every member of its region, so the newest report
 * is used. `regions` lists all regions of the cluster, including those in which no member has responded.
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
    for (const baseName of new Set(backups.map(({ name }) => PART.exec(name)?.[1] ?? name))) {
      const own = backups.filter(({ name }) => (PART.exec(name)?.[1] ?? name) === baseName);
      const parts = newestOf(own);
      const completeMs = Math.min(...parts.values());
      const restoreTestedMs = Math.max(...own.map((backup) => backup.restoreTestedMs));
      const title = `${baseName.replace(":", " ")}${where}`;
      const restoreTest =
        restoreTestedMs === 0 ? "has not been test-restored" : `was test-restored ${ago(restoreTestedMs)}`;
      const { gapFromMs, gapToMs } = latestGapOf(own, parts);
      const exception =
        gapToMs === 0
          ? ""
          : `, except for a gap of ${durationText(gapToMs - gapFromMs)} that ended ${ago(gapToMs)} (kvorum backup verify lists the restorable periods)`;
      const state =
        completeMs === 0
          ? "has not reported a restore point since the members started, so it is either stopped or still taking its first snapshot"
          : `is complete as of ${ago(completeMs)}`;
      const unregisterAdvice = `; if this backup is no longer in use: kvorum backup unregister ${baseName.slice(baseName.indexOf(":") + 1)}`;
      const lacking = firstSlotLacking([...parts.keys()]);
      if (lacking < SLOTS)
        warnings.push(
          `${title} is incomplete: no backup process covers slot ${lacking}; start another process for the missing range: kvorum backup run --slots FIRST-LAST`,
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
          `${title} ${state}; check the output of kvorum backup run${nowMs - completeMs > ABANDONED_MS ? unregisterAdvice : ""}`,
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

/** Only the `newest` report of each process counts, because a member that the backup cannot reach keeps an old one. */
function latestGapOf(
  reports: readonly BackupReport[],
  newest: ReadonlyMap<string, number>,
): Pick<BackupReport, "gapFromMs" | "gapToMs"> {
  const current = reports.filter(({ name, completeMs }) => newest.get(name) === completeMs);
  return current.sort((a, b) => b.gapToMs - a.gapToMs)[0] ?? { gapFromMs: 0, gapToMs: 0 };
}

/**
 * Warns about backups whose region is down, and about namespaces stored only in regions without a backup. Reports nothing if the
 * cluster has no backup at all. `responding` lists the regions in which a member has responded.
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

function firstSlotLacking(names: readonly string[]): number {
  const ranges = names.map((name) => PART.exec(name)?.slice(2).map(Number) ?? [0, SLOTS - 1]);
  return ranges
    .sort(([a = 0], [b = 0]) => a - b)
    .reduce((next, [first = 0, last = 0]) => (first <= next ? Math.max(next, last + 1) : next), 0);
}
