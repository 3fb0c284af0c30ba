/** Decides whether this member accepts another write: memory, disk space, links. */
import type { Bytes } from "../base/bytes.ts";
import type { OutcomeCode } from "../base/outcome.ts";
import type { Limits } from "../config/limits.ts";
import type { MemberId } from "../model/member.ts";
import { SYSTEM_NAMESPACE } from "../model/namespace.ts";
import type { Topology } from "../model/topology.ts";
import type { PeerLinks } from "../peers/links.ts";
import { preferenceListOf } from "../ring/placement.ts";
import { isRecordKey, namespaceOfRecordKey, slotOfRecordKey } from "../storage/keyspace.ts";
import type { RecordStore } from "../storage/records/record-store.ts";
import { hasLive } from "../version/record.ts";

export interface AdmissionParts {
  readonly self: MemberId;
  readonly topology: Topology;
  readonly limits: Limits;
  readonly freeDiskBytes: () => number;
}

/** The last quarter of the reserve, but no more than this, stays free for the journal and for compactions of the engine. */
const LAST_BYTES_MAX = 64 * 1024 * 1024;

/**
 * The reserve of a disk exists for the writes that end the shortage: deletes, changes of the topology, and the repairs without
 * which a partition cannot move to another member. All other writes are refused once the disk is down to the reserve.
 */
export class Admission {
  readonly #parts: AdmissionParts;
  readonly #store: RecordStore;
  readonly #links: PeerLinks;

  constructor(parts: AdmissionParts, store: RecordStore, links: PeerLinks) {
    this.#parts = parts;
    this.#store = store;
    this.#links = links;
  }

  get isDiskFull(): boolean {
    return this.#parts.freeDiskBytes() <= this.#parts.limits.diskReserveBytes;
  }

  /** See `Storable`. */
  storable(key?: Bytes, record?: Bytes, sender = this.#parts.self): OutcomeCode {
    const isRefused =
      this.isDiskFull && !(key !== undefined && this.#hasReserve && this.#isRelief(key, record, sender));
    return isRefused ? "DISKFULL" : this.#load();
  }

  /** A write for which this member mints. `isRelief`: it stores no client's value, so it may use the reserve. */
  writable(isRelief: boolean): OutcomeCode {
    if (this.#links.clockSuspended()) return "CLOCK";
    return this.isDiskFull && !(isRelief && this.#hasReserve) ? "DISKFULL" : this.#load();
  }

  get #hasReserve(): boolean {
    const { freeDiskBytes, limits } = this.#parts;
    return freeDiskBytes() > Math.min(limits.diskReserveBytes / 4, LAST_BYTES_MAX);
  }

  #isRelief(key: Bytes, record: Bytes | undefined, sender: MemberId): boolean {
    if (record === undefined || !hasLive(record, 0)) return true;
    if (!isRecordKey(key)) return false;
    if (namespaceOfRecordKey(key) === SYSTEM_NAMESPACE) return true;
    // A move goes on only when its guest has made each replica equal to itself, and disks do not fill up at the same write.
    // A newcomer must not copy whole partitions into its own reserve, though.
    const { self, topology } = this.#parts;
    const { guest } = preferenceListOf(topology, slotOfRecordKey(key));
    return guest?.member === sender && (sender !== self || guest.stage === "leaves");
  }

  #load(): OutcomeCode {
    const { operationsMax, pendingBytesMax } = this.#parts.limits;
    const full = this.#store.pendingAppends >= operationsMax || this.#store.pendingBytes >= pendingBytesMax;
    return full ? "OVERLOADED" : "OK";
  }
}
