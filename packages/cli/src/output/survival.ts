/** Tells the operator what the namespaces survive, and what a change of regions means for them. */
import type { Placement } from "@kvorum/server/findings/deciders";
import { namesText } from "@kvorum/server/findings/region-partitions";
import { SURVIVES_TEXTS, survivalOf, survivalTexts } from "@kvorum/server/findings/survival";
import { indent, table } from "./table.ts";
import { wrapped } from "./wrap.ts";
import { groupBy } from "@kvorum/server/findings/group-by";

type Cluster = Pick<Placement, "namespaces" | "regions">;

/** Formats the reasons why namespaces do not survive more, with their remedies. */
export function limitsText(cluster: Cluster): string {
  return (["warning", "note"] as const)
    .flatMap((level) => survivalTexts(cluster, level).map((text) => `${wrapped(`${level}: `, text)}\n`))
    .join("");
}

/** The last section of `kvorum status`. Namespaces with the same policy and result share a row. */
export function survivalSection(cluster: Cluster): string {
  if (cluster.namespaces.length === 0) return "";
  const groups = groupBy(
    cluster.namespaces,
    (each) => `${each.policy},${SURVIVES_TEXTS[survivalOf(each, cluster).survives]}`,
  );
  const rows = [...groups].map(([key, group]) => [namesText(group), ...key.split(",")]);
  const notes = survivalTexts(cluster, "note").map((text) => `\n${wrapped("  note: ", text)}\n`);
  const witnesses = cluster.regions.flatMap(({ name, isWitness }) =>
    isWitness ? `\n  witness region: ${name}\n` : [],
  );
  return `\n${indent(table(["namespace", "policy", "survives the loss of"], rows))}${witnesses.join("")}${notes.join("")}`;
}

/** Names the namespaces that a new region does not serve, unless `limitsText` already covers them. */
export function absencesText(cluster: Cluster, region: string): string {
  if (cluster.regions.some(({ name, isWitness }) => name === region && isWitness)) return "";
  return cluster.namespaces
    .flatMap((namespace) => {
      const { name, regions } = namespace;
      if (regions === null || regions.length === 0 || regions.includes(region)) return [];
      const command = `kvorum namespace regions ${name} ${[...regions, region].join()}`;
      if (survivalOf(namespace, cluster).limits.some(({ addedRegion }) => addedRegion === region)) return [];
      return `${wrapped("note: ", `${region} does not serve namespace ${name}. If its data may be stored there, run: ${command}`)}\n`;
    })
    .join("");
}
