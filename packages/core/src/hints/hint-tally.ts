/** Counters of hints for each target, since this process started. */
import type { OutcomeCode } from "../base/outcome.ts";
import type { MemberId } from "../model/member.ts";
import type { HintIndex } from "./hint-index.ts";

/** Status of the hints for one member. The counters run since this process started. */
export interface TargetStatus {
  readonly target: MemberId;
  /** Number of reference hints: keys replicated here that the target may lack. `copies` counts whole records kept on its behalf. */
  readonly references: number;
  readonly copies: number;
  readonly bytes: number;
  /** Age of the oldest hint, in ms; 0 if there is none. May be up to a second too high (see `HintAges`). */
  readonly oldestMs: number;
  readonly noted: number;
  readonly delivered: number;
  /** Number of references dropped at the hint limits. Anti-entropy repairs their keys later. */
  readonly dropped: number;
  /** Number of copies refused at the hint limits. This member did not acknowledge those writes. */
  readonly refused: number;
  /** Outcome of the last delivery; empty before the first. */
  readonly lastCode: OutcomeCode | "";
}

/** Totals of this member's hints over all targets. */
export type HintTotals = Omit<TargetStatus, "target" | "lastCode">;

export function hintTotals(targets: readonly TargetStatus[]): HintTotals {
  const sum = (of: (status: TargetStatus) => number): number =>
    targets.reduce((total, status) => total + of(status), 0);
  return {
    references: sum((status) => status.references),
    copies: sum((status) => status.copies),
    bytes: sum((status) => status.bytes),
    oldestMs: Math.max(0, ...targets.map((status) => status.oldestMs)),
    noted: sum((status) => status.noted),
    delivered: sum((status) => status.delivered),
    dropped: sum((status) => status.dropped),
    refused: sum((status) => status.refused),
  };
}

type Counts = Record<"noted" | "delivered" | "dropped" | "refused", number>;

export class HintTally {
  readonly #counts = new Map<MemberId, Counts>();

  of(target: MemberId): Counts {
    let counts = this.#counts.get(target);
    if (counts === undefined) {
      counts = { noted: 0, delivered: 0, dropped: 0, refused: 0 };
      this.#counts.set(target, counts);
    }
    return counts;
  }

  /** The status of each target, sorted by member id. */
  status(index: HintIndex, nowMs: number, codeOf: (target: MemberId) => OutcomeCode | ""): TargetStatus[] {
    const all = [...index.targets].map((hints) => ({
      target: hints.target,
      references: hints.counts.reference,
      copies: hints.counts.record,
      bytes: hints.bytes.reference + hints.bytes.record,
      oldestMs: hints.size === 0 ? 0 : Math.max(0, nowMs - hints.oldestMs),
      ...this.of(hints.target),
      lastCode: codeOf(hints.target),
    }));
    return all.toSorted((a, b) => a.target - b.target);
  }
}
