import type { ByteKeyed } from "../../base/byte-map.ts";
import { type Bytes, EMPTY_BYTES } from "../../base/bytes.ts";
import type { LruNode } from "../../base/lru.ts";
import { type Ballot, NO_BALLOT } from "../../algorithms/paxos/ballot.ts";
import type { ConditionalJob } from "./conditional-job.ts";

/** Proposer state of one key that lasts from one Paxos round to the next. */
export class KeyProposer implements ByteKeyed, LruNode<KeyProposer> {
  readonly key: Bytes;
  readonly hash: number;
  readonly queue: ConditionalJob[] = [];
  /** The operation that runs this key's rounds, or null while the key is idle. */
  operation: { onQueued(): void } | null = null;
  /** Ballot that a majority promised along with the last chosen value. `NO_BALLOT` if there is none. A fence makes it void. */
  ballot: Ballot = NO_BALLOT;
  /** Encoded `Outcomes` of the last chosen value. */
  outcomes: Bytes = EMPTY_BYTES;
  /** Bytes that count against the limit of the cache of idle proposers; 0 while the key is busy. */
  cachedBytes = 0;
  newer: KeyProposer | null = null;
  older: KeyProposer | null = null;

  constructor(key: Bytes, hash: number) {
    this.key = key;
    this.hash = hash;
  }

  dropBallot(): void {
    this.ballot = NO_BALLOT;
    this.outcomes = EMPTY_BYTES;
  }
}
