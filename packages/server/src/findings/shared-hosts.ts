/** Finds members whose shared `host` costs replicas, as when a line of the member list was copied. */
import { entryOf } from "@kvorum/core/for-clients";
import type { MemberRow } from "../admin/answers.ts";
import { groupBy } from "./group-by.ts";

type Placed = Pick<MemberRow, "name" | "state" | "region" | "host">;

/**
 * Returns one clause for each region whose keys would have more replicas if every member had its own host.
 * Does not report a cluster that merely has too few members, or shared hosts while there are still enough
 * hosts.
 */
export function sharedHosts(
  members: readonly Placed[],
  namespaces: readonly { readonly n: number }[],
): string[] {
  const wanted = Math.max(...namespaces.map(({ n }) => n));
  // Further processes of a member share its host on purpose.
  const staying = members.filter(({ name, state }) => state === "active" && entryOf(name) === name);
  return [...groupBy(staying, ({ region }) => region).values()].flatMap((local) => {
    const hosts = [...groupBy(local, ({ host }) => host).values()];
    if (hosts.length >= Math.min(wanted, local.length)) return [];
    const shared = hosts
      .filter((group) => group.length > 1)
      .map((group) => `${group.map(({ name }) => name).join(", ")} have the same host (${group[0]?.host})`);
    const replicas = hosts.length === 1 ? "1 replica" : `${hosts.length} replicas`;
    return [
      `${shared.join(" and ")}, so keys have ${replicas} instead of ${wanted} (a host stores at most one replica of a key)`,
    ];
  });
}
