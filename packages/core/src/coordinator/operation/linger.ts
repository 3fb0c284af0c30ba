/**
 * After a busy round, the next write of a hot key waits a moment for the clients that have just been
 * answered, because they usually ask again (`shared-rounds.ts`). A round that began without them would split
 * the clients into two groups that take turns, which doubles the messages and fsyncs for each request.
 * Compare `commit_delay` in PostgreSQL and `linger.ms` in Kafka.
 */

const LINGER_MS_MAX = 5;
const ANSWERED_MIN = 4;

/** Number of waiting requests at which the next round stops lingering and begins. 0 means do not linger. */
export function lingerTarget(answered: number, waiting: number): number {
  return answered < ANSWERED_MIN ? 0 : answered + waiting;
}

/** The longest wait after a round of `roundMs`. Waiting longer than a round would not pay off. */
export function lingerMs(roundMs: number): number {
  return Math.min(roundMs, LINGER_MS_MAX);
}
