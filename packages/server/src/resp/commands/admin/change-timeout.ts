import { DEFAULT_LIMITS, type MemberApi } from "@kvorum/core";

/** How long a change of the topology may take, in ms. A timeout that was shortened for clients does not shorten it. */
export function changeTimeoutMs({ limits }: MemberApi): number {
  return Math.max(limits.timeoutMsDefault, DEFAULT_LIMITS.timeoutMsDefault);
}
