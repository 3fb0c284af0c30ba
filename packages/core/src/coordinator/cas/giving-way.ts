/**
 * Decides when a proposer leaves the requests that it was offered to the first reachable region
 * (design/regions.md#two-round-trips): if a region other than theirs is using the key. Proposers in several
 * regions would preempt each other for as long as the key is hot.
 */
import type { MemberId } from "../../model/member.ts";
import type { Ballot } from "../../algorithms/paxos/ballot.ts";
import { regionOf } from "../../algorithms/ring/regions.ts";
import { HLC_TICKS } from "../../algorithms/version/hlc.ts";
import type { CoordinatorDeps } from "../operation/coordination.ts";
import type { Acceptors } from "./acceptors.ts";
import type { Batch } from "./batch.ts";
import { farthestMs } from "./deciding-regions.ts";

/**
 * A key counts as contended for this long after another region has used it, and for at least three rounds.
 */
const CONTENDED_MS = 1_000;
const CONTENDED_ROUND_TRIPS = 6;

export const GAVE_WAY = "another region is writing the key; nothing was written; retry";

/** `outbid` is the highest ballot for which an acceptor has refused this proposer. */
export function givesWay(deps: CoordinatorDeps, acceptors: Acceptors, batch: Batch, outbid: Ballot): boolean {
  const { topology, clock, peers, acceptor } = deps;
  if (!batch.mayGiveWay) return false;
  const windowMs = Math.max(CONTENDED_MS, CONTENDED_ROUND_TRIPS * farthestMs(peers, acceptors.members));
  const users = acceptor.usersSince(acceptors.where.storageKey, clock.reading() - windowMs * HLC_TICKS);
  // The floor of an acceptor is a ballot of no member, and so of no region.
  const own = [-1, regionOf(topology, batch.jobs[0]?.requester ?? 0)];
  const isRemote = (member: MemberId): boolean => !own.includes(regionOf(topology, member));
  return [outbid.member, ...users].some(isRemote);
}
