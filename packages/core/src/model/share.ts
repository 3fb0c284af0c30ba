/** Identifies the workers that divide the slots of a backup, restore or verification. */

/** One of `count` equal parts, such as worker 2 of 4. `number` counts from 1, as it does in all messages. */
export interface Share {
  readonly number: number;
  readonly count: number;
}

export const WHOLE: Share = { number: 1, count: 1 };

/** The highest number of workers of a backup, restore or verification. */
export const WORKERS_MAX = 256;
