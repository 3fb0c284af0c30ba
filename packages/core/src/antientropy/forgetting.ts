/**
 * Removes what is deleted, expired or superseded from all replicas, so that space and work follow what is there. There is no
 * grace period: each record needs proof. Its first replica notes it when it is stored; what has expired, or was not noted, it
 * finds by reading slots that have dead records. Then it
 *
 * 1. asks every member whose region has the namespace: does your record claim all of this and hold nothing live that it covers,
 *    has your acceptor accepted nothing beyond it, and do you keep no copy of it in place of a replica? Then no store has what
 *    was deleted;
 * 2. waits for `recordAgeMsMax`, after which nothing is stored any more that was read from a store before (`isTooOld`);
 * 3. asks again, since a record that was on its way at the first question may have arrived; and acceptors let go of what is history;
 *    A member answers only when all that it held at the first question has reached all replicas. So a copy of a directory from
 *    before the first question is never the last copy of a key while a directory from after the order exists (`last-copy.ts`);
 * 4. has the replicas drop the claims, with the tombstones and expired values under them.
 *
 * No round begins while a member cannot be reached. Rounds are idempotent: what one replica missed comes back to the others as
 * a tombstone, and is forgotten later. docs/adr has the schedules that each of these rules forbids.
 */
import type { Bytes } from "../base/bytes.ts";
import { Timer } from "../base/timer-wheel.ts";
import { partitionOfSlot } from "../ring/placement.ts";
import { SLOTS } from "../ring/slot.ts";
import { slotOfRecordKey } from "../storage/keyspace.ts";
import { lastExpiryMs } from "../version/record.ts";
import { contextCount } from "../version/record-layout.ts";
import type { ExpiredServer } from "./expired-server.ts";
import { CLAIMS_ENOUGH, ForgetQueue, type ForgetQueueParts } from "./forget-queue.ts";
import { isForgottenHere, othersAsked } from "./forget-scope.ts";
import type { HashTrees } from "./hash-trees.ts";
import { SLOT_PAGE_ROWS, SlotRead, type SlotReadParts } from "./slot-read.ts";

export interface ForgettingParts extends ForgetQueueParts, SlotReadParts {
  readonly expiredServer: ExpiredServer;
  readonly isRecovering: () => boolean;
}

/** Plain data. */
export interface ForgettingStatus {
  /** Deleted and expired records in the partitions of which this member is the first replica. */
  readonly waiting: number;
  /** Bytes of these records. */
  readonly waitingBytes: number;
  /** For how long some could not be forgotten because members were missing, if only now and then, in ms; 0: they can. */
  readonly blockedMs: number;
  /** Names of members that are missing, or were last. */
  readonly awaited: readonly string[];
  /** Records that were forgotten, or lost claims, since the start. */
  readonly forgotten: number;
  /** Bytes of expired values that this member has freed since the start, without those records being forgotten. */
  readonly freedBytes: number;
}

const LOOK_EVERY_MS = 500;
/** Slots that are looked at each time: all of them in four seconds. */
const SLOTS_AT_ONCE = 2_048;
/** So many rows may be read to find one dead record. A larger slot waits until it has more of them, or for a day. */
const ROWS_OF_DEAD = 32;
const DAY_MS = 24 * 3600 * 1000;
/** In so many times `recordAgeMsMax` a round that nothing holds up has ended. */
const ROUND_AGES = 2;

export class Forgetting extends Timer {
  readonly #parts: ForgettingParts;
  readonly #trees: HashTrees;
  readonly #queue: ForgetQueue;
  /** By slot: not to be read before, ms by the timers. */
  readonly #restsUntil = new Float64Array(SLOTS);
  #slot = 0;
  /** Dead records and their bytes when all slots had been looked at last, and those of the slots since. */
  #waiting = { records: 0, bytes: 0 };
  #counted = { records: 0, bytes: 0 };
  #isBlocked = false;
  /** Since when no round can have ended, as members were missing again and again; 0: one can. */
  #heldUpSinceMs = 0;
  /** When members were missing last, and their names. */
  #missing: { atMs: number; names: readonly string[] } = { atMs: 0, names: [] };
  #isReading = false;

  constructor(parts: ForgettingParts, trees: HashTrees) {
    super();
    this.#parts = parts;
    this.#trees = trees;
    this.#queue = new ForgetQueue(parts);
  }

  start(): void {
    this.#parts.timers.after(this, LOOK_EVERY_MS);
  }

  override onTimer(nowMs: number): void {
    this.#parts.timers.after(this, LOOK_EVERY_MS);
    const names = this.#awaited();
    const isBlocked = names.length > 0 || this.#parts.isRecovering();
    this.#isBlocked = isBlocked;
    if (isBlocked) this.#missing = { atMs: nowMs, names };
    if (isBlocked && this.#heldUpSinceMs === 0) this.#heldUpSinceMs = nowMs;
    else if (nowMs - this.#missing.atMs > ROUND_AGES * this.#parts.limits.recordAgeMsMax)
      this.#heldUpSinceMs = 0;
    this.#queue.onTick(nowMs);
    const due = this.#look(nowMs);
    if (isBlocked || this.#isReading) return;
    this.#isReading = true;
    this.#read(due);
  }

  /** This is committed here now; whole or a head, lent. On the path of each write. */
  onCommitted(storageKey: Bytes, record: Bytes): void {
    if (lastExpiryMs(record) > 0 && contextCount(record) <= CLAIMS_ENOUGH) return;
    if (!this.#isBlocked && this.#isOwn(slotOfRecordKey(storageKey))) this.#queue.add(storageKey, record);
  }

  status(): ForgettingStatus {
    const { records, bytes } = this.#waiting;
    const isHeldUp = records > 0 && this.#heldUpSinceMs > 0;
    return {
      waiting: records,
      waitingBytes: bytes,
      blockedMs: isHeldUp ? this.#parts.timers.nowMs() - this.#heldUpSinceMs : 0,
      awaited: this.#heldUpSinceMs > 0 ? this.#missing.names : [],
      forgotten: this.#queue.forgotten,
      freedBytes: this.#parts.expiredServer.freedBytes,
    };
  }

  #awaited(): readonly string[] {
    const { self, topology, peers } = this.#parts;
    return othersAsked(topology, self)
      .filter(({ id }) => !peers.reachable(id))
      .map(({ name }) => name);
  }

  /** One member forgets for all, in one region of each namespace. A partition that moves is left in peace. */
  #isOwn(slot: number): boolean {
    const { self, topology } = this.#parts;
    if (!topology.namespaces.some((info) => isForgottenHere(topology, info))) return false;
    const lists = topology.preferenceLists;
    const { replicas, guest } = lists[partitionOfSlot(slot, lists.length)] ?? {};
    return replicas?.[0] === self && guest === undefined;
  }

  /** Counts dead records in the next slots, and gives those slots that are to be read. */
  #look(nowMs: number): number[] {
    const { trees } = this.#trees;
    const atMs = this.#parts.clock.nowMs();
    const due: number[] = [];
    for (let seen = 0; seen < SLOTS_AT_ONCE; seen++) {
      const slot = this.#slot++;
      const dead = trees.records[slot] !== 0 && this.#isOwn(slot) ? trees.deadRecords(slot, atMs) : 0;
      if (dead === 0) continue;
      this.#counted.records += dead;
      this.#counted.bytes += trees.deadBytes(slot, atMs);
      const missed = dead - this.#queue.countOf(slot);
      if (missed > 0 && trees.exact[slot] === 1 && this.#isWorthReading(slot, missed, nowMs)) due.push(slot);
    }
    if (this.#slot === SLOTS) {
      this.#slot = 0;
      this.#waiting = this.#counted;
      this.#counted = { records: 0, bytes: 0 };
    }
    return due;
  }

  /** What a read costs follows the records of a slot, and what it brings the dead ones. */
  #isWorthReading(slot: number, missed: number, nowMs: number): boolean {
    const restsUntil = this.#restsUntil[slot] ?? 0;
    const rows = this.#trees.trees.records[slot] ?? 0;
    if (nowMs < restsUntil) return false;
    return rows <= Math.max(SLOT_PAGE_ROWS, missed * ROWS_OF_DEAD) || nowMs >= restsUntil + DAY_MS;
  }

  /** One slot after the other. */
  #read(slots: number[]): void {
    const { timers, limits } = this.#parts;
    const slot = this.#queue.isFull ? undefined : slots.shift();
    if (slot === undefined) {
      this.#isReading = false;
      return;
    }
    this.#restsUntil[slot] = timers.nowMs() + limits.recordAgeMsMax + LOOK_EVERY_MS;
    const ended = (isWhole: boolean): void => this.#read(isWhole ? slots : []);
    new SlotRead(this.#parts, slot, (key, head) => this.#queue.add(key, head), ended).start();
  }
}
