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
import { mergeRecords, supersedes } from "../version/reconcile.ts";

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
    const held = entry.latest;
    if (supersedes(this.record, held)) {
      this.onMerging(held, false);
      store.put(entry, this.record, this.#durability, this, tag);
      return;
    }
    if (tag === HEADS_SUFFICE) {
      // A real merge needs the values of both. Whatever happens meanwhile, it starts over from what is held then.
      store.withEntry(entry.key, true, this, WHOLE);
      return;
    }
    this.onMerging(held, true);
    const merged = mergeRecords(held, this.record);
    if (merged !== null) store.put(entry, merged, this.#durability, this, tag);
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

  /** Something is about to be stored over what is held; `isMerge`: with the values of both at hand. */
  protected abstract onMerging(held: Bytes | null, isMerge: boolean): void;

  /** It is over. `OK`: what was given is committed here, or what has seen it. */
  protected abstract onMerged(code: OutcomeCode, durability: Durability): void;
}
