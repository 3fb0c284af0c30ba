/**
 * Holds a listener's new connections until their TLS handshake is done. Before its first byte, a connection
 * costs only a socket. Pending connections are limited in time and number; beyond the limit, the oldest is
 * closed.
 *
 * A port serves both TLS and plain connections, and distinguishes them by the first byte, so a running
 * cluster can adopt TLS through rolling restarts. Certificate files are reloaded when they change. TLS
 * session resumption is off, because it would let a client reconnect after its certificate has expired.
 *
 * When a member fails, all its clients connect to the others at once. Node accepts one connection each time
 * it polls the sockets, and a busy member polls only a few dozen times a second. Left alone, every connection
 * would wait in the kernel's queue until its client has given up, and the member would shake hands only with
 * clients that have left. Three rules prevent this:
 *
 * - An iteration accepts up to 32 connections.
 * - The kernel's queue is four iterations long. The kernel drops further attempts, which costs the member
 *   nothing, and the clients repeat them. A much shorter queue would delay ordinary bursts, such as the start
 *   of a connection pool.
 * - An iteration starts at most four TLS handshakes per port, those of the newest connections. Their clients
 *   have the most time left. More handshakes would take the CPU from the clients that are already connected,
 *   and delay heartbeats.
 */
import type { Socket } from "node:net";
import { createServer, type Server, type TLSSocket, type TlsOptions } from "node:tls";
import type { Certificates } from "./certificates.ts";
import { reasonOf, rejectionOf } from "./reasons.ts";

export interface TlsAcceptorDeps {
  readonly certificates: Certificates;
  /** The event loop's scheduler, at the end of whose iterations handshakes start. */
  readonly iteration: { add(step: () => void): void; arm(): void };
  readonly options: Pick<TlsOptions, "requestCert" | "rejectUnauthorized" | "minVersion">;
  readonly pendingMax: number;
  readonly handshakeMsMax: number;
  /** Receives each connection that has completed its handshake, and takes over reading from it. */
  readonly onSecure: (socket: TLSSocket) => void;
  /** Receives connections that do not speak TLS. If null, they are closed. */
  readonly onPlain: ((socket: Socket) => void) | null;
  /** Called for each rejected connection, possibly very often. */
  readonly onRefused: (reason: string, address: string) => void;
}

/** The first byte of a TLS connection: a handshake record. */
const HANDSHAKE = 0x16;

/** How many handshakes start in one iteration. Each takes about a millisecond of CPU time. */
export const HANDSHAKES_PER_ITERATION = 4;

const HUNG_UP =
  "the remote side disconnected during the TLS handshake, possibly because it rejected this member's certificate; check its log";

export class TlsAcceptor {
  readonly #deps: TlsAcceptorDeps;
  readonly #server: Server;
  /** Unfinished connections, oldest first. Keyed by addresses, because the TLS socket is another object. */
  readonly #pending = new Map<string, Socket>();
  /** Connections that have asked for a handshake, oldest first, each with the function that starts it. */
  readonly #waiting = new Map<Socket, () => void>();
  #isClosed = false;

  constructor(deps: TlsAcceptorDeps) {
    const { certificates, options, handshakeMsMax } = deps;
    this.#deps = deps;
    const tlsOptions = (): TlsOptions => ({ ...certificates.options, ...options });
    const server = createServer({ ...tlsOptions(), handshakeTimeout: handshakeMsMax });
    certificates.onChanged(() => server.setSecureContext(tlsOptions()));
    server.on("secureConnection", (socket) => {
      this.#pending.delete(endsOf(socket));
      certificates.track(socket);
      deps.onSecure(socket);
    });
    server.on("tlsClientError", (error, socket) => {
      const reason = rejectionOf(socket) ?? (error.message === "socket hang up" ? HUNG_UP : reasonOf(error));
      if (!this.#isClosed) deps.onRefused(reason, socket.remoteAddress ?? "");
      socket.destroy();
    });
    this.#server = server;
    deps.iteration.add(() => this.#startHandshakes());
  }

  accept(socket: Socket): void {
    if (this.#isClosed) {
      socket.destroy();
      return;
    }
    const { pendingMax, handshakeMsMax, onPlain, onRefused } = this.#deps;
    const pending = this.#pending;
    for (const [ends, oldest] of pending) {
      if (pending.size < pendingMax) break;
      pending.delete(ends);
      oldest.destroy();
    }
    const ends = endsOf(socket);
    const address = socket.remoteAddress ?? "";
    pending.set(ends, socket);
    const timer = setTimeout(() => socket.destroy(), handshakeMsMax);
    socket.on("error", () => undefined);
    socket.once("close", () => {
      clearTimeout(timer);
      this.#waiting.delete(socket);
      if (pending.get(ends) === socket) pending.delete(ends);
    });
    const onEnd = (): void => void socket.destroy();
    socket.once("end", onEnd);
    socket.once("data", (chunk: Buffer) => {
      socket.off("end", onEnd);
      socket.pause();
      socket.unshift(chunk);
      if (chunk[0] === HANDSHAKE) {
        this.#waiting.set(socket, () => {
          clearTimeout(timer);
          this.#server.emit("connection", socket);
        });
        this.#deps.iteration.arm();
        return;
      }
      clearTimeout(timer);
      pending.delete(ends);
      if (onPlain === null) {
        onRefused("the remote side is not using TLS", address);
        socket.destroy();
        return;
      }
      onPlain(socket);
      socket.resume();
    });
  }

  #startHandshakes(): void {
    if (this.#waiting.size === 0) return;
    for (const [socket, start] of [...this.#waiting].slice(-HANDSHAKES_PER_ITERATION)) {
      this.#waiting.delete(socket);
      if (!socket.destroyed) start();
    }
    if (this.#waiting.size > 0) this.#deps.iteration.arm();
  }

  /** Closes all pending connections and rejects further ones. */
  close(): void {
    this.#isClosed = true;
    for (const socket of this.#pending.values()) socket.destroy();
    this.#pending.clear();
  }
}

function endsOf({ remoteAddress, remotePort, localAddress, localPort }: Socket): string {
  return `${remoteAddress} ${remotePort} ${localAddress} ${localPort}`;
}
