/** The outcomes of the applications' requests, and what an event has cost them. */

export const POLICIES = ["siblings", "merge", "strong"] as const;
/** A policy's name stands for `GET` and `SET` under it. `INCR` runs under the default policy. */
export const WORKLOADS = ["siblings", "INCR", "merge", "strong"] as const;

export type Policy = (typeof POLICIES)[number];
export type Workload = (typeof WORKLOADS)[number];

export interface Outcome {
  readonly region: string;
  readonly workload: Workload;
  /** When the request was due to be sent, by `nowMs`. */
  readonly dueMs: number;
  /** The error, "slow" if there was no reply within a second, or "" for a good request. */
  readonly failure: string;
}

export interface Period {
  readonly fromMs: number;
  readonly toMs: number;
}

export interface Cost {
  /** The seconds lost at the start and at the end of an event. Half the requests for 2 s count as 1 s. */
  readonly fixedSeconds: number;
  /** The bad requests, and all requests, while the event went on after its start. */
  readonly runningBad: number;
  readonly runningSent: number;
}

/** Reads the monotonic clock, which all processes of the machine share. */
export function nowMs(): number {
  return Number(process.hrtime.bigint()) / 1e6;
}

export function isWithin({ fromMs, toMs }: Period, { dueMs }: Outcome): boolean {
  return fromMs <= dueMs && dueMs < toMs;
}

/** `outcomes` are those of one workload. `running` is a part of the `whole` event, and may be empty. */
export function costOf(outcomes: readonly Outcome[], whole: Period, running: Period): Cost {
  const all = outcomes.filter((outcome) => isWithin(whole, outcome));
  const meanwhile = all.filter((outcome) => isWithin(running, outcome));
  const secondsPerRequest = (whole.toMs - whole.fromMs) / 1000 / all.length;
  return {
    fixedSeconds: Math.round(100 * (countBad(all) - countBad(meanwhile)) * secondsPerRequest) / 100,
    runningBad: countBad(meanwhile),
    runningSent: meanwhile.length,
  };
}

function countBad(outcomes: readonly Outcome[]): number {
  return outcomes.filter(({ failure }) => failure !== "").length;
}
