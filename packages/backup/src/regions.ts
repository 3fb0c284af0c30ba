/**
 * Finds the periods in which an archive lacks some region's writes (design/backup.md#other-regions).
 *
 * A region that is cut off cannot tell whether it has been declared lost, so it is not enough that no other
 * region could write when it last heard from them. The archive is complete only while its regions are in
 * contact with a majority. Only the latest contact matters, because a region that answers again has not taken
 * over. A majority does not wait for the rest, or every outage of one region would stop the backup of a
 * `strong` namespace. If an operator forces a minority to take over, only a backup on that side can show it.
 */
import { NEVER, NORMAL_LAG_MS, type NamespaceId, regionsToConfirm } from "@kvorum/core/for-backup";
import type { BackupCatalog, StreamContents } from "./catalog.ts";
import { type Layout, confirmationOf } from "./history.ts";
import { settingsOverTime } from "./namespaces.ts";
import { type Period, dividedAt, united, without } from "./periods.ts";

/** The periods in which a stream has another region's writes. All forks count, as a restore reads all. */
function confirmedPeriods({ chains, timeline }: StreamContents, region: string): Period[] {
  return chains.flatMap(({ header }) => {
    const { through, delays } = confirmationOf(header.history, region);
    return without(
      [{ fromMs: 0, toMs: timeline.timeOf(through) }],
      delays.map(({ from, to }) => ({ fromMs: timeline.timeOf(from) + 1, toMs: timeline.timeOf(to) })),
    );
  });
}

/** The confirmations of a region that leaves or joins lag behind that change like any others. */
function exceedsNormalLag({ fromMs, toMs }: Period): boolean {
  return toMs - fromMs > NORMAL_LAG_MS;
}

/** The last time at which a stream saw that `region` was not added yet, and so could not take over. */
function notAddedMsOf({ history: { layouts }, timeline }: StreamContents, region: string): number {
  const before = layouts.findLastIndex(
    ({ regions }) => !regions.some(({ name, isAdded }) => name === region && isAdded),
  );
  const added = before === -1 ? undefined : layouts[before + 1];
  return added === undefined ? 0 : timeline.timeOf(added.checked);
}

/**
 * Since when the streams have not been in contact with a majority of the regions `among`, or of all regions.
 * The silent ones may have declared the others lost, and accepted writes that they could not accept before.
 */
function lostContact(read: readonly StreamContents[], among: readonly string[] | null) {
  const [layout] = read.flatMap(({ history }) => history.layouts.slice(-1)).sort((a, b) => b.epoch - a.epoch);
  if (layout === undefined) return { silent: [], sinceMs: NEVER };
  const heardMsOf = (region: string): number =>
    read.some((stream) => stream.region === region)
      ? NEVER
      : Math.max(
          layout.confirmedMs,
          ...read.map((stream) => notAddedMsOf(stream, region)),
          ...read.flatMap((stream) => confirmedPeriods(stream, region).map(({ toMs }) => toMs)),
        );
  const regions = among ?? layout.regions.flatMap(({ name, isAdded }) => (isAdded ? name : []));
  const sinceMs = regions.map(heardMsOf).sort((a, b) => b - a)[Math.floor(regions.length / 2)] ?? NEVER;
  return { silent: regions.filter((region) => heardMsOf(region) <= sinceMs), sinceMs };
}

/**
 * For each region, the periods in which it could acknowledge writes to a namespace that had reached none of
 * the streams `read`. With `isWhole`, the namespace stands for the cluster, which any region can take over.
 */
export function unconfirmedPeriods(
  catalog: BackupCatalog,
  read: readonly StreamContents[],
  namespace: NamespaceId,
  isWhole: boolean,
): Map<string, Period[]> {
  const regions = read.map(({ region }) => region);
  const history = read.flatMap((stream) => settingsOverTime(catalog, stream, namespace));
  const needed = new Map<string, Period[]>();
  const need = (names: readonly string[], period: Period): void => {
    for (const name of names) needed.set(name, united([...(needed.get(name) ?? []), period]));
  };
  for (const { settings, period } of history) need(regionsToConfirm(settings, regions), period);
  for (const among of [history.at(-1)?.settings.regions ?? null, ...(isWhole ? [null] : [])]) {
    const { silent, sinceMs } = lostContact(read, among);
    need(silent, { fromMs: sinceMs + 1, toMs: NEVER });
  }
  return new Map(
    [...needed].map(([region, periods]) => {
      const confirmed = read.flatMap((stream) => confirmedPeriods(stream, region));
      return [region, without(periods, confirmed).filter(exceedsNormalLag)];
    }),
  );
}

/** The periods in which the stream's region was cut off, and was lost before it delivered its writes. */
export function discardedPeriods({ removals }: StreamContents): Period[] {
  return removals
    .map(({ confirmedMs, removedMs }) => ({ fromMs: confirmedMs + 1, toMs: removedMs - 1 }))
    .filter(exceedsNormalLag);
}

function pastOf({ history, timeline }: StreamContents, atMs: number): Layout[] {
  return history.layouts.filter(({ seen }) => timeline.timeOf(seen) <= atMs);
}

/** Whether the region of `one` had removed that of `other` by `atMs`. */
function hasRemoved(one: StreamContents, other: StreamContents, atMs: number): boolean {
  const { firstId = Infinity } =
    pastOf(other, atMs)
      .at(-1)
      ?.regions.find(({ name }) => name === other.region) ?? {};
  const lists = pastOf(one, atMs).map(({ regions }) =>
    regions.some(({ name, lastId }) => name === other.region && lastId >= firstId),
  );
  return lists.includes(true) && lists.at(-1) === false;
}

/** The times at which a stream saw the regions or their members change. */
function regionChangesOf({ history: { layouts }, timeline }: StreamContents): number[] {
  return layouts
    .filter(({ regions }, at) => JSON.stringify(regions) !== JSON.stringify(layouts[at - 1]?.regions))
    .map(({ seen }) => timeline.timeOf(seen));
}

/** For each pair of regions, the periods in which they had declared each other lost. */
export function splitPeriods({ streams }: BackupCatalog): { regions: string[]; periods: Period[] }[] {
  return streams.flatMap((one) =>
    streams
      .filter(({ region }) => one.region < region)
      .map((other) => ({
        regions: [one.region, other.region],
        periods: dividedAt([...regionChangesOf(one), ...regionChangesOf(other)]).filter(
          ({ fromMs }) => hasRemoved(one, other, fromMs) && hasRemoved(other, one, fromMs),
        ),
      })),
  );
}
