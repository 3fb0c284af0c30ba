/** Says in one sentence whether all keys are available, and how many members may still fail. */
import {
  type MemberId,
  type NamespaceInfo,
  POLICIES,
  type Topology,
  availabilityIn,
  decidesByMajority,
  fromAll,
  isIn,
  localMembers,
  localRegion,
} from "@kvorum/core";
import type { AdminAnswers } from "../admin/answers.ts";
import { decidedText, failingShare, namesText, shareText } from "./region-partitions.ts";
import { groupBy } from "./group-by.ts";
import type { UnsteadyPart } from "./unsteady.ts";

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
  readonly unsteady?: readonly Pick<UnsteadyPart, "subject" | "members">[];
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
const BROKEN_LINKS = "Some members cannot reach each other.";
const BROKEN_LINKS_DETAIL =
  "Requests can fail at those members, especially if another member fails. Check the network between them.";
const UNSTEADY_DETAIL =
  "Requests avoid an unsteady member or link where they can. It counts as steady again a minute after its last interruption.";
const NUMBERS = ["", "one more member", "two more members", "three more members"];

/** The headline states the worst risk, and names the members that cause it. */
export function healthSummaryOf(topology: Topology, known: ClusterObservation): HealthSummary {
  const summary = summaryOf(topology, known);
  if (summary.level === "error") return summary;
  const namesOf = (holds: (id: MemberId) => boolean): string[] =>
    topology.members.flatMap(({ id, name, state }) => (state !== "left" && holds(id) ? name : []));
  const without = (names: readonly string[]): HealthSummary => {
    const ids = topology.members.flatMap(({ id, name }) => (names.includes(name) ? id : []));
    return summaryOf(topology, {
      ...known,
      serving: new Set([...known.serving].filter((id) => !ids.includes(id))),
    });
  };
  const down = namesOf((id) => !known.serving.has(id));
  const because = down.length === 0 ? "" : `, because ${subjectOf(down)} not serving`;
  const unsteady = (known.unsteady ?? []).filter(
    ({ members }) => !members.some((name) => down.includes(name)),
  );
  if (unsteady.length > 0) {
    const subject = subjectOf(
      unsteady.map((part) => part.subject),
      "members or links",
    );
    // Requests can avoid a link by doing without one of its ends.
    const steady = without(unsteady.flatMap(({ members }) => members.slice(0, 1)));
    if (steady.level === "error")
      return failing(
        `Requests can fail at any moment: ${subject} unsteady, and quorums need ${unsteady.length === 1 ? "it" : "them"}${because}.`,
        `For the next step, run: kvorum status`,
      );
    const text = `${steady.text.slice(0, -1)}, as ${subject} unsteady.`;
    return {
      level: "warning",
      text:
        steady.text === summary.text || steady.level === "ok"
          ? `${steady.text} However, ${subject} unsteady.`
          : text,
      detail: `${UNSTEADY_DETAIL} ${summary.detail}`.trim(),
    };
  }
  // A slow member is no more than a warning, because it is not known yet whether it has failed.
  const slow = namesOf((id) => known.slow?.has(id) === true);
  const isNeeded = slow.length > 0 && without(slow).level === "error";
  if (slow.length === 0 || (summary.level === "warning" && !isNeeded)) return summary;
  return {
    level: "warning",
    text: `${subjectOf(slow)} slow to respond${down.length === 0 ? "" : `, and ${subjectOf(down)} not serving`}.`,
    detail: `${isNeeded ? "Some requests may be delayed or fail" : ALL_HEALTHY}. A member that stays silent for five seconds is reported as not responding.`,
  };
}

/** `a is`, `a and b are`, or `3 members are`. */
function subjectOf(names: readonly string[], noun = "members"): string {
  return `${names.length > 2 ? `${names.length} ${noun}` : names.join(" and ")} ${names.length === 1 ? "is" : "are"}`;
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
  if (reads.spare < 0)
    return failing(
      `${reads.share === 1 ? "Keys" : shareText(reads.share)}${reads.of}${reads.where} have no quorum${known.isMinority === true ? `, as seen from ${name}` : ""}.`,
      `From the perspective of ${name}, ${lossText(reads.view, known.serving)} With the 'siblings' and 'lww' policies, SET and DEL succeed only if other members can stand in for the missing replicas. For the next step, run: kvorum status`,
    );
  if (writes.spare < 0)
    return failing(
      `All keys are readable, but ${writes.share === 1 ? "keys" : shareText(writes.share)}${writes.of}${writes.where} cannot accept new values.`,
      "Too many replicas of these keys have a full disk.",
    );
  const { spare, of } = writes;
  const margin =
    spare === 0
      ? "no further member failure can be tolerated"
      : `${NUMBERS[spare] ?? `${spare} more members`} can fail safely`;
  if (unreachable.length > 0) return partitionedSummary(name, reached, unreachable, known.serving);
  const takeover = takeoverSummary(topology);
  if (takeover !== null) return takeover;
  if (known.hasBrokenLinks === true) {
    const text = spare > 0 ? BROKEN_LINKS : `${BROKEN_LINKS.slice(0, -1)}, and ${margin}${writes.where}.`;
    return { level: "warning", text, detail: BROKEN_LINKS_DETAIL };
  }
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
 * Describes which requests fail while the region of `view` lacks a quorum. Conditional writes depend on the
 * regions that decide, not on the client's.
 */
function lossText(view: Topology, serving: ReadonlySet<MemberId>): string {
  if (view.regions.length === 1)
    return "reads and conditional writes of these keys fail, and so do all writes with the 'strong' and 'merge' policies.";
  const stored = view.namespaces.filter((info) => isIn(info, view.region));
  const merged = stored.filter(({ policy }) => POLICIES[policy].decidedBy === "each");
  const refused = refusedIn(view, serving).filter((info) => !merged.includes(info));
  const served = stored.filter((info) => !merged.includes(info) && !refused.includes(info));
  return [
    "local reads of these keys fail in that region.",
    merged.length === 0 ? "" : ` All writes to ${namesText(merged)} also fail in that region.`,
    served.length === 0 ? "" : ` Other regions still decide ${decidedText(served)}.`,
    refused.length === 0
      ? ""
      : ` Too few regions can decide ${decidedText(refused)}, so these can fail in every region.`,
  ].join("");
}

/** The namespaces in which the region of `view` refuses the conditional writes of some keys. */
function refusedIn(view: Topology, serving: ReadonlySet<MemberId>): NamespaceInfo[] {
  const availabilityOf = availabilityIn(view, (id) => serving.has(id));
  return view.namespaces.filter(({ id }) =>
    availabilityOf(id).some(({ conditionalWrites }) => !conditionalWrites),
  );
}

function isSuspended(info: NamespaceInfo): boolean {
  return info.decision.from !== undefined && !decidesByMajority(info);
}

/** The summary when the `reached` regions have quorums, and `unreachable` ones do not answer `name`. */
function partitionedSummary(
  name: string,
  reached: readonly Topology[],
  unreachable: readonly Topology[],
  serving: ReadonlySet<MemberId>,
): HealthSummary {
  const [here, there] = [reached, unreachable].map((views) =>
    views.map((view) => localRegion(view).name).join(views.length === 2 ? " and " : ", "),
  );
  const namespaces = unreachable[0]?.namespaces ?? [];
  const missing = namespaces.filter((info) => !reached.some(({ region }) => isIn(info, region)));
  const refused = [...new Set(reached.flatMap((view) => refusedIn(view, serving)))];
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

/** The margin of the namespaces that are worst off in the region from which `view` is seen. */
function marginOf(view: Topology, counting: ReadonlySet<MemberId>): Margin {
  const availabilityOf = availabilityIn(view, (id) => counting.has(id));
  const namespaces = view.namespaces.filter(({ id }) => availabilityOf(id).length > 0);
  const margins = [...groupBy(namespaces, ({ n }) => n).values()].map((group): Margin => {
    const partitions = availabilityOf(group[0]?.id ?? 0);
    return {
      spare: Math.min(...partitions.map(({ spare }) => spare)),
      share: failingShare(partitions, ({ spare }) => spare >= 0),
      of: ` of ${namesText(group)}`,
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
