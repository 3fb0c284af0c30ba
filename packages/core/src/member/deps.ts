/** The dependencies that an environment (a real process or the simulator) provides to a member. */
import type { Bytes } from "../base/bytes.ts";
import type { FreeDiskBytes } from "../control/disk-headroom.ts";
import type { Limits } from "../model/limits.ts";
import type { Address, MemberId } from "../model/member.ts";
import type { Alarm, Clock } from "../ports/clock.ts";
import type { Events } from "../ports/events.ts";
import type { Programs } from "../ports/programs.ts";
import type { Random } from "../ports/random.ts";
import type { Row, Storage } from "../ports/storage.ts";
import type { Transport } from "../ports/transport.ts";
import type { SlotRange } from "../algorithms/ring/placement.ts";
import type { LiveTopology } from "../cluster/topology/live-topology.ts";
import type { DirectoryState } from "../storage/metadata-store.ts";
import type { BulkWorker } from "../ports/bulk-worker.ts";

export interface MemberDeps {
  readonly self: MemberId;
  readonly topology: LiveTopology;
  readonly limits: Limits;
  readonly clock: Clock;
  readonly alarm: Alarm;
  readonly random: Random;
  readonly programs: Programs;
  readonly storage: Storage;
  /** Without a worker, the member copies all records through exchanges. */
  readonly bulkWorker?: BulkWorker | undefined;
  readonly transport: Transport;
  readonly events: Events;
  /** The clocks and directory IDs that were loaded from storage (`loadDirectoryState`). */
  readonly memory: DirectoryState;
  /** The members' last known addresses from storage (`loadAddresses`). Null if none are stored. */
  readonly addresses: Bytes | null;
  /** The oldest protocol version that a peer may have, if that is newer than the topology's. */
  readonly protocolMin?: number;
  /**
   * The addresses of other machines that the configuration lists, of any kind. They tell a member that has
   * moved from a copy that starts a second cluster (design/topology.md#addresses).
   */
  readonly contacts: readonly Address[];
  /** The stored row of `JournalIdentity`. Null if there is none. */
  readonly journalIdentity: Bytes | null;
  /** A digest of the secret and the authorities by which members authenticate each other. */
  readonly credentials?: Bytes;
  /** The stored hash trees: all rows of `treeSpace`. The member takes them out of this array. */
  readonly treeRows: Row[];
  /** Random ID of this process. */
  readonly session: number;
  /** A reason to suspect that the directory lacks acknowledged data, or null if the environment sees none. */
  readonly suspectedLoss: SuspectedDataLoss | null;
  readonly freeDiskBytes: FreeDiskBytes;
}

/** A reason to believe that a directory lacks acknowledged data, for example that it is a copy. */
export interface SuspectedDataLoss {
  /** The reason, worded as a clause for the recovery's status text. */
  readonly text: string;
  /** If present, only records of these slots are lacking, so the other slots' hash trees are still right. */
  readonly onlyIn?: readonly SlotRange[];
  /** Called when the member has recovered its data. */
  resolve(): void;
}
