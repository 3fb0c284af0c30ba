/** The measurements that `dilate.c` records for one member: event-loop iterations and journal fsyncs. */
import { readFileSync, writeFileSync } from "node:fs";

// The layout of the file is that of `Trace` in dilate.c.
const HEAD_FIELDS = 3;
const WAIT_BUCKETS = 4_000;
const WAIT_BUCKET_MS = 0.025;
const EMPTY = new BigInt64Array(HEAD_FIELDS + WAIT_BUCKETS);

export interface TraceReport {
  /** The CPU time of the longest event-loop iteration. Time in which the thread did not run is not included. */
  readonly turnMs: number;
  /** The most kilobytes of the journal that one fsync covered. */
  readonly roundKb: number;
  /** The p99 of the time from a write of the journal to the start of its fsync. It is at most 100 ms, and 0 without fsyncs. */
  readonly syncWaitMs: number;
}

export class Trace {
  /** Marks a process as a member, so that the library paces and traces it. */
  readonly environment: NodeJS.ProcessEnv;
  readonly #file: string;

  constructor(file: string) {
    this.#file = file;
    this.environment = { BENCH_TRACE: file };
    writeFileSync(file, EMPTY);
  }

  /** Records the event-loop iterations and writes that begin from now on. */
  begin(): void {
    this.#overwrite(EMPTY.with(0, process.hrtime.bigint()));
  }

  end(): TraceReport {
    this.#overwrite(BigInt64Array.of(0n));
    const fields = new BigInt64Array(Uint8Array.from(readFileSync(this.#file)).buffer);
    const [, iterationNs = 0, commitGroupBytes = 0, ...waits] = Array.from(fields, Number);
    let rank = 0.99 * waits.reduce((sum, count) => sum + count, 0);
    const bucket = waits.findIndex((count) => (rank -= count) < 0);
    return {
      turnMs: iterationNs / 1e6,
      roundKb: commitGroupBytes / 1e3,
      syncWaitMs: (bucket + 1) * WAIT_BUCKET_MS,
    };
  }

  /** The member has the file mapped into memory, and would crash if it were truncated. */
  #overwrite(fields: BigInt64Array): void {
    writeFileSync(this.#file, fields, { flag: "r+" });
  }
}
