/** Selects the archive data for a restore or an undo, and records which data may be missing. */
import {
  ALL_SLOTS,
  type Bytes,
  type FollowedNamespace,
  NEVER,
  type Share,
  type Task,
  TaskError,
  WHOLE,
  workersText,
} from "@kvorum/core/for-backup";
import { type Archive, shardsIn, streamName, usersName } from "./archive.ts";
import {
  type BackupCatalog,
  absentUserLists,
  discardedBefore,
  endMsOf,
  missingSnapshots,
  absentMsOf,
} from "./catalog.ts";
import { type ArchivedNamespace, lifetimeOf, namespacesOf, withSettingsAt } from "./namespaces.ts";
import type { Omissions } from "./omissions.ts";
import { type Period, contains, outside } from "./periods.ts";
import { LATEST, isIntact } from "./plan.ts";
import {
  type RestoreGap,
  type RestoreScope,
  STREAM_LAG_MS,
  gapsOf,
  restorablePeriods,
} from "./restorable.ts";
import { slotsOfWorker, workersOn } from "./workers.ts";

export interface ChoiceRequest extends Pick<RestoreScope, "namespace" | "slots"> {
  /** Ascending, or `LATEST` alone. */
  readonly instants: readonly number[];
  /** Whether to go ahead although the archive is not complete for the instants. */
  readonly allowsIncomplete: boolean;
  /** Formats a time for messages. */
  readonly timeText: (ms: number) => string;
}

export interface RestoreSelection {
  readonly namespaces: readonly ArchivedNamespace[];
  /** The instant that is restored. For `LATEST`, this is where the archive ends. */
  readonly atMs: number;
  /** The result has all writes of all regions until this time; 0 if there is no such time. */
  readonly completeMs: number;
  /** Whether the archive has everything that was asked for. */
  readonly isComplete: boolean;
}

const NAMED_MAX = 3;

/** Throws `TaskError` with the code `FOREIGN`, `INCOMPLETE` or `NAMESPACE`. */
export function choose(
  catalog: BackupCatalog,
  request: ChoiceRequest,
  omissions: Omissions,
): RestoreSelection {
  const { namespace: name, slots, instants, allowsIncomplete, timeText } = request;
  mustHaveNoForeignObjects(catalog);
  const [firstMs = LATEST, lastMs = LATEST] = [instants[0], instants.at(-1)];
  const named = existingNamespaces(catalog, request, omissions);
  const all = gapsOf(catalog, {
    namespace: name,
    slots,
    snapshotsByMs: instants.length > 1 ? firstMs : NEVER,
  });
  const isHit = (gap: RestoreGap): boolean => instants.some((ms) => contains(gap, ms));
  // A namespace that has no backup must not keep the others from being restored.
  const skipped = all.filter(
    (gap) =>
      name === null && isUnserved(gap) && isHit(gap) && named.some(({ id }) => id === gap.namespace?.id),
  );
  const namespaces = named.filter(({ id }) => !skipped.some(({ namespace }) => namespace?.id === id));
  const ids = namespaces.map(({ id }) => id);
  if (ids.length === 0 && named.length > 0)
    throw incomplete(
      catalog,
      "there is nothing to restore: this archive has no backup of any region that serves these namespaces",
    );
  const gaps = all.filter(({ kind, namespace }) =>
    namespace === undefined ? kind !== "nonexistent" : ids.includes(namespace.id),
  );
  const { hits, ...times } = lastMs === LATEST ? latestOf(catalog, gaps) : instantOf(gaps, instants);
  const isBroken = lastMs === LATEST && !isIntact(catalog, ids, slots);
  if (isBroken) {
    const text = "the latest state cannot be restored because the archive is not complete";
    if (!allowsIncomplete) throw incomplete(catalog, text, hits);
    omissions.addWarning(
      "some slots have no snapshot, or an interrupted log, so some writes and deletes may be missing",
    );
  }
  if (
    lastMs !== LATEST &&
    !allowsIncomplete &&
    hits.some(({ kind }) => kind === "missing" || kind === "absent")
  )
    throw incomplete(catalog, nearestPeriodsText(catalog, request, outside(gaps)), hits);
  for (const gap of hits) omissions.addWarning(gapText(catalog, gap, timeText));
  for (const gap of skipped) omissions.addWarning(skippedText(catalog, gap, timeText));
  return {
    namespaces: withSettingsAt(catalog, namespaces, lastMs),
    ...times,
    isComplete: hits.length === 0 && !isBroken,
  };
}

/** The gaps that affect a restore, and its times. */
interface Assessment extends Pick<RestoreSelection, "atMs" | "completeMs"> {
  readonly hits: readonly RestoreGap[];
}

function isUnserved({ kind }: RestoreGap): boolean {
  return kind === "absent" || kind === "deleted";
}

function isBehind({ kind }: RestoreGap): boolean {
  return kind === "missing" || kind === "unconfirmed";
}

function completeMsBy(gaps: readonly RestoreGap[], atMs: number): number {
  return Math.min(
    atMs,
    outside(gaps.filter((gap) => isUnserved(gap) || isBehind(gap))).findLast(({ fromMs }) => fromMs <= atMs)
      ?.toMs ?? 0,
  );
}

function instantOf(gaps: readonly RestoreGap[], instants: readonly number[]): Assessment {
  const atMs = instants.at(-1) ?? 0;
  const hits = gaps.filter((gap) => instants.some((ms) => contains(gap, ms)));
  return { hits, atMs, completeMs: completeMsBy(gaps, atMs) };
}

/** The latest state may lack the writes of the last moments before the backup stopped, but no others. */
function latestOf({ streams }: BackupCatalog, gaps: readonly RestoreGap[]): Assessment {
  // A restore test proves that the log once reached that far, unless the clock was wrong.
  const tested = gaps.some(({ kind }) => kind === "clock") ? [] : streams.map((each) => each.restoreTestedMs);
  const atMs = Math.max(...tested, ...streams.map(endMsOf));
  // A backup that could not read any member does not know whether the cluster kept accepting writes.
  const stoppedMs = Math.max(
    atMs,
    ...streams
      .filter((stream) => discardedBefore(stream, LATEST) !== NEVER)
      .map((stream) => endMsOf(stream) + stream.history.silentMs),
  );
  const neededMs = Math.max(1, stoppedMs - STREAM_LAG_MS);
  const completeMs = completeMsBy(gaps, atMs);
  const behind = gaps.filter((gap) => isBehind(gap) && completeMs < neededMs && contains(gap, neededMs));
  // A worker that has caught up since is not to blame while another has not.
  const lasting = behind.filter((gap) => contains(gap, LATEST));
  const hits = [
    ...(lasting.length > 0 ? lasting : behind),
    ...gaps.filter((gap) => !isBehind(gap) && contains(gap, LATEST)),
  ];
  return { hits, atMs, completeMs };
}

/** Throws `TaskError` with `FOREIGN`, because a foreign object may be a needed one that was renamed. */
export function mustHaveNoForeignObjects({ foreign }: BackupCatalog): void {
  if (foreign.length > 0)
    throw new TaskError(
      "FOREIGN",
      `the archive contains objects that were not written by a backup: ${namesOf(foreign)}; nothing was written`,
    );
}

/** Says what a restore to an instant in the gap may lack. */
export function gapText(
  catalog: BackupCatalog,
  gap: RestoreGap,
  timeText: ChoiceRequest["timeText"],
): string {
  const { kind, fromMs, toMs, namespace, regions = [] } = gap;
  const region = regions.join(" and ");
  const after = fromMs <= 1 ? "" : ` after ${timeText(fromMs - 1)}`;
  const workers = workersOfShards(catalog, gap.shards ?? []);
  const by = catalog.workers === 1 || workers.length === 0 ? "" : ` by ${workersText(workers)}`;
  switch (kind) {
    case "missing": {
      if (gap.regions?.length === 0)
        return catalog.workers === 1
          ? "some hash slots are not covered by any backup, so their keys are missing"
          : `the archive has nothing from ${workersText(workers)}, so the keys of those slots are missing`;
      const backup = `the backup of ${namespace === undefined ? region : `namespace ${namespace.name}`}${by}`;
      return after === ""
        ? `${backup} has no complete snapshot for that time, so writes and deletes may be missing`
        : `${backup} is complete only until ${timeText(fromMs - 1)}, so later writes and deletes may be missing`;
    }
    case "absent":
    case "deleted":
      return isLost(catalog, gap)
        ? `the archive has namespace ${namespace?.name} only from a region that was removed, and may have writes that the cluster discarded with that region`
        : `writes to namespace ${namespace?.name} may be missing: ${absenceText(gap, timeText)}${reuseText(catalog, gap)}`;
    case "unconfirmed":
      return `writes made in region ${region}${after} may be missing: it had no complete backup of its own${by}, and was unreachable or its replication was behind`;
    case "discarded":
      return `the result may include writes that the cluster discarded when region ${region} was removed; list them with: kvorum backup lost ${region}`;
    case "split":
      return `the regions ${region} had declared each other lost, and only one side is restored; to choose the side, move the other side's folders out of the archive`;
    case "clock":
      return `the cluster's clock jumped, so restore points between ${timeText(fromMs)} and ${timeText(toMs)} are imprecise and may include too many or too few writes`;
    case "nonexistent":
      return "the namespace did not exist";
    case "undated":
      return `the settings of namespace ${namespace?.name} changed around that time, while no backup was running; the earlier ones apply; check them with: kvorum namespace list`;
  }
}

/** Whether an `absent` gap began because the only region with a backup of its namespace was removed. */
function isLost({ streams }: BackupCatalog, gap: RestoreGap): boolean {
  return streams.some(
    (stream) =>
      stream.removals.some(({ removedMs }) => contains(gap, removedMs)) &&
      absentMsOf(stream, gap.namespace?.id ?? 0) === NEVER,
  );
}

function absenceText({ kind, fromMs, toMs }: RestoreGap, timeText: ChoiceRequest["timeText"]): string {
  return kind === "deleted"
    ? `no backup followed it after ${timeText(fromMs - 1)}, and it was deleted by ${timeText(toMs + 1)}`
    : `no region with a backup served it after ${timeText(fromMs - 1)}`;
}

function reuseText(catalog: BackupCatalog, { namespace, toMs }: RestoreGap): string {
  const isReused = namespacesOf(catalog).some(
    ({ id, name }) => name === namespace?.name && id > namespace.id && lifetimeOf(catalog, id).fromMs <= toMs,
  );
  return isReused ? "; its name was reused in that time, and selects this earlier namespace" : "";
}

function skippedText(catalog: BackupCatalog, gap: RestoreGap, timeText: ChoiceRequest["timeText"]): string {
  const name = gap.namespace?.name;
  return isLost(catalog, gap)
    ? `namespace ${name} was skipped: the archive has it only from a region that was removed; to restore its last state there, create another namespace in the regions that may store it, and use: --namespace ${name} --into OTHER --at latest`
    : `namespace ${name} was skipped: ${absenceText(gap, timeText)}; to restore what the archive has of it, use: --namespace ${name} --into OTHER --incomplete`;
}

/** The requested namespaces that existed at the last instant. An undo reports those deleted before it. */
function existingNamespaces(
  catalog: BackupCatalog,
  request: ChoiceRequest,
  omissions: Omissions,
): FollowedNamespace[] {
  const { namespace: wanted, instants, timeText } = request;
  const [firstMs = LATEST, lastMs = LATEST] = [instants[0], instants.at(-1)];
  const named = namespacesNamed(catalog, wanted, lastMs);
  const deleted = namespacesOf(catalog).filter(({ id, name }) => {
    const lifetime = lifetimeOf(catalog, id);
    return name === (wanted ?? name) && contains(lifetime, firstMs) && lifetime.toMs < lastMs;
  });
  const existing = named.filter(({ id }) => !deleted.some((each) => each.id === id));
  for (const namespace of existing) mustExist(catalog, namespace, request);
  for (const { name } of deleted) {
    const into = existing.some((each) => each.name === name) ? " --into OTHER" : "";
    omissions.addWarning(
      `namespace ${name} was deleted, which an undo cannot revert; to bring its keys back, use: kvorum restore --at ${timeText(firstMs)} --namespace ${name}${into}`,
    );
  }
  return existing;
}

function mustExist(catalog: BackupCatalog, { id, name }: FollowedNamespace, request: ChoiceRequest): void {
  const { instants, slots, timeText } = request;
  const atMs = instants.at(-1) ?? LATEST;
  const { fromMs, toMs } = lifetimeOf(catalog, id);
  if (atMs < fromMs)
    throw new TaskError(
      "NAMESPACE",
      `namespace ${name} did not exist before ${timeText(fromMs)}; nothing was written; choose a later time`,
    );
  if (atMs <= toMs) return;
  const last = restorablePeriods(catalog, { namespace: name, slots }).findLast(
    (each) => each.fromMs <= toMs && fromMs <= each.toMs,
  );
  const advice = `to restore its last ${last === undefined ? "archived" : "complete"} state, use --at ${timeText(Math.min(toMs, last?.toMs ?? toMs))}`;
  throw new TaskError("NAMESPACE", `namespace ${name} was deleted; nothing was written; ${advice}`);
}

/**
 * The namespace with this name, or all that existed at `atMs` if the name is null. A name that was reused
 * means the namespace that had it at that time, or else the last one that had it before. Throws `TaskError`.
 */
export function namespacesNamed(
  catalog: BackupCatalog,
  name: string | null,
  atMs = LATEST,
): FollowedNamespace[] {
  const known = namespacesOf(catalog);
  const begun = known.filter(({ id }) => lifetimeOf(catalog, id).fromMs <= atMs);
  const existing = begun.filter(({ id }) => atMs <= lifetimeOf(catalog, id).toMs);
  const holderOf = (wanted: string): FollowedNamespace | undefined =>
    [...existing, ...begun.toReversed(), ...known].find((each) => each.name === wanted);
  const named = (name === null ? existing : known).filter((each) => each === holderOf(name ?? each.name));
  if (known.length === 0) throw incomplete(catalog, "the archive has no backup yet");
  if (named.length === 0)
    throw new TaskError(
      "NAMESPACE",
      `the archive has no namespace ${name}; it has ${[...new Set(known.map((each) => each.name))].join(", ")}`,
    );
  return named;
}

/** Reads the users as of an instant. Throws `TaskError`, with `MISSING` if the archive may lack them. */
export function* usersAt(archive: Archive, { streams }: BackupCatalog, atMs: number): Task<Bytes> {
  const stored = streams
    .flatMap((stream) => stream.users.map((at) => ({ stream, at })))
    .filter(({ stream, at }) => at.stamp >= discardedBefore(stream, atMs))
    .sort((a, b) => b.at.stamp - a.at.stamp);
  const before = stored.find(({ stream, at }) => stream.timeline.timeOf(at) <= atMs);
  const after = stored.findLast(({ at }) => at.stamp > (before?.at.stamp ?? 0));
  const found = before ?? after;
  // An older list would bring back users that were deleted, with their passwords.
  const missing = streams.flatMap((stream) =>
    absentUserLists(stream)
      .filter((stamp) => stamp > (before?.at.stamp ?? 0) && stamp < (after?.at.stamp ?? Infinity))
      .map((stamp) => `${streamName(stream)}/users/${stamp}-*`),
  );
  if (found === undefined || missing.length > 0)
    throw new TaskError(
      "MISSING",
      `the archive is missing the user list for that time (${namesOf(missing) || "*/users/*"}); recover the list from a copy of the archive and run the command again`,
    );
  return yield* archive.body(usersName(found.stream, found.at));
}

/** Names the nearest complete periods. Those in `usable` need no snapshot after the first instant. */
function nearestPeriodsText(
  catalog: BackupCatalog,
  { namespace, slots, instants, timeText }: ChoiceRequest,
  usable: readonly Period[],
): string {
  const [fromMs = 0, toMs = 0] = [instants[0], instants.at(-1)];
  const periodText = (period: Period): string =>
    `from ${timeText(period.fromMs)} to ${timeText(period.toMs)}`;
  const texts = [
    usable.findLast((period) => period.fromMs <= fromMs),
    restorablePeriods(catalog, { namespace, slots }).find((period) => period.fromMs > fromMs),
  ].flatMap((period) => (period === undefined ? [] : [periodText(period)]));
  const when = fromMs === toMs ? `at ${timeText(fromMs)}` : periodText({ fromMs, toMs });
  return `the archive is not complete ${when}${texts.length === 0 ? " or at any other time" : `; it covers the time ${texts.join(", and ")}`}`;
}

function workersOfShards({ shards, workers: count }: BackupCatalog, own: readonly number[]): Share[] {
  return workersOn(WHOLE, count).filter((worker) =>
    shardsIn(slotsOfWorker(worker, ALL_SLOTS, shards), shards).some((shard) => own.includes(shard)),
  );
}

function incomplete(catalog: BackupCatalog, text: string, gaps: readonly RestoreGap[] = []): TaskError {
  const workers = workersOfShards(
    catalog,
    gaps.flatMap(({ shards = [] }) => shards),
  );
  const who =
    catalog.workers === 1 || workers.length === 0 ? "" : `; it lacks data from ${workersText(workers)}`;
  const missing = [...catalog.missing, ...missingSnapshots(catalog)];
  const why = missing.length === 0 ? "" : `; it is missing ${namesOf(missing)}`;
  return new TaskError("INCOMPLETE", `${text}${who}${why}; nothing was written`);
}

function namesOf(names: readonly string[]): string {
  return `${names.slice(0, NAMED_MAX).join(", ")}${names.length > NAMED_MAX ? ` and ${names.length - NAMED_MAX} more` : ""}`;
}
