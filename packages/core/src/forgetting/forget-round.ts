/**
 * Runs one forgetting round for a batch of records: asks all members that may hold the keys, waits, asks again, and
 * then orders the replicas to forget. `forgetting.ts` explains the protocol.
 */
import { type Bytes, EMPTY_BYTES } from "../base/bytes.ts";
import type { OutcomeCode } from "../base/outcome.ts";
import type { Limits } from "../config/limits.ts";
import type { MemberId } from "../model/member.ts";
import type { NamespaceInfo } from "../model/namespace.ts";
import type { Epoch, Topology } from "../model/topology.ts";
import { Operation, type OperationParts } from "../replica/operation.ts";
import type { Peers } from "../replica/peers.ts";
import { HLC_TICKS } from "../version/hlc.ts";
import { encodeTree } from "../wire/encode-trees.ts";
import { othersWith } from "./forget-scope.ts";
import {
  type ForgetServer,
  type Forgettable,
  NOT_REPAIRED,
  readForgettable,
  writeForgettable,
} from "./forget-server.ts";
import { FORGET, FORGETTABLE } from "../antientropy/tree-parts.ts";

export interface ForgetRoundParts extends OperationParts {
  readonly self: MemberId;
  readonly topology: Topology;
  readonly limits: Limits;
  readonly peers: Peers;
  readonly server: ForgetServer;
  /** Lets one round ask at a time. `take` calls `ask` when it is this round's turn, and `ended` passes the turn on. */
  readonly turns: { take(bytes: number, ask: () => void): void; ended(): void };
}

const ANSWER_MS = 10_000;
/** Delay before the first question, so that a tombstone that was just written can reach all replicas. */
const SETTLING_MS = 1_000;
/** While a member answers `NOT_REPAIRED`, the second question is retried this many times per `recordAgeMsMax`. */
const ASKS_PER_WAIT = 8;
const TWO_32 = 2 ** 32;

/** The steps of a round, in order. */
const STEPS = ["settle", "ask", "wait", "ask again", "forget"] as const;

export class ForgetRound extends Operation<ForgetRoundParts> {
  #items: readonly Forgettable[];
  /** The serialized `#items`, which take less memory while the round waits for minutes. */
  #packed = EMPTY_BYTES;
  readonly #ended: (forgotten: number) => void;
  readonly #epoch: Epoch;
  readonly #namespace: NamespaceInfo;
  #step = -1;
  #isAsking = false;
  #awaited = new Set<MemberId>();
  /** Per index of `#items`: whether every member that has answered so far said yes. */
  #agreed: boolean[] = [];
  /** The hybrid clock of the first question, which also identifies the order. 0 until that question is asked. */
  #first = 0;
  /** When all members had answered the first question: `#heard` by the hybrid clock, `#heardMs` in monotonic ms. */
  #heard = 0;
  #heardMs = 0;

  /**
   * `namespace` is the namespace of any one of the `items`. The others' namespaces must be stored in the same regions.
   * `ended` receives the number of records forgotten.
   */
  constructor(
    parts: ForgetRoundParts,
    items: readonly Forgettable[],
    namespace: NamespaceInfo,
    ended: (forgotten: number) => void,
  ) {
    super(parts);
    this.#items = items;
    this.#namespace = namespace;
    this.#ended = ended;
    this.#epoch = parts.topology.epoch;
  }

  start(): void {
    this.#next();
  }

  override onTreeReply(peer: MemberId, code: OutcomeCode, _next: Bytes, answers: Bytes): void {
    this.#onAnswers(peer, code, answers);
  }

  override onPeerDown(): void {
    this.#end(0);
  }

  override onTimer(): void {
    const step = STEPS[this.#step];
    if (step === "settle") this.#next();
    else if (step === "wait") this.#wait();
    else this.#end(0);
  }

  #next(): void {
    const { clock, timers, turns } = this.parts;
    if (this.#items.length === 0) {
      this.#end(0);
      return;
    }
    const step = STEPS[++this.#step];
    if (step === "settle") timers.after(this, SETTLING_MS);
    else if (step === "wait") {
      this.#heard = clock.reading();
      this.#heardMs = timers.nowMs();
      this.#packed = writeForgettable(this.#items);
      this.#items = [];
      this.#wait();
    } else {
      const bytes = writeForgettable(this.#items);
      turns.take(bytes.length, () => this.#askAll(bytes, step === "forget"));
    }
  }

  #wait(): void {
    const { clock, limits, timers } = this.parts;
    // Measure the wait by the hybrid clock, by which replicas refuse old records. It may lag behind the timers.
    const leftMs = limits.recordAgeMsMax - (clock.reading() - this.#heard) / HLC_TICKS;
    if (leftMs >= 0) {
      timers.after(this, leftMs + 1);
      return;
    }
    this.#items = readForgettable(this.#packed) ?? [];
    this.#packed = EMPTY_BYTES;
    this.#next();
  }

  #askAll(bytes: Bytes, isOrder: boolean): void {
    const { self, topology, peers, timers, server } = this.parts;
    const items = this.#items;
    this.#isAsking = true;
    // Abort if the topology has changed since the round began: a member that was asked as a fallback may be a replica now.
    if (topology.epoch !== this.#epoch) {
      this.#end(0);
      return;
    }
    this.#agreed = items.map(() => true);
    const others = othersWith(topology, self, this.#namespace);
    this.#awaited = new Set([self, ...others.map(({ id }) => id)]);
    this.register();
    timers.after(this, ANSWER_MS);
    const clock = isOrder ? this.#first : server.nextQuestion();
    const waitedMs = this.#first === 0 ? 0 : Math.min(Math.floor(timers.nowMs() - this.#heardMs), TWO_32 - 1);
    const question = { asker: self, clock, since: this.#first, waitedMs };
    if (this.#first === 0) this.#first = clock;
    const ids = [...halves(clock), ...(isOrder ? [] : [...halves(question.since), waitedMs])];
    const deadline = this.deadlineClock(ANSWER_MS);
    // Send only if every member is reachable, which a recovering member is not. It may already have asked its peers
    // which orders they know, and would miss this one.
    const isComplete = others.every(({ id }) => peers.reachable(id));
    for (const { id } of others) {
      const writer = isComplete ? peers.writer(id, "bulk") : null;
      if (writer === null) {
        this.#end(0);
        return;
      }
      encodeTree(writer, this.id, deadline, isOrder ? FORGET : FORGETTABLE, ids, bytes);
    }
    const { id } = this;
    const answered = (code: OutcomeCode, answers: Uint8Array): void => {
      if (this.id === id) this.#onAnswers(self, code, answers);
    };
    if (isOrder) server.forget(items, question, answered);
    else server.ask(items, question, answered);
  }

  #onAnswers(member: MemberId, code: OutcomeCode, answers: Uint8Array): void {
    if (!this.#awaited.delete(member)) return;
    if (code === NOT_REPAIRED && STEPS[this.#step] === "ask again") {
      this.#askLater();
      return;
    }
    if (code !== "OK" || answers.length !== this.#items.length) {
      this.#end(0);
      return;
    }
    this.#agreed = this.#agreed.map((agreed, i) => agreed && answers[i] === 1);
    if (this.#awaited.size > 0) return;
    this.retire();
    this.#items = this.#items.filter((_, i) => this.#agreed[i]);
    this.#letNextAsk();
    if (STEPS[this.#step] === "forget") this.#end(this.#items.length);
    else this.#next();
  }

  /**
   * Schedules a retry of the second question, keeping the answers to the first. Restarting the whole round would never
   * succeed if repairs take longer than the wait between the questions.
   */
  #askLater(): void {
    const { timers, limits } = this.parts;
    this.retire();
    this.#awaited.clear();
    this.#step--;
    this.#packed = writeForgettable(this.#items);
    this.#items = [];
    timers.after(this, limits.recordAgeMsMax / ASKS_PER_WAIT);
    this.#letNextAsk();
  }

  #end(forgotten: number): void {
    this.retire();
    if (this.#step === STEPS.length) return;
    this.#step = STEPS.length;
    this.#items = [];
    this.#letNextAsk();
    this.#ended(forgotten);
  }

  #letNextAsk(): void {
    if (!this.#isAsking) return;
    this.#isAsking = false;
    this.parts.turns.ended();
  }
}

function halves(clock: number): readonly number[] {
  return [Math.floor(clock / TWO_32), clock % TWO_32];
}
