/**
 * The backlog of writes to replicate to other regions (ADR 30). A write queues one *reference* to its record for each
 * other region, and the record is read only when it is sent: a key written a thousand times while a region is cut off
 * is sent once. One replica there receives it and passes it on to the others.
 *
 * References are stored on disk with the write. At the limit they are dropped, because anti-entropy between regions
 * finds the difference later.
 */
import { assert } from "../base/assert.ts";
import { Timer } from "../base/timer-wheel.ts";
import type { Bytes } from "../base/bytes.ts";
import type { Timers } from "../control/timers.ts";
import type { MemberId } from "../model/member.ts";
import { SYSTEM_NAMESPACE } from "../model/namespace.ts";
import type { Epoch, Region, RegionId, Topology } from "../model/topology.ts";
import type { Events } from "../ports/events.ts";
import type { Storage, StorageError, StorageHandler } from "../ports/storage.ts";
import type { MergeParts } from "../replica/record-merge.ts";
import type { Crossing, RegionKeeper } from "../replica/region-keeper.ts";
import { otherRegions } from "../ring/regions.ts";
import {
  hintKey,
  hintSpace,
  namespaceOfRecordKey,
  placeOfHintKey,
  slotOfRecordKey,
} from "../storage/keyspace.ts";
import { RowScan, type RowScanHandler } from "../storage/row-scan.ts";
import type { KeyPlacement } from "../topology/key-placement.ts";
import { type Hint, HintIndex } from "./hint-index.ts";
import { referenceRow, sinceOfRow } from "./hint-row.ts";
import { HintSender, type HintSenderParts } from "./hint-sender.ts";

export interface RegionBacklogParts extends Omit<HintSenderParts, "sources"> {
  readonly topology: Topology;
  readonly placement: KeyPlacement;
  readonly storage: Storage;
  readonly events: Events;
  /** The store of this member's own records, and its repairer. */
  readonly records: Pick<MergeParts, "store" | "repairer">;
  /**
   * True while this member recovers. Its records are not sent then, because they could bring back deleted data that
   * other members have forgotten.
   */
  readonly isRecovering: () => boolean;
}

/** Status of this member's backlog for one other region. */
export interface RegionBacklogStatus {
  readonly name: string;
  readonly keys: number;
  /** Size of the queued references on disk. */
  readonly bytes: number;
  /** Age of the oldest reference, in ms; 0 if there is none. */
  readonly oldestMs: number;
  readonly delivered: number;
  /** Number of references dropped at the limit. Anti-entropy repairs their keys later. */
  readonly dropped: number;
  /** Outcome of the last delivery; empty before the first. */
  readonly lastCode: string;
}

interface Debt {
  readonly region: Region;
  readonly sender: HintSender;
  delivered: number;
  dropped: number;
  /** The value of `dropped` at the last `#report`. */
  reported: number;
  isBehind: boolean;
}

/** A region is reported as behind when its oldest reference reaches this age. */
const BEHIND_MS = 30_000;
const LOOK_EVERY_MS = 10_000;
/** Delay before sending, so that the writes of one turn go out together, after they are appended. */
const PAUSE_MS = 1;
/** For this long after a failed delivery to a replica, other replicas are preferred. */
const REFUSED_MS = 10_000;

/** Delivers the hints that clients wait for, after a delay of `PAUSE_MS` in which their records are appended. */
class Urgent extends Timer {
  readonly #timers: Timers;
  readonly #deliver: (hint: Hint) => void;
  #hints: Hint[] = [];

  constructor(timers: Timers, deliver: (hint: Hint) => void) {
    super();
    this.#timers = timers;
    this.#deliver = deliver;
  }

  add(hint: Hint): void {
    this.#hints.push(hint);
    if (!this.scheduled) this.#timers.after(this, PAUSE_MS);
  }

  override onTimer(): void {
    const hints = this.#hints;
    this.#hints = [];
    for (const hint of hints) this.#deliver(hint);
  }
}

export class RegionBacklog extends Timer implements RegionKeeper, StorageHandler, RowScanHandler {
  readonly #parts: RegionBacklogParts;
  readonly #senderParts: HintSenderParts;
  readonly #index = new HintIndex();
  /** For each hint, the writes that wait for its delivery, and the hint revision that each needs. */
  readonly #awaited = new Map<Hint, readonly { readonly crossing: Crossing; readonly revision: number }[]>();
  readonly #urgent: Urgent;
  /** When a delivery to each member last failed, in monotonic ms. */
  readonly #refusedMs = new Map<MemberId, number>();
  #debts: readonly Debt[] = [];
  #isStarted = false;
  /** The topology epoch for which `#debts` was computed. */
  #epoch: Epoch = 0;

  constructor(parts: RegionBacklogParts) {
    super();
    const { records } = parts;
    this.#parts = parts;
    this.#urgent = new Urgent(parts.timers, (hint) => {
      this.#owed()
        .find(({ region }) => region.id === hint.target)
        ?.sender.deliverNow(hint);
    });
    this.#senderParts = { ...parts, sources: { reference: records, region: records, record: records } };
  }

  /**
   * Loads the references on disk, then begins to deliver them. Call at startup and after each topology change; it runs
   * once, as soon as there is another region.
   */
  start(): void {
    const debts = this.#owed();
    if (this.#isStarted || debts.length === 0) return;
    this.#isStarted = true;
    this.#parts.timers.after(this, LOOK_EVERY_MS);
    new RowScan(this.#parts.storage, [hintSpace("region")], this).start();
  }

  onPeerUp(peer: MemberId): void {
    const { members } = this.#parts.topology;
    const name = members.find(({ id }) => id === peer)?.region;
    this.#owed()
      .find(({ region }) => region.name === name)
      ?.sender.hurry();
    for (const [hint, awaited] of this.#awaited)
      if (awaited.some(({ crossing }) => !crossing.isOver)) this.#urgent.add(hint);
  }

  owe(storageKey: Bytes, crossing: Crossing | null = null): void {
    const debts = this.#owed();
    const namespace = namespaceOfRecordKey(storageKey);
    // Skip the system namespace: members learn of topologies without the backlog.
    if (debts.length === 0 || namespace === SYSTEM_NAMESPACE) return;
    for (const debt of debts)
      if (this.#parts.placement.isIn(debt.region.id, namespace)) this.#oweTo(debt, storageKey, crossing);
  }

  /** Removes a reference from the index and from disk. `key` is the hint's key, not the record's. */
  drop(key: Bytes): void {
    this.#index.forget(key);
    this.#parts.storage.append(key, null, "os", this, 0);
  }

  /** Whether `region` has a large backlog that is being delivered. */
  isCatchingUp(region: RegionId): boolean {
    return this.#owed().find((debt) => debt.region.id === region)?.sender.isCatchingUp ?? false;
  }

  status(): RegionBacklogStatus[] {
    const nowMs = this.#parts.clock.readingMs();
    return this.#owed().map(({ region, sender, delivered, dropped }) => {
      const { size: keys, bytes, oldestMs } = this.#index.targetOf(region.id);
      return {
        name: region.name,
        keys,
        bytes: bytes.region,
        oldestMs: keys === 0 ? 0 : Math.max(0, nowMs - oldestMs),
        delivered,
        dropped,
        lastCode: sender.lastCode,
      };
    });
  }

  override onTimer(): void {
    this.#parts.timers.after(this, LOOK_EVERY_MS);
    for (const debt of this.#owed()) {
      this.#report(debt);
      debt.sender.look();
    }
  }

  /** Logs one event when a region falls behind, and one when it has caught up. */
  #report(debt: Debt): void {
    const { events, clock, limits } = this.#parts;
    const { name, id } = debt.region;
    const { size: keys, oldestMs } = this.#index.targetOf(id);
    const ageMs = keys === 0 ? 0 : Math.round(clock.readingMs() - oldestMs);
    if (!debt.isBehind && (ageMs >= BEHIND_MS || debt.dropped > debt.reported)) {
      const full = debt.dropped > debt.reported ? `; more than ${limits.regionHintsMax} are not counted` : "";
      const text = `region ${name} has waited for ${ageMs} ms for what this member wrote, ${keys} keys${full}: if this region were lost now, it would not have them`;
      debt.isBehind = true;
      events.event("warn", "region-behind", text, { region: name, keys, ageMs });
    } else if (debt.isBehind && ageMs < BEHIND_MS && debt.dropped === debt.reported) {
      debt.isBehind = false;
      const text = `region ${name} has what this member owed it`;
      events.event("info", "region-caught-up", text, { region: name, delivered: debt.delivered });
    }
    debt.reported = debt.dropped;
  }

  onRow(key: Bytes, row: Bytes): void {
    // Skip references already in the index: they were written since startup, and are newer than this row.
    if (placeOfHintKey(key) === null || this.#index.get(key) !== null) return;
    this.#index.note(key, key.length + row.length, sinceOfRow("region", row));
  }

  /** Begins delivery even if some references could not be read: anti-entropy repairs their keys. */
  onRowsRead(): void {
    for (const { sender } of this.#owed()) sender.wake(false);
  }

  onStored(_tag: number, error: StorageError | null): void {
    assert(error === null, "a failed append stops the member before it is answered");
  }

  onRows(): void {
    assert(false, "references are read by the scan alone");
  }

  #oweTo(debt: Debt, storageKey: Bytes, crossing: Crossing | null): void {
    const { storage, clock, limits } = this.#parts;
    const { region, sender } = debt;
    const key = hintKey("region", region.id, storageKey);
    const known = this.#index.get(key);
    if (known !== null) this.#index.note(key, known.bytes, known.sinceMs);
    else if (this.#index.targetOf(region.id).size >= limits.regionHintsMax) debt.dropped++;
    else {
      const row = referenceRow(clock.reading());
      this.#index.note(key, key.length + row.length, clock.readingMs());
      storage.append(key, row, "os", this, 0);
    }
    if (crossing !== null) this.#follow(region, crossing, this.#index.get(key));
    // A hint in flight must be sent again with this write, so it counts as a new delivery.
    sender.wake(known === null || sender.isUnderWay(known));
  }

  /** Makes `crossing` wait for the delivery of `hint`. `hint` is null if the reference was dropped at the limit. */
  #follow({ name }: Region, crossing: Crossing, hint: Hint | null): void {
    crossing.onOwed(name);
    if (hint === null) {
      crossing.onCrossed(name, false);
      return;
    }
    const others = (this.#awaited.get(hint) ?? []).filter((each) => {
      return !each.crossing.isOver && each.crossing !== crossing;
    });
    this.#awaited.set(hint, [...others, { crossing, revision: hint.revision }]);
    this.#urgent.add(hint);
  }

  #onArrived({ name }: Region, hint: Hint, revision: number, atMajority: boolean): void {
    const awaited = this.#awaited.get(hint);
    if (awaited === undefined) return;
    const left = awaited.filter((each) => each.revision > revision);
    if (left.length > 0) {
      this.#awaited.set(hint, left);
      this.#urgent.add(hint);
    } else this.#awaited.delete(hint);
    for (const each of awaited) if (each.revision <= revision) each.crossing.onCrossed(name, atMajority);
  }

  /** The backlog state of each other region, updated first if the topology has changed. */
  #owed(): readonly Debt[] {
    const { topology } = this.#parts;
    if (this.#epoch === topology.epoch) return this.#debts;
    this.#epoch = topology.epoch;
    for (const { region } of this.#debts)
      if (!otherRegions(topology).some((other) => isSame(other, region))) this.#release(region);
    this.#debts = otherRegions(topology).map((region) => {
      const known = this.#debts.find((debt) => isSame(debt.region, region));
      return known ?? this.#newDebt(region);
    });
    // Retry soon, including stranded hints: their keys may have other replicas now.
    for (const { sender } of this.#debts) sender.hurry();
    return this.#debts;
  }

  /** Drops the backlog of a region that has left the topology, and releases the writes that wait for it. */
  #release(region: Region): void {
    for (const hint of this.#index.of(region.id)) {
      this.#onArrived(region, hint, hint.revision, true);
      this.drop(hint.key);
    }
  }

  #newDebt(region: Region): Debt {
    const { limits, isRecovering, topology, peers } = this.#parts;
    const isThere = ({ id, region: name }: { readonly id: MemberId; readonly region: string }): boolean =>
      name === region.name && peers.reachable(id);
    const route = {
      backlogClass: "regions" as const,
      inFlightMax: limits.regionHintsInFlightMax,
      pauseMs: PAUSE_MS,
      isOpen: () => !isRecovering() && topology.members.some(isThere),
      isNeeded: ({ storageKey }: Hint) => {
        const namespace = namespaceOfRecordKey(storageKey);
        return [region.id, topology.region ?? 0].every((each) => this.#parts.placement.isIn(each, namespace));
      },
      receiversOf: ({ storageKey }: Hint) => this.#receiversOf(region.id, storageKey),
      onArrived: (hint: Hint, revision: number, atMajority: boolean) =>
        this.#onArrived(region, hint, revision, atMajority),
      onRefused: (receiver: MemberId) => this.#refusedMs.set(receiver, this.#parts.timers.nowMs()),
    };
    const hints = this.#index.targetOf(region.id);
    const sender = new HintSender(this.#senderParts, hints, route, (hint) => this.#onDelivered(hint));
    return { region, sender, delivered: 0, dropped: 0, reported: 0, isBehind: false };
  }

  #receiversOf(region: RegionId, storageKey: Bytes): MemberId[] {
    const { placement, peers, timers } = this.#parts;
    const namespace = namespaceOfRecordKey(storageKey);
    const able = placement
      .replicasIn(region, namespace, slotOfRecordKey(storageKey))
      .filter((replica) => peers.reachable(replica));
    const sinceMs = timers.nowMs() - REFUSED_MS;
    const hasRefused = (replica: MemberId): boolean => (this.#refusedMs.get(replica) ?? -Infinity) >= sinceMs;
    return [...able.filter((replica) => !hasRefused(replica)), ...able.filter(hasRefused)];
  }

  #onDelivered(hint: Hint): void {
    const debt = this.#owed().find(({ region }) => region.id === hint.target);
    if (debt !== undefined) debt.delivered++;
    this.drop(hint.key);
  }
}

/** Compares names as well as ids, because a new region may reuse the id of a removed one. */
function isSame(a: Region, b: Region): boolean {
  return a.id === b.id && a.name === b.name;
}
