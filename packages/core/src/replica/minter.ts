/**
 * Mints dots: `(actor, clock)` pairs that are never repeated. A dot never exceeds the persisted ceiling, which is
 * raised in blocks of `clockReserveMs`. A new actor id begins at every start, and whenever the member may have
 * forgotten a dot.
 */
import { assert } from "../base/assert.ts";
import type { Bytes } from "../base/bytes.ts";
import { Timer } from "../base/timer-wheel.ts";
import type { Limits } from "../config/limits.ts";
import type { Timers } from "../control/timers.ts";
import type { MemberId } from "../model/member.ts";
import type { Storage, StorageError, StorageHandler } from "../ports/storage.ts";
import { type ClockMemory, saveClockMemory } from "../storage/metadata-store.ts";
import { HLC_TICKS, type HybridClock } from "../version/hlc.ts";
import { latestClock } from "../version/record.ts";

export interface MintWaiter {
  /** Minting is possible again. */
  onMintable(): void;
}

/** The ceiling is kept ahead for so long after the last dot; an idle member writes nothing. */
const KEEP_AHEAD_MS = 60_000;
/** A member that mints nothing still remembers the clocks it hears, but not more often than this. */
const SAVE_HEARD_MS = 5_000;

/** Persisted along with the ceiling. */
type Remembered = Omit<ClockMemory, "ceiling">;

export class Minter extends Timer implements StorageHandler {
  readonly member: MemberId;
  readonly clock: HybridClock;
  readonly #storage: Storage;
  readonly #timers: Timers;
  readonly #limits: Limits;
  readonly #remembered: () => Remembered;
  #actorStart = 0;
  /** The ceilings that are on their way to the disk, in order. */
  readonly #raising: number[] = [];
  /** The highest floor asked for; the next ceiling leaves room above it. */
  #floor = 0;
  #saved = 0;
  #savedDirectoryIds = "";
  #busyUntilMs = 0;
  #saveAtMs = 0;
  #waiters: MintWaiter[] = [];

  constructor(
    member: MemberId,
    clock: HybridClock,
    storage: Storage,
    timers: Timers,
    limits: Limits,
    remembered: () => Remembered,
  ) {
    super();
    this.member = member;
    this.clock = clock;
    this.#storage = storage;
    this.#timers = timers;
    this.#limits = limits;
    this.#remembered = remembered;
  }

  /** The clock at which this member's current run began; 0 before the first ceiling is on disk. */
  get actorStart(): number {
    return this.#actorStart;
  }

  start(): void {
    this.#timers.after(this, this.#limits.clockReserveMs / 4);
  }

  /**
   * Reserves the first ceiling, so that the first dot need not wait for it. To be called when a peer has agreed with this
   * member's clock: a ceiling that was reserved by a wrong one would keep the member out until time has caught up.
   */
  reserve(): void {
    if (this.#actorStart === 0) this.#raise();
  }

  /**
   * A clock for a new dot in the current run, above `floor`, which must not be too far ahead (see
   * `HybridClock.tooFarAhead`). 0: the ceiling must be raised first; call `wait`, and mint again when it says so.
   */
  mint(floor: number): number {
    if (floor > this.#floor) this.#floor = floor;
    if (this.#actorStart === 0) return 0;
    const minted = this.clock.mint(floor);
    if (minted !== 0) this.#keepAhead();
    return minted;
  }

  /**
   * To be called before a record is appended. A replica that restarts must not answer a clock round with less than it has
   * acknowledged, so the ceiling is raised first if the record has a higher clock, and is kept ahead from then on. True: the
   * record must be fsynced, which makes that ceiling durable too.
   */
  cover(record: Bytes): boolean {
    const clock = latestClock(record);
    if (this.clock.ceiling - clock < this.#limits.clockReserveMs * HLC_TICKS) this.#keepAhead();
    return this.coverClock(clock);
  }

  /** Begins to raise the ceiling if this clock is above it, and says whether it is. */
  coverClock(clock: number): boolean {
    if (clock <= this.clock.ceiling) return false;
    if (clock > (this.#raising.at(-1) ?? 0))
      this.#save(this.clock.nextCeiling(this.#limits.clockReserveMs, clock));
    return true;
  }

  wait(waiter: MintWaiter): void {
    this.#waiters.push(waiter);
    this.#raise();
  }

  /** Persists what is remembered now; `waiter` hears when that is on disk. */
  saveNow(waiter: MintWaiter): void {
    // A save under way was begun with what was remembered before.
    if (this.#raising.length === 0) this.wait(waiter);
    else this.#waiters.push({ onMintable: () => this.saveNow(waiter) });
  }

  /**
   * Begins a new run for all keys: dots minted from now on claim nothing of what this member minted before. To be
   * called whenever it may have forgotten something, such as when a corrupt record was replaced. 0 as in `mint`.
   */
  beginActor(): number {
    const start = this.clock.mint(0);
    if (start !== 0) this.#actorStart = start;
    return start;
  }

  override onTimer(nowMs: number): void {
    if (nowMs < this.#busyUntilMs) this.#raiseIfLow();
    if (this.#raising.length === 0 && this.#hasNews(nowMs)) this.#save(this.clock.ceiling);
    this.#timers.after(this, this.#limits.clockReserveMs / 4);
  }

  onStored(_tag: number, error: StorageError | null): void {
    assert(error === null, "a failed append stops the member before it is answered");
    this.clock.raiseCeiling(this.#raising.shift() ?? 0);
    if (this.#actorStart === 0) this.beginActor();
    const waiters = this.#waiters;
    this.#waiters = [];
    for (const waiter of waiters) waiter.onMintable();
  }

  onRows(): void {
    assert(false, "the minter reads nothing");
  }

  #keepAhead(): void {
    this.#busyUntilMs = this.#timers.nowMs() + KEEP_AHEAD_MS;
  }

  /** A directory id is learned once for each peer, and waits for nothing: a peer forgotten is one that may be wiped unseen. */
  #hasNews(nowMs: number): boolean {
    const { heard, directoryIds } = this.#remembered();
    return (
      [...directoryIds.values()].join() !== this.#savedDirectoryIds ||
      (nowMs >= this.#saveAtMs && newestOf(heard) > this.#saved)
    );
  }

  #save(wanted: number): void {
    const ceiling = Math.max(wanted, this.clock.ceiling, this.#raising.at(-1) ?? 0);
    this.#raising.push(ceiling);
    const remembered = this.#remembered();
    this.#saved = newestOf(remembered.heard);
    this.#savedDirectoryIds = [...remembered.directoryIds.values()].join();
    this.#saveAtMs = this.#timers.nowMs() + SAVE_HEARD_MS;
    saveClockMemory(this.#storage, { ...remembered, ceiling }, this, 0);
  }

  #raiseIfLow(): void {
    const { clockReserveMs } = this.#limits;
    if (this.clock.reserveLeftMs() >= clockReserveMs / 2) return;
    if (this.clock.nextCeiling(clockReserveMs) > this.clock.ceiling) this.#raise();
  }

  #raise(): void {
    if (this.#raising.length === 0)
      this.#save(this.clock.nextCeiling(this.#limits.clockReserveMs, this.#floor));
  }
}

function newestOf(heard: ReadonlyMap<MemberId, number>): number {
  let newest = 0;
  for (const clock of heard.values()) if (clock > newest) newest = clock;
  return newest;
}
