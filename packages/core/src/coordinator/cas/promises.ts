/**
 * Collects the answers of acceptors to PREPARE and computes the record to build on (Rystsov, "CASPaxos", 2018, section
 * 2.2). Committed records count beside accepted ones.
 */
import { type Bytes, EMPTY_BYTES, copyBytes } from "../../base/bytes.ts";
import { type Ballot, NO_BALLOT, compareBallots } from "../../paxos/ballot.ts";
import { type Dot, type Version, sameDot } from "../../version/dot.ts";
import { versionsOf } from "../../version/record.ts";
import { displacedIn, mergeRecords } from "../../version/reconcile.ts";
import type { PreparedReply } from "../../wire/messages.ts";

export class Promises {
  #committed: Bytes | null = null;
  /** The records that `#committed` is the merge of. */
  readonly #merged: Bytes[];
  #allSame = true;
  #accepted: Ballot = NO_BALLOT;
  #promised: Ballot = NO_BALLOT;
  #outcomes: Bytes = EMPTY_BYTES;
  #unfinished: Bytes = EMPTY_BYTES;
  #hasUnfinished = false;

  /** `own`: the record whose head the acceptors were told. */
  constructor(own: Bytes | null) {
    this.#committed = own;
    this.#merged = own === null ? [] : [own];
  }

  /** The highest ballot that any of them had promised before. */
  get promised(): Ballot {
    return this.#promised;
  }

  /** Of what was accepted at the highest ballot. A look does not bring them. */
  get outcomes(): Bytes {
    return this.#outcomes;
  }

  /** All hold the same record, and none has accepted what is not in it. */
  get isClean(): boolean {
    return this.#allSame && !this.#hasUnfinished;
  }

  /** Bytes are lent. */
  add({ promised, accepted, outcomes, unfinished, same, committed }: PreparedReply): void {
    if (compareBallots(promised, this.#promised) > 0) this.#promised = promised;
    if (!same) this.#allSame = false;
    if (!same && committed.length > 0) {
      const record = copyBytes(committed);
      this.#merged.push(record);
      this.#committed = mergeRecords(this.#committed, record);
    }
    if (unfinished.length > 0) this.#hasUnfinished = true;
    if (compareBallots(accepted, this.#accepted) <= 0) return;
    this.#accepted = accepted;
    this.#outcomes = copyBytes(outcomes);
    this.#unfinished = unfinished.length === 0 ? EMPTY_BYTES : copyBytes(unfinished);
  }

  /** What is built on: the accepted record of the highest ballot, and of no other, with all that is committed. */
  base(): Bytes | null {
    const { length } = this.#unfinished;
    return length === 0 ? this.#committed : mergeRecords(this.#committed, this.#unfinished);
  }

  /**
   * The conditional writes that an older amendment makes expire when the committed records and those `carried` from other regions are
   * merged. Replicas may never see that merge, but only the next write over the expired value, so the proposer tells the ledger.
   */
  expiredByMerge(carried: readonly Bytes[]): { version: Version; by: Dot }[] {
    if (this.#allSame && carried.length === 0) return [];
    const merged = carried.reduce(mergeRecords, this.#committed);
    if (merged === null) return [];
    return [...this.#merged, ...carried]
      .flatMap((record) => displacedIn(merged, record))
      .filter(({ version: { dot } }) => versionsOf(merged).some((kept) => sameDot(kept.dot, dot)));
  }
}
