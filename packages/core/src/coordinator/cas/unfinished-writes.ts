/**
 * Completes the values that this member has accepted, but whose commit does not arrive
 * (design/conditional-writes.md#unfinished-writes). A client may already have its reply from a region that
 * has been destroyed since, and plain reads and backups see only committed records.
 */
import { ByteMap, keyHash } from "../../base/byte-map.ts";
import { type Bytes, EMPTY_BYTES, compareBytes, copyBytes } from "../../base/bytes.ts";
import { Timer } from "../../base/timer-wheel.ts";
import type { MemberId } from "../../model/member.ts";
import { PROTOCOL_GLOBAL_KEYS } from "../../model/protocol.ts";
import type { PaxosProposal } from "../../algorithms/paxos/acceptor.ts";
import { NO_BALLOT } from "../../algorithms/paxos/ballot.ts";
import { supersedes } from "../../algorithms/version/reconcile.ts";
import { metadataOf } from "../../algorithms/version/record.ts";
import { STORED } from "../../repair/hints/spilled-references.ts";
import {
  type KeySpace,
  keyOfRecordKey,
  namespaceOfRecordKey,
  recordKeyOfAcceptorKey,
  unfinishedKey,
  unfinishedSpace,
} from "../../storage/keyspace.ts";
import { RowScan } from "../../storage/row-scan.ts";
import type { CoordinatorDeps } from "../operation/coordination.ts";
import { decidersRefusal } from "../operation/deciders-refusal.ts";
import { BLANK_CONDITIONAL } from "../request/conditional.ts";
import type { Conditionals } from "./conditionals.ts";

/** If no proposer is known to be working on a value, it waits for only this part of `completeAfterMs`. */
const ABANDONED_SHARE = 1 / 8;
const RETRY_MS = 1_000;
/** The delay after a completion that has succeeded without this member, which then is behind the others. */
const CATCH_UP_MS = 10_000;
/** A snapshot waits for a value for at most this long, so that one key cannot hold up a backup. */
const AWAITED_MS_MAX = 4_000;
const TICK_MS = 250;
const IN_FLIGHT_MAX = 256;
/** A proposer that still runs is probably just overloaded, and many completions would make that worse. */
const ROUNDS_BESIDE_PROPOSER_MAX = 2;

interface Unfinished {
  /** The storage key of the record. */
  readonly key: Bytes;
  readonly hash: number;
  /** The metadata of the accepted record, or null if it is not known. */
  accepted: Bytes | null;
  /** The member that is expected to commit it, or 0, and the session of its process. */
  proposer: MemberId;
  session: number;
  /** Whether the value has been checked since it was accepted. */
  wasChecked: boolean;
  /** Since when the value could have been completed, and when to look at it next, in monotonic ms. */
  sinceMs: number;
  dueMs: number;
  isFinished: boolean;
  isCompleting: boolean;
  /** Whether a mark on disk names the key, so that a restart finds it. */
  isMarked: boolean;
}

/** A value whose client may have a reply although this member lacks the commit. */
export interface AwaitedValue {
  readonly storageKey: Bytes;
  readonly accepted: Bytes | null;
  /** Whether waiting for the commit is still worthwhile. */
  isAwaited(): boolean;
}

export class UnfinishedWrites extends Timer {
  readonly #deps: CoordinatorDeps;
  readonly #conditionals: Pick<Conditionals, "ask" | "proposers">;
  readonly #keys = new ByteMap<Unfinished>();
  /** The keys that are being checked or completed, and those of them that have reached a Paxos round. */
  #inFlight = 0;
  #rounds = 0;

  constructor(deps: CoordinatorDeps, conditionals: Pick<Conditionals, "ask" | "proposers">) {
    super();
    this.#deps = deps;
    this.#conditionals = conditionals;
    deps.acceptor.onAccepting = (storageKey, proposal) => this.#onAccepting(storageKey, proposal);
  }

  start(): void {
    const { storage, topology } = this.#deps;
    if (topology.protocol < PROTOCOL_GLOBAL_KEYS) return;
    const onRow = (mark: Bytes): void => void (this.#entryOf(recordKeyOfAcceptorKey(mark)).isMarked = true);
    new RowScan(storage, [unfinishedSpace()], { onRow, onRowsRead: () => undefined }).start();
  }

  /** Checks a key soon, because its acceptor row may have a value that is not committed. */
  add(storageKey: Bytes): void {
    const { self, placement } = this.#deps;
    if (placement.isAcceptor(self, storageKey)) this.#entryOf(storageKey);
  }

  /** Runs for every commit, so it must be cheap. Both buffers are borrowed, and `record` may be metadata. */
  onCommitted(storageKey: Bytes, record: Bytes): void {
    const entry = this.#keys.size === 0 ? null : this.#keys.get(storageKey, keyHash(storageKey));
    if (entry !== null && entry.accepted !== null && supersedes(record, entry.accepted))
      entry.isFinished = true;
  }

  within({ from, to }: KeySpace): AwaitedValue[] {
    const { timers } = this.#deps;
    return [...this.#keys]
      .filter(({ key, isMarked }) => isMarked && compareBytes(key, from) >= 0 && compareBytes(key, to) < 0)
      .map((entry) => ({
        storageKey: entry.key,
        accepted: entry.accepted,
        isAwaited: () =>
          !entry.isFinished && timers.nowMs() - entry.sinceMs < AWAITED_MS_MAX && this.#hasQuorum(entry.key),
      }));
  }

  #entryOf(key: Bytes): Unfinished {
    const { timers, limits } = this.#deps;
    const hash = keyHash(key);
    const known = this.#keys.get(key, hash);
    if (known !== null) return known;
    const entry = {
      key,
      hash,
      accepted: null,
      proposer: 0,
      session: 0,
      wasChecked: true,
      sinceMs: timers.nowMs(),
      dueMs: timers.nowMs() + ABANDONED_SHARE * limits.completeAfterMs,
      isFinished: false,
      isCompleting: false,
      isMarked: false,
    };
    this.#keys.set(entry);
    if (!this.scheduled) timers.after(this, TICK_MS);
    return entry;
  }

  #onAccepting(storageKey: Bytes, { ballot, record }: PaxosProposal): void {
    const { timers, placement, peers, storage, limits } = this.#deps;
    const entry = this.#entryOf(storageKey);
    if (entry.isFinished) entry.sinceMs = timers.nowMs();
    entry.accepted = copyBytes(metadataOf(record));
    entry.proposer = ballot.member;
    entry.session = peers.session(ballot.member);
    entry.wasChecked = false;
    entry.dueMs = timers.nowMs() + limits.completeAfterMs;
    entry.isFinished = false;
    // Only global keys are acknowledged before a quorum has the commit, so only they pay for a mark. It
    // precedes the acceptor row in the same commit group.
    if (entry.isMarked || !placement.hasGlobalKeys(namespaceOfRecordKey(storageKey))) return;
    entry.isMarked = true;
    storage.append(unfinishedKey(storageKey), EMPTY_BYTES, "os", STORED, 0);
  }

  override onTimer(nowMs: number): void {
    const { timers, storage, placement } = this.#deps;
    const entries = [...this.#keys];
    for (const entry of entries) {
      const { key, hash, isFinished, isCompleting, isMarked } = entry;
      if (isFinished || placement.isElsewhere(namespaceOfRecordKey(key))) {
        this.#keys.delete(key, hash);
        if (isMarked) storage.append(unfinishedKey(key), null, "os", STORED, 0);
      } else if (!isCompleting && this.#isDue(entry, nowMs)) this.#check(entry, nowMs);
    }
    if (this.#keys.size > 0) timers.after(this, TICK_MS);
  }

  #isDue(entry: Unfinished, nowMs: number): boolean {
    // This member's own proposer is still working on the key, if slowly.
    if (this.#conditionals.proposers.isBusy(entry.key)) return false;
    const isAbandoned = !entry.wasChecked && !this.#hasProposer(entry);
    const earlierMs = isAbandoned ? (1 - ABANDONED_SHARE) * this.#deps.limits.completeAfterMs : 0;
    return this.#inFlight < IN_FLIGHT_MAX && nowMs >= entry.dueMs - earlierMs;
  }

  /** Whether the process that has proposed the value can still be reached. */
  #hasProposer({ proposer, session }: Unfinished): boolean {
    const { self, peers } = this.#deps;
    return proposer === self || (peers.reachable(proposer) && peers.session(proposer) === session);
  }

  #hasQuorum(storageKey: Bytes): boolean {
    return !this.#deps.isRecovering() && decidersRefusal(this.#deps, storageKey) === null;
  }

  /** Reads this member's own state first, because a commit that changes nothing is not reported. */
  #check(entry: Unfinished, nowMs: number): void {
    const storageKey = entry.key;
    if (!this.#hasQuorum(storageKey)) {
      entry.sinceMs = nowMs;
      return;
    }
    entry.wasChecked = true;
    entry.isCompleting = true;
    this.#inFlight++;
    this.#deps.acceptor.prepare(NO_BALLOT, storageKey, EMPTY_BYTES, {
      onPrepared: (code, { unfinished }) => {
        if (code === "OK" && unfinished.length === 0) this.#end(entry, null);
        else if (this.#rounds >= ROUNDS_BESIDE_PROPOSER_MAX && this.#hasProposer(entry))
          this.#end(entry, TICK_MS);
        else this.#complete(entry, storageKey);
      },
      onAccepted: () => undefined,
    });
  }

  /** Runs a Paxos round, which commits the value or replaces it with the one that was chosen instead. */
  #complete(entry: Unfinished, storageKey: Bytes): void {
    const { self, placement, limits } = this.#deps;
    const namespace = namespaceOfRecordKey(storageKey);
    const key = keyOfRecordKey(storageKey);
    this.#rounds++;
    this.#conditionals.ask(
      { ...BLANK_CONDITIONAL, namespace, key, isCompletion: true, timeoutMs: limits.requestTimeoutMs },
      {
        onConditionalEnd: ({ code }) => {
          this.#rounds--;
          // After a move or a takeover, the round goes to other members, and leaves this row as it is.
          if (code !== "OK") this.#end(entry, RETRY_MS);
          else this.#end(entry, placement.isAcceptor(self, storageKey) ? CATCH_UP_MS : null);
        },
      },
    );
  }

  /** `delayMs` is the time until the next check, or null if none is needed. */
  #end(entry: Unfinished, delayMs: number | null): void {
    this.#inFlight--;
    entry.isCompleting = false;
    // A value that has been accepted in the meantime has its own time.
    if (!entry.wasChecked) return;
    if (delayMs === null) entry.isFinished = true;
    else entry.dueMs = this.#deps.timers.nowMs() + delayMs;
  }
}
