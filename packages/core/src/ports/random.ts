/**
 * A stream of random numbers, for jitter and the like. The id of a data directory and the session id of a process are
 * drawn from it too, so no two processes may share a stream.
 */
export interface Random {
  /** Uniform in 0 .. 2^32 - 1. */
  u32(): number;
}
