/** Derives a backup's report from the gaps of the archive (`restorable.ts`). */
import { ALL_NAMESPACES, NEVER, NO_GAP, assert } from "@kvorum/core/for-backup";
import { type BackupStream, type ChunkHeader, streamName } from "./archive.ts";
import type { BackupCatalog } from "./catalog.ts";
import { ClockTimeline } from "./clock-steps.ts";
import { CONFIRMED_WITHIN_MS } from "./log-follower.ts";
import { lifetimeOf } from "./namespaces.ts";
import { type Period, intersected, outside } from "./periods.ts";
import { coveredPeriods, gapsOf } from "./restorable.ts";

/** The state of one stream's slots. Times are in ms since 1970, and 0 if there is no such time. */
export interface Assessment {
  /** Until when the stream has all writes of its own region, whatever the other regions have delivered. */
  readonly coveredMs: number;
  /** The latest period of the stream to which the archive can restore with all regions' writes. */
  readonly restorable: Period;
  /** The gap to show to the operator. */
  readonly gap: typeof NO_GAP;
  /** When the latest gap ends that a newer listing of the other streams may close. */
  readonly doubtfulMs: number;
  /** The regions whose writes are overdue. */
  readonly lateRegions: readonly string[];
}

export const UNASSESSED: Assessment = {
  coveredMs: 0,
  restorable: { fromMs: 0, toMs: 0 },
  gap: NO_GAP,
  doubtfulMs: 0,
  lateRegions: [],
};

/** `header` is the stream's latest, which the catalog must include. `keepMs` is the retention period. */
export function assess(
  catalog: BackupCatalog,
  stream: BackupStream,
  header: ChunkHeader,
  keepMs: number,
): Assessment {
  const own = catalog.streams.filter((each) => streamName(each) === streamName(stream));
  assert(own.length === 1, "the catalog has the stream that is assessed");
  const { namespaces, lastChecked } = header.coverage;
  const served = namespaces.filter(({ absentSince }) => absentSince === null).map(({ id }) => id);
  // A namespace that only other regions serve is in their reports, unless it has been deleted.
  const gaps = gapsOf(catalog, { namespace: null, slots: stream.slots }).filter(
    ({ namespace }) =>
      !namespace || served.includes(namespace.id) || lifetimeOf(catalog, namespace.id).toMs !== NEVER,
  );
  const periods = outside(gaps);
  const covered = coveredPeriods({ ...catalog, streams: own }, served, stream.slots);
  const coveredMs = covered.at(-1)?.toMs ?? 0;
  const restorable = intersected(periods, covered).at(-1) ?? UNASSESSED.restorable;
  assert(restorable.toMs <= coveredMs, "a process reports no time that its own stream lacks");
  const overdue = gaps.filter(({ fromMs }) => fromMs > 0 && fromMs < lastChecked.ms - CONFIRMED_WITHIN_MS);
  return {
    coveredMs,
    restorable,
    gap: shownGap(periods, header, keepMs),
    doubtfulMs: catalog.streams.length === 1 ? 0 : Math.max(0, ...overdue.map(({ toMs }) => toMs)),
    lateRegions: overdue.flatMap(({ kind, toMs, regions = [] }) =>
      kind === "unconfirmed" && toMs >= coveredMs ? regions : [],
    ),
  };
}

/** The gap that lost entries have opened after the last of `periods`, or else the retained one before it. */
function shownGap(
  periods: readonly Period[],
  { coverage, steps }: ChunkHeader,
  keepMs: number,
): typeof NO_GAP {
  const [previous, last] = [periods.at(-2), periods.at(-1)];
  if (last === undefined) return NO_GAP;
  const nowMs = coverage.lastChecked.ms;
  const timeline = new ClockTimeline(steps);
  if (
    coverage.gaps.some(
      ({ namespace, from }) => namespace === ALL_NAMESPACES && timeline.timeOf(from) >= last.toMs,
    )
  )
    return { gapFromMs: last.toMs, gapToMs: Math.max(last.toMs, nowMs) };
  if (previous === undefined || last.fromMs <= nowMs - keepMs) return NO_GAP;
  return { gapFromMs: previous.toMs, gapToMs: last.fromMs };
}
