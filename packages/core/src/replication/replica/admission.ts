/** Decides whether this member accepts a write, given its pending appends, free disk space and clock. */
import type { Bytes } from "../../base/bytes.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import { latin1Decode } from "../../base/utf8.ts";
import type { Limits } from "../../model/limits.ts";
import { needsJoin } from "../../algorithms/merge/join.ts";
import { CAS_MEMBER, type MemberId } from "../../model/member.ts";
import { type NamespaceId, SCRIPTS_PREFIX, SYSTEM_NAMESPACE, WARM_UP_PREFIX } from "../../model/namespace.ts";
import type { Move, Topology } from "../../model/topology.ts";
import type { DiskHeadroom } from "../../control/disk-headroom.ts";
import { decisionsOf } from "../../cluster/topology/handovers.ts";
import type { PeerLinks } from "../../cluster/peers/links.ts";
import { preferenceListOf } from "../../algorithms/ring/placement.ts";
import {
  RECORD_PREFIX_BYTES,
  isRecordKey,
  keyOfRecordKey,
  namespaceOfRecordKey,
  slotOfRecordKey,
} from "../../storage/keyspace.ts";
import type { RecordStore } from "../../storage/records/record-store.ts";
import { hasLive, isMergeRecord, versionsOf } from "../../algorithms/version/record.ts";
import { metadataLength, recordLength } from "../../algorithms/version/record-layout.ts";

export interface AdmissionDeps {
  readonly self: MemberId;
  readonly topology: Topology;
  readonly limits: Limits;
  readonly freeDiskBytes: () => number;
  readonly headroom: DiskHeadroom;
  readonly isRecovering: () => boolean;
}

/** The last quarter of the disk reserve, up to this size, is kept free for the journal and compactions. */
const LAST_BYTES_MAX = 64 * 1024 * 1024;

/** Whether a key holds the cluster's own state, such as the topology or the users. */
export function isClusterState(namespace: NamespaceId, key: Bytes): boolean {
  return namespace === SYSTEM_NAMESPACE && !isPlainSystemKey(namespace, key);
}

/** Whether a system key is exempt from Paxos: stored scripts and the keys of a member's warm-up. */
export function isPlainSystemKey(namespace: NamespaceId, key: Bytes): boolean {
  if (namespace !== SYSTEM_NAMESPACE) return false;
  const text = latin1Decode(key);
  return text.startsWith(SCRIPTS_PREFIX) || text.startsWith(WARM_UP_PREFIX);
}

/**
 * Whether a request for this key counts as client load, which slows background work down. Members use the
 * system namespace all the time, and their warm-up also reads absent keys of the default namespace.
 */
export function isClientLoad(storageKey: Bytes): boolean {
  return (
    namespaceOfRecordKey(storageKey) !== SYSTEM_NAMESPACE && !isWarmUpKey(storageKey, RECORD_PREFIX_BYTES)
  );
}

export function isWarmUpKey(bytes: Bytes, from = 0): boolean {
  for (let at = 0; at < WARM_UP_PREFIX.length; at++)
    if (bytes[from + at] !== WARM_UP_PREFIX.codePointAt(at)) return false;
  return true;
}

/**
 * Admission control for writes. The disk reserve exists for the writes that end a shortage of space: deletes,
 * changes of expiries, conditional writes that shrink a value, topology changes, and the repairs that a
 * partition needs to move to another member. Other writes are rejected once free space is down to the
 * reserve. Background copies are rejected earlier, at the headroom (design/storage.md#headroom).
 */
export class Admission {
  readonly #deps: AdmissionDeps;
  readonly #store: RecordStore;
  readonly #links: PeerLinks;

  constructor(deps: AdmissionDeps, store: RecordStore, links: PeerLinks) {
    this.#deps = deps;
    this.#store = store;
    this.#links = links;
  }

  get isDiskFull(): boolean {
    return this.#deps.freeDiskBytes() <= this.#deps.limits.diskReserveBytes;
  }

  /** Returns `OK` if this member may store a row now, or else the reason. See `Storable`. */
  storable(key?: Bytes, record?: Bytes, sender = this.#deps.self): OutcomeCode {
    if (!this.#deps.headroom.isLow) return this.#load();
    // No client waits for a member that is still copying the partition, so its writes count as copies.
    if (key !== undefined && record !== undefined && this.#isCopying(key))
      return this.copyable(record.length, key, record, sender);
    const isRefused =
      this.isDiskFull && !(key !== undefined && this.#hasReserve && this.#mayUseReserve(key, record, sender));
    return isRefused ? "DISKFULL" : this.#load();
  }

  /** Like `storable`, for background work. `Copyable` describes the arguments. */
  copyable(bytes: number, key?: Bytes, record?: Bytes, sender = this.#deps.self): OutcomeCode {
    const { headroom } = this.#deps;
    if (headroom.take(bytes + (key?.length ?? 0)) || this.#mayUseHeadroom(bytes, key, record, sender))
      return this.#load();
    headroom.reportRefusal();
    return "DISKFULL";
  }

  /**
   * Returns `OK` if this member may create a new version now, else the reason why not. `mayUseReserve` says
   * that the write stores no client value, so it may use the disk reserve.
   */
  writable(mayUseReserve: boolean): OutcomeCode {
    if (this.#links.clocks.isSuspended) return "CLOCK";
    return this.isDiskFull && !(mayUseReserve && this.#hasReserve) ? "DISKFULL" : this.#load();
  }

  get #hasReserve(): boolean {
    const { freeDiskBytes, limits } = this.#deps;
    return freeDiskBytes() > Math.min(limits.diskReserveBytes / 4, LAST_BYTES_MAX);
  }

  #mayUseReserve(key: Bytes, record: Bytes | undefined, sender: MemberId): boolean {
    if (record === undefined || this.#needsNoSpace(key, record)) return true;
    // A move advances only when all replicas match the moving member, and replicas whose disks filled up at
    // different times differ. So the moving member's repairs may use the reserve, unless it is a newcomer
    // that would copy whole partitions into its own.
    const move = this.#moveOf(key);
    return move?.member === sender && (sender !== this.#deps.self || move.stage === "draining");
  }

  #mayUseHeadroom(
    bytes: number,
    key: Bytes | undefined,
    record: Bytes | undefined,
    sender: MemberId,
  ): boolean {
    const { headroom, isRecovering } = this.#deps;
    if (key === undefined) return isRecovering() && headroom.borrow(bytes);
    if (this.isDiskFull)
      return (
        this.#hasReserve &&
        (this.#isInTakeover(key) || (record !== undefined && this.#mayUseReserve(key, record, sender)))
      );
    if (record !== undefined && this.#needsNoSpace(key, record)) return true;
    // The copies that end a recovery, move or takeover are small, and clients wait for them.
    const isForMove = this.#moveOf(key)?.member === sender && !this.#isCopying(key);
    return (isRecovering() || isForMove || this.#isInTakeover(key)) && headroom.borrow(key.length + bytes);
  }

  /** Whether the record deletes a value, is the cluster's own state, or is no larger than the old one. */
  #needsNoSpace(key: Bytes, record: Bytes): boolean {
    if (!hasLive(record, 0) && !deletesNothing(record)) return true;
    if (!isRecordKey(key)) return false;
    // Stored scripts are the only system keys that clients can add freely. The few warm-up keys are accepted,
    // because a rejected write leaves a hint, and an undeliverable hint blocks a rolling restart.
    if (
      namespaceOfRecordKey(key) === SYSTEM_NAMESPACE &&
      !latin1Decode(keyOfRecordKey(key)).startsWith(SCRIPTS_PREFIX)
    )
      return true;
    // A conditional write or a change of expiry has just read the key, so the old record is in memory.
    return addsNothing(record, this.#store.peek(key)?.latest ?? null);
  }

  #moveOf(key: Bytes): Move | undefined {
    return isRecordKey(key) ? preferenceListOf(this.#deps.topology, slotOfRecordKey(key)).move : undefined;
  }

  #isCopying(key: Bytes): boolean {
    const move = this.#moveOf(key);
    return move?.member === this.#deps.self && move.stage === "copying";
  }

  /** Whether the key's conditional writes are waiting for other regions to take them over. */
  #isInTakeover(key: Bytes): boolean {
    if (!isRecordKey(key)) return false;
    const namespace = namespaceOfRecordKey(key);
    return decisionsOf(this.#deps.topology).some(({ id, from }) => id === namespace && from !== undefined);
  }

  #load(): OutcomeCode {
    const { operationsMax, pendingBytesMax } = this.#deps.limits;
    const full = this.#store.pendingAppends >= operationsMax || this.#store.pendingBytes >= pendingBytesMax;
    return full ? "OVERLOADED" : "OK";
  }
}

/** Whether the tombstone comes from a `merge` key that had no value in the region that deleted it. */
function deletesNothing(record: Bytes): boolean {
  return isMergeRecord(record) && versionsOf(record).every(({ merge }) => merge?.changed === 0);
}

/** Whether `record` adds neither value bytes nor a new plain write to `held`. Both may be metadata only. */
function addsNothing(record: Bytes, held: Bytes | null): boolean {
  // A joined counter can have slightly more value bytes than its siblings, but its metadata is shorter.
  if (held !== null && needsJoin(held) && recordLength(record) <= recordLength(held)) return true;
  if (held === null || valueBytesOf(record) > valueBytesOf(held)) return false;
  const known = versionsOf(held);
  return versionsOf(record).every(
    ({ dot, merge }) =>
      dot.member === CAS_MEMBER ||
      merge !== undefined ||
      known.some((each) => each.dot.member === dot.member && each.dot.clock === dot.clock),
  );
}

function valueBytesOf(record: Bytes): number {
  return recordLength(record) - metadataLength(record);
}
