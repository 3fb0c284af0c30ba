/**
 * Decides what an operator has to do when a cluster cannot heal by itself. `kvorum status` and `kvorum moves`
 * print the advice as commands, and the simulator's operator follows it (`sim/src/scenarios/operator.ts`). A
 * new kind of advice needs a case in both.
 *
 * Advice that exists only in error messages is never tested, and can lead in circles. In the simulator, an
 * operator who follows nothing but this advice must end up with a healthy cluster.
 *
 * A member cannot tell a lost machine from one that is down, so the first advice is always to start it.
 */
import type { OutcomeCode } from "../../base/outcome.ts";
import type { MemberId, MemberInfo } from "../../model/member.ts";
import type { Topology } from "../../model/topology.ts";
import { hasQuorum } from "../../algorithms/quorum/regions.ts";
import { hostCount } from "../../algorithms/ring/domains.ts";
import {
  fromAll,
  isServedIn,
  localMembers,
  namesOfRegions,
  regionNames,
  localRegion,
} from "../../algorithms/ring/regions.ts";
import {
  type Handover,
  awaitedHere,
  coversQuorum,
  handoversOf,
  isComplete,
  replicasIn,
} from "../../cluster/topology/handovers.ts";
import type { PeerState } from "../../cluster/peers/peer.ts";
import { lostAmong } from "../../cluster/topology/lost-replicas.ts";
import { votersAwaited, votersOf } from "../../cluster/topology/voters.ts";

/** A piece of advice, as plain data for JSON. It names members and regions as the commands expect them. */
export type Advice =
  /** The member is in contact with `other`, and their two clusters have declared each other lost. */
  | { readonly kind: "split-brain"; readonly member: string; readonly other: string }
  /** The `members` do not answer, but have not been down for long. Start them. */
  | ({ readonly kind: "start" } & Absence)
  /** The `members` do not answer. Start them, or if they are lost, replace or remove them one by one. */
  | ({ readonly kind: "remove-lost" } & Absence)
  /** The `members` do not answer, and too few are left to vote. If they are lost, abandon them together. */
  | ({ readonly kind: "abandon" } & Absence)
  /** None of the region's `members` answers, but the others can still vote. If it is lost, declare that. */
  | ({ readonly kind: "region-lost"; readonly region: string } & Absence)
  /** Members on `count` more hosts are needed to restore `replicas` replicas. Some keys have only `left`. */
  | {
      readonly kind: "add-members";
      readonly region: string;
      readonly count: number;
      readonly replicas: number;
      readonly left: number;
    }
  /** Other members are re-replicating the data of the lost `members`. The operator only has to wait. */
  | { readonly kind: "await-repair"; readonly members: readonly string[] }
  /**
   * The data of the lost `members` cannot all be re-replicated now. That waits for a handover between
   * regions, or for the `awaited` members, which are needed as voters or as replicas.
   */
  | {
      readonly kind: "repair-blocked";
      readonly members: readonly string[];
      readonly cause: "voters" | "handover" | "replicas";
      readonly awaited: readonly string[];
    }
  /** A handover waits for the `awaited` members, which are down. `name` is its namespace or region. */
  | {
      readonly kind: "handover-blocked";
      readonly subject: Handover["subject"];
      readonly name: string;
      readonly awaited: readonly string[];
    }
  /** The data of the lost `members` must be re-replicated, but moves are paused. */
  | { readonly kind: "resume-moves"; readonly members: readonly string[] }
  /** The member was restored from an outdated copy, which may be the last copy of `partitions` partitions. */
  | { readonly kind: "keep-copy"; readonly member: string; readonly partitions: number }
  /** The member's free disk space is down to the headroom. It accepts writes, but no background copies. */
  | { readonly kind: "low-disk"; readonly member: string }
  /** The member's free disk space is down to the reserve. */
  | { readonly kind: "free-disk"; readonly member: string }
  /** The member's proposal of the next step of a topology change keeps being refused. */
  | ({ readonly kind: "step-refused"; readonly member: string } & StepRefusal);

interface Absence {
  readonly members: readonly string[];
  /**
   * The number of their partitions in which some namespace has no serving replica, in any region. Absent if
   * there is none. Otherwise the operator must not be advised to give the members up.
   */
  readonly lastCopies?: number;
}

type AbsenceAdvice = Extract<Advice, { kind: "start" | "remove-lost" | "abandon" | "region-lost" }>;

export interface StepRefusal {
  readonly code: OutcomeCode;
  readonly text: string;
}

export interface AdviceSources {
  readonly self: MemberId;
  readonly topology: Topology;
  /** A `linked` peer is connected. A `reachable` one also counts in quorums, unlike a recovering one. */
  readonly links: {
    linked(peer: MemberId): boolean;
    reachable(peer: MemberId): boolean;
    state(peer: MemberId): PeerState;
    downMs(peer: MemberId): number;
  };
  readonly memberLostAfterMs: number;
  readonly isRecovering: boolean;
  /** Partitions that this member holds back after a restore, as possibly the last copy (`RestoreCheck`). */
  readonly held: number;
  /** See `SplitWatch.otherSide`. */
  readonly otherSide: string;
  readonly isDiskLow: boolean;
  readonly isDiskFull: boolean;
  readonly refusal: StepRefusal | null;
}

type Counts = (member: MemberId) => boolean;

/** Returns the advice in the order in which to follow it. Empty when nothing needs an operator. */
export function adviceOf(sources: AdviceSources): Advice[] {
  const {
    self,
    topology,
    links,
    isRecovering,
    held,
    isDiskLow,
    isDiskFull,
    refusal,
    otherSide: other,
  } = sources;
  const counts: Counts = (id) => (id === self ? !isRecovering : links.reachable(id));
  const member = topology.members.find(({ id }) => id === self)?.name ?? "";
  return [
    ...(other === "" ? [] : [{ kind: "split-brain", member, other } as const]),
    ...aboutSilentMembers(sources, counts).map((advice) => withLastCopies(topology, advice, counts)),
    ...(held > 0 ? [{ kind: "keep-copy", member, partitions: held } as const] : []),
    ...fromAll(topology).flatMap((seen) => aboutMissingReplicas(seen, counts)),
    ...handoversOf(topology).flatMap((handover) => aboutHandover(topology, handover, counts)),
    ...(isDiskLow && !isDiskFull ? [{ kind: "low-disk", member } as const] : []),
    ...(isDiskFull ? [{ kind: "free-disk", member } as const] : []),
    ...(refusal === null ? [] : [{ kind: "step-refused", member, ...refusal } as const]),
  ];
}

function withLastCopies(topology: Topology, advice: AbsenceAdvice, counts: Counts): Advice {
  const absent = new Set(
    topology.members.flatMap(({ id, name }) => (advice.members.includes(name) ? id : [])),
  );
  const filling = new Set(
    topology.regions.flatMap(({ id, change }) => (change?.kind === "syncing" ? id : [])),
  );
  const views = fromAll(topology).filter(({ region }) => !filling.has(region));
  // Most namespaces are placed alike, and a cluster may have many.
  const placements = new Map(
    topology.namespaces.map((info) => {
      const { n, change } = info;
      const holders = views.filter(
        ({ region }) => isServedIn(info, region) || (change?.kind === "leaving" && change.region === region),
      );
      return [[n, ...holders.map(({ region }) => region)].join(), { n, holders }];
    }),
  );
  const lastCopies = topology.preferenceLists.filter((_, partition) =>
    [...placements.values()].some(({ n, holders }) => {
      const replicas = holders.flatMap((view) => view.preferenceLists[partition]?.replicas.slice(0, n) ?? []);
      return replicas.some((id) => absent.has(id)) && !replicas.some((id) => counts(id));
    }),
  ).length;
  return lastCopies === 0 ? advice : { ...advice, lastCopies };
}

function aboutSilentMembers(sources: AdviceSources, counts: Counts): AbsenceAdvice[] {
  const { self, topology, links } = sources;
  const isSilent = ({ id }: MemberInfo): boolean => id !== self && !links.linked(id);
  const silent = topology.members.filter((member) => isExpected(member) && isSilent(member));
  if (silent.length === 0) return [];
  // A member whose handshake is rejected, such as for its clock, is running and has its data.
  const isOverdue = ({ id }: MemberInfo): boolean =>
    links.state(id) !== "refused" && links.downMs(id) >= sources.memberLostAfterMs;
  // Members are abandoned together, so the advice waits for the one that became unavailable last.
  if (!hasQuorum(votersOf(topology), counts))
    return [{ kind: silent.every(isOverdue) ? "abandon" : "start", members: namesOf(silent) }];
  const regions = regionNames(topology)
    .map((region) => ({
      region,
      own: topology.members.filter((each) => each.region === region && isExpected(each)),
    }))
    .filter(({ own }) => own.every(isSilent));
  const groupOf = (member: MemberInfo): MemberInfo[] | undefined =>
    regions.find(({ region }) => region === member.region)?.own;
  const advice = [
    { kind: "start", members: namesOf(silent.filter((each) => !(groupOf(each) ?? [each]).every(isOverdue))) },
    ...regions
      .filter(({ own }) => own.every(isOverdue))
      .map(({ region, own }) => ({ kind: "region-lost", region, members: namesOf(own) }) as const),
    {
      kind: "remove-lost",
      members: namesOf(silent.filter((each) => groupOf(each) === undefined && isOverdue(each))),
    },
  ] as const;
  return advice.filter(({ members }) => members.length > 0);
}

/** A handover needs enough of its sources and of its receivers, and voters to record that it has ended. */
function aboutHandover(topology: Topology, handover: Handover, counts: Counts): Advice[] {
  const { subject, id, from, to, n, ready } = handover;
  const lost = lostAmong(topology.members);
  const absentIn = (regions: Handover["to"], partition: number): MemberId[] =>
    regions
      .flatMap((region) => replicasIn(topology, region, partition, n))
      .filter((member) => !counts(member) && !lost.has(member));
  const present = topology.members.map((member) => member.id).filter((member) => counts(member));
  const hasReceivers = isComplete(topology, { ...handover, ready: [...ready, ...present] });
  const replicas = topology.preferenceLists.flatMap((_, partition) => [
    ...(coversQuorum(topology, handover, partition, counts) ? [] : absentIn(from, partition)),
    ...(hasReceivers ? [] : absentIn(to, partition)),
  ]);
  const awaited = namesAmong(topology, [...replicas, ...votersAwaited(topology, counts)]);
  const name =
    subject === "region"
      ? namesOfRegions(topology, [id]).join()
      : (topology.namespaces.find((info) => info.id === id)?.name ?? "");
  return awaited.length === 0 ? [] : [{ kind: "handover-blocked", subject, name, awaited }];
}

/** Advice on missing replicas in the local region. A region that is being removed needs no new ones. */
function aboutMissingReplicas(topology: Topology, counts: Counts): Advice[] {
  const members = localMembers(topology);
  const going = members.filter(
    ({ id, state }) =>
      state !== undefined && topology.preferenceLists.some(({ replicas }) => replicas.includes(id)),
  );
  if (going.length === 0 || localRegion(topology).change?.kind === "leaving") return [];
  const lost = namesOf(going.filter(({ state }) => state === "lost"));
  const count = topology.replicas - hostCount(members.filter(({ state }) => state === undefined));
  const region = localRegion(topology).name;
  const { replicas } = topology;
  const advice: Advice[] =
    count > 0 ? [{ kind: "add-members", region, count, replicas, left: fewestReplicas(topology) }] : [];
  if (lost.length === 0) return advice;
  if (topology.isPaused) return [...advice, { kind: "resume-moves", members: lost }];
  return count > 0 ? advice : [aboutRepair(topology, lost, counts)];
}

/** Says whether the repair of the lost `members` can finish by itself, or else what it waits for first. */
function aboutRepair(topology: Topology, members: readonly string[], counts: Counts): Advice {
  const kind = "repair-blocked";
  const voters = namesAmong(topology, votersAwaited(topology, counts));
  if (voters.length > 0) return { kind, members, cause: "voters", awaited: voters };
  if (awaitedHere(topology).length > 0) return { kind, members, cause: "handover", awaited: [] };
  const lost = lostAmong(topology.members);
  const lists = topology.preferenceLists.filter(({ replicas }) => replicas.some((id) => lost.has(id)));
  const moving = lists.flatMap(({ move }) => move?.member ?? []);
  // No move starts to a member that is down. So if none has, any unavailable one may be the receiver.
  const receivers =
    moving.length > 0
      ? moving
      : localMembers(topology).flatMap(({ id, state }) => (state === undefined ? id : []));
  const needed = [...lists.flatMap(({ replicas }) => replicas), ...receivers];
  const awaited = namesAmong(
    topology,
    needed.filter((id) => !lost.has(id) && !counts(id)),
  );
  return awaited.length === 0
    ? { kind: "await-repair", members }
    : { kind, members, cause: "replicas", awaited };
}

/** The lowest replica count of any partition, not counting replicas on members that were declared lost. */
function fewestReplicas({ members, preferenceLists, replicas: all }: Topology): number {
  const lost = lostAmong(members);
  return preferenceLists.reduce(
    (fewest, { replicas }) => Math.min(fewest, replicas.filter((id) => !lost.has(id)).length),
    all,
  );
}

function isExpected({ state }: MemberInfo): boolean {
  return state === undefined || state === "leaving";
}

function namesOf(members: readonly MemberInfo[]): string[] {
  return members.map(({ name }) => name);
}

function namesAmong({ members }: Topology, ids: readonly MemberId[]): string[] {
  const wanted = new Set(ids);
  return namesOf(members.filter(({ id }) => wanted.has(id)));
}
