/**
 * Stores a record that Paxos has chosen at further replicas, from the member that received the request. This
 * is needed if another region has decided the write, or if `W all` or `W each_quorum` asks for more than the
 * proposer's majority.
 *
 * The proposer returns the committed record with its answer, and the member that received the request
 * replicates that record like a plain write before it replies. This costs one more round than waiting in the
 * commit phase would, and has these advantages:
 *
 * - Requests with different quorums share a round, and one that waits for a distant region delays neither the
 *   others nor the next round. A later plain write of a global key waits only until a majority of its region
 *   has the record.
 * - The wait does not depend on which proposer has answered, or whether it only repeated a recorded outcome.
 * - `W all` means the replicas of the client's region, as it does for plain writes, wherever the write was
 *   decided. So it takes this path even with one or two replicas, where all of them are no more than a
 *   majority.
 *
 * A request that changes nothing replicates the record too. It may be the client's retry of a write that only
 * a majority has, and its success must mean as much as that of the first attempt would have.
 */
import type { Bytes } from "../../base/bytes.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import type { MemberId } from "../../model/member.ts";
import { EACH_QUORUM, replicasNeeded } from "../../algorithms/quorum/needed.ts";
import { isRecord, latestClock } from "../../algorithms/version/record.ts";
import type { ConditionalOutcome } from "../../wire/conditional.ts";
import type { CoordinatorDeps } from "../operation/coordination.ts";
import type { Refusal } from "../operation/request-checks.ts";
import { EachRegion, awaitRegions } from "../write/each-region.ts";
import {
  type RecordBuilder,
  ReplicatedWrite,
  type WriteDetails,
  type WriteSettings,
} from "../write/replicated-write.ts";
import type { WriteHandler, WriteOutcome } from "../write/write-outcome.ts";
import { WriteProgress } from "../write/write-phases.ts";
import type { WritePlacement } from "../write/write-placement.ts";
import { failedOutcome } from "./conditional-job.ts";

/** A record that Paxos has chosen, and the quorum `w` of this region's replicas that is to store it. */
export interface DecidedRecord extends Omit<WriteSettings, "durability"> {
  readonly storageKey: Bytes;
  /** Retained, not copied. */
  readonly record: Bytes;
  /** Deadline, on the monotonic clock of `Timers`. */
  readonly deadlineMs: number;
}

/** How many `replicas` of this region have a decided record on disk, of the `w` that were needed. */
interface Stored extends Refusal {
  readonly replicas: readonly MemberId[];
  readonly w: number;
}

/**
 * Stores a decided record at `w` replicas. Calls `ended` once, with `OK`, `TIMEOUT` or `UNKNOWN`. No failure
 * is definite, because the write has already taken effect.
 */
export function storeDecided(
  deps: CoordinatorDeps,
  decided: DecidedRecord,
  ended: (stored: Stored) => void,
): void {
  const { storageKey, record } = decided;
  const { members: replicas, extra } = deps.placement.electorateOfRecordKey(storageKey);
  if (replicas.length === 0 || !isRecord(record) || !deps.clock.observe(latestClock(record))) {
    const text = "the write was decided, but could not be stored in this region (outcome unknown)";
    ended({ code: "UNKNOWN", text, replicas: [], w: 0 });
    return;
  }
  const w = replicasNeeded(decided.w, replicas.length, extra);
  const place = { storageKey, replicas, fallbacks: [], w, extra, epoch: deps.topology.epoch };
  new DecidedWrite(deps, decided, place, ended).start();
}

/** The answer to a request whose write quorum is larger than a majority, given the proposer's `outcome`. */
export function outcomeAfter(
  deps: CoordinatorDeps,
  outcome: ConditionalOutcome,
  stored: Stored,
): ConditionalOutcome {
  if (stored.code !== "OK") return failedOutcome(deps, stored.code, stored.text);
  if (outcome.receipt === null) return outcome;
  const replicas = [...new Set([...outcome.receipt.replicas, ...stored.replicas])];
  return { ...outcome, receipt: { ...outcome.receipt, w: stored.w, replicas, fsynced: replicas.length } };
}

class DecidedWrite implements RecordBuilder, WriteHandler {
  readonly isPlain = false;
  readonly #decided: DecidedRecord;
  readonly #ended: (stored: Stored) => void;
  readonly #write: ReplicatedWrite;

  constructor(
    deps: CoordinatorDeps,
    decided: DecidedRecord,
    place: WritePlacement,
    ended: (stored: Stored) => void,
  ) {
    const { deadlineMs } = decided;
    const request = { ...decided, durability: "fsync" } as const;
    this.#decided = decided;
    this.#ended = ended;
    this.#write = new ReplicatedWrite(
      deps,
      { request, place, progress: new WriteProgress(), deadlineMs, handler: this },
      this,
    );
  }

  start(): void {
    this.#write.start();
  }

  prepare(): void {
    this.#write.send(this.#decided.record);
  }

  onReached(): void {
    this.#write.finish("OK", "");
  }

  detailsOf(): WriteDetails {
    return { existed: false, written: null };
  }

  /** Reports the write's `end` in this region, after waiting for the others if the quorum includes them. */
  onWriteEnd(end: WriteOutcome): void {
    const { deps, replication, deadlineMs, where } = this.#write;
    const { w, storageKey } = where;
    const { replicas } = replication;
    const handler = {
      onWriteEnd: ({ code, text }: Refusal): void => this.#ended({ code, text, replicas, w }),
    };
    if (end.code !== "OK") {
      const code: OutcomeCode = end.code === "TIMEOUT" ? "TIMEOUT" : "UNKNOWN";
      const text = `the write was decided, but fewer than the ${w} replicas required have acknowledged it (outcome unknown)`;
      handler.onWriteEnd({ code, text });
    } else if (this.#decided.w !== EACH_QUORUM) handler.onWriteEnd(end);
    // The cross-region backlog sends a member's own copy, so a member without one must ask a replica.
    else if (!replicas.includes(deps.self)) awaitRegions(deps, replication, deadlineMs, end, handler);
    else {
      const waiter = new EachRegion(deps.timers, Math.round(this.#decided.timeoutMs), deadlineMs, handler);
      deps.regions.enqueue(storageKey, waiter);
      waiter.onWriteEnd(end);
    }
  }
}
