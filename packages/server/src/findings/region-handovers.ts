/** Describes unfinished handovers between regions, and their effect on requests. */
import { decidesByMajority } from "@kvorum/core";
import type { AdminAnswers } from "../admin/answers.ts";
import type { AdviceRow } from "./advice.ts";
import { type Decision, type Placement, seatsText } from "./deciders.ts";
import type { Health } from "./health.ts";
import { SYSTEM_REQUESTS, decidedText } from "./region-partitions.ts";

type NamespaceRegionChange = NonNullable<AdminAnswers["NAMESPACES"][number]["change"]>;

/** Omits transfers that `advice` already reports as stalled. */
export function handoverFindings(
  placement: Placement,
  advice: readonly AdviceRow[],
): Required<Pick<Health, "errors" | "warnings" | "progress">> {
  const { namespaces, regions } = placement;
  const isStuck = (subject: string, name: string): boolean =>
    advice.some((each) => each.kind === "handover-blocked" && each.subject === subject && each.name === name);
  const changes = regions.filter(
    ({ name, state }) => (state === "syncing" || state === "leaving") && !isStuck("region", name),
  );
  const takeovers = takeoversOf(placement);
  return {
    errors: takeovers.filter(({ isSuspended }) => isSuspended).map(({ text }) => text),
    warnings: takeovers.filter(({ isSuspended }) => !isSuspended).map(({ text }) => text),
    progress: [
      ...changes.map(({ name, state, other }) =>
        state === "syncing"
          ? `${name} is receiving data from ${other} and is not serving clients yet`
          : `${name} is handing its data over to ${other} and no longer serves clients`,
      ),
      ...namespaces.flatMap(({ name, change }) =>
        change === null || isStuck("namespace", name) ? [] : [regionChangeText(name, change)],
      ),
    ],
  };
}

/** The name by which takeovers and advice refer to the system namespace. */
export const SYSTEM_NAME = "";

/** Describes each takeover in progress, together with the name of its namespace. */
export function takeoversOf({
  namespaces,
  regions,
  deciders,
}: Placement): { name: string; text: string; isSuspended: boolean }[] {
  const all = [
    ...namespaces.map((each) => ({ ...each, requests: decidedText([each]) })),
    {
      ...deciders.system,
      name: SYSTEM_NAME,
      policy: "strong" as const,
      isAutomatic: true,
      requests: SYSTEM_REQUESTS,
    },
  ];
  return all
    .filter(({ before }) => before.length > 0)
    .map((each) => {
      const { name, requests, decides, before } = each;
      const isSuspended = !decidesByMajority(each);
      const previous = before.filter((region) => region !== null).join(", ");
      const text = isSuspended
        ? `${requests} are rejected until ${seatsText(decides)} has taken over from ${previous}`
        : `${requests} are moving to ${seatsText(decides)}; until the data is copied, they also need ${before.length === 1 ? "" : `${Math.floor(before.length / 2) + 1} of `}${previous}`;
      const rebuilding = `${requests} need the regions that lost no data until the consensus state of the lost members has been rebuilt`;
      return {
        name,
        isSuspended,
        text:
          !isSuspended && decides.join() === before.join()
            ? rebuilding
            : text + cancelText(name, each, regions),
      };
    });
}

function cancelText(
  name: string,
  { decides, before, isAutomatic }: Decision & { readonly isAutomatic: boolean },
  regions: Placement["regions"],
): string {
  // An automatic takeover from a region that is leaving cannot be canceled, nor can one from a witness.
  const isForced =
    (isAutomatic && before.some((region) => !decides.includes(region))) ||
    regions.some((region) => region.isWitness && region.name === before.join());
  const canCancel =
    name !== SYSTEM_NAME && !isForced && !before.includes(null) && before.join() !== decides.join();
  return canCancel ? `; to cancel the takeover: kvorum namespace deciders ${name} ${before.join()}` : "";
}

/** Describes a region that is receiving, handing over or deleting a namespace's data. */
export function regionChangeText(namespace: string, { region, state, other }: NamespaceRegionChange): string {
  if (state === "syncing")
    return `${region} is receiving namespace ${namespace} from ${other} and does not serve it yet`;
  if (state === "leaving")
    return `${region} is handing namespace ${namespace} over to ${other} and no longer serves it`;
  return `${region} is deleting its copy of ${namespace}, which takes a few minutes and requires all members in the region to be up`;
}
