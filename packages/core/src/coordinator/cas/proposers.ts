/**
 * The proposers of this member, one per key with queued jobs. Jobs that arrive during a round are decided together in
 * the next one. A proposer stays cached while it holds a promised ballot.
 */
import { ByteMap, keyHash } from "../../base/byte-map.ts";
import type { Bytes } from "../../base/bytes.ts";
import { LruList } from "../../base/lru.ts";
import { isBallot } from "../../algorithms/paxos/ballot.ts";
import type { ConditionalJob } from "./conditional-job.ts";
import type { CoordinatorDeps } from "../operation/coordination.ts";
import { KeyProposer } from "./key-proposer.ts";
import { ProposalOperation } from "./proposal-operation.ts";

export class Proposers {
  readonly #deps: CoordinatorDeps;
  readonly #keys = new ByteMap<KeyProposer>();
  readonly #idle = new LruList<KeyProposer>();

  constructor(deps: CoordinatorDeps) {
    this.#deps = deps;
  }

  /** Whether a new job must be refused, because this key's queue or the total over all keys is at its limit. */
  isFull(storageKey: Bytes): boolean {
    const { limits, deciding } = this.#deps;
    if (deciding.count >= limits.operationsMax) return true;
    const proposer = this.#keys.get(storageKey, keyHash(storageKey));
    return proposer !== null && proposer.queue.length >= limits.conditionalQueueMax;
  }

  /** Whether this member is currently running a Paxos round for the key. */
  isBusy(storageKey: Bytes): boolean {
    return (this.#keys.get(storageKey, keyHash(storageKey))?.operation ?? null) !== null;
  }

  submit(storageKey: Bytes, job: ConditionalJob): void {
    const hash = keyHash(storageKey);
    const proposer = this.#keys.get(storageKey, hash) ?? this.#create(storageKey, hash);
    proposer.queue.push(job);
    if (proposer.operation !== null) {
      proposer.operation.onQueued();
      return;
    }
    this.#idle.remove(proposer);
    const operation = new ProposalOperation(this.#deps, proposer, () => this.#onIdle(proposer));
    proposer.operation = operation;
    operation.start();
  }

  #create(storageKey: Bytes, hash: number): KeyProposer {
    const proposer = new KeyProposer(storageKey, hash);
    this.#keys.set(proposer);
    return proposer;
  }

  /** Called when a key's queue has drained. Keeps the proposer in the LRU cache only if it holds a promised ballot. */
  #onIdle(proposer: KeyProposer): void {
    proposer.operation = null;
    if (!isBallot(proposer.ballot)) {
      this.#keys.delete(proposer.key, proposer.hash);
      return;
    }
    this.#idle.touch(proposer);
    const { oldest } = this.#idle;
    if (oldest === null || this.#keys.size <= this.#deps.limits.proposersMax) return;
    this.#idle.remove(oldest);
    this.#keys.delete(oldest.key, oldest.hash);
  }
}
