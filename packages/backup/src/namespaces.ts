/**
 * Combines what an archive's streams say about when each namespace existed, and with which settings.
 *
 * Records name their namespace by its ID, which is never reused, whereas operators choose by name. A name is
 * therefore resolved at the restore point, and a deleted namespace stays listed for the retention period, and
 * for as long as an older snapshot is kept. An undo only writes keys, so it reports each namespace that has
 * been deleted since its period began.
 */
import {
  type FollowedNamespace,
  NEVER,
  type NamespaceId,
  UNNAMED_PREFIX,
  deletionsIn,
} from "@kvorum/core/for-backup";
import type { ChunkHeader } from "./archive.ts";
import { type BackupCatalog, type StreamContents, absentMsOf, endMsOf, timeOfSnapshot } from "./catalog.ts";
import { type ArchivedSettings, type Layout, settingsAfter } from "./history.ts";
import { type Period, without } from "./periods.ts";

/** A namespace with the settings that it had at the restore point. */
export interface ArchivedNamespace extends FollowedNamespace {
  /** Absent if the archive does not show to which regions the namespace was restricted. */
  readonly placement?: Pick<ArchivedSettings, "regions" | "deciders" | "isAutomatic"> & {
    /** All regions of the cluster. */
    readonly clusterRegions: readonly string[];
  };
  /** The policy at the end of the archive, which may have been changed since the restore point. */
  readonly latestPolicy?: FollowedNamespace["policy"];
}

/** A change that the backup noticed later than this was made while it was not running. */
const NOTICE_MS_MAX = 5_000;

function headersOf(streams: readonly StreamContents[]): ChunkHeader[] {
  return streams
    .flatMap(({ chains }) => chains[0]?.header ?? [])
    .sort(
      ({ coverage: a }, { coverage: b }) => b.epoch - a.epoch || b.lastChecked.stamp - a.lastChecked.stamp,
    );
}

/** The namespaces in the archive, with their latest settings, sorted by ID. */
export function namespacesOf({ streams }: BackupCatalog): FollowedNamespace[] {
  const known = new Map<NamespaceId, FollowedNamespace>();
  for (const namespace of headersOf(streams).flatMap(({ coverage }) => coverage.namespaces)) {
    const newest = known.get(namespace.id);
    if (newest === undefined || newest.name.startsWith(UNNAMED_PREFIX)) known.set(namespace.id, namespace);
  }
  return [...known.values()].sort((a, b) => a.id - b.id);
}

/** The time before which a namespace is known not to have existed. */
function createdMsOf({ streams }: BackupCatalog, namespace: NamespaceId): number {
  const created = streams.flatMap(({ history: { layouts }, timeline }) =>
    changesOf(layouts, namespace)
      .slice(0, 1)
      .map(({ layout }) =>
        layout === layouts[0] ? 0 : Math.min(layout.confirmedMs + 1, timeline.timeOf(layout.seen)),
      ),
  );
  if (created.length > 0) return Math.max(...created);
  // No stream has seen the namespace, so it was created after each of them had last checked.
  const unseen = streams
    .filter(({ history }) => history.layouts.length > 0)
    .flatMap((stream) => absentMsOf(stream, namespace) ?? []);
  return unseen.length === 0 ? 0 : Math.min(...unseen) + 1;
}

/** For a namespace that was deleted before the stream began, that beginning. Otherwise `NEVER`. */
function goneByMsOf(stream: StreamContents, namespace: NamespaceId): number {
  const header = stream.chains[0]?.header;
  if (
    header === undefined ||
    namespace > header.coverage.lastNamespaceId ||
    absentMsOf(stream, namespace) !== null
  )
    return NEVER;
  return Math.max(header.beganMs, Math.min(...stream.snapshots.map((each) => timeOfSnapshot(stream, each))));
}

/** When a backup first noticed that a namespace was deleted; `NEVER` if it still exists. */
function deletedMsOf({ streams }: BackupCatalog, namespace: NamespaceId): number {
  const noticed = streams.flatMap(({ chains, timeline }) =>
    deletionsIn(chains.flatMap(({ header }) => header.coverage.gaps))
      .filter((gap) => gap.namespace === namespace)
      .map(({ from }) => timeline.timeOf(from)),
  );
  if (noticed.length > 0)
    return Math.min(...noticed, ...streams.map((stream) => goneByMsOf(stream, namespace)));
  // A stream that ended before the deletion still lists the namespace, and a later one never did.
  const all = headersOf(streams).map(({ coverage }) => coverage);
  const last = all.find(({ namespaces }) => namespaces.some(({ id }) => id === namespace));
  return last !== undefined && all.some(({ epoch }) => epoch > last.epoch) ? last.lastChecked.ms + 1 : NEVER;
}

/** The time in which a namespace may have existed, as exactly as a backup has observed it. */
export function lifetimeOf(catalog: BackupCatalog, namespace: NamespaceId): Period {
  // A namespace that only removed regions know was never part of the cluster that remained.
  const knownUntil = catalog.streams
    .filter(({ chains }) => chains[0]?.header.coverage.namespaces.some(({ id }) => id === namespace))
    .map(({ removals }) => removals.find(({ resumedStamp }) => resumedStamp === NEVER)?.removedMs ?? NEVER);
  const endMs = Math.min(deletedMsOf(catalog, namespace), Math.max(...knownUntil));
  return { fromMs: createdMsOf(catalog, namespace), toMs: endMs === NEVER ? NEVER : endMs - 1 };
}

/** The layouts that create or change a namespace, each with the new settings. */
function changesOf(
  layouts: readonly Layout[],
  namespace: NamespaceId,
): { layout: Layout; settings: ArchivedSettings }[] {
  return layouts.flatMap((layout) =>
    layout.changed.filter(({ id }) => id === namespace).map((settings) => ({ layout, settings })),
  );
}

function firstSettingsOf({ streams }: BackupCatalog, namespace: NamespaceId): ArchivedSettings | undefined {
  const changes = streams.flatMap(({ history }) => changesOf(history.layouts, namespace));
  return changes.sort((a, b) => a.layout.epoch - b.layout.epoch)[0]?.settings;
}

/** A namespace's settings according to one stream. Periods overlap where the time of a change is unknown. */
export function settingsOverTime(
  catalog: BackupCatalog,
  { history, timeline }: StreamContents,
  namespace: NamespaceId,
): { settings: ArchivedSettings; period: Period }[] {
  const changes = changesOf(history.layouts, namespace);
  // A region that is cut off does not learn of a new namespace, and lacks its writes.
  const unseen = changes.length === 0 ? firstSettingsOf(catalog, namespace) : undefined;
  if (unseen !== undefined) return [{ settings: unseen, period: { fromMs: 0, toMs: NEVER } }];
  return changes.map(({ layout, settings }, at) => {
    const next = changes[at + 1]?.layout;
    const toMs = next === undefined ? NEVER : timeline.timeOf(next.seen) - 1;
    return { settings, period: { fromMs: at === 0 ? 0 : timeline.timeOf(layout.checked) + 1, toMs } };
  });
}

/** The periods in which a namespace's settings changed while no backup process was running to see when. */
export function undatedPeriods({ streams }: BackupCatalog, namespace: NamespaceId): Period[] {
  const undatedIn = ({ history, timeline }: StreamContents): Period[] =>
    changesOf(history.layouts, namespace)
      .slice(1)
      .map(({ layout }) => ({
        fromMs: timeline.timeOf(layout.checked) + 1,
        toMs: timeline.timeOf(layout.seen) - 1,
      }))
      .filter(({ fromMs, toMs }) => toMs - fromMs > NOTICE_MS_MAX);
  const dated = streams.flatMap((stream) =>
    without(
      [{ fromMs: stream.chains[0]?.header.beganMs ?? NEVER, toMs: endMsOf(stream) }],
      undatedIn(stream),
    ),
  );
  return without(streams.flatMap(undatedIn), dated);
}

/** The layouts of the stream that had seen the highest epoch by `atMs`, divided at that time. */
function layoutsAt(
  { streams }: BackupCatalog,
  atMs: number,
): { past: readonly Layout[]; future: readonly Layout[] } {
  const divided = streams.map(({ history: { layouts }, timeline }) => {
    const count = layouts.findLastIndex(({ seen }) => timeline.timeOf(seen) <= atMs) + 1;
    return { past: layouts.slice(0, count), future: layouts.slice(count) };
  });
  const [newest] = divided.sort((a, b) => (b.past.at(-1)?.epoch ?? 0) - (a.past.at(-1)?.epoch ?? 0));
  return newest ?? { past: [], future: [] };
}

/** Gives namespaces their settings as of `atMs`, or their first ones if they were noticed only later. */
export function withSettingsAt(
  catalog: BackupCatalog,
  namespaces: readonly FollowedNamespace[],
  atMs: number,
): ArchivedNamespace[] {
  const { past, future } = layoutsAt(catalog, atMs);
  const current = settingsAfter(past);
  const clusterRegions = (past.at(-1) ?? future[0])?.regions.map(({ name }) => name) ?? [];
  const taken = new Set<number>();
  return namespaces.map((namespace) => {
    const settings = current.get(namespace.id) ?? firstSettingsOf(catalog, namespace.id);
    if (settings === undefined) return namespace;
    const { policy, allowsBatches, regions, deciders, isAutomatic } = settings;
    // Namespaces are in order of creation, so a number stays with its holder at the restore point.
    const database = taken.has(settings.database) ? 0 : settings.database;
    taken.add(database);
    const placement = { regions, deciders, isAutomatic, clusterRegions };
    return {
      ...namespace,
      policy,
      latestPolicy: namespace.policy,
      allowsBatches,
      database,
      isBound: regions !== null,
      placement,
    };
  });
}
