/**
 * Forecasts whether the members have the disk space for a change of placement, or for a bulk write. The
 * replicas report the sizes of their partitions, and each member that would grow then reports how much space
 * it would lack.
 *
 * A change of placement is refused if it would give a member more data than fits above its headroom. Only a
 * member itself knows how the growth affects its reserve. A dry run uses the same forecast.
 *
 * Only members that the change makes worse off count, so that a cluster which is short of space accepts the
 * changes that help. The loss of a member is never refused, because it has already happened, and a partial
 * repair is better than none.
 *
 * The forecast can be wrong, since clients keep writing and some members may not answer. So a move also
 * pauses when its receiver runs low on disk space. The planner treats a move that has begun as certain, so a
 * paused one would block its partition even after the operator has made other arrangements. Any change of the
 * members or their weights therefore cancels the paused moves that are still `copying`, and the planner
 * chooses again.
 */
import { type Task, TaskError, all, wait } from "../../base/task.ts";
import type { DiskHeadroom } from "../../control/disk-headroom.ts";
import type { MemberId, MemberInfo } from "../../model/member.ts";
import { entryOf } from "../../model/processes.ts";
import type { NamespaceId, NamespaceInfo } from "../../model/namespace.ts";
import type { Region, Topology } from "../../model/topology.ts";
import { isIn } from "../../algorithms/ring/regions.ts";
import { SLOTS } from "../../algorithms/ring/slot.ts";
import type { TopologyRequest } from "../../cluster/topology/topology-request.ts";
import type { SlotCounts } from "../../repair/hashtree/slot-counts.ts";
import { type CallFormat, defineCall } from "../../replication/calls/call.ts";
import type { Calls } from "../../replication/calls/calls.ts";
import type { Peers } from "../../replication/replica/peers.ts";
import { fields, list, u16, u64 } from "../../wire/codec.ts";
import type { Planner } from "./planner.ts";

/** Returns the bytes that this member has of these namespaces, in each partition. */
export const measurePartitions = defineCall({
  number: 36,
  name: "MeasurePartitions",
  isForClient: true,
  endsOnSilence: true,
  request: fields({ namespaces: list(u16, 0xffff) }),
  reply: fields({ bytes: list(u64, SLOTS) }),
  serve(
    deps: { readonly topology: Topology; readonly hashTrees: { readonly counts: SlotCounts } },
    { namespaces },
    caller,
  ) {
    const { topology, hashTrees } = deps;
    const wanted = new Set(namespaces);
    caller.reply({
      bytes: topology.preferenceLists.map((_, partition) => hashTrees.counts.liveBytes(partition, wanted)),
    });
  },
});

/** Returns the disk space that this member lacks for `growthBytes` more bytes of records. */
export const askForSpace = defineCall({
  number: 37,
  name: "AskForSpace",
  isForClient: true,
  endsOnSilence: true,
  request: fields({ growthBytes: u64 }),
  reply: fields({ missingBytes: u64 }),
  serve({ headroom }: { readonly headroom: DiskHeadroom }, { growthBytes }, caller) {
    caller.reply({ missingBytes: Math.min(headroom.missingBytes(growthBytes), Number.MAX_SAFE_INTEGER) });
  },
});

/** The disk space that a machine lacks. Its processes share one disk, so `member` names all of them. */
export interface SpaceShortage {
  readonly member: string;
  readonly missingBytes: number;
}

export interface SpaceForecast {
  /** The bytes for a member that the change adds, or 0. Only that machine knows the size of its disk. */
  readonly newcomerBytes: number;
  /** The members that lack the space for the change. Members that do not answer are left out. */
  readonly shortages: readonly SpaceShortage[];
  /** Whether shortages forbid the change. Never for a loss, added capacity, or a canceled removal. */
  readonly isRefused: boolean;
}

export interface SpaceForecasterDeps {
  readonly self: MemberId;
  readonly topology: Topology;
  readonly calls: Calls;
  readonly peers: Pick<Peers, "linked">;
  readonly planner: Pick<Planner, "targets">;
}

/** Bytes by member. */
type Amounts = Map<MemberId, number>;

const NO_SHORTAGE: SpaceForecast = { newcomerBytes: 0, shortages: [], isRefused: false };

export class SpaceForecaster {
  readonly #deps: SpaceForecasterDeps;

  constructor(deps: SpaceForecasterDeps) {
    this.#deps = deps;
  }

  /** Forecasts the state after `change` and all pending moves. An invalid change needs no space. */
  *ofChange(change: TopologyRequest): Task<SpaceForecast> {
    const { regions } = this.#deps.topology;
    const targets = mayCopy(change) ? yield* this.#deps.planner.targets(change) : null;
    if (targets === null) return NO_SHORTAGE;
    const { before, after } = targets;
    const [stored, held, heldBefore, heldAfter] = [amounts(), amounts(), amounts(), amounts()];
    for (const { ids, earlier, later } of groupsOf(before, after)) {
      const sizes = yield* this.#measure(ids, before, stored);
      addShares(held, regions, earlier, sizes);
      addShares(heldBefore, before.regions, earlier, sizes);
      addShares(heldAfter, after.regions, later, sizes);
    }
    const growth = amounts();
    for (const [id, bytes] of heldAfter) {
      // A member stores more during a copy, and less after missed writes. The change causes neither.
      const present = Math.max(stored.get(id) ?? 0, held.get(id) ?? 0);
      if (bytes > Math.max(present, heldBefore.get(id) ?? 0)) growth.set(id, bytes - present);
    }
    const shortages = yield* this.#shortages(growth, before.members);
    const newcomerBytes =
      after.lastMemberId > before.lastMemberId ? (growth.get(after.lastMemberId) ?? 0) : 0;
    return { newcomerBytes, shortages, isRefused: shortages.length > 0 && isRefusable(change) };
  }

  /**
   * Forecasts the state after clients have written `bytes` of records to `namespace`, evenly spread. Null
   * stands for any namespaces of this region, and assumes the fewest replicas.
   */
  *ofWrites(namespace: NamespaceInfo | null, bytes: number): Task<readonly SpaceShortage[]> {
    const { members, regions, region, namespaces, preferenceLists } = this.#deps.topology;
    const placed = namespace ?? { n: Math.min(...namespaces.map(({ n }) => n)), regions: [region] };
    const growth = amounts();
    addShares(
      growth,
      regions,
      placed,
      preferenceLists.map(() => bytes / preferenceLists.length),
    );
    return yield* this.#shortages(growth, members);
  }

  /** Returns these namespaces' size in each partition, and adds each member's part to `stored`. */
  *#measure(
    namespaces: readonly NamespaceId[],
    { members, preferenceLists }: Topology,
    stored: Amounts,
  ): Task<number[]> {
    const replies = yield* all(members.map(({ id }) => this.#ask(id, measurePartitions, { namespaces })));
    const sizes = preferenceLists.map(() => 0);
    for (const [at, { id }] of members.entries()) {
      const reply = replies[at];
      // A member with another number of partitions has not learned of a split yet.
      if (reply instanceof TaskError || reply?.bytes.length !== sizes.length) continue;
      for (const [partition, bytes] of reply.bytes.entries()) {
        sizes[partition] = Math.max(sizes[partition] ?? 0, bytes);
        add(stored, id, bytes);
      }
    }
    return sizes;
  }

  *#shortages(growth: Amounts, members: readonly MemberInfo[]): Task<SpaceShortage[]> {
    const machines = new Map<string, { readonly asked: MemberId; readonly bytes: number }>();
    for (const { id, name } of members) {
      const bytes = growth.get(id) ?? 0;
      const known = machines.get(entryOf(name));
      const asked = known !== undefined && this.#isLinked(known.asked) ? known.asked : id;
      if (bytes > 0) machines.set(entryOf(name), { asked, bytes: bytes + (known?.bytes ?? 0) });
    }
    const replies = yield* all(
      [...machines.values()].map(({ asked, bytes }) =>
        this.#ask(asked, askForSpace, { growthBytes: Math.min(Math.ceil(bytes), Number.MAX_SAFE_INTEGER) }),
      ),
    );
    return [...machines.keys()].flatMap((member, at) => {
      const reply = replies[at];
      const missingBytes = reply instanceof TaskError ? 0 : (reply?.missingBytes ?? 0);
      return missingBytes > 0 ? [{ member, missingBytes }] : [];
    });
  }

  /** Returns null if the member does not answer. */
  *#ask<Request, Reply>(
    member: MemberId,
    call: CallFormat<Request, Reply>,
    request: NoInfer<Request>,
  ): Task<Reply | null> {
    if (!this.#isLinked(member)) return null;
    return yield* wait<Reply | null>((resume) =>
      this.#deps.calls.call(member, call, request, ({ reply }) => resume(reply)),
    );
  }

  #isLinked(member: MemberId): boolean {
    return member === this.#deps.self || this.#deps.peers.linked(member);
  }
}

type Placed = Pick<NamespaceInfo, "n" | "regions">;

/** Groups namespaces that are placed alike before and after, because each group calls every member. */
function groupsOf(before: Topology, after: Topology) {
  const groups = new Map<string, { ids: NamespaceId[]; earlier: Placed; later: Placed }>();
  for (const later of after.namespaces) {
    const earlier = before.namespaces.find(({ id }) => id === later.id) ?? later;
    const key = JSON.stringify([later.n, earlier.regions, later.regions]);
    const group = groups.get(key) ?? { ids: [], earlier, later };
    group.ids.push(later.id);
    groups.set(key, group);
  }
  return groups.values();
}

/** Adds the size of each partition to the members that replicate it. */
function addShares(
  sums: Amounts,
  regions: readonly Region[],
  placed: Placed,
  sizes: readonly number[],
): void {
  for (const { preferenceLists } of regions.filter(({ id }) => isIn(placed, id)))
    for (const [partition, { replicas }] of preferenceLists.entries())
      for (const id of replicas.slice(0, placed.n)) add(sums, id, sizes[partition] ?? 0);
}

function amounts(): Amounts {
  return new Map();
}

function add(sums: Amounts, member: MemberId, bytes: number): void {
  sums.set(member, (sums.get(member) ?? 0) + bytes);
}

function mayCopy(change: TopologyRequest): boolean {
  return isRefusable(change) || ["several", "add", "remove", "abandon", "keep"].includes(change.kind);
}

function isRefusable(change: TopologyRequest): boolean {
  if (change.kind === "several") return change.changes.every(isRefusable);
  if (change.kind === "remove") return change.state === "leaving";
  return ["weigh", "add-region", "place"].includes(change.kind);
}
