/** Says in one sentence whether all keys are available, and how many members may still fail. */
import {
  type MemberId,
  QUORUM,
  type Topology,
  decidesByMajority,
  decisionOf,
  electorateOf,
  fromAll,
  isIn,
  localMembers,
  replicasNeeded,
  localRegion,
  POLICIES,
} from "@kvorum/core";
import { holdsForMajority } from "@kvorum/core/for-clients";
import type { AdminAnswers } from "../admin/answers.ts";
import { decidedText, namesText } from "./region-partitions.ts";

type HealthSummary = AdminAnswers["OVERVIEW"]["health"];

/** The state of the cluster as the member `self` sees it. Each set may include that member. */
export interface ClusterObservation {
  readonly self: MemberId;
  readonly isBootstrapped: boolean;
  /** Whether any member is in contact with a second cluster that has declared this one lost. */
  readonly isSplitBrain?: boolean;
  /** Whether so few members answer that `self` may be the one that is cut off. */
  readonly isMinority?: boolean;
  /** Whether some of the members that answer cannot reach each other. */
  readonly hasBrokenLinks?: boolean;
  /** Whether a member or a link keeps failing and recovering. */
  readonly hasUnsteadyLinks?: boolean;
  readonly answering: ReadonlySet<MemberId>;
  readonly serving: ReadonlySet<MemberId>;
  /** The members among `serving` that requests avoid for now, because their answers are late. */
  readonly slow?: ReadonlySet<MemberId>;
  /** The members whose disks are too full to accept new values. */
  readonly full: ReadonlySet<MemberId>;
}

interface Margin {
  /** How many more members may fail, whichever they are. Negative if some keys have no quorum. */
  readonly spare: number;
  /** The share of partitions without a quorum. */
  readonly share: number;
  /** Names the namespaces that the figures are about, if others are better off; otherwise empty. */
  readonly of: string;
}

const ALL_HEALTHY = "All keys are readable and writable";
const BROKEN_LINKS: HealthSummary = {
  level: "warning",
  text: "Some members cannot reach each other.",
  detail:
    "Requests can fail at those members, especially if another member fails. Check the network between them.",
};
const UNSTEADY_LINKS: HealthSummary = {
  level: "warning",
  text: "A member or a link is unsteady.",
  detail: "Requests avoid it where they can. It counts as steady again a minute after its last interruption.",
};
const NUMBERS = ["", "one more member", "two more members", "three more members"];

/** Slow members get a warning of their own, because it is not known yet whether they have failed. */
export function healthSummaryOf(topology: Topology, known: ClusterObservation): HealthSummary {
  const summary = summaryOf(topology, known);
  const slow = topology.members.filter(({ id }) => known.slow?.has(id) === true).map(({ name }) => name);
  if (slow.length === 0 || summary.level === "error") return summary;
  const serving = new Set([...known.serving].filter((id) => known.slow?.has(id) !== true));
  const isNeeded = summaryOf(topology, { ...known, serving }).level === "error";
  if (summary.level === "warning" && !isNeeded) return summary;
  const subject = slow.length > 2 ? `${slow.length} members` : slow.join(" and ");
  return {
    level: "warning",
    text: `${subject} ${slow.length === 1 ? "is" : "are"} slow to respond.`,
    detail: `${isNeeded ? "Some requests may be delayed or fail" : ALL_HEALTHY}. A member that stays silent for five seconds is reported as not responding.`,
  };
}

function summaryOf(topology: Topology, known: ClusterObservation): HealthSummary {
  const name = topology.members.find(({ id }) => id === known.self)?.name ?? "This member";
  if (!known.isBootstrapped)
    return failing(
      `${name} is not part of an initialized cluster yet and is not serving keys.`,
      "If the cluster is new, start all members, then run: kvorum init",
    );
  if (known.isSplitBrain === true)
    return failing(
      "The cluster has split in two, and both sides accept writes.",
      "The two sides have declared each other lost. For the next step, run: kvorum status",
    );
  // A region that is being added or removed serves no clients.
  const regions = fromAll(topology).filter((view) => localRegion(view).change === undefined);
  const reached = regions.filter((view) => localMembers(view).some(({ id }) => known.answering.has(id)));
  const unreachable = regions.filter((view) => !reached.includes(view));
  const where = (view: Topology): string => (regions.length > 1 ? ` in ${localRegion(view).name}` : "");
  const worst = (counting: ReadonlySet<MemberId>): (Margin & { view: Topology; where: string }) | undefined =>
    reached
      .map((view) => ({ ...marginOf(view, counting), view, where: where(view) }))
      .toSorted(worstFirst)[0];
  const reads = worst(known.serving);
  const writes =
    known.full.size === 0 ? reads : worst(new Set([...known.serving].filter((id) => !known.full.has(id))));
  if (
    reads === undefined ||
    writes === undefined ||
    (reads.spare < 0 && known.answering.size === 1 && topology.members.length > 1)
  )
    return failing(
      `${name} cannot reach any ${known.answering.size === 1 ? "other member" : "serving region"} and has no quorum.`,
      `This is one member's view: either the other members are down, or ${name} is isolated from a cluster that is still running. To query each member directly: kvorum status`,
    );
  const intact = (): Topology[] => reached.filter((view) => marginOf(view, known.serving).spare >= 0);
  if (reads.spare < 0)
    return failing(
      `${reads.share === 1 ? "Keys" : shareText(reads)}${reads.of}${reads.where} have no quorum${known.isMinority === true ? `, as seen from ${name}` : ""}.`,
      `From the perspective of ${name}, ${lossText(reads.view, regions.length > 1 ? intact() : null)} With the 'siblings' and 'lww' policies, SET and DEL succeed only if other members can stand in for the missing replicas. For the next step, run: kvorum status`,
    );
  if (writes.spare < 0)
    return failing(
      `All keys are readable, but ${writes.share === 1 ? "keys" : shareText(writes)}${writes.of}${writes.where} cannot accept new values.`,
      "Too many replicas of these keys have a full disk.",
    );
  const { spare, of } = writes;
  const margin =
    spare === 0
      ? "no further member failure can be tolerated"
      : `${NUMBERS[spare] ?? `${spare} more members`} can fail safely`;
  if (unreachable.length > 0) return partitionedSummary(name, reached, unreachable);
  const takeover = takeoverSummary(topology);
  if (takeover !== null) return takeover;
  if (known.hasBrokenLinks === true) return BROKEN_LINKS;
  if (known.hasUnsteadyLinks === true) return UNSTEADY_LINKS;
  if (spare > 0)
    return {
      level: "ok",
      text: `${ALL_HEALTHY}; ${margin}${regions.length > 1 ? " in each region" : ""}.`,
      detail: "",
    };
  return {
    level: "warning",
    text: `${ALL_HEALTHY}, but ${margin}${writes.where}.`,
    detail: `Some keys${of} have only the minimum number of replicas needed for a quorum.`,
  };
}

/**
 * Describes which requests fail while the region of `view` lacks a quorum. `intact` has the regions with
 * quorums, and is null in a cluster of one region. Conditional writes depend on the regions that decide, not
 * on the client's.
 */
function lossText(view: Topology, intact: readonly Topology[] | null): string {
  if (intact === null)
    return "reads and conditional writes of these keys fail, and so do all writes with the 'strong' and 'merge' policies.";
  const stored = view.namespaces.filter((info) => isIn(info, view.region));
  const merged = stored.filter(({ policy }) => POLICIES[policy].decidedBy === "each");
  const decided = stored.filter((info) => !merged.includes(info));
  const served = decided.filter((info) => isDecidedBy(intact, info));
  const refused = decided.filter((info) => !served.includes(info));
  return [
    "local reads of these keys fail in that region.",
    merged.length === 0 ? "" : ` All writes to ${namesText(merged)} also fail in that region.`,
    served.length === 0 ? "" : ` Other regions still decide ${decidedText(served)}.`,
    refused.length === 0
      ? ""
      : ` Too few regions can decide ${decidedText(refused)}, so these can fail in every region.`,
  ].join("");
}

/** Whether the regions of `views` can decide the namespace's conditional writes without any others. */
function isDecidedBy(views: readonly Topology[], info: Topology["namespaces"][number]): boolean {
  if (views[0] === undefined || isSuspended(info)) return false;
  const { regions, from = regions } = decisionOf(views[0], info);
  return [regions, from].every((list) =>
    holdsForMajority(list, (id) => views.some(({ region }) => region === id)),
  );
}

function isSuspended(info: Topology["namespaces"][number]): boolean {
  return info.decision.from !== undefined && !decidesByMajority(info);
}

/** The summary when the `reached` regions have quorums, and `unreachable` ones do not answer `name`. */
function partitionedSummary(
  name: string,
  reached: readonly Topology[],
  unreachable: readonly Topology[],
): HealthSummary {
  const [here, there] = [reached, unreachable].map((views) =>
    views.map((view) => localRegion(view).name).join(views.length === 2 ? " and " : ", "),
  );
  const namespaces = unreachable[0]?.namespaces ?? [];
  const missing = namespaces.filter((info) => !reached.some(({ region }) => isIn(info, region)));
  const refused = namespaces.filter((info) => !missing.includes(info) && !isDecidedBy(reached, info));
  const detail = [
    refused.length === 0 ? "" : `Rejected here: ${decidedText(refused)}.`,
    missing.length === 0 ? "" : `No reachable region stores ${namesText(missing)}.`,
    `This is the view from ${name}: ${there} may be down, or still serving.`,
  ];
  const state = refused.length === 0 ? "Keys are readable and writable" : "Some commands are rejected";
  return {
    level: "warning",
    text: `${state} in ${here}; ${there} cannot be reached.`,
    detail: detail.filter((text) => text !== "").join(" "),
  };
}

function failing(text: string, detail: string): HealthSummary {
  return { level: "error", text, detail };
}

function worstFirst(a: Margin, b: Margin): number {
  return b.share - a.share || a.spare - b.spare;
}

/** Rounds so that neither a few keys nor nearly all are mistaken for none or all. */
function shareText({ share }: Margin): string {
  return `${Math.min(99, Math.ceil(100 * share))}% of the keys`;
}

/** For each partition, how many of its `n` replicas may still fail. Negative if it has no quorum. */
export function sparesOf(view: Topology, n: number, counting: ReadonlySet<MemberId>): number[] {
  return view.preferenceLists.map((_, partition) => {
    const { members, extra } = electorateOf(view, n, partition);
    return members.filter((id) => counting.has(id)).length - replicasNeeded(QUORUM, members.length, extra);
  });
}

/** The margin of the namespaces that are worst off in the region from which `view` is seen. */
function marginOf(view: Topology, counting: ReadonlySet<MemberId>): Margin {
  const namespaces = view.namespaces.filter((info) => isIn(info, view.region));
  const margins = [...new Set(namespaces.map(({ n }) => n))].map((n): Margin => {
    const spares = sparesOf(view, n, counting);
    const of = ` of ${namesText(namespaces.filter((info) => info.n === n))}`;
    return {
      spare: Math.min(...spares),
      share: spares.filter((spare) => spare < 0).length / spares.length,
      of,
    };
  });
  const [worst = { spare: view.replicas, share: 0, of: "" }] = margins.toSorted(worstFirst);
  const others = margins.filter((margin) => margin !== worst);
  if (others.every((margin) => worstFirst(margin, worst) === 0)) return { ...worst, of: "" };
  return others.some(({ spare }) => spare < 0) ? { ...worst, of: `${worst.of}, and some others,` } : worst;
}

/** Null unless a takeover suspends the conditional writes of some namespace. */
function takeoverSummary(topology: Topology): HealthSummary | null {
  const paused = topology.namespaces.filter(isSuspended);
  if (paused.length === 0) return null;
  return {
    level: "warning",
    text: "Some commands are rejected during a takeover.",
    detail: `The cluster is switching which regions approve a namespace's writes. Until this takeover completes, members reject ${decidedText(paused)}.`,
  };
}
