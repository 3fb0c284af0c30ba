/** Compares one leaf of two hash trees: reads the record heads of both members page by page, and finds the keys that differ. */
import { type Bytes, compareBytes, copyBytes } from "../base/bytes.ts";
import type { OutcomeCode } from "../base/outcome.ts";
import type { Budget } from "../control/budget.ts";
import type { MemberId } from "../model/member.ts";
import { PeerOperation, type OperationParts } from "../replica/operation.ts";
import type { Peers } from "../replica/peers.ts";
import type { ScanPageHandler, ScanServer } from "../replica/scan-server.ts";
import { encodeTree } from "../wire/encode-trees.ts";
import { type ScanRow, readScanRows } from "../wire/scan-rows.ts";
import { type Difference, differingKeys } from "./leaf-difference.ts";
import { ROWS, ROWS_MAX, rangeOfLeaf } from "./tree-parts.ts";

export interface LeafParts extends OperationParts {
  readonly peers: Peers;
  readonly scans: ScanServer;
  readonly budget: Budget;
}

export interface LeafHandler {
  /** Reports the differences in one page. The keys are borrowed for the call. `bytes` is the size of the peer's reply. */
  onDifferences(found: readonly Difference[], bytes: number): void;
  /**
   * Reports the end of a comparison. `INVALID` means that only this leaf cannot be compared now. Any other failure
   * means that the exchange with this peer cannot go on.
   */
  onLeafEnd(comparison: LeafComparison, code: OutcomeCode): void;
}

const ANSWER_MS = 10_000;

interface LeafPage {
  readonly rows: readonly ScanRow[];
  readonly next: Bytes;
}

export class LeafComparison extends PeerOperation<LeafParts> implements ScanPageHandler {
  readonly leaf: number;
  readonly #handler: LeafHandler;
  /** First key of the current page. `#to` is the exclusive end of the leaf. */
  #from: Bytes;
  readonly #to: Bytes;
  #own: LeafPage | null = null;
  #theirs: LeafPage | null = null;
  #page = 0;
  #done = false;

  constructor(parts: LeafParts, peer: MemberId, leaf: number, handler: LeafHandler) {
    super(parts, peer);
    this.leaf = leaf;
    this.#handler = handler;
    const { from, to } = rangeOfLeaf(leaf);
    this.#from = from;
    this.#to = to;
  }

  /** Requests the next page once the background budget allows, because each page makes the peer read its disk. */
  start(): void {
    this.parts.budget.request("exchange", { onGranted: () => this.#send() });
  }

  /** Cancels the comparison without calling the handler. */
  stop(): void {
    this.#done = true;
    this.retire();
  }

  override onTreeReply(peer: MemberId, code: OutcomeCode, next: Bytes, bytes: Bytes): void {
    if (peer !== this.peer || this.#done || this.#theirs !== null) return;
    const rows = code === "OK" ? readScanRows(copyBytes(bytes), ROWS_MAX) : null;
    const isInside = ({ storageKey }: ScanRow): boolean =>
      compareBytes(storageKey, this.#from) >= 0 && compareBytes(storageKey, this.#to) < 0;
    const isForward =
      next.length === 0 || (compareBytes(next, this.#from) > 0 && compareBytes(next, this.#to) < 0);
    if (rows === null || !isForward || !rows.every(isInside)) {
      // `OVERLOADED` means that the peer has no capacity for this page now. Skip only this leaf: others may succeed.
      this.end(code === "OK" ? "CORRUPT" : code === "OVERLOADED" ? "INVALID" : code);
      return;
    }
    this.#theirs = { rows, next: copyBytes(next) };
    this.#compare(bytes.length);
  }

  /** Receives this member's own page of record heads. */
  onScanPage(page: number, code: OutcomeCode, next: Bytes, rows: Bytes): void {
    if (this.#done || page !== this.#page) return;
    const read = code === "OK" ? readScanRows(copyBytes(rows), ROWS_MAX) : null;
    if (read === null) {
      this.end("INVALID");
      return;
    }
    this.#own = { rows: read, next: copyBytes(next) };
    this.#compare(0);
  }

  #send(): void {
    if (this.#done) return;
    this.register();
    this.parts.timers.after(this, ANSWER_MS);
    const writer = this.parts.peers.writer(this.peer, "bulk");
    if (writer === null) {
      this.end("QUORUM");
      return;
    }
    this.#own = null;
    this.#theirs = null;
    const page = { namespace: null, from: this.#from, to: this.#to, rows: ROWS_MAX };
    if (this.parts.scans.read(page, this, ++this.#page) === "OK")
      encodeTree(writer, this.id, this.deadlineClock(ANSWER_MS), ROWS, [this.leaf], this.#from);
    else this.end("INVALID");
  }

  /** Once both pages have arrived, compares them up to the end of the shorter key range, and continues from there. */
  #compare(bytes: number): void {
    const own = this.#own;
    const theirs = this.#theirs;
    if (own === null || theirs === null) {
      this.#handler.onDifferences([], bytes);
      return;
    }
    const [end] = [own.next, theirs.next].filter((next) => next.length > 0).toSorted(compareBytes);
    this.#handler.onDifferences(differingKeys(own.rows, theirs.rows, end ?? null), bytes);
    if (end === undefined) this.end("OK");
    else {
      this.#from = copyBytes(end);
      this.start();
    }
  }

  protected override end(code: OutcomeCode): void {
    if (this.#done) return;
    this.stop();
    this.#handler.onLeafEnd(this, code);
  }
}
