/** All findings that `kvorum status` and the console report about a cluster. Both call this module, so they cannot disagree. */
import type { AdminAnswers } from "../admin/answers.ts";
import { type AdviceRow, adviceText, missedIn } from "./advice.ts";
import { copiesOf } from "./copies.ts";
import type { Placement } from "./deciders.ts";
import { doubleGrantWarnings } from "./double-grants.ts";
import { type Health, type ObservedMember, healthOf, minorityView } from "./health.ts";
import { largeCollectionTexts } from "./large-collections.ts";
import { backupWarnings } from "./readers.ts";
import { refusedTexts } from "./refused.ts";
import { lagWarnings, regionLinksOf } from "./region-links.ts";
import { outageErrors } from "./region-partitions.ts";
import { handoverFindings } from "./region-handovers.ts";
import { sharedHosts } from "./shared-hosts.ts";
import { survivalTexts } from "./survival.ts";

/** `moves` are the pending moves, if there are any. They complete the progress that each member reports for its current batch. */
export function findingsOf(
  seen: readonly ObservedMember[],
  placement: Placement,
  advice: readonly AdviceRow[],
  moves: AdminAnswers["MOVES"] | null = null,
): Required<Health> {
  const links = regionLinksOf(seen);
  const completed = seen.map((one) => withLaterBatches(one, moves));
  const { errors, warnings, ok = [] } = healthOf(completed, links);
  const { namespaces } = placement;
  const handovers = handoverFindings(placement, advice);
  const members = seen.map(({ member }) => member);
  const shared = sharedHosts(members, namespaces).map(
    (text) =>
      `${text}; add a member on another host. If a member's host setting is incorrect, remove that member (kvorum member remove NAME), which first moves its data to other members, and then add it again as a new member with the correct host`,
  );
  const respondingRegions = seen.flatMap(({ member, status }) => (status === null ? [] : [member.region]));
  // Advice on unreachable members goes into `next`. Drop it if such a member answers us: it is not lost, whatever its peers see.
  const answering = new Set(seen.flatMap(({ member, status }) => (status === null ? [] : [member.name])));
  const problems = advice.filter((each) => missedIn([each]).length === 0);
  const next = advice.filter(
    (each) => !problems.includes(each) && !missedIn([each]).some((name) => answering.has(name)),
  );
  return {
    errors: [
      // Every member reports a split brain, and once is enough.
      ...problems
        .filter(({ kind }) => kind === "split-brain")
        .slice(0, 1)
        .map(adviceText),
      ...outageErrors(seen, links, placement),
      ...errors,
      ...handovers.errors,
      ...problems.filter(({ kind }) => kind !== "split-brain").map(adviceText),
    ],
    next: nextSteps(seen, next, links.length > 0),
    warnings: [
      ...warnings,
      ...lagWarnings(links),
      ...shared,
      ...largeCollectionTexts(seen.flatMap(({ status }) => status?.largeCollections ?? [])),
      ...handovers.warnings,
      ...survivalTexts(placement, "warning"),
      ...doubleGrantWarnings(
        seen.flatMap(({ status }) => status ?? []),
        placement,
      ),
      ...backupWarnings(placement, respondingRegions),
    ],
    refused: refusedTexts(seen.flatMap(({ status }) => status?.refused ?? [])),
    ok,
  };
}

function withLaterBatches(one: ObservedMember, moves: AdminAnswers["MOVES"] | null): ObservedMember {
  if (one.status === null) return one;
  const maintenance = { ...one.status.maintenance, goals: copiesOf([one], moves) };
  return { ...one, status: { ...one.status, maintenance } };
}

function nextSteps(
  seen: readonly ObservedMember[],
  advice: readonly AdviceRow[],
  hasRegions: boolean,
): string[] {
  const view = minorityView(seen);
  if (view === null) return advice.map((each) => silentRegionText(seen, each) ?? adviceText(each));
  // A region that reaches no other region is probably cut off, because the others are unlikely to have all stopped.
  const kept = advice.filter((each) => !hasRegions || each.kind !== "start" || each.lastCopies !== undefined);
  return [
    `This is only the view from ${view}, and the rest of the cluster may still be serving. Check the network, and whether the other members are running. On one of their machines, run: kvorum status`,
    ...kept.map(adviceText),
  ];
}

/** Replaces the advice to start members if they make up whole regions, which may only be cut off. Null for any other advice. */
function silentRegionText(seen: readonly ObservedMember[], advice: AdviceRow): string | null {
  if (advice.kind !== "start" || advice.lastCopies !== undefined) return null;
  const regions = new Set(
    seen.flatMap(({ member }) => (advice.members.includes(member.name) ? member.region : [])),
  );
  if (regions.size === 0 || seen.some(({ member, status }) => status !== null && regions.has(member.region)))
    return null;
  return `Check the network to ${[...regions].join(", ")}, and whether the members there are running. They catch up automatically when they reconnect. Then check again: kvorum status`;
}
