/** The jobs of one key that a proposer decides together. A batch may take several attempts (`attempt.ts`). */
import type { Epoch } from "../../model/topology.ts";
import type { ConditionalJob } from "./conditional-job.ts";

export const BATCH_MAX = 256;

export class Batch {
  jobs: ConditionalJob[];
  /** When the batch began, in monotonic ms. */
  readonly beganMs: number;
  /** The epoch since which the key's current regions decide it. The batch ends when that changes. */
  readonly decidingSince: Epoch;
  /** The failed attempts, and the longest time that an acceptor took to answer. Both set the backoff. */
  failures = 0;
  answerMs = 0;
  /** Whether a proposal has left out a reply for its size, so that only this proposer can give it. */
  hasUnrecordedReply = false;
  readonly #queue: ConditionalJob[];

  /** Takes jobs from the head of `queue`, skipping ended ones. The batch is empty only if none is left. */
  constructor(queue: ConditionalJob[], beganMs: number, decidingSince: Epoch) {
    this.jobs = [];
    while (this.jobs.length === 0 && queue.length > 0)
      this.jobs = queue.splice(0, BATCH_MAX).filter(({ isDone }) => !isDone);
    this.#queue = queue;
    this.beganMs = beganMs;
    this.decidingSince = decidingSince;
  }

  /** Whether a proposal for these jobs may still be chosen. Only a higher ballot settles their outcome. */
  get hasProposed(): boolean {
    return this.jobs.some(({ isProposed }) => isProposed);
  }

  /** Whether all jobs are reads that a prepare without a ballot may answer. */
  get isRead(): boolean {
    return this.jobs.every(({ isRead, envelope }) => isRead && !envelope.mustRecord);
  }

  /** Whether the requesters can take all jobs to another region without losing anything. */
  get mayGiveWay(): boolean {
    return !this.hasUnrecordedReply && this.jobs.every(({ isOffer }) => isOffer);
  }

  /** Adds the jobs that have been queued since the batch began. Returns whether there were any. */
  takeQueued(): boolean {
    const { length } = this.jobs;
    this.jobs = [...this.jobs, ...this.#queue.splice(0, BATCH_MAX - length).filter(({ isDone }) => !isDone)];
    return this.jobs.length > length;
  }

  /** The latest deadline of the jobs, in monotonic ms. */
  get lastMs(): number {
    return this.jobs.reduce((latest, { deadlineMs }) => Math.max(latest, deadlineMs), 0);
  }

  /** Drops the jobs that have timed out, whose clients may have been told that nothing was written. */
  dropTimedOut(): void {
    this.jobs = this.jobs.filter(({ isDone }) => !isDone);
  }

  /** Keeps the first `count` jobs, and returns the others to the head of the queue. */
  keepFirst(count: number): void {
    this.#queue.unshift(...this.jobs.splice(count));
  }
}
