/**
 * Decides what an operator has to do when a cluster cannot heal by itself (ADR 54). `kvorum status` and `kvorum moves`
 * print the advice as commands, and the simulator's operator follows it (`sim/src/storms/operator.ts`). A new kind of
 * advice needs a case in both.
 */
import type { OutcomeCode } from "../base/outcome.ts";
import type { MemberId, MemberInfo } from "../model/member.ts";
import type { Topology } from "../model/topology.ts";
import { hasQuorum } from "../quorum/regions.ts";
import { hostCount } from "../ring/domains.ts";
import { fromAll, localMembers, regionNames } from "../ring/regions.ts";
import { lostAmong } from "../topology/lost-replicas.ts";
import { votersOf } from "../topology/voters.ts";

/** A piece of advice, as plain data for JSON. Members and regions are given by name, as the commands expect them. */
export type Advice =
  /** The `members` do not answer, but have not been away for long. Start them. */
  | { readonly kind: "start"; readonly members: readonly string[] }
  /** The `members` do not answer. Start them, or if they are lost for good, replace or remove them one by one. */
  | { readonly kind: "remove-lost"; readonly members: readonly string[] }
  /** The `members` do not answer, and too few are left to decide a removal. If they are lost for good, abandon them all at once. */
  | { readonly kind: "abandon"; readonly members: readonly string[] }
  /**
   * The region needs members on `count` more hosts before every key has `replicas` replicas again. Some keys have only `left` now.
   */
  | {
      readonly kind: "add-members";
      readonly region: string;
      readonly count: number;
      readonly replicas: number;
      readonly left: number;
    }
  /** Other members are re-replicating the data of the lost `members`. The operator only has to wait. */
  | { readonly kind: "await-repair"; readonly members: readonly string[] }
  /** The data of the lost `members` must be re-replicated, but moves are paused. */
  | { readonly kind: "resume-moves"; readonly members: readonly string[] }
  /** The member was restored from an outdated copy, which may be the last copy of `partitions` partitions. */
  | { readonly kind: "keep-copy"; readonly member: string; readonly partitions: number }
  /** The member's free disk space is down to the reserve. */
  | { readonly kind: "free-disk"; readonly member: string }
  /** The member has been proposing the next step of a topology change for some time, and keeps being refused. */
  | ({ readonly kind: "step-refused"; readonly member: string } & StepRefusal);

export interface StepRefusal {
  readonly code: OutcomeCode;
  readonly text: string;
}

/** The facts that one member bases its advice on. */
export interface AdviceSources {
  readonly self: MemberId;
  readonly topology: Topology;
  /** `linked` says whether a peer is connected, `reachable` whether it also counts in quorums. A recovering peer does not. */
  readonly links: {
    linked(peer: MemberId): boolean;
    reachable(peer: MemberId): boolean;
    downMs(peer: MemberId): number;
  };
  readonly lostAfterMs: number;
  readonly isRecovering: boolean;
  /** Number of partitions that this member holds back after a restore because they may be the last copy (`RestoreCheck`). */
  readonly held: number;
  readonly isDiskFull: boolean;
  readonly refusal: StepRefusal | null;
}

/** Returns the advice in the order in which to follow it. Empty when nothing needs an operator. */
export function adviceOf(sources: AdviceSources): Advice[] {
  const { self, topology, held, isDiskFull, refusal } = sources;
  const member = topology.members.find(({ id }) => id === self)?.name ?? "";
  return [
    ...aboutSilentMembers(sources),
    ...(held > 0 ? [{ kind: "keep-copy", member, partitions: held } as const] : []),
    ...fromAll(topology).flatMap(aboutMissingReplicas),
    ...(isDiskFull ? [{ kind: "free-disk", member } as const] : []),
    ...(refusal === null ? [] : [{ kind: "step-refused", member, ...refusal } as const]),
  ];
}

function aboutSilentMembers(sources: AdviceSources): Advice[] {
  const { self, topology, links } = sources;
  const isSilent = ({ id }: MemberInfo): boolean => id !== self && !links.linked(id);
  const silent = topology.members.filter((member) => isExpected(member) && isSilent(member));
  if (silent.length === 0) return [];
  const isRegionGone = fromAll(topology).some((seen) =>
    localMembers(seen).filter(isExpected).every(isSilent),
  );
  const overdue = silent.filter(({ id }) => links.downMs(id) >= sources.lostAfterMs);
  const recent = silent.filter((member) => !overdue.includes(member));
  // Members are abandoned all at once, so that has to wait for the one that fell silent last.
  if (isRegionGone || !canDecide(sources))
    return [{ kind: recent.length > 0 ? "start" : "abandon", members: namesOf(silent) }];
  const advice = [
    { kind: "start", members: namesOf(recent) },
    { kind: "remove-lost", members: namesOf(overdue) },
  ] as const;
  return advice.filter(({ members }) => members.length > 0);
}

function canDecide({ self, topology, links, isRecovering }: AdviceSources): boolean {
  return hasQuorum(votersOf(topology), (id) => (id === self ? !isRecovering : links.reachable(id)));
}

/** Advice on missing replicas in the topology's local region. A region that is being removed needs no new replicas. */
function aboutMissingReplicas(topology: Topology): Advice[] {
  const here = topology.regions?.find(({ id }) => id === topology.region);
  const members = localMembers(topology);
  const going = members.filter(
    ({ id, state }) =>
      state !== undefined && topology.preferenceLists.some(({ replicas }) => replicas.includes(id)),
  );
  if (going.length === 0 || here?.change?.kind === "leaves") return [];
  const lost = namesOf(going.filter(({ state }) => state === "lost"));
  const count = topology.replicas - hostCount(members.filter(({ state }) => state === undefined));
  const region = here?.name ?? regionNames(topology)[0] ?? "";
  const { replicas } = topology;
  const advice: Advice[] =
    count > 0 ? [{ kind: "add-members", region, count, replicas, left: fewestReplicas(topology) }] : [];
  if (lost.length === 0) return advice;
  if (topology.isPaused === true) return [...advice, { kind: "resume-moves", members: lost }];
  return count > 0 ? advice : [{ kind: "await-repair", members: lost }];
}

/** The lowest replica count of any partition, not counting replicas on members that were given up as lost. */
function fewestReplicas({ members, preferenceLists, replicas: all }: Topology): number {
  const lost = lostAmong(members);
  return preferenceLists.reduce(
    (fewest, { replicas }) => Math.min(fewest, replicas.filter((id) => !lost.has(id)).length),
    all,
  );
}

function isExpected({ state }: MemberInfo): boolean {
  return state === undefined || state === "leaves";
}

function namesOf(members: readonly MemberInfo[]): string[] {
  return members.map(({ name }) => name);
}
