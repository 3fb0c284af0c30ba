/**
 * FLUSHALL and FLUSHDB: deletes all keys of a namespace, page by page, with ordinary deletes. Not atomic. Keys that
 * cannot be deleted are counted and skipped, so that one slot without a quorum does not stop the others.
 */
import {
  OUTCOMES,
  SLOTS,
  assert,
  slotCursor,
  type Bytes,
  type OutcomeCode,
  type PutResult,
  type PutHandler,
  type ScanResult,
  type ScanHandler,
} from "@kvorum/core";
import { fillDelete } from "../session/calls.ts";
import { KeyGather } from "./key-gather.ts";
import { PutCall, failureText, type ReplySlot } from "../session/reply-slot.ts";
import { scopeOf, type Scope } from "../session/session.ts";
import type { Resumable } from "../../admission/turns.ts";

/** Number of keys scanned and deleted per page. */
const PAGE_KEYS = 1_000;

export class Flush implements ScanHandler, Resumable {
  readonly #scope: Scope;
  readonly #slot: ReplySlot;
  readonly #endMs: number;
  /** Scan cursor of the next page; 0 after the last page. */
  #cursor = 0;
  #deleted = 0;
  /** Number of keys whose delete failed. Some of these deletes may have taken effect anyway. */
  #failed = 0;
  #isIndefinite = false;
  /** Error text of the first failed delete; empty if none has failed. */
  #failure = "";

  /** The deadline of the whole flush is `timeoutMsMax`, the longest timeout that any request may have. */
  constructor(scope: Scope, slot: ReplySlot) {
    this.#scope = scopeOf(scope);
    this.#slot = slot;
    this.#endMs = scope.frontend.nowMs() + scope.frontend.member.limits.timeoutMsMax;
  }

  /** Requests the next page of keys. */
  resume(): void {
    const { frontend, namespace } = this.#scope;
    const timeoutMs = this.#timeoutMs(frontend.member.limits.requestTimeoutMs);
    const page = { namespace, slotEnd: SLOTS, count: PAGE_KEYS, cursor: this.#cursor, timeoutMs };
    frontend.member.scan(page, this, 0);
  }

  onScanned(_tag: number, { code, text, keys, cursor }: ScanResult): void {
    if (!this.#slot.wanted()) return;
    if (code !== "OK") {
      this.#replyStopped(failureText(code, text));
      return;
    }
    this.#cursor = cursor;
    if (keys.length === 0) this.#advance();
    else new PageDeletes(this.#scope, this.#slot, keys, this).start();
  }

  /** Records the outcome of deleting one key of the current page. */
  onDeleted(code: OutcomeCode, text: string): void {
    if (code === "OK") {
      this.#deleted++;
      return;
    }
    this.#failed++;
    if (!OUTCOMES[code].definite) this.#isIndefinite = true;
    if (this.#failure === "") this.#failure = failureText(code, text);
  }

  /** Called when all deletes of the current page have been answered. */
  onPageEnd(): void {
    this.#advance();
  }

  requestOf(key: Bytes): PutCall {
    const call = fillDelete(new PutCall(), this.#scope, key);
    call.timeoutMs = this.#timeoutMs(call.timeoutMs);
    return call;
  }

  #advance(): void {
    const { frontend } = this.#scope;
    if (this.#cursor === 0) this.#replyDone();
    else if (frontend.nowMs() < this.#endMs) frontend.later(this);
    else this.#replyLate();
  }

  #timeoutMs(most: number): number {
    return Math.max(1, Math.min(most, Math.ceil(this.#endMs - this.#scope.frontend.nowMs())));
  }

  #replyDone(): void {
    if (this.#failed === 0) this.#slot.ok();
    else if (this.#deleted === 0 && !this.#isIndefinite)
      this.#slot.error(`${this.#failure}; no keys were deleted (${this.#failed} attempted)`);
    else
      this.#slot.error(
        `${OUTCOMES.UNKNOWN.resp} ${this.#counts()}; the first failure was: ${this.#failure}; run the command again`,
      );
  }

  /** Replies with an error after the scan has failed. `failure` is the scan's error text. */
  #replyStopped(failure: string): void {
    if (this.#deleted === 0 && this.#failed === 0) this.#slot.error(failure);
    else this.#slot.error(`${OUTCOMES.UNKNOWN.resp} ${this.#counts()} ${this.#progress()}: ${failure}`);
  }

  #replyLate(): void {
    const limit = this.#scope.frontend.member.limits.timeoutMsMax;
    const what = `${this.#counts()} within ${limit} ms (timeoutMsMax) ${this.#progress()}`;
    this.#slot.error(`${OUTCOMES.TIMEOUT.resp} ${what}; run the command again to continue`);
  }

  #counts(): string {
    const left = this.#failed === 0 ? "" : ` and ${this.#failed} may remain`;
    return `${this.#deleted} ${this.#deleted === 1 ? "key was" : "keys were"} deleted${left}`;
  }

  /** Describes the progress in slots, for error replies. */
  #progress(): string {
    return `in ${Math.floor(this.#cursor / slotCursor(1))} of ${SLOTS} slots`;
  }
}

class PageDeletes extends KeyGather implements PutHandler {
  readonly #keys: readonly Bytes[];
  readonly #flush: Flush;

  constructor({ frontend }: Scope, slot: ReplySlot, keys: readonly Bytes[], flush: Flush) {
    super(frontend, slot, keys.length);
    this.#keys = keys;
    this.#flush = flush;
  }

  onPut(tag: number, { code, text }: PutResult): void {
    this.#flush.onDeleted(code, text);
    this.answered(tag, code, text);
  }

  protected override ask(index: number): void {
    const key = this.#keys[index];
    assert(key !== undefined, "the requested index is within the page of keys");
    this.frontend.member.put(this.#flush.requestOf(key), this, index);
  }

  protected override reply(): void {
    this.#flush.onPageEnd();
  }
}
