/**
 * A conditional write or serial read at the member that its client asked (ADR 57).
 *
 * It goes to the first replica that is not slow, so that one proposer decides a hot key in batches. Nothing depends on that proposer:
 * if it turns slow, is lost, or does not answer in time, the request goes to the next one too. Both can run it, and the outcomes in
 * the agreed value let it take effect once. A proposer that writes nothing records nothing, though. So while a second copy may be
 * under way, only an answer that says "recorded" is taken.
 *
 * In a region that does not decide, the request carries the record that this region holds, and the answer brings the result back
 * before the client hears of it. So a client sees its own plain and conditional writes in order, in every region.
 */
import type { ByteKeyed } from "../../base/byte-map.ts";
import { type Bytes, EMPTY_BYTES, copyBytes } from "../../base/bytes.ts";
import { OUTCOMES, type OutcomeCode } from "../../base/outcome.ts";
import type { MemberId } from "../../model/member.ts";
import type { Epoch } from "../../model/topology.ts";
import { QUORUM } from "../../quorum/needed.ts";
import type { MintWaiter } from "../../replica/minter.ts";
import { laneFor } from "../../replica/peers.ts";
import { WATCH_AFTER_MS } from "../../replica/probes.ts";
import { sameRecord } from "../../version/reconcile.ts";
import { encodeConditional } from "../../wire/encode-paxos.ts";
import type { Asking, ConditionalOutcome } from "../../wire/conditional.ts";
import { type CoordinatorParts, CoordinatorOperation } from "../operation/coordination.ts";
import { STALLED } from "../operation/request-checks.ts";
import { GetOperation } from "../read/get-operation.ts";
import type { ConditionalRequest } from "../request/conditional.ts";
import type { GetHandler, GetResult } from "../request/request.ts";
import { SILENCES_MORE, mayTryElsewhere } from "../write/forward-operation.ts";
import { type ConditionalEndHandler, failedOutcome } from "./conditional-job.ts";
import { importRecord } from "./import-record.ts";
import type { ProposerHedges } from "./proposer-hedges.ts";

/** The unanswered conditional writes of one key at this member. */
export interface AskLine extends ByteKeyed {
  readonly open: Ask[];
  /** Their ids, as far as they have one, ascending. */
  readonly ids: number[];
}

export interface AskHost {
  readonly hedges: ProposerHedges;
  /** Proposes at this member. */
  proposeHere(ask: Ask, asking: Asking): void;
  onClosed(line: AskLine): void;
}

/** While a request waits for a proposer, that one is probed so often. */
const WATCH_EVERY_MS = 5;
const WATCH_HEDGED_EVERY_MS = 25;

export class Ask extends CoordinatorOperation implements MintWaiter, GetHandler, ConditionalEndHandler {
  readonly request: ConditionalRequest;
  readonly storageKey: Bytes;
  /** An instant of the timers. */
  readonly deadlineMs: number;
  readonly #host: AskHost;
  /** Null for a read, which may run any number of times. */
  readonly #line: AskLine | null;
  readonly #handler: ConditionalEndHandler;
  /** Names the request among the outcomes; 0: not yet. */
  #name = 0;
  /** The epoch since which the region decides that was asked. */
  #since: Epoch = 0;
  /** The read of this region's replicas, where another region decides. */
  #local: GetOperation | null = null;
  /** Neighbours in a client's pipeline, while they are open. */
  #before: Ask | null = null;
  #behind: Ask | null = null;
  readonly #isFollower: boolean;
  #state: "preparing" | "parked" | "sent" | "closed" = "preparing";
  /** Proposers that have the request and have not answered, the first one first. */
  readonly #awaited: MemberId[] = [];
  /** Proposers that are not asked again. */
  readonly #spent: MemberId[] = [];
  /** A proposer that will not answer may have run it, or may yet. */
  #isUnsure = false;
  #failure: ConditionalOutcome | null = null;
  #sentMs = 0;
  #silentMs = Infinity;

  constructor(
    parts: CoordinatorParts,
    host: AskHost,
    line: AskLine | null,
    request: ConditionalRequest,
    storageKey: Bytes,
    deadlineMs: number,
    handler: ConditionalEndHandler,
  ) {
    super(parts);
    this.#host = host;
    this.#line = line;
    this.request = request;
    this.storageKey = storageKey;
    this.deadlineMs = deadlineMs;
    this.#handler = handler;
    const { follows = null } = request;
    this.#before = follows === null ? null : (line?.open.findLast((ask) => ask.request === follows) ?? null);
    if (this.#before !== null) this.#before.#behind = this;
    this.#isFollower = this.#before !== null;
    line?.open.push(this);
  }

  start(): void {
    this.register();
    this.parts.timers.at(this, this.deadlineMs);
    this.onMintable();
  }

  onMintable(): void {
    const { minter, placement, timers } = this.parts;
    const { namespace, key } = this.request;
    if (this.#state === "closed") return;
    if (this.#line !== null) {
      this.#name = minter.mint(0);
      if (this.#name === 0) {
        minter.wait(this);
        return;
      }
      this.#line.ids.push(this.#name);
    }
    // A strong namespace has no plain writes to carry, and no plain reads.
    if (placement.decidesHere(namespace) || placement.policyOf(namespace) === "strong") {
      this.#goOn();
      return;
    }
    const timeoutMs = Math.max(1, this.deadlineMs - timers.nowMs());
    const read = { namespace, key, r: QUORUM, headOnly: false, repair: "none", timeoutMs } as const;
    new GetOperation(this.parts, read, this.storageKey, this, 0).start();
  }

  onGet(_tag: number, result: GetResult): void {
    if (this.#state === "closed" || !(result instanceof GetOperation)) return;
    this.#local = result;
    // Without a majority here the request carries nothing: the deciding region can still serve it.
    if (result.code === "TIMEOUT")
      this.#fail(result.code, `${result.text} in this region; nothing was written`);
    else this.#goOn();
  }

  /** Sends this request, unless the one before it has not left yet, and then those that were waiting for it. */
  #goOn(): void {
    this.#state = "parked";
    const before = this.#before;
    if (before !== null && before.#state !== "sent") return;
    Ask.#sendFrom(this);
  }

  static #sendFrom(first: Ask): void {
    let ask: Ask | null = first;
    while (ask !== null && ask.#state === "parked") {
      const behind: Ask | null = ask.#behind;
      ask.#state = "sent";
      ask.#askNext();
      ask = behind;
    }
  }

  /** Asks one more proposer. With none left and none awaited, the request has failed. */
  #askNext(): void {
    const { self, peers, placement } = this.parts;
    const { since } = placement.decisionOf(this.request.namespace);
    // Another region's acceptors do not know what the first one has decided.
    if (this.#awaited.length === 0 && !this.#isUnsure) this.#since = since;
    const deciders = since === this.#since ? placement.decidersOfRecordKey(this.storageKey) : [];
    const isFree = (member: MemberId): boolean =>
      !this.#awaited.includes(member) &&
      !this.#spent.includes(member) &&
      (member === self || peers.reachable(member));
    for (;;) {
      const prompt = deciders.find((member) => isFree(member) && !this.#isSlow(member));
      const member = prompt ?? deciders.find(isFree);
      if (member === undefined) break;
      if (this.#send(member)) return;
      this.#spent.push(member);
    }
    if (this.#awaited.length > 0) return;
    const failure = this.#failure;
    if (failure !== null && (!this.#isUnsure || !OUTCOMES[failure.code].definite)) this.#close(failure, 0);
    else if (this.#isUnsure)
      this.#fail(
        "UNKNOWN",
        "the proposer was lost, and no other replica could tell what became of the write (outcome unknown)",
      );
    else this.#fail("QUORUM", "no replica of this key can be reached; nothing was written");
  }

  /** False: surely not sent. */
  #send(member: MemberId): boolean {
    const { parts, request } = this;
    const line = this.#line;
    const isAgain = this.#awaited.length > 0 || this.#isUnsure;
    const asking: Asking = {
      id: this.#name,
      floor: line?.ids[0] ?? 0,
      after: this.#before === null ? 0 : this.#before.#name,
      mustRecord: line !== null && (isAgain || this.#isFollower),
      since: this.#since,
      carried: this.#local === null ? null : (this.#local.record ?? EMPTY_BYTES),
    };
    if (isAgain) parts.counters.repeatedConditionals++;
    if (member === parts.self) {
      this.#awaited.push(member);
      this.#host.proposeHere(this, asking);
      return true;
    }
    let largest = request.operand.length > request.value.length ? request.operand : request.value;
    if (asking.carried !== null && asking.carried.length > largest.length) largest = asking.carried;
    const writer = parts.peers.writer(member, laneFor(parts.limits, largest));
    if (writer === null) return false;
    const nowMs = parts.timers.nowMs();
    encodeConditional(writer, this.id, this.deadlineClock(this.deadlineMs - nowMs), request, asking);
    parts.counters.forwarded++;
    this.#host.hedges.onAsked();
    this.#awaited.push(member);
    this.#sentMs = nowMs;
    const watchMs = Math.max(WATCH_AFTER_MS, this.#host.hedges.toleratedMs);
    parts.timers.at(this, Math.min(nowMs + watchMs, this.deadlineMs));
    return true;
  }

  /** From the proposer at this member. */
  onConditionalEnd(outcome: ConditionalOutcome): void {
    this.#onAnswer(this.parts.self, outcome);
  }

  /** The bytes are lent, and frontends may keep what they are given. */
  override onConditionalDone(peer: MemberId, outcome: ConditionalOutcome): void {
    const bytes = outcome.bytes === null ? null : copyBytes(outcome.bytes);
    const receipt =
      outcome.receipt === null ? null : { ...outcome.receipt, token: copyBytes(outcome.receipt.token) };
    this.#onAnswer(peer, { ...outcome, bytes, receipt });
  }

  #onAnswer(proposer: MemberId, outcome: ConditionalOutcome): void {
    const { code, standing } = outcome;
    const at = this.#awaited.indexOf(proposer);
    if (this.#state === "closed" || at < 0) return;
    this.#awaited.splice(at, 1);
    const isOnlyCopy = this.#line === null || (this.#awaited.length === 0 && !this.#isUnsure);
    // A second proposer would only make things worse for a key whose queue is full here.
    const isQueueFull = isOnlyCopy && code === "OVERLOADED" && proposer === this.parts.self;
    const isFailure = !OUTCOMES[code].definite || (mayTryElsewhere(code) && !isQueueFull);
    if (standing === "recorded" || (!isFailure && isOnlyCopy)) {
      this.#take(proposer, at, outcome);
      return;
    }
    // A proposer's "nothing was written" speaks only of its own copy. Without a text, the code says that the outcome is unknown.
    const failure = isOnlyCopy || code !== "TIMEOUT" ? outcome : { ...outcome, text: "" };
    if (isFailure && standing !== "early") {
      this.#spent.push(proposer);
      this.#failure = failure;
      if (!OUTCOMES[code].definite && this.#line !== null) this.#isUnsure = true;
    }
    if (standing === "early" && this.#before !== null) {
      // It is sent again when the request before it has ended.
      if (this.#awaited.length === 0) this.#state = "parked";
    } else if (code === "TIMEOUT" && this.#awaited.length === 0) this.#close(failure, proposer);
    else if (this.#awaited.length === 0 || this.#isHeldUp) this.#askNext();
  }

  /** `at`: how many proposers had been asked before this one, and have not answered. */
  #take(proposer: MemberId, at: number, outcome: ConditionalOutcome): void {
    const { self, probes, timers } = this.parts;
    for (const overtaken of this.#awaited.slice(0, at)) if (overtaken !== self) probes.passOver(overtaken);
    if (proposer !== self)
      this.#host.hedges.onAnswered(timers.nowMs() - this.#sentMs - this.#distanceMs(proposer));
    const local = this.#local;
    const { record } = outcome;
    if (local === null || record.length === 0 || (sameRecord(record, local.record) && !local.isDivergent)) {
      this.#close(outcome, proposer);
      return;
    }
    const kept = copyBytes(record);
    this.#leave();
    importRecord(this.parts, this.request, this.storageKey, kept, this.deadlineMs, () =>
      this.#handler.onConditionalEnd(outcome, proposer),
    );
  }

  /** All proposers that have the request are slow. */
  get #isHeldUp(): boolean {
    return this.#awaited.length > 0 && this.#awaited.every((member) => this.#isSlow(member));
  }

  #isSlow(proposer: MemberId): boolean {
    return this.parts.probes.isSlow(proposer, this.#host.hedges.toleratedMs);
  }

  /** The round trip to another region; within one it hardly counts. */
  #distanceMs(proposer: MemberId): number {
    const { placement, peers } = this.parts;
    return placement.decidesHere(this.request.namespace) ? 0 : peers.roundTripMs(proposer);
  }

  override onPeerSlow(peer: MemberId): void {
    if (this.#awaited.includes(peer) && this.#isHeldUp) this.#askNext();
  }

  override onPeerSilent(peer: MemberId): void {
    if (!this.#awaited.includes(peer)) return;
    this.#silentMs = Math.min(this.#silentMs, this.parts.timers.nowMs());
    if (this.#awaited.length === 1) this.#askNext();
  }

  override onPeerDown(peer: MemberId): void {
    const at = this.#awaited.indexOf(peer);
    if (at < 0) return;
    this.#awaited.splice(at, 1);
    this.#spent.push(peer);
    if (this.#line !== null) this.#isUnsure = true;
    if (this.#awaited.length === 0 || this.#isHeldUp) this.#askNext();
  }

  /** The request or its answer may have been on that link. The peer can be asked again on the other one. */
  override onBulkDown(peer: MemberId): void {
    const at = this.#awaited.indexOf(peer);
    if (at < 0) return;
    this.#awaited.splice(at, 1);
    if (this.#line !== null) this.#isUnsure = true;
    this.#askNext();
  }

  override onDiskStalled(): void {
    if (this.#state === "preparing") this.#fail(STALLED.code, STALLED.text);
  }

  override onTimer(nowMs: number): void {
    const { self, timers, probes, peers, limits } = this.parts;
    if (nowMs >= this.deadlineMs) {
      // The job at this member's own proposer expires now too, and knows whether it was proposed.
      if (this.#awaited.length === 1 && this.#awaited[0] === self && this.dueMs <= this.deadlineMs) {
        timers.after(this, 1);
        return;
      }
      const mayBeWritten = this.#line !== null && (this.#isUnsure || this.#awaited.length > 0);
      const end = mayBeWritten ? " (outcome unknown)" : "; nothing was written";
      this.#fail(
        "TIMEOUT",
        `no majority of the replicas decided within ${Math.round(this.request.timeoutMs)} ms${end}`,
      );
      return;
    }
    if (this.#state === "parked") {
      timers.at(this, this.deadlineMs);
      if (this.#before === null) this.#goOn();
      return;
    }
    const others = this.#awaited.filter((member) => member !== self);
    for (const member of others) probes.watch(member);
    const [only] = this.#awaited.length === 1 ? others : [];
    const hedgeAtMs =
      only === undefined ? 0 : this.#sentMs + this.#distanceMs(only) + this.#host.hedges.delayMs;
    const nextMs =
      nowMs < hedgeAtMs ? Math.min(nowMs + WATCH_EVERY_MS, hedgeAtMs) : nowMs + WATCH_HEDGED_EVERY_MS;
    timers.at(this, Math.min(nextMs, this.deadlineMs));
    // A proposer may never wake up, and no client should wait out a long deadline to learn that.
    if (nowMs >= this.#silentMs + SILENCES_MORE * limits.suspectAfterMs)
      for (const member of others) if (!peers.linked(member)) this.onPeerDown(member);
    if (only === undefined || !this.#awaited.includes(only) || this.#state === "closed") return;
    if (this.#isSlow(only) ? this.#hasPromptOther(only) : nowMs >= hedgeAtMs && this.#host.hedges.tryHedge())
      this.#askNext();
  }

  #hasPromptOther(slow: MemberId): boolean {
    return this.parts.placement
      .decidersOfRecordKey(this.storageKey)
      .some((member) => member !== slow && !this.#isSlow(member));
  }

  #fail(code: OutcomeCode, text: string): void {
    this.#close(failedOutcome(this.parts, code, text), 0);
  }

  #close(outcome: ConditionalOutcome, proposer: MemberId): void {
    this.#leave();
    this.#handler.onConditionalEnd(outcome, proposer);
  }

  /** No proposer is waited for any more, so the floor may pass this request, and the one behind it may go. */
  #leave(): void {
    const line = this.#line;
    const behind = this.#behind;
    this.#state = "closed";
    this.#awaited.length = 0;
    this.retire();
    if (line === null) return;
    line.open.splice(line.open.indexOf(this), 1);
    if (this.#name !== 0) line.ids.splice(line.ids.indexOf(this.#name), 1);
    if (line.open.length === 0) this.#host.onClosed(line);
    if (this.#before !== null) this.#before.#behind = behind;
    if (behind === null) return;
    behind.#before = this.#before;
    // By its timer: a long pipeline that fails request by request would overflow the stack.
    if (behind.#state === "parked") this.parts.timers.after(behind, 0);
  }
}
