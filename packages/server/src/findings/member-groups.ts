/** Groups members by host and by zone, so that the status of a large cluster fits on a screen. */
import { entryOf } from "@kvorum/core/for-clients";
import type { MemberRow } from "../admin/answers.ts";
import { groupBy } from "./group-by.ts";

export type GroupLevel = "host" | "zone";

/** The maximum number of rows in the status table before members are grouped more coarsely. */
const ROWS_MAX = 30;

/** The finest level at which the members fit into a table, or null if each member can have a line. */
export function levelOf(members: readonly MemberRow[]): GroupLevel | null {
  const hosts = new Set(members.map(({ host }) => host)).size;
  if (hosts > ROWS_MAX) return "zone";
  return members.length > ROWS_MAX || members.some(({ name }) => entryOf(name) !== name) ? "host" : null;
}

/** The members of each host or zone. Zone names get a region prefix, as regions may share them. */
export function groupedBy<T extends { readonly member: MemberRow }>(
  seen: readonly T[],
  level: GroupLevel,
): Map<string, T[]> {
  const hasRegions = new Set(seen.map(({ member }) => member.region)).size > 1;
  return groupBy(seen, ({ member: { host, zone, region } }) =>
    level === "host" ? host : hasRegions ? `${region}/${zone}` : zone,
  );
}
