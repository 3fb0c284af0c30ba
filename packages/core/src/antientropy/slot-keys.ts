/** Keys that have a value, by slot and namespace. While all slots are read anew, counts of before stand in for those to come. */
import { LiveKeys } from "../merkle/live-keys.ts";
import type { NamespaceId } from "../model/namespace.ts";
import { SLOTS } from "../ring/slot.ts";
import type { Bytes } from "../base/bytes.ts";
import { lastExpiryMs } from "../version/record.ts";
import { recordLength } from "../version/record-layout.ts";

/** Whether one record can replace the other without a change of any count. */
export function countAlike(a: Bytes, b: Bytes): boolean {
  return recordLength(a) === recordLength(b) && lastExpiryMs(a) === lastExpiryMs(b);
}

type KeysOfSlot = Map<NamespaceId, LiveKeys>;

export class SlotKeys {
  /** Null: there have been none. */
  #slots: (KeysOfSlot | null)[] = new Array<KeysOfSlot | null>(SLOTS).fill(null);
  #before: readonly (KeysOfSlot | null)[] | null = null;

  of(slot: number): KeysOfSlot {
    return this.#slots[slot] ?? new Map<NamespaceId, LiveKeys>();
  }

  /** What was on disk; what has changed since is here already, as a difference. */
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

  /** So that they can be changed. */
  in(slot: number, namespace: NamespaceId): LiveKeys {
    const live = (this.#slots[slot] ??= new Map<NamespaceId, LiveKeys>());
    let keys = live.get(namespace);
    if (keys === undefined) live.set(namespace, (keys = new LiveKeys()));
    return keys;
  }

  /** All slots are known, and are to be read anew. */
  beginAnew(): void {
    this.#before = this.#slots;
    this.#slots = new Array<KeysOfSlot | null>(SLOTS).fill(null);
  }

  endAnew(): void {
    this.#before = null;
  }

  /** Whether there are counts of slots that are not known. */
  get hasBefore(): boolean {
    return this.#before !== null;
  }

  /**
   * How many there are at `nowMs`, or were when all was known last. `isKnown`: the slot has been read. Until then its counts are
   * differences where there are none of before, and may be below 0.
   */
  at(slot: number, namespace: NamespaceId, nowMs: number, isKnown: boolean): number {
    const slots = isKnown ? this.#slots : (this.#before ?? this.#slots);
    return slots[slot]?.get(namespace)?.at(nowMs) ?? 0;
  }
}
