/**
 * An acceptor's promises, which are never written to disk. Forgetting a promise is safe if all ballots up to
 * it are refused from then on. So a *floor* rises above the promises that are evicted, and begins at the
 * persisted clock ceiling, above which no earlier process has promised anything.
 *
 * A proposer whose ballot is below a floor learns the floor from the refusal, and tries again above it.
 * Promising one ballot for a whole slot would save nothing more, and would make unrelated keys preempt each
 * other.
 */
import { keyHash } from "../../base/byte-map.ts";
import type { Bytes } from "../../base/bytes.ts";
import type { Epoch } from "../../model/topology.ts";
import type { AcceptorState } from "../../algorithms/paxos/acceptor-row.ts";
import { type Ballot, compareBallots } from "../../algorithms/paxos/ballot.ts";

/** Sorts above every real member, so that the floor also refuses ballots whose clock equals it. */
const LAST_MEMBER = 0xffff_ffff;

/** A hash that fits V8's small integers. Colliding keys share a promise, which only refuses more ballots. */
function hashOf(key: Bytes): number {
  return keyHash(key) >>> 2;
}

export class PromiseTable {
  readonly #generationMax: number;
  /** Two generations of promises. The older one is evicted as a whole. */
  #recent = new Map<number, Ballot>();
  #older = new Map<number, Ballot>();
  /** Ballots up to this clock are refused for every key. */
  #floor: number;

  constructor(promisesMax: number, ceiling: number) {
    this.#generationMax = promisesMax / 2;
    this.#floor = ceiling;
  }

  /** Returns the stored `state` with the key's current promise. `epoch` is that of the key's ballots. */
  applyTo(state: AcceptorState, key: Bytes, epoch: Epoch): AcceptorState {
    const kept = this.#recent.get(hashOf(key)) ?? this.#older.get(hashOf(key));
    const isKept = kept !== undefined && kept.clock > this.#floor;
    const promised = isKept ? { ...kept, epoch } : { epoch, clock: this.#floor, member: LAST_MEMBER };
    return compareBallots(promised, state.promised) > 0 ? { ...state, promised } : state;
  }

  /** `ballot` must exceed the key's promise, and must not exceed the persisted clock ceiling. */
  promise(key: Bytes, ballot: Ballot): void {
    if (this.#recent.size >= this.#generationMax) {
      for (const { clock } of this.#older.values()) this.#floor = Math.max(this.#floor, clock);
      this.#older = this.#recent;
      this.#recent = new Map();
    }
    this.#recent.set(hashOf(key), ballot);
  }
}
