/**
 * Groups the overwrites of one key: those that arrive while one is in flight share the next clock round, and
 * only the last of them is stored. The others count as overwritten before anyone could read them, as if all
 * had run in sequence. Each still gets its own dot.
 */
import type { CoordinatorDeps } from "../operation/coordination.ts";
import { SharedRound, SharedRounds } from "../operation/shared-rounds.ts";
import { type CheckedWrite, endWrite } from "./checked-write.ts";
import type { WriteHandler, WriteOutcome } from "./write-outcome.ts";
import { WriteProgress } from "./write-phases.ts";

export class OverwriteGroups extends SharedRounds<CheckedWrite> {
  readonly #deps: CoordinatorDeps;
  readonly #enter: (write: CheckedWrite) => void;

  /** `enter` runs one write, which may stand for a whole group. */
  constructor(deps: CoordinatorDeps, enter: (write: CheckedWrite) => void) {
    super(deps.timers, true);
    this.#deps = deps;
    this.#enter = enter;
  }

  protected override newRound(asked: readonly [CheckedWrite, ...CheckedWrite[]]): SharedRound<CheckedWrite> {
    return new OverwriteGroup(this, asked, this.#deps, this.#enter);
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

class OverwriteGroup extends SharedRound<CheckedWrite> implements WriteHandler {
  readonly #deps: CoordinatorDeps;
  readonly #enter: (write: CheckedWrite) => void;

  constructor(
    groups: OverwriteGroups,
    asked: readonly [CheckedWrite, ...CheckedWrite[]],
    deps: CoordinatorDeps,
    enter: (write: CheckedWrite) => void,
  ) {
    super(groups, asked);
    this.#deps = deps;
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
      progress: new WriteProgress(),
      seen: null,
      place,
      placed,
      deadlineMs,
      mayForward,
      handler: this,
      group: this,
      clock: 0,
    });
  }

  onWriteEnd(end: WriteOutcome): void {
    this.end();
    if (this.asked.length === 1) return endWrite(this.asked[0], end);
    this.#deps.counters.sharedWrites += this.asked.length - 1;
    for (const [at, write] of this.asked.entries()) {
      const written = end.replaced?.[at];
      endWrite(write, written === undefined ? end : { ...end, written });
    }
  }
}
