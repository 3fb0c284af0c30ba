/** Default quorums, durability and timeout of a connection, set by `KV.DEFAULTS`. */
import { ALL, EACH_QUORUM, QUORUM, type Durability, type FallbackUse, type Limits } from "@kvorum/core";

export interface RequestDefaults {
  /** Replicas that must answer a read: 1 or more, `QUORUM`, `EACH_QUORUM` or `ALL`. */
  readonly r: number;
  /** Replicas that must acknowledge a write: 1 or more, `QUORUM`, `EACH_QUORUM` or `ALL`. */
  readonly w: number;
  readonly durability: Durability;
  readonly fallbacks: FallbackUse;
  readonly timeoutMs: number;
}

export function initialDefaults(limits: Limits): RequestDefaults {
  return {
    r: QUORUM,
    w: QUORUM,
    durability: "fsync",
    fallbacks: "allow",
    timeoutMs: limits.requestTimeoutMs,
  };
}

/** Formats R or W as command options spell it: `quorum`, `each_quorum`, `all` or a number. */
export function replicasText(replicas: number): string {
  if (replicas === QUORUM) return "quorum";
  if (replicas === EACH_QUORUM) return "each_quorum";
  return replicas === ALL ? "all" : String(replicas);
}
