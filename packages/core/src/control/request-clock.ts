/**
 * The clock on which the requests of one client connection reach their deadlines. A request is stamped when
 * it is read, and its deadline is that stamp plus its timeout. A write that started later could overwrite
 * what its client has written since.
 *
 * The clock runs only while the connection is stalled, behind a slow request or in a pause of the process. A
 * client that keeps getting replies has not given up, so a bulk load may take much longer than the timeout of
 * its writes.
 *
 * After a pause of the process, stamps are backdated, because the request may have waited in the socket.
 */

/** Shorter waits are harmless, because a write may be applied up to a second after its client's deadline. */
const STALL_MS = 900;
/** Requests share a stamp if theirs would differ by less than this, so that most reads allocate nothing. */
const RESOLUTION_MS = 100;

interface Stamp {
  /** Position of the first request that has this stamp. Positions may count requests or bytes. */
  readonly from: number;
  ms: number;
}

export class RequestClock {
  /** Total length of the stalls that have ended. */
  #stalledMs = 0;
  /** Monotonic time at which the connection last made progress. */
  #progressMs: number;
  /** The stamp of the request that was last looked up, and those of later requests, oldest first. */
  #current: Stamp = { from: 0, ms: 0 };
  readonly #later: Stamp[] = [];
  #newest = this.#current;
  /** The longest pause that the input in the socket may have waited through. */
  #pauseMs = 0;
  #wasSilent = false;

  constructor(nowMs: number) {
    this.#progressMs = nowMs;
  }

  /** Notes that the client got a reply, or that no request is running for which it could be waiting. */
  onProgress(nowMs: number): void {
    const waitedMs = nowMs - this.#progressMs;
    if (waitedMs >= STALL_MS) this.#stalledMs += waitedMs;
    if (waitedMs > 0) this.#progressMs = nowMs;
  }

  /** Stamps the requests from position `from` on, which may have waited for `lateMs` (`MemberApi.lateMs`). */
  onRead(nowMs: number, lateMs: number, from: number): void {
    this.onUnread(lateMs);
    const ms = Math.floor(this.#stalledMs + nowMs - this.#progressMs - this.#pauseMs);
    if (Math.abs(ms - this.#newest.ms) < RESOLUTION_MS) return;
    if (from === this.#newest.from) this.#newest.ms = ms;
    else {
      this.#newest = { from, ms };
      this.#later.push(this.#newest);
    }
  }

  /** Notes that input may be waiting in the socket, because the pause may be forgotten before it is read. */
  onUnread(lateMs: number): void {
    this.#wasSilent = false;
    if (lateMs >= STALL_MS) this.#pauseMs = Math.max(this.#pauseMs, lateMs);
  }

  /** Notes that the socket is empty, so that further input is new. */
  onDrained(): void {
    this.#pauseMs = 0;
  }

  /** Called periodically while the socket is read. If nothing arrives between two calls, it is empty. */
  onListening(): void {
    if (this.#wasSilent) this.onDrained();
    this.#wasSilent = true;
  }

  /** Returns the stamp of the request at `position`, and forgets earlier ones. */
  stampOf(position: number): number {
    while (this.#later.length > 0 && (this.#later[0]?.from ?? Infinity) <= position)
      this.#current = this.#later.shift() ?? this.#current;
    return this.#current.ms;
  }

  /** How much of its timeout a request with this stamp has used, in whole ms. */
  ageMs(stamp: number, nowMs: number): number {
    const waitedMs = nowMs - this.#progressMs;
    const ageMs = Math.floor(this.#stalledMs + (waitedMs < STALL_MS ? 0 : waitedMs)) - stamp;
    return ageMs <= RESOLUTION_MS ? 0 : ageMs;
  }
}
