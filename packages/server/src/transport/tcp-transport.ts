/**
 * The Transport port over TCP and TLS. It dials, accepts and moves bytes, and bounds what waits. Core learns of a connection
 * only after both ends have proven that they belong to the cluster.
 */
import { type Server, type Socket, connect, createServer } from "node:net";
import {
  addressText,
  type Address,
  DEFAULT_LIMITS,
  type Lane,
  type LinkId,
  type LinkInputs,
  type LinkWriter,
  type MemberId,
  type Transport,
} from "@kvorum/core";
import type { Certificates } from "../tls/certificates.ts";
import { rejectionOf } from "../tls/reasons.ts";
import { READ_BYTES, readDirectly } from "./direct-socket.ts";
import { Entrance } from "./entrance.ts";
import { NameLookup } from "./name-lookup.ts";
import { Packing } from "./packing.ts";
import { callSecurely } from "./secure-call.ts";
import { SecretProof, type ProofStep } from "./secret-proof.ts";
import { SendPool } from "./send-pool.ts";
import { TcpLink } from "./tcp-link.ts";
import type { Turn } from "./turn.ts";

export interface TcpLimits {
  /** A link that holds more than this takes no more until its socket has. */
  readonly unsentBytesMax: number;
  /** Accepted connections that have proven nothing yet, or that core has not answered; one more closes the oldest. */
  readonly strangersMax: number;
  readonly dialMsMax: number;
  /** How long a link that core has closed may take to send the rest. */
  readonly closeMsMax: number;
  /** A socket that takes nothing of what waits for this long is closed. */
  readonly stuckMsMax: number;
}

const TCP_LIMITS: TcpLimits = {
  unsentBytesMax: DEFAULT_LIMITS.peerUnsentBytesMax,
  // All members of a large cluster may call at once.
  strangersMax: 256,
  dialMsMax: DEFAULT_LIMITS.handshakeMsMax,
  closeMsMax: 2_000,
  stuckMsMax: 30_000,
};

const KEEP_ALIVE_MS = 10_000;
const SWEEP_MS = 1_000;

/** Why a dial ends when the other side closes instead of proving anything, or proves something else. */
const UNPROVEN =
  "it does not know this cluster's secret, or this member does not; give all members the same secret file (secretFile)";

export interface TcpTransportParts {
  readonly turn: Turn;
  /** Known only to the members of the cluster. Null: nothing is said without TLS. */
  readonly secret: Buffer | null;
  /** With them, members are called by TLS; those that do not speak it, without, if there is a secret. */
  readonly certificates?: Certificates | null;
  /** A caller, or a member that was called, has not proven that it is one. It may be called very often. */
  readonly onRefused?: (reason: string, address: string) => void;
  /** Whether bulk data to a member is compressed, as it is in another region. */
  readonly isFar?: (peer: MemberId) => boolean;
  /** Where to call some members instead of where they are, by local configuration: a proxy can be put between. */
  readonly overrides: ReadonlyMap<MemberId, Address>;
  readonly names?: NameLookup;
  readonly limits?: Partial<TcpLimits>;
}

export class TcpTransport implements Transport {
  readonly #parts: TcpTransportParts;
  readonly #limits: TcpLimits;
  readonly #names: NameLookup;
  readonly #links = new Map<LinkId, TcpLink>();
  /** In order of their arrival. */
  readonly #strangers = new Set<TcpLink>();
  readonly #entrance: Entrance;
  readonly #dialling = new Map<Socket, MemberId>();
  readonly #overrides: Map<MemberId, Address>;
  /** Peers whose links end with this turn, because they are called another way from now on. */
  readonly #rerouted = new Set<MemberId>();
  readonly #pool = new SendPool();
  readonly #dirty: TcpLink[] = [];
  /** Bytes of links that this member has called and that are gone. */
  readonly #carried = new Map<MemberId, number>();
  /** They have hung up on a packed link before they said anything: another release, perhaps. */
  readonly #unpacked = new Set<MemberId>();
  /** One for all dialled links: what is read is consumed before anything else is read. */
  readonly #readBuffer = new Uint8Array(READ_BYTES);
  readonly #server: Server;
  readonly #sweeper: NodeJS.Timeout;
  #inputs: LinkInputs | null = null;
  #lastId = 0;
  #stopped = false;

  constructor(parts: TcpTransportParts) {
    this.#parts = parts;
    this.#limits = { ...TCP_LIMITS, ...parts.limits };
    this.#names = parts.names ?? new NameLookup();
    this.#overrides = new Map(parts.overrides);
    const options = { noDelay: true, keepAlive: true, keepAliveInitialDelay: KEEP_ALIVE_MS };
    this.#entrance = new Entrance({
      secret: parts.secret,
      certificates: parts.certificates ?? null,
      strangersMax: this.#limits.strangersMax,
      handshakeMsMax: this.#limits.dialMsMax,
      onMember: (socket, rest, certified) => this.#admit(socket, rest, certified),
      onRefused: parts.onRefused ?? (() => undefined),
    });
    this.#server = createServer(options, (socket) => {
      if (this.#stopped) socket.destroy();
      else this.#entrance.accept(socket);
    });
    this.#sweeper = setInterval(() => this.#sweep(), SWEEP_MS).unref();
  }

  /** Who is told of links; before `listen` and before the first dial. */
  attach(inputs: LinkInputs): void {
    this.#inputs = inputs;
  }

  /** Resolves to the address that is listened at, or rejects (in use, not allowed). */
  listen(address: Address): Promise<Address> {
    return new Promise((resolve, reject) => {
      this.#server.once("error", reject);
      this.#server.listen({ host: address.host, port: address.port }, () => {
        this.#server.off("error", reject);
        this.#server.on("error", (error) => this.#parts.turn.fail(error));
        const bound = this.#server.address();
        const port = bound !== null && typeof bound === "object" ? bound.port : address.port;
        resolve({ host: address.host, port });
      });
    });
  }

  /** Bytes on the wire since the start, both ways, of links that this member has called: by whom it called. */
  carried(): ReadonlyMap<MemberId, number> {
    const all = new Map(this.#carried);
    for (const { peer, carried } of this.#links.values())
      if (peer !== 0) all.set(peer, (all.get(peer) ?? 0) + carried);
    return all;
  }

  /** Closes everything; what was flushed may still go out for a moment. Core is told of nothing any more. */
  stop(): Promise<void> {
    this.#stopped = true;
    clearInterval(this.#sweeper);
    for (const socket of this.#dialling.keys()) socket.destroy();
    this.#entrance.close();
    for (const link of this.#links.values()) {
      // A turn may be under way, with an incomplete frame, which must not be sent.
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

  dial(peer: MemberId, lane: Lane, address: Address): void {
    const { certificates, secret } = this.#parts;
    const at = this.#overrides.get(peer) ?? address;
    if (certificates) this.#connectSecurely(certificates, peer, lane, at);
    else if (secret !== null) this.#connect(secret, peer, lane, at);
  }

  /** From now on the peer is called there. Links to it end with this turn, and core calls again. */
  callAt(peer: MemberId, address: Address): void {
    this.#overrides.set(peer, address);
    this.#rerouted.add(peer);
    this.#parts.turn.arm();
  }

  writer(id: LinkId): LinkWriter | null {
    const link = this.#links.get(id);
    if (link === undefined || link.closing || link.unsent > this.#limits.unsentBytesMax) return null;
    if (link.stranger) {
      // Core ignores links that have not identified themselves.
      link.stranger = false;
      this.#strangers.delete(link);
    }
    if (!link.dirty) {
      link.dirty = true;
      this.#dirty.push(link);
      this.#parts.turn.arm();
    }
    return link;
  }

  close(id: LinkId): void {
    const link = this.#links.get(id);
    if (link === undefined || link.closing) return;
    link.flush(performance.now());
    this.#end(link);
  }

  /** At the end of a turn, after the member's own: one write for each socket that was written to. */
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
      if (this.#rerouted.has(link.peer) && !link.closing) this.#end(link, "called another way");
    for (const [socket, peer] of this.#dialling) if (this.#rerouted.has(peer)) socket.destroy();
    this.#rerouted.clear();
  }

  #end(link: TcpLink, reason = "closed here"): void {
    link.closing = true;
    link.reason = reason;
    link.finish();
    const timer = setTimeout(() => link.socket.destroy(), this.#limits.closeMsMax).unref();
    link.socket.once("close", () => clearTimeout(timer));
  }

  #connectSecurely(certificates: Certificates, peer: MemberId, lane: Lane, address: Address): void {
    const { secret } = this.#parts;
    const socket = callSecurely({
      certificates,
      address,
      lookup: this.#names.lookup,
      msMax: this.#limits.dialMsMax,
      onUp: (_socket, certified) => {
        this.#dialling.delete(socket);
        socket.setNoDelay(true).setKeepAlive(true, KEEP_ALIVE_MS);
        this.#read(this.#add(socket, peer, lane, certified));
      },
      onFailed: (reason, isPlain) => {
        this.#dialling.delete(socket);
        if (rejectionOf(socket) !== null)
          this.#parts.onRefused?.(`${addressText(address)} was called, and ${reason}`, "");
        if (isPlain && secret !== null && !this.#stopped) this.#connect(secret, peer, lane, address);
        else this.#dialFailed(peer, lane, reason);
      },
    });
    this.#dialling.set(socket, peer);
  }

  #connect(secret: Buffer, peer: MemberId, lane: Lane, address: Address): void {
    const { dialMsMax } = this.#limits;
    const buffer = this.#readBuffer;
    let link: TcpLink | null = null;
    const callback = (count: number): boolean => {
      const chunk = new Uint8Array(buffer.buffer, 0, count);
      if (link !== null) this.#taken(link, chunk);
      else onProof(proof.take(chunk));
      return true;
    };
    const options = { noDelay: true, keepAlive: true, keepAliveInitialDelay: KEEP_ALIVE_MS };
    const { lookup } = this.#names;
    const socket = connect({ ...address, ...options, lookup, onread: { buffer, callback } });
    this.#dialling.set(socket, peer);
    let reason = "closed before it was up";
    const proof = new SecretProof(secret, "caller", (bytes) => socket.write(bytes));
    const onProof = (step: ProofStep): void => {
      if (step === "more") return;
      if (step === "refused") {
        reason = UNPROVEN;
        socket.destroy();
        return;
      }
      clearTimeout(timer);
      this.#dialling.delete(socket);
      link = this.#add(socket, peer, lane);
      if (proof.rest.length > 0) this.#taken(link, proof.rest);
    };
    const timer = setTimeout(() => {
      reason = `no connection to ${addressText(address)} within ${dialMsMax} ms`;
      socket.destroy();
    }, dialMsMax);
    socket.on("error", (error) => {
      // Of a name with several addresses, each has failed in its own way.
      const each = error instanceof AggregateError ? error.errors.map(String) : [error.message];
      reason = each.join("; ");
    });
    socket.once("close", () => {
      clearTimeout(timer);
      this.#dialling.delete(socket);
      if (link === null) this.#dialFailed(peer, lane, reason);
    });
    socket.once("connect", () => {
      if (socket.localPort === socket.remotePort && socket.localAddress === socket.remoteAddress) {
        // If no process listens, the kernel may choose that very port for our end, and TCP connects it to itself.
        reason = `no process listens at ${addressText(address)}`;
        socket.destroy();
        return;
      }
      reason = UNPROVEN;
      proof.start();
    });
  }

  /** The other side has proven that it belongs to the cluster; core asks it who it is. */
  #admit(socket: Socket, rest: Uint8Array, certified: readonly string[] | undefined): void {
    for (const oldest of this.#strangers) {
      if (this.#strangers.size < this.#limits.strangersMax) break;
      this.#strangers.delete(oldest);
      oldest.reason = "too many connections that have not said who they are";
      oldest.socket.destroy();
    }
    const link = this.#add(socket, 0, null, certified);
    if (rest.length > 0) this.#taken(link, rest);
    this.#read(link);
  }

  #read(link: TcpLink): void {
    if (readDirectly(link.socket, (chunk) => this.#taken(link, chunk))) return;
    link.socket.on("data", (chunk: Buffer) => {
      this.#taken(link, new Uint8Array(chunk.buffer, chunk.byteOffset, chunk.length));
    });
  }

  /** From the socket, as it came. */
  #taken(link: TcpLink, chunk: Uint8Array): void {
    const { first } = link;
    if (first !== null) {
      const begun = first.length === 0 ? chunk : new Uint8Array([...first, ...chunk]);
      link.first = Packing.mayBegin(begun) ? begun.slice() : null;
      if (link.first !== null) return;
      link.packing = Packing.accept(link.socket, begun, (bytes) => this.#received(link, bytes));
      if (link.packing === null) this.#received(link, begun);
    } else if (link.packing !== null) link.packing.take(chunk);
    else this.#received(link, chunk);
  }

  #add(socket: Socket, peer: MemberId, lane: Lane | null, certified?: readonly string[]): TcpLink {
    const link = new TcpLink(++this.#lastId, peer, socket, this.#pool);
    this.#links.set(link.id, link);
    const isPacked = lane === "bulk" && this.#parts.isFar?.(peer) === true && !this.#unpacked.has(peer);
    if (isPacked) link.packing = Packing.call(socket, (bytes) => this.#received(link, bytes));
    const before = socket.bytesRead;
    if (link.stranger) this.#strangers.add(link);
    socket.on("error", (error) => {
      link.reason = error.message;
    });
    socket.once("close", () => {
      this.#links.delete(link.id);
      if (peer !== 0) this.#carried.set(peer, (this.#carried.get(peer) ?? 0) + link.carried);
      if (isPacked && socket.bytesRead === before) this.#unpacked.add(peer);
      else this.#unpacked.delete(peer);
      this.#strangers.delete(link);
      link.closing = true;
      this.#input((inputs) => inputs.onLinkDown(link.id, link.reason));
    });
    this.#input((inputs) => inputs.onLinkUp(link.id, peer, lane, certified));
    return link;
  }

  #received(link: TcpLink, chunk: Uint8Array): void {
    const inputs = this.#inputs;
    if (link.closing || this.#stopped || inputs === null) return;
    try {
      inputs.onLinkBytes(link.id, chunk);
    } catch (error) {
      this.#parts.turn.fail(error);
    }
    this.#parts.turn.arm();
  }

  #dialFailed(peer: MemberId, lane: Lane, reason: string): void {
    this.#input((inputs) => inputs.onDialFailed(peer, lane, reason));
  }

  /** For what is rare enough for a closure. */
  #input(call: (inputs: LinkInputs) => void): void {
    const inputs = this.#inputs;
    if (inputs === null || this.#stopped) return;
    try {
      call(inputs);
    } catch (error) {
      this.#parts.turn.fail(error);
    }
    this.#parts.turn.arm();
  }

  #sweep(): void {
    const nowMs = performance.now();
    for (const link of this.#links.values()) {
      if (link.stuckMs(nowMs) < this.#limits.stuckMsMax) continue;
      link.reason = `it has taken nothing for ${this.#limits.stuckMsMax} ms`;
      link.socket.destroy();
    }
  }
}
