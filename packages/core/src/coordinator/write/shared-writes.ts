/**
 * Overwrites of one key that come while one is under way share the next clock round and the next write: the last of them is written
 * for all. The others are replaced before anybody could read them, as if they had been written one after the other; each still has a
 * dot of its own.
 */
import type { CoordinatorParts } from "../operation/coordination.ts";
import { Round, SharedRounds } from "../operation/shared-rounds.ts";
import type { CheckedWrite } from "./clock-round.ts";
import type { WriteEnd, WriteHandler } from "./write-end.ts";

export class SharedWrites extends SharedRounds<CheckedWrite> {
  readonly #parts: CoordinatorParts;
  readonly #enter: (write: CheckedWrite) => void;

  /** `enter`: runs one write, which may stand for several. */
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
