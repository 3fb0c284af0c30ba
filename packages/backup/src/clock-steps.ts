/**
 * Keeps restores in the order of events when the cluster's wall clock is stepped
 * (design/backup.md#reading-journals). Every journal entry has a time, which may jump, and a stamp, which
 * advances steadily. A backup records where the two diverge, and a restore corrects the times accordingly.
 */
import {
  CLOCK_STEP_MS,
  HLC_TICKS,
  type JournalTime,
  fields,
  list,
  moment,
  msOfHlc,
} from "@kvorum/core/for-backup";

/** Two consecutive readings of one member, between which its clock was stepped. */
export interface ClockStep {
  readonly from: JournalTime;
  readonly to: JournalTime;
}

/** Stamps jump too, when a member restarts or adopts another's clock, but by less than this. */
const STAMP_JUMP_MS = 60_000;
const STEPS_MAX = 0xffff;
export const clockSteps = list(fields<ClockStep>({ from: moment, to: moment }), STEPS_MAX);

function offsetOf({ stamp, ms }: JournalTime): number {
  return ms - msOfHlc(stamp);
}

/** Positive for a step forward. */
function sizeOf({ from, to }: ClockStep): number {
  return offsetOf(to) - offsetOf(from);
}

function isNear(one: JournalTime, other: JournalTime): boolean {
  const apartMs = Math.max(Math.abs(one.ms - other.ms), Math.abs(one.stamp - other.stamp) / HLC_TICKS);
  return apartMs <= CLOCK_STEP_MS;
}

/** Returns `steps` with the step between two consecutive readings of a member, if there is one. */
export function withStep(
  steps: readonly ClockStep[],
  from: JournalTime,
  to: JournalTime,
): readonly ClockStep[] {
  const size = offsetOf(to) - offsetOf(from);
  const isBack = size < -STAMP_JUMP_MS || (size < -CLOCK_STEP_MS && to.ms < from.ms - CLOCK_STEP_MS);
  if (from.stamp === 0 || to.stamp === 0 || !(isBack || size > CLOCK_STEP_MS)) return steps;
  const step = { from: { stamp: from.stamp, ms: from.ms }, to: { stamp: to.stamp, ms: to.ms } };
  // All members report the same step, so it is stored once, wide enough for all of them.
  const same = steps.findLastIndex((each) => isNear(each.from, from) && isNear(each.to, to));
  const known = steps[same];
  if (known === undefined) return [...steps, step].slice(-STEPS_MAX);
  return steps.with(same, {
    from: known.from.stamp <= from.stamp ? known.from : step.from,
    to: known.to.stamp >= to.stamp ? known.to : step.to,
  });
}

/** A stream's time. The latest clock reading is trusted, so a step that was reversed was an error. */
export class ClockTimeline {
  /** Steps back that corrected the clock, and steps back that made it wrong. */
  readonly #corrections: ClockStep[] = [];
  readonly #errors: ClockStep[] = [];
  /** The periods in which the archive cannot tell which writes came before an instant. */
  readonly uncertain: { readonly fromMs: number; readonly toMs: number }[] = [];

  constructor(steps: readonly ClockStep[]) {
    const trusted: ClockStep[] = [];
    const reversing = new Set<ClockStep>();
    const reversed: ClockStep[] = [];
    for (const step of steps.toSorted((a, b) => b.to.stamp - a.to.stamp)) {
      const isClose = (one: JournalTime, other: JournalTime): boolean =>
        Math.abs(offsetOf(one) - offsetOf(other)) < Math.abs(sizeOf(step)) / 2;
      const reversals = trusted.filter(({ from, to }) => isClose(from, step.to) && isClose(to, step.from));
      for (const each of reversals) reversing.add(each);
      const first = reversals.at(-1);
      if (first === undefined) trusted.push(step);
      else {
        reversed.push({ from: step.from, to: first.to });
        this.uncertain.push({ fromMs: step.from.ms, toMs: first.to.ms });
        if (sizeOf(step) < 0) this.#errors.push(step);
      }
    }
    for (const step of trusted) {
      // A member's clock may reach a wrong time in several steps, none of which corrects it.
      const isWithinError = reversed.some(
        ({ from, to }) => from.stamp <= step.from.stamp && step.to.stamp < to.stamp,
      );
      if (isWithinError && !reversing.has(step)) continue;
      if (sizeOf(step) < 0) this.#corrections.push(step);
      // A lasting step back repeats a period, and a lasting step forward skips one.
      if (!reversing.has(step) && (sizeOf(step) < 0 || sizeOf(step) > STAMP_JUMP_MS))
        this.uncertain.push({
          fromMs: Math.min(step.from.ms, step.to.ms),
          toMs: Math.max(step.from.ms, step.to.ms),
        });
    }
  }

  /** True if `timeOf` changes no time. */
  get isSteady(): boolean {
    return this.#corrections.length === 0 && this.#errors.length === 0;
  }

  /** The time of a moment, corrected so that it is consistent with the order of the surrounding events. */
  timeOf({ stamp, ms }: JournalTime): number {
    let timeMs = ms;
    for (const { from } of this.#errors) if (stamp > from.stamp) timeMs = Math.max(timeMs, from.ms);
    for (const { to } of this.#corrections) if (stamp <= to.stamp) timeMs = Math.min(timeMs, to.ms);
    return timeMs;
  }
}
