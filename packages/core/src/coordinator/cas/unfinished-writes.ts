/**
 * Completes the values that this member has accepted, but whose commit does not arrive
 * (design/conditional-writes.md#unfinished-writes). A client may already have its reply from a region that
 * has been destroyed since, and plain reads and backups see only committed records.
 */
import { ByteMap, keyHash } from "../../base/byte-map.ts";
import { type Bytes, EMPTY_BYTES, compareBytes, copyBytes } from "../../base/bytes.ts";
import { Timer } from "../../base/timer-wheel.ts";
import { type Ballot, NO_BALLOT, compareBallots } from "../../algorithms/paxos/ballot.ts";
import { STORED } from "../../repair/hints/spilled-references.ts";
import type { AcceptorStore } from "../../storage/acceptor-store.ts";
import {
  type KeySpace,
  acceptorKey,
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

export interface UnfinishedWritesDeps extends CoordinatorDeps {
  readonly acceptors: AcceptorStore;
}

interface Unfinished {
  /** The key of the acceptor row. */
  readonly key: Bytes;
  readonly hash: number;
  /** The ballot of the value. `NO_BALLOT` if that is unknown, or once a completion has been tried. */
  ballot: Ballot;
  /** Since when the value could have been completed, and when to look at it next, in monotonic ms. */
  sinceMs: number;
  dueMs: number;
  isFinished: boolean;
  isCompleting: boolean;
  /** Whether a row on disk names the key, so that a restart finds it. */
  isStored: boolean;
}

export class UnfinishedWrites extends Timer {
  readonly #deps: UnfinishedWritesDeps;
  readonly #conditionals: Pick<Conditionals, "ask">;
  readonly #keys = new ByteMap<Unfinished>();
  #inFlight = 0;

  constructor(deps: UnfinishedWritesDeps, conditionals: Pick<Conditionals, "ask">) {
    super();
    this.#deps = deps;
    this.#conditionals = conditionals;
    deps.acceptors.onAccepting = (key, ballot) => this.#onAccepting(key, ballot);
    deps.acceptors.onValueCommitted = (key, ballot) => {
      const entry = this.#keys.get(key, keyHash(key));
      if (entry !== null && compareBallots(entry.ballot, ballot) === 0) entry.isFinished = true;
    };
  }

  start(): void {
    const onRow = (row: Bytes): void => void (this.#entryOf(acceptorKey(copyBytes(row))).isStored = true);
    new RowScan(this.#deps.storage, [unfinishedSpace()], { onRow, onRowsRead: () => undefined }).start();
  }

  /** Checks the acceptor row at `key` soon, because it may have a value that is not committed. */
  add(key: Bytes): void {
    const { self, placement } = this.#deps;
    if (placement.isAcceptor(self, recordKeyOfAcceptorKey(key))) this.#entryOf(key);
  }

  /**
   * For each key in `range` whose client may have a reply although this member lacks the commit, a function
   * that tells whether waiting for that commit is still worthwhile.
   */
  within({ from, to }: KeySpace): { storageKey: Bytes; isAwaited: () => boolean }[] {
    const { timers } = this.#deps;
    return [...this.#keys].flatMap((entry) => {
      if (entry.isFinished || !entry.isStored) return [];
      const storageKey = recordKeyOfAcceptorKey(entry.key);
      if (compareBytes(storageKey, from) < 0 || compareBytes(storageKey, to) >= 0) return [];
      const isAwaited = (): boolean =>
        !entry.isFinished && timers.nowMs() - entry.sinceMs < AWAITED_MS_MAX && this.#hasQuorum(storageKey);
      return [{ storageKey, isAwaited }];
    });
  }

  #entryOf(key: Bytes): Unfinished {
    const { timers, limits } = this.#deps;
    const hash = keyHash(key);
    const known = this.#keys.get(key, hash);
    if (known !== null) return known;
    const entry = {
      key,
      hash,
      ballot: NO_BALLOT,
      sinceMs: timers.nowMs(),
      dueMs: timers.nowMs() + ABANDONED_SHARE * limits.completeAfterMs,
      isFinished: false,
      isCompleting: false,
      isStored: false,
    };
    this.#keys.set(entry);
    if (!this.scheduled) timers.after(this, TICK_MS);
    return entry;
  }

  #onAccepting(key: Bytes, ballot: Ballot): void {
    const { timers, placement, storage, limits } = this.#deps;
    const entry = this.#entryOf(key);
    if (entry.isFinished) entry.sinceMs = timers.nowMs();
    entry.ballot = ballot;
    entry.dueMs = timers.nowMs() + limits.completeAfterMs;
    entry.isFinished = false;
    // Only global keys are acknowledged before a quorum has the commit, so only they pay for a row on disk.
    // It precedes the acceptor row in the same commit group.
    if (entry.isStored || !placement.hasGlobalKeys(namespaceOfRecordKey(key))) return;
    entry.isStored = true;
    storage.append(unfinishedKey(key), EMPTY_BYTES, "os", STORED, 0);
  }

  override onTimer(nowMs: number): void {
    const { timers, storage, placement } = this.#deps;
    for (const entry of [...this.#keys]) {
      const { key, hash, isFinished, isCompleting, isStored } = entry;
      if (isFinished || placement.isElsewhere(namespaceOfRecordKey(key))) {
        this.#keys.delete(key, hash);
        if (isStored) storage.append(unfinishedKey(key), null, "os", STORED, 0);
      } else if (!isCompleting && this.#isDue(entry, nowMs)) this.#check(entry, nowMs);
    }
    if (this.#keys.size > 0) timers.after(this, TICK_MS);
  }

  #isDue({ dueMs, ballot: { member } }: Unfinished, nowMs: number): boolean {
    const { self, peers, limits } = this.#deps;
    const hasLostProposer = member !== NO_BALLOT.member && member !== self && !peers.reachable(member);
    const earlierMs = hasLostProposer ? (1 - ABANDONED_SHARE) * limits.completeAfterMs : 0;
    return this.#inFlight < IN_FLIGHT_MAX && nowMs >= dueMs - earlierMs;
  }

  #hasQuorum(storageKey: Bytes): boolean {
    return !this.#deps.isRecovering() && decidersRefusal(this.#deps, storageKey) === null;
  }

  /** Reads this member's own state first, because a commit does not always find the row in memory. */
  #check(entry: Unfinished, nowMs: number): void {
    const storageKey = recordKeyOfAcceptorKey(entry.key);
    if (!this.#hasQuorum(storageKey)) {
      entry.sinceMs = nowMs;
      return;
    }
    entry.ballot = NO_BALLOT;
    entry.isCompleting = true;
    this.#inFlight++;
    this.#deps.acceptor.prepare(NO_BALLOT, storageKey, EMPTY_BYTES, {
      onPrepared: (code, { unfinished }) => {
        if (code === "OK" && unfinished.length === 0) this.#end(entry, null);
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
    this.#conditionals.ask(
      { ...BLANK_CONDITIONAL, namespace, key, isCompletion: true, timeoutMs: limits.requestTimeoutMs },
      {
        // After a move or a takeover, the round goes to other members, and leaves this row as it is.
        onConditionalEnd: ({ code }) =>
          this.#end(
            entry,
            code !== "OK" ? RETRY_MS : placement.isAcceptor(self, storageKey) ? CATCH_UP_MS : null,
          ),
      },
    );
  }

  /** `delayMs` is the time until the next check, or null if none is needed. */
  #end(entry: Unfinished, delayMs: number | null): void {
    this.#inFlight--;
    entry.isCompleting = false;
    // A value that has been accepted in the meantime has its own time.
    if (entry.ballot !== NO_BALLOT) return;
    if (delayMs === null) entry.isFinished = true;
    else entry.dueMs = this.#deps.timers.nowMs() + delayMs;
  }
}
