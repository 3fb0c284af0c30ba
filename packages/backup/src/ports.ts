/** The ports of a backup process besides `Archive`, which the simulator and the CLI implement. */
import type {
  Bytes,
  Events,
  ExportPage,
  ExportRequest,
  JournalOrigin,
  JournalPage,
  JournalReader,
  JournalRequest,
  MemberId,
  Random,
  ReplicationLag,
  Task,
  Topology,
} from "@kvorum/core/for-backup";

/** The backup's access to one region. Each method ends within seconds, or throws `TaskError`. */
export interface BackedUpRegion {
  /** Some member's topology. The code `FOREIGN` means that it belongs to a different cluster. */
  topology(): Task<Topology>;
  register(reader: JournalReader): Task;
  journal(member: MemberId, request: JournalRequest): Task<JournalPage>;
  /** Null if the member runs a release that cannot tell. */
  origin(member: MemberId): Task<JournalOrigin | null>;
  lag(): Task<ReplicationLag>;
  export(request: ExportRequest): Task<ExportPage>;
  /** The cluster's users and their permissions, as a document that core does not interpret. */
  users(): Task<Bytes>;
}

export interface BackupHost {
  /** Monotonic. The time of the cluster comes from its members. */
  nowMs(): number;
  sleep(ms: number): Task;
  readonly random: Random;
  readonly events: Pick<Events, "event">;
}
