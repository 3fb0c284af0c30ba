/**
 * The scrub reads all records slowly, in engine order, to find corruption while other replicas still hold
 * good copies. Corrupt records are rewritten from memory or fetched from other replicas. It also builds each
 * slot's hash tree again, because nothing else would notice stored digests that no longer match the records.
 *
 * Each page gets the share of `scrubIntervalMs` that it has of this member's data, and each member's passes
 * begin at a different slot. The position is stored, so a member that restarts every day still completes a
 * pass.
 *
 * Pacing the scrub by its position among the slots would not keep its rate constant: a member of a large
 * cluster holds few of the slots, and would read each of them at full speed. The amount of data can change
 * during a pass, so the pause after a page is limited to one interval.
 */
import { assert } from "../../base/assert.ts";
import { type Bytes, copyBytes, compareBytes } from "../../base/bytes.ts";
import { Timer } from "../../base/timer-wheel.ts";
import type { MemberId } from "../../model/member.ts";
import type { Limits } from "../../model/limits.ts";
import type { Budget } from "../../control/budget.ts";
import { Pacer, phaseOf } from "../../control/pacer.ts";
import type { Timers } from "../../control/timers.ts";
import type { Events } from "../../ports/events.ts";
import type { Storage, StorageError, StorageHandler } from "../../ports/storage.ts";
import { SLOTS } from "../../algorithms/ring/slot.ts";
import { slotOfRecordKey, slotStart, metadataKey } from "../../storage/keyspace.ts";
import type { RecordStore } from "../../storage/records/record-store.ts";
import type { HybridClock } from "../../algorithms/version/hlc.ts";
import type { RecordRepairer } from "../../replication/replica/record-merge.ts";
import { type HealHandler, healRecord } from "./heal-record.ts";
import type { SlotTrees } from "./slot-trees.ts";
import type { BuiltPage, TreeBuilder } from "./tree-builder.ts";
import { checked, decode, encode, fields, mapped, shortBytes, u64 } from "../../wire/codec.ts";

export interface ScrubDeps {
  readonly self: MemberId;
  readonly storage: Storage;
  readonly store: RecordStore;
  readonly repairer: RecordRepairer;
  readonly builder: TreeBuilder;
  readonly trees: SlotTrees;
  readonly timers: Timers;
  readonly clock: HybridClock;
  readonly limits: Limits;
  readonly budget: Budget;
  readonly events: Events;
}

/** The counters start at 0 with each process; `slot` and `passEndedMs` survive restarts. */
export interface ScrubStatus {
  /** The slot being scrubbed, out of 16,384. */
  readonly slot: number;
  /** When the last complete pass ended, in ms since 1970; 0 if none has. */
  readonly passEndedMs: number;
  readonly passes: number;
  readonly keys: number;
  readonly bytes: number;
  /** Corrupt records found. `open` counts the unrepaired ones, and `unreadable` the failed range reads. */
  readonly corrupt: number;
  readonly open: number;
  readonly unreadable: number;
}

/** Maximum delay before the first page, so that the scrub does not compete with the member's startup. */
const START_MS = 60_000;
/** Delay before retrying a page that could not be read. A page gets `TRIES` attempts. */
const AGAIN_MS = 1_000;
const TRIES = 3;
/** Delay before a corrupt record is checked again after a repair attempt. */
const HEAL_AGAIN_MS = 10_000;
/** The scrub pauses while this many corrupt records await repair. */
const OPEN_MAX = 16;

export class Scrub extends Timer implements StorageHandler {
  readonly #deps: ScrubDeps;
  readonly #pacer: Pacer;
  /** The slot at which this member's passes begin and end. It is never 0, so every pass wraps around. */
  readonly #firstSlot: number;
  #from: Bytes;
  /** When the current pass began, in monotonic ms. It is unknown if an earlier process began the pass. */
  #passBeganMs = -Infinity;
  #endedMs = 0;
  #passes = 0;
  #keys = 0;
  #bytes = 0;
  #corrupt = 0;
  #open = 0;
  #unreadable = 0;
  #tries = 0;
  /** True while the scrub is paused because `OPEN_MAX` repairs are open. */
  #waits = false;

  constructor(deps: ScrubDeps) {
    super();
    this.#deps = deps;
    this.#pacer = new Pacer(deps);
    this.#firstSlot = 1 + Math.floor(phaseOf(deps.self) * (SLOTS - 1));
    this.#from = slotStart(this.#firstSlot);
  }

  /** Starts the scrub by loading its stored position. Does nothing if `scrubIntervalMs` is 0. */
  start(): void {
    if (this.#deps.limits.scrubIntervalMs > 0) this.#deps.storage.get(SCRUB_KEY, this, 0);
  }

  status(): ScrubStatus {
    return {
      slot: slotOfRecordKey(this.#from),
      passEndedMs: this.#endedMs,
      passes: this.#passes,
      keys: this.#keys,
      bytes: this.#bytes,
      corrupt: this.#corrupt,
      open: this.#open,
      unreadable: this.#unreadable,
    };
  }

  override onTimer(): void {
    this.#waits = this.#open >= OPEN_MAX;
    if (this.#waits) return;
    this.#pacer.spread(this.#storedBytes(), this.#deps.limits.scrubIntervalMs);
    this.#pacer.request(() => this.#read());
  }

  #read(): void {
    if (this.#isBetweenPasses) {
      this.#passBeganMs = this.#deps.timers.nowMs();
      // The rate is reset only now, because a lower one would prolong the pause after the previous page.
      this.#pacer.finish();
    }
    const until = slotOfRecordKey(this.#from) < this.#firstSlot ? this.#firstSlot : SLOTS;
    this.#deps.builder.read(until, (page) => (page === null ? this.#onUnreadable() : this.#onPage(page)));
  }

  onRows(_tag: number, error: StorageError | null, _keys: unknown, values: readonly (Bytes | null)[]): void {
    this.#onPosition(error === null ? (values[0] ?? null) : null);
  }

  onStored(_tag: number, error: StorageError | null): void {
    assert(error === null, "a failed append stops the member before its callback runs");
  }

  /** Called by a `Finding` when its record is repaired or permanently lost. */
  closed(): void {
    this.#open--;
    if (this.#waits) this.onTimer();
  }

  get #isBetweenPasses(): boolean {
    return compareBytes(this.#from, slotStart(this.#firstSlot)) === 0;
  }

  #onPosition(stored: Bytes | null): void {
    const position = stored === null ? null : decode(scrubPosition, stored);
    if (position !== null) {
      this.#from = position.from;
      this.#endedMs = position.endedMs;
    }
    const { self, timers, limits, builder } = this.#deps;
    builder.seek(this.#from);
    timers.after(this, ((1 + phaseOf(self)) / 2) * Math.min(START_MS, limits.scrubIntervalMs / 64));
  }

  /** Retries an unreadable page. After `TRIES` attempts, reports it and skips the rest of its slot. */
  #onUnreadable(): void {
    const { timers, events } = this.#deps;
    if (++this.#tries < TRIES) {
      timers.after(this, AGAIN_MS);
      return;
    }
    this.#unreadable++;
    const slot = slotOfRecordKey(this.#from);
    events.event(
      "error",
      "scrub-unreadable",
      "the scrub could not read part of a slot and skipped the rest of that slot",
      {
        slot,
      },
    );
    this.#deps.builder.seek(slotStart(slot + 1));
    this.#advance();
  }

  #onPage({ rows, bytes, corrupt }: BuiltPage): void {
    this.#keys += rows;
    this.#bytes += bytes;
    this.#deps.budget.charge("housekeeping", bytes);
    // The data may have grown since the rate was set, and no page may take longer than a whole pass.
    this.#pacer.spread(bytes, this.#deps.limits.scrubIntervalMs);
    this.#pacer.charge(bytes);
    for (const key of corrupt) this.#found(copyBytes(key));
    this.#advance();
  }

  #found(key: Bytes): void {
    this.#corrupt++;
    this.#open++;
    this.#deps.events.event("warn", "scrub-corruption", "the scrub found a corrupt record", {
      slot: slotOfRecordKey(key),
    });
    new Finding(this.#deps, key, this).check();
  }

  /** Stores the position that the builder has reached, and schedules the next page. */
  #advance(): void {
    const { storage, timers, limits, clock, builder } = this.#deps;
    if (slotOfRecordKey(builder.from) >= SLOTS) builder.seek(slotStart(0));
    this.#tries = 0;
    this.#from = builder.from;
    if (this.#isBetweenPasses) {
      this.#endedMs = Math.floor(clock.nowMs());
      this.#passes++;
    }
    storage.append(
      SCRUB_KEY,
      encode(scrubPosition, { from: this.#from, endedMs: this.#endedMs }),
      "os",
      this,
      0,
    );
    // A pass that found little to read must not be followed by the next one at once.
    const passDueMs = this.#isBetweenPasses ? this.#passBeganMs + limits.scrubIntervalMs : -Infinity;
    timers.after(this, Math.max(1, passDueMs - timers.nowMs()));
  }

  #storedBytes(): number {
    let bytes = 0;
    for (let slot = 0; slot < SLOTS; slot++) bytes += this.#deps.trees.of(slot).bytes;
    return bytes;
  }
}

/** Tracks a record that failed its checksum, until it is repaired or permanently lost. */
class Finding extends Timer implements HealHandler {
  readonly #deps: ScrubDeps;
  readonly #key: Bytes;
  readonly #scrub: Scrub;

  constructor(deps: ScrubDeps, key: Bytes, scrub: Scrub) {
    super();
    this.#deps = deps;
    this.#key = key;
    this.#scrub = scrub;
  }

  check(): void {
    healRecord(this.#deps, this.#key, this);
  }

  onHealed(): void {
    this.#scrub.closed();
  }

  /** Schedules a check of whether the repair worked, unless the record was reported as lost. */
  resume(lost: number): void {
    if (lost !== 0) this.#scrub.closed();
    else this.#deps.timers.after(this, HEAL_AGAIN_MS);
  }

  override onTimer(): void {
    this.check();
  }
}

const SCRUB_KEY = metadataKey("scrub");

/** The position of the scrub, which is stored so that a restart continues from it. */
interface ScrubPosition {
  /** The storage key from which the scrub continues. Usually only a lower bound, such as a slot's start. */
  readonly from: Bytes;
  /** When the last complete pass ended, in ms since 1970; 0 if none has. */
  readonly endedMs: number;
}

export const scrubPosition = checked(
  fields<ScrubPosition>({ endedMs: u64, from: mapped(shortBytes(), (key) => key, copyBytes) }),
  ({ from }) => compareBytes(from, slotStart(0)) >= 0 && compareBytes(from, slotStart(SLOTS)) < 0,
);
