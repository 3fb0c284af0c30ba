/**
 * The one calculation of what an archive can restore. A restore exits with 0 exactly if its instant lies in
 * none of the gaps that `gapsOf` returns. `kvorum backup verify` lists the periods between them, and each
 * backup process reports the latest period and gap to the members, for their status and metrics.
 *
 * Separate calculations would drift apart, and an operator would learn of the difference only during a
 * restore.
 *
 * A further stream never causes a gap. Every stream records the confirmations of all other regions, whether
 * or not they have a backup. A region whose stream is incomplete, because it is new, has stopped, or has lost
 * entries, thus counts as a region without one. Only when a region is cut off does the archive need its
 * stream, and the other processes then list the archive after each chunk to follow that stream's progress.
 */
import {
  type FollowedNamespace,
  NEVER,
  type NamespaceId,
  type SlotRange,
  msOfHlc,
} from "@kvorum/core/for-backup";
import { shardsIn } from "./archive.ts";
import {
  type BackupCatalog,
  type StreamContents,
  absentMsOf,
  completeMsOf,
  endMsOf,
  streamsOf,
  timeOfSnapshot,
} from "./catalog.ts";
import { lifetimeOf, namespacesOf, undatedPeriods } from "./namespaces.ts";
import { type Period, contains, dividedAt, intersected, outside, united, without } from "./periods.ts";
import { discardedPeriods, splitPeriods, unconfirmedPeriods } from "./regions.ts";

/**
 * A period to which the archive cannot restore completely.
 *
 * - `missing`: no stream has a snapshot and all of its region's writes since.
 * - `absent`: no region that had a backup served the namespace.
 * - `deleted`: likewise, and the namespace was deleted before that ended. The log may have all of its writes.
 * - `unconfirmed`: the region had no complete stream, and had not delivered its writes to a region with one.
 * - `discarded`: the archive has writes that the cluster discarded when it removed the region.
 * - `split`: the regions had declared each other lost.
 * - `clock`: the cluster's clock was stepped.
 * - `undated`: the namespace's settings changed at an unknown time.
 * - `nonexistent`: no namespace had the requested name.
 */
export interface RestoreGap extends Period {
  readonly kind:
    | "missing"
    | "absent"
    | "deleted"
    | "unconfirmed"
    | "discarded"
    | "split"
    | "clock"
    | "undated"
    | "nonexistent";
  /** Absent if the gap affects all namespaces. */
  readonly namespace?: FollowedNamespace;
  readonly regions?: readonly string[];
  /** The affected shards, in a `missing` gap of all namespaces or an `unconfirmed` one with a backup. */
  readonly shards?: readonly number[];
}

/** The part of an archive that is to be restored. */
export interface RestoreScope {
  /** The name of one namespace, or null for all namespaces with their settings. */
  readonly namespace: string | null;
  readonly slots: SlotRange;
  /** If set, later snapshots do not count. An undo derives all of its instants from the same snapshots. */
  readonly snapshotsByMs?: number;
}

/** Processes store chunks at different times, so a valid archive's streams end up to this far apart. */
export const STREAM_LAG_MS = 15_000;

/** Returns all gaps, in no particular order. They may overlap, and the last one never ends. */
export function gapsOf(catalog: BackupCatalog, scope: RestoreScope): RestoreGap[] {
  const namespaces = namespacesOf(catalog).filter(({ name }) => name === (scope.namespace ?? name));
  const lives = namespaces.map((namespace) => ({ namespace, lifetime: lifetimeOf(catalog, namespace.id) }));
  const groups = shardGroupsOf(catalog, scope);
  const stepped = united(catalog.streams.flatMap(({ timeline }) => timeline.uncertain));
  return [
    ...labeled(scope.namespace === null ? [] : outside(lives.map(({ lifetime }) => lifetime)), "nonexistent"),
    ...groups.flatMap((group) => group.commonGaps()),
    ...lives.flatMap(({ namespace, lifetime }) => {
      const undated = scope.namespace === null ? undatedPeriods(catalog, namespace.id) : [];
      return [
        ...groups.flatMap((group) => group.gapsOf(namespace, lifetime, scope.namespace === null)),
        ...labeled(undated, "undated"),
      ].flatMap((gap) => intersected([gap], [lifetime]).map((period) => ({ ...gap, ...period, namespace })));
    }),
    ...catalog.streams.flatMap((stream) => labeled(discardedPeriods(stream), "discarded", [stream.region])),
    ...splitPeriods(catalog).flatMap(({ regions, periods }) => labeled(periods, "split", regions)),
    ...labeled(stepped, "clock"),
  ];
}

export function restorablePeriods(catalog: BackupCatalog, scope: RestoreScope): Period[] {
  return outside(gapsOf(catalog, scope));
}

/** The periods in which some stream has all of its own region's writes to each of `namespaces`. */
export function coveredPeriods(
  catalog: BackupCatalog,
  namespaces: readonly NamespaceId[],
  slots: SlotRange,
): Period[] {
  return outside(
    shardGroupsOf(catalog, { slots }).flatMap((group) =>
      [0, ...namespaces].flatMap((id) => outside(group.covered(id))),
    ),
  );
}

function labeled(
  periods: readonly Period[],
  kind: RestoreGap["kind"],
  regions?: readonly string[],
): RestoreGap[] {
  return periods.map(({ fromMs, toMs }) => ({ fromMs, toMs, kind, ...(regions && { regions }) }));
}

function shardGroupsOf(
  catalog: BackupCatalog,
  { slots, snapshotsByMs = NEVER }: Omit<RestoreScope, "namespace">,
): ShardGroup[] {
  const groups = new Map<string, number[]>();
  for (const shard of shardsIn(slots, catalog.shards)) {
    const name = streamsOf(catalog, shard)
      .map((stream) => catalog.streams.indexOf(stream))
      .join();
    groups.set(name, [...(groups.get(name) ?? []), shard]);
  }
  return [...groups.values()].map((shards) => new ShardGroup(catalog, shards, snapshotsByMs));
}

/** Shards that have the same streams. */
class ShardGroup {
  readonly #catalog: BackupCatalog;
  readonly #shards: ReadonlySet<number>;
  readonly #snapshotsByMs: number;
  /** For each stream, the periods in which it is complete, apart from the gaps of single namespaces. */
  readonly #complete: ReadonlyMap<StreamContents, readonly Period[]>;

  constructor(catalog: BackupCatalog, shards: readonly number[], snapshotsByMs: number) {
    this.#catalog = catalog;
    this.#shards = new Set(shards);
    this.#snapshotsByMs = snapshotsByMs;
    const streams = streamsOf(catalog, shards[0] ?? 0);
    this.#complete = new Map(streams.map((stream) => [stream, this.#periodsOf(stream, 0)]));
  }

  /** The periods in which some stream is complete for a namespace. 0 ignores single namespaces' gaps. */
  covered(namespace: NamespaceId): Period[] {
    return united([...this.#completeFor(namespace).values()].flat());
  }

  /** The gaps that affect all namespaces. */
  commonGaps(): RestoreGap[] {
    const streams = [...this.#complete.keys()];
    const regions = [...new Set(streams.map(({ region }) => region))];
    const followed = this.#followed(0);
    return [
      ...labeled(outside(this.covered(0)), "missing", regions).map((gap) => ({
        ...gap,
        shards: [...this.#shards],
      })),
      // A restore falls back on the stream of a removed region if there is no other.
      ...streams.flatMap((stream) =>
        labeled(without(this.#removed(stream), followed), "discarded", [stream.region]),
      ),
    ];
  }

  gapsOf({ id, n }: FollowedNamespace, lifetime: Period, isWhole: boolean): RestoreGap[] {
    const complete = this.#completeFor(id);
    const absent = without(this.#followed(0), this.#followed(id, n));
    const missing = without(this.covered(0), [...absent, ...[...complete.values()].flat()]);
    const deleted = absent.filter((period) => lifetime.toMs !== NEVER && contains(period, lifetime.toMs));
    return [
      ...labeled(without(absent, deleted), "absent"),
      ...labeled(deleted, "deleted"),
      ...labeled(missing, "missing"),
      ...this.#unconfirmed(id, complete, isWhole),
    ];
  }

  /** A region with an incomplete stream counts as having no backup, so adding one never causes a gap. */
  #unconfirmed(
    id: NamespaceId,
    complete: ReadonlyMap<StreamContents, readonly Period[]>,
    isWhole: boolean,
  ): RestoreGap[] {
    const lacking = (streams: readonly StreamContents[]) =>
      unconfirmedPeriods(this.#catalog, streams, id, isWhole);
    const sufficient = [...complete].flatMap(([stream, periods]) =>
      without(periods, [...lacking([stream]).values()].flat()),
    );
    if (without([...complete.values()].flat(), sufficient).length === 0) return [];
    const starts = [...complete.values()].flat().flatMap(({ fromMs, toMs }) => [fromMs, toMs + 1]);
    const byRegion = new Map<string, Period[]>();
    for (const piece of dividedAt(starts)) {
      const streams = [...complete].flatMap(([stream, periods]) =>
        periods.some((period) => contains(period, piece.fromMs)) ? stream : [],
      );
      for (const [region, periods] of lacking(streams))
        byRegion.set(region, [...(byRegion.get(region) ?? []), ...intersected(periods, [piece])]);
    }
    return [...byRegion].flatMap(([region, periods]) => {
      const isBackedUp = this.#catalog.streams.some((stream) => stream.region === region);
      const gaps = labeled(without(periods, sufficient), "unconfirmed", [region]);
      return isBackedUp ? gaps.map((gap) => ({ ...gap, shards: [...this.#shards] })) : gaps;
    });
  }

  #completeFor(id: NamespaceId): Map<StreamContents, readonly Period[]> {
    const hasGaps = ({ chains }: StreamContents): boolean =>
      id !== 0 && chains.some(({ header }) => header.gaps.some(({ namespace }) => namespace === id));
    return new Map(
      [...this.#complete].map(([stream, periods]) => [
        stream,
        hasGaps(stream) ? this.#periodsOf(stream, id) : periods,
      ]),
    );
  }

  /** The periods in which a stream has, for every shard, a snapshot and all of its region's writes since. */
  #periodsOf(stream: StreamContents, id: NamespaceId): Period[] {
    const byShard = new Map([...this.#shards].map((shard) => [shard, new Array<Period>()]));
    for (const snapshot of stream.snapshots) {
      const fromMs = timeOfSnapshot(stream, snapshot);
      if (fromMs <= this.#snapshotsByMs)
        byShard.get(snapshot.shard)?.push({ fromMs, toMs: completeMsOf(stream, snapshot, id) });
    }
    return outside([...[...byShard.values()].flatMap((own) => outside(own)), ...this.#removed(stream)]);
  }

  /** The periods from each removal of the stream's region until it has a snapshot of the successor. */
  #removed(stream: StreamContents): Period[] {
    return stream.removals.map(({ removedMs, resumedStamp }) => {
      const first = stream.snapshots.findLast(
        ({ shard, beganStamp }) => this.#shards.has(shard) && beganStamp >= resumedStamp,
      );
      return { fromMs: removedMs, toMs: first === undefined ? NEVER : timeOfSnapshot(stream, first) - 1 };
    });
  }

  /** The periods in which a region served the namespace, and had a stream that had once been complete. */
  #followed(id: NamespaceId, n = 1): Period[] {
    return [...this.#complete].flatMap(([stream, [first]]) => {
      const served = id === 0 ? outside([]) : servedPeriods(stream, id, n);
      return first === undefined
        ? []
        : without(intersected([{ fromMs: first.fromMs, toMs: NEVER }], served), this.#removed(stream));
    });
  }
}

/**
 * The periods in which a stream's region is known to have served a namespace with `n` replicas. If two backup
 * processes ran at once, one may have seen a topology that the other skipped. So each chain counts for the
 * time that it has observed, whichever of them is ahead at the moment.
 */
function servedPeriods(stream: StreamContents, id: NamespaceId, n: number): Period[] {
  const byChain = stream.chains.flatMap((chain, at) => {
    const own = { ...stream, chains: [chain] };
    const observed = at === 0 ? outside([]) : [{ fromMs: chain.header.beganMs, toMs: endMsOf(own) }];
    // The gaps of a replicated namespace are times at which only other regions stored it.
    const away = chain.header.coverage.gaps
      .filter(({ namespace, toStamp }) => namespace === id && n > 1 && toStamp !== NEVER)
      .map(({ from, toStamp }) => ({ fromMs: stream.timeline.timeOf(from) + 1, toMs: msOfHlc(toStamp) }));
    return without(intersected([{ fromMs: 0, toMs: absentMsOf(own, id) ?? endMsOf(own) }], observed), away);
  });
  return united(byChain);
}
