/**
 * Requests for one key that come while a round for it is under way wait for its end and share the next one. So a key that
 * everybody asks for costs a few rounds at a time, however many ask.
 *
 * None joins a round that began before it came: what was acknowledged in between might be missing there.
 */
import { type Bytes, bytesEqual } from "../../base/bytes.ts";
import { Timer } from "../../base/timer-wheel.ts";
import type { Timers } from "../../control/timers.ts";
import { hashOfRecordKey } from "../../storage/keyspace.ts";
import { lingerMs, lingerTarget } from "./linger.ts";

/** Rounds that others may wait for; the place of one is a hash of its key. A request that finds it taken by another key begins at once. */
const PLACES = 4_096;
/** Requests that wait so long begin a round of their own beside the one that hangs. */
const PATIENCE_MS = 100;
/** A round ends with the first deadline of those that share it, so these are close to each other. */
const DEADLINES_APART_MS = 100;
const WAITING_MAX = 1_024;

/** A request that may share a round. */
export interface Shareable {
  readonly storageKey: Bytes;
  /** An instant of the timers. */
  readonly deadlineMs: number;
}

/** Runs while others wait for a round, or while it lingers. */
class Patience<Asked extends Shareable> extends Timer {
  readonly #rounds: SharedRounds<Asked>;
  readonly #round: Round<Asked>;

  constructor(rounds: SharedRounds<Asked>, round: Round<Asked>) {
    super();
    this.#rounds = rounds;
    this.#round = round;
  }

  override onTimer(): void {
    this.#rounds.goOn(this.#round);
  }
}

export abstract class Round<Asked extends Shareable> {
  readonly asked: readonly [Asked, ...Asked[]];
  /** They have waited for the round before. */
  hasWaited = false;
  /** Requests for the next round; null: none. */
  waiting: [Asked, ...Asked[]] | null = null;
  patience: Timer | null = null;
  /** An instant of the timers. */
  beganMs = 0;
  /** It has ended, and the next one begins when so many wait; 0: it has not. */
  lingersFor = 0;
  readonly #rounds: SharedRounds<Asked>;

  constructor(rounds: SharedRounds<Asked>, asked: readonly [Asked, ...Asked[]]) {
    this.#rounds = rounds;
    this.asked = asked;
  }

  get storageKey(): Bytes {
    return this.asked[0].storageKey;
  }

  /** The first of those that share it. */
  get deadlineMs(): number {
    return this.asked.reduce((first, { deadlineMs }) => Math.min(first, deadlineMs), Infinity);
  }

  abstract begin(): void;

  /** To be called before anybody hears how it ended: what they ask then comes after what waits already. */
  end(): void {
    this.#rounds.onEnded(this);
  }
}

export abstract class SharedRounds<Asked extends Shareable> {
  readonly #timers: Timers;
  readonly #rounds = new Array<Round<Asked> | null>(PLACES).fill(null);
  readonly #lingers: boolean;

  /** `lingers`: see `linger.ts`. */
  constructor(timers: Timers, lingers: boolean) {
    this.#timers = timers;
    this.#lingers = lingers;
  }

  protected abstract newRound(asked: readonly [Asked, ...Asked[]]): Round<Asked>;

  /** Whether one round can serve both, apart from their deadlines. */
  protected abstract areAlike(a: Asked, b: Asked): boolean;

  begin(asked: Asked): void {
    const current = this.#roundOf(asked.storageKey);
    if (current !== null && this.#mayWait(current, asked)) {
      this.#wait(current, asked);
      return;
    }
    if (current !== null) this.goOn(current);
    this.#begin(this.newRound([asked]));
  }

  /** What waits for the key begins now: something else is to come after it. */
  flush(storageKey: Bytes): void {
    const current = this.#roundOf(storageKey);
    if (current !== null) this.goOn(current);
  }

  /** Begins the next round, if anything waits for this one. */
  goOn(round: Round<Asked>): void {
    const { waiting } = round;
    if (waiting === null && round.lingersFor === 0) return;
    if (round.patience !== null) this.#timers.cancel(round.patience);
    round.waiting = null;
    this.#forget(round);
    if (waiting === null) return;
    const next = this.newRound(waiting);
    next.hasWaited = true;
    this.#begin(next);
  }

  #wait(round: Round<Asked>, asked: Asked): void {
    if (round.waiting === null && round.lingersFor === 0) this.#goOnAfter(round, PATIENCE_MS);
    if (round.waiting === null) round.waiting = [asked];
    else round.waiting.push(asked);
    if (round.waiting.length === round.lingersFor) this.goOn(round);
  }

  onEnded(round: Round<Asked>): void {
    if (this.#lingers && this.#rounds[placeOf(round.storageKey)] === round)
      round.lingersFor = lingerTarget(round.asked.length, round.waiting?.length ?? 0);
    if (round.lingersFor > 0) {
      this.#goOnAfter(round, lingerMs(this.#timers.nowMs() - round.beganMs));
      return;
    }
    this.#forget(round);
    this.goOn(round);
  }

  #goOnAfter(round: Round<Asked>, delayMs: number): void {
    round.patience ??= new Patience(this, round);
    this.#timers.after(round.patience, delayMs);
  }

  #begin(round: Round<Asked>): void {
    const place = placeOf(round.storageKey);
    this.#rounds[place] ??= round;
    if (this.#lingers) round.beganMs = this.#timers.nowMs();
    round.begin();
  }

  #forget(round: Round<Asked>): void {
    const place = placeOf(round.storageKey);
    if (this.#rounds[place] === round) this.#rounds[place] = null;
  }

  #roundOf(storageKey: Bytes): Round<Asked> | null {
    const round = this.#rounds[placeOf(storageKey)] ?? null;
    return round !== null && bytesEqual(round.storageKey, storageKey) ? round : null;
  }

  #mayWait({ asked: [under], waiting }: Round<Asked>, asked: Asked): boolean {
    if (asked.deadlineMs - this.#timers.nowMs() <= 2 * PATIENCE_MS) return false;
    if (waiting === null) return this.areAlike(under, asked);
    const [first] = waiting;
    return (
      this.areAlike(first, asked) &&
      waiting.length < WAITING_MAX &&
      Math.abs(asked.deadlineMs - first.deadlineMs) <= DEADLINES_APART_MS
    );
  }
}

function placeOf(storageKey: Bytes): number {
  return hashOfRecordKey(storageKey) % PLACES;
}
