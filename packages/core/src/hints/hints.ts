/**
 * Hinted handoff. A replica keeps *references* to its own records that another replica may lack. A fallback keeps
 * *copies* of records that it does not replicate. Both are on disk and are delivered until the target has them
 * durably.
 *
 * At the limit a reference is dropped, because anti-entropy finds the difference later. A copy is refused, because it
 * may be the only one.
 */
import { assert } from "../base/assert.ts";
import { Timer } from "../base/timer-wheel.ts";
import { type Bytes, EMPTY_BYTES } from "../base/bytes.ts";
import type { OutcomeCode } from "../base/outcome.ts";
import type { MemberId } from "../model/member.ts";
import type { Events } from "../ports/events.ts";
import type { Storage, StorageError, StorageHandler } from "../ports/storage.ts";
import type { HintKeeper } from "../replica/hint-keeper.ts";
import type { RecordRepairer } from "../replica/record-merge.ts";
import { SLOTS } from "../ring/slot.ts";
import {
  type HintKind,
  type HintPlace,
  hintKey,
  hintSpace,
  placeOfHintKey,
  slotOfRecordKey,
} from "../storage/keyspace.ts";
import { RowScan, type RowScanHandler } from "../storage/row-scan.ts";
import { RecordStore } from "../storage/records/record-store.ts";
import type { RecordWatcher } from "../storage/records/record-watcher.ts";
import { type HintRoute, HintSender, type HintSenderParts } from "./hint-sender.ts";
import { CopyRemoval } from "./copy-removal.ts";
import { HintCopyRepairer } from "./hint-copy-repairer.ts";
import { type Hint, HintIndex, type TargetHints } from "./hint-index.ts";
import { referenceRow, sinceOfRecord, sinceOfRow } from "./hint-row.ts";
import { HintAlarm } from "./hint-alarm.ts";
import { type ReaddressParts, moveHint } from "./readdressing.ts";
import { isRecord } from "../version/record.ts";
import { HintTally, type TargetStatus } from "./hint-tally.ts";

export interface HintsParts extends Omit<HintSenderParts, "sources">, ReaddressParts {
  readonly storage: Storage;
  readonly events: Events;
  /**
   * True while this member recovers. No hints are delivered then, because they could bring back deleted data that other
   * members have forgotten.
   */
  readonly isRecovering: () => boolean;
}

const LOOK_EVERY_MS = 10_000;

export class Hints extends Timer implements HintKeeper, RecordWatcher, StorageHandler, RowScanHandler {
  readonly copies: RecordStore;
  readonly repairer: RecordRepairer;
  readonly #parts: HintsParts;
  readonly #hintSenderParts: HintSenderParts;
  readonly #index = new HintIndex();
  readonly #hintSenders = new Map<MemberId, HintSender>();
  readonly #tally = new HintTally();
  readonly #alarm: HintAlarm;
  /** True once the hints on disk have been loaded into the index. */
  #isRead = false;
  /** True if moving a hint to a key's new replicas failed, for example on a full disk, and must be retried. */
  #mustMove = false;
  /** For each slot, the hybrid clock when a hinted copy was last written or removed; 0 if not since this process started. */
  readonly #copiesChanged = new Float64Array(SLOTS);

  constructor(parts: HintsParts) {
    super();
    this.#parts = parts;
    this.copies = new RecordStore(parts.storage, parts.limits, undefined, this);
    this.repairer = new HintCopyRepairer(this.copies, parts.events);
    this.#hintSenderParts = {
      ...parts,
      sources: {
        record: { store: this.copies, repairer: this.repairer },
        reference: parts.records,
        region: parts.records,
      },
    };
    this.#alarm = new HintAlarm(parts, this.#index, this.#tally);
  }

  /** Loads the hints on disk, then begins to deliver them. Skips loading if hints are disabled (`hintsMax` is 0). */
  start(): void {
    this.#parts.timers.after(this, LOOK_EVERY_MS);
    if (this.#parts.limits.hintsMax === 0) this.#isRead = true;
    else new RowScan(this.#parts.storage, [hintSpace("record"), hintSpace("reference")], this).start();
  }

  /** Moves hints whose target is no longer a replica of their key to the key's current replicas. */
  readdress(): void {
    const { limits, isRecovering } = this.#parts;
    if (limits.hintsMax === 0 || this.#index.size === 0 || isRecovering()) return;
    const onRow = (key: Bytes, row: Bytes): void => {
      const place = placeOfHintKey(key);
      const hint = place === null ? null : this.#index.get(key);
      if (place === null || hint === null || (place.kind === "record" && !isRecord(row))) return;
      this.#move(hint, place, row);
    };
    const handler = { onRow, onRowsRead: () => undefined };
    new RowScan(this.#parts.storage, [hintSpace("record"), hintSpace("reference")], handler).start();
  }

  /** True once the hints on disk are loaded, so that the index is complete. */
  get isKnown(): boolean {
    return this.#isRead;
  }

  get isEmpty(): boolean {
    return this.#isRead && this.#index.size === 0;
  }

  /** Whether this member keeps a hinted copy of the record for any replica. */
  keepsCopy(storageKey: Bytes): boolean {
    for (const { target, counts } of this.#index.targets)
      if (counts.record > 0 && this.#index.get(hintKey("record", target, storageKey)) !== null) return true;
    return false;
  }

  /**
   * Whether a hinted copy of this record may have been written or removed at or after `clock`, during this process.
   * Tracked per slot, so other keys can cause a false positive.
   */
  mayHaveKeptSince(storageKey: Bytes, clock: number): boolean {
    return (this.#copiesChanged[slotOfRecordKey(storageKey)] ?? 0) >= clock;
  }

  /** Storage keys of the records that this member keeps in place of a replica. */
  copiedKeys(): Bytes[] {
    return this.#copyHints().map(storageKeyOf);
  }

  #copyHints(): Hint[] {
    return [...this.#index.targets]
      .flatMap(({ target }) => this.#index.of(target))
      .filter(({ kind }) => kind === "record");
  }

  /**
   * Removes all hinted copies for which `isKept` is false, because other members may have forgotten those records.
   * Calls `ended` when done.
   */
  removeCopies(isKept: (storageKey: Bytes) => boolean, ended: () => void): void {
    const copies = this.#copyHints().filter((copy) => !isKept(storageKeyOf(copy)));
    const next = (): void => {
      const copy = copies.pop();
      if (copy === undefined) ended();
      else new CopyRemoval(this.copies, copy, this.#index.targetOf(copy.target), next).start();
    };
    next();
  }

  onPeerUp(peer: MemberId): void {
    this.#hintSenders.get(peer)?.hurry();
  }

  /** Whether `target` has a large backlog of hints that is being delivered. */
  isCatchingUp(target: MemberId): boolean {
    return this.#hintSenders.get(target)?.isCatchingUp ?? false;
  }

  refer(target: MemberId, storageKey: Bytes): void {
    const { storage, clock } = this.#parts;
    const key = hintKey("reference", target, storageKey);
    const hint = this.#index.get(key);
    if (hint !== null) {
      this.#index.note(key, hint.bytes, hint.sinceMs);
      return;
    }
    if (!this.#hasRoom("reference", target, 1, key.length)) {
      this.#tally.of(target).dropped++;
      return;
    }
    const row = referenceRow(clock.reading());
    this.#note(key, key.length + row.length, clock.readingMs());
    storage.append(key, row, "os", this, 0);
  }

  tellOfFallbackWrite(): void {
    this.#alarm.tellOfFallbackWrite();
  }

  admits(target: MemberId, storageKey: Bytes, bytes: number): OutcomeCode {
    if (!this.#isRead) return "LOADING";
    const key = hintKey("record", target, storageKey);
    const count = this.#index.get(key) === null ? 1 : 0;
    if (this.#hasRoom("record", target, count, key.length + bytes)) return "OK";
    this.#tally.of(target).refused++;
    return "OVERLOADED";
  }

  actorOf(key: Bytes): number {
    return this.#index.get(key)?.actorStart ?? 0;
  }

  setActor(key: Bytes, start: number): void {
    const hint = this.#index.get(key);
    assert(hint !== null, "a run of a fallback begins with its copy");
    hint.actorStart = start;
  }

  status(): TargetStatus[] {
    const nowMs = this.#parts.clock.readingMs();
    return this.#tally.status(this.#index, nowMs, (target) => this.#hintSenders.get(target)?.lastCode ?? "");
  }

  /** Updates the index when a hinted copy is appended or, if `record` is null, removed. */
  onAppending(key: Bytes, record: Bytes | null): void {
    const place = placeOfHintKey(key);
    if (place !== null) this.#copiesChanged[slotOfRecordKey(place.storageKey)] = this.#parts.clock.reading();
    if (record === null) this.#index.forget(key);
    else this.#note(key, key.length + record.length, sinceOfRecord(record));
  }

  onAppended(): void {
    // The index was already updated in `onAppending`.
  }

  onCorrupt(): void {
    // No action needed: the reader of a corrupt copy notices the corruption and drops it.
  }

  onStored(_tag: number, error: StorageError | null): void {
    assert(error === null, "a failed append stops the member before it is answered");
  }

  onRows(): void {
    assert(false, "references are read by the scan alone");
  }

  onRow(key: Bytes, row: Bytes): void {
    const place = placeOfHintKey(key);
    // Skip hints already in the index: they were written since startup, and are newer than this row.
    if (place === null || this.#index.get(key) !== null) return;
    const hint = this.#index.note(key, key.length + row.length, sinceOfRow(place.kind, row));
    if (hint === null || (place.kind === "record" && !isRecord(row)) || this.#parts.isRecovering()) return;
    this.#move(hint, place, row);
  }

  onRowsRead(isWhole: boolean): void {
    if (!isWhole) {
      const text =
        "not all hints could be read; they are tried again at the next start, and exchanges find the rest";
      this.#parts.events.event("error", "hints-unreadable", text, {});
    }
    this.#isRead = true;
    for (const { target } of this.#index.targets) this.#hintSenderOf(target).wake(false);
  }

  override onTimer(): void {
    this.#parts.timers.after(this, LOOK_EVERY_MS);
    this.#alarm.look();
    for (const sender of this.#hintSenders.values()) sender.look();
    if (!this.#mustMove && !this.#isAnyAstray()) return;
    this.#mustMove = false;
    this.readdress();
  }

  /**
   * Whether the next hint for some target is for a key that the target no longer replicates. A write that began before
   * the partition moved can leave such a hint.
   */
  #isAnyAstray(): boolean {
    const { placement } = this.#parts;
    return [...this.#index.targets].some(({ target, queue: { oldest } }) => {
      const replicas = oldest === null ? [] : placement.replicasOfRecordKey(oldest.storageKey);
      return replicas.length > 0 && !replicas.includes(target);
    });
  }

  #move(hint: Hint, place: HintPlace, row: Bytes): void {
    moveHint(this.#parts, this, place, row, (isMoved) => {
      if (isMoved) this.#remove(hint);
      else this.#mustMove = true;
    });
  }

  /**
   * Whether `count` more hints of `bytes` in total fit within the limits for this target and kind, and within the overall limits.
   */
  #hasRoom(kind: HintKind, target: MemberId, count: number, bytes: number): boolean {
    const { limits } = this.#parts;
    const held = this.#index.targetOf(target);
    return (
      held.counts[kind] + count <= limits.hintsMax &&
      held.bytes[kind] + bytes <= limits.hintBytesMax &&
      this.#index.size + count <= limits.hintsTotalMax &&
      this.#index.bytes + bytes <= limits.hintBytesTotalMax
    );
  }

  #note(key: Bytes, bytes: number, sinceMs: number): void {
    const hint = this.#index.note(key, bytes, sinceMs);
    if (hint === null) return;
    if (hint.revision === 1) this.#tally.of(hint.target).noted++;
    if (this.#isRead) this.#hintSenderOf(hint.target).wake(true);
  }

  #hintSenderOf(target: MemberId): HintSender {
    let hintSender = this.#hintSenders.get(target);
    if (hintSender === undefined) {
      const hints: TargetHints = this.#index.targetOf(target);
      const { peers, limits, isRecovering } = this.#parts;
      const route: HintRoute = {
        backlogClass: "hints",
        inFlightMax: limits.hintsInFlightMax,
        pauseMs: 0,
        isOpen: () => !isRecovering() && peers.reachable(target),
        isNeeded: () => true,
        receiversOf: () => [target],
        onArrived: () => undefined,
        onRefused: () => undefined,
      };
      hintSender = new HintSender(this.#hintSenderParts, hints, route, (hint) => this.#onDelivered(hint));
      this.#hintSenders.set(target, hintSender);
    }
    return hintSender;
  }

  #onDelivered(hint: Hint): void {
    this.#tally.of(hint.target).delivered++;
    this.#remove(hint);
  }

  #remove(hint: Hint): void {
    if (hint.kind === "reference") this.#drop(hint);
    else new CopyRemoval(this.copies, hint, this.#index.targetOf(hint.target), () => undefined).start();
  }

  #drop(hint: Hint): void {
    this.#index.forget(hint.key);
    this.#parts.storage.append(hint.key, null, "os", this, 0);
  }
}

function storageKeyOf({ key }: Hint): Bytes {
  return placeOfHintKey(key)?.storageKey ?? EMPTY_BYTES;
}
