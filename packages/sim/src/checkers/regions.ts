/**
 * Projects a history onto one region, to check the guarantees that the region gives its own clients. They do
 * not wait for other regions, so a write in another region may become visible at any time or never, like a
 * write with an unknown outcome.
 */
import type { MemberId } from "@kvorum/core";
import type { History, Operation } from "../history/history.ts";

/** `members` are the members of the region whose view is returned. */
export function seenInRegion(history: History, members: readonly MemberId[]): History {
  const isHere = ({ holders, standIns, answered, member }: Operation): boolean =>
    members.includes(holders[0] ?? standIns[0] ?? answered[0] ?? member);
  // A write refused with CONFLICT is not held against the region. Its client may have seen more than the
  // coordinator has, because other regions deliver records to any replica.
  const operations = history.operations.map((each) => {
    // The replicas of several regions acknowledge a conditional write.
    const holders = each.holders.filter((holder) => members.includes(holder));
    if (holders.length > 0) return { ...each, holders };
    return isHere(each) && each.code !== "CONFLICT" ? each : asElsewhere(each);
  });
  // Copy these explicitly: on a `HistoryRecorder` they are getters, which the spread below would miss.
  const { lostDisks, powerCuts } = history;
  return { ...history, lostDisks, powerCuts, operations };
}

function asElsewhere(operation: Operation): Operation {
  const { kind, ending, wroteNothing } = operation;
  const mayBeSeen = kind !== "get" && ending !== "failed" && !wroteNothing;
  const nothing = { holders: [], standIns: [], answered: [], isAfterHealing: false, isInTime: true };
  return {
    ...operation,
    ...nothing,
    wasLate: false,
    code: "ELSEWHERE",
    ending: mayBeSeen ? "unknown" : "failed",
    endedUs: mayBeSeen ? Infinity : operation.endedUs,
  };
}
