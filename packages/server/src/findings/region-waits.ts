/** Describes unfinished hand-overs between regions, and their effect on requests. */
import type { AdminAnswers } from "../resp/commands/admin/answers.ts";
import type { Health } from "./health.ts";

type NamespaceRegionChange = NonNullable<AdminAnswers["NAMESPACES"][number]["change"]>;

export function regionWaits(
  namespaces: AdminAnswers["NAMESPACES"],
  regions: AdminAnswers["REGIONS"],
): Health {
  const decisions = namespaces.filter(({ before }) => before !== "");
  const changes = regions.filter(({ state }) => state === "fills" || state === "leaves");
  return {
    wrong: decisions.map(
      ({ name, decides, before }) =>
        `conditional writes of ${name} are refused until ${decides} has what ${before} acknowledged; ` +
        `if ${before} is away for long: kvorum namespace decides ${name} ${before}`,
    ),
    look: [
      ...changes.map(({ name, state, other }) =>
        state === "fills"
          ? `${name} gets its data from ${other}, and serves no clients yet`
          : `${name} hands its data to ${other}, and serves no clients any more`,
      ),
      ...namespaces.flatMap(({ name, change }) => (change === null ? [] : [placeText(name, change)])),
    ],
  };
}

/** Describes a region that is receiving, handing over or deleting a namespace's data. */
export function placeText(namespace: string, { region, state, other }: NamespaceRegionChange): string {
  if (state === "fills")
    return `${region} gets the data of ${namespace} from ${other}, and does not serve it yet`;
  if (state === "leaves")
    return `${region} hands the data of ${namespace} to ${other}, and does not serve it any more`;
  return `${region} removes the data of ${namespace}, which takes a few minutes and waits for each of its members`;
}
