/**
 * The replica's side of reads and writes: merges what peers replicate to it, and serves what it has committed. It
 * knows nothing of quorums.
 */
import { type Bytes, EMPTY_BYTES, copyBytes } from "../base/bytes.ts";
import { OUTCOMES, type OutcomeCode } from "../base/outcome.ts";
import { transientCopy } from "../base/transient-bytes.ts";
import type { Limits } from "../config/limits.ts";
import type { Budget, BudgetWaiter } from "../control/budget.ts";
import type { MemberId } from "../model/member.ts";
import { type NamespaceId, SYSTEM_NAMESPACE } from "../model/namespace.ts";
import type { Epoch } from "../model/topology.ts";
import type { Durability } from "../ports/storage.ts";
import { SLOTS } from "../ring/slot.ts";
import {
  hintKey,
  isRecordKey,
  isSoundRecordKey,
  namespaceOfRecordKey,
  slotOfRecordKey,
  slotStart,
} from "../storage/keyspace.ts";
import type { KeyEntry, RecordHandler } from "../storage/records/key-entry.ts";
import type { KeyPlacement } from "../topology/key-placement.ts";
import type { HybridClock } from "../version/hlc.ts";
import { versionCount } from "../version/record-layout.ts";
import { headOf, isLiveVersion, versionsOf } from "../version/record.ts";
import { type Uncovered, uncovered } from "../version/reconcile.ts";
import { encodeReadReply, encodeReplicated, encodeScanned } from "../wire/encode.ts";
import type { ConflictLedger } from "../ledger/conflict-ledger.ts";
import type { HintKeeper } from "./hint-keeper.ts";
import { type Peers, laneFor } from "./peers.ts";
import { type MergeParts, RecordMerge } from "./record-merge.ts";
import { isOutdated, refusalOfRecord } from "./record-refusal.ts";
import { corruptBytes } from "./corrupt-bytes.ts";
import type { ScanPageHandler, ScanServer } from "./scan-server.ts";

export interface ReplicaParts extends MergeParts {
  readonly self: MemberId;
  readonly limits: Limits;
  readonly clock: HybridClock;
  readonly peers: Peers;
  readonly budget: Budget;
  readonly scans: ScanServer;
  readonly ledger: ConflictLedger;
  readonly hints: HintKeeper;
  readonly placement: KeyPlacement;
}

/**
 * Only such a member takes hints: who delivers one deletes its copy. A replica that leaves may have handed its data over
 * before, and removes the rest; the hint then goes to the member that takes its place.
 */
function countsAsReplica({ self, placement }: ReplicaParts, key: Bytes): boolean {
  return placement.replicasOfRecordKey(key).includes(self);
}

/** Where a record that is replicated goes. */
interface Berth extends MergeParts {
  readonly key: Bytes;
}

/** Of deliveries that wait for their turn, so many times those that one peer may have under way. */
const WAITING_DELIVERIES = 8;

export class Replica {
  readonly parts: ReplicaParts;

  constructor(parts: ReplicaParts) {
    this.parts = parts;
  }

  /** `key` and `record` are views that are only lent. */
  onReplicate(
    peer: MemberId,
    request: number,
    deadline: number,
    fsync: boolean,
    overwrite: boolean,
    key: Bytes,
    record: Bytes,
  ): void {
    this.#notePart(key);
    const refusal = refusalOfRecord(this.parts, key, record, () => this.#holds(key), peer);
    if (refusal !== "OK") this.#refuse(peer, request, refusal);
    else this.#job(peer, request, deadline, fsync, overwrite, key, record).start();
  }

  /** To be kept in place of a replica; otherwise as `onReplicate`. For this member itself: a hint that is delivered. */
  onHint(
    peer: MemberId,
    request: number,
    deadline: number,
    fsync: boolean,
    overwrite: boolean,
    target: MemberId,
    key: Bytes,
    record: Bytes,
  ): void {
    const { self, hints, placement } = this.parts;
    if (target === self) {
      this.#onDelivery(peer, request, deadline, fsync, overwrite, key, record);
      return;
    }
    const known = refusalOfRecord(this.parts, key, record, () => placement.standsInFor(self, target, key));
    const refusal = known === "OK" ? hints.admits(target, key, record.length) : known;
    if (refusal !== "OK") {
      this.#refuse(peer, request, refusal);
      return;
    }
    const copy = { key: hintKey("record", target, key), store: hints.copies, repairer: hints.repairer };
    this.#job(peer, request, deadline, fsync, overwrite, key, record, copy).start();
  }

  /** `deadline` is a clock: an expired read is not begun. */
  onRead(
    peer: MemberId,
    request: number,
    deadline: number,
    headOnly: boolean,
    latest: boolean,
    key: Bytes,
  ): void {
    const { limits, clock, store } = this.parts;
    if (!isSoundRecordKey(key) || clock.reading() > deadline) return;
    this.#notePart(key);
    const job = new ReadJob(this.parts, peer, request, headOnly, latest);
    if (isOutdated(this.parts, key)) {
      job.refuse("EPOCH");
      return;
    }
    if (store.waiting >= limits.operationsMax) {
      job.refuse("OVERLOADED");
      return;
    }
    store.withEntry(copyBytes(key), !headOnly, job, 0, latest);
  }

  /** `from` is only lent. */
  onScan(
    peer: MemberId,
    request: number,
    deadline: number,
    namespace: NamespaceId,
    rows: number,
    slotEnd: number,
    from: Bytes,
  ): void {
    const { clock, scans, peers, placement } = this.parts;
    if (clock.reading() > deadline) return;
    const job = new ScanJob(this.parts, peer, request);
    if (peers.frameEpoch < placement.lastMove) {
      job.onScanPage(0, "EPOCH", EMPTY_BYTES, EMPTY_BYTES);
      return;
    }
    const isRange = slotEnd <= SLOTS && isRecordKey(from);
    const page = { namespace, from: copyBytes(from), to: slotStart(Math.min(slotEnd, SLOTS)), rows };
    const code = isRange ? scans.read(page, job, 0) : "INVALID";
    if (code !== "OK") job.onScanPage(0, code, EMPTY_BYTES, EMPTY_BYTES);
  }

  /**
   * What this member has missed. It is not urgent, and may come in large amounts from all members at once, so it is
   * merged when it is its turn in this member's own budget, whatever they have to spare who deliver.
   */
  #onDelivery(
    peer: MemberId,
    request: number,
    deadline: number,
    fsync: boolean,
    overwrite: boolean,
    key: Bytes,
    record: Bytes,
  ): void {
    const { budget, limits } = this.parts;
    const isFull = budget.waiting("hints") >= WAITING_DELIVERIES * limits.hintsInFlightMax;
    const known = refusalOfRecord(this.parts, key, record, () => countsAsReplica(this.parts, key));
    const refusal = known === "OK" && isFull ? "OVERLOADED" : known;
    if (refusal !== "OK") {
      this.#refuse(peer, request, refusal);
      return;
    }
    budget.request("hints", this.#job(peer, request, deadline, fsync, overwrite, key, record));
    budget.charge("hints", key.length + record.length);
  }

  /** Merges a record into what this replica holds, or (`copy`) keeps in place of another one. */
  #job(
    peer: MemberId,
    request: number,
    deadline: number,
    fsync: boolean,
    overwrite: boolean,
    key: Bytes,
    record: Bytes,
    copy: Pick<Berth, "key" | "store" | "repairer"> | null = null,
  ): ReplicateJob {
    const { parts } = this;
    const own = copyBytes(key);
    const { storable, clock, limits } = parts;
    const { store, repairer } = copy ?? parts;
    const berth = { key: copy?.key ?? own, store, repairer, storable, clock, limits };
    const bytes = transientCopy(record);
    return new ReplicateJob(parts, peer, request, deadline, fsync, overwrite, own, berth, bytes);
  }

  /** Members look into the system's namespace all the time; that is no client's request. */
  #notePart(key: Bytes): void {
    if (namespaceOfRecordKey(key) !== SYSTEM_NAMESPACE) this.parts.budget.onPart();
  }

  #holds(key: Bytes): boolean {
    return this.parts.placement.holds(this.parts.self, key);
  }

  #refuse(peer: MemberId, request: number, code: OutcomeCode): void {
    const writer = this.parts.peers.writer(peer, "foreground");
    if (writer !== null) encodeReplicated(writer, request, OUTCOMES[code].wire, false, false, EMPTY_BYTES);
  }
}

const NOTHING_UNCOVERED: Uncovered = { claims: EMPTY_BYTES, isSibling: false };

/** One REPLICATE or HINT, until it is committed and acknowledged. */
class ReplicateJob extends RecordMerge implements BudgetWaiter {
  readonly #parts: ReplicaParts;
  readonly #peer: MemberId;
  readonly #request: number;
  readonly #durability: Durability;
  readonly #session: number;
  readonly #storageKey: Bytes;
  /** Where its sender placed it. */
  readonly #epoch: Epoch;
  #isDelivery = false;
  #uncovered = NOTHING_UNCOVERED;

  constructor(
    parts: ReplicaParts,
    peer: MemberId,
    request: number,
    deadline: number,
    fsync: boolean,
    overwrite: boolean,
    storageKey: Bytes,
    berth: Berth,
    record: Bytes,
  ) {
    super(berth, berth.key, record, fsync ? "fsync" : "os", deadline);
    this.#parts = parts;
    this.#storageKey = storageKey;
    this.#peer = peer;
    this.#request = request;
    this.#durability = fsync ? "fsync" : "os";
    this.isOverwrite = overwrite;
    this.#session = parts.peers.session(peer);
    this.#epoch = parts.peers.frameEpoch;
  }

  /** A delivery has waited for its turn: there may be no room any more. */
  onGranted(): void {
    this.#isDelivery = true;
    this.resume();
  }

  /** The coordinator may not know of the siblings that it replaces, so each replica notes them. */
  protected override onOverwriting(held: Bytes): void {
    const { clock, ledger } = this.#parts;
    const [written] = versionsOf(this.record);
    if (written === undefined) return;
    this.#uncovered = uncovered(held, this.record, written.dot);
    if (versionCount(held) < 2) return;
    const nowMs = clock.nowMs();
    const replaced = versionsOf(held).filter(
      (version) => isLiveVersion(version, nowMs) && version.dot.clock < written.dot.clock,
    );
    if (replaced.length > 1)
      ledger.noteOverwritten(this.#storageKey, replaced, written.dot, this.#durability);
  }

  protected override onMerged(code: OutcomeCode, durability: Durability): void {
    // A member that has compared itself with this replica since the partition moved does not know of it.
    const isLate =
      this.#epoch < this.#parts.placement.sinceOf(slotOfRecordKey(this.#storageKey)) ||
      (this.#isDelivery && !countsAsReplica(this.#parts, this.#storageKey));
    const said = code === "OK" && isLate ? "EPOCH" : code;
    this.#answer(said, said === "OK" && durability === "fsync");
  }

  #answer(code: OutcomeCode, fsynced: boolean): void {
    // The peer may have restarted, and then this id belongs to another request.
    if (this.#parts.peers.session(this.#peer) !== this.#session) return;
    const writer = this.#parts.peers.writer(this.#peer, "foreground");
    if (writer === null) return;
    const { isSibling, claims } = this.#uncovered;
    encodeReplicated(writer, this.#request, OUTCOMES[code].wire, fsynced, isSibling, claims);
  }
}

/** One READ. */
class ReadJob implements RecordHandler {
  readonly #parts: ReplicaParts;
  readonly #peer: MemberId;
  readonly #request: number;
  readonly #headOnly: boolean;
  readonly #latest: boolean;
  readonly #session: number;

  constructor(parts: ReplicaParts, peer: MemberId, request: number, headOnly: boolean, latest: boolean) {
    this.#parts = parts;
    this.#peer = peer;
    this.#request = request;
    this.#headOnly = headOnly;
    this.#latest = latest;
    this.#session = parts.peers.session(peer);
  }

  onEntry(_tag: number, entry: KeyEntry): void {
    const { peers, limits, repairer } = this.#parts;
    // One corrupt replica that is asked by another to help with the same key need not ask back.
    if (entry.corrupt && !this.#latest) repairer.repair(entry, null);
    if (peers.session(this.#peer) !== this.#session) return;
    const code: OutcomeCode = entry.corrupt ? "CORRUPT" : "OK";
    const shown = entry.corrupt ? null : this.#latest ? entry.latest : entry.committed;
    const whole = entry.corrupt ? corruptBytes(entry.corruption) : (shown ?? EMPTY_BYTES);
    const bytes = shown !== null && this.#headOnly ? headOf(shown) : whole;
    const writer = peers.writer(this.#peer, laneFor(limits, bytes));
    if (writer === null) this.refuse("OVERLOADED");
    else encodeReadReply(writer, this.#request, OUTCOMES[code].wire, this.#headOnly, bytes);
  }

  /** Tells the peer to ask again: on the lane where there may be room. */
  refuse(code: "OVERLOADED" | "EPOCH"): void {
    const writer = this.#parts.peers.writer(this.#peer, "foreground");
    if (writer !== null)
      encodeReadReply(writer, this.#request, OUTCOMES[code].wire, this.#headOnly, EMPTY_BYTES);
  }

  onCommitted(): void {
    // A read appends nothing.
  }
}

/** One SCAN. */
class ScanJob implements ScanPageHandler {
  readonly #parts: ReplicaParts;
  readonly #peer: MemberId;
  readonly #request: number;
  readonly #session: number;

  constructor(parts: ReplicaParts, peer: MemberId, request: number) {
    this.#parts = parts;
    this.#peer = peer;
    this.#request = request;
    this.#session = parts.peers.session(peer);
  }

  onScanPage(_tag: number, code: OutcomeCode, next: Bytes, rows: Bytes): void {
    const { peers } = this.#parts;
    if (peers.session(this.#peer) !== this.#session) return;
    const writer = peers.writer(this.#peer, "foreground");
    if (writer !== null) encodeScanned(writer, this.#request, OUTCOMES[code].wire, next, rows);
  }
}
