/** Tracks the workers of one journal reader. A reader is only as far as its slowest worker (design/backup.md#reading-journals). */
import { assert } from "../../base/assert.ts";
import { type JournalRequest, NO_REPORT, type ReaderReport } from "./journal-call.ts";

export interface BackupProgress extends ReaderReport {
  /** 1 until a worker has called. */
  readonly workers: number;
  /** The numbers of the workers that are more than a minute off or have not reported, oldest first. */
  readonly lateWorkers: readonly number[];
}

interface WorkerState extends ReaderReport {
  /** The last commit group that the worker has saved. */
  readonly savedRound: number;
}

/** A worker that has not called since the member started may need any segment. */
const SILENT: WorkerState = { savedRound: 0, ...NO_REPORT };
/** A worker stores a chunk every 10 seconds. */
const LATE_MS = 60_000;

export class ReaderWorkers {
  #workers = [SILENT];

  /** The last commit group that all workers have saved. */
  get savedRound(): number {
    return Math.min(...this.#workers.map(({ savedRound }) => savedRound));
  }

  onRequest(request: JournalRequest, savedRound: number): void {
    const { worker, completeMs, restoreTestedMs, gapFromMs, gapToMs } = request;
    assert(worker.number >= 1 && worker.number <= worker.count, "a worker is numbered from 1 to the count");
    // With another count, each number stands for other slots, so the earlier reports no longer apply.
    if (worker.count !== this.#workers.length)
      this.#workers = new Array<WorkerState>(worker.count).fill(SILENT);
    this.#workers[worker.number - 1] = { savedRound, completeMs, restoreTestedMs, gapFromMs, gapToMs };
  }

  progress(nowMs: number): BackupProgress {
    const workers = this.#workers;
    const { gapFromMs, gapToMs } = workers.reduce((a, b) => (b.gapToMs > a.gapToMs ? b : a));
    // A worker that was never started comes before those that are still taking their first snapshot.
    const late = workers
      .map((state, at) => ({ number: at + 1, ms: state === SILENT ? -1 : state.completeMs }))
      .filter(({ ms }) => ms <= 0 || Math.abs(nowMs - ms) > LATE_MS);
    return {
      completeMs: Math.min(...workers.map(({ completeMs }) => completeMs)),
      restoreTestedMs: Math.max(...workers.map(({ restoreTestedMs }) => restoreTestedMs)),
      gapFromMs,
      gapToMs,
      workers: workers.length,
      lateWorkers: late.sort((a, b) => a.ms - b.ms).map(({ number }) => number),
    };
  }
}
