/** Chooses the time at which a conditional request judges expiry, which matters when the clocks of regions differ (ADR 101). */
import type { Bytes } from "../../base/bytes.ts";
import type { MemberId } from "../../model/member.ts";
import type { Outcomes } from "../../algorithms/paxos/outcomes.ts";
import { issuerOf, termOf } from "../../algorithms/version/dot.ts";
import { versionsOf } from "../../algorithms/version/record.ts";
import type { BatchRules } from "./evaluate.ts";

/**
 * Returns `rules` with the time of the client's region, so that it does not matter where the proposer is. The time is held back
 * while the value is still live in the region that wrote it: otherwise a region that is ahead could take a lock from its holder.
 */
export function atRequestTime(
  rules: BatchRules,
  requester: MemberId,
  record: Bytes | null,
  outcomes: Outcomes,
): BatchRules {
  const { nowMs, regionOffsetMs, policy, limits } = rules;
  if (regionOffsetMs === null || policy === "merge") return rules;
  let requestMs = nowMs + regionOffsetMs(requester);
  for (const version of versionsOf(record)) {
    const { kind, dot, expiryMs } = version;
    if (kind !== "value" || expiryMs === 0 || expiryMs > requestMs) continue;
    const { ttlUpdate } = termOf(version);
    const last = ttlUpdate.clock > dot.clock ? ttlUpdate : { clock: dot.clock, member: issuerOf(dot) };
    // The writer of a conditional write whose outcome has been dropped is unknown, and counts as a member of this region.
    const writerMs = nowMs + regionOffsetMs(outcomes.requesterOf(last.clock) ?? last.member);
    // A region that is behind by more than the limit is disconnected, and must not keep its locks for longer than a dead one.
    if (expiryMs > writerMs && requestMs - writerMs <= limits.maxClockDriftMs) requestMs = expiryMs - 1;
  }
  return requestMs === nowMs ? rules : { ...rules, nowMs: requestMs };
}
