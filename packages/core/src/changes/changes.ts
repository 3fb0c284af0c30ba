/** A member's API for backups, feeds, exports and restores. */
import type { Bytes } from "../base/bytes.ts";
import { type Task, wait } from "../base/task.ts";
import type { CallResult } from "../replication/calls/calls.ts";
import { failure, readAgreed, replaceAgreed } from "../coordinator/agreed/agreed.ts";
import { type ExportPage, type ExportRequest, exportPage } from "./export-page.ts";
import { Feeds, type FeedsDeps } from "./feeds.ts";
import { type JournalPage, type JournalRequest, readJournal } from "./journal-call.ts";
import type { JournalIdentity, JournalOrigin } from "./journal-identity.ts";
import { type ReplicationLag, measureLag } from "./replication-lag.ts";

/** Tasks throw `TaskError`, whose code is an `OutcomeCode` unless documented otherwise. */
export interface Changes {
  /** Tells this cluster from others, even with the same configuration. 0 until the member has joined. */
  clusterId(): number;
  /** Reads this member's journal. `EPOCH` means that its topology does not list the reader. */
  journal(request: JournalRequest): Task<JournalPage>;
  origin(): JournalOrigin;
  export(request: ExportRequest): Task<ExportPage>;
  /** Asks the other regions how far they have delivered their writes to this one. */
  lag(): Task<ReplicationLag>;
  readonly feeds: Pick<Feeds, "all" | "create" | "drop" | "dropOrphans" | "read" | "acknowledge">;
  /** Reads a note: a small value that tools keep in the cluster, such as the progress of a restore. */
  note(name: string): Task<Bytes | null>;
  /** Compare-and-set of a note, with null for none. Returns false if the note is not `before`. */
  replaceNote(name: string, before: Bytes | null, after: Bytes | null): Task<boolean>;
}

export function changesOf(deps: FeedsDeps, clusterId: () => number, identity: JournalIdentity): Changes {
  const { self, calls, coordinator } = deps;
  return {
    clusterId,
    *journal(request) {
      const { code, reply } = yield* wait<CallResult<JournalPage>>((resume) =>
        calls.call(self, readJournal, request, resume),
      );
      if (reply === null)
        throw failure(code, code === "EPOCH" ? "the backup or feed is not registered with this member" : "");
      return reply;
    },
    origin: () => identity.origin(),
    export: (request) => exportPage(deps, request),
    lag: () => measureLag(deps),
    feeds: new Feeds(deps),
    note: (name) => readAgreed(coordinator, `note:${name}`),
    replaceNote: (name, before, after) => replaceAgreed(coordinator, `note:${name}`, before, after),
  };
}
