/** Runs a command on several keys: one request per key, a bounded number at a time, one reply. */
import {
  OUTCOMES,
  assert,
  type Bytes,
  type GetRequest,
  type GetResult,
  type GetHandler,
  type OutcomeCode,
  type PutResult,
  type PutHandler,
  type PutRequest,
} from "@kvorum/core";
import { countRead } from "../session/frontend-stats.ts";
import { type PutCall, failureText, type ReplySlot } from "../session/reply-slot.ts";
import type { ServerContext } from "../session/session.ts";
import type { FairShareGroup } from "../../admission/window.ts";
import type { Resumable } from "../../admission/turns.ts";

/** Sends one request per key, a bounded number at a time. Subclasses build them and take the results. */
export abstract class KeyGather implements Resumable {
  protected readonly frontend: ServerContext;
  protected readonly slot: ReplySlot;
  #count: number;
  #next = 0;
  #running = 0;
  #waiting = false;
  /** The group whose window limits this command, which takes a share of it as a connection does. */
  readonly #group: FairShareGroup;
  readonly #shares: 0 | 1;
  /** The group that counts the requests. Never the heavy one, which a long command would block. */
  readonly #counted: FairShareGroup;
  #failedAt = -1;
  #failure = "";

  constructor(frontend: ServerContext, slot: ReplySlot, count: number) {
    this.frontend = frontend;
    this.slot = slot;
    this.#count = count;
    const { batch, heavy, light } = frontend.fairShare;
    this.#shares = count > frontend.limits.iterationShareMax ? 1 : 0;
    this.#counted = slot.isBatch ? batch : light;
    this.#group = this.#shares === 0 || slot.isBatch ? this.#counted : heavy;
  }

  start(): void {
    assert(this.#count > 0, "a multi-key command has at least one key");
    this.#group.busy += this.#shares;
    this.resume();
  }

  /** Sends as many requests as the fair share allows. The rest follow at the ends of later iterations. */
  resume(): void {
    this.#waiting = false;
    const { fairShare, limits } = this.frontend;
    // Cap the requests per call. Synchronous answers free their capacity immediately, so the loop would
    // otherwise run through all keys in one iteration.
    const end = Math.min(this.#count, this.#next + limits.fanOutMax);
    while (
      this.#next < end &&
      this.#running < Math.min(this.fanOut(limits.fanOutMax), fairShare.share(this.#group))
    ) {
      this.#running++;
      this.#counted.inFlight++;
      this.ask(this.#next++);
    }
  }

  protected get hasMore(): boolean {
    return this.#next < this.#count;
  }

  /** Limit on this command's requests in flight. Subclasses may return less than `most`. */
  protected fanOut(most: number): number {
    return most;
  }

  protected stop(): void {
    this.#next = this.#count;
  }

  /** Called when all requests are answered. A subclass may add more, and returns their number. */
  protected extend(): number {
    return 0;
  }

  protected abstract ask(index: number): void;

  /** Called when all requests are answered. `failure` is the first failed key's error, or "". */
  protected abstract reply(failure: string): void;

  protected answered(index: number, code: OutcomeCode, text: string): void {
    if (code !== "OK" && (this.#failedAt < 0 || index < this.#failedAt)) {
      this.#failedAt = index;
      this.#failure = this.slot.failureText(code, text);
    }
    this.#running--;
    this.#counted.inFlight--;
    if (!this.hasMore && this.#running === 0 && this.#failedAt < 0) this.#count += this.extend();
    if (this.hasMore) {
      if (this.#waiting) return;
      this.#waiting = true;
      this.frontend.later(this);
    } else if (this.#running === 0) {
      this.#group.busy -= this.#shares;
      if (this.slot.wanted()) this.reply(this.#failure);
    }
  }
}

/** Turns a multi-key read into a reply: `take` receives each result, and `done` writes the reply. */
export interface MultiReadCollector {
  /** Receives the result for the key at `index`. Returns false to skip the remaining keys. */
  take(index: number, result: GetResult): boolean;
  /** Limit on the reads in flight, at most `most`. */
  fanOut(most: number): number;
  done(slot: ReplySlot): void;
}

export class ReadGather extends KeyGather implements GetHandler {
  readonly #keys: readonly Bytes[];
  readonly #requestOf: (key: Bytes) => GetRequest;
  readonly #collector: MultiReadCollector;

  /** `requestOf` creates each request just in time, because garbage collections would copy thousands. */
  constructor(
    frontend: ServerContext,
    slot: ReplySlot,
    keys: readonly Bytes[],
    requestOf: (key: Bytes) => GetRequest,
    collector: MultiReadCollector,
  ) {
    super(frontend, slot, keys.length);
    this.#keys = keys;
    this.#requestOf = requestOf;
    this.#collector = collector;
  }

  onGet(tag: number, result: GetResult): void {
    if (result.code === "OK") countRead(this.frontend.stats, result.newestLive() !== null);
    const isEnough = result.code === "OK" && !this.#collector.take(tag, result);
    if (isEnough || this.slot.isOrphan) this.stop();
    this.answered(tag, result.code, result.text);
  }

  protected override ask(index: number): void {
    const key = this.#keys[index];
    assert(key !== undefined, "the requested index is within the key list");
    this.frontend.member.get(this.#requestOf(key), this, index);
  }

  protected override fanOut(most: number): number {
    return this.#collector.fanOut(most);
  }

  protected override reply(failure: string): void {
    if (failure === "") this.#collector.done(this.slot);
    else this.slot.error(failure);
  }
}

/** Receives, for each write of a command, whether its key had a value. */
type Written = (slot: ReplySlot, existed: readonly boolean[]) => void;

/**
 * Sends the writes of one command as a batch with one timestamp. The command's access must be `exclusive`,
 * because core does not order a batch with other unanswered writes.
 */
export class WriteGather extends KeyGather implements PutHandler {
  readonly #requests: readonly PutCall[];
  readonly #batch: NonNullable<PutRequest["batch"]>;
  /** The indexes of the requests that are sent again, after all have been answered. */
  #repeated: readonly number[] = [];
  readonly #done: Written;
  /** Timeout shared by all writes of the command, counted from the command's start. */
  readonly #timeoutMs: number;
  readonly #endMs: number;
  #written = 0;
  readonly #existed: boolean[];
  #indefinite = false;

  /** `done` is called if all writes succeed. Each request must have another key. */
  constructor(frontend: ServerContext, slot: ReplySlot, requests: readonly PutCall[], done: Written) {
    super(frontend, slot, requests.length);
    this.#requests = requests;
    this.#batch = { keys: requests.map(({ key }) => key), timestamp: null, hasWritten: false, skipped: [] };
    if (requests.length > 1) for (const request of requests) request.batch = this.#batch;
    this.#existed = requests.map(() => false);
    this.#done = done;
    this.#timeoutMs = requests[0]?.timeoutMs ?? 0;
    this.#endMs = frontend.nowMs() + this.#timeoutMs;
  }

  onPut(tag: number, result: PutResult): void {
    if (result.code === "OK") this.#written++;
    else if (!OUTCOMES[result.code].definite) this.#indefinite = true;
    if (result.code === "OK" && result.existed) this.#existed[this.#indexOf(tag)] = true;
    this.answered(tag, result.code, result.text);
  }

  /** Repeats the deletes that were skipped, if the batch has written other keys (see `WriteBatch`). */
  protected override extend(): number {
    const skipped = new Set(this.#batch.hasWritten ? this.#batch.skipped.splice(0) : []);
    if (skipped.size === 0) return 0;
    this.#repeated = this.#requests.flatMap((request, at) => (skipped.has(request) ? [at] : []));
    this.#written -= skipped.size;
    return skipped.size;
  }

  #indexOf(tag: number): number {
    return tag < this.#requests.length ? tag : (this.#repeated[tag - this.#requests.length] ?? -1);
  }

  protected override ask(index: number): void {
    const request = this.#requests[this.#indexOf(index)];
    assert(request !== undefined, "every key has a request");
    const leftMs = this.#endMs - this.frontend.nowMs();
    if (leftMs > 0) {
      request.timeoutMs = Math.min(request.timeoutMs, Math.ceil(leftMs));
      this.frontend.member.put(request, this, index);
      return;
    }
    // Past the deadline, send no more writes: the client has given up, and may have written these keys again.
    this.stop();
    this.answered(index, "TIMEOUT", `the write did not start within ${Math.round(this.#timeoutMs)} ms`);
  }

  protected override reply(failure: string): void {
    if (failure === "") this.#done(this.slot, this.#existed);
    else if (this.#requests.length === 1 || (this.#written === 0 && !this.#indefinite))
      this.slot.error(failure);
    else
      this.slot.error(partialFailure(this.#requests.length - this.#written, this.#requests.length, failure));
  }
}

/**
 * The error of a command that failed for some of its `count` keys, and that has or may have written others.
 * `first` is the first failure, whose own code could wrongly promise that nothing was written.
 */
export function partialFailure(failed: number, count: number, first: string): string {
  const state =
    failed < count
      ? `${failed} of ${count} keys failed, and other keys`
      : `all ${count} keys failed, but some`;
  return failureText("UNKNOWN", `${state} may have been written; the first failure was: ${first}`);
}
