/** One round of forgetting: asks all members that may hold the keys, waits, asks again, and gives the order. See `forgetting.ts`. */
import { assert } from "../base/assert.ts";
import { type Bytes, copyBytes } from "../base/bytes.ts";
import { Timer } from "../base/timer-wheel.ts";
import type { Calls } from "../calls/calls.ts";
import { decode, encode } from "../calls/codec.ts";
import type { Limits } from "../config/limits.ts";
import type { Timers } from "../control/timers.ts";
import type { MemberId } from "../model/member.ts";
import type { NamespaceInfo } from "../model/namespace.ts";
import type { Epoch, Topology } from "../model/topology.ts";
import type { Peers } from "../replica/peers.ts";
import { HLC_TICKS, type HybridClock } from "../version/hlc.ts";
import { canForget, forget, forgettables } from "./forget-calls.ts";
import { othersWith } from "./forget-scope.ts";
import type { ForgetServer, Forgettable } from "./forget-server.ts";

export interface ForgetRoundParts {
  readonly self: MemberId;
  readonly topology: Topology;
  readonly limits: Limits;
  readonly timers: Timers;
  readonly clock: HybridClock;
  readonly peers: Pick<Peers, "reachable">;
  readonly calls: Calls;
  readonly forgetServer: ForgetServer;
}

/** Runs `call` when no other round is calling. `call` must run `release` when its calls have ended. */
export type TakeTurn = (bytes: number, call: (release: () => void) => void) => void;

/** The delay before the first question, in which a delete that was just written reaches all replicas. */
const SETTLING_MS = 1_000;
/** While replicas are not repaired, the second question is repeated this many times in each `recordAgeMsMax`. */
const ASKS_PER_WAIT = 8;
/** Questions to which all members must say yes before the order (ADR 27). */
const QUESTIONS = 2;

export class ForgetRound extends Timer {
  readonly #parts: ForgetRoundParts;
  readonly #namespace: NamespaceInfo;
  readonly #takeTurn: TakeTurn;
  readonly #ended: (forgotten: number) => void;
  readonly #epoch: Epoch;
  /** The records that all members have agreed to so far. They are kept encoded, because many rounds wait for minutes. */
  #records: Bytes;
  /** Questions that all members have answered. */
  #answered = 0;
  /** The clock of the first question, and the time at which all had answered it, by the hybrid clock and by the timers. */
  #first: { readonly clock: number; readonly answeredClock: number; readonly answeredMs: number } | null =
    null;

  /** All records belong to `namespace`, or to namespaces in the same regions. `ended` runs once, with the number forgotten. */
  constructor(
    parts: ForgetRoundParts,
    records: readonly Forgettable[],
    namespace: NamespaceInfo,
    takeTurn: TakeTurn,
    ended: (forgotten: number) => void,
  ) {
    super();
    this.#parts = parts;
    this.#records = copyBytes(encode(forgettables, records));
    this.#namespace = namespace;
    this.#takeTurn = takeTurn;
    this.#ended = ended;
    this.#epoch = parts.topology.epoch;
  }

  start(): void {
    this.#parts.timers.after(this, SETTLING_MS);
  }

  override onTimer(): void {
    const leftMs = this.#waitLeftMs();
    if (leftMs >= 0) this.#parts.timers.after(this, leftMs + 1);
    else this.#inTurn((members, records, release) => this.#ask(members, records, release));
  }

  /** The wait between the questions is measured by the hybrid clock, because replicas judge the age of a record by that one. */
  #waitLeftMs(): number {
    const { clock, limits } = this.#parts;
    return this.#first === null
      ? -1
      : limits.recordAgeMsMax - (clock.reading() - this.#first.answeredClock) / HLC_TICKS;
  }

  /** Runs one step when its turn has come, or ends the round if the step is no longer possible. */
  #inTurn(
    step: (members: readonly MemberId[], records: readonly Forgettable[], release: () => void) => void,
  ): void {
    this.#takeTurn(this.#records.length, (release) => {
      const { self, topology, peers } = this.#parts;
      const records = decode(forgettables, this.#records) ?? [];
      const others = othersWith(topology, self, this.#namespace).map(({ id }) => id);
      // Every member must be reachable for the order too: a recovering one may have collected the history of orders already.
      // After a new epoch, a member that was asked as a fallback may be a replica.
      if (records.length > 0 && topology.epoch === this.#epoch && others.every((id) => peers.reachable(id)))
        step([...others, self], records, release);
      else {
        release();
        this.#ended(0);
      }
    });
  }

  #ask(members: readonly MemberId[], records: readonly Forgettable[], release: () => void): void {
    const { calls, timers, clock, limits, forgetServer } = this.#parts;
    assert(
      this.#waitLeftMs() < 0,
      "the second question waits until records in flight at the first are too old to be stored",
    );
    const asked = forgetServer.nextQuestion();
    const waitedMs = Math.min(Math.floor(timers.nowMs() - (this.#first?.answeredMs ?? 0)), 0xffff_ffff);
    const first = this.#first === null ? null : { clock: this.#first.clock, waitedMs };
    calls.callAll(members, canForget, { records, clock: asked, first }, (results) => {
      release();
      // The first question stays valid. Starting over would never finish where repairs take longer than the wait.
      if (
        results.every(({ reply }) => reply !== null) &&
        results.some(({ reply }) => reply?.isRepaired === false)
      ) {
        timers.after(this, limits.recordAgeMsMax / ASKS_PER_WAIT);
        return;
      }
      const agreed = records.filter((_, i) => results.every(({ reply }) => reply?.answers[i] === true));
      this.#records = copyBytes(encode(forgettables, agreed));
      this.#first ??= { clock: asked, answeredClock: clock.reading(), answeredMs: timers.nowMs() };
      if (agreed.length === 0) this.#ended(0);
      else if (++this.#answered < QUESTIONS) this.onTimer();
      else this.#inTurn((...turn) => this.#order(...turn));
    });
  }

  #order(members: readonly MemberId[], records: readonly Forgettable[], release: () => void): void {
    assert(
      this.#answered === QUESTIONS && this.#first !== null,
      "the order follows two questions that all members agreed to",
    );
    this.#parts.calls.callAll(members, forget, { records, firstClock: this.#first.clock }, (results) => {
      release();
      this.#ended(
        records.filter((_, i) => results.every(({ reply }) => reply?.forgotten[i] === true)).length,
      );
    });
  }
}
