/** All findings about a cluster. `kvorum status` and the console share them, and so cannot disagree. */
import type { AdminAnswers } from "../admin/answers.ts";
import { missedIn } from "../admin/advice-answer.ts";
import { type AdviceRow, adviceText } from "./advice.ts";
import { copiesOf, copyText } from "./copies.ts";
import type { Placement } from "./deciders.ts";
import { doubleGrantWarnings } from "./double-grants.ts";
import { flushWarnings } from "./flushes.ts";
import { type Health, type ObservedMember, healthOf, minorityView, responds, slowAmong } from "./health.ts";
import { joiningAmong } from "./joining.ts";
import { largeCollectionTexts } from "./large-collections.ts";
import { backupWarnings } from "./readers.ts";
import { refusedTexts } from "./refused.ts";
import { lagWarnings, regionLinksOf } from "./region-links.ts";
import { outageErrors } from "./region-partitions.ts";
import { handoverFindings } from "./region-handovers.ts";
import { sharedHosts } from "./shared-hosts.ts";
import { survivalTexts } from "./survival.ts";
import { unsteadyParts } from "./unsteady.ts";

/** The pending `moves`, if any, complete the progress that each member reports for its current batch. */
export function findingsOf(
  all: readonly ObservedMember[],
  placement: Placement,
  advice: readonly AdviceRow[],
  moves: AdminAnswers["MOVES"] | null = null,
): Required<Health> {
  const joining = joiningAmong(all);
  const seen = all.filter(({ member }) => !joining.has(member.name));
  const statuses = seen.flatMap(({ status }) => status ?? []);
  const links = regionLinksOf(seen);
  const slow = slowAmong(all);
  const copies = copiesOf(all, moves).map((copy) => ({
    ...copy,
    absent: copy.absent.filter((name) => !slow.has(name)),
  }));
  const { errors, warnings, ok = [] } = healthOf(seen, links);
  const { namespaces } = placement;
  const handovers = handoverFindings(placement, advice);
  const members = seen.map(({ member }) => member);
  const shared = sharedHosts(members, namespaces).map(
    (text) =>
      `${text}; add a member on another host. If a member's host setting is incorrect, remove that member (kvorum member remove NAME), which first moves its data to other members, and then add it again as a new member with the correct host`,
  );
  const respondingRegions = seen.filter(responds).map(({ member }) => member.region);
  // Drop advice on an unreachable member that answers us: it is not lost, whatever its peers see.
  const answering = new Set(seen.filter(responds).map(({ member }) => member.name));
  const known = new Set(members.map(({ name }) => name));
  const problems = advice.filter((each) => missedIn([each]).length === 0);
  const next = advice.flatMap((each): AdviceRow[] => {
    // Advice may also name a member that is joining, or was added after the list of members was read.
    const missed = missedIn([each]).filter((name) => known.has(name));
    const silent = missed.filter((name) => !answering.has(name));
    if (each.kind === "start") return silent.length === 0 ? [] : [{ ...each, members: silent }];
    return missed.length > 0 && silent.length === missed.length ? [each] : [];
  });
  return {
    errors: [
      // Every member reports a split brain, and once is enough.
      ...problems
        .filter(({ kind }) => kind === "split-brain")
        .slice(0, 1)
        .map(adviceText),
      ...outageErrors(seen, links, placement),
      ...errors,
      ...unsteadyParts(seen).map(({ finding }) => finding),
      ...handovers.errors,
      ...problems.filter(({ kind }) => kind !== "split-brain").map(adviceText),
    ],
    next: nextSteps(seen, next, links.length > 0),
    warnings: [
      ...warnings,
      ...copies.filter(({ absent }) => absent.length > 0).map(copyText),
      ...lagWarnings(links),
      ...shared,
      ...largeCollectionTexts(statuses.flatMap(({ largeCollections }) => largeCollections)),
      ...handovers.warnings,
      ...survivalTexts(placement, "warning"),
      ...doubleGrantWarnings(statuses, placement),
      ...flushWarnings(statuses, seen.length),
      ...backupWarnings(placement, respondingRegions),
    ],
    refused: refusedTexts(statuses.flatMap(({ refused }) => refused)),
    progress: [
      ...[...joining].map((name) => `${name} is joining the cluster`),
      ...handovers.progress,
      ...copies.filter(({ absent }) => absent.length === 0).map(copyText),
    ],
    ok,
  };
}

function nextSteps(
  seen: readonly ObservedMember[],
  advice: readonly AdviceRow[],
  hasRegions: boolean,
): string[] {
  const view = minorityView(seen);
  if (view === null) return advice.map((each) => silentRegionText(seen, each) ?? adviceText(each));
  // A region that reaches no other is probably cut off, because they are unlikely to have all stopped.
  const kept = advice.filter((each) => !hasRegions || each.kind !== "start" || each.lastCopies !== undefined);
  return [
    `This is only the view from ${view}, and the rest of the cluster may still be serving. Check the network, and whether the other members are running. On one of their machines, run: kvorum status`,
    ...kept.map(adviceText),
  ];
}

/** Replaces the advice to start members that make up whole regions, which may only be cut off. */
function silentRegionText(seen: readonly ObservedMember[], advice: AdviceRow): string | null {
  if (advice.kind !== "start" || advice.lastCopies !== undefined) return null;
  const regions = new Set(
    seen.flatMap(({ member }) => (advice.members.includes(member.name) ? member.region : [])),
  );
  if (regions.size === 0 || seen.some((one) => responds(one) && regions.has(one.member.region))) return null;
  return `Check the network to ${[...regions].join(", ")}, and whether the members there are running. They catch up automatically when they reconnect. Then check again: kvorum status`;
}
