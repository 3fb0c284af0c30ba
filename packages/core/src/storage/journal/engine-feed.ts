/**
 * Hands journal rounds to the engine, many in one batch: a batch costs a hand-over to another thread and a write to the
 * engine's own log, however few rows it has. Rounds stay in memory until a batch is full, or a read or flush needs them.
 * Nothing else depends on the engine having them, so there is no timer.
 */
import { assert } from "../../base/assert.ts";
import { keyHash } from "../../base/byte-map.ts";
import type { Bytes } from "../../base/bytes.ts";
import type { MemberId } from "../../model/member.ts";
import type { Engine, EngineError, EngineHandler } from "../../ports/engine.ts";
import { appliedKey, encodeMark } from "./engine-marks.ts";
import type { Round } from "./round.ts";

export interface FeedHost {
  readonly hasFailed: boolean;
  /** The engine has these rounds. */
  onApplied(rounds: readonly Round[]): void;
  onEngineFailed(operation: string, error: EngineError): void;
}

/** Keys share so many places by their hashes. A read of a key waits for writes of all keys in its place. */
const PLACES = 8_192;
/** Bounds the rounds that the journal keeps for reuse. */
const BATCH_ROUNDS_MAX = 128;

interface Batch {
  readonly rounds: readonly Round[];
  /** Engine calls that have not been answered. */
  calls: number;
}

export class EngineFeed implements EngineHandler {
  readonly #engine: Engine;
  readonly #host: FeedHost;
  readonly #member: MemberId;
  readonly #batchBytes: number;
  /** By place: the last round that has a key of it. */
  readonly #lastWrites = new Float64Array(PLACES);
  #lastRangeRemoval = 0;
  #held: Round[] = [];
  #heldBytes = 0;
  /** By tag of their engine calls. */
  readonly #sent = new Map<number, Batch>();
  #nextTag = 0;

  constructor(engine: Engine, host: FeedHost, member: MemberId, batchBytes: number) {
    this.#engine = engine;
    this.#host = host;
    this.#member = member;
    this.#batchBytes = batchBytes;
  }

  /** Rounds handed to the engine and not applied yet. */
  get lag(): number {
    return this.unapplied.length - this.#held.length;
  }

  /** Rounds that the engine has not applied, the oldest first. */
  get unapplied(): readonly Round[] {
    return [...this.#sent.values()].flatMap(({ rounds }) => rounds).concat(this.#held);
  }

  /** The first round of the oldest batch that the engine has not answered; 0: none. */
  get oldestSent(): number {
    const [batch] = this.#sent.values();
    return batch?.rounds[0]?.sequence ?? 0;
  }

  /** No later round changes this key. */
  lastChangeOf(key: Bytes): number {
    return Math.max(this.#lastWrites[keyHash(key) % PLACES] ?? 0, this.#lastRangeRemoval);
  }

  /** Takes the next round that has entries. */
  add(round: Round): void {
    if (round.ranges.length > 0) return this.#sendWithRanges(round);
    for (const key of round.keys) this.#lastWrites[keyHash(key) % PLACES] = round.sequence;
    this.#held.push(round);
    this.#heldBytes += round.bytes;
    if (this.#heldBytes >= this.#batchBytes || this.#held.length >= BATCH_ROUNDS_MAX) this.send();
  }

  /** Sends all rounds that are held, if the round `through` or an earlier one is among them. */
  send(through = Infinity): void {
    const rounds = this.#held;
    if (rounds[0] === undefined || rounds[0].sequence > through) return;
    this.#held = [];
    this.#heldBytes = 0;
    const keys: Bytes[] = [];
    const values: (Bytes | null)[] = [];
    for (const round of rounds) {
      for (const key of round.keys) keys.push(key);
      for (const value of round.values) values.push(value);
    }
    keys.push(appliedKey());
    values.push(encodeMark(this.#member, rounds.at(-1)?.sequence ?? 0));
    this.#engine.write(keys, values, this, this.#tagFor({ rounds, calls: 1 }));
  }

  onEngine(tag: number, error: EngineError | null): void {
    if (this.#host.hasFailed) return;
    if (error !== null) return this.#host.onEngineFailed("write", error);
    const batch = this.#sent.get(tag);
    assert(batch !== undefined, "the engine answers each call once");
    if (--batch.calls > 0) return;
    this.#sent.delete(tag);
    this.#host.onApplied(batch.rounds);
  }

  onRows(): void {
    // Writes are not answered by rows.
  }

  /** It takes several calls. The mark is in the first: an engine that has some is ahead of a journal that has lost the round. */
  #sendWithRanges(round: Round): void {
    this.send();
    this.#lastRangeRemoval = round.sequence;
    const { keys, values, ranges } = round;
    const batch = { rounds: [round], calls: 1 + ranges.length };
    const tag = this.#tagFor(batch);
    const write = (from: number, to: number): void => {
      if (from === to) return;
      batch.calls++;
      this.#engine.write(keys.slice(from, to), values.slice(from, to), this, tag);
    };
    this.#engine.write([appliedKey()], [encodeMark(this.#member, round.sequence)], this, tag);
    let from = 0;
    for (const at of ranges) {
      write(from, at);
      from = at + 1;
      const start = keys[at];
      const end = values[at] ?? null;
      assert(start !== undefined && end !== null, "a range removal has both ends");
      this.#engine.deleteRange(start, end, this, tag);
    }
    write(from, keys.length);
  }

  #tagFor(batch: Batch): number {
    this.#sent.set(this.#nextTag, batch);
    return this.#nextTag++;
  }
}
