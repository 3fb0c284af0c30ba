import type { ByteKeyed } from "../../base/byte-map.ts";
import { type Bytes, EMPTY_BYTES } from "../../base/bytes.ts";
import type { LruNode } from "../../base/lru.ts";
import { type Ballot, NO_BALLOT } from "../../paxos/ballot.ts";
import type { ConditionalJob } from "./conditional-job.ts";

/** A key with what its proposer remembers from round to round. */
export class KeyProposer implements ByteKeyed, LruNode<KeyProposer> {
  readonly key: Bytes;
  readonly hash: number;
  readonly queue: ConditionalJob[] = [];
  /** Runs the rounds; null: the key is idle. */
  operation: { onQueued(): void } | null = null;
  /** Promised by a majority along with what was chosen last; `NO_BALLOT`: prepare first. */
  ballot: Ballot = NO_BALLOT;
  /** Of what was chosen last. */
  outcomes: Bytes = EMPTY_BYTES;
  newer: KeyProposer | null = null;
  older: KeyProposer | null = null;

  constructor(key: Bytes, hash: number) {
    this.key = key;
    this.hash = hash;
  }

  forget(): void {
    this.ballot = NO_BALLOT;
    this.outcomes = EMPTY_BYTES;
  }
}
