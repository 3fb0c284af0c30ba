/**
 * Forwards a write that this member cannot coordinate: one with a context at a member that is no replica, or one for which no
 * majority answers. It tries the next candidate only when nothing can have been written: the request was not sent, or was
 * definitely refused. Two coordinators would mint two dots, and the later one could undo a delete.
 */
import type { OutcomeCode } from "../../base/outcome.ts";
import type { MemberId } from "../../model/member.ts";
import { laneFor } from "../../replica/peers.ts";
import { encodeWrite } from "../../wire/encode.ts";
import type { RemoteReceipt } from "../../wire/receipt.ts";
import { type CoordinatorParts, CoordinatorOperation } from "../operation/coordination.ts";
import type { PutRequest } from "../request/request.ts";
import type { WriteHandler } from "./write-end.ts";

/** A member that is suspected is given up when it has been silent for so many times as long again. */
export const SILENCES_MORE = 3;

export class ForwardWrite extends CoordinatorOperation {
  readonly #request: PutRequest;
  readonly #deadlineMs: number;
  readonly #candidates: readonly MemberId[];
  readonly #writeHere: () => void;
  readonly #handler: WriteHandler;
  #next = 0;
  #coordinator: MemberId = 0;
  #refusal: OutcomeCode = "QUORUM";
  #refusalText = "no replica of this key can be reached; nothing was written";

  /**
   * `deadlineMs`: an instant of the timers. `candidates`: who may coordinate it, in order. `writeHere` is called instead of the
   * handler when it is this member's turn.
   */
  constructor(
    parts: CoordinatorParts,
    request: PutRequest,
    deadlineMs: number,
    candidates: readonly MemberId[],
    writeHere: () => void,
    handler: WriteHandler,
  ) {
    super(parts);
    this.#request = request;
    this.#deadlineMs = deadlineMs;
    this.#candidates = candidates;
    this.#writeHere = writeHere;
    this.#handler = handler;
  }

  start(): void {
    this.register();
    this.parts.timers.at(this, this.#deadlineMs);
    this.#tryNext();
  }

  override onWritten(
    peer: MemberId,
    code: OutcomeCode,
    existed: boolean,
    text: string,
    written: RemoteReceipt | null,
  ): void {
    if (peer !== this.#coordinator) return;
    if (mayTryElsewhere(code)) {
      this.#refusal = code;
      this.#refusalText = text;
      this.#tryNext();
    } else this.#finish(code, text, existed, written);
  }

  override onPeerDown(peer: MemberId): void {
    if (peer === this.#coordinator)
      this.#finish("UNKNOWN", "the link to the coordinator was lost while it wrote (outcome unknown)");
  }

  override onBulkDown(peer: MemberId): void {
    if (laneFor(this.parts.limits, this.#request.value) === "bulk") this.onPeerDown(peer);
  }

  /**
   * It may be slow, and answer yet; only new requests pass it over at once. Or it may never wake up, and no client should
   * wait out a long deadline to learn that.
   */
  override onPeerSilent(peer: MemberId): void {
    if (peer !== this.#coordinator) return;
    const { timers, limits } = this.parts;
    const givenUpMs = timers.nowMs() + SILENCES_MORE * limits.suspectAfterMs;
    timers.at(this, Math.min(givenUpMs, this.#deadlineMs));
  }

  override onTimer(nowMs: number): void {
    const within = `within ${this.#request.timeoutMs} ms`;
    if (nowMs >= this.#deadlineMs)
      this.#finish("TIMEOUT", `the coordinator did not answer ${within} (outcome unknown)`);
    // It has spoken since: then it is at work.
    else if (this.parts.peers.linked(this.#coordinator)) this.parts.timers.at(this, this.#deadlineMs);
    else this.#finish("UNKNOWN", "the coordinator went silent while it wrote (outcome unknown)");
  }

  #tryNext(): void {
    const { parts } = this;
    while (this.#next < this.#candidates.length) {
      const member = this.#candidates[this.#next++] ?? 0;
      if (member === parts.self) {
        const code = parts.writable(this.#request.kind === "delete");
        if (code === "OK") {
          this.retire();
          this.#writeHere();
          return;
        }
        this.#refusal = code;
        this.#refusalText = "";
      } else if (parts.peers.reachable(member) && this.#send(member)) return;
    }
    this.#finish(this.#refusal, this.#refusalText);
  }

  #send(member: MemberId): boolean {
    const { parts } = this;
    const writer = parts.peers.writer(member, laneFor(parts.limits, this.#request.value));
    if (writer === null) return false;
    const kind = this.#request.kind === "delete" ? "delete" : "put";
    const deadline = this.deadlineClock(this.#deadlineMs - parts.timers.nowMs());
    encodeWrite(writer, this.id, deadline, { ...this.#request, kind });
    this.#coordinator = member;
    parts.counters.forwarded++;
    return true;
  }

  #finish(code: OutcomeCode, text: string, existed = false, written: RemoteReceipt | null = null): void {
    this.retire();
    this.#handler.onWriteEnd({ code, text, existed, coordinator: this.#coordinator, written });
  }
}

/** Definite refusals that say something of the member that was asked, not of the request. */
export function mayTryElsewhere(code: OutcomeCode): boolean {
  return (
    code === "QUORUM" ||
    code === "EPOCH" ||
    code === "DISKFULL" ||
    code === "CLOCK" ||
    code === "LOADING" ||
    code === "OVERLOADED" ||
    code === "CORRUPT"
  );
}
