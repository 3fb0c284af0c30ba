/** The commands of one connection whose replies have not been sent, in order: a ring of slots. */
import { assert } from "@kvorum/core";
import type { ReplySlot } from "../session/reply-slot.ts";

const CAPACITY_MIN = 16;

export class ReplyRing {
  #slots: (ReplySlot | null)[] = new Array<ReplySlot | null>(CAPACITY_MIN).fill(null);
  #head = 0;
  #tail = 0;

  get length(): number {
    return this.#tail - this.#head;
  }

  /** Commands that have been taken in, since the connection was opened. */
  get begun(): number {
    return this.#tail;
  }

  /** Those of them whose replies have been sent. */
  get answered(): number {
    return this.#head;
  }

  /** The oldest command, whose reply goes out next. */
  first(): ReplySlot | null {
    return this.length === 0 ? null : this.at(this.#head);
  }

  push(slot: ReplySlot): void {
    if (this.length === this.#slots.length) this.#grow();
    this.#slots[this.#tail & (this.#slots.length - 1)] = slot;
    this.#tail++;
  }

  /** A command under way has ended; it stays in the ring until its reply is sent. */
  ended(slot: ReplySlot): void {
    assert(!slot.done, "a command ends once");
    slot.done = true;
  }

  /** Takes the oldest out. */
  shift(): void {
    assert(this.length > 0, "there is a command to take out");
    this.#slots[this.#head & (this.#slots.length - 1)] = null;
    this.#head++;
  }

  /** The command at a position from `answered` up to, and not including, `begun`. */
  at(sequence: number): ReplySlot {
    const slot = this.#slots[sequence & (this.#slots.length - 1)];
    assert(slot !== null && slot !== undefined, "a command in the ring has a slot");
    return slot;
  }

  #grow(): void {
    const grown = new Array<ReplySlot | null>(2 * this.#slots.length).fill(null);
    for (let sequence = this.#head; sequence < this.#tail; sequence++) {
      grown[sequence & (grown.length - 1)] = this.at(sequence);
    }
    this.#slots = grown;
  }
}
