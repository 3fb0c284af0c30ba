/**
 * Batches overwrites of one key: those that arrive while one is in flight share the next clock round, and only the last
 * of them is stored. The others count as overwritten before anyone could read them, as if all had run in sequence. Each
 * still gets its own dot.
 */
import type { CoordinatorParts } from "../operation/coordination.ts";
import { Round, SharedRounds } from "../operation/shared-rounds.ts";
import type { CheckedWrite } from "./clock-round.ts";
import type { WriteEnd, WriteHandler } from "./write-end.ts";

export class SharedWrites extends SharedRounds<CheckedWrite> {
  readonly #parts: CoordinatorParts;
  readonly #enter: (write: CheckedWrite) => void;

  /** `enter` runs one write, which may represent a whole batch. */
  constructor(parts: CoordinatorParts, enter: (write: CheckedWrite) => void) {
    super(parts.timers, true);
    this.#parts = parts;
    this.#enter = enter;
  }

  protected override newRound(asked: readonly [CheckedWrite, ...CheckedWrite[]]): Round<CheckedWrite> {
    return new WriteRound(this, asked, this.#parts, this.#enter);
  }

  protected override areAlike(a: CheckedWrite, b: CheckedWrite): boolean {
    return (
      a.request.durability === b.request.durability &&
      a.request.fallbacks === b.request.fallbacks &&
      a.request.w === b.request.w &&
      a.mayForward === b.mayForward
    );
  }
}

class WriteRound extends Round<CheckedWrite> implements WriteHandler {
  readonly #parts: CoordinatorParts;
  readonly #enter: (write: CheckedWrite) => void;

  constructor(
    rounds: SharedWrites,
    asked: readonly [CheckedWrite, ...CheckedWrite[]],
    parts: CoordinatorParts,
    enter: (write: CheckedWrite) => void,
  ) {
    super(rounds, asked);
    this.#parts = parts;
    this.#enter = enter;
  }

  override begin(): void {
    const { asked, deadlineMs } = this;
    const { request: last, storageKey, place, placed, mayForward } = asked.at(-1) ?? asked[0];
    const request =
      asked.length === 1 ? last : { ...last, wantReceipt: asked.some((write) => write.request.wantReceipt) };
    this.#enter({
      storageKey,
      request,
      seen: null,
      place,
      placed,
      deadlineMs,
      mayForward,
      handler: this,
      round: this,
    });
  }

  onWriteEnd(end: WriteEnd): void {
    this.end();
    if (this.asked.length === 1) return this.asked[0].handler.onWriteEnd(end);
    this.#parts.counters.sharedWrites += this.asked.length - 1;
    for (const [at, { handler }] of this.asked.entries()) {
      const written = end.replaced?.[at];
      handler.onWriteEnd(written === undefined ? end : { ...end, written });
    }
  }
}
