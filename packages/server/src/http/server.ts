/** The read-only HTTP frontend: health, readiness and metrics. Its errors are logged and never propagate to the member. */
import type { IncomingMessage, Server } from "node:http";
import type { Socket } from "node:net";
import { fastify, type FastifyInstance, type FastifyReply, type FastifyRequest } from "fastify";
import type { Events, MemberApi } from "@kvorum/core";
import { EXPOSITION_TYPE } from "../observability/exposition.ts";
import { Rarely } from "../observability/rarely.ts";
import type { Certificates } from "../tls/certificates.ts";
import type { DoorMaker } from "../tls/client-door.ts";
import type { HttpAccess } from "./http-access.ts";
import { isOwnHost } from "./host-check.ts";
import { HTTP_LIMITS, type HttpLimits } from "./limits.ts";
import { PROBLEM_TYPE, problemText } from "./problem.ts";
import { readiness } from "./readiness.ts";

export interface HttpServerOptions {
  readonly member: MemberApi;
  readonly events: Events;
  /** Renders the body of `/metrics`. */
  readonly metrics: () => Promise<string>;
  /** Authenticates requests for metrics and readiness details. If omitted, everybody may read them. */
  readonly access?: HttpAccess;
  /** This member's certificates. `/readyz` reports a restart as unsafe while their files are unusable. */
  readonly certificates?: Pick<Certificates, "status"> | null;
  /** Terminates TLS in front of the HTTP server. Null for plain HTTP. */
  readonly door?: DoorMaker | null;
  readonly limits?: Partial<HttpLimits>;
}

const METHODS = "GET, HEAD";
const PATHS: readonly string[] = ["/healthz", "/metrics", "/readyz"];
const PATHS_TEXT =
  "here are /healthz (does it live?), /readyz (may it get traffic?) and /metrics (for Prometheus)";

export class HttpServer {
  readonly #member: MemberApi;
  readonly #events: Events;
  readonly #metrics: () => Promise<string>;
  readonly #limits: HttpLimits;
  readonly #access: HttpAccess | null;
  readonly #certificates: Pick<Certificates, "status"> | null;
  readonly #door: ReturnType<DoorMaker> | null;
  readonly #app: FastifyInstance;
  readonly #rarely = new Rarely();
  /** Number of connections dropped because `connectionsMax` was reached. */
  refused = 0;
  #kept: Promise<string> | null = null;
  #keptUntilMs = 0;

  constructor(options: HttpServerOptions) {
    this.#member = options.member;
    this.#events = options.events;
    this.#metrics = options.metrics;
    this.#limits = { ...HTTP_LIMITS, ...options.limits };
    this.#access = options.access ?? null;
    this.#certificates = options.certificates ?? null;
    this.#app = this.#compose();
    this.#door = options.door ? putBehind(options.door, this.#app.server) : null;
  }

  /** Resolves to the bound port, which the system chooses if `port` is 0. Rejects with the system's error. */
  async listen(host: string, port: number): Promise<number> {
    await this.#app.listen({ host, port });
    const address = this.#app.server.address();
    return typeof address === "object" && address !== null ? address.port : port;
  }

  /** Closes the listener and all connections. Never rejects. */
  async close(): Promise<void> {
    // Close unfinished TLS handshakes first, because the server's `close` would wait for those sockets too.
    this.#door?.close();
    try {
      await this.#app.close();
    } catch (error) {
      this.#tell(error);
    }
  }

  #compose(): FastifyInstance {
    const limits = this.#limits;
    const app = fastify({
      logger: false,
      forceCloseConnections: true,
      bodyLimit: 1,
      connectionTimeout: limits.silentMs,
      keepAliveTimeout: limits.idleMs,
      requestTimeout: limits.requestMs,
      maxRequestsPerSocket: limits.requestsPerConnectionMax,
      http: {
        headersTimeout: limits.headersMs,
        connectionsCheckingInterval: limits.lookEveryMs,
        maxHeaderSize: limits.headerBytesMax,
      },
      clientErrorHandler: (_error, socket) => refuseBrokenRequest(socket),
      frameworkErrors: (_error, _request, reply) => {
        sendProblem(reply, 400, "the address of the request cannot be read");
      },
    });
    this.#bound(app.server);
    app.addHook("onRequest", async (request, reply) => this.#screen(request, reply));
    app.get("/healthz", async (_request, reply) => reply.type("text/plain").send("ok\n"));
    app.get("/readyz", async (request, reply) =>
      this.#sendReadiness(request, reply, await this.#isKnown(request)),
    );
    app.get("/metrics", async (request, reply) => {
      if (await this.#isKnown(request)) return reply.type(EXPOSITION_TYPE).send(await this.#page());
      void reply.header("www-authenticate", 'Basic realm="kvorum"');
      return sendProblem(reply, 401, "this page needs the name and password of a user that may run INFO");
    });
    // Fallback only: `#screen` has already answered requests for unknown paths.
    app.setNotFoundHandler(async (_request, reply) => sendProblem(reply, 404, PATHS_TEXT));
    app.setErrorHandler(async (error, _request, reply) => {
      this.#tell(error);
      return sendProblem(reply, 500, "this page could not be made; the log of the member says why");
    });
    return app;
  }

  #bound(server: Server): void {
    server.maxConnections = this.#limits.connectionsMax;
    server.maxHeadersCount = this.#limits.headersMax;
    server.on("drop", () => this.refused++);
    server.on("error", (error) => this.#tell(error));
  }

  /** Rejects a request with a wrong host, path or method, or with a body, before any of the body is read. */
  #screen(request: FastifyRequest, reply: FastifyReply): FastifyReply | undefined {
    void reply.headers({ "cache-control": "no-store", "x-content-type-options": "nosniff" });
    const path = request.url.split("?", 1)[0] ?? "";
    const hosts = this.#member.topology.members.flatMap(({ peer, resp, http }) => [peer, resp, http]);
    const names = new Set(hosts.map(({ host }) => host.toLowerCase()));
    if (!isOwnHost(request.headers.host, names))
      return sendProblem(
        reply,
        421,
        "ask by an IP address, by localhost, or by a name that the configuration has",
      );
    if (!PATHS.includes(path)) return sendProblem(reply, 404, `there is nothing at this path; ${PATHS_TEXT}`);
    if (request.method !== "GET" && request.method !== "HEAD") {
      void reply.header("allow", METHODS);
      return sendProblem(reply, 405, `${path} can be read, with ${METHODS}`);
    }
    if (hasBody(request.raw)) return sendProblem(reply, 413, "a request has no body here");
    return undefined;
  }

  #sendReadiness(request: FastifyRequest, reply: FastifyReply, isKnown: boolean): FastifyReply {
    const wanted = new URLSearchParams(request.url.split("?")[1] ?? "").get("for") ?? "traffic";
    if (wanted !== "traffic" && wanted !== "restart")
      return sendProblem(reply, 400, "for is traffic (the default) or restart");
    const found = readiness(this.#member, wanted, this.#certificates?.status());
    return reply
      .code(found.ready ? 200 : 503)
      .type("application/json")
      .send(`${JSON.stringify(isKnown ? found : { ready: found.ready, for: wanted })}\n`);
  }

  async #isKnown(request: FastifyRequest): Promise<boolean> {
    return this.#access === null || this.#access.mayRead(request.headers.authorization, request.ip);
  }

  /** The body of `/metrics`, cached for `metricsKeptMs`. */
  #page(): Promise<string> {
    const nowMs = performance.now();
    if (this.#kept === null || nowMs >= this.#keptUntilMs) {
      this.#kept = this.#metrics();
      this.#keptUntilMs = nowMs + this.#limits.metricsKeptMs;
    }
    return this.#kept;
  }

  #tell(error: unknown): void {
    const others = this.#rarely.admit(performance.now());
    if (others === null) return;
    const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
    this.#events.event("error", "http-error", text, { others });
  }
}

function sendProblem(reply: FastifyReply, status: number, detail: string): FastifyReply {
  // Close the connection, so that an unread body of the rejected request is never read.
  if (status !== 404 && status !== 500) void reply.header("connection", "close");
  const more = status === 404 ? { paths: PATHS } : {};
  return reply
    .code(status)
    .type(PROBLEM_TYPE)
    .send(problemText(status, detail, more));
}

function hasBody({ headers }: IncomingMessage): boolean {
  const length = headers["content-length"];
  return headers["transfer-encoding"] !== undefined || (length !== undefined && length !== "0");
}

/**
 * Answers a malformed, slow or oversized request with 400. Writes to the socket directly, because Node has no request
 * object for it.
 */
function refuseBrokenRequest(socket: Socket): void {
  if (!socket.writable) {
    socket.destroy();
    return;
  }
  const body = problemText(400, "the request is broken, too slow or too large");
  const head = `HTTP/1.1 400 Bad Request\r\ncontent-type: ${PROBLEM_TYPE}\r\ncontent-length: ${Buffer.byteLength(body)}`;
  socket.end(`${head}\r\nconnection: close\r\n\r\n${body}`);
  // Destroy the socket shortly after, in case the client never closes its side.
  setTimeout(() => socket.destroy(), 500).unref();
}

/**
 * Routes the server's accepted sockets through a TLS door, so that the HTTP code sees only connections that the door has admitted.
 */
function putBehind(makeDoor: DoorMaker, server: Server): ReturnType<DoorMaker> {
  const serve = server.listeners("connection");
  server.removeAllListeners("connection");
  const door = makeDoor((socket) => {
    for (const listener of serve) listener.call(server, socket);
  });
  server.on("connection", (socket) => door.accept(socket));
  return door;
}
