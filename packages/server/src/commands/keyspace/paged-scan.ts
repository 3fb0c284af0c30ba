/**
 * Scans the keys of a namespace for one command, page by page. Each page waits in a `ScanQueue`, so other
 * commands run in between. The scan stops when it has enough keys, at the end of its range, at the first
 * failure, or at its deadline.
 */
import { OUTCOMES, type Bytes, type ScanRequest, type ScanResult, type ScanHandler } from "@kvorum/core";
import type { ReplySlot } from "../session/reply-slot.ts";
import type { ServerContext, Scope } from "../session/session.ts";
import type { ScanQueueJob } from "../../admission/scan-queue.ts";

export interface PagedScanCallbacks {
  /** Receives a page's live keys and the next cursor, or 0 at the end. Returns true to stop the scan. */
  take(keys: readonly Bytes[], cursor: number): boolean;
  /** Called after a successful scan. Writes the reply, or starts another scan. */
  done(slot: ReplySlot): void;
  /** Called when the scan ends for any reason, including a failure or a disconnect. Comes before `done`. */
  ended?(): void;
}

/** The range of a scan (start cursor and end slot), its page size, and the type that it looks for. */
export type KeyScanRange = Pick<ScanRequest, "cursor" | "slotEnd" | "count" | "type">;

/** Time limit for all pages of a command, including queueing, as a duration and as a deadline. */
export interface ScanDeadline {
  readonly scanTimeoutMs: number;
  readonly endMs: number;
  /** The next step that the timeout error recommends. */
  readonly advice: string;
}

export function scanDeadline(
  { frontend }: Pick<Scope, "frontend">,
  scanTimeoutMs: number,
  advice = "use SCAN",
): ScanDeadline {
  return { scanTimeoutMs, endMs: frontend.nowMs() + scanTimeoutMs, advice };
}

export function lateText({ scanTimeoutMs, advice }: ScanDeadline): string {
  return `${OUTCOMES.TIMEOUT.resp} not all keys could be scanned within ${scanTimeoutMs} ms; ${advice}`;
}

export class PagedScan implements ScanHandler, ScanQueueJob {
  readonly endMs: number;
  readonly #frontend: ServerContext;
  readonly #owner: number;
  readonly #slot: ReplySlot;
  readonly #request: Omit<ScanRequest, "cursor" | "timeoutMs">;
  readonly #callbacks: PagedScanCallbacks;
  readonly #deadline: ScanDeadline;
  #cursor: number;

  constructor(
    scope: Scope,
    slot: ReplySlot,
    range: KeyScanRange,
    deadline: ScanDeadline,
    callbacks: PagedScanCallbacks,
  ) {
    this.#frontend = scope.frontend;
    this.#owner = scope.id;
    this.#slot = slot;
    this.#request = {
      namespace: scope.namespace,
      slotEnd: range.slotEnd,
      count: range.count,
      type: range.type,
    };
    this.#cursor = range.cursor;
    this.#callbacks = callbacks;
    this.#deadline = deadline;
    this.endMs = deadline.endMs;
  }

  enqueue(): void {
    this.#frontend.scanQueues.pages.enter(this.#owner, this);
  }

  start(): void {
    const { member } = this.#frontend;
    const leftMs = this.endMs - this.#frontend.nowMs();
    const timeoutMs = Math.max(1, Math.ceil(Math.min(leftMs, member.limits.requestTimeoutMs)));
    member.scan({ ...this.#request, cursor: this.#cursor, timeoutMs }, this, 0);
  }

  dropped(): void {
    this.#callbacks.ended?.();
    if (this.#slot.wanted()) this.#slot.error(lateText(this.#deadline));
  }

  onScanned(_tag: number, { code, text, keys, cursor }: ScanResult): void {
    const { pages } = this.#frontend.scanQueues;
    if (code === "OVERLOADED" && this.#frontend.nowMs() < this.endMs) {
      pages.requeue(this.#owner, this);
      return;
    }
    pages.leave();
    if (!this.#slot.wanted()) {
      this.#callbacks.ended?.();
    } else if (code !== "OK") {
      this.#callbacks.ended?.();
      this.#slot.fail(code, text);
    } else if (this.#callbacks.take(keys, cursor) || cursor === 0) {
      this.#callbacks.ended?.();
      this.#callbacks.done(this.#slot);
    } else if (this.#frontend.nowMs() >= this.endMs) this.dropped();
    else {
      this.#cursor = cursor;
      pages.enter(this.#owner, this);
    }
  }
}
