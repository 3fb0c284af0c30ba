/** Starts the RESP and HTTP frontends of a member, and the watchers of its process. */
import { join } from "node:path";
import type { Member, MemberId } from "@kvorum/core";
import type { MemberConfig } from "./config/member-config.ts";
import type { Credentials } from "./credentials.ts";
import { DataSize } from "./environment/data-size.ts";
import type { FreeDisk } from "./environment/free-disk.ts";
import { HttpAccess } from "./http/http-access.ts";
import { HttpServer } from "./http/server.ts";
import type { Listen } from "./listen.ts";
import { hostStatus, type HostStatus } from "./observability/host-status.ts";
import type { Log } from "./observability/log.ts";
import { LoopWatch } from "./observability/loop-watch.ts";
import { metricsText } from "./metrics/metrics.ts";
import { RELEASE } from "./release.ts";
import { RespServer } from "./resp/server.ts";
import { refusals } from "./observability/refusals.ts";
import { USERS_FILE } from "./storage/own-place.ts";
import type { Compactor } from "./storage/space-reclaimer.ts";
import { clientDoor, type DoorMaker } from "./tls/client-door.ts";
import type { Turn } from "./transport/turn.ts";

interface FrontendParts {
  readonly config: MemberConfig;
  readonly credentials: Credentials;
  readonly log: Log;
  readonly turn: Turn;
  readonly member: Member;
  readonly disk: FreeDisk;
  readonly engine: { readonly hasCorruptBlock: boolean };
  readonly space: Compactor;
  /** Bytes on the wire by member, as `TcpTransport.carried`. */
  readonly carried: () => ReadonlyMap<MemberId, number>;
}

export class Frontends {
  readonly #config: MemberConfig;
  readonly #resp: RespServer;
  readonly #http: HttpServer;
  readonly #data: DataSize;
  readonly #loop: LoopWatch;

  /** Adds the end of RESP's turn to the turn; nothing listens yet. */
  constructor({ config, credentials, log, turn, member, disk, engine, carried, space }: FrontendParts) {
    const { certificates, firstPassword } = credentials;
    const data = new DataSize(config.dir);
    const loop = new LoopWatch(log);
    const { slowRequestMs, allowFlush, clients: limits, insecure } = config;
    const host = (): HostStatus =>
      hostStatus({ release: RELEASE, disk, data, engine, loop, insecure, certificates });
    const doorOf = (listener: "redis" | "http"): DoorMaker | null =>
      certificates === null || config.tls === null
        ? null
        : clientDoor(certificates, config.tls, refusals(log, listener));
    const resp = new RespServer({
      member,
      turn,
      events: log,
      host,
      space,
      slowRequestMs,
      allowFlush,
      limits,
      door: doorOf("redis"),
      firstPassword,
      usersFile: join(config.dir, USERS_FILE),
    });
    turn.add(() => resp.flush());
    const metrics = (): Promise<string> =>
      metricsText({ member, resp, http: this.#http, loop, host, carried });
    this.#config = config;
    this.#data = data;
    this.#loop = loop;
    this.#resp = resp;
    const access = new HttpAccess(resp.users, resp.logins);
    this.#http = new HttpServer({ member, events: log, metrics, access, certificates, door: doorOf("http") });
  }

  /** Probes and metrics, from the start. */
  async listenHttp(begin: Listen): Promise<void> {
    const { http } = this.#config.listen;
    await begin("http", http, ({ host, port }) => this.#http.listen(host, port));
  }

  async listenResp(begin: Listen): Promise<void> {
    const { resp } = this.#config.listen;
    // The copy on disk may still have users that were deleted while this member was down.
    await this.#resp.users.start();
    await begin("redis", resp, ({ host, port }) => this.#resp.listen(host, port));
  }

  /** Clients go elsewhere, without losing a request where they let us. HTTP says that the member leaves. */
  leave(msMax: number): Promise<void> {
    return this.#resp.leave(msMax);
  }

  /** Clients are answered what they have asked. */
  async close(): Promise<void> {
    this.#data.stop();
    this.#loop.stop();
    await Promise.all([this.#resp.close(), this.#http.close()]);
  }
}
