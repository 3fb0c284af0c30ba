/**
 * Delays below this are ignored, since a write may be applied up to a second after its client's deadline. Otherwise a
 * pipeline that runs for longer than its timeout would lose all its later writes to one short stall.
 */
const IGNORED_DELAY_MS = 900;

/**
 * Upper bound on how long the requests of one connection may have waited unread. After a pause (SIGSTOP, a starved machine),
 * sockets hold old requests; applied with a fresh deadline, such a write could overwrite what its author wrote since.
 */
export class RequestAge {
  #sentMs = Infinity;

  /**
   * Records a read from the socket. `delayMs` is how long the bytes may have waited unread (`MemberApi.lateMs`).
   * `isDrained` says that all earlier requests of the connection have been read and started.
   */
  onRead(nowMs: number, delayMs: number, isDrained: boolean): void {
    const lateMs = delayMs < IGNORED_DELAY_MS ? 0 : delayMs;
    if (isDrained || !this.isLate) this.#sentMs = lateMs === 0 ? Infinity : nowMs - lateMs;
  }

  get isLate(): boolean {
    return this.#sentMs < Infinity;
  }

  /** The earliest time at which a request that starts now may have been sent; `Infinity` unless the member stalled. */
  get sentMs(): number {
    return this.#sentMs;
  }

  /** Upper bound, in whole ms, on how long a request that starts now has waited; 0 unless the member stalled. */
  ms(nowMs: number): number {
    return Math.max(0, Math.ceil(nowMs - this.#sentMs));
  }
}
