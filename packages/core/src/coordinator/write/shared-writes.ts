/**
 * Plain writes of one key that wait for the same round are combined: the last of them is written for all. The others are
 * replaced before anybody could read them, as if they had been written one after the other; each still has a dot of its own.
 */
import type { CoordinatorParts } from "../operation/coordination.ts";
import { Round, type Shareable, SharedRounds } from "../operation/shared-rounds.ts";
import { PutOperation, type ReadyWrite } from "./put-operation.ts";
import type { WriteEnd, WriteHandler } from "./write-end.ts";

/** An overwrite with a value, after its clock round. */
type PlainWrite = ReadyWrite & Shareable;

export class SharedWrites extends SharedRounds<PlainWrite> {
  readonly #parts: CoordinatorParts;

  constructor(parts: CoordinatorParts) {
    super(parts.timers);
    this.#parts = parts;
  }

  protected override newRound(asked: readonly [PlainWrite, ...PlainWrite[]]): Round<PlainWrite> {
    return new WriteRound(this, asked, this.#parts);
  }

  protected override areAlike(a: PlainWrite, b: PlainWrite): boolean {
    return (
      a.request.durability === b.request.durability &&
      a.request.fallbacks === b.request.fallbacks &&
      a.isShared === b.isShared &&
      a.place.w === b.place.w
    );
  }
}

class WriteRound extends Round<PlainWrite> implements WriteHandler {
  readonly #parts: CoordinatorParts;

  constructor(rounds: SharedWrites, asked: readonly [PlainWrite, ...PlainWrite[]], parts: CoordinatorParts) {
    super(rounds, asked);
    this.#parts = parts;
  }

  override begin(): void {
    const { asked, deadlineMs } = this;
    const last = asked.at(-1) ?? asked[0];
    const timeoutMs = Math.max(1, deadlineMs - this.#parts.timers.nowMs());
    const wantReceipt = asked.some(({ request }) => request.wantReceipt);
    const request = asked.length === 1 ? last.request : { ...last.request, timeoutMs, wantReceipt };
    new PutOperation(this.#parts, { ...last, request, deadlineMs, handler: this }, asked.length - 1).start();
  }

  onWriteEnd(end: WriteEnd): void {
    this.end();
    if (this.asked.length === 1) return this.asked[0].handler.onWriteEnd(end);
    this.#parts.counters.sharedWrites += this.asked.length - 1;
    for (const [at, { handler }] of this.asked.entries()) {
      const written = end.replaced?.[at] ?? end.written;
      handler.onWriteEnd({ ...end, written });
    }
  }
}
