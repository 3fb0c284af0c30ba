/** Selects the archive data for a restore or an undo. Either rejects the request, or proceeds and records which data may be missing. */
import { assert } from "../base/assert.ts";
import type { Bytes } from "../base/bytes.ts";
import { type Task, TaskError } from "../base/task.ts";
import { type FollowedNamespace, NEVER } from "./changes/coverage.ts";
import type { SlotRange } from "../algorithms/ring/placement.ts";
import { type Archive, streamName, usersName } from "./archive.ts";
import {
  type BackupCatalog,
  type Period,
  absentUserLists,
  missingSnapshots,
  namespacesOf,
  periodsOf,
  deletedMsOf,
  discardedBefore,
} from "./catalog.ts";
import type { Omissions } from "./omissions.ts";
import { type RestoreAssessment, LATEST, assess } from "./plan.ts";
import { type ArchivedNamespace, isCreatedAfter, hasUndatedSettings, withSettingsAt } from "./regions.ts";

export interface ChoiceRequest {
  /** The name of one namespace, or null for all. */
  readonly namespace: string | null;
  readonly slots: SlotRange;
  /** Ascending, or `LATEST` alone. */
  readonly instants: readonly number[];
  /** Whether to go ahead although the archive is not complete for the instants. */
  readonly allowsIncomplete: boolean;
  /** Formats a time for messages. */
  readonly timeText: (ms: number) => string;
}

export interface RestoreSelection extends Pick<RestoreAssessment, "atMs" | "completeMs"> {
  readonly namespaces: readonly ArchivedNamespace[];
}

const NAMED_MAX = 3;

/** Throws `TaskError` with the code `FOREIGN`, `INCOMPLETE` or `NAMESPACE`. */
export function choose(
  catalog: BackupCatalog,
  request: ChoiceRequest,
  omissions: Omissions,
): RestoreSelection {
  const { slots, instants, allowsIncomplete, timeText } = request;
  mustHaveNoForeignObjects(catalog);
  const atMs = instants.at(-1) ?? LATEST;
  const named = namespacesNamed(catalog, request.namespace, atMs).filter(
    ({ id }) => request.namespace !== null || !isCreatedAfter(catalog, id, atMs),
  );
  for (const namespace of named) mustNotBeDeleted(catalog, namespace, request);
  // A namespace that has moved to a region without a backup must not keep the others from being restored.
  const namespaces = named.filter(({ id, name, absentMs }) => {
    if (request.namespace !== null || atMs < absentMs || absentMs === NEVER) return true;
    const since = absentMs === 0 ? "" : ` since ${timeText(absentMs)}`;
    const isLost = namespacesOf(catalog).some((each) => each.id === id && each.absentMs === NEVER);
    omissions.addWarning(
      isLost
        ? `namespace ${name} was skipped: the archive has it only from a region that was removed; to restore its last state there, create another namespace in the regions that may store it, and use: --namespace ${name} --into OTHER --at latest`
        : `namespace ${name} was skipped: it has not been available in any backed-up region${since}`,
    );
    return false;
  });
  const ids = namespaces.map(({ id }) => id);
  const assessment = assess(catalog, ids, slots, instants);
  if (ids.length === 0)
    throw incomplete(
      catalog,
      "there is nothing to restore: this archive has no backup of any region that serves these namespaces",
    );
  const isLatest = atMs === LATEST;
  if (!allowsIncomplete && !isLatest) mustBeComplete(catalog, ids, request);
  if (!allowsIncomplete && !assessment.isIntact)
    throw incomplete(catalog, "the latest state cannot be restored because the archive is not complete");
  for (const text of warningsOf(assessment, timeText)) omissions.addWarning(text);
  for (const { name, absentMs } of namespaces)
    if (isLatest && absentMs !== NEVER)
      omissions.addWarning(
        `recent writes to namespace ${name} are missing because this archive has no backup of any region that serves the namespace`,
      );
  for (const { id, name } of namespaces)
    if (request.namespace === null && hasUndatedSettings(catalog, id, atMs))
      omissions.addWarning(
        `the settings of namespace ${name} changed around that time, while no backup was running; the earlier ones apply; check them with: kvorum namespace list`,
      );
  assert(
    assessment.isIntact || !omissions.isEmpty,
    "a restore from an archive with missing objects reports a warning",
  );
  return {
    namespaces: withSettingsAt(catalog, namespaces, atMs),
    atMs: assessment.atMs,
    completeMs: assessment.completeMs,
  };
}

/** Throws `TaskError` with the code `FOREIGN`. A foreign object may be a renamed one, without which the archive's data is wrong. */
export function mustHaveNoForeignObjects({ foreign }: BackupCatalog): void {
  if (foreign.length > 0)
    throw new TaskError(
      "FOREIGN",
      `the archive contains objects that were not written by a backup: ${namesOf(foreign)}; nothing was written`,
    );
}

/** Returns a warning for each kind of data that may be missing according to an assessment. */
export function warningsOf(
  { incomplete: regions, unconfirmed, discarded, split, uncertain }: RestoreAssessment,
  timeText: ChoiceRequest["timeText"],
): string[] {
  return [
    ...regions.map(({ region, completeMs }) => {
      if (region === "") return "some hash slots are not covered by any backup, so their keys are missing";
      const backup = `the backup of ${region}`;
      return completeMs === 0
        ? `${backup} is missing objects, or is too old to be merged with the other regions' backups, so some of its writes and deletes may be missing`
        : `${backup} is complete only until ${timeText(completeMs)}, so later writes and deletes may be missing`;
    }),
    ...unconfirmed.map(
      ({ region, completeMs }) =>
        `writes made in region ${region}${completeMs === 0 ? "" : ` after ${timeText(completeMs)}`} may be missing: it had no backup of its own, and was unreachable or its replication was behind`,
    ),
    ...discarded.map(
      (region) =>
        `the result may include writes that the cluster discarded when region ${region} was removed; list them with: kvorum backup lost ${region}`,
    ),
    ...(split.length === 0
      ? []
      : [
          `the regions ${split.join(" and ")} had declared each other lost, and only one side is restored; to choose the side, move the other side's folders out of the archive`,
        ]),
    ...uncertain.map(
      ({ fromMs, toMs }) =>
        `the cluster's clock jumped, so restore points between ${timeText(fromMs)} and ${timeText(toMs)} are imprecise and may include too many or too few writes`,
    ),
  ];
}

function isDeletedAt(catalog: BackupCatalog, { id }: FollowedNamespace, atMs: number): boolean {
  const deletedMs = deletedMsOf(catalog, id);
  return deletedMs !== NEVER && deletedMs <= atMs;
}

function mustNotBeDeleted(
  catalog: BackupCatalog,
  namespace: FollowedNamespace,
  request: ChoiceRequest,
): void {
  if (!isDeletedAt(catalog, namespace, request.instants.at(-1) ?? LATEST)) return;
  const last = periodsOf(catalog, [namespace.id], request.slots).at(-1);
  const advice =
    last === undefined
      ? "the archive has no complete copy of it"
      : `to restore its last state, use --at ${request.timeText(last.toMs)}`;
  throw new TaskError("NAMESPACE", `namespace ${namespace.name} was deleted; nothing was written; ${advice}`);
}

/**
 * The namespace with this name, or all that were not deleted by `atMs` if the name is null. A name that was reused means the namespace
 * that had it at that time, or else the last one that had it. Throws `TaskError`.
 */
export function namespacesNamed(
  catalog: BackupCatalog,
  name: string | null,
  atMs = LATEST,
): FollowedNamespace[] {
  const streams = catalog.streams.filter((stream) => discardedBefore(stream, atMs) !== NEVER);
  const known = namespacesOf({ ...catalog, streams });
  const left = known.filter((namespace) => !isDeletedAt(catalog, namespace, atMs));
  const holderOf = (wanted: string): FollowedNamespace | undefined =>
    left.find((each) => each.name === wanted) ?? known.findLast((each) => each.name === wanted);
  const named = (name === null ? left : known).filter((each) => each === holderOf(name ?? each.name));
  if (known.length === 0) throw incomplete(catalog, "the archive has no backup yet");
  if (named.length === 0)
    throw new TaskError(
      "NAMESPACE",
      `the archive has no namespace ${name}; it has ${known.map((each) => each.name).join(", ")}`,
    );
  return named;
}

/** Reads the user list as it was at an instant. Throws `TaskError`, with `MISSING` if the archive may lack it. */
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

/** The error names the nearest periods for which the archive is complete. */
function mustBeComplete(
  catalog: BackupCatalog,
  ids: readonly number[],
  { slots, instants, timeText }: ChoiceRequest,
): void {
  const [fromMs = 0, toMs = 0] = [instants[0], instants.at(-1)];
  const periods = periodsOf(catalog, ids, slots);
  if (periods.some((period) => period.fromMs <= fromMs && toMs <= period.toMs)) return;
  const periodText = (period: Period): string =>
    `from ${timeText(period.fromMs)} to ${timeText(period.toMs)}`;
  const texts = [
    periods.findLast((period) => period.fromMs <= fromMs),
    periods.find((period) => period.fromMs > fromMs),
  ].flatMap((period) => (period === undefined ? [] : [periodText(period)]));
  const when = fromMs === toMs ? `at ${timeText(fromMs)}` : periodText({ fromMs, toMs });
  throw incomplete(
    catalog,
    `the archive is not complete ${when}${texts.length === 0 ? " or at any other time" : `; it covers the time ${texts.join(", and ")}`}`,
  );
}

function incomplete(catalog: BackupCatalog, text: string): TaskError {
  const missing = [...catalog.missing, ...missingSnapshots(catalog)];
  const why = missing.length === 0 ? "" : `; it is missing ${namesOf(missing)}`;
  return new TaskError("INCOMPLETE", `${text}${why}; nothing was written`);
}

function namesOf(names: readonly string[]): string {
  return `${names.slice(0, NAMED_MAX).join(", ")}${names.length > NAMED_MAX ? ` and ${names.length - NAMED_MAX} more` : ""}`;
}
