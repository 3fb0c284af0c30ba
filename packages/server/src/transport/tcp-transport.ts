/**
 * Implements the `Transport` port over TCP and TLS: dials and accepts connections, moves bytes, and bounds
 * unsent output. Core learns of a connection only after both ends have proven that they belong to the
 * cluster.
 */
import { type Server, type Socket, connect, createServer } from "node:net";
import { connect as connectTls, type TLSSocket } from "node:tls";
import { getSystemErrorMap } from "node:util";
import { NameLookup, type NameOptions } from "@kvorum/client/name-lookup";
import {
  addressText,
  type Address,
  DEFAULT_LIMITS,
  type LinkChannel,
  type LinkId,
  type LinkInputs,
  type LinkWriter,
  type MemberId,
  type PeerCertificate,
  type Transport,
  type DialCode,
} from "@kvorum/core";
import type { Certificates } from "../tls/certificates.ts";
import { rejectionOf, reasonOf } from "../tls/reasons.ts";
import { READ_BYTES, readDirectly } from "./direct-socket.ts";
import { PeerAuthenticator } from "./peer-authenticator.ts";
import { LinkCompression } from "./link-compression.ts";
import { SecretProof, type ProofStep } from "./secret-proof.ts";
import { SendPool } from "./send-pool.ts";
import { TcpLink } from "./tcp-link.ts";
import type { IterationScheduler } from "./iteration-scheduler.ts";
import { certifiedNames, memberCertificateOf } from "../tls/certified-name.ts";

export interface TcpLimits {
  /** Backpressure limit: while a link has more unsent bytes than this, `writer` returns null. */
  readonly unsentBytesMax: number;
  /** Limit on accepted connections that are unauthenticated or unanswered. One more closes the oldest. */
  readonly unauthenticatedMax: number;
  readonly dialMsMax: number;
  /** How long a link that core has closed may take to send its remaining output. */
  readonly closeMsMax: number;
  /** A link whose queued output makes no progress for this long is closed. */
  readonly sendTimeoutMs: number;
}

export const TCP_LIMITS: TcpLimits = {
  unsentBytesMax: DEFAULT_LIMITS.peerUnsentBytesMax,
  // Large enough for all members of a large cluster to dial at once.
  unauthenticatedMax: 256,
  dialMsMax: DEFAULT_LIMITS.handshakeMsMax,
  closeMsMax: 2_000,
  sendTimeoutMs: 30_000,
};

const KEEP_ALIVE_MS = 10_000;
const SWEEP_MS = 1_000;

/** The reason for a failed dial if the peer hangs up during the secret proof, or sends a wrong one. */
const UNPROVEN =
  "cluster secret mismatch: the remote side does not have this cluster's secret, or this member's secret is incorrect; give all members the same secret file (secretFile)";

export interface TcpTransportDeps {
  readonly iteration: IterationScheduler;
  /** The cluster secret, which authenticates plaintext links. If null, only TLS links are allowed. */
  readonly secret: Buffer | null;
  /** If set, peers are dialed over TLS. With `secret`, one without TLS is then dialed in plaintext. */
  readonly certificates?: Certificates | null;
  /** Called, possibly very often, when the other end of a connection fails to authenticate. */
  readonly onRefused?: (reason: string, address: string) => void;
  /** Whether to compress the bulk link to `peer`, because it is in another region. */
  readonly isRemoteRegion?: (peer: MemberId) => boolean;
  /** Configured addresses at which to dial peers instead of their own, such as those of a proxy. */
  readonly overrides: ReadonlyMap<MemberId, Address>;
  readonly names?: NameLookup;
  readonly limits?: Partial<TcpLimits>;
}

export class TcpTransport implements Transport {
  readonly #deps: TcpTransportDeps;
  readonly #limits: TcpLimits;
  readonly #names: NameLookup;
  readonly #links = new Map<LinkId, TcpLink>();
  /** Accepted links that core has not answered yet, in order of arrival. */
  readonly #unidentified = new Set<TcpLink>();
  readonly #authenticator: PeerAuthenticator;
  readonly #dialing = new Map<Socket, MemberId>();
  readonly #overrides: Map<MemberId, Address>;
  /** Peers whose address `setDialAddress` has changed. Their links close at the end of this iteration. */
  readonly #rerouted = new Set<MemberId>();
  readonly #pool = new SendPool();
  readonly #dirty: TcpLink[] = [];
  /** Bytes carried by dialed links that have since closed, by peer. */
  readonly #carried = new Map<MemberId, number>();
  /** All dialed links can share one read buffer, because each read is consumed before the next begins. */
  readonly #readBuffer = new Uint8Array(READ_BYTES);
  readonly #server: Server;
  readonly #sweeper: NodeJS.Timeout;
  #inputs: LinkInputs | null = null;
  #lastId = 0;
  #stopped = false;

  constructor(deps: TcpTransportDeps) {
    this.#deps = deps;
    this.#limits = { ...TCP_LIMITS, ...deps.limits };
    this.#names = deps.names ?? new NameLookup();
    this.#overrides = new Map(deps.overrides);
    const options = { noDelay: true, keepAlive: true, keepAliveInitialDelay: KEEP_ALIVE_MS };
    this.#authenticator = new PeerAuthenticator({
      iteration: deps.iteration,
      secret: deps.secret,
      certificates: deps.certificates ?? null,
      unauthenticatedMax: this.#limits.unauthenticatedMax,
      handshakeMsMax: this.#limits.dialMsMax,
      onMember: (socket, rest, certificate) => this.#admit(socket, rest, certificate),
      onRefused: deps.onRefused ?? (() => undefined),
    });
    this.#server = createServer(options, (socket) => {
      if (this.#stopped) socket.destroy();
      else this.#authenticator.accept(socket);
    });
    this.#sweeper = setInterval(() => this.#sweep(), SWEEP_MS).unref();
  }

  /** Sets the receiver of link events. Call before `listen` and before the first `dial`. */
  attach(inputs: LinkInputs): void {
    this.#inputs = inputs;
  }

  /** Resolves to the bound address. Rejects with the system's error, for example if the port is in use. */
  listen(address: Address): Promise<Address> {
    return new Promise((resolve, reject) => {
      this.#server.once("error", reject);
      this.#server.listen({ host: address.host, port: address.port }, () => {
        this.#server.off("error", reject);
        this.#server.on("error", (error) => this.#deps.iteration.fail(error));
        const bound = this.#server.address();
        const port = bound !== null && typeof bound === "object" ? bound.port : address.port;
        resolve({ host: address.host, port });
      });
    });
  }

  /** Bytes sent and received since the start on links that this member dialed, by peer. */
  carried(): ReadonlyMap<MemberId, number> {
    const all = new Map(this.#carried);
    for (const { peer, carried } of this.#links.values())
      if (peer !== 0) all.set(peer, (all.get(peer) ?? 0) + carried);
    return all;
  }

  /** Closes the listener and all links, after a moment for flushed output. Core gets no further events. */
  stop(): Promise<void> {
    this.#stopped = true;
    clearInterval(this.#sweeper);
    for (const socket of this.#dialing.keys()) socket.destroy();
    this.#authenticator.close();
    for (const link of this.#links.values()) {
      // Drop unflushed output: in mid-iteration it may end in an incomplete frame, which must not be sent.
      link.discard();
      this.#end(link);
      // An open socket would keep the process alive.
      link.socket.unref();
    }
    if (!this.#server.listening) return Promise.resolve();
    return new Promise((resolve) => {
      this.#server.close(() => resolve());
    });
  }

  dial(peer: MemberId, channel: LinkChannel, address: Address): void {
    const { certificates, secret } = this.#deps;
    const at = this.#overrides.get(peer) ?? address;
    if (certificates) this.#connectSecurely(certificates, peer, channel, at);
    else if (secret !== null) this.#connect(secret, peer, channel, at);
  }

  /** Dials `peer` at `address` from now on. Its dialed links close after this iteration, and core redials. */
  setDialAddress(peer: MemberId, address: Address): void {
    this.#overrides.set(peer, address);
    this.#rerouted.add(peer);
    this.#deps.iteration.arm();
  }

  writer(id: LinkId): LinkWriter | null {
    const link = this.#links.get(id);
    if (link === undefined || link.closing || link.unsent > this.#limits.unsentBytesMax) return null;
    if (link.isUnidentified) {
      // Core writes only to identified links, so this one leaves the count of `unauthenticatedMax`.
      link.isUnidentified = false;
      this.#unidentified.delete(link);
    }
    if (!link.dirty) {
      link.dirty = true;
      this.#dirty.push(link);
      this.#deps.iteration.arm();
    }
    return link;
  }

  close(id: LinkId): void {
    const link = this.#links.get(id);
    if (link === undefined || link.closing) return;
    link.flush(performance.now());
    this.#end(link);
  }

  /** Sends this iteration's output, with one write per link. Must run after the member's `onIterationEnd`. */
  flush(): void {
    const dirty = this.#dirty;
    if (dirty.length > 0) {
      const nowMs = performance.now();
      for (const link of dirty) {
        link.dirty = false;
        link.flush(nowMs);
      }
      dirty.length = 0;
    }
    if (this.#rerouted.size > 0) this.#endRerouted();
  }

  #endRerouted(): void {
    for (const link of this.#links.values())
      if (this.#rerouted.has(link.peer) && !link.closing) this.#end(link, "the dial address changed");
    for (const [socket, peer] of this.#dialing) if (this.#rerouted.has(peer)) socket.destroy();
    this.#rerouted.clear();
  }

  #end(link: TcpLink, reason = "closed by this member"): void {
    link.closing = true;
    link.reason = reason;
    link.finish();
    const timer = setTimeout(() => link.socket.destroy(), this.#limits.closeMsMax).unref();
    link.socket.once("close", () => clearTimeout(timer));
  }

  #connectSecurely(certificates: Certificates, peer: MemberId, channel: LinkChannel, address: Address): void {
    const { secret } = this.#deps;
    const socket = dialTls({
      certificates,
      address,
      names: this.#names.connectOptions,
      msMax: this.#limits.dialMsMax,
      onUp: (_socket, certificate) => {
        this.#dialing.delete(socket);
        socket.setNoDelay(true).setKeepAlive(true, KEEP_ALIVE_MS);
        this.#read(this.#add(socket, peer, channel, certificate));
      },
      onFailed: (reason, isPlain) => {
        this.#dialing.delete(socket);
        if (rejectionOf(socket) !== null)
          this.#deps.onRefused?.(`connected to ${addressText(address)}, but ${reason}`, "");
        if (isPlain && secret !== null && !this.#stopped) this.#connect(secret, peer, channel, address);
        else this.#dialFailed(peer, channel, reason, socket.authorizationError ? "CERTIFICATE" : "");
      },
    });
    this.#dialing.set(socket, peer);
  }

  #connect(secret: Buffer, peer: MemberId, channel: LinkChannel, address: Address): void {
    const { dialMsMax } = this.#limits;
    const buffer = this.#readBuffer;
    let link: TcpLink | null = null;
    const callback = (count: number): boolean => {
      const chunk = new Uint8Array(buffer.buffer, 0, count);
      if (link !== null) this.#onRawBytes(link, chunk);
      else onProof(proof.take(chunk));
      return true;
    };
    const options = { noDelay: true, keepAlive: true, keepAliveInitialDelay: KEEP_ALIVE_MS };
    const socket = connect({
      ...address,
      ...options,
      ...this.#names.connectOptions,
      onread: { buffer, callback },
    });
    this.#dialing.set(socket, peer);
    let reason = "closed before the connection was established";
    const proof = new SecretProof(secret, "caller", (bytes) => socket.write(bytes));
    const onProof = (step: ProofStep): void => {
      if (step === "more") return;
      if (step === "refused") {
        reason = UNPROVEN;
        socket.destroy();
        return;
      }
      clearTimeout(timer);
      this.#dialing.delete(socket);
      link = this.#add(socket, peer, channel);
      if (proof.rest.length > 0) this.#onRawBytes(link, proof.rest);
    };
    const timer = setTimeout(() => {
      reason = `no connection to ${addressText(address)} within ${dialMsMax} ms`;
      socket.destroy();
    }, dialMsMax);
    socket.on("error", (error) => {
      // A host name with several addresses fails with an `AggregateError` that has one error per address.
      const each = error instanceof AggregateError ? error.errors.map(String) : [error.message];
      reason = each.join("; ");
    });
    socket.once("close", () => {
      clearTimeout(timer);
      this.#dialing.delete(socket);
      if (link === null) this.#dialFailed(peer, channel, reason);
    });
    socket.once("connect", () => {
      if (socket.localPort === socket.remotePort && socket.localAddress === socket.remoteAddress) {
        // If nothing listens on a local port, the kernel may pick it as our source port (self-connect).
        reason = `no process is listening on ${addressText(address)}`;
        socket.destroy();
        return;
      }
      reason = UNPROVEN;
      proof.start();
    });
  }

  /** Hands an authenticated incoming connection to core, which then finds out which member is calling. */
  #admit(socket: Socket, rest: Uint8Array, certificate: PeerCertificate | undefined): void {
    for (const oldest of this.#unidentified) {
      if (this.#unidentified.size < this.#limits.unauthenticatedMax) break;
      this.#unidentified.delete(oldest);
      oldest.reason = "too many unidentified connections";
      oldest.socket.destroy();
    }
    const link = this.#add(socket, 0, null, certificate);
    if (rest.length > 0) this.#onRawBytes(link, rest);
    this.#read(link);
  }

  #read(link: TcpLink): void {
    if (readDirectly(link.socket, (chunk) => this.#onRawBytes(link, chunk))) return;
    link.socket.on("data", (chunk: Buffer) => {
      this.#onRawBytes(link, new Uint8Array(chunk.buffer, chunk.byteOffset, chunk.length));
    });
  }

  /** Detects the compression preface, decompresses if needed, and passes the socket's bytes to core. */
  #onRawBytes(link: TcpLink, chunk: Uint8Array): void {
    const { first } = link;
    if (first !== null) {
      const begun = first.length === 0 ? chunk : new Uint8Array([...first, ...chunk]);
      link.first = LinkCompression.mayBegin(begun) ? begun.slice() : null;
      if (link.first !== null) return;
      link.compression = LinkCompression.accept(link.socket, begun, (bytes) => this.#received(link, bytes));
      if (link.compression === null) this.#received(link, begun);
    } else if (link.compression !== null) link.compression.take(chunk);
    else this.#received(link, chunk);
  }

  #add(socket: Socket, peer: MemberId, channel: LinkChannel | null, certificate?: PeerCertificate): TcpLink {
    const link = new TcpLink(++this.#lastId, peer, socket, this.#pool);
    this.#links.set(link.id, link);
    const isCompressed = channel === "bulk" && this.#deps.isRemoteRegion?.(peer) === true;
    if (isCompressed) link.compression = LinkCompression.call(socket, (bytes) => this.#received(link, bytes));
    if (link.isUnidentified) this.#unidentified.add(link);
    socket.on("error", (error: NodeJS.ErrnoException) => {
      // The reason appears in the console, so "connection reset by peer" is better than "read ECONNRESET".
      link.reason = getSystemErrorMap().get(error.errno ?? 0)?.[1] ?? reasonOf(error);
    });
    socket.once("close", () => {
      this.#links.delete(link.id);
      if (peer !== 0) this.#carried.set(peer, (this.#carried.get(peer) ?? 0) + link.carried);
      this.#unidentified.delete(link);
      link.closing = true;
      this.#input((inputs) => inputs.onLinkDown(link.id, link.reason));
    });
    this.#input((inputs) => inputs.onLinkUp(link.id, peer, channel, certificate));
    return link;
  }

  #received(link: TcpLink, chunk: Uint8Array): void {
    const inputs = this.#inputs;
    if (link.closing || this.#stopped || inputs === null) return;
    try {
      inputs.onLinkBytes(link.id, chunk);
    } catch (error) {
      this.#deps.iteration.fail(error);
    }
    this.#deps.iteration.arm();
  }

  #dialFailed(peer: MemberId, channel: LinkChannel, reason: string, code?: DialCode): void {
    this.#input((inputs) => inputs.onDialFailed(peer, channel, reason, code));
  }

  /** Delivers an infrequent link event to core. `#received` does so for data, without a closure. */
  #input(call: (inputs: LinkInputs) => void): void {
    const inputs = this.#inputs;
    if (inputs === null || this.#stopped) return;
    try {
      call(inputs);
    } catch (error) {
      this.#deps.iteration.fail(error);
    }
    this.#deps.iteration.arm();
  }

  #sweep(): void {
    const nowMs = performance.now();
    for (const link of this.#links.values()) {
      if (link.stuckMs(nowMs) < this.#limits.sendTimeoutMs) continue;
      link.reason = `the peer has accepted no data for ${this.#limits.sendTimeoutMs} ms`;
      link.socket.destroy();
    }
  }
}

interface TlsDialOptions {
  readonly certificates: Certificates;
  readonly address: Address;
  readonly names: NameOptions;
  readonly msMax: number;
  readonly onUp: (socket: TLSSocket, certificate: PeerCertificate) => void;
  /** Called once on failure. `isPlain` means that the peer reset the connection, as one without TLS does. */
  readonly onFailed: (reason: string, isPlain: boolean) => void;
}

const NO_MEMBER = "the remote certificate does not belong to a member of this cluster";

/**
 * Dials a peer over TLS and checks that it is a member of this cluster. Core, which knows the members' names,
 * checks that it is the intended one.
 */
function dialTls(options: TlsDialOptions): TLSSocket {
  const { certificates, address, msMax, onUp, onFailed } = options;
  const { cluster } = certificates.identity;
  let reason = "closed before the connection was established";
  let isConnected = false;
  let isPlain = false;
  let isUp = false;
  const socket = connectTls({
    ...address,
    ...options.names,
    secureContext: certificates.context,
    // Verify the member name in the certificate instead of the host name, because members can move between
    // machines (design/access.md#certificates).
    servername: "",
    checkServerIdentity: (_host, { subjectaltname }) =>
      certifiedNames(subjectaltname, cluster, "member").length === 0 ? new Error(NO_MEMBER) : undefined,
  });
  const timer = setTimeout(() => {
    reason = `no secure connection to ${addressText(address)} within ${msMax} ms`;
    socket.destroy();
  }, msMax);
  socket.once("connect", () => (isConnected = true));
  socket.on("error", (error: NodeJS.ErrnoException) => {
    // A host name with several addresses fails with an `AggregateError` that has one error per address.
    reason =
      error instanceof AggregateError
        ? error.errors.map(String).join("; ")
        : (rejectionOf(socket) ?? reasonOf(error));
    isPlain = isConnected && error.code === "ECONNRESET";
  });
  socket.once("secureConnect", () => {
    isUp = true;
    clearTimeout(timer);
    certificates.track(socket);
    onUp(socket, memberCertificateOf(socket, cluster));
  });
  socket.once("close", () => {
    clearTimeout(timer);
    if (!isUp) onFailed(reason, isPlain);
  });
  return socket;
}
