/** Translates dots into the names of members and regions, and times (design/versions.md#actors). */
import {
  CAS_MEMBER,
  type Dot,
  type MemberId,
  type NamespaceId,
  POLICIES,
  SHARED_MEMBER,
  type Topology,
  type Version,
  issuerOf,
  latestWriteOf,
  msOfHlc,
  regionOfStart,
} from "@kvorum/core";

/**
 * Names the writer of a version as precisely as its dot allows. That is the coordinator of a plain write, and
 * the region of a write under `merge`. Any other conditional write has no known writer, because one member
 * can complete the proposal of another.
 */
export function writerOf(dot: Dot, topology: Topology, namespace: NamespaceId): string {
  if (dot.member === CAS_MEMBER) return "Paxos";
  const issuer = issuerOf(dot);
  const member = topology.members.find(({ id }) => id === issuer);
  const isMerge = topology.namespaces.some(
    ({ id, policy }) => id === namespace && POLICIES[policy].decidedBy === "each",
  );
  // Under `merge`, the dot names the member that began the region's actor, and not the writer.
  if (isMerge) return member?.region ?? `the region of ${formerMember(issuer)}`;
  return member?.name ?? formerMember(issuer);
}

/**
 * Who wrote a version's value, or else deleted it, and when. Under `merge`, the version's own dot may be that
 * of a TTL update or of a stored join, so the write is looked up among those that it includes.
 */
export function writeOf(
  version: Version,
  topology: Topology,
  namespace: NamespaceId,
): { readonly writer: string; readonly writtenMs: number } {
  const write = latestWriteOf(version);
  const { dot, merge } = write === null ? version : { dot: write, merge: undefined };
  const clock = merge === undefined ? 0 : Math.max(merge.changed, merge.reset.clock, merge.expirySet.clock);
  const active = merge?.seen.filter((actor) => actor.start <= clock && clock <= actor.clock) ?? [];
  if (active.length === 0)
    return { writer: writerOf(dot, topology, namespace), writtenMs: msOfHlc(dot.clock) };
  // `seen` has only each actor's last write. If a later one changed nothing, several actors may fit.
  const exact = active.filter((actor) => actor.clock === clock);
  const writers = (exact.length > 0 ? exact : active).map((actor) => writerOf(actor, topology, namespace));
  return { writer: [...new Set(writers)].join(" or "), writtenMs: msOfHlc(clock) };
}

/** Names the actor of a version vector entry. A region's shared actor is named after the region. */
export function actorOf(entry: Dot, topology: Topology, namespace: NamespaceId): string {
  if (entry.member !== SHARED_MEMBER) return writerOf(entry, topology, namespace);
  const region = regionOfStart(entry.start);
  return topology.regions.find(({ id }) => id === region)?.name ?? `former region ${region}`;
}

function formerMember(id: MemberId): string {
  return `former member ${id}`;
}
