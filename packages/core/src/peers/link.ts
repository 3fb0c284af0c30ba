/**
 * One connection to another member: parses incoming frames, collects outgoing messages, and tracks the state of the
 * handshake.
 *
 * - `hello`: waiting for their HELLO.
 * - `naming`: the topologies differ; waiting for theirs, to report the difference.
 * - `confirming` (accepted links): our HELLO is sent; waiting for their first ping.
 * - `up`: requests and replies pass.
 * - `closed`.
 */
import type { Bytes } from "../base/bytes.ts";
import { Timer } from "../base/timer-wheel.ts";
import type { MemberId } from "../model/member.ts";
import type { Epoch, Topology } from "../model/topology.ts";
import type { Lane, LinkId, LinkWriter, Transport } from "../ports/transport.ts";
import type { HybridClock } from "../version/hlc.ts";
import { FrameBuilder } from "../wire/frame-builder.ts";
import type { FrameHeader } from "../wire/frame.ts";
import { FrameParser, type FrameHandler } from "../wire/frame-parser.ts";
import type { MessageDecoder } from "../wire/message-decoder.ts";
import type { LinkHandler } from "../wire/link-handler.ts";
import type { Hello } from "../wire/messages.ts";

export type LinkPhase = "hello" | "naming" | "confirming" | "up" | "closed";

/** Who decides what a link means. */
export interface LinkOwner {
  /** A frame has arrived whole; before its messages are looked at. False: it is not to be. */
  onLinkFrame(link: PeerLink, header: Readonly<FrameHeader>): boolean;
  onLinkPing(link: PeerLink, echo: number, minted: number, isStalled: boolean): void;
  onLinkPong(link: PeerLink, echo: number, minted: number): void;
  onLinkLeave(link: PeerLink): void;
  onLinkAddresses(link: PeerLink, rows: Bytes): void;
  /** The bytes break the protocol. */
  violation(link: PeerLink, reason: string): void;
  /** A frame was opened that must be finished when the turn ends. */
  onFrameOpened(link: PeerLink): void;
}

/** Who brings the two sides to agree, or not. */
export interface LinkGreeter {
  onHello(link: PeerLink, hello: Hello): void;
  onOtherProtocol(link: PeerLink, protocol: number): void;
  onTopology(link: PeerLink, text: Bytes): void;
  onRefuse(link: PeerLink, code: string, text: string): void;
  /** The two sides have not come to agree in time. */
  onLate(link: PeerLink): void;
}

/** What all links of a member share. */
export interface LinkParts {
  readonly owner: LinkOwner;
  readonly greeter: LinkGreeter;
  readonly transport: Transport;
  readonly decoder: MessageDecoder;
  readonly clock: HybridClock;
  readonly topology: Topology;
  /** The last journal round that is on stable storage here. */
  readonly syncedRound: () => number;
}

/** Its timer is the handshake's. */
export class PeerLink extends Timer implements FrameHandler, LinkHandler {
  readonly id: LinkId;
  readonly dialled: boolean;
  /** Who is at the other end: as dialled, or as it said; 0 before. */
  peer: MemberId;
  lane: Lane;
  phase: LinkPhase = "hello";
  /** The members named in the certificate that the other end has shown; null: it needed none. */
  certified: readonly string[] | null = null;
  /** Names the process at the other end, as it said. */
  session = 0;
  /** Of the cluster that the peer belongs to, as it said; 0: none yet. */
  clusterId = 0;
  /** Of the directory that it speaks from, as it said. */
  directoryId = 0;
  /** By which directory we said that we know the other side; 0: by none. */
  toldKnown = 0;
  /** The topology that our HELLO named; null: none was sent. */
  toldTopology: Pick<Topology, "epoch" | "digest"> | null = null;
  /** The two HELLOs named different topologies of one epoch. */
  isAtOdds = false;
  /** The other side recovers what it has forgotten, as it said. */
  isRecovering = false;
  /** The other side knows that this member stops, and sends nothing new. */
  isLeft = false;
  /** When the link came to be. */
  readonly bornMs: number;
  /** When anything arrived last. */
  heardMs: number;
  /** When it answered a ping last, or came up. A peer that is heard may still not hear us. */
  answeredMs: number;
  /** The clock in the frame that is being looked at, and how far it was ahead of ours, in ms. */
  frameClock = 0;
  /** The last journal round that the sender had synced, as the frame said. */
  frameRound = 0;
  frameAheadMs = 0;
  /** That of the sender's topology, as the last frame said. */
  epoch: Epoch = 0;
  /** Of the last topology that was sent to the other side. */
  toldEpoch: Epoch = 0;
  frameWallMs = 0;
  /** Numbers the frame that was opened last for writing, among all frames of this member. */
  openFrame = 0;
  readonly #parts: LinkParts;
  readonly #parser: FrameParser;
  readonly #builder = new FrameBuilder();
  /** What the open frame is written to. */
  #writer: LinkWriter | null = null;

  constructor(parts: LinkParts, id: LinkId, dialled: boolean, peer: MemberId, lane: Lane, nowMs: number) {
    super();
    this.#parts = parts;
    this.id = id;
    this.dialled = dialled;
    this.peer = peer;
    this.lane = lane;
    this.bornMs = nowMs;
    this.heardMs = nowMs;
    this.answeredMs = nowMs;
    this.#parser = new FrameParser(this, 0);
  }

  get up(): boolean {
    return this.phase === "up";
  }

  get open(): boolean {
    return this.phase !== "closed";
  }

  /** How long a frame may be from now on. */
  believe(payloadBytesMax: number): void {
    this.#parser.payloadBytesMax = payloadBytesMax;
  }

  receive(chunk: Bytes, nowMs: number): void {
    this.heardMs = nowMs;
    if (!this.#parser.push(chunk) && this.open) {
      this.#parts.owner.violation(this, this.#parser.failure);
    }
  }

  /** Where to write a message now; null: the link is closed or holds too much already. */
  writer(): LinkWriter | null {
    if (this.phase === "closed") return null;
    const writer = this.#parts.transport.writer(this.id);
    if (writer === null) return null;
    if (this.#builder.full(writer)) this.finishFrame();
    if (!this.#builder.open) {
      this.#builder.begin(writer);
      this.#writer = writer;
      this.#parts.owner.onFrameOpened(this);
    }
    return writer;
  }

  /** Does nothing when no frame is open. */
  finishFrame(): void {
    const writer = this.#writer;
    if (writer === null) return;
    this.#writer = null;
    const { topology, clock, syncedRound } = this.#parts;
    const { expiry } = clock;
    this.#builder.finish(
      writer,
      topology.epoch,
      clock.reading(),
      syncedRound(),
      expiry.wallMs(),
      expiry.nowMs(),
    );
  }

  /** What is written still goes out. */
  close(): void {
    this.finishFrame();
    this.phase = "closed";
    this.#parts.transport.close(this.id);
  }

  /** The connection is gone. */
  lost(): void {
    this.phase = "closed";
    this.#writer = null;
    this.#builder.abandon();
  }

  onFrame(bytes: Bytes, from: number, to: number, header: Readonly<FrameHeader>): boolean {
    const { owner, decoder } = this.#parts;
    if (!owner.onLinkFrame(this, header)) return false;
    if (!decoder.decode(bytes, from, to, this)) {
      owner.violation(this, decoder.failure);
      return false;
    }
    return this.open;
  }

  onHello(hello: Hello): void {
    this.#parts.greeter.onHello(this, hello);
  }

  onOtherProtocol(protocol: number): void {
    this.#parts.greeter.onOtherProtocol(this, protocol);
  }

  onTopology(text: Bytes): void {
    this.#parts.greeter.onTopology(this, text);
  }

  onRefuse(code: string, text: string): void {
    this.#parts.greeter.onRefuse(this, code, text);
  }

  onAddresses(rows: Bytes): void {
    this.#parts.owner.onLinkAddresses(this, rows);
  }

  onPing(echo: number, minted: number, isStalled: boolean): void {
    this.#parts.owner.onLinkPing(this, echo, minted, isStalled);
  }

  onPong(echo: number, minted: number): void {
    this.#parts.owner.onLinkPong(this, echo, minted);
  }

  onLeave(): void {
    this.#parts.owner.onLinkLeave(this);
  }

  onLeaveReply(): void {
    this.isLeft = true;
  }

  override onTimer(): void {
    this.#parts.greeter.onLate(this);
  }
}
