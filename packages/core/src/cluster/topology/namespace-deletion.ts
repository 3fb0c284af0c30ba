/**
 * Deletes a namespace (ADR 112). One epoch removes it from the topology, and no member has to report back: its ID is never issued
 * again, so leftover rows are unreachable. Each member removes them by itself (`membership/moves/namespace-cleanup.ts`).
 */
import { type NamespaceId, deletionProblem } from "../../model/namespace.ts";
import type { Topology } from "../../model/topology.ts";
import { type NextTopology, followedBy } from "./succession.ts";

/** Returns the next topology, without the namespace. Null if it has been deleted already. */
export function withoutNamespace(topology: Topology, namespace: NamespaceId): NextTopology | null {
  const info = topology.namespaces.find(({ id }) => id === namespace);
  if (info === undefined) return null;
  const text = deletionProblem(topology.namespaces, info);
  if (text !== null) return { ok: false, text };
  const namespaces = topology.namespaces.filter((each) => each !== info);
  const lastDeleted = Math.max(namespace, topology.lastDeleted ?? 0);
  return { ok: true, topology: followedBy(topology, { namespaces, lastDeleted }) };
}
