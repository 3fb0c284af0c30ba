/** The ports of a backup process besides `Archive`, which the simulator and the CLI implement. */
import type { Bytes } from "../base/bytes.ts";
import type { Task } from "../base/task.ts";
import type { ExportPage, ExportRequest } from "./changes/export-page.ts";
import type { JournalPage, JournalRequest } from "./changes/journal-call.ts";
import type { JournalOrigin } from "./changes/journal-identity.ts";
import type { MemberId } from "../model/member.ts";
import type { JournalReader, Topology } from "../model/topology.ts";
import type { Events } from "../ports/events.ts";
import type { Random } from "../ports/random.ts";
import type { ReplicationLag } from "./changes/replication-lag.ts";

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
