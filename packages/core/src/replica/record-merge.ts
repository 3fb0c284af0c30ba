/**
 * Merges a received record into the local one and reports when the result is committed.
 *
 * Replicas forget what all of them have deleted. A record that was read before must not bring it back, however long a
 * message, a disk or a process was held up: so each merge has a deadline, and is refused once the record may be older than
 * `recordAgeMsMax`, in the very turn that would append it.
 */
import type { Bytes } from "../base/bytes.ts";
import type { OutcomeCode } from "../base/outcome.ts";
import type { Limits } from "../config/limits.ts";
import type { MemberId } from "../model/member.ts";
import type { Durability } from "../ports/storage.ts";
import type { KeyEntry, RecordHandler } from "../storage/records/key-entry.ts";
import type { RecordStore } from "../storage/records/record-store.ts";
import { HLC_TICKS, type HybridClock } from "../version/hlc.ts";
import { displacedIn, mergeIntoHead, mergeRecords, supersedes } from "../version/reconcile.ts";
import { versionCount } from "../version/record-layout.ts";

/** Replaces corrupt records from peers. */
export interface RecordRepairer {
  /** Starts to, unless it is under way; `resumed` (if any) hears when the attempt has ended. `entry` is corrupt. */
  repair(entry: KeyEntry, resumed: Resumable | null): void;
}

export interface Resumable {
  /** `lost`: the finding of corruption (`KeyEntry.corruption`) at which no other replica had a sound copy any more; 0: none. */
  resume(lost: number): void;
}

/**
 * `OK`, or why this member stores nothing now, such as when its disk is down to the reserve. Some writes may use the reserve
 * (`member/admission.ts`), so callers say what they have: the key in the storage, its record (none: only a promise is stored), and
 * the member that sends it (none: this one).
 */
export type Storable = (key?: Bytes, record?: Bytes, sender?: MemberId) => OutcomeCode;

export interface MergeParts {
  readonly store: RecordStore;
  readonly repairer: RecordRepairer;
  readonly storable: Storable;
  readonly clock: HybridClock;
  readonly limits: Limits;
}

/**
 * Whether something may have been read from a store longer ago than `recordAgeMsMax`. `deadline` is a clock, at most two
 * thirds of that after the reading.
 */
export function isTooOld({ clock, limits }: Pick<MergeParts, "clock" | "limits">, deadline: number): boolean {
  return clock.reading() - deadline > (limits.recordAgeMsMax / 3) * HLC_TICKS;
}

const HEADS_SUFFICE = 0;
const WHOLE = 1;

export abstract class RecordMerge implements RecordHandler, Resumable {
  readonly #parts: MergeParts;
  readonly #durability: Durability;
  readonly #deadline: number;
  protected readonly key: Bytes;
  protected readonly record: Bytes;
  /** The record is that of a write without a context, in its first round. */
  protected isOverwrite = false;
  #awaitedRepair = false;

  /** Key and record are kept. `deadline`: as for `isTooOld`. */
  constructor(parts: MergeParts, key: Bytes, record: Bytes, durability: Durability, deadline: number) {
    this.#deadline = deadline;
    this.#parts = parts;
    this.#durability = durability;
    this.key = key;
    this.record = record;
  }

  start(): void {
    this.#parts.store.withEntry(this.key, false, this, HEADS_SUFFICE);
  }

  onEntry(tag: number, entry: KeyEntry): void {
    const { store, repairer } = this.#parts;
    if (isTooOld(this.#parts, this.#deadline)) {
      this.onMerged("TIMEOUT", this.#durability);
      return;
    }
    if (entry.corrupt) {
      if (this.#awaitedRepair) this.onMerged("CORRUPT", this.#durability);
      else {
        this.#awaitedRepair = true;
        repairer.repair(entry, this);
      }
      return;
    }
    const { record } = this;
    const held = entry.latest;
    const isMerge = held !== null && !supersedes(record, held);
    const isWhole = tag === WHOLE;
    const merged = !isMerge ? record : isWhole ? mergeRecords(held, record) : mergeIntoHead(held, record);
    const displaced = merged === null ? [] : displacedIn(merged, held);
    // The conflict ledger needs the values of siblings and of displaced writes.
    const hasSiblings = this.isOverwrite && held !== null && versionCount(held) > 1;
    if (merged === null || (!isWhole && (displaced.length > 0 || hasSiblings))) {
      // Whatever happens meanwhile, it starts over from what is held then.
      store.withEntry(entry.key, true, this, WHOLE);
      return;
    }
    if (isMerge) displaced.push(...displacedIn(merged, record));
    if (this.isOverwrite && (isMerge || hasSiblings)) this.onOverwriting(held);
    for (const { version, by } of displaced) store.reducer.noteDisplaced(entry.key, version, by);
    store.put(entry, merged, this.#durability, this, tag);
  }

  /** The corrupt record has been replaced, or could not be. */
  resume(): void {
    const storable = this.#parts.storable(this.key, this.record);
    if (storable !== "OK") this.onMerged(storable, this.#durability);
    else this.start();
  }

  onCommitted(_tag: number, durability: Durability): void {
    this.onMerged("OK", durability);
  }

  /** An overwrite meets siblings, which are whole, or a record that it does not supersede. */
  protected onOverwriting(_held: Bytes): void {
    // Only a peer's write can be one.
  }

  /** It is over. `OK`: what was given is committed here, or what has seen it. */
  protected abstract onMerged(code: OutcomeCode, durability: Durability): void;
}
