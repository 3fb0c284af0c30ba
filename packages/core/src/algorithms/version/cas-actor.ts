/**
 * The actor under which conditional writes get their dots. The values chosen for a key form one chain: each write builds on
 * the one before, whichever member proposed it. So their dots belong to one actor that no member owns, and a version vector entry for
 * this actor up to a clock says that all conditional writes up to that clock were seen. Using the proposer's own actor
 * would not work: a later plain write of that member covers all of that actor's dots, so a proposal that was not yet chosen would
 * count as seen.
 *
 * A region that takes over because the deciding region is lost may lack the latest writes of the chain. So it begins a
 * new actor, whose entry covers none of the old actor's dots: an old write that arrives later becomes a sibling instead of being
 * dropped. A region that takes over from a live region has all acknowledged writes, and continues the actor.
 */
import { CAS_MEMBER } from "../../model/member.ts";
import type { Epoch } from "../../model/topology.ts";
import type { Dot } from "./dot.ts";

const CAS_START = 1;

/** Returns the dot of a conditional write issued at `clock`. `actorEpoch` is when its actor began; 0 for the first actor. */
export function casDot(clock: number, actorEpoch: Epoch = 0): Dot {
  return { member: CAS_MEMBER, start: Math.max(CAS_START, actorEpoch), clock };
}
