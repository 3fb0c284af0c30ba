/**
 * The handshake of a new link. The caller sends HELLO, the other side checks it and answers with its own, the caller
 * checks that and sends the first ping, which confirms the link for both. If only the topologies differ, both sides
 * exchange theirs and report the difference. A side that refuses sends REFUSE and closes; the caller retries later.
 * A caller with the higher id is called back instead: it may have moved to another address.
 */
import type { Bytes } from "../base/bytes.ts";
import { utf8Decode, utf8Encode } from "../base/utf8.ts";
import type { Limits } from "../config/limits.ts";
import type { Timers } from "../control/timers.ts";
import type { MemberId } from "../model/member.ts";
import type { Topology } from "../model/topology.ts";
import { describeDifference, topologyText } from "../ring/topology-text.ts";
import { relationOf } from "../topology/succession.ts";
import { encodeHello, encodeRefuse, encodeTopology } from "../wire/encode-link.ts";
import { type Hello, TOPOLOGY_TEXT_BYTES_MAX } from "../wire/messages.ts";
import { type HelloCheck, otherProtocolText, type RefuseCode } from "./hello-check.ts";
import type { LinkGreeter, PeerLink } from "./link.ts";
import type { PeerEvents } from "./links-parts.ts";
import type { Memory } from "./memory.ts";
import type { Notices } from "./notices.ts";
import type { Peer } from "./peer.ts";

/** A HELLO is a few hundred bytes; a stranger gets no more than this. */
const STRANGER_BYTES_MAX = 4 * 1024;
const TOPOLOGY_FRAME_BYTES_MAX = TOPOLOGY_TEXT_BYTES_MAX + 2 * STRANGER_BYTES_MAX;

/** Accepted links whose topology is awaited at a time: each may take megabytes before it has identified itself. */
const NAMING_MAX = 2;

/** What a terminal would obey instead of showing. */
const UNSEEN = /[\p{Cc}\p{Cf}]/gu;

export interface HandshakeHandler {
  /** Takes notice of the clock in the frame at hand. False: it is refused, and the link is closed. */
  adoptClock(link: PeerLink): boolean;
  /** The clock in the frame at hand is the peer's, whether or not we adopt it. */
  noteClock(link: PeerLink): void;
  /** Both sides agree: the link is this peer's from now on. */
  attach(link: PeerLink): void;
  /** The peer at the other end can be reached there, and waits for a call. */
  callBack(link: PeerLink, addresses: Bytes): void;
  drop(link: PeerLink, reason: string): void;
  violation(link: PeerLink, reason: string): void;
}

export interface HandshakeParts {
  readonly topology: Topology;
  readonly limits: Limits;
  readonly timers: Timers;
  readonly check: HelloCheck;
  readonly memory: Memory;
  readonly notices: Notices;
  readonly peers: ReadonlyMap<MemberId, Peer>;
  readonly peerEvents: PeerEvents;
  readonly handler: HandshakeHandler;
}

export class Handshake implements LinkGreeter {
  readonly #parts: HandshakeParts;
  /** Accepted links that may still be in phase `naming`. */
  readonly #naming = new Set<PeerLink>();
  /** The latest refusal of a caller that this member's topology does not list, though the caller's lists this member. */
  unlistedCaller = { text: "", atMs: -Infinity };

  constructor(parts: HandshakeParts) {
    this.#parts = parts;
  }

  /** A connection has come to be. */
  begin(link: PeerLink): void {
    const { timers, limits } = this.#parts;
    timers.after(link, limits.handshakeMsMax);
    link.believe(link.dialled ? TOPOLOGY_FRAME_BYTES_MAX : STRANGER_BYTES_MAX);
    if (link.dialled) this.#sendHello(link);
  }

  /** The caller's first ping: it has agreed too. */
  confirm(link: PeerLink): void {
    this.#up(link);
  }

  /** Tells the other side why not, and closes. */
  refuse(link: PeerLink, code: RefuseCode, text: string): void {
    this.#noteRefusal(link, text, code);
    const writer = link.writer();
    if (writer !== null) encodeRefuse(writer, code, text);
    this.#parts.handler.drop(link, text);
  }

  onHello(link: PeerLink, hello: Hello): void {
    const { check, peers, peerEvents, handler } = this.#parts;
    if (link.phase !== "hello") {
      handler.violation(link, "a second HELLO on one link");
      return;
    }
    const { epoch, digest } = link.toldTopology ?? this.#parts.topology;
    const verdict = check.judge(hello, link.dialled ? link.peer : 0, link.lane, link.certified, digest);
    if (!link.dialled) {
      link.peer = peers.has(hello.member) ? hello.member : 0;
      link.lane = hello.lane;
    }
    link.clusterId = hello.clusterId;
    switch (verdict.outcome) {
      case "behind":
        peerEvents.onBehind(verdict.text);
        return;
      case "refused":
        this.refuse(link, verdict.code, verdict.text);
        return;
      case "differs":
        link.isAtOdds = hello.epoch === epoch;
        this.#sendTopology(link);
        return;
      case "call-back":
      case "agreed":
        link.session = hello.session;
        link.directoryId = hello.directoryId;
        link.isRecovering = hello.isRecovering;
        if (this.#isSecond(link)) return;
        if (verdict.outcome === "agreed") this.#agree(link);
        else handler.callBack(link, hello.addresses);
    }
  }

  onOtherProtocol(link: PeerLink, protocol: number): void {
    this.refuse(link, "PROTOCOL", otherProtocolText(protocol));
  }

  onTopology(link: PeerLink, bytes: Bytes): void {
    const { handler, peerEvents, peers, memory, topology } = this.#parts;
    const text = utf8Decode(bytes);
    if (link.phase !== "naming" && link.phase !== "up") {
      handler.violation(link, "a topology that was not asked for");
      return;
    }
    // A peer that belongs to no cluster yet may have heard its topology from another cluster of this name.
    const isTrusted = link.up || link.clusterId !== 0 || memory.clusterId === 0;
    const relation = isTrusted ? peerEvents.onTopology(text) : relationOf(topology, text).kind;
    // The same text, though the HELLOs were of two epochs: one side has adopted it meanwhile.
    if (relation === "other" || (relation === "same" && link.phase === "naming" && link.isAtOdds)) {
      const differences = describeDifference(topologyText(this.#parts.topology), text);
      // The same text under another digest: the peer does not make digests as we do.
      const words = differences.length === 0 ? "only in their digests" : differences.join("; ");
      this.refuse(link, "TOPOLOGY", `the topologies differ: ${words}`);
    } else if (link.phase === "naming") {
      const peer = peers.get(link.peer);
      const who = peer?.title ?? "a stranger";
      // While partitions move, a late call would meet the epoch after next.
      peer?.dialers[link.lane]?.onAnswered();
      const behind = relation === "older" ? who : "this member";
      handler.drop(link, `${behind} adopts a later topology first`);
    }
  }

  onRefuse(link: PeerLink, code: string, text: string): void {
    const { handler } = this.#parts;
    const said = text.replaceAll(UNSEEN, "?");
    // One whose clock is refused hears nothing else of the other's clock, and it may be the one that is wrong.
    if (code === "CLOCK") handler.noteClock(link);
    this.#noteRefusal(link, `the other side refused: ${said}`, code.replaceAll(UNSEEN, "?"));
    handler.drop(link, `refused: ${said}`);
  }

  onLate(link: PeerLink): void {
    const text = `no agreement within ${this.#parts.limits.handshakeMsMax} ms`;
    if (link.phase === "naming") this.#noteRefusal(link, "the topologies differ", "TOPOLOGY");
    this.#parts.handler.drop(link, text);
  }

  #agree(link: PeerLink): void {
    const { handler, peers } = this.#parts;
    if (!handler.adoptClock(link)) return;
    if (link.dialled) {
      this.#up(link);
      return;
    }
    const peer = peers.get(link.peer);
    const older = peer?.confirming[link.lane] ?? null;
    if (older !== null) handler.drop(older, "replaced by a newer link");
    if (peer !== undefined) peer.confirming[link.lane] = link;
    link.phase = "confirming";
    this.#sendHello(link);
  }

  /**
   * A peer that has restarted leaves no link that still speaks; two processes under one id do. The second is refused when
   * it speaks from another directory: what one of them acknowledges the other does not have.
   */
  #isSecond(link: PeerLink): boolean {
    const { peers, notices, limits, timers } = this.#parts;
    const peer = peers.get(link.peer);
    const live = peer?.links.foreground ?? null;
    const nowMs = timers.nowMs();
    if (peer === undefined || live === null || live.session === link.session) return false;
    if (nowMs - live.heardMs >= 2 * limits.pingEveryMs) return false;
    const text = `two processes seem to speak as ${peer.title}: stop one of them`;
    if (link.lane === "foreground")
      notices.note(nowMs, "error", "peer-double", peer.id, text, { peer: peer.id });
    if (live.directoryId === link.directoryId) return false;
    this.refuse(link, "SAMEID", `${text}; the other one came first, and speaks from another data directory`);
    return true;
  }

  #up(link: PeerLink): void {
    const { timers, limits, handler } = this.#parts;
    timers.cancel(link);
    link.phase = "up";
    link.believe(limits.frameBytesMax);
    handler.attach(link);
  }

  #sendHello(link: PeerLink): void {
    const writer = link.writer();
    if (writer === null) {
      this.#parts.handler.drop(link, "the link takes no bytes");
      return;
    }
    const hello = this.#parts.check.hello(link.lane, link.peer);
    link.toldKnown = hello.known;
    link.toldTopology = hello;
    encodeHello(writer, hello);
  }

  #sendTopology(link: PeerLink): void {
    link.phase = "naming";
    if (!link.dialled) this.#sendHello(link);
    const writer = link.writer();
    if (writer !== null) encodeTopology(writer, utf8Encode(topologyText(this.#parts.topology)));
    if (!link.dialled && !this.#mayName(link)) this.refuse(link, "TOPOLOGY", "the topologies differ");
    else link.believe(TOPOLOGY_FRAME_BYTES_MAX);
  }

  /** Whether there is room for what it would send; if not, it can still name the difference on its side. */
  #mayName(link: PeerLink): boolean {
    for (const other of this.#naming) if (other.phase !== "naming") this.#naming.delete(other);
    if (this.#naming.size >= NAMING_MAX) return false;
    this.#naming.add(link);
    return true;
  }

  #noteRefusal(link: PeerLink, text: string, code: string): void {
    const { peers, notices, timers } = this.#parts;
    const peer = peers.get(link.peer);
    const nowMs = timers.nowMs();
    if (peer !== undefined) peer.refusal = text;
    else if (code === "TOPOLOGY") this.unlistedCaller = { text, atMs: nowMs };
    const who = peer?.title ?? "a stranger";
    const fields = { peer: link.peer, code, reason: text };
    notices.note(nowMs, "error", "peer-refused", link.peer, `no talk with ${who}: ${text}`, fields);
  }
}
