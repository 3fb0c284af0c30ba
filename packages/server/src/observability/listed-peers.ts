/**
 * Chooses the peers that a member's status and metrics describe one by one. If every member listed every
 * peer, monitoring would grow with the square of the members.
 *
 * If each of 888 members described its link to every other, one `kvorum status` would collect 96 MB, and
 * Prometheus 5.5 million series. So a member with more than 12 peers lists only some: four examples for each
 * kind of problem, and its best link to each region.
 *
 * Examples alone could hide one broken link among those to a dead zone. The status therefore also has the IDs
 * of all other peers, as ranges grouped by state, from which `kvorum status` names every broken link. This
 * takes a few bytes for each range, and is the only part that can grow with the cluster. The console uses
 * only the examples, because a member that serves clients would have to evaluate all pairs.
 *
 * For the same reason, `kvorum status` fetches the advice about unreachable members from only one member. The
 * latency histogram has a row for each kind of command, because a row is 21 series, and an application easily
 * uses 20 commands.
 */
import type { MemberId, MemberStatus, PeerStatus, Topology } from "@kvorum/core";
import { CLOCK_OFFSET_MS, type PeerGroup, idRanges } from "./peer-groups.ts";

/** A member with no more peers than this lists them all. */
const ALL_LISTED_MAX = 12;
/** Otherwise it lists this many peers for each kind of problem. */
const EXAMPLES_MAX = 4;

type Members = Topology["members"];

const examples = <T>(list: readonly T[]): T[] => list.slice(0, EXAMPLES_MAX);

/**
 * Returns examples of each kind of problem, and the best link to each region. The choice changes only when
 * the state of a link does, so that time series continue. Each member prefers the peers that follow it by ID,
 * so that different members list different peers.
 */
export function listedPeers({ id: self, peers }: MemberStatus, members: Members): readonly PeerStatus[] {
  if (peers.length <= ALL_LISTED_MAX) return peers;
  const regions = new Map(members.map(({ id, region }) => [id, region]));
  const rank = ({ id }: PeerStatus): number =>
    (regions.get(id) === regions.get(self) ? 0 : 2) + Number(id < self);
  const ordered = peers.toSorted((a, b) => rank(a) - rank(b) || a.id - b.id);
  const bestLinks = new Map<string | undefined, PeerStatus>();
  for (const peer of ordered.toSorted((a, b) => badness(a) - badness(b)))
    if (!bestLinks.has(regions.get(peer.id))) bestLinks.set(regions.get(peer.id), peer);
  const listed = new Set([
    ...bestLinks.values(),
    ...examples(ordered.filter(({ state }) => state === "refused")),
    ...examples(ordered.filter(({ state }) => state !== "refused" && state !== "up")),
    ...examples(ordered.filter((peer) => peer.state === "up" && skewOf(peer) !== 0)),
    ...examples(ordered.filter(({ unsteady }) => unsteady !== null)),
  ]);
  return peers.filter((peer) => listed.has(peer));
}

function badness({ state, code }: PeerStatus): number {
  if (state === "up") return 0;
  return state === "recovering" || state === "stalled" || code === "SLOW" ? 1 : 2;
}

/** 1 if the peer's clock is ahead by enough for a warning, -1 if it is behind, and otherwise 0. */
function skewOf({ clockOffsetMs }: PeerStatus): number {
  return Math.abs(clockOffsetMs) < CLOCK_OFFSET_MS ? 0 : Math.sign(clockOffsetMs);
}

export type ReportedStatus = Omit<MemberStatus, "maintenance"> & {
  /** `KV.ADMIN HINTS` lists the hints for each target. */
  readonly maintenance: Omit<MemberStatus["maintenance"], "hints">;
  /** The peers that are not in `peers`. Absent if there are none. */
  readonly otherPeers?: readonly PeerGroup[];
};

/** Shortens a status's lists of members to those that a finding could be about, and the `wanted` ones. */
export function reportedStatus(
  status: MemberStatus,
  members: Members,
  wanted: readonly string[],
): ReportedStatus {
  const { peers, tombstoneGc } = status;
  const { hints: _, ...maintenance } = status.maintenance;
  if (peers.length <= ALL_LISTED_MAX) return { ...status, maintenance };
  const up = new Map(peers.flatMap((peer) => (peer.state === "up" ? [[peer.id, peer]] : [])));
  const exchanges = examples(
    maintenance.exchanges
      .filter(({ peer }) => up.has(peer))
      .toSorted((a, b) => b.verifiedAgeMs - a.verifiedAgeMs),
  );
  const slowest = [...up.values()].toSorted((a, b) => b.roundTripMs - a.roundTripMs).slice(0, 1);
  const listed = new Set([
    ...wanted,
    ...[...listedPeers(status, members), ...exchanges, ...slowest].map(({ name }) => name),
  ]);
  const goals = maintenance.goals.map((goal) => ({
    ...goal,
    awaited: examples(goal.awaited),
    absent: examples(goal.absent),
  }));
  return {
    ...status,
    peers: peers.filter(({ name }) => listed.has(name)),
    otherPeers: groupsOf(peers.filter(({ name }) => !listed.has(name))),
    maintenance: { ...maintenance, exchanges, goals },
    tombstoneGc: { ...tombstoneGc, awaited: examples(tombstoneGc.awaited) },
  };
}

function groupsOf(peers: readonly PeerStatus[]): PeerGroup[] {
  const groups = new Map<string, { readonly first: PeerStatus; readonly ids: MemberId[] }>();
  for (const peer of peers) {
    const key = `${peer.state} ${peer.code} ${skewOf(peer)}`;
    const group = groups.get(key) ?? { first: peer, ids: [] };
    groups.set(key, group);
    group.ids.push(peer.id);
  }
  return [...groups.values()].map(({ first: { state, code, clockOffsetMs }, ids }) => ({
    state,
    code,
    clockOffsetMs,
    count: ids.length,
    ids: idRanges(ids),
  }));
}
