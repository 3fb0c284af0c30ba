/** State of a connection as commands see it, and the context that all connections share. */
import type { Events, MemberApi, NamespaceId } from "@kvorum/core";
import type { HostStatus } from "../../observability/host-status.ts";
import type { AccessLog } from "../../access/access-log.ts";
import type { Logins } from "../../access/logins.ts";
import type { User, Users } from "../../access/users.ts";
import type { BlockPool } from "../../admission/block-pool.ts";
import type { Compactor } from "../../storage/space-reclaimer.ts";
import type { Budgets } from "../../admission/budget.ts";
import type { CloseReason } from "../../admission/disconnects.ts";
import type { ClusterView } from "./cluster-view.ts";
import type { SlotMasters } from "./slot-redirect.ts";
import type { CommandMeter } from "./command-meter.ts";
import type { CommandInfo } from "./command-info.ts";
import type { CommandTable } from "./command-table.ts";
import type { FrontendStats } from "./frontend-stats.ts";
import type { KeyspaceChoice } from "./keyspace-choice.ts";
import type { FairShare } from "../../admission/fair-share.ts";
import type { RespLimits } from "../../config/limits.ts";
import type { ReadAhead } from "../../admission/read-ahead.ts";
import type { ReadQueue } from "../../admission/read-queue.ts";
import type { SlotPool } from "./reply-slot.ts";
import type { SentScripts } from "./sent-scripts.ts";
import type { SharedCounts } from "./shared-counts.ts";
import type { Protocol, ReplyWriter } from "../protocol/reply-writer.ts";
import type { RequestDefaults } from "./request-defaults.ts";
import type { Statistics } from "./statistics.ts";
import type { Flushable, TurnEnd } from "../../admission/turn-end.ts";
import type { TurnShares } from "../../admission/turn-shares.ts";
import type { WalkQueue } from "../../admission/walk-queue.ts";

export interface Session {
  /** Unique for as long as the process lives. */
  readonly id: number;
  readonly frontend: ServerContext;
  /** Who speaks. */
  readonly user: User;
  /** The user before a login. */
  readonly guest: User;
  /** Its password is being checked: no further command begins. */
  isLoggingIn: boolean;
  /** From now on this one speaks. */
  become(user: User): void;
  /** Whose keys its commands mean. */
  namespace: NamespaceId;
  /** Whether its client has asked for other keys than those, in vain. */
  readonly choice: KeyspaceChoice;
  /** While a write runs that waited unread, its timeout is shorter by that. */
  defaults: RequestDefaults;
  /** How long the command that begins may have waited unread, ms. */
  readonly ageMs: number;
  /** After `MULTI`: nothing is run until `EXEC` or `DISCARD`. */
  inMulti: boolean;
  protocol: Protocol;
  name: string;
  libraryName: string;
  libraryVersion: string;
  /** Its client wants to hear where to go before this member stops. Only RESP3 can say so. */
  wantsMoves: "no" | "address" | "moment";
  /** `host:port` of the client, and of this end of its connection. */
  readonly address: string;
  readonly localAddress: string;
  /** Ms since 1970. */
  readonly connectedMs: number;
  readonly heardMs: number;
  /** The command that came last; empty before the first. */
  readonly lastCommand: string;
  /** Bytes of a request that has not come in whole. */
  readonly unfinishedBytes: number;
  /** Bytes of replies that the client has not taken yet. */
  readonly unsentBytes: number;
  /** How large the next value that it reads is expected to be. */
  readonly expectedValueBytes: number;
  /** What the commands before this one were answered is still sent. */
  closeAfterReplies(): void;
  closeNow(reason: CloseReason, text: string): void;
}

/**
 * What a command's requests are made with. A command that asks for more once the first answer is there takes it when
 * it begins: what its connection chooses meanwhile is for the commands that come later.
 */
export type Scope = Readonly<Pick<Session, "id" | "frontend" | "namespace" | "defaults">>;

export function scopeOf({ id, frontend, namespace, defaults }: Scope): Scope {
  return { id, frontend, namespace, defaults };
}

/** Where those wait who go through keys. */
export interface WalkQueues {
  /** For each page of a walk. */
  readonly pages: WalkQueue;
  /** For a list of keys that is kept until it is whole: in memory, so only a few are begun at a time. */
  readonly lists: WalkQueue;
  readonly counts: WalkQueue;
}

export interface ServerContext extends TurnEnd {
  readonly member: MemberApi;
  readonly limits: RespLimits;
  readonly commands: CommandTable<CommandInfo>;
  readonly cluster: ClusterView;
  readonly slotMasters: SlotMasters;
  readonly events: Events;
  readonly stats: FrontendStats;
  readonly meter: CommandMeter;
  readonly statistics: Statistics;
  readonly writer: ReplyWriter;
  readonly slots: SlotPool;
  readonly blocks: BlockPool;
  readonly budgets: Budgets;
  readonly space: Compactor;
  readonly shares: TurnShares;
  readonly fairShare: FairShare;
  readonly walks: WalkQueues;
  readonly counts: SharedCounts;
  readonly reads: ReadQueue;
  readonly sentScripts: SentScripts;
  readonly users: Users;
  readonly logins: Logins;
  readonly accessLog: AccessLog;
  readonly readAhead: ReadAhead;
  /** This software's release. */
  readonly release: string;
  /** The process and the machine as they are now. */
  readonly host: () => HostStatus;
  /** Whether FLUSHALL and FLUSHDB do what they say. */
  readonly allowFlush: boolean;
  /** When the frontend began to listen, ms since 1970. */
  readonly startedMs: number;
  /** The port it listens on; 0 before. */
  readonly port: number;
  /** All open connections, the oldest first. */
  sessions(): Iterable<Session>;
  /** Sees to it that the turn ends soon. */
  arm(): void;
  /** A client is closed although it did not ask for it. */
  closing(reason: CloseReason, text: string, address: string): void;
  dirty(connection: Flushable): void;
}
