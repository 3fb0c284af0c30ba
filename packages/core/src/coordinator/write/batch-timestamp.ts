/**
 * Issues the one timestamp of a batch of writes (design/writes-and-reads.md#several-keys), after a clock
 * round in each partition that the batch writes to.
 */
import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import { TaskError, runTask } from "../../base/task.ts";
import { partitionOfSlot } from "../../algorithms/ring/placement.ts";
import { slotOf } from "../../algorithms/ring/slot.ts";
import type { TimestampWaiter } from "../../replication/replica/timestamp-issuer.ts";
import { type CoordinatorDeps, CoordinatorOperation } from "../operation/coordination.ts";
import type { Refusal, RequestChecks } from "../operation/request-checks.ts";
import { refusalOfKeys } from "../read/global-key-refusal.ts";
import type { CheckedWrite } from "./checked-write.ts";
import { ClockRound } from "./clock-round.ts";
import { WriteProgress } from "./write-phases.ts";

/** A round that fails is not reported. Each write then runs its own, which reports the same failure. */
const UNREPORTED = { onWriteEnd: () => undefined };

type OnIssued = (clock: number, refusal: Refusal | null) => void;

export class BatchTimestamp extends CoordinatorOperation implements TimestampWaiter {
  /** The timestamp, or 0 if the batch has none. Null until that is known. */
  #clock: number | null = null;
  #issuedMs = 0;
  /** The rounds that have not ended, plus one until all of them have started. */
  #open = 1;
  /** The refusal of all the batch's writes, or null. */
  #refusal: Refusal | null = null;
  readonly #waiting: OnIssued[] = [];

  /** Starts the rounds, with the namespace and the deadline of the batch's `first` write. */
  constructor(deps: CoordinatorDeps, checks: RequestChecks, first: CheckedWrite, keys: readonly Bytes[]) {
    super(deps);
    this.register();
    deps.timers.at(this, first.deadlineMs);
    runTask(refusalOfKeys(deps, first.request.namespace, keys, first.deadlineMs), (refusal) => {
      if (this.#clock !== null) return;
      if (refusal === null || refusal instanceof TaskError) return this.#startRounds(checks, first, keys);
      this.#refusal = refusal;
      this.#end(0);
    });
  }

  #startRounds(checks: RequestChecks, first: CheckedWrite, keys: readonly Bytes[]): void {
    const { deps } = this;
    const partitions = deps.topology.preferenceLists.length;
    for (const key of new Map(
      keys.map((each) => [partitionOfSlot(slotOf(each), partitions), each]),
    ).values()) {
      const place = checks.place(first.request.namespace, key);
      // A key without replicas is refused, so its timestamp does not matter.
      if (place === null) continue;
      const request = { ...first.request, kind: "put", key } as const;
      const progress = new WriteProgress();
      const write = { ...first, storageKey: place.storageKey, request, progress, place, handler: UNREPORTED };
      const round: ClockRound = new ClockRound(deps, write, () => {
        round.leave();
        if (progress.phase === "queued" && round.hasMajority) this.#onHeard();
        else this.#end(0);
      });
      this.#open++;
      round.start(true);
    }
    this.#onHeard();
  }

  /** Calls `then`, possibly at once, with the timestamp, or with 0 if the write must get its own. */
  whenIssued(then: OnIssued): void {
    const { timers, limits } = this.deps;
    if (this.#clock === null) this.#waiting.push(then);
    // A write with a much older timestamp would become a sibling of conditional writes (`baseOf`).
    else then(timers.nowMs() - this.#issuedMs < limits.requestTimeoutMs ? this.#clock : 0, this.#refusal);
  }

  onCeilingRaised(): void {
    if (this.#clock !== null) return;
    const clock = this.deps.issuer.issue(0);
    if (clock === 0) this.deps.issuer.wait(this);
    else this.#end(clock);
  }

  override onTimer(): void {
    this.#end(0);
  }

  override onPeerDown(): void {
    // The rounds follow their peers themselves.
  }

  override onDiskStalled(): void {
    this.#end(0);
  }

  #onHeard(): void {
    assert(this.#open > 0, "each clock round of a batch is counted once");
    if (--this.#open === 0) this.onCeilingRaised();
  }

  #end(clock: number): void {
    if (this.#clock !== null) return;
    this.retire();
    this.#clock = clock;
    this.#issuedMs = this.deps.timers.nowMs();
    for (const then of this.#waiting.splice(0)) then(clock, this.#refusal);
  }
}
