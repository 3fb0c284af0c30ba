/**
 * The RESP frontend of a member. Accepts connections; at the end of each event-loop iteration, resumes
 * waiting connections and sends replies, with one write per connection.
 */
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import type { Bytes, Events, MemberApi } from "@kvorum/core";
import { systemClock } from "../environment/system-clock.ts";
import type { HostStatus } from "../observability/host-status.ts";
import type { RecentEvent } from "../observability/recent-events.ts";
import { AccessLog } from "../access/access-log.ts";
import { AuditLog } from "../access/audit-log.ts";
import { CommandCatalog } from "../access/command-catalog.ts";
import { certifiedUser } from "../access/certified-user.ts";
import { PasswordAuthenticator } from "../access/password-authenticator.ts";
import { Users } from "../access/users.ts";
import { BlockPool } from "../admission/block-pool.ts";
import type { Compactor } from "../storage/space-reclaimer.ts";
import {
  MemoryBudget,
  type MemoryBudgets,
  type BudgetHolder,
  ReadQueue,
  evictOverBudget,
} from "../admission/memory.ts";
import { Disconnects, type CloseReason } from "../admission/disconnects.ts";
import { ClusterView, defaultNamespace } from "../commands/session/cluster-view.ts";
import { SlotMasters } from "../commands/session/slot-redirect.ts";
import { CommandMeter } from "../commands/session/command-meter.ts";
import { COMMANDS } from "../registry/table.ts";
import { slotsMigratedNotice } from "./connection/stop-notices.ts";
import { Connection } from "./connection/connection.ts";
import { Dismissals } from "./dismissals.ts";
import { FairShare } from "../admission/window.ts";
import { RespListener } from "./listener.ts";
import { respLimits, unauthenticatedLimits, type RespLimits } from "../config/limits.ts";
import { SlotPool } from "../commands/session/reply-slot.ts";
import { ReplyWriter } from "../protocol/reply-writer.ts";
import type { CommandContext } from "../commands/session/command.ts";
import type { Session, ScanQueues } from "../commands/session/session.ts";
import { type Flushable, type Lane, type Resumable, IterationShares } from "../admission/turns.ts";
import type { FrontendStats } from "../commands/session/frontend-stats.ts";
import { KnownScripts } from "../commands/session/known-scripts.ts";
import { RedisPrograms } from "../programs/programs.ts";
import { RestartLease } from "../commands/session/restart-lease.ts";
import type { RedisMode } from "../config/member-config.ts";
import { LargeCollections } from "../observability/large-collections.ts";
import { NewDatabases } from "../commands/session/new-databases.ts";
import { RefusedCommands } from "../commands/session/refused-commands.ts";
import { SharedCounts } from "../commands/session/shared-counts.ts";
import { Statistics } from "../commands/session/statistics.ts";
import type { TlsAcceptorFactory } from "../tls/client-acceptor.ts";
import type { Iteration } from "../transport/iteration-scheduler.ts";
import { ScanQueue } from "../admission/scan-queue.ts";
import { Overviews } from "../overview/overviews.ts";
import { TrafficRecorder } from "../overview/traffic.ts";
import { statusOf } from "../admin/admin.ts";
import { socketAddress } from "../tls/socket-address.ts";

export interface RespServerOptions {
  readonly member: MemberApi;
  /** The member's program runner, so that the frontend shares its Lua engine and allowances. */
  readonly programs?: RedisPrograms | undefined;
  /** `arm` schedules the end of an iteration: the member's `onIterationEnd`, then this server's `flush`. */
  readonly iteration: Iteration;
  readonly events: Events;
  readonly recentEvents?: () => readonly RecentEvent[];
  readonly host: () => HostStatus;
  readonly space: Compactor;
  /** Commands that take at least this long are logged. 0 disables the log. */
  readonly slowRequestMs: number;
  /** Whether FLUSHALL and FLUSHDB are enabled. If undefined, only FLUSHDB in databases 1 to 15 is. */
  readonly allowFlush: boolean | undefined;
  readonly redisMode?: RedisMode;
  /** Password of the user `default` until the cluster stores that user. Null if none is needed. */
  readonly initialPassword?: string | null;
  /** Path of this member's local copy of the users. Null to keep no copy. */
  readonly usersFile?: string | null;
  /** Wraps accepted sockets, for TLS. Null for plain TCP. */
  readonly tlsAcceptor?: TlsAcceptorFactory | null;
  readonly acceptsUserCertificates?: boolean;
  readonly limits?: Partial<RespLimits>;
  /** Test overrides for the monotonic clock and for the event loop's total idle time. */
  readonly nowMs?: () => number;
  readonly idleMs?: () => number;
}

const REVOKED_GRACE_MS = 5_000;
const CLOSE_GRACE_MS = 300;
/** Interval of the timeout sweep, and so the most by which a timeout is noticed late. */
const SWEEP_MS = 500;

export class RespServer implements CommandContext {
  readonly member: MemberApi;
  readonly limits: RespLimits;
  readonly unauthenticatedLimits: RespLimits;
  readonly commands = COMMANDS;
  readonly users: Users;
  readonly authenticator: PasswordAuthenticator;
  readonly auditLog: AuditLog;
  readonly accessLog: AccessLog;
  readonly acceptsUserCertificates: boolean;
  readonly cluster: ClusterView;
  readonly clusterForOne: ClusterView;
  readonly slotMasters: SlotMasters;
  readonly events: Events;
  readonly release: string;
  readonly host: () => HostStatus;
  readonly space: Compactor;
  readonly allowFlush: boolean | undefined;
  readonly redisMode: RedisMode;
  readonly newDatabases = new NewDatabases();
  readonly writer = new ReplyWriter();
  readonly slots = new SlotPool();
  readonly blocks = new BlockPool();
  readonly budgets: MemoryBudgets;
  readonly shares: IterationShares;
  readonly fairShare: FairShare;
  readonly scanQueues: ScanQueues;
  readonly counts: SharedCounts;
  readonly reads: ReadQueue;
  readonly programs: RedisPrograms;
  readonly scripts: KnownScripts;
  readonly nowMs: () => number;
  readonly stats: FrontendStats = {
    connections: 0,
    connectionsReceived: 0,
    connectionsRefused: 0,
    connectionsClosed: 0,
    commandsShed: 0,
    commands: 0,
    readHits: 0,
    readMisses: 0,
    bytesIn: 0,
    bytesOut: 0,
  };
  readonly meter: CommandMeter;
  readonly restartLease = new RestartLease(() => this.nowMs());
  readonly largeCollections = new LargeCollections(() => this.nowMs());
  readonly refused = new RefusedCommands(() => this.nowMs());
  readonly statistics: Statistics;
  readonly overviews: Overviews;
  readonly #traffic: TrafficRecorder;
  readonly disconnects: Disconnects;
  readonly iteration: Iteration;
  startedMs = Date.now();
  port = 0;
  readonly #dismissals: Dismissals;
  readonly #listener: RespListener;
  readonly #connections = new Set<Connection>();
  /** Connections that have not logged in, oldest first. Those that have since are removed lazily. */
  readonly #unauthenticated = new Set<Connection>();
  /** The connections of HTTP requests, each with the client that holds their bodies and responses. */
  readonly #local = new Map<Connection, BudgetHolder>();
  readonly #holders = (): BudgetHolder[] => [...this.#connections, ...this.#local.values()];
  #nextId = 1;
  #sweeper: NodeJS.Timeout | null = null;
  #dirty: Flushable[] = [];

  constructor(options: RespServerOptions) {
    this.member = options.member;
    this.programs = options.programs ?? new RedisPrograms(options.member.limits);
    this.scripts = new KnownScripts(options.member, this.programs.scripts);
    this.space = options.space;
    this.limits = respLimits(options.member.limits, options.limits);
    this.unauthenticatedLimits = unauthenticatedLimits(this.limits);
    const { member, events } = options;
    this.users = this.#newUsers(options);
    this.auditLog = new AuditLog(events);
    this.accessLog = new AccessLog(this.auditLog);
    this.acceptsUserCertificates = options.acceptsUserCertificates ?? false;
    this.authenticator = new PasswordAuthenticator({
      users: this.users,
      auditLog: this.auditLog,
      log: this.accessLog,
    });
    this.nowMs = options.nowMs ?? (() => systemClock.monoMs());
    this.fairShare = new FairShare(this.limits, options.idleMs);
    this.shares = new IterationShares(this.limits, this.nowMs);
    const { unfinishedTotalBytesMax, inFlightTotalBytesMax, outputTotalBytesMax } = this.limits;
    this.budgets = {
      unfinished: new MemoryBudget(unfinishedTotalBytesMax),
      inFlight: new MemoryBudget(inFlightTotalBytesMax),
      output: new MemoryBudget(outputTotalBytesMax),
      reading: new MemoryBudget(outputTotalBytesMax / 2),
    };
    const { reading, output } = this.budgets;
    this.reads = new ReadQueue(reading, output, options.member.limits.maxValueBytes, this.nowMs);
    const { scanPagesMax, scanListsMax, scanCountsMax } = this.limits;
    this.scanQueues = {
      pages: new ScanQueue(this, scanPagesMax),
      lists: new ScanQueue(this, scanListsMax),
      counts: new ScanQueue(this, scanCountsMax),
    };
    this.counts = new SharedCounts(this, this.scanQueues.counts);
    this.cluster = new ClusterView(options.member);
    this.clusterForOne = new ClusterView(options.member, false);
    this.#dismissals = new Dismissals(options.member);
    this.slotMasters = new SlotMasters(this.cluster, options.member.id);
    this.events = options.events;
    this.host = options.host;
    this.allowFlush = options.allowFlush;
    this.redisMode = options.redisMode ?? "cluster";
    this.release = options.host().release;
    this.disconnects = new Disconnects(options.events, this.nowMs);
    this.meter = new CommandMeter(COMMANDS, options.events, options.slowRequestMs, this.nowMs);
    this.statistics = new Statistics(this.meter, this.stats);
    const traffic = new TrafficRecorder(this.meter, member);
    this.#traffic = traffic;
    this.overviews = new Overviews({
      member,
      traffic,
      recentEvents: options.recentEvents ?? (() => []),
      status: (wanted) => statusOf(this, null, wanted),
      arm: () => this.arm(),
    });
    this.iteration = options.iteration;
    this.#listener = new RespListener(this.limits, options.tlsAcceptor ?? null, options.iteration, (socket) =>
      this.#onSocket(socket),
    );
  }

  #newUsers({ member, events, initialPassword = null, usersFile: file = null }: RespServerOptions): Users {
    const catalog = new CommandCatalog(COMMANDS.commands);
    // Connections are closed after core's callback has returned.
    const onRevoked = (): void => queueMicrotask(() => this.#closeRevoked());
    return new Users({ member, events, catalog, initialPassword, file, onRevoked, arm: () => this.arm() });
  }

  /** Starts listening and resolves to the bound port. Port 0 picks a free port. */
  async listen(host: string, port: number): Promise<number> {
    this.port = await this.#listener.listen(host, port, this.events);
    this.startedMs = Date.now();
    this.#sweeper = setInterval(() => this.sweep(), SWEEP_MS).unref();
    this.#traffic.start();
    return this.port;
  }

  /**
   * Drains clients before a planned stop: accepts no new connections, and ends each open connection between
   * two requests. Resolves when all have ended, or after `msMax`.
   */
  leave(msMax: number): Promise<void> {
    let notice: Bytes | null = null;
    const slotsMigrated = (): Bytes | null => (notice ??= slotsMigratedNotice(this.cluster, this.member.id));
    for (const connection of this.#connections)
      if (!this.#local.has(connection)) connection.leave(slotsMigrated);
    return new Promise((resolve) => {
      const timer = setTimeout(() => {
        const { size } = this.#connections;
        const text = `${size} connections were still open ${msMax} ms after shutdown began; their next requests may fail`;
        this.events.event("warn", "drain-timeout", text, { connections: size });
        resolve();
      }, msMax);
      this.#listener.close(() => {
        clearTimeout(timer);
        resolve();
      });
    });
  }

  /** Stops listening, and closes each connection once its commands are answered, or after `graceMs`. */
  close(graceMs = CLOSE_GRACE_MS): Promise<void> {
    for (const connection of this.#connections) connection.closeAfterReplies();
    const timer = setTimeout(() => {
      for (const connection of this.#connections) connection.destroy();
    }, graceMs);
    return new Promise((resolve) => {
      this.#listener.close(() => {
        clearTimeout(timer);
        if (this.#sweeper !== null) clearInterval(this.#sweeper);
        this.#traffic.stop();
        this.auditLog.flush();
        resolve(this.users.save());
      });
    });
  }

  /** After each event-loop iteration: enforces the memory budgets, sends replies and resumes waiters. */
  flush(): void {
    this.meter.onIterationEnd();
    evictOverBudget(this, this.#holders);
    this.shares.end();
    this.reads.endIteration();
    const nowMs = this.nowMs();
    this.fairShare.onIterationEnd(nowMs, this.shares.hasLightClients(nowMs));
    // Send finished replies first, so that they do not wait while other connections are resumed.
    this.#send();
    if (!this.shares.resumeSome()) return;
    // Schedule another iteration: the member starts the requests of the resumed connections only then.
    this.iteration.arm();
    this.meter.clock.invalidate();
    this.#send();
  }

  #send(): void {
    const dirty = this.#dirty;
    if (dirty.length === 0) return;
    this.#dirty = [];
    for (const each of dirty) each.flush();
  }

  sessions(): Iterable<Session> {
    return this.#connections;
  }

  /**
   * Opens a connection over `pipe` for the client at `socket`, which speaks HTTP. It counts like any other,
   * and so does the memory of `holder`. `ageMs` gives the age of the current request. Returns an error reply
   * if the connection limit is reached.
   */
  openLocal(pipe: Duplex, socket: Socket, holder: BudgetHolder, ageMs: () => number): Session | string {
    if (this.port === 0) return "LOADING this member is starting; try another member";
    if (!this.#hasCapacity()) {
      this.disconnects.refused("maxConnections", this.#fullText, addressOf(socket));
      return `OVERLOADED ${this.#fullText}; nothing was done`;
    }
    const connection = this.open(pipe, socket);
    connection.input.httpAgeMs = ageMs;
    this.#local.set(connection, holder);
    return connection;
  }

  /**
   * Enforces the input budget at once, because a single iteration can read megabytes from every connection.
   */
  onInput(): void {
    if (this.budgets.unfinished.isOver) evictOverBudget(this, this.#holders);
    this.arm();
  }

  arm(): void {
    this.iteration.arm();
  }

  later(waiting: Resumable, lane: Lane = "heavy"): void {
    this.shares.lanes[lane].push(waiting);
    this.iteration.arm();
  }

  dirty(connection: Flushable): void {
    this.#dirty.push(connection);
    this.iteration.arm();
  }

  closing(reason: CloseReason, text: string, address: string): void {
    this.stats.connectionsClosed++;
    this.disconnects.closed(reason, text, address);
  }

  /** Runs periodically: expires queued scans, counts and reads, and closes timed-out connections. */
  sweep(): void {
    const nowMs = this.nowMs();
    this.scanQueues.lists.sweep(nowMs);
    this.scanQueues.pages.sweep(nowMs);
    this.counts.sweep(nowMs);
    this.reads.endIteration();
    this.fairShare.sweep();
    this.statistics.sweep(nowMs);
    this.#closeRevoked();
    this.#dismiss();
    const lateMs = this.member.lateMs();
    for (const connection of this.#connections) {
      connection.sweep(nowMs, lateMs);
      // After a pause of this process, serve the sockets before blaming their clients for a delay.
      const limit = lateMs > 2 * SWEEP_MS ? null : connection.overdue(nowMs);
      if (limit === null) continue;
      const passed = `${this.limits[limit]} ms (${limit})`;
      if (limit === "receiveTimeoutMs") {
        connection.refuseUnfinished(limit, `ERR request was not fully received within ${passed}`);
      } else if (limit === "sendTimeoutMs") {
        connection.closeNow(limit, `client has not read any replies for ${passed}`);
      } else {
        connection.closeNow(limit, `client has been idle for ${passed}`);
      }
    }
  }

  #dismiss(): void {
    const namespaces = this.#dismissals.due(SWEEP_MS);
    if (namespaces.length === 0) return;
    for (const connection of this.#connections)
      if (namespaces.includes(connection.namespace) && !this.#local.has(connection)) connection.dismiss();
  }

  /** Closes connections whose credential was revoked, so that their clients reconnect with a current one. */
  #closeRevoked(): void {
    for (const connection of this.#connections) {
      const { user, guest, login } = connection;
      // HTTP authenticates each request anew. A client that changes its password must get the reply.
      if (login.isChanging || this.#local.has(connection)) continue;
      // A revoked certificate has no permissions. A new connection stays briefly, to be told why.
      if (user.certificate !== undefined && Date.now() - connection.connectedMs < REVOKED_GRACE_MS) continue;
      if (user.isRevoked === true || guest.isRevoked === true)
        connection.closeNow("revoked", `the login of user ${user.name} is no longer valid`);
    }
  }

  #onSocket(socket: Socket): void {
    if (this.#hasCapacity()) this.open(socket, socket);
    else {
      // A destroyed socket no longer reports its address.
      const address = addressOf(socket);
      const limit = this.#listener.reject(socket) ? "maxConnections" : "rejectingMax";
      this.disconnects.refused(limit, this.#fullText, address);
    }
  }

  /** Counts a new client, and returns whether `maxConnections` admits it. */
  #hasCapacity(): boolean {
    if (this.#connections.size >= this.limits.maxConnections) this.#closeUnauthenticated();
    const hasCapacity = this.#connections.size < this.limits.maxConnections;
    this.stats.connectionsReceived++;
    if (!hasCapacity) this.stats.connectionsRefused++;
    return hasCapacity;
  }

  /** Closes the oldest connection that has not logged in, so that idle connections cannot lock users out. */
  #closeUnauthenticated(): void {
    for (const oldest of this.#unauthenticated) {
      this.#unauthenticated.delete(oldest);
      if (oldest.user.permissions?.isKnown !== false) continue;
      const text = `client has not authenticated, and ${this.#fullText}`;
      (this.#local.get(oldest) ?? oldest).closeNow("unauthenticated", text);
      oldest.destroy();
      return;
    }
  }

  get #fullText(): string {
    return `the limit of ${this.limits.maxConnections} connections has been reached (maxConnections)`;
  }

  open(
    stream: Duplex,
    socket: Socket,
    namespace = defaultNamespace(this.member.topology).id,
    guest = certifiedUser(socket, this),
  ): Connection {
    const onGone = (gone: Connection): void => this.#onGone(gone);
    const connection = new Connection(this, stream, socket, this.#nextId++, namespace, guest, onGone);
    this.#connections.add(connection);
    if (guest.permissions?.isKnown === false) this.#unauthenticated.add(connection);
    this.stats.connections++;
    return connection;
  }

  #onGone(connection: Connection): void {
    if (this.#connections.delete(connection)) this.stats.connections--;
    this.#local.delete(connection);
    this.#unauthenticated.delete(connection);
    this.scanQueues.lists.remove(connection.id);
    this.scanQueues.pages.remove(connection.id);
    this.counts.remove(connection.id);
  }
}

function addressOf({ remoteAddress = "", remotePort = 0 }: Socket): string {
  return socketAddress(remoteAddress, remotePort);
}
