/** Tracks the workers of one journal reader, to find the slowest (design/backup.md#reading-journals). */
import { assert } from "../base/assert.ts";
import type { HybridClock } from "../algorithms/version/hlc.ts";
import type { Timers } from "../control/timers.ts";
import { type JournalRequest, NO_REPORT, type ReaderReport } from "./journal-call.ts";

export interface ReaderWorkersDeps {
  readonly timers: Pick<Timers, "nowMs">;
  readonly clock: Pick<HybridClock, "nowMs">;
}

export interface BackupProgress extends Omit<ReaderReport, "completeFromMs"> {
  /** 1 until a worker has called. */
  readonly workers: number;
  /** The numbers of the workers that are more than a minute off or have not reported, oldest first. */
  readonly lateWorkers: readonly number[];
  /** The workers that have not called for a minute, unlike those that take their first snapshot. */
  readonly silentWorkers: readonly number[];
}

interface WorkerState extends ReaderReport {
  /** The last commit group that the worker has saved. */
  readonly savedCommit: number;
  /** The commit group after which the worker has last asked to read. */
  readonly readCommit: number;
  /** When the worker last called, in monotonic ms. */
  readonly calledMs: number;
}

/** A worker that has not called since the member started may need any segment. */
const SILENT: WorkerState = { savedCommit: 0, readCommit: 0, calledMs: -Infinity, ...NO_REPORT };
/** A worker stores a chunk every 10 seconds. */
const LATE_MS = 60_000;

export class ReaderWorkers {
  readonly #deps: ReaderWorkersDeps;
  #workers = [SILENT];
  /** The latest instant that was seen to be restorable by all workers. */
  #completeMs = 0;

  constructor(deps: ReaderWorkersDeps) {
    this.#deps = deps;
  }

  /** The last commit group that all workers have saved. */
  get savedCommit(): number {
    return Math.min(...this.#workers.map(({ savedCommit }) => savedCommit));
  }

  /** The last commit group that all running workers have read; Infinity for a single worker. */
  get readCommit(): number {
    const sharing = this.#workers.length === 1 ? [] : this.#workers.filter((state) => !this.#isSilent(state));
    return Math.min(...sharing.map(({ readCommit }) => readCommit));
  }

  onRequest(request: JournalRequest, savedCommit: number): void {
    const { worker, from, completeFromMs, completeMs, restoreTestedMs, gapFromMs, gapToMs } = request;
    assert(worker.number >= 1 && worker.number <= worker.count, "a worker is numbered from 1 to the count");
    // With another count, each number stands for other slots, so the earlier reports no longer apply.
    if (worker.count !== this.#workers.length)
      this.#workers = Array.from({ length: worker.count }, () => SILENT);
    const calledMs = this.#deps.timers.nowMs();
    this.#workers[worker.number - 1] = {
      savedCommit,
      readCommit: from?.commit ?? Infinity,
      calledMs,
      completeFromMs,
      completeMs,
      restoreTestedMs,
      gapFromMs,
      gapToMs,
    };
    // The end of the slowest worker may lie in a gap of another, or before its first snapshot.
    const untilMs = Math.min(...this.#workers.map((state) => state.completeMs));
    const isCommon = this.#workers.every((state) => state.completeFromMs <= untilMs);
    if (isCommon || untilMs < this.#completeMs) this.#completeMs = isCommon ? untilMs : 0;
  }

  progress(): BackupProgress {
    const { clock } = this.#deps;
    const workers = this.#workers.map((state, at) => ({ ...state, number: at + 1 }));
    // Workers notice the same loss at slightly different times, so their gaps are joined where they overlap.
    const { gapFromMs, gapToMs } = workers
      .toSorted((a, b) => b.gapToMs - a.gapToMs)
      .reduce((latest, gap) =>
        gap.gapToMs > latest.gapFromMs && gap.gapFromMs < latest.gapFromMs
          ? { ...latest, gapFromMs: gap.gapFromMs }
          : latest,
      );
    const silent = workers.filter((state) => this.#isSilent(state));
    // Stopped workers come before the others that have no restore point, because they are the likelier cause.
    const late = [...new Set([...silent, ...workers])]
      .filter(({ completeMs }) => completeMs === 0 || Math.abs(clock.nowMs() - completeMs) > LATE_MS)
      .sort((a, b) => a.completeMs - b.completeMs);
    return {
      completeMs: this.#completeMs,
      restoreTestedMs: Math.max(...workers.map(({ restoreTestedMs }) => restoreTestedMs)),
      gapFromMs,
      gapToMs,
      workers: workers.length,
      lateWorkers: late.map(({ number }) => number),
      silentWorkers: silent.map(({ number }) => number),
    };
  }

  #isSilent({ calledMs }: WorkerState): boolean {
    return this.#deps.timers.nowMs() - calledMs > LATE_MS;
  }
}
