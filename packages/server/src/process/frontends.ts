/** Starts the RESP and HTTP frontends of a member, and the watchers of its process. */
import { join } from "node:path";
import { type Member, type MemberId, SLOTS } from "@kvorum/core";
import type { MemberConfig } from "../config/member-config.ts";
import { clientBuffersOf } from "../config/memory.ts";
import type { Credentials } from "../startup/credentials.ts";
import type { RocksEngine } from "../storage/rocks-engine.ts";
import { DataSize } from "../environment/data-size.ts";
import type { FreeDisk } from "../environment/free-disk.ts";
import { type UsageSource, UsageWatch } from "../environment/usage-watch.ts";
import { HttpAuthenticator } from "../http/authenticator.ts";
import { HttpServer } from "../http/server.ts";
import type { Listen } from "../startup/listen.ts";
import { processStatus, type HostStatus } from "../observability/host-status.ts";
import type { Log } from "../observability/log.ts";
import { LoopWatch } from "../observability/loop-watch.ts";
import { carriedByRegion, metricsText } from "../metrics/metrics.ts";
import { RELEASE } from "./release.ts";
import { RespServer } from "../resp/server.ts";
import { refusals } from "../observability/refusals.ts";
import type { ConnectionLimits } from "../storage/open-files.ts";
import { USERS_FILE } from "../storage/copy-marker.ts";
import type { RedisPrograms } from "../programs/programs.ts";
import type { Compactor } from "../storage/space-reclaimer.ts";
import { clientTlsAcceptor, type TlsAcceptorFactory } from "../tls/client-acceptor.ts";
import type { IterationScheduler } from "../transport/iteration-scheduler.ts";
import { warmUp } from "../startup/warm-up.ts";

interface FrontendDeps {
  readonly config: MemberConfig;
  readonly credentials: Credentials;
  readonly log: Log;
  readonly iteration: IterationScheduler;
  readonly member: Member;
  readonly disk: FreeDisk;
  readonly engine: UsageSource & Pick<RocksEngine, "hasCorruptBlock" | "tableBytes" | "bufferBytes">;
  readonly space: Compactor;
  readonly programs: RedisPrograms;
  readonly connections: ConnectionLimits;
  /** Returns the bytes sent and received on links to each peer; see `TcpTransport.carried`. */
  readonly carried: () => ReadonlyMap<MemberId, number>;
}

export class Frontends {
  readonly #config: MemberConfig;
  readonly #resp: RespServer;
  readonly #auth: HttpAuthenticator;
  readonly #http: HttpServer;
  readonly #watchers: readonly { stop(): void }[];

  /** Builds both servers, and has RESP replies flushed after each iteration. Does not listen yet. */
  constructor({
    config,
    credentials,
    log,
    iteration,
    member,
    disk,
    engine,
    carried,
    space,
    programs,
    connections,
  }: FrontendDeps) {
    const { certificates, initialPassword } = credentials;
    const { host, loop, watchers } = watchHost({ config, credentials, log, member, disk, engine });
    const { slowRequestMs } = config.log;
    const { allowFlush, redisMode } = config;
    const limits = { ...config.clients, ...clientBuffersOf(config.memoryBytes) };
    const tlsAcceptorFor = (listener: "redis" | "http"): TlsAcceptorFactory | null =>
      certificates === null || config.tls === null
        ? null
        : clientTlsAcceptor(
            certificates,
            config.tls,
            refusals(log, listener),
            connections.handshakes,
            listener === "redis",
          );
    const common = {
      member,
      programs,
      iteration,
      events: log,
      host,
      space,
      slowRequestMs,
      allowFlush,
      redisMode,
    };
    const resp = new RespServer({
      ...common,
      recentEvents: () => log.recent.list(),
      limits: { ...limits, maxConnections: connections.clients, rejectingMax: connections.rejecting },
      tlsAcceptor: tlsAcceptorFor("redis"),
      acceptsUserCertificates: config.tls !== null && config.tls.clientCertificates !== "none",
      initialPassword,
      usersFile: join(config.dir, USERS_FILE),
    });
    iteration.add(() => resp.flush());
    const byRegion = carriedByRegion(member, carried);
    const metrics = (): Promise<string> =>
      metricsText({ member, resp, http: this.#http, loop, host, carried: byRegion });
    this.#config = config;
    this.#watchers = watchers;
    this.#resp = resp;
    this.#auth = new HttpAuthenticator(resp);
    const http = {
      member,
      iteration,
      events: log,
      metrics,
      certificates,
      limits: { requestMs: limits.receiveTimeoutMs, unauthenticatedMax: connections.httpUnauthenticated },
    };
    this.#http = new HttpServer({ ...http, auth: this.#auth, tlsAcceptor: tlsAcceptorFor("http") });
  }

  /** Opens the HTTP port early in startup, so that probes and metrics work before clients are taken. */
  async listenHttp(begin: Listen): Promise<void> {
    const { http } = this.#config.listen;
    await begin("http", http, ({ host, port }) => this.#http.listen(host, port));
  }

  get hasAlternatives(): boolean {
    return this.#resp.cluster.alternatives().length > 0;
  }

  async warmUp(log: Log, isStopRequested: () => boolean): Promise<void> {
    const beganMs = performance.now();
    const requests = await warmUp(this.#resp, isStopRequested);
    const ms = Math.round(performance.now() - beganMs);
    if (!isStopRequested()) log.lifecycle("warmed-up", "the member has warmed up", { requests, ms });
  }

  async listenResp(begin: Listen): Promise<void> {
    const { resp } = this.#config.listen;
    await begin("redis", resp, ({ host, port }) => this.#resp.listen(host, port));
  }

  /**
   * Drains clients before a planned stop, closing each connection between two requests where possible. Waits
   * at most `msMax`. The HTTP port stays open and reports that the member is leaving.
   */
  async leave(msMax: number): Promise<void> {
    await Promise.all([this.#resp.leave(msMax), this.#auth.leave(msMax)]);
  }

  /** Stops the watchers and closes both servers. RESP requests in flight are answered first. */
  async close(): Promise<void> {
    for (const watcher of this.#watchers) watcher.stop();
    await Promise.all([this.#resp.close(), this.#http.close()]);
  }
}

/** Starts the watchers of the process. `host` returns their latest measurements. */
function watchHost(
  deps: Pick<FrontendDeps, "config" | "credentials" | "log" | "member" | "disk" | "engine">,
) {
  const { config, credentials, log, member, disk, engine } = deps;
  const directory = new DataSize(config.dir, engine);
  const loop = new LoopWatch(log);
  const usage = new UsageWatch(engine);
  const host = (): HostStatus => ({
    release: RELEASE,
    ...processStatus(),
    usage: usage.latest,
    diskFreeBytes: disk.bytes,
    diskTotalBytes: disk.totalBytes,
    dataBytes: member.slotCounts.bytesOf({ first: 0, last: SLOTS - 1 }),
    directoryBytes: directory.bytes,
    hasCorruptBlock: engine.hasCorruptBlock,
    loopStalls: loop.stalls,
    insecure: config.insecure,
    certificate: credentials.certificates?.status() ?? null,
  });
  return { host, loop, watchers: [directory, loop, usage] };
}
