/** Tracks how far a reader has followed the journals of a region. `gaps.ts` tells what it may have missed. */
import { assert } from "../base/assert.ts";
import { bool, fields, list, mapped, nullable, oneOf, text, u8, u16, u32, u64 } from "../wire/codec.ts";
import type { MemberId } from "../model/member.ts";
import { type NamespaceId, type NamespaceInfo, CONFLICT_POLICIES } from "../model/namespace.ts";
import { type Epoch, type PreferenceList, type Topology, isDeletedNamespace } from "../model/topology.ts";
import type { JournalTime } from "../ports/journal-tail.ts";
import { isServedIn, localMembers, localRegion } from "../algorithms/ring/regions.ts";
import { HLC_TICKS } from "../algorithms/version/hlc.ts";
import { ABSENT_EPOCHS_MIN } from "../cluster/topology/namespace-region-change.ts";
import { isGone } from "../cluster/topology/succession.ts";
import { REPLICA_EPOCHS_MIN } from "../membership/moves/move-steps.ts";
import {
  ALL_NAMESPACES,
  BEGINNING,
  type BlindPeriod,
  type CoverageGap,
  type GapRules,
  NEVER,
  advanced,
  deletionsIn,
  gapsOf,
  isEndless,
  joined,
  openGapsOf,
} from "./gaps.ts";
import { FIRST_POSITION, type JournalPage, type JournalCursor, moment, position } from "./journal-call.ts";

interface Cursor {
  readonly member: MemberId;
  /** Null until the member has answered for the first time. */
  readonly position: JournalCursor | null;
  readonly through: JournalTime;
  readonly isRetired: boolean;
}

export interface FollowedNamespace extends Pick<NamespaceInfo, "id" | "name" | "policy" | "n"> {
  /** The policy at the namespace's creation, by which records from before a change are still read. */
  readonly firstPolicy: NamespaceInfo["policy"];
  /** The namespace's latest settings, for a restore. `database` is 0 if it has no number. */
  readonly allowsBatches: boolean;
  readonly database: number;
  /** Whether the namespace is restricted to some regions. */
  readonly isBound: boolean;
  /** The moment since which the region may not have served the namespace; null while it serves it. */
  readonly absentSince: JournalTime | null;
}

/** The part of a `Coverage` that a reader saves. */
export interface CoverageState {
  /** The last topology that was seen, and the last moment at which it was known to be current. */
  readonly epoch: Epoch;
  readonly lastId: MemberId;
  readonly lastNamespaceId: NamespaceId;
  readonly lastChecked: JournalTime;
  /** The moment up to which no gap was open at the last `checkpoint`, except for those in `unsettled`. */
  readonly settled: JournalTime;
  readonly unsettled: readonly CoverageGap[];
  /** When the replicas of a partition last changed, and until when a partition had only one. */
  readonly changedStamp: number;
  readonly loneStamp: number;
  readonly marginMs: number;
  readonly cursors: readonly Cursor[];
  readonly holes: readonly BlindPeriod[];
  /** The permanent gaps. One that never ends records the deletion of its namespace; see `deletionsIn`. */
  readonly gaps: readonly CoverageGap[];
  readonly namespaces: readonly FollowedNamespace[];
}

/** A stamp that is infinitely far in the past. */
const LONG_AGO = -Infinity;

/** Nothing has been followed before the cluster's time is known, so the first stamp counts as long ago. */
const orLongAgo = (stamp: number): number => (stamp === BEGINNING.stamp ? LONG_AGO : stamp);
const pastStamp = mapped(u64, (stamp: number) => Math.max(stamp, BEGINNING.stamp), orLongAgo);

const ITEMS_MAX = 0xffff;
export const gapList = list(fields<CoverageGap>({ namespace: u16, from: moment, toStamp: u64 }), ITEMS_MAX);
const policy = oneOf(CONFLICT_POLICIES);

export const coverageState = fields<CoverageState>({
  epoch: u32,
  lastId: u32,
  lastNamespaceId: u16,
  lastChecked: moment,
  settled: moment,
  unsettled: gapList,
  changedStamp: pastStamp,
  loneStamp: pastStamp,
  marginMs: u32,
  cursors: list(
    fields<Cursor>({ member: u32, position: nullable(position), through: moment, isRetired: bool }),
    ITEMS_MAX,
  ),
  holes: list(fields<BlindPeriod>({ member: u32, from: moment, toStamp: u64 }), ITEMS_MAX),
  gaps: gapList,
  namespaces: list(
    fields<FollowedNamespace>({
      id: u16,
      name: text,
      policy,
      firstPolicy: policy,
      n: u8,
      allowsBatches: bool,
      database: u16,
      isBound: bool,
      absentSince: nullable(moment),
    }),
    ITEMS_MAX,
  ),
});

export const NOTHING_COVERED: CoverageState = {
  epoch: 0,
  lastId: 0,
  lastNamespaceId: 0,
  lastChecked: BEGINNING,
  settled: BEGINNING,
  unsettled: [],
  changedStamp: LONG_AGO,
  loneStamp: LONG_AGO,
  marginMs: 0,
  cursors: [],
  holes: [],
  gaps: [],
  namespaces: [],
};

/** A deletion that is noticed within this time counts as made when it was noticed. */
const PROMPT_MS = 2_000;

/** With an ID, this names a namespace whose name is unknown or ambiguous. No real name has a colon. */
export const UNNAMED_PREFIX = "unnamed:";

export class Coverage {
  readonly #state: { -readonly [Name in keyof CoverageState]: CoverageState[Name] };
  readonly #cursors: Map<MemberId, Cursor>;
  #lists: readonly PreferenceList[] | null = null;
  /** For each pair of members, the last stamp at which they may have shared a partition. */
  readonly #shared = new Map<number, number>();
  /** Until this stamp any two members may have shared a partition, because no topology was seen. */
  #unseenStamp: number;

  constructor(state: CoverageState) {
    this.#state = { ...state };
    this.#cursors = new Map(state.cursors.map((cursor) => [cursor.member, cursor]));
    this.#unseenStamp = state.changedStamp;
  }

  /** A copy of the state, which later calls do not change. */
  get state(): CoverageState {
    return { ...this.#state, cursors: [...this.#cursors.values()] };
  }

  /** The members to follow. */
  get cursors(): ReadonlyMap<MemberId, Cursor> {
    return this.#cursors;
  }

  /** Must be called often with the reader's latest topology, and a moment at which that was current. */
  onTopology(topology: Topology, now: JournalTime): void {
    const state = this.#state;
    if (topology.epoch < state.epoch) return;
    if (topology.epoch > state.epoch || this.#lists === null) {
      this.#onLists(topology, orLongAgo(now.stamp));
      this.#onNamespaces(topology, now);
      this.#onMembers(topology, now);
    }
    const oldest = Math.min(...[...this.#cursors.values()].map(({ through }) => through.stamp));
    state.holes = state.holes.filter(({ toStamp }) => toStamp + this.#margin >= oldest);
    state.epoch = topology.epoch;
    state.lastChecked = advanced(state.lastChecked, now);
  }

  /** Must be called after a page's changes have been consumed. */
  onPage(member: MemberId, page: JournalPage): void {
    const cursor = this.#cursors.get(member);
    if (cursor === undefined) return;
    this.#state.marginMs = Math.max(this.#state.marginMs, page.marginMs);
    // A hole's gaps are permanent, so they must not be computed from an outdated topology.
    if (page.isHole && page.epoch > this.#state.epoch)
      this.#unseenStamp = Math.max(this.#unseenStamp, page.now.stamp);
    if (page.isHole) this.#addHole({ member, from: cursor.through, toStamp: page.through.stamp });
    const through = advanced(cursor.through, page.through);
    assert(through.stamp >= cursor.through.stamp, "a journal's read position never moves backward");
    this.#cursors.set(member, { member, position: page.next, through, isRetired: page.isRetired });
  }

  /**
   * Returns all gaps, for a reader that publishes them. The time that they show to be complete then stays so:
   * two members that begin to share a partition cannot have lost an earlier write together, even if both were
   * already blind.
   */
  checkpoint(): CoverageGap[] {
    const state = this.#state;
    const open = this.openGaps();
    const common = open.filter(({ namespace }) => namespace === ALL_NAMESPACES);
    const starts = common.filter(isEndless).map(({ from }) => from);
    assert(starts.length > 0, "the time since the last topology check is an endless gap");
    state.settled = advanced(state.settled, {
      stamp: Math.min(...starts.map(({ stamp }) => stamp)),
      ms: Math.min(...starts.map(({ ms }) => ms)),
    });
    // A gap with an end stays open for as long as a member is down. It must not keep later times, which new
    // snapshots cover, unsettled.
    state.unsettled = common.filter((gap) => !isEndless(gap));
    return [...state.gaps, ...open];
  }

  discardGaps(stamp: number): void {
    this.#state.gaps = this.#state.gaps.filter(({ toStamp }) => toStamp >= stamp);
  }

  forgetDeleted(isOld: (deleted: JournalTime) => boolean): void {
    const { gaps, namespaces } = this.#state;
    const gone = new Set(deletionsIn(gaps).flatMap(({ namespace, from }) => (isOld(from) ? namespace : [])));
    this.#state.gaps = gaps.filter(({ namespace }) => !gone.has(namespace));
    this.#state.namespaces = namespaces.filter(({ id }) => !gone.has(id));
  }

  /** The gaps that may still close. One of them always begins at the last topology check, and never ends. */
  openGaps(): CoverageGap[] {
    const { lastChecked, holes, namespaces } = this.#state;
    const unread = [...this.#cursors.values()]
      .filter(({ isRetired }) => !isRetired)
      .map(({ member, through }) => ({ member, from: through, toStamp: NEVER }));
    return joined([
      { namespace: ALL_NAMESPACES, from: lastChecked, toStamp: NEVER },
      ...namespaces.flatMap(({ id, absentSince }) =>
        absentSince === null ? [] : [{ namespace: id, from: absentSince, toStamp: NEVER }],
      ),
      ...openGapsOf(this.#rules, unread, holes),
    ]);
  }

  get #margin(): number {
    return this.#state.marginMs * HLC_TICKS;
  }

  /** Whether the reader has yet to see its first topology. It owes nothing for the time before that. */
  get #isNew(): boolean {
    return this.#state.epoch === NOTHING_COVERED.epoch;
  }

  get #rules(): GapRules {
    const { settled, unsettled, loneStamp, namespaces } = this.#state;
    const unreplicated = namespaces.filter(({ n }) => n === 1).map(({ id }) => id);
    // After a restart, nothing is known about the partitions until a topology arrives.
    const unseenStamp = this.#lists === null ? NEVER : this.#unseenStamp;
    return {
      margin: this.#margin,
      sharedUntil: (one, other) => Math.max(unseenStamp, this.#shared.get(pairOf(one, other)) ?? LONG_AGO),
      unreplicatedSince: (stamp) => (loneStamp >= stamp ? [ALL_NAMESPACES] : unreplicated),
      settled,
      unsettled,
    };
  }

  #onLists({ epoch, preferenceLists: lists }: Topology, stamp: number): void {
    const before = this.#lists ?? [];
    const state = this.#state;
    // Whether each member that has been a replica since the previous topology appears in one of the two.
    const isSeen = before.length === lists.length && epoch - state.epoch <= REPLICA_EPOCHS_MIN;
    if (!this.#isNew && lists.some(({ since = 1 }) => since > state.epoch)) {
      state.changedStamp = stamp;
      if (!isSeen) this.#unseenStamp = Math.max(this.#unseenStamp, stamp);
    }
    for (const [partition, earlier] of before.entries()) {
      const current = lists[partition];
      const hasMoved = isSeen && current !== undefined && current.since !== earlier.since;
      this.#share([...holdersIn(earlier), ...(hasMoved ? holdersIn(current) : [])], stamp);
    }
    for (const current of lists) this.#share(holdersIn(current), NEVER);
    this.#lists = lists;
    const isLone = lists.some(({ replicas }) => replicas.length === 1);
    state.loneStamp = isLone ? NEVER : Math.min(state.loneStamp, stamp);
  }

  #share(members: readonly MemberId[], stamp: number): void {
    for (const one of members) for (const other of members) this.#shared.set(pairOf(one, other), stamp);
  }

  /** A region misses a namespace's writes while it does not serve it, even if it gets it back later. */
  #onNamespaces(topology: Topology, now: JournalTime): void {
    const { epoch, lastChecked, namespaces: before } = this.#state;
    const region = localRegion(topology);
    // A restricted namespace can leave and return unseen, but that takes longer than the margin.
    const isUnseen = !this.#isNew && topology.epoch - epoch > ABSENT_EPOCHS_MIN;
    const gaps: CoverageGap[] = [];
    const namespaces = topology.namespaces.map((info) => {
      const { id, name, policy: kind, n } = info;
      const known = before.find((each) => each.id === id);
      const isServed = region.change === undefined && isServedIn(info, topology.region);
      const mayHaveMoved =
        isUnseen &&
        (info.regions !== undefined || info.wasRestricted === true) &&
        (known === undefined || now.stamp - lastChecked.stamp > this.#margin);
      const earlier = known === undefined && !isServed ? BEGINNING : known?.absentSince;
      const absentSince = earlier ?? (isServed && !mayHaveMoved ? null : lastChecked);
      if (isServed && absentSince !== null)
        gaps.push({ namespace: id, from: absentSince, toStamp: now.stamp });
      return {
        id,
        name,
        policy: kind,
        firstPolicy: info.formerPolicy ?? kind,
        n,
        allowsBatches: info.multiKey === "batch",
        database: info.database ?? 0,
        isBound: info.regions !== undefined,
        absentSince: isServed ? null : absentSince,
      };
    });
    // A deleted namespace stays listed, so that earlier points in time can still be restored.
    for (const known of [...before, ...this.#unseenNamespaces(topology)]) {
      if (!isDeletedNamespace(topology, known.id)) continue;
      // If the name was used again, the reader cannot tell which of the two namespaces it meant in between.
      const isDated =
        Math.abs(now.ms - lastChecked.ms) <= PROMPT_MS &&
        !topology.namespaces.some(({ name }) => name === known.name);
      namespaces.push({ ...known, absentSince: known.absentSince ?? (isDated ? now : lastChecked) });
      gaps.push({ namespace: known.id, from: now, toStamp: NEVER });
    }
    this.#state.lastNamespaceId = topology.lastNamespaceId;
    this.#state.namespaces = namespaces;
    this.#state.gaps = joined([...this.#state.gaps, ...gaps]);
  }

  /** The namespaces created since the last topology, even those deleted since, found by their IDs. */
  #unseenNamespaces({ lastNamespaceId, deletedNamespaces, replicas }: Topology): FollowedNamespace[] {
    const { lastChecked, lastNamespaceId: before, namespaces, gaps } = this.#state;
    const deleted = new Set(deletionsIn(gaps).map(({ namespace }) => namespace));
    const taken = new Set(namespaces.flatMap(({ id, name }) => (deleted.has(id) ? [] : name)));
    return Array.from({ length: this.#isNew ? 0 : lastNamespaceId - before }, (_, at) => {
      const id = before + 1 + at;
      const { name: former, policy: kind = "siblings" } =
        deletedNamespaces.find((each) => each.id === id) ?? {};
      // Within an outage, the holders of a name cannot be told apart, so it selects only the first.
      const name = former === undefined || taken.has(former) ? `${UNNAMED_PREFIX}${id}` : former;
      taken.add(name);
      // The namespace may have been restricted, so a restore must not choose its regions.
      const settings = { n: replicas, allowsBatches: false, database: 0, isBound: true };
      return { id, name, policy: kind, firstPolicy: kind, ...settings, absentSince: lastChecked };
    });
  }

  #onMembers(topology: Topology, now: JournalTime): void {
    const { lastChecked, lastId } = this.#state;
    const present = new Set(
      localMembers(topology).flatMap(({ id, state }) => (state === "lost" ? [] : [id])),
    );
    for (const { member, through, isRetired } of this.#cursors.values()) {
      if (present.has(member)) continue;
      this.#cursors.delete(member);
      // A removal can be canceled, so an old page does not prove that the member stayed out of quorums.
      if (!isRetired || now.stamp - through.stamp > this.#margin)
        this.#addHole({ member, from: through, toStamp: now.stamp });
    }
    // A new member is read from its beginning. It keeps its whole journal for the listed reader.
    for (const member of present)
      if (!this.#cursors.has(member))
        this.#cursors.set(member, {
          member,
          position: this.#isNew ? null : FIRST_POSITION,
          through: lastChecked,
          isRetired: false,
        });
    // A member that joined and left between two topology checks leaves a hole. IDs are sequential, so such
    // members can be counted.
    for (let member = lastId + 1; !this.#isNew && member <= topology.lastMemberId; member++)
      if (isGone(topology, member)) this.#addHole({ member, from: lastChecked, toStamp: now.stamp });
    this.#state.lastId = topology.lastMemberId;
  }

  #addHole(hole: BlindPeriod): void {
    const { holes, gaps } = this.#state;
    assert(hole.toStamp < NEVER, "a hole ends, because an endless permanent gap stands for a deletion");
    this.#state.gaps = joined([...gaps, ...gapsOf(this.#rules, hole, holes)]);
    this.#state.holes = [...holes, hole];
  }
}

function holdersIn({ replicas, move }: PreferenceList): readonly MemberId[] {
  return move === undefined || move.stage === "draining" ? replicas : [...replicas, move.member];
}

/** IDs that differ by a multiple of 2^20 get the same number, which at worst reports a spurious gap. */
function pairOf(one: MemberId, other: MemberId): number {
  return (one % 0x10_0000) * 0x10_0000 + (other % 0x10_0000);
}
