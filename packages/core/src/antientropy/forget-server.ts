/**
 * A member's part in forgetting (see `forgetting.ts`): says of which records it can do without some claims, and removes them
 * when all can.
 */
import { ByteReader } from "../base/byte-reader.ts";
import { ByteWriter } from "../base/byte-writer.ts";
import { type Bytes, EMPTY_BYTES, copyBytes } from "../base/bytes.ts";
import type { OutcomeCode } from "../base/outcome.ts";
import type { Limits } from "../config/limits.ts";
import type { MemberId } from "../model/member.ts";
import type { Topology } from "../model/topology.ts";
import { type AcceptorState, NEW_ACCEPTOR } from "../paxos/acceptor-row.ts";
import { isBallot } from "../paxos/ballot.ts";
import type { Storage } from "../ports/storage.ts";
import { otherRegions } from "../ring/regions.ts";
import type { AcceptorHandler, AcceptorStore } from "../storage/acceptor-store.ts";
import { acceptorKey, isSoundRecordKey, metadataKey, namespaceOfRecordKey } from "../storage/keyspace.ts";
import type { KeyEntry, RecordHandler } from "../storage/records/key-entry.ts";
import type { RecordStore } from "../storage/records/record-store.ts";
import type { KeyPlacement } from "../topology/key-placement.ts";
import { contextDominates, isContext } from "../version/causal-context.ts";
import { canForget, withoutClaims } from "../version/forgetting.ts";
import { HLC_TICKS, type HybridClock } from "../version/hlc.ts";
import { contextOf, isHeadOnly } from "../version/record.ts";
import { versionCount } from "../version/record-layout.ts";
import { ForgetClocks } from "./forget-clocks.ts";
import { isAskedIn } from "./forget-scope.ts";

/** A record, and claims that nothing live in it needs. */
export interface Forgettable {
  readonly storageKey: Bytes;
  readonly claims: Bytes;
}

export interface ForgetServerParts {
  readonly self: MemberId;
  readonly topology: Topology;
  readonly limits: Limits;
  readonly clock: HybridClock;
  readonly placement: KeyPlacement;
  readonly storage: Storage;
  readonly store: RecordStore;
  readonly acceptors: AcceptorStore;
  readonly hints: {
    readonly isKnown: boolean;
    keepsCopy(storageKey: Bytes): boolean;
    mayHaveKeptSince(storageKey: Bytes, clock: number): boolean;
  };
  readonly storable: () => OutcomeCode;
  readonly isRecovering: () => boolean;
  /** Whether all that this member held so many ms ago has reached all replicas since. */
  readonly isRepairedWithin: (ms: number) => boolean;
  /** There was nothing in it when this member started. */
  readonly isNewDirectory: boolean;
}

/** Given by `asker`, whose first question about these records had this clock. */
export interface Order {
  readonly asker: MemberId;
  readonly clock: number;
}

export interface Question {
  readonly asker: MemberId;
  readonly clock: number;
  /** The clock of the first question about these records; 0: this is the first. */
  readonly since: number;
  /** Time since all members had answered that one. */
  readonly waitedMs: number;
}

/** The answer of a member whose replicas have not been repaired since the first question. The asker asks again later. */
export const NOT_REPAIRED: OutcomeCode = "QUORUM";

/** One byte for each, 1: yes. */
export type ForgetAnswer = (code: OutcomeCode, answers: Uint8Array) => void;

/** Of a round. */
type Step = "ask" | "ask again" | "forget";

const HEADS_SUFFICE = 0;
const WHOLE = 1;
/** As `ForgetClocks` writes it. */
const FORGOTTEN_KEY = metadataKey("forgotten");

/** Key (u16 length) and claims (u16 length) of each. */
export function writeForgettable(items: readonly Forgettable[]): Bytes {
  const writer = new ByteWriter(items.reduce((sum, item) => sum + forgettableBytes(item), 0));
  for (const { storageKey, claims } of items) {
    writer.u16(storageKey.length);
    writer.bytes(storageKey);
    writer.u16(claims.length);
    writer.bytes(claims);
  }
  return writer.copy();
}

export function forgettableBytes({ storageKey, claims }: Forgettable): number {
  return 4 + storageKey.length + claims.length;
}

/** Null: no member writes that. The bytes are lent. */
export function readForgettable(bytes: Bytes): Forgettable[] | null {
  const reader = new ByteReader(bytes);
  const items: Forgettable[] = [];
  while (reader.left > 0 && !reader.failed) {
    const storageKey = copyBytes(reader.bytes(reader.u16()));
    const claims = copyBytes(reader.bytes(reader.u16()));
    if (!isSoundRecordKey(storageKey) || !isContext(claims)) return null;
    items.push({ storageKey, claims });
  }
  return reader.failed ? null : items;
}

export class ForgetServer {
  readonly #parts: ForgetServerParts;
  /** The directory's record of forgetting, valid once `isLoaded`. Whoever changes it calls `save`. */
  clocks = new ForgetClocks();
  /** The same when this member started. */
  #before = new ForgetClocks();
  /** The clock of the last order to forget. */
  forgotten = 0;
  isLoaded = false;

  constructor(parts: ForgetServerParts) {
    this.#parts = parts;
  }

  start(): void {
    const { self, topology, storage, clock, isNewDirectory } = this.#parts;
    const region = topology.region ?? 0;
    const onRows = (_: number, error: unknown, __: unknown, [row]: readonly (Bytes | null)[]): void => {
      const stored = row ? ForgetClocks.decode(row) : null;
      this.clocks = stored ?? this.clocks;
      this.#before = (row ? ForgetClocks.decode(row) : null) ?? this.#before;
      const isUnreadable = error !== null || (Boolean(row) && stored === null);
      // An unreadable row may have held an order as late as now, so restored members count as outdated. That assumed order
      // proves no repair, so it also counts as a loss: they ask the operator instead of removing their data.
      if (isUnreadable) {
        this.clocks.lastLoss = clock.reading();
        this.clocks.noteOrder(region, self, clock.reading());
      }
      this.isLoaded = true;
      this.forgotten = this.clocks.latestOrder(region);
      if (isUnreadable || row || !isNewDirectory) return;
      this.clocks.noteCurrent(clock.reading());
      this.save(() => undefined);
    };
    storage.get(FORGOTTEN_KEY, { onStored: () => undefined, onRows }, 0);
  }

  /** The clock of this member's next question: later than that of any before. */
  nextQuestion(): number {
    const { self, clock } = this.#parts;
    const next = Math.max(clock.reading(), this.clocks.answeredTo(self) + 1);
    // What happens here from now on is later.
    clock.observe(next);
    return next;
  }

  /** `ended`: the clocks are durable, with all that was appended before. `isIntact`: the directory holds all of its partitions. */
  save(ended: () => void, isIntact = !this.#parts.isRecovering()): void {
    const { topology, storage } = this.#parts;
    const { regions = [], region = 0, epoch } = topology;
    if (isIntact && regions.find(({ id }) => id === region)?.change?.kind !== "fills")
      this.clocks.intactEpoch = epoch;
    this.forgotten = this.clocks.latestOrder(region);
    storage.append(
      FORGOTTEN_KEY,
      this.clocks.encode(),
      "fsync",
      { onStored: ended, onRows: () => undefined },
      0,
    );
  }

  /**
   * Whether it claims all of this, has nothing live of it, and keeps no copy in place of a replica; and, if it was asked
   * before at the clock `since`, has kept none since then. What it says rests on what is synced.
   */
  ask(items: readonly Forgettable[], { asker, clock, since, waitedMs }: Question, ended: ForgetAnswer): void {
    const code = this.#parts.hints.isKnown ? this.#able(items) : "LOADING";
    // What was kept before a restart is not remembered.
    if (code !== "OK" || (since > 0 && this.#before.answeredTo(asker) >= since)) {
      ended(code === "OK" ? "CONFLICT" : code, new Uint8Array(0));
      return;
    }
    if (since > 0 && !this.#parts.isRepairedWithin(waitedMs)) {
      ended(NOT_REPAIRED, new Uint8Array(0));
      return;
    }
    this.#each(items, since > 0 ? "ask again" : "ask", since, (answers) => {
      this.clocks.noteAnswered(asker, clock);
      this.save(() => ended("OK", answers));
    });
  }

  /** All can do without, as they said when `asker` asked at this clock. What has changed since stays. */
  forget(items: readonly Forgettable[], { asker, clock }: Order, ended: ForgetAnswer): void {
    const code = this.#able(items);
    if (code !== "OK") {
      ended(code, new Uint8Array(0));
      return;
    }
    for (const region of this.#regionsAsked(items)) this.clocks.noteOrder(region, asker, clock);
    this.save(() => undefined);
    this.#each(items, "forget", 0, (answers) => ended("OK", answers));
  }

  /** The records of one order are all in the same regions. */
  #regionsAsked([item]: readonly Forgettable[]): number[] {
    const { topology, placement } = this.#parts;
    const info = item === undefined ? null : placement.namespace(namespaceOfRecordKey(item.storageKey));
    const others = otherRegions(topology).filter(({ id }) => info !== null && isAskedIn(info, id));
    return [topology.region ?? 0, ...others.map(({ id }) => id)];
  }

  /** A full disk is no reason to keep what is dead: the reserve is for such work. */
  #able(items: readonly Forgettable[]): OutcomeCode {
    const { storable, isRecovering, store, limits } = this.#parts;
    // Reads that wait are bounded, and clients come first.
    if (store.waiting + items.length > limits.operationsMax / 2) return "OVERLOADED";
    // An answer is noted with all that is known of orders, and must not undo what has not been read yet.
    // Stray records are yet to be handed over, and would bring back what is forgotten before that.
    const code = isRecovering() || !this.isLoaded || this.clocks.hasStrays ? "LOADING" : storable();
    return code === "DISKFULL" ? "OK" : code;
  }

  #each(
    items: readonly Forgettable[],
    step: Step,
    since: number,
    ended: (answers: Uint8Array) => void,
  ): void {
    const { hints } = this.#parts;
    const answers = new Uint8Array(items.length);
    // One more than there are, so that it does not end before all have begun.
    let left = items.length + 1;
    const checked = (): void => {
      if (--left === 0) ended(answers);
    };
    for (const [i, item] of items.entries()) {
      const done = (isDone: boolean): void => {
        answers[i] = isDone ? 1 : 0;
        checked();
      };
      if (since > 0 && hints.mayHaveKeptSince(item.storageKey, since)) done(false);
      else new RecordCheck(this.#parts, item, step, done).start();
    }
    checked();
  }
}

class RecordCheck implements RecordHandler, AcceptorHandler {
  readonly #parts: ForgetServerParts;
  readonly #item: Forgettable;
  readonly #step: Step;
  readonly #done: (isDone: boolean) => void;
  #entry: KeyEntry | null = null;

  constructor(parts: ForgetServerParts, item: Forgettable, step: Step, done: (isDone: boolean) => void) {
    this.#parts = parts;
    this.#item = item;
    this.#step = step;
    this.#done = done;
  }

  start(): void {
    const { self, hints, placement, store } = this.#parts;
    const { storageKey } = this.#item;
    if (hints.keepsCopy(storageKey)) this.#done(false);
    else if (!placement.holds(self, storageKey))
      this.#done(placement.hasCleared(self, namespaceOfRecordKey(storageKey)));
    else store.withEntry(storageKey, false, this, HEADS_SUFFICE);
  }

  /** The entry is held, and so stays as it is now, until the acceptor's row is here too. */
  onEntry(_tag: number, entry: KeyEntry): void {
    this.#entry = entry;
    this.#parts.store.hold(entry);
    this.#parts.acceptors.withState(acceptorKey(this.#item.storageKey), this);
  }

  /** An acceptor with a corrupt row takes part in nothing: by the second question all that it promised is old. */
  onState(found: AcceptorState | null): void {
    const entry = this.#entry;
    if (entry === null) return;
    const state = found ?? NEW_ACCEPTOR;
    const isAgreed = this.#isDispensable(entry, state);
    if (isAgreed && this.#step === "forget") this.#forget(entry, found === null || isBallot(state.promised));
    else if (isAgreed && this.#step === "ask again" && state.record.length > 0) this.#empty(state);
    else this.#end(entry, isAgreed);
  }

  onDurable(): void {
    if (this.#entry !== null) this.#end(this.#entry, true);
  }

  onCommitted(): void {
    this.#done(true);
  }

  #isDispensable(entry: KeyEntry, { promised, record }: AcceptorState): boolean {
    const { clock, limits } = this.#parts;
    const { latest } = entry;
    // A ballot counts for so long, and what was accepted by then is committed as long after it, or by no member any more. No client
    // was told of that.
    const isCommitted = record.length === 0 || contextDominates(contextOf(latest), contextOf(record));
    const neededMs = (isCommitted ? 1 : 2) * limits.recordAgeMsMax;
    return (
      !entry.corrupt &&
      canForget(latest, this.#item.claims, clock.nowMs()) &&
      clock.reading() - promised.clock > neededMs * HLC_TICKS
    );
  }

  /**
   * Before any replica drops the claims that say it is history, none has what was accepted any more. A replica that the order does
   * not reach may lose its record, and would take that for a proposal to be finished.
   */
  #empty(state: AcceptorState): void {
    this.#parts.acceptors.put(acceptorKey(this.#item.storageKey), { ...state, record: EMPTY_BYTES }, this);
  }

  #forget(entry: KeyEntry, hasRow: boolean): void {
    const { store, acceptors } = this.#parts;
    const { latest } = entry;
    const { storageKey, claims } = this.#item;
    const rest = latest === null ? null : withoutClaims(latest, claims);
    if (latest !== null && rest !== null && versionCount(rest) > 0 && isHeadOnly(latest)) {
      store.release(entry);
      store.withEntry(storageKey, true, this, WHOLE);
      return;
    }
    if (hasRow && !acceptors.remove(acceptorKey(storageKey))) {
      this.#end(entry, false);
      return;
    }
    if (rest === null) store.remove(entry, this, 0);
    else store.put(entry, rest, "os", this, 0);
    store.release(entry);
  }

  #end(entry: KeyEntry, isDone: boolean): void {
    this.#parts.store.release(entry);
    this.#done(isDone);
  }
}
