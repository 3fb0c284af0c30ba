import { DEFAULT_LIMITS, type MemberApi } from "@kvorum/core";

/** Timeout of a topology change, in ms. Never below the built-in default, even if the timeout for clients is configured shorter. */
export function changeTimeoutMs({ limits }: MemberApi): number {
  return Math.max(limits.timeoutMsDefault, DEFAULT_LIMITS.timeoutMsDefault);
}
