/** Checks that two runs of a seed are identical, and finds the first checkpoint where they differ. */
import type { SeedReport } from "./run-seed.ts";
import { EVENTS_PER_CHECKPOINT } from "../environment/event-log.ts";

/** The hashes that identify a run. */
export type RunTrail = Pick<SeedReport, "checkpoints" | "digest">;

/** Describes the first checkpoint at which two runs differ. Returns null if the runs are identical. */
export function firstDivergence(a: RunTrail, b: RunTrail): string | null {
  const shorter = Math.min(a.checkpoints.length, b.checkpoints.length);
  for (let index = 0; index < shorter; index++) {
    const one = a.checkpoints[index] ?? "";
    const other = b.checkpoints[index] ?? "";
    if (one !== other) return words(index, `checkpoint ${index + 1}`, one, other);
  }
  if (a.checkpoints.length !== b.checkpoints.length) {
    const ending = ({ checkpoints }: RunTrail) => checkpoints[shorter] ?? "already ended";
    return words(shorter, `checkpoint ${shorter + 1}`, ending(a), ending(b));
  }
  return a.digest === b.digest ? null : words(shorter, "the end", a.digest, b.digest);
}

function words(checkpointsEqual: number, place: string, one: string, other: string): string {
  const first = checkpointsEqual * EVENTS_PER_CHECKPOINT + 1;
  const last = (checkpointsEqual + 1) * EVENTS_PER_CHECKPOINT;
  return `the runs diverge in entries ${first} to ${last} of the event log: at ${place} one has ${one}, the other ${other}`;
}
