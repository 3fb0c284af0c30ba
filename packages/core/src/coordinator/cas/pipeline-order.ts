/**
 * Keeps the unanswered conditional writes of one key in order at the member that received them
 * (design/conditional-writes.md#retries). A write is sent only after the one that it follows in its client's
 * pipeline, and names that write, so that every proposer decides them in this order.
 */
import type { ByteKeyed } from "../../base/byte-map.ts";
import type { ConditionalRequest } from "../request/conditional.ts";

/** The conditional writes of one key that this member's clients are still waiting for. */
export interface PendingConditionals extends ByteKeyed {
  readonly open: PipelinePlace[];
  /** Request IDs of the writes in `open`, ascending. A write is missing here until its ID has been issued. */
  readonly ids: number[];
  /** Whether an offer has failed. Later writes are then not offered, so that they meet the earlier ones. */
  hasLeftRegion: boolean;
}

export interface PipelinedRequest {
  readonly request: ConditionalRequest;
  send(): void;
  /** Called when the preceding write ends while this request is parked. */
  wake(): void;
}

/** The position of one request among the pending writes of its key. */
export class PipelinePlace {
  /** Request ID under which proposers record the outcome. 0 for a read, or until the ID is issued. */
  id = 0;
  /** `preparing` waits for the request ID or the record to carry, and `parked` for the preceding write. */
  state: "preparing" | "parked" | "sent" | "closed" = "preparing";
  /** Whether the request had a predecessor when it arrived. */
  readonly isFollower: boolean;
  readonly #owner: PipelinedRequest;
  readonly #pending: PendingConditionals | null;
  #previous: PipelinePlace | null;
  #next: PipelinePlace | null = null;

  /** `pending` is null for a read, which can safely run twice, and is neither ordered nor deduplicated. */
  constructor(owner: PipelinedRequest, pending: PendingConditionals | null) {
    const { follows = null, isPlainPut } = owner.request;
    const precedes = (other: PipelinePlace): boolean =>
      isPlainPut === true ? other.#owner.request.isPlainPut === true : other.#owner.request === follows;
    this.#owner = owner;
    this.#pending = pending;
    this.#previous =
      isPlainPut === true || follows !== null ? (pending?.open.findLast(precedes) ?? null) : null;
    if (this.#previous !== null) this.#previous.#next = this;
    this.isFollower = this.#previous !== null;
    pending?.open.push(this);
  }

  /** Whether no earlier write of the pipeline is left. */
  get isFirst(): boolean {
    return this.#previous === null;
  }

  /** See `ConditionalEnvelope.after`. */
  get after(): number {
    return this.#previous?.id ?? 0;
  }

  /** See `ConditionalEnvelope.floor`. */
  get floor(): number {
    return this.#pending?.ids[0] ?? 0;
  }

  setId(id: number): void {
    this.id = id;
    this.#pending?.ids.push(id);
  }

  /** Sends this request and the parked ones behind it, unless its predecessor has not been sent yet. */
  proceed(): void {
    this.state = "parked";
    if (this.#previous === null || this.#previous.state === "sent") PipelinePlace.#sendFrom(this);
  }

  static #sendFrom(first: PipelinePlace): void {
    let place: PipelinePlace | null = first;
    while (place?.state === "parked") {
      const next: PipelinePlace | null = place.#next;
      place.state = "sent";
      place.#owner.send();
      place = next;
    }
  }

  /** Removes the request, so that proposers may forget its outcome, and wakes the next one. */
  leave(): void {
    const pending = this.#pending;
    const next = this.#next;
    if (pending === null) return;
    pending.open.splice(pending.open.indexOf(this), 1);
    if (this.id !== 0) pending.ids.splice(pending.ids.indexOf(this.id), 1);
    if (this.#previous !== null) this.#previous.#next = next;
    if (next === null) return;
    next.#previous = this.#previous;
    if (next.state === "parked") next.#owner.wake();
  }
}
