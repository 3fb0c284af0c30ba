/** Builds the reply of `KV.ADMIN OVERVIEW` from the reports of the members. */
import {
  type MemberApi,
  type MemberId,
  type PeerStatus,
  type PreferenceList,
  type Topology,
  fromAll,
  regionNames,
} from "@kvorum/core";
import { missedIn } from "../admin/advice-answer.ts";
import { unsteadyParts } from "../findings/unsteady.ts";
import { findingsOf } from "../findings/findings.ts";
import {
  type ObservedMember,
  isPlaceholder,
  isSlowLink,
  minorityView,
  responds,
  serves,
  silentLinks,
} from "../findings/health.ts";
import { joiningAmong } from "../findings/joining.ts";
import { healthSummaryOf } from "../findings/health-summary.ts";
import { regionLinksOf } from "../findings/region-links.ts";
import { replicationOf } from "../findings/replication.ts";
import type { AdminAnswers } from "../admin/answers.ts";
import { membersOf } from "../admin/members-of.ts";
import { decidersOf, namespacesOf } from "../admin/namespaces-of.ts";
import { regionsOf } from "../admin/regions-of.ts";
import { availabilityOf } from "./availability.ts";
import type { MemberReport } from "./report.ts";
import type { RecentEvent } from "../observability/recent-events.ts";
import { copiedOf, copiesOf } from "../findings/copies.ts";
import { partitionsWithoutQuorum } from "../observability/replication-status.ts";

type Overview = AdminAnswers["OVERVIEW"];
type MemberFacts = Omit<Overview["members"][number], "isUnsteady">;
type Reported = ObservedMember & { readonly report: MemberReport | undefined; readonly isAvoided: boolean };

const FINDINGS_MAX = 20;
const ARCS_MAX = 256;
const HOT_KEYS_MAX = 100;

export function isConnected(link: PeerStatus): boolean {
  return isSlowLink(link) || !["suspect", "down", "refused"].includes(link.state);
}

/** `reports` has the members that answered recently. Others are judged by their links to `member`. */
export function overviewOf(
  member: MemberApi,
  reports: ReadonlyMap<MemberId, MemberReport>,
  moves: Overview["moves"],
): Omit<Overview, "refreshMs"> {
  const { id: self, topology } = member;
  const seen = observedBy(member, reports);
  const ids = (holds: (one: Reported) => boolean): Set<MemberId> =>
    new Set(seen.filter(holds).map((one) => one.member.id));
  const serving = ids(serves);
  const placement = {
    namespaces: namespacesOf(member),
    regions: regionsOf(member),
    links: regionLinksOf(seen),
  };
  const full = ids(({ report }) => report?.advice.some(({ kind }) => kind === "free-disk") === true);
  const isMinority = minorityView(seen) !== null;
  const unsteady = unsteadyParts(seen);
  const health = healthSummaryOf(topology, {
    self,
    isBootstrapped: reports.get(self)?.status.isBootstrapped !== false,
    isSplitBrain: seen.some(
      ({ report }) => report?.advice.some(({ kind }) => kind === "split-brain") === true,
    ),
    answering: ids(responds).add(self),
    serving,
    slow: ids((one) => one.isAvoided && serves(one)),
    full,
    isMinority,
    hasBrokenLinks: silentLinks(seen, placement.links).length > 0,
    unsteady,
  });
  const { errors, next, warnings, refused, progress, ok } = findingsOf(
    seen,
    { ...placement, deciders: decidersOf(member), topology },
    adviceOf(member, seen, isMinority),
    moves,
  );
  return {
    cluster: topology.cluster,
    epoch: topology.epoch,
    nowMs: member.nowMs(),
    health,
    moves,
    copied: copiedOf(copiesOf(seen, moves)),
    findings: {
      errors: shortened(errors),
      next: shortened(next),
      warnings: shortened(warnings),
      refused,
      progress: shortened(progress),
      ok,
    },
    members: memberRows(topology, seen, serving, isMinority).map((row) => ({
      ...row,
      isUnsteady: unsteady.some(({ members }) => members.includes(row.name)),
    })),
    replication: replicationOf(seen),
    events: mergeEvents(seen.map((one) => ({ member: one.member.name, events: one.report?.events ?? [] }))),
    ...placement,
    rings: ringsOf(topology, serving),
    availability: availabilityOf(topology, placement, seen, full),
    hasBackup: placement.regions.some(({ hasBackup }) => hasBackup),
    hotKeys: { reads: hotKeysOf(member, reports, "reads"), writes: hotKeysOf(member, reports, "writes") },
  };
}

function ringsOf(topology: Topology, serving: ReadonlySet<MemberId>): Overview["rings"] {
  const names = regionNames(topology);
  return fromAll(topology).map(({ preferenceLists }, at) => ({
    region: names[at] ?? "",
    partitions: preferenceLists.length,
    arcs: arcsOf(preferenceLists, serving),
  }));
}

function observedBy(member: MemberApi, reports: ReadonlyMap<MemberId, MemberReport>): Reported[] {
  const links = new Map(member.status().peers.map((link) => [link.id, link]));
  return membersOf(member)
    .filter(({ state }) => state !== "lost" && state !== "left")
    .map((row) => {
      const [report, link] = [reports.get(row.id), links.get(row.id)];
      const isAvoided = link !== undefined && isSlowLink(link);
      const one = { member: row, status: report?.status ?? null, error: "", report, isAvoided };
      if (report !== undefined || link === undefined || !isConnected(link)) return one;
      return { ...one, presumedState: isAvoided || link.state === "up" ? "serving" : link.state };
    });
}

function reachedIn(seen: readonly ObservedMember[]): Set<string> {
  const peers = seen.flatMap(({ status }) => status?.peers ?? []);
  return new Set(peers.filter(({ state }) => state === "up").map(({ name }) => name));
}

function memberRows(
  topology: Topology,
  seen: readonly Reported[],
  serving: ReadonlySet<MemberId>,
  isMinority: boolean,
): MemberFacts[] {
  const withoutQuorum = new Set(
    fromAll(topology)
      .flatMap((view) => partitionsWithoutQuorum(view, (id) => serving.has(id)))
      .flatMap(({ replicas }) => replicas),
  );
  const reached = reachedIn(seen);
  const responding = new Set(seen.filter(responds).map(({ member }) => member.region));
  const joining = joiningAmong(seen);
  return seen.map((one) => {
    const { id, name, region } = one.member;
    const mayBeRunning = isMinority || reached.has(name) || !responding.has(region);
    const state = one.status?.state ?? one.presumedState ?? (mayBeRunning ? "unreachable" : "silent");
    return memberOf(one, joining.has(name) ? "joining" : state, !withoutQuorum.has(id));
  });
}

function memberOf(one: Reported, condition: string, hasQuorum: boolean): MemberFacts {
  const { member, status, report } = one;
  return {
    ...member,
    resp: isPlaceholder(member.resp) ? "" : member.resp,
    condition,
    isSlow: one.isAvoided || one.presumedState !== undefined,
    hasQuorum,
    readsPerSecond: report?.rates.reads ?? 0,
    writesPerSecond: report?.rates.writes ?? 0,
    dataBytes: status?.process.dataBytes ?? null,
    release: status?.release ?? null,
    disk: status && { freeBytes: status.process.diskFreeBytes, totalBytes: status.process.diskTotalBytes },
  };
}

/** Never advises abandoning members that others still reach, or if this member may itself be isolated. */
function adviceOf(member: MemberApi, seen: readonly Reported[], isMinority: boolean): AdminAnswers["ADVICE"] {
  const reached = reachedIn(seen);
  const responding = new Set(seen.filter(responds).map((one) => one.member.name));
  const general = member
    .advice()
    .filter(
      (each) =>
        !("member" in each) &&
        each.kind !== "abandon" &&
        each.kind !== "region-lost" &&
        !missedIn([each]).some((name) => isMinority || (reached.has(name) && !responding.has(name))),
    );
  return [...general, ...seen.flatMap(({ report }) => report?.advice ?? [])];
}

function shortened(texts: readonly string[]): readonly string[] {
  if (texts.length <= FINDINGS_MAX) return texts;
  return [
    ...texts.slice(0, FINDINGS_MAX),
    `and ${texts.length - FINDINGS_MAX} more; to list all: kvorum status --members`,
  ];
}

/** An arc for several partitions shows the most under-replicated one, so that no problem is hidden. */
function arcsOf(
  lists: readonly PreferenceList[],
  serving: ReadonlySet<MemberId>,
): Overview["rings"][number]["arcs"] {
  const width = Math.max(1, lists.length / ARCS_MAX);
  const severity = ({ replicas, move }: PreferenceList): number =>
    2 * replicas.filter((id) => !serving.has(id)).length + (move === undefined ? 0 : 1);
  return Array.from({ length: lists.length / width }, (_, arc) => {
    const { replicas, move } = lists
      .slice(arc * width, (arc + 1) * width)
      .reduce((a, b) => (severity(b) > severity(a) ? b : a));
    return { replicas, moving: move?.member ?? null };
  });
}

type HotKeys = NonNullable<Overview["hotKeys"]>["reads"];

function hotKeysOf(
  { topology }: MemberApi,
  reports: ReadonlyMap<MemberId, MemberReport>,
  kind: "reads" | "writes",
): HotKeys {
  const names = new Map(topology.namespaces.map(({ id, name }) => [id, name]));
  const sums = new Map<string, HotKeys[number]>();
  for (const { hotKeys } of reports.values())
    for (const { namespace, keyBase64, perSecond } of hotKeys[kind]) {
      const name = `${namespace} ${keyBase64}`;
      const sum = perSecond + (sums.get(name)?.perSecond ?? 0);
      sums.set(name, { namespace: names.get(namespace) ?? "", keyBase64, perSecond: sum });
    }
  return [...sums.values()].toSorted((a, b) => b.perSecond - a.perSecond).slice(0, HOT_KEYS_MAX);
}

const EVENTS_MAX = 50;
const REPORTERS_NAMED = 3;
/** Identical messages from different members within this period are treated as one event. */
const SAME_EVENT_MS = 3_000;

/**
 * Merges the members' recent events into one cluster-wide list.
 *
 * Returns the newest events first. Each member's events must be in the order in which they were logged.
 */
export function mergeEvents(
  logs: readonly { readonly member: string; readonly events: readonly RecentEvent[] }[],
): AdminAnswers["OVERVIEW"]["events"] {
  const all = logs.flatMap(({ member, events }) => events.map((event) => ({ member, event })));
  const groups: { event: RecentEvent; members: Set<string> }[] = [];
  for (const { member, event } of all.toReversed().toSorted((a, b) => b.event.atMs - a.event.atMs)) {
    const group = groups.findLast((each) => each.event.text === event.text);
    if (group !== undefined && group.event.atMs - event.atMs <= SAME_EVENT_MS && !group.members.has(member))
      group.members.add(member);
    else if (groups.length === EVENTS_MAX) break;
    else groups.push({ event, members: new Set([member]) });
  }
  return groups.map(({ event, members }) => ({
    ...event,
    reporters: [...members].toSorted().slice(0, REPORTERS_NAMED),
    reporterCount: members.size,
  }));
}
