/**
 * Batches requests for one key: those that arrive while a round of messages is in flight wait for it to end,
 * and share the next round. A hot key therefore costs only a few rounds at a time, however many clients ask
 * for it.
 *
 * A request never joins a round that began before it arrived, because that round could miss a write
 * acknowledged in between.
 *
 * Reads share one result, and only the last of the waiting overwrites is stored.
 */
import { assert } from "../../base/assert.ts";
import { type Bytes, bytesEqual } from "../../base/bytes.ts";
import { Timer } from "../../base/timer-wheel.ts";
import type { Timers } from "../../control/timers.ts";
import { hashOfRecordKey } from "../../storage/keyspace.ts";
import { lingerMs, lingerTarget } from "./linger.ts";

/**
 * Size of the table of running rounds, which is indexed by key hash. A request whose entry is taken by
 * another key starts immediately, unshared.
 */
const TABLE_SIZE = 4_096;
/** Requests that have waited this long start their round without waiting for the running one to end. */
const WAIT_MS_MAX = 100;
/** Maximum gap between the deadlines of requests that share a round, which ends at the earliest. */
const DEADLINES_APART_MS = 100;
const WAITING_MAX = 1_024;

/** A request that may share a round. */
export interface Shareable {
  readonly storageKey: Bytes;
  /** Deadline, on the monotonic clock of `Timers`. */
  readonly deadlineMs: number;
}

/** Starts the next round when requests have waited too long for this one, or when lingering is over. */
class RoundTimer<Asked extends Shareable> extends Timer {
  readonly #rounds: SharedRounds<Asked>;
  readonly #round: SharedRound<Asked>;

  constructor(rounds: SharedRounds<Asked>, round: SharedRound<Asked>) {
    super();
    this.#rounds = rounds;
    this.#round = round;
  }

  override onTimer(): void {
    this.#rounds.proceed(this.#round);
  }
}

export abstract class SharedRound<Asked extends Shareable> {
  readonly asked: readonly [Asked, ...Asked[]];
  /** True if this round's requests had to wait for the previous round. */
  hasWaited = false;
  /** Requests queued for the next round, or null if there are none. */
  waiting: [Asked, ...Asked[]] | null = null;
  waitTimer: Timer | null = null;
  /** When the round began, on the monotonic clock of `Timers`. Set only for rounds that may linger. */
  beganMs = 0;
  /** While this finished round lingers, the number of waiting requests that starts the next; else 0. */
  lingersFor = 0;
  readonly #rounds: SharedRounds<Asked>;

  constructor(rounds: SharedRounds<Asked>, asked: readonly [Asked, ...Asked[]]) {
    this.#rounds = rounds;
    this.asked = asked;
  }

  get storageKey(): Bytes {
    return this.asked[0].storageKey;
  }

  /** The earliest deadline among the requests that share this round. */
  get deadlineMs(): number {
    return this.asked.reduce((first, { deadlineMs }) => Math.min(first, deadlineMs), Infinity);
  }

  abstract begin(): void;

  /** Call this before answering the round's requests, so that their successors queue behind waiting ones. */
  end(): void {
    this.#rounds.onEnded(this);
  }
}

export abstract class SharedRounds<Asked extends Shareable> {
  readonly #timers: Timers;
  readonly #rounds = new Array<SharedRound<Asked> | null>(TABLE_SIZE).fill(null);
  readonly #lingers: boolean;

  /** With `lingers`, a busy round is followed by a short wait for more requests (see `linger.ts`). */
  constructor(timers: Timers, lingers: boolean) {
    this.#timers = timers;
    this.#lingers = lingers;
  }

  protected abstract newRound(asked: readonly [Asked, ...Asked[]]): SharedRound<Asked>;

  /** Whether one round can serve both requests, ignoring their deadlines. */
  protected abstract areAlike(a: Asked, b: Asked): boolean;

  begin(asked: Asked): void {
    const current = this.#roundOf(asked.storageKey);
    if (current !== null && this.#mayWait(current, asked)) {
      this.#wait(current, asked);
      return;
    }
    if (current !== null) this.proceed(current);
    this.#begin(this.newRound([asked]));
  }

  /** Starts the key's waiting requests now, so that one that cannot share a round is ordered after them. */
  flush(storageKey: Bytes): void {
    const current = this.#roundOf(storageKey);
    if (current !== null) this.proceed(current);
  }

  /** Starts the next round with the requests that wait for `round`, if there are any. */
  proceed(round: SharedRound<Asked>): void {
    const { waiting } = round;
    if (waiting === null && round.lingersFor === 0) return;
    if (round.waitTimer !== null) this.#timers.cancel(round.waitTimer);
    round.waiting = null;
    this.#unregister(round);
    if (waiting === null) return;
    assert(waiting.length <= WAITING_MAX, "a limited number of requests share a round");
    const next = this.newRound(waiting);
    next.hasWaited = true;
    this.#begin(next);
  }

  #wait(round: SharedRound<Asked>, asked: Asked): void {
    assert(
      this.#rounds[tableIndexOf(asked.storageKey)] === round,
      "a request waits for its key's current round",
    );
    if (round.waiting === null && round.lingersFor === 0) this.#continueAfter(round, WAIT_MS_MAX);
    if (round.waiting === null) round.waiting = [asked];
    else round.waiting.push(asked);
    if (round.waiting.length === round.lingersFor) this.proceed(round);
  }

  onEnded(round: SharedRound<Asked>): void {
    if (this.#lingers && this.#rounds[tableIndexOf(round.storageKey)] === round)
      round.lingersFor = lingerTarget(round.asked.length, round.waiting?.length ?? 0);
    if (round.lingersFor > 0) {
      this.#continueAfter(round, lingerMs(this.#timers.nowMs() - round.beganMs));
      return;
    }
    this.#unregister(round);
    this.proceed(round);
  }

  #continueAfter(round: SharedRound<Asked>, delayMs: number): void {
    round.waitTimer ??= new RoundTimer(this, round);
    this.#timers.after(round.waitTimer, delayMs);
  }

  #begin(round: SharedRound<Asked>): void {
    const tableIndex = tableIndexOf(round.storageKey);
    this.#rounds[tableIndex] ??= round;
    if (this.#lingers) round.beganMs = this.#timers.nowMs();
    round.begin();
  }

  #unregister(round: SharedRound<Asked>): void {
    const tableIndex = tableIndexOf(round.storageKey);
    if (this.#rounds[tableIndex] === round) this.#rounds[tableIndex] = null;
  }

  #roundOf(storageKey: Bytes): SharedRound<Asked> | null {
    const round = this.#rounds[tableIndexOf(storageKey)] ?? null;
    return round !== null && bytesEqual(round.storageKey, storageKey) ? round : null;
  }

  #mayWait({ asked: [running], waiting }: SharedRound<Asked>, asked: Asked): boolean {
    if (asked.deadlineMs - this.#timers.nowMs() <= 2 * WAIT_MS_MAX) return false;
    if (waiting === null) return this.areAlike(running, asked);
    const [first] = waiting;
    return (
      this.areAlike(first, asked) &&
      waiting.length < WAITING_MAX &&
      Math.abs(asked.deadlineMs - first.deadlineMs) <= DEADLINES_APART_MS
    );
  }
}

function tableIndexOf(storageKey: Bytes): number {
  return hashOfRecordKey(storageKey) % TABLE_SIZE;
}
