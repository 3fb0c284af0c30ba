/** State of a connection as commands see it, and the context that all connections share. */
import type { Events, MemberApi, MemberId, NamespaceId, NamespaceInfo } from "@kvorum/core";
import type { HostStatus } from "../../observability/host-status.ts";
import type { LargeCollections } from "../../observability/large-collections.ts";
import type { AccessLog } from "../../access/access-log.ts";
import type { AuditLog } from "../../access/audit-log.ts";
import type { PasswordAuthenticator } from "../../access/password-authenticator.ts";
import type { User, Users } from "../../access/users.ts";
import type { BlockPool } from "../../admission/block-pool.ts";
import type { Compactor } from "../../storage/space-reclaimer.ts";
import type { MemoryBudgets, ReadQueue } from "../../admission/memory.ts";
import type { CloseReason } from "../../admission/disconnects.ts";
import type { ClusterView } from "./cluster-view.ts";
import type { SlotMasters } from "./slot-redirect.ts";
import type { CommandMeter } from "./command-meter.ts";
import type { CommandInfo } from "./command-info.ts";
import type { CommandTable } from "../../protocol/command-table.ts";
import type { FrontendStats } from "./frontend-stats.ts";
import type { KeyspaceChoice } from "./keyspace-choice.ts";
import type { NewDatabases } from "./new-databases.ts";
import type { RedisMode } from "../../config/member-config.ts";
import type { FairShare } from "../../admission/window.ts";
import type { RespLimits } from "../../config/limits.ts";
import type { SlotPool } from "./reply-slot.ts";
import type { KnownScripts } from "./known-scripts.ts";
import type { Transaction } from "./transaction.ts";
import type { RedisPrograms } from "../../programs/programs.ts";
import type { SharedCounts } from "./shared-counts.ts";
import type { Protocol, ReplyWriter } from "../../protocol/reply-writer.ts";
import type { RestartLease } from "./restart-lease.ts";
import type { RefusedCommands } from "./refused-commands.ts";
import type { RequestDefaults } from "./request-defaults.ts";
import type { Statistics } from "./statistics.ts";
import type { Flushable, IterationEnd, IterationShares } from "../../admission/turns.ts";
import type { ScanQueue } from "../../admission/scan-queue.ts";

export interface Session {
  /** Connection ID, unique within the lifetime of the process. */
  readonly id: number;
  readonly frontend: ServerContext;
  readonly user: User;
  /** The user of the connection before a login. */
  readonly guest: User;
  /** Brackets a password check, a change of users or a database's creation, while other commands wait. */
  readonly login: { beginChange(): void; endChange(): void };
  /** Switches the connection to `user`, and applies that user's limits. */
  become(user: User): void;
  namespace: NamespaceId;
  /** Tracks a failed `SELECT` or `KV.USE`, after which commands on keys are refused. */
  readonly choice: KeyspaceChoice;
  /** Request options set by `KV.DEFAULTS`. */
  defaults: RequestDefaults;
  /** The ms of its timeout that the starting write has already used (`RequestClock`). Otherwise 0. */
  readonly ageMs: number;
  readonly transaction: Transaction;
  protocol: Protocol;
  name: string;
  libraryName: string;
  libraryVersion: string;
  /** Which `MOVING` notice a RESP3 client has asked for: none, one with an address, or only the time. */
  wantsMoves: "no" | "address" | "moment";
  /** `host:port` of the client, and of the server's end of the connection. */
  readonly address: string;
  readonly localAddress: string;
  /** When the client connected, and when it last sent data, as Unix time in ms. */
  readonly connectedMs: number;
  readonly lastInputMs: number;
  /** Name of the latest command; empty before the first. */
  readonly lastCommand: string;
  /** Whether the client has closed its side. It may have exited, or may still be reading replies. */
  readonly hasClosedInput: boolean;
  /** Bytes of buffered input: partly received or not yet parsed. */
  readonly unfinishedBytes: number;
  /** Bytes of replies that have not been sent to the client yet. */
  readonly unsentBytes: number;
  readonly expectedValueBytes: number;
  /** Accepts no more commands, and closes the connection once the pending replies are sent. */
  closeAfterReplies(): void;
  closeNow(reason: CloseReason, text: string): void;
}

/**
 * The connection settings that a command's requests use. A command that sends further requests later takes a
 * snapshot (`scopeOf`) when it starts, so that a later `KV.USE` or `KV.DEFAULTS` does not affect it.
 */
export type Scope = Readonly<
  Pick<Session, "id" | "address" | "frontend" | "namespace" | "defaults" | "ageMs">
> & {
  readonly transaction: Readonly<Pick<Transaction, "watched">>;
};

export function scopeOf({
  id,
  address,
  frontend,
  namespace,
  defaults,
  ageMs,
  transaction: { watched },
}: Scope): Scope {
  return { id, address, frontend, namespace, defaults, ageMs, transaction: { watched } };
}

/** The part of the connection's timeout that was left when the command started, in ms. */
export function timeLeftMs({ defaults, ageMs }: Scope): number {
  return defaults.timeoutMs - ageMs;
}

/**
 * The Redis mode reported to a connection. Some libraries switch to a cluster client when they see `cluster`,
 * and such clients support only database 0.
 */
export function redisModeOf({ frontend, choice }: Pick<Session, "frontend" | "choice">): RedisMode {
  return choice.database === 0 ? frontend.redisMode : "standalone";
}

export interface ScanQueues {
  readonly pages: ScanQueue;
  /** Queue for commands such as KEYS, which collect their result in memory, so that few run at a time. */
  readonly lists: ScanQueue;
  readonly counts: ScanQueue;
}

export interface ServerContext extends IterationEnd {
  readonly member: MemberApi;
  readonly limits: RespLimits;
  readonly commands: CommandTable<CommandInfo>;
  readonly cluster: ClusterView;
  /** The view for connections whose default R or W is 1. */
  readonly clusterForOne: ClusterView;
  readonly slotMasters: SlotMasters;
  readonly events: Events;
  readonly stats: FrontendStats;
  readonly meter: CommandMeter;
  readonly refused: RefusedCommands;
  readonly largeCollections: LargeCollections;
  readonly restartLease: RestartLease;
  readonly statistics: Statistics;
  /** Gathers the replies of `KV.ADMIN OVERVIEW` and `HISTORY`, whose types belong to a higher layer. */
  readonly overviews: {
    overview(): Promise<object>;
    reportOf(id: MemberId): Promise<object>;
    history(spanMs: number): Promise<object>;
  };
  readonly writer: ReplyWriter;
  readonly slots: SlotPool;
  readonly blocks: BlockPool;
  readonly budgets: MemoryBudgets;
  readonly space: Compactor;
  readonly shares: IterationShares;
  readonly fairShare: FairShare;
  readonly scanQueues: ScanQueues;
  readonly counts: SharedCounts;
  readonly reads: ReadQueue;
  readonly programs: RedisPrograms;
  readonly scripts: KnownScripts;
  readonly users: Users;
  readonly authenticator: PasswordAuthenticator;
  readonly auditLog: AuditLog;
  readonly accessLog: AccessLog;
  readonly release: string;
  readonly host: () => HostStatus;
  /** Whether FLUSHALL and FLUSHDB are enabled. If undefined, only FLUSHDB in databases 1 to 15 is. */
  readonly allowFlush: boolean | undefined;
  readonly redisMode: RedisMode;
  readonly newDatabases: NewDatabases;
  /** When the frontend began to listen, as Unix time in ms. */
  readonly startedMs: number;
  /** The listening port; 0 until the server listens. */
  readonly port: number;
  /** Returns all open connections, oldest first. */
  sessions(): Iterable<Session>;
  /** Schedules the end-of-iteration callbacks, which send replies and resume waiting work. */
  arm(): void;
  /** Called when a connection has charged new input to its budget. */
  onInput(): void;
  /** Counts and logs a connection that the server closes on its own initiative. */
  closing(reason: CloseReason, text: string, address: string): void;
  dirty(connection: Flushable): void;
}

/** The namespace that a connection has selected, unless it has been deleted since. */
export function namespaceOf({ frontend, namespace }: Scope): NamespaceInfo | undefined {
  return frontend.member.topology.namespaces.find(({ id }) => id === namespace);
}
