/** Decides whether this member accepts another write, given its pending appends, its free disk space and its clock. */
import type { Bytes } from "../../base/bytes.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import { latin1Decode } from "../../base/utf8.ts";
import type { Limits } from "../../model/limits.ts";
import { needsJoin } from "../../algorithms/merge/join.ts";
import { CAS_MEMBER, type MemberId } from "../../model/member.ts";
import { type NamespaceId, SCRIPTS_PREFIX, SYSTEM_NAMESPACE, WARM_UP_PREFIX } from "../../model/namespace.ts";
import type { Topology } from "../../model/topology.ts";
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
import { hasLive, versionsOf } from "../../algorithms/version/record.ts";
import { metadataLength, recordLength } from "../../algorithms/version/record-layout.ts";

export interface AdmissionDeps {
  readonly self: MemberId;
  readonly topology: Topology;
  readonly limits: Limits;
  readonly freeDiskBytes: () => number;
}

/** The last quarter of the disk reserve, up to this many bytes, is kept free for the journal and the engine's compactions. */
const LAST_BYTES_MAX = 64 * 1024 * 1024;

/** Whether a key holds state that the cluster needs for its own operation, such as the topology or the users. */
export function isClusterState(namespace: NamespaceId, key: Bytes): boolean {
  return namespace === SYSTEM_NAMESPACE && !isPlainSystemKey(namespace, key);
}

/** Whether a key of the system namespace gets plain reads and writes, in every region. */
export function isPlainSystemKey(namespace: NamespaceId, key: Bytes): boolean {
  if (namespace !== SYSTEM_NAMESPACE) return false;
  const text = latin1Decode(key);
  return text.startsWith(SCRIPTS_PREFIX) || text.startsWith(WARM_UP_PREFIX);
}

/**
 * Whether a request for this key counts as client load, which slows background work down. Members use the system namespace all the
 * time, and their warm-up also reads absent keys of the default namespace.
 */
export function isClientLoad(storageKey: Bytes): boolean {
  return (
    namespaceOfRecordKey(storageKey) !== SYSTEM_NAMESPACE && !isWarmUpKey(storageKey, RECORD_PREFIX_BYTES)
  );
}

/** Whether the key that begins at offset `from` belongs to a member's warm-up. */
export function isWarmUpKey(bytes: Bytes, from = 0): boolean {
  for (let at = 0; at < WARM_UP_PREFIX.length; at++)
    if (bytes[from + at] !== WARM_UP_PREFIX.codePointAt(at)) return false;
  return true;
}

/**
 * Admission control for writes. The disk reserve exists for the writes that end a shortage of space: deletes, changes of expiries,
 * conditional writes that shrink a value, topology changes, and the repairs that a partition needs to move to another member.
 * Other writes are rejected once free space is down to the reserve.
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

  /** Returns `OK` if this member may store a row now, else the reason why not. `Storable` describes the arguments. */
  storable(key?: Bytes, record?: Bytes, sender = this.#deps.self): OutcomeCode {
    const isRefused =
      this.isDiskFull && !(key !== undefined && this.#hasReserve && this.#mayUseReserve(key, record, sender));
    return isRefused ? "DISKFULL" : this.#load();
  }

  /**
   * Returns `OK` if this member may create a new version now, else the reason why not. `mayUseReserve` says that the write
   * stores no client value, so it may use the disk reserve.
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
    if (record === undefined || !hasLive(record, 0)) return true;
    if (!isRecordKey(key)) return false;
    // Stored scripts are the only system keys that clients can add freely. The few warm-up keys are accepted, because a rejected
    // write leaves a hint, and an undeliverable hint blocks a rolling restart.
    if (
      namespaceOfRecordKey(key) === SYSTEM_NAMESPACE &&
      !latin1Decode(keyOfRecordKey(key)).startsWith(SCRIPTS_PREFIX)
    )
      return true;
    // A conditional write or a change of expiry has just read the key, so the record that it replaces is in memory.
    if (addsNothing(record, this.#store.peek(key)?.latest ?? null)) return true;
    // Repairs sent by the member of a move may use the reserve: the move advances only when every replica equals that member,
    // and replicas whose disks filled up at different writes differ. A newcomer must not copy whole partitions into its
    // own reserve, though.
    const { self, topology } = this.#deps;
    const { move } = preferenceListOf(topology, slotOfRecordKey(key));
    return move?.member === sender && (sender !== self || move.stage === "draining");
  }

  #load(): OutcomeCode {
    const { operationsMax, pendingBytesMax } = this.#deps.limits;
    const full = this.#store.pendingAppends >= operationsMax || this.#store.pendingBytes >= pendingBytesMax;
    return full ? "OVERLOADED" : "OK";
  }
}

/** Whether `record` has no more bytes of values than `held`, and no plain write that is new. Either may be metadata-only. */
function addsNothing(record: Bytes, held: Bytes | null): boolean {
  // The join of a counter can have a few more bytes of values than its siblings, but it has shorter metadata.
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
