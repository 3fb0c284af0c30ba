/**
 * Base class that fetches ranges of stored rows from one peer. It requests the next page while the previous one is being stored.
 */
import { type Bytes, EMPTY_BYTES, compareBytes, copyBytes } from "../base/bytes.ts";
import type { OutcomeCode } from "../base/outcome.ts";
import type { Budget } from "../control/budget.ts";
import type { MemberId } from "../model/member.ts";
import { PeerOperation, type OperationParts } from "../replica/operation.ts";
import type { Peers } from "../replica/peers.ts";
import { encodeTree } from "../wire/encode-trees.ts";
import { readRowPage } from "./row-pages.ts";

export interface RowFetchParts extends OperationParts {
  readonly peers: Peers;
  readonly budget: Budget;
}

/** A range to fetch: the `ids` sent in the request, and the keys allowed in the reply (`from` inclusive, `to` exclusive). */
export interface RowRange {
  readonly ids: readonly number[];
  readonly from: Bytes;
  readonly to: Bytes;
}

const ANSWER_MS = 10_000;
/** Maximum number of pages being stored at a time. Kept low because a page may be one large record. */
const PAGES_MAX = 2;

/** Callback to call exactly once per row: with `OK` when the row is on disk or not wanted. Any other code ends the fetch. */
export type RowTaken = (code: OutcomeCode) => void;

export abstract class RowFetch<Parts extends RowFetchParts> extends PeerOperation<Parts> {
  readonly #level: number;
  readonly #ranges: RowRange[];
  readonly #onEnd: (code: OutcomeCode) => void;
  /** Total bytes of the pages received so far. */
  bytes = 0;
  #from: Bytes = EMPTY_BYTES;
  /** Deadline of the latest page request, as a hybrid clock. */
  protected deadline = 0;
  #isAsking = false;
  /** Number of received pages that are not completely on disk yet. */
  #pages = 0;
  #done = false;

  /** `ranges` may be in any order. `onEnd` is called with `OK` once all rows are on disk, or with the first failure. */
  constructor(
    parts: Parts,
    peer: MemberId,
    level: number,
    ranges: readonly RowRange[],
    onEnd: (code: OutcomeCode) => void,
  ) {
    super(parts, peer);
    this.#level = level;
    this.#ranges = [...ranges];
    this.#onEnd = onEnd;
  }

  start(): void {
    if (this.#done || this.#isAsking || this.#pages >= PAGES_MAX) return;
    if (this.#ranges.length === 0) {
      if (this.#pages === 0) this.end("OK");
      return;
    }
    this.#isAsking = true;
    // Wait for the background budget, because each page makes the peer read its disk.
    this.parts.budget.request("exchange", { onGranted: () => this.#ask() });
  }

  /** Stores one row. `key` and `value` are views into the page: retaining either keeps the whole page in memory. */
  protected abstract take(key: Bytes, value: Bytes, taken: RowTaken): void;

  override onTreeReply(peer: MemberId, code: OutcomeCode, next: Bytes, bytes: Bytes): void {
    const [range] = this.#ranges;
    if (peer !== this.peer || this.#done || !this.#isAsking || range === undefined) return;
    const isInside = (key: Bytes): boolean =>
      compareBytes(key, range.from) >= 0 && compareBytes(key, range.to) < 0;
    const isForward = next.length === 0 || (isInside(next) && compareBytes(next, this.#from) > 0);
    // Copy the whole reply once, which is cheaper than copying each row.
    const rows = code === "OK" ? readRowPage(copyBytes(bytes)) : null;
    if (rows === null || !isForward || !rows.every(({ key }) => isInside(key))) {
      this.end(code === "OK" ? "CORRUPT" : code);
      return;
    }
    this.retire();
    this.bytes += bytes.length;
    this.parts.budget.charge("exchange", bytes.length);
    this.#isAsking = false;
    this.#from = copyBytes(next);
    if (next.length === 0) this.#ranges.shift();
    this.#pages++;
    // The extra count keeps the page from completing before all its rows have been passed to `take`.
    let waiting = rows.length + 1;
    const taken: RowTaken = (outcome) => {
      if (outcome !== "OK") this.end(outcome);
      else if (--waiting === 0) {
        this.#pages--;
        this.start();
      }
    };
    for (const { key, value } of rows) this.take(key, value, taken);
    taken("OK");
    this.start();
  }

  #ask(): void {
    const [range] = this.#ranges;
    if (this.#done || range === undefined) return;
    this.register();
    this.parts.timers.after(this, ANSWER_MS);
    const writer = this.parts.peers.writer(this.peer, "bulk");
    if (writer === null) this.end("QUORUM");
    else {
      this.deadline = this.deadlineClock(ANSWER_MS);
      encodeTree(writer, this.id, this.deadline, this.#level, range.ids, this.#from);
    }
  }

  /** Cancels the fetch without calling `onEnd`. */
  stop(): void {
    this.#done = true;
    this.retire();
  }

  protected override end(code: OutcomeCode): void {
    if (this.#done) return;
    this.stop();
    this.#onEnd(code);
  }
}
