/**
 * Records what a stream's journals do not show: the cluster's regions and namespace settings over time, and
 * when the writes of other regions were late (design/backup.md#other-regions). The header of each chunk
 * carries the history of the whole retention period.
 */
import {
  BEGINNING,
  CONFLICT_POLICIES,
  type Codec,
  type Epoch,
  type FollowedNamespace,
  HLC_TICKS,
  type JournalTime,
  type MemberId,
  NORMAL_LAG_MS,
  type NamespaceId,
  type NamespaceInfo,
  POLICIES,
  type RegionLag,
  type Topology,
  type Writers,
  bool,
  bytesEqual,
  encode,
  fields,
  followsRegions,
  isActive,
  list,
  moment,
  namesOfRegions,
  nullable,
  oneOf,
  otherRegions,
  regionNames,
  regionsWith,
  text,
  u16,
  u32,
  u64,
  u8,
  writersOf,
} from "@kvorum/core/for-backup";

/** The settings of a namespace that can change. Regions are given by name. */
export interface ArchivedSettings
  extends Pick<FollowedNamespace, "id" | "policy" | "allowsBatches" | "database">, Writers {
  /** Null for all regions. Empty if the namespace was lost with its regions. */
  readonly regions: readonly string[] | null;
  /** Empty under `merge`, and in a cluster with one region. */
  readonly deciders: readonly string[];
  readonly isAutomatic: boolean;
}

/** The range of a region's member IDs tells it from an earlier region of the same name. */
interface RegionMembers {
  readonly name: string;
  readonly firstId: MemberId;
  readonly lastId: MemberId;
  /** False while the members have joined but the region is not added, and so has no writes to confirm. */
  readonly isAdded: boolean;
}

/** The regions and namespaces of the cluster after a change. */
export interface Layout {
  readonly epoch: Epoch;
  /** When the backup noticed the change, and when it had last seen the previous layout. */
  readonly seen: JournalTime;
  readonly checked: JournalTime;
  /** Until this time, the backup had the writes of all regions, and none of them had this layout. */
  readonly confirmedMs: number;
  readonly regions: readonly RegionMembers[];
  /** Only the namespaces that are new, or whose settings have changed. */
  readonly changed: readonly ArchivedSettings[];
}

interface Delay {
  readonly from: JournalTime;
  readonly to: JournalTime;
}

/** The stream has another region's writes up to `through`. Those during `delays` may have come late. */
interface Confirmation {
  readonly region: string;
  readonly through: JournalTime;
  readonly delays: readonly Delay[];
}

export interface StreamHistory {
  /** Oldest first. */
  readonly layouts: readonly Layout[];
  readonly confirmations: readonly Confirmation[];
  /** For how long the backup had been unable to read any member when it stored the chunk. */
  readonly silentMs: number;
}

export const NO_HISTORY: StreamHistory = { layouts: [], confirmations: [], silentMs: 0 };

/** Beyond these numbers, the two oldest entries are combined. */
const LAYOUTS_MAX = 4_096;
const DELAYS_MAX = 256;

const names = list(text, 0xff);
const regionList = list(
  fields<RegionMembers>({ name: text, firstId: u32, lastId: u32, isAdded: bool }),
  0xff,
);
const settings = fields<ArchivedSettings>({
  id: u16,
  policy: oneOf(CONFLICT_POLICIES),
  allowsBatches: bool,
  database: u16,
  regions: nullable(names),
  deciders: names,
  isAutomatic: bool,
  writers: names,
  quorum: u8,
});
const layout = fields<Layout>({
  epoch: u32,
  seen: moment,
  checked: moment,
  confirmedMs: u64,
  regions: regionList,
  changed: list(settings, 0xffff),
});
const delayList = list(fields<Delay>({ from: moment, to: moment }), DELAYS_MAX);

export const streamHistory = fields<StreamHistory>({
  layouts: list(layout, LAYOUTS_MAX),
  confirmations: list(fields<Confirmation>({ region: text, through: moment, delays: delayList }), 0xffff),
  silentMs: u64,
});

export function settingsOf(topology: Topology, info: NamespaceInfo): ArchivedSettings {
  const { id, policy, multiKey, database = 0 } = info;
  const hasDeciders = POLICIES[policy].decidedBy !== "each" && otherRegions(topology).length > 0;
  return {
    id,
    policy,
    allowsBatches: multiKey === "batch",
    database,
    regions: info.regions === undefined ? null : regionsWith(topology, info),
    deciders: hasDeciders ? namesOfRegions(topology, info.decision.regions) : [],
    isAutomatic: followsRegions(info),
    ...writersOf(topology, info),
  };
}

/** Each namespace's settings as of the last of `layouts`. Deleted ones keep their last settings. */
export function settingsAfter(layouts: readonly Layout[]): Map<NamespaceId, ArchivedSettings> {
  return new Map(layouts.flatMap(({ changed }) => changed).map((each) => [each.id, each]));
}

/** Adds the layout of `topology`, unless it equals the last one. */
export function withLayout(
  history: StreamHistory,
  topology: Topology,
  times: Pick<Layout, "seen" | "checked" | "confirmedMs">,
): StreamHistory {
  const { layouts } = history;
  const active = topology.members.filter(isActive);
  const regions = [...new Set(active.map(({ region }) => region))].map((name) => {
    const ids = active.filter(({ region }) => region === name).map(({ id }) => id);
    return {
      name,
      firstId: Math.min(...ids),
      lastId: Math.max(...ids),
      isAdded: regionNames(topology).includes(name),
    };
  });
  const before = settingsAfter(layouts);
  const changed = topology.namespaces
    .map((info) => settingsOf(topology, info))
    .filter((each) => !isEqual(settings, each, before.get(each.id)));
  const last = layouts.at(-1);
  if (changed.length === 0 && isEqual(regionList, regions, last?.regions)) return history;
  const confirmedMs = Math.max(times.confirmedMs, last?.confirmedMs ?? 0);
  const kept = layouts.length < LAYOUTS_MAX ? layouts : combined(layouts, 2);
  return {
    ...history,
    layouts: [...kept, { epoch: topology.epoch, ...times, confirmedMs, regions, changed }],
  };
}

function isEqual<Value>(codec: Codec<Value>, one: Value, other: Value | undefined): boolean {
  return other !== undefined && bytesEqual(encode(codec, one), encode(codec, other));
}

/** Replaces the first `count` layouts with the last of them, which then lists all namespaces. */
function combined(layouts: readonly Layout[], count: number): readonly Layout[] {
  const last = layouts[count - 1];
  if (last === undefined) return layouts;
  return [
    { ...last, changed: [...settingsAfter(layouts.slice(0, count)).values()] },
    ...layouts.slice(count),
  ];
}

export function confirmationOf({ confirmations }: StreamHistory, region: string): Confirmation {
  return confirmations.find((each) => each.region === region) ?? { region, through: BEGINNING, delays: [] };
}

/** Records the answer of a region that was asked for its lag at `asked`. */
export function withConfirmation(history: StreamHistory, asked: JournalTime, lag: RegionLag): StreamHistory {
  const before = (ms: number): JournalTime => ({
    stamp: Math.max(0, asked.stamp - ms * HLC_TICKS),
    ms: Math.max(0, asked.ms - ms),
  });
  const known = confirmationOf(history, lag.region);
  const delays = [...known.delays];
  const from = known.through;
  const to = before(lag.timelyMs);
  // Either clock can jump, so a delay has to show on both.
  if (Math.min(to.ms - from.ms, (to.stamp - from.stamp) / HLC_TICKS) > NORMAL_LAG_MS) {
    const continued = (delays.at(-1)?.to.stamp ?? -1) >= from.stamp ? delays.pop() : undefined;
    delays.push({ from: continued?.from ?? from, to });
  }
  const [first, second] = delays;
  if (delays.length > DELAYS_MAX && first !== undefined && second !== undefined)
    delays.splice(0, 2, { from: first.from, to: second.to });
  // A member that returns with an old backlog does not take back what anti-entropy has delivered in its
  // place. A restart makes the stamps jump, so the time has to advance too, unless the clock was stepped
  // back.
  const oldest = before(lag.oldestMs);
  const through = oldest.stamp > from.stamp && (oldest.ms >= from.ms || asked.ms < from.ms) ? oldest : from;
  const others = history.confirmations.filter((each) => each !== known);
  return { ...history, confirmations: [...others, { ...known, through, delays }] };
}

/** Drops what no restore to `stamp` or later needs. `isListed` says if the archive has a namespace. */
export function historySince(
  history: StreamHistory,
  stamp: number,
  isListed: (id: NamespaceId) => boolean,
): StreamHistory {
  const old = history.layouts.filter(({ seen }) => seen.stamp < stamp);
  const layouts = combined(history.layouts, old.length).map((each) => ({
    ...each,
    changed: each.changed.filter(({ id }) => isListed(id)),
  }));
  const confirmations = history.confirmations
    .filter(({ region }) => layouts.some(({ regions }) => regions.some(({ name }) => name === region)))
    .map((each) => ({ ...each, delays: each.delays.filter(({ to }) => to.stamp >= stamp) }));
  return { ...history, layouts, confirmations };
}
