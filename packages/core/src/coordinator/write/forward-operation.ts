/**
 * Forwards a write to its coordinator: the first reachable replica, or the first fallback when none is reachable. It
 * tries the next one only when nothing can have been written: the request was not sent, or was definitely refused.
 */
import type { Bytes } from "../../base/bytes.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import type { MemberId } from "../../model/member.ts";
import type { LinkWriter } from "../../ports/transport.ts";
import { laneFor } from "../../replica/peers.ts";
import { encodeWrite } from "../../wire/encode.ts";
import type { RemoteReceipt } from "../../wire/messages.ts";
import { type CoordinatorParts, CoordinatorOperation } from "../operation/coordination.ts";
import type { WriteHandler } from "./write-end.ts";
import type { PutRequest } from "../request/request.ts";

/** A coordinator that is suspected is given up when it has been silent for so many times as long again. */
const SILENCES_MORE = 3;

/** Runs the write at this member, when it is its turn among the replicas; with an instant of the timers. */
export type WriteHere = (deadlineMs: number) => void;

export abstract class ForwardOperation extends CoordinatorOperation {
  readonly #candidates: readonly MemberId[];
  readonly #writeHere: WriteHere;
  readonly #timeoutMs: number;
  readonly #deadlineMs: number;
  readonly #value: Bytes;
  #next = 0;
  protected coordinator: MemberId = 0;
  #refusal: OutcomeCode = "QUORUM";
  #refusalText = "no replica of this key can be reached; nothing was written";

  /** `deadlineMs`: an instant of the timers. `candidates`: who may coordinate it, in order. `value`: the largest part sent. */
  constructor(
    parts: CoordinatorParts,
    timeoutMs: number,
    deadlineMs: number,
    value: Bytes,
    candidates: readonly MemberId[],
    writeHere: WriteHere,
  ) {
    super(parts);
    this.#timeoutMs = timeoutMs;
    this.#value = value;
    this.#candidates = candidates;
    this.#writeHere = writeHere;
    this.#deadlineMs = deadlineMs;
  }

  start(): void {
    this.register();
    this.parts.timers.at(this, this.#deadlineMs);
    this.#tryNext();
  }

  override onPeerDown(peer: MemberId): void {
    if (peer !== this.coordinator) return;
    this.#finish("UNKNOWN", `the link to the coordinator was lost while it ${this.#doing}`);
  }

  override onBulkDown(peer: MemberId): void {
    if (laneFor(this.parts.limits, this.#value) === "bulk") this.onPeerDown(peer);
  }

  /**
   * It may be slow, and answer yet; only new requests pass it over at once. Or it may never wake up, and no client should
   * wait out a long deadline to learn that.
   */
  override onPeerSilent(peer: MemberId): void {
    if (peer !== this.coordinator) return;
    const { timers, limits } = this.parts;
    const givenUpMs = timers.nowMs() + SILENCES_MORE * limits.suspectAfterMs;
    timers.at(this, Math.min(givenUpMs, this.#deadlineMs));
  }

  override onTimer(nowMs: number): void {
    if (nowMs < this.#deadlineMs) {
      // It has spoken since: then it is at work.
      if (this.parts.peers.linked(this.coordinator)) this.parts.timers.at(this, this.#deadlineMs);
      else this.#finish("UNKNOWN", `the coordinator went silent while it ${this.#doing}`);
      return;
    }
    const unknown = this.isRead ? "" : " (outcome unknown)";
    this.#finish("TIMEOUT", `the coordinator did not answer within ${this.#timeoutMs} ms${unknown}`);
  }

  /** Nothing can have been written. */
  protected get isRead(): boolean {
    return false;
  }

  get #doing(): string {
    return this.isRead ? "read" : "wrote (outcome unknown)";
  }

  /** Whether it may use the reserve of the disk. */
  protected abstract get isRelief(): boolean;

  protected abstract encode(writer: LinkWriter, deadline: number): void;

  /** It has ended, and no coordinator said how. */
  protected abstract onFailure(code: OutcomeCode, text: string): void;

  /** A coordinator has answered. True: that is the end. */
  protected onAnswer(peer: MemberId, code: OutcomeCode, text: string): boolean {
    if (peer !== this.coordinator) return false;
    if (mayTryElsewhere(code)) {
      this.#refusal = code;
      this.#refusalText = text;
      this.#tryNext();
      return false;
    }
    this.#end();
    return true;
  }

  #tryNext(): void {
    const { parts } = this;
    while (this.#next < this.#candidates.length) {
      const member = this.#candidates[this.#next++] ?? 0;
      if (member === parts.self) {
        const code = parts.writable(this.isRelief);
        if (code === "OK") {
          this.#end();
          this.#writeHere(this.#deadlineMs);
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
    const writer = parts.peers.writer(member, laneFor(parts.limits, this.#value));
    if (writer === null) return false;
    this.encode(writer, this.deadlineClock(this.#deadlineMs - parts.timers.nowMs()));
    this.coordinator = member;
    parts.counters.forwarded++;
    return true;
  }

  #finish(code: OutcomeCode, text: string): void {
    this.#end();
    this.onFailure(code, text);
  }

  #end(): void {
    this.retire();
  }
}

export class ForwardWrite extends ForwardOperation {
  readonly #request: PutRequest;
  readonly #handler: WriteHandler;

  constructor(
    parts: CoordinatorParts,
    request: PutRequest,
    candidates: readonly MemberId[],
    writeHere: WriteHere,
    handler: WriteHandler,
  ) {
    const deadlineMs = parts.timers.nowMs() + request.timeoutMs;
    super(parts, request.timeoutMs, deadlineMs, request.value, candidates, writeHere);
    this.#request = request;
    this.#handler = handler;
  }

  override onWritten(
    peer: MemberId,
    code: OutcomeCode,
    existed: boolean,
    text: string,
    written: RemoteReceipt | null,
  ): void {
    if (!this.onAnswer(peer, code, text)) return;
    this.#handler.onWriteEnd({ code, text, existed, coordinator: peer, written });
  }

  protected override get isRelief(): boolean {
    return this.#request.kind === "delete";
  }

  protected override encode(writer: LinkWriter, deadline: number): void {
    encodeWrite(writer, this.id, deadline, this.#request);
  }

  protected override onFailure(code: OutcomeCode, text: string): void {
    this.#handler.onWriteEnd({ code, text, existed: false, coordinator: this.coordinator, written: null });
  }
}

/** Definite refusals that say something of that coordinator, not of the request. */
function mayTryElsewhere(code: OutcomeCode): boolean {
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
