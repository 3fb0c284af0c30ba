/** What clients record, in the form in which the Go program in `packages/sim/porcupine` reads it. */

/** A Redis command without its key. */
export type Command = readonly [string, ...string[]];

/** A request that took effect, or may have. Those that failed with a definite error are not recorded. */
export interface RecordedRequest {
  readonly client: number;
  readonly member: number;
  /**
   * How the commands were sent: one alone, between MULTI and EXEC, or in a script. A WATCH has no commands.
   */
  readonly form: "command" | "transaction" | "script" | "watch";
  readonly commands: readonly Command[];
  /** A reply for each command; null if the outcome is unknown. */
  readonly replies: readonly string[] | null;
  /**
   * Identifies a WATCH within its key (1 to 63), in the WATCH itself and in the requests that follow it.
   * Otherwise 0.
   */
  readonly watch: number;
  /** Whether the replies may come from an earlier state of the key. Such a request has changed nothing. */
  readonly mayBeStale?: boolean;
  readonly callUs: number;
  /** Null if the outcome is unknown. */
  readonly returnUs: number | null;
}

export interface KeyHistory {
  readonly key: string;
  readonly requests: RecordedRequest[];
}
