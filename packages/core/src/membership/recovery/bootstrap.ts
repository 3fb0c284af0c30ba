/**
 * Decides whether an empty data directory belongs to a new cluster or replaces a directory that was lost.
 *
 * The directory alone does not show which, so the member serves nothing until an operator bootstraps the
 * cluster (`kvorum init`) or a member of a bootstrapped cluster connects. Bootstrapping needs every
 * configured member to be connected and empty. The cluster's ID is a hash of the IDs of these directories. So
 * each initial member can check that its own directory took part, and a directory that was wiped later finds
 * that it did not. See design/topology.md#bootstrapping.
 */
import { digest16 } from "../../base/hash.ts";
import { latin1Encode } from "../../base/utf8.ts";
import type { MemberId } from "../../model/member.ts";
import type { Topology } from "../../model/topology.ts";
import type { PersistedPeerState } from "../../cluster/peers/peer-state-store.ts";
import { localRegion } from "../../algorithms/ring/regions.ts";
import { initialNamespaces, isAsConfigured } from "../../cluster/topology/global-keys.ts";
import { followedBy } from "../../cluster/topology/succession.ts";

type Known = Pick<PersistedPeerState, "clusterId" | "directoryId" | "directoryIds">;

/**
 * The classification of an empty data directory:
 * - `uninitialized`: no cluster is known.
 * - `undecided`: the cluster is bootstrapped, but this member has not connected to all initial members yet.
 * - `new`: no earlier directory of this member can have held data that quorums rely on.
 * - `lost`: an earlier directory may have held such data, so the member has to recover.
 */
export type EmptyDirectoryKind = "uninitialized" | "undecided" | "new" | "lost";

const CLUSTER_ID_BYTES = 6;

/** The cluster ID (1 to 2^48), derived from all directory IDs; 0 until all members have been met. */
export function clusterIdOf({ members }: Topology, self: MemberId, known: Known): number {
  const ids = members.map(({ id }) => (id === self ? known.directoryId : known.directoryIds.get(id)));
  if (ids.includes(undefined)) return 0;
  const digest = digest16(latin1Encode(ids.join()));
  return 1 + digest.subarray(0, CLUSTER_ID_BYTES).reduce((id, byte) => id * 256 + byte, 0);
}

/**
 * The topology with which a new cluster begins to serve, if that is not the configured one. It needs no vote:
 * every member would compute the same, and nothing else can be decided before the bootstrap.
 */
export function servingTopology(configured: Topology): Topology | null {
  const namespaces = initialNamespaces(configured);
  return namespaces && followedBy(configured, { namespaces });
}

export function classifyEmptyDirectory(topology: Topology, self: MemberId, known: Known): EmptyDirectoryKind {
  if (known.clusterId === 0) return "uninitialized";
  const bootstrapId = clusterIdOf(topology, self, known);
  if (bootstrapId === known.clusterId || !isCountedOn(topology, self)) return "new";
  return bootstrapId === 0 && isAsConfigured(topology) ? "undecided" : "lost";
}

/** Whether quorums rely on a member's data, unlike that of a new replica or of a filling region. */
function isCountedOn(topology: Topology, self: MemberId): boolean {
  const { change } = localRegion(topology);
  if (change?.kind === "syncing" && !change.ready.includes(self)) return false;
  return topology.preferenceLists.some(
    ({ replicas, move }) => replicas.includes(self) || (move?.member === self && move.stage === "joint"),
  );
}
