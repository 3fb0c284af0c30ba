/**
 * Batches records that may be purged into rounds (`GcRound`). A record is in at most one round. The records of a
 * round have the same members to ask, and of the rounds with the same members, only one at a time has a GC prepare in flight.
 */
import { keyHash } from "../../base/byte-map.ts";
import { type Bytes, copyBytes } from "../../base/bytes.ts";
import type { Budget } from "../../control/budget.ts";
import type { MemberId } from "../../model/member.ts";
import { type NamespaceInfo, SYSTEM_NAMESPACE } from "../../model/namespace.ts";
import { partitionOfSlot } from "../../algorithms/ring/placement.ts";
import { SLOTS } from "../../algorithms/ring/slot.ts";
import { namespaceOfRecordKey, slotOfRecordKey } from "../../storage/keyspace.ts";
import type { KeyPlacement } from "../../cluster/topology/key-placement.ts";
import { purgeableVectorEntries } from "../../algorithms/version/purge.ts";
import { hasLive } from "../../algorithms/version/record.ts";
import { ENTRY_BYTES, contextCount } from "../../algorithms/version/record-layout.ts";
import { RECORDS_MAX } from "./gc-calls.ts";
import { GcRound, type GcRoundDeps } from "./gc-round.ts";
import { askedAbout, isPurgedHere } from "./gc-scope.ts";
import type { GcCandidate } from "./gc-server.ts";

export interface GcQueueDeps extends GcRoundDeps {
  readonly budget: Budget;
  readonly placement: KeyPlacement;
}

/** The members that are asked about a record. `name` lists them, and is the same for records that can share a round. */
interface Participants {
  readonly name: string;
  readonly members: readonly MemberId[];
}

/** The batch being collected for the next round. */
interface GcBatch {
  readonly participants: Participants;
  readonly items: GcCandidate[];
  readonly sinceMs: number;
  bytes: number;
}

/**
 * A round starts when its batch has `RECORDS_MAX` records or `ROUND_BYTES` bytes, or is `GATHER_MS` old. Batches are
 * small because a member answers for the whole batch in one step.
 */
const ROUND_BYTES = 60_000;
const GATHER_MS = 10_000;
/** A live record may keep this many version vector entries. Dropping so few costs more than storing them. */
export const VECTOR_ENTRIES_TOLERATED = 8;
/** Maximum number of version vector entries that one round drops from a record. */
const VECTOR_ENTRIES_MAX = 1_000;
/** Limit on the total bytes of running rounds, which stay in memory for minutes. */
const BYTES_MAX = 32 * 1024 * 1024;
/** Most rounds with a call in flight. One at a time would be too few where each call crosses to another region. */
const ASKING_MAX = 8;

export class GcQueue {
  readonly #deps: GcQueueDeps;
  /** Open batches, by the name of their participant set. */
  readonly #batches = new Map<string, GcBatch>();
  /** The participant sets of this epoch, by namespace and partition. */
  #participantSets = { epoch: 0, known: new Map<number, Participants>() };
  /** Key hashes of the records in a batch or a running round. On a collision, the second key is left for a later round. */
  readonly #hashes = new Set<number>();
  /** Per slot: the number of records in a batch or a running round. */
  readonly #counts = new Uint32Array(SLOTS);
  #bytes = 0;
  /** Rounds waiting for their turn to ask. They take turns because each GC prepare makes every member read its disk. */
  readonly #turns: { readonly name: string; readonly begin: () => void }[] = [];
  /** The names of the participant sets that are being asked. */
  readonly #asking = new Set<string>();
  /** Number of records purged, or stripped of version vector entries, since the process started. */
  purged = 0;

  constructor(deps: GcQueueDeps) {
    this.#deps = deps;
  }

  get isFull(): boolean {
    return this.#bytes >= BYTES_MAX;
  }

  /** Number of records of `slot` that are in a batch or a running round. */
  countOf(slot: number): number {
    return this.#counts[slot] ?? 0;
  }

  /** Queues a record if its `metadata` shows anything to purge. Both buffers are borrowed for the duration of the call. */
  add(storageKey: Bytes, metadata: Bytes): void {
    const { clock, topology, placement } = this.#deps;
    const nowMs = clock.nowMs();
    const namespace = namespaceOfRecordKey(storageKey);
    const info = namespace === SYSTEM_NAMESPACE ? null : placement.namespace(namespace);
    if (this.isFull || info === null || !isPurgedHere(topology, info)) return;
    if (hasLive(metadata, nowMs) && contextCount(metadata) <= VECTOR_ENTRIES_TOLERATED) return;
    const hash = keyHash(storageKey);
    if (this.#hashes.has(hash)) return;
    const vectorEntries = purgeableVectorEntries(metadata, nowMs).subarray(
      0,
      VECTOR_ENTRIES_MAX * ENTRY_BYTES,
    );
    if (vectorEntries.length === 0) return;
    const item = { storageKey: copyBytes(storageKey), vectorEntries };
    const bytes = storageKey.length + vectorEntries.length;
    const batch = this.#batchFor(this.#participantsOf(info, storageKey), bytes);
    batch.items.push(item);
    batch.bytes += bytes;
    this.#hashes.add(hash);
    this.#count(slotOfRecordKey(storageKey), 1);
  }

  /** Starts a round for each batch that has waited `GATHER_MS` without filling up. */
  onTick(nowMs: number): void {
    for (const batch of this.#batches.values()) if (nowMs - batch.sinceMs >= GATHER_MS) this.#begin(batch);
  }

  #participantsOf(info: NamespaceInfo, storageKey: Bytes): Participants {
    const { topology } = this.#deps;
    if (this.#participantSets.epoch !== topology.epoch)
      this.#participantSets = { epoch: topology.epoch, known: new Map() };
    const partition = partitionOfSlot(slotOfRecordKey(storageKey), topology.preferenceLists.length);
    const known = this.#participantSets.known.get(info.id * SLOTS + partition);
    if (known !== undefined) return known;
    const members = askedAbout(topology, [info], partition);
    const participants = { name: members.join(), members };
    this.#participantSets.known.set(info.id * SLOTS + partition, participants);
    return participants;
  }

  /** A turn also waits for the background budget. */
  #takeTurn(name: string, bytes: number, call: (release: () => void) => void): void {
    const { budget } = this.#deps;
    const onGranted = (): void => {
      budget.charge("housekeeping", bytes);
      call(() => {
        this.#asking.delete(name);
        this.#nextTurn();
      });
    };
    this.#turns.push({ name, begin: () => budget.request("housekeeping", { onGranted }) });
    this.#nextTurn();
  }

  #nextTurn(): void {
    const at =
      this.#asking.size < ASKING_MAX ? this.#turns.findIndex(({ name }) => !this.#asking.has(name)) : -1;
    const [turn] = at < 0 ? [] : this.#turns.splice(at, 1);
    if (turn === undefined) return;
    this.#asking.add(turn.name);
    turn.begin();
  }

  /** Returns the participant set's open batch, with room for `bytes` more. A full batch is started as a round and replaced. */
  #batchFor(participants: Participants, bytes: number): GcBatch {
    const known = this.#batches.get(participants.name);
    if (known !== undefined && known.items.length < RECORDS_MAX && known.bytes + bytes <= ROUND_BYTES)
      return known;
    if (known !== undefined) this.#begin(known);
    const begun = { participants, items: [], sinceMs: this.#deps.timers.nowMs(), bytes: 0 };
    this.#batches.set(participants.name, begun);
    return begun;
  }

  #begin({ participants: { name, members }, items, bytes }: GcBatch): void {
    this.#batches.delete(name);
    // The topology may have changed while the batch was collected. Keep only the records that still have this participant set.
    const { placement, topology } = this.#deps;
    const isAlike = ({ storageKey }: GcCandidate): boolean => {
      const info = placement.namespace(namespaceOfRecordKey(storageKey));
      return (
        info !== null && isPurgedHere(topology, info) && this.#participantsOf(info, storageKey).name === name
      );
    };
    this.#bytes += bytes;
    const hashes = Int32Array.from(items, ({ storageKey }) => keyHash(storageKey));
    const slots = Uint16Array.from(items, ({ storageKey }) => slotOfRecordKey(storageKey));
    const ended = (purged: number): void => {
      this.#bytes -= bytes;
      this.purged += purged;
      for (const hash of hashes) this.#hashes.delete(hash);
      for (const slot of slots) this.#count(slot, -1);
    };
    new GcRound(
      this.#deps,
      items.filter(isAlike),
      members,
      (...turn) => this.#takeTurn(name, ...turn),
      ended,
    ).start();
  }

  #count(slot: number, more: 1 | -1): void {
    this.#counts[slot] = (this.#counts[slot] ?? 0) + more;
  }
}
