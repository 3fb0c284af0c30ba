/** Estimates the latency of a key's deciding regions, and explains a takeover. */
import type { Bytes } from "../../base/bytes.ts";
import type { MemberId } from "../../model/member.ts";
import type { Peers } from "../../replication/replica/peers.ts";
import { namesOfRegions } from "../../algorithms/ring/regions.ts";
import type { CoordinatorDeps } from "../operation/coordination.ts";

/** The longest round trip to any of these members that can be reached, in ms. */
export function farthestMs(peers: Peers, members: readonly MemberId[]): number {
  return Math.max(0, ...members.map((member) => (peers.reachable(member) ? peers.roundTripMs(member) : 0)));
}

export function takeoverText({ topology, placement }: CoordinatorDeps, storageKey: Bytes): string {
  const names = namesOfRegions(topology, placement.decisionOfRecordKey(storageKey).regions);
  const who = names.length === 1 ? `region ${names.join()} is` : `the regions ${names.join(", ")} are`;
  return `${who} taking over conditional writes; nothing was written; retry`;
}
