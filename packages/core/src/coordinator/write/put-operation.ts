/**
 * Builds the record of a put or delete at its coordinator, and says when the write is complete. The methods
 * follow the steps of an ordinary write: load the local copy, issue a dot, build the record, replicate it,
 * and reply (design/writes-and-reads.md#write-path). `write-phases.ts` shows what comes before.
 *
 * The usual write is an *overwrite*, which supersedes whatever the key holds. Rarer cases are parts with
 * their own files: `context-put.ts`, `corrupt-copy.ts`, `clock-spread.ts` and `covering-round.ts`.
 */
import { assert } from "../../base/assert.ts";
import { type Bytes, EMPTY_BYTES } from "../../base/bytes.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import { CAS_MEMBER } from "../../model/member.ts";
import { contextMaxClock, contextUnion, contextUpTo } from "../../algorithms/version/causal-context.ts";
import { type Dot, type Version, sharedDot } from "../../algorithms/version/dot.ts";
import { hasSeenUnknownGlobalValue, isGlobalKey } from "../../algorithms/version/global-keys.ts";
import { excludesPlainWrites } from "../../algorithms/version/record-layout.ts";
import { mergeRecords } from "../../algorithms/version/reconcile.ts";
import { contextOf, hasLive, latestClock, metadataOf } from "../../algorithms/version/record.ts";
import { type SeenContext, seenMaxClock, seenWithin } from "../../algorithms/version/seen-context.ts";
import type { Durability } from "../../ports/storage.ts";
import type { TimestampWaiter } from "../../replication/replica/timestamp-issuer.ts";
import type { KeyEntry, RecordHandler } from "../../storage/records/key-entry.ts";
import type { CoordinatorDeps } from "../operation/coordination.ts";
import type { PutRequest } from "../request/request.ts";
import { type BuiltWrite, coverAlso, versionOf, writeOver, writeWith } from "./build-record.ts";
import { ClockSpread, isBelowMajority } from "./clock-spread.ts";
import { ContextPut } from "./context-put.ts";
import { CorruptCopy } from "./corrupt-copy.ts";
import { CoveringRound } from "./covering-round.ts";
import type { LocalCopy } from "./local-copy.ts";
import {
  POLICY_CHANGED,
  type PlacedWrite,
  type RecordBuilder,
  ReplicatedWrite,
  type WriteDetails,
} from "./replicated-write.ts";
import { receiptFor } from "./write-outcome.ts";

/** A write whose clock round is over. */
export interface ReadyWrite extends PlacedWrite {
  readonly request: PutRequest;
  /** The content of the client's context token. Null for an overwrite. */
  readonly seen: SeenContext | null;
  /**
   * Whose dot the write gets. Writes of the region's shared actor are ordered by their clocks, which takes a
   * majority in the clock round. Writes of this member's own actor can become siblings.
   */
  readonly actor: "shared" | "own";
  /** The clock of the dot, if the write shares it with the others of a batch. Otherwise 0. */
  readonly clock: number;
  /** What the clock round has read at a majority, and for a delete the version vector to cover. Else null. */
  readonly found: {
    readonly isLive: boolean;
    readonly metadata: Bytes | null;
    readonly vectorEntries: Bytes;
  } | null;
  /** The number of earlier overwrites in the same group. Each gets a dot, but none is stored. */
  readonly replaces: number;
}

export class PutOperation implements RecordBuilder, RecordHandler, TimestampWaiter {
  readonly isPlain = true;
  readonly isOverwrite: boolean;
  readonly #deps: CoordinatorDeps;
  readonly #ready: ReadyWrite;
  readonly #write: ReplicatedWrite;
  readonly #context: ContextPut | null;
  readonly #covering = new CoveringRound();
  #clockSpread: ClockSpread | null = null;
  #corruptCopy: CorruptCopy | null = null;
  /** Whether the local copy must be loaded with its values. Its metadata is usually enough. */
  #needsValues = false;
  #existed: boolean;
  /** The clocks of the dots of the writes that this one `replaces`, for their receipts. */
  #replacedClocks: readonly number[] | undefined;
  /** The new version and its record. Null until the phase `replicating`. */
  #written: BuiltWrite | null = null;

  constructor(deps: CoordinatorDeps, ready: ReadyWrite) {
    const { request, seen, actor, found } = ready;
    assert(seen === null || actor === "own", "a dot of the shared actor would supersede unseen versions");
    this.isOverwrite = seen === null;
    this.#deps = deps;
    this.#ready = ready;
    this.#existed = found?.isLive ?? false;
    this.#write = new ReplicatedWrite(deps, ready, this);
    this.#context = seen && new ContextPut(deps, request, seen, this.#write, () => this.#prepareWithValues());
  }

  start(): void {
    this.#write.start();
  }

  /** Step 1: loads the local copy. Until the record is sent, a write that had to wait starts again here. */
  prepare(): void {
    if (!this.#write.isBuilding() || this.#context?.isReading === true) return;
    const { copy, attempt } = this.#write;
    if (copy === null) return this.#writeWithoutCopy();
    const capacity = copy.checkCapacity(this.#ready.request.value.length);
    if (capacity !== "OK") return this.#write.refuse(capacity, NO_CAPACITY);
    const awaitsLedger = !this.isOverwrite;
    copy.store.withEntry(copy.key, this.#needsValues, this, attempt, awaitsLedger);
  }

  onEntry(attempt: number, entry: KeyEntry): void {
    if (!this.#write.isBuilding(attempt)) return;
    if (this.#write.copy?.target === 0) this.#deps.known.share(entry, this.#write.where.replicas);
    if (this.#write.isOverdue) this.#write.onTimer();
    else if (entry.corrupt) this.#onCorrupt(entry);
    else this.#onLoaded(entry, this.#context?.withRemote(entry.latest) ?? entry.latest);
  }

  /** Step 2: checks that the write may follow `held`, the key's current record. */
  #onLoaded(entry: KeyEntry, held: Bytes | null): void {
    const { request, found } = this.#ready;
    if (this.#deps.placement.hasGlobalKeys(request.namespace) && this.#isGlobal(held))
      return this.#write.leaveToPaxos();
    if (found === null) this.#existed = hasLive(held, this.#deps.clock.nowMs());
    const isBlindDelete = request.kind === "delete" && this.isOverwrite && found === null && !this.#existed;
    // A record of a new policy can reach this member before the topology does.
    if (excludesPlainWrites(held)) this.#write.refuse("EPOCH", POLICY_CHANGED);
    else if (isBlindDelete) this.#write.refuse("QUORUM", BLIND_DELETE);
    else if (this.#context?.mayBuildOn(held) !== false) this.#buildOn(entry, held);
  }

  /** The local copy may lag, and show a global value that a majority already knows to be deleted. */
  #isGlobal(held: Bytes | null): boolean {
    const { seen, found } = this.#ready;
    if (seen === null && !isGlobalKey(held)) return false;
    const known = mergeRecords(held && metadataOf(held), found?.metadata ?? null);
    return isGlobalKey(known) || (seen !== null && hasSeenUnknownGlobalValue(seen, known));
  }

  /** Step 3: issues a dot above all that the write supersedes, and builds the record on `held`. */
  #buildOn(entry: KeyEntry | null, held: Bytes | null): void {
    assert(this.#write.isBuilding(), "a write issues a dot only before it has sent one");
    const { clock, issuer, limits } = this.#deps;
    const floor = Math.max(latestClock(held), this.#latestSeenClock());
    if (clock.tooFarAhead(floor)) return this.#write.refuse("CLOCK", CLOCKS_DIFFER);
    const dot = this.#issueDot(floor);
    if (dot === null) return issuer.wait(this);
    if (dot.clock === this.#ready.clock && dot.clock <= floor) return this.#writeOvertaken(held, dot);
    const written = this.#build(held, versionOf(this.#ready.request, dot));
    // The dot was never sent, so the next attempt may issue another one.
    if (written === null) return this.#prepareWithValues();
    const refusal = written.limitError(limits);
    if (refusal !== null) return this.#write.refuse(refusal.code, refusal.text);
    assert(dot.clock > floor, "a write's dot is above every version that it supersedes");
    this.#replicate(written, entry);
  }

  /** Step 4: sends the record to the replicas before it stores it here, so that all disks work at once. */
  #replicate(written: BuiltWrite, entry: KeyEntry | null): void {
    this.#written = written;
    this.#write.sendToPeers(written.record);
    if (entry !== null) this.#store(written, entry);
    if (this.#ready.actor === "shared" && isBelowMajority(this.#write.where)) this.#spreadClock(written);
    this.#write.settle();
  }

  /** Step 5: replies when W members hold the record, unless one of two rare conditions needs more. */
  onReached(): void {
    const written = this.#written;
    assert(written !== null, "only a record that was sent can reach its quorum");
    if (this.#awaitsClockSpread(written)) return;
    if (this.#covering.isNeeded) this.#cover(written);
    else this.#write.finish("OK", "");
  }

  detailsOf(code: OutcomeCode): WriteDetails {
    const { request } = this.#ready;
    const written = this.#written;
    const existed = this.#existed;
    if (code !== "OK" || written === null || !request.wantReceipt) return { existed, written: null };
    const receiptOf = (one: Pick<BuiltWrite, "version" | "seen">) =>
      receiptFor(this.#deps, request, one, this.#write.replication);
    const replaced = this.#replacedClocks?.map((clock) => receiptOf(written.replaced(clock))) ?? [];
    return { existed, written: receiptOf(written), replaced };
  }

  // The details of steps 3 and 4.

  /** The highest clock among the versions that the write supersedes although `held` may lack them. */
  #latestSeenClock(): number {
    const { seen, found } = this.#ready;
    return seen === null ? contextMaxClock(found?.vectorEntries ?? EMPTY_BYTES) : seenMaxClock(seen);
  }

  /** Builds the record. Returns null if that takes the values of `held`, and only its metadata is loaded. */
  #build(held: Bytes | null, version: Version): BuiltWrite | null {
    const { request, seen, found } = this.#ready;
    const nowMs = this.#deps.clock.nowMs();
    if (seen === null) return writeOver(held, found?.vectorEntries ?? EMPTY_BYTES, version, nowMs);
    if (!this.#deps.placement.hasGlobalKeys(request.namespace)) return writeWith(held, seen, version, nowMs);
    // The client may have seen an expired global value that has not arrived here, and has been extended
    // since.
    const known = seenWithin(seen, contextOf(held), (member) => member === CAS_MEMBER);
    return writeWith(held, known, version, nowMs);
  }

  /** Returns a dot above `floor`, or null if the clock's persisted ceiling must be raised first. */
  #issueDot(floor: number): Dot | null {
    const { issuer, self, topology } = this.#deps;
    const { actor, replaces } = this.#ready;
    if (this.#ready.clock !== 0) return sharedDot(topology.region, self, this.#ready.clock);
    // A fallback may begin its actor now, and the actor's start must be below its first dot.
    const start = actor === "own" ? this.#ownCopy.actorId() : null;
    if (start === 0) return null;
    if (replaces > 0) this.#replacedClocks = Array.from({ length: replaces }, () => issuer.issue(floor));
    const clock = issuer.issue(floor);
    if (clock === 0) return null;
    return start === null ? sharedDot(topology.region, self, clock) : { member: self, start, clock };
  }

  #store(written: BuiltWrite, entry: KeyEntry): void {
    const { request, actor } = this.#ready;
    const copy = this.#ownCopy;
    written.logOverwritten(this.#deps.ledger, this.#write.where.storageKey, request.durability);
    this.#write.replication.onOwnAppend();
    if (entry.corrupt) copy.store.replaceCorrupt(entry, written.record, this, this.#write.attempt);
    else copy.store.put(entry, written.record, request.durability, this, this.#write.attempt);
    if (actor === "own") copy.onDotIssued(written.version.dot.start);
  }

  onCommitted(attempt: number, durability: Durability): void {
    this.#write.onCommitted(attempt, durability);
  }

  get #ownCopy(): LocalCopy {
    const { copy } = this.#write;
    assert(copy !== null, "only a member with a copy of the key stores it, or uses its own actor");
    return copy;
  }

  // Detours from those steps.

  /** A coordinator that is not a replica has nothing to load, and cannot use its own actor. */
  #writeWithoutCopy(): void {
    if (this.#ready.actor === "own") this.#write.refuse("EPOCH", "the key has moved to other members; retry");
    else if (this.#write.isOverdue) this.#write.onTimer();
    else this.#buildOn(null, null);
  }

  /**
   * Sends a write of a batch whose key has been written since the batch got its timestamp. The record covers
   * only older versions, and this member merges it as any other replica does.
   */
  #writeOvertaken(held: Bytes | null, dot: Dot): void {
    const { request, found } = this.#ready;
    const known = contextUnion(contextOf(held), found?.vectorEntries ?? EMPTY_BYTES);
    const older = contextUpTo(known, dot.clock - 1);
    const written = writeOver(null, older, versionOf(request, dot), this.#deps.clock.nowMs());
    assert(written !== null, "a record that is built on nothing needs no stored values");
    this.#written = written;
    this.#write.send(written.record);
  }

  #prepareWithValues(): void {
    this.#needsValues = true;
    this.prepare();
  }

  onCeilingRaised(): void {
    this.prepare();
  }

  #onCorrupt(entry: KeyEntry): void {
    this.#corruptCopy ??= new CorruptCopy(this.#deps.issuer, {
      isOverwrite: this.isOverwrite,
      retry: () => this.prepare(),
      refuse: (text) => this.#write.refuse("CORRUPT", text),
      replace: (corrupt) => this.#buildOn(corrupt, null),
    });
    this.#corruptCopy.onLoaded(entry, this.#ownCopy.repairer);
  }

  onDeadline(): void {
    this.#corruptCopy?.onDeadline();
  }

  #spreadClock({ version }: BuiltWrite): ClockSpread {
    return (this.#clockSpread ??= new ClockSpread(this.#deps, this.#write.where.replicas, version.dot.clock, {
      isWaiting: () => this.#write.progress.phase === "replicating",
      onProgress: () => this.#write.settle(),
    }));
  }

  /** Whether a majority of the replicas has yet to see the write's clock. Fails the write if it cannot. */
  #awaitsClockSpread(written: BuiltWrite): boolean {
    if (this.#ready.actor === "own" || this.#write.progress.phase === "covering") return false;
    if (!this.#write.replication.hasAskedFallbacks && !isBelowMajority(this.#write.where)) return false;
    const state = this.#spreadClock(written).stateWith(this.#write.replication);
    if (state === "impossible") this.#write.refuse("UNKNOWN", MAJORITY_LOST);
    return state !== "reached";
  }

  onUncovered(isSibling: boolean, vectorEntries: Bytes): void {
    assert(this.#written !== null, "only a record that was sent is acknowledged");
    this.#covering.onReport(isSibling, vectorEntries, this.#written.version.dot.clock);
  }

  #cover(written: BuiltWrite): void {
    this.#deps.counters.secondRounds++;
    this.#written = coverAlso(written, this.#covering.begin());
    this.#write.cover(this.#written.record);
  }
}

const NO_CAPACITY =
  "no replica of this key can be reached, and this member cannot store the write for later delivery: it has reached its hint limits (maxHintBytes) or is still starting";
const BLIND_DELETE =
  "cannot delete the key without reading it first: this member has no value for the key and cannot read from a majority of the key's replicas";
const CLOCKS_DIFFER = "clocks differ by more than maxClockDriftMs; check time synchronization";
const MAJORITY_LOST = "a majority of the replicas became unavailable during the write";
