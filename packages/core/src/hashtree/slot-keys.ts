/** Counts live keys by slot and namespace. While all slots are being rebuilt, the previous counts stand in for the new ones. */
import { LiveKeys } from "../merkle/live-keys.ts";
import type { NamespaceId } from "../model/namespace.ts";
import { SLOTS } from "../ring/slot.ts";
import type { Bytes } from "../base/bytes.ts";
import { lastExpiryMs } from "../version/record.ts";
import { recordLength } from "../version/record-layout.ts";

/** Whether replacing record `a` with `b` leaves all counts unchanged. */
export function countAlike(a: Bytes, b: Bytes): boolean {
  return recordLength(a) === recordLength(b) && lastExpiryMs(a) === lastExpiryMs(b);
}

type KeysOfSlot = Map<NamespaceId, LiveKeys>;

export class SlotKeys {
  /** Per slot: the counts by namespace, or null if the slot has had no live key. */
  #slots: (KeysOfSlot | null)[] = new Array<KeysOfSlot | null>(SLOTS).fill(null);
  #before: readonly (KeysOfSlot | null)[] | null = null;

  of(slot: number): KeysOfSlot {
    return this.#slots[slot] ?? new Map<NamespaceId, LiveKeys>();
  }

  /** Installs a slot's counts from disk, and adds the changes that have accumulated since startup. */
  load(slot: number, stored: KeysOfSlot): void {
    for (const [namespace, keys] of this.of(slot)) {
      const loaded = stored.get(namespace);
      if (loaded === undefined) stored.set(namespace, keys);
      else loaded.merge(keys);
    }
    this.#slots[slot] = stored;
  }

  clear(slot: number): void {
    this.#slots[slot] = null;
  }

  /** Returns the mutable counts of a namespace in a slot, creating them if necessary. */
  in(slot: number, namespace: NamespaceId): LiveKeys {
    const live = (this.#slots[slot] ??= new Map<NamespaceId, LiveKeys>());
    let keys = live.get(namespace);
    if (keys === undefined) live.set(namespace, (keys = new LiveKeys()));
    return keys;
  }

  /** Begins a full recount, keeping the current counts as stand-ins. Call only while the counts of all slots are exact. */
  beginAnew(): void {
    this.#before = this.#slots;
    this.#slots = new Array<KeysOfSlot | null>(SLOTS).fill(null);
  }

  endAnew(): void {
    this.#before = null;
  }

  /** Whether stand-in counts from before a full recount are available for slots that have not been read yet. */
  get hasBefore(): boolean {
    return this.#before !== null;
  }

  /**
   * Number of live keys of a namespace in a slot at `nowMs`. `isKnown` says that the slot has been read. If it has not,
   * the result is the count from before the recount or, failing that, only a delta, which may be negative.
   */
  at(slot: number, namespace: NamespaceId, nowMs: number, isKnown: boolean): number {
    const slots = isKnown ? this.#slots : (this.#before ?? this.#slots);
    return slots[slot]?.get(namespace)?.at(nowMs) ?? 0;
  }
}
