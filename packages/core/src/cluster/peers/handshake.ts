/**
 * The handshake of a new link. The dialing side sends HELLO, the other side checks it and replies with its own, and
 * the dialer checks that and sends the first ping, which confirms the link for both.
 *
 * If only the topologies differ, the two sides exchange them and report the difference. A side that rejects sends
 * REFUSE and closes; the dialer retries later. A dialer with the higher ID gets no link but is called back, because
 * it may have moved to another address.
 */
import { type Bytes, bytesEqual } from "../../base/bytes.ts";
import { utf8Decode } from "../../base/utf8.ts";
import type { Limits } from "../../model/limits.ts";
import type { Timers } from "../../control/timers.ts";
import type { MemberId } from "../../model/member.ts";
import type { Topology } from "../../model/topology.ts";
import { describeDifference, topologyText } from "../../algorithms/ring/topology-text.ts";
import { relationOf } from "../topology/succession.ts";
import { encodeHello, encodeRefuse, encodeTopology } from "../../wire/encode-link.ts";
import { type Hello, TOPOLOGY_TEXT_BYTES_MAX } from "../../wire/messages.ts";
import { type HelloCheck, otherProtocolText, type RefuseCode } from "./hello-check.ts";
import type { LinkHandshakeHandler, PeerLink } from "./link.ts";
import type { PeerEvents } from "./links-deps.ts";
import type { PersistedPeerState } from "./peer-state-store.ts";
import type { Notices } from "./notices.ts";
import type { Peer } from "./peer.ts";

/** Frame size limit for a connection that has not identified itself. A HELLO takes a few hundred bytes. */
const UNAUTHENTICATED_BYTES_MAX = 4 * 1024;
const TOPOLOGY_FRAME_BYTES_MAX = TOPOLOGY_TEXT_BYTES_MAX + 2 * UNAUTHENTICATED_BYTES_MAX;

/** Limit on accepted links that await the other side's topology concurrently: each may buffer megabytes from an unidentified sender. */
const TOPOLOGY_TRANSFERS_MAX = 2;

/** Control and format characters. They are masked in a peer's text, because a terminal would interpret them. */
const UNPRINTABLE = /[\p{Cc}\p{Cf}]/gu;

export interface HandshakeHandler {
  /** Merges the current frame's clock into ours. Returns false, after closing the link, if that clock is rejected. */
  adoptClock(link: PeerLink): boolean;
  /** Records the current frame's clock as a sample of the peer's clock, without adopting it. */
  noteClock(link: PeerLink): void;
  /** Called when the handshake has succeeded: `link` becomes the peer's active link on its channel. */
  attach(link: PeerLink): void;
  /** Called when a peer with a higher ID has dialed us to be called back at `addresses`. */
  callBack(link: PeerLink, addresses: Bytes): void;
  /** The encoded text of the current topology. */
  topologyBytes(): Bytes;
  drop(link: PeerLink, reason: string): void;
  violation(link: PeerLink, reason: string): void;
}

export interface HandshakeDeps {
  readonly topology: Topology;
  readonly limits: Limits;
  readonly timers: Timers;
  readonly check: HelloCheck;
  readonly memory: PersistedPeerState;
  readonly notices: Notices;
  readonly peers: ReadonlyMap<MemberId, Peer>;
  readonly peerEvents: PeerEvents;
  readonly handler: HandshakeHandler;
}

export class Handshake implements LinkHandshakeHandler {
  readonly #deps: HandshakeDeps;
  /** Accepted links that may still be in phase `comparing`, waiting for the other side's topology. */
  readonly #comparing = new Set<PeerLink>();
  /** Text and time of the latest rejection of a caller that is missing from our topology, although its topology lists us. */
  unlistedCaller = { text: "", atMs: -Infinity };

  constructor(deps: HandshakeDeps) {
    this.#deps = deps;
  }

  /** Starts the handshake on a new connection. */
  begin(link: PeerLink): void {
    const { timers, limits } = this.#deps;
    timers.after(link, limits.handshakeMsMax);
    link.setPayloadLimit(link.dialed ? TOPOLOGY_FRAME_BYTES_MAX : UNAUTHENTICATED_BYTES_MAX);
    if (link.dialed) this.#sendHello(link);
  }

  /** Completes the handshake of an accepted link: the dialer's first ping shows that it agrees too. */
  confirm(link: PeerLink): void {
    this.#up(link);
  }

  /** Sends REFUSE with the reason, and closes the link. */
  refuse(link: PeerLink, code: RefuseCode, text: string): void {
    this.#noteRefusal(link, text, code);
    const writer = link.writer();
    if (writer !== null) encodeRefuse(writer, code, text);
    this.#deps.handler.drop(link, text);
  }

  onHello(link: PeerLink, hello: Hello): void {
    const { check, peers, peerEvents, handler } = this.#deps;
    if (link.phase !== "hello") {
      handler.violation(link, "it sent a second HELLO on the same connection");
      return;
    }
    const { epoch, digest } = link.sentTopology ?? this.#deps.topology;
    const checkResult = check.evaluate(
      hello,
      link.dialed ? link.peer : 0,
      link.channel,
      link.certified,
      digest,
    );
    if (!link.dialed) {
      link.peer = peers.has(hello.member) ? hello.member : 0;
      link.channel = hello.channel;
    }
    link.clusterId = hello.clusterId;
    switch (checkResult.outcome) {
      case "behind":
        peerEvents.onBehind(checkResult.text);
        return;
      case "refused":
        this.refuse(link, checkResult.code, checkResult.text);
        return;
      case "differs":
        link.hasTopologyConflict = hello.epoch === epoch;
        this.#sendTopology(link);
        return;
      case "call-back":
      case "agreed":
        link.session = hello.session;
        link.directoryId = hello.directoryId;
        link.isRecovering = hello.isRecovering;
        if (this.#rejectIfDuplicate(link)) return;
        if (checkResult.outcome === "agreed") this.#agree(link);
        else handler.callBack(link, hello.addresses);
    }
  }

  onOtherProtocol(link: PeerLink, protocol: number): void {
    this.refuse(link, "PROTOCOL", otherProtocolText(protocol));
  }

  onTopology(link: PeerLink, bytes: Bytes): void {
    const { handler, peerEvents, peers, memory, topology } = this.#deps;
    if (link.phase !== "comparing" && link.phase !== "up") {
      handler.violation(link, "an unsolicited topology");
      return;
    }
    // Several peers announce each epoch, so most texts describe an epoch that this member has adopted already.
    if (link.up && link.epoch <= topology.epoch && bytesEqual(bytes, handler.topologyBytes())) return;
    const text = utf8Decode(bytes);
    // Compare but never adopt the topology of a peer without a cluster ID: it may have learned it from another cluster
    // of the same name.
    const isTrusted = link.up || link.clusterId !== 0 || memory.clusterId === 0;
    const relation = isTrusted ? peerEvents.onTopology(text) : relationOf(topology, text).kind;
    // Equal texts are an error only if the HELLOs named the same epoch. Otherwise one side has adopted the other's
    // topology meanwhile.
    if (
      relation === "other" ||
      (relation === "same" && link.phase === "comparing" && link.hasTopologyConflict)
    ) {
      const differences = describeDifference(topologyText(this.#deps.topology), text, [
        `on ${this.#deps.check.ownName}`,
        `on ${peers.get(link.peer)?.name ?? "the connecting member"}`,
      ]);
      // Equal texts with different digests mean that the peer computes digests differently.
      const words = differences.length === 0 ? "only in their digests" : differences.join("; ");
      this.refuse(link, "TOPOLOGY", `the topologies differ: ${words}`);
    } else if (link.phase === "comparing") {
      const peer = peers.get(link.peer);
      const who = peer?.title ?? "an unauthenticated peer";
      // Reset the backoff: while partitions move, epochs change quickly, and a late redial would find the topologies
      // differing again.
      peer?.dialers[link.channel]?.onAnswered();
      const behind = relation === "older" ? who : "this member";
      handler.drop(link, `${behind} must adopt a newer topology first`);
    }
  }

  onRefuse(link: PeerLink, code: string, text: string): void {
    const { handler } = this.#deps;
    const sanitized = text.replaceAll(UNPRINTABLE, "?");
    // Record the peer's clock although it rejected us: this is our only sample, and the wrong clock may be ours.
    if (code === "CLOCK") handler.noteClock(link);
    this.#noteRefusal(
      link,
      `the peer rejected the connection: ${sanitized}`,
      code.replaceAll(UNPRINTABLE, "?"),
    );
    handler.drop(link, `refused: ${sanitized}`);
  }

  onLate(link: PeerLink): void {
    const text = `the handshake did not complete within ${this.#deps.limits.handshakeMsMax} ms`;
    if (link.phase === "comparing") this.#noteRefusal(link, "the topologies differ", "TOPOLOGY");
    this.#deps.handler.drop(link, text);
  }

  #agree(link: PeerLink): void {
    const { handler, peers } = this.#deps;
    if (!handler.adoptClock(link)) return;
    if (link.dialed) {
      this.#up(link);
      return;
    }
    const peer = peers.get(link.peer);
    const older = peer?.confirming[link.channel] ?? null;
    if (older !== null) handler.drop(older, "replaced by a newer link");
    if (peer !== undefined) peer.confirming[link.channel] = link;
    link.phase = "confirming";
    this.#sendHello(link);
  }

  /**
   * Detects two processes with one member ID: the peer's existing link is still active, which a restart would not
   * explain. Rejects the new link and returns true if the second process uses another data directory, since each would
   * lack the writes that the other acknowledges.
   */
  #rejectIfDuplicate(link: PeerLink): boolean {
    const { peers, notices, limits, timers } = this.#deps;
    const peer = peers.get(link.peer);
    const live = peer?.links.foreground ?? null;
    const nowMs = timers.nowMs();
    if (peer === undefined || live === null || live.session === link.session) return false;
    if (nowMs - live.heardMs >= 2 * limits.pingEveryMs) return false;
    const text = `two processes appear to be running as ${peer.title}: stop one of them`;
    if (link.channel === "foreground")
      notices.note(nowMs, "error", "peer-duplicate-id", peer.id, text, { peer: peer.id });
    if (live.directoryId === link.directoryId) return false;
    this.refuse(
      link,
      "SAMEID",
      `${text}; the other process connected first and uses a different data directory`,
    );
    return true;
  }

  #up(link: PeerLink): void {
    const { timers, limits, handler } = this.#deps;
    timers.cancel(link);
    link.phase = "up";
    link.setPayloadLimit(limits.frameBytesMax);
    handler.attach(link);
  }

  #sendHello(link: PeerLink): void {
    const writer = link.writer();
    if (writer === null) {
      this.#deps.handler.drop(link, "the link is not writable");
      return;
    }
    const hello = this.#deps.check.hello(link.channel, link.peer);
    link.sentPeerDirectoryId = hello.known;
    link.sentTopology = hello;
    encodeHello(writer, hello);
  }

  #sendTopology(link: PeerLink): void {
    link.phase = "comparing";
    if (!link.dialed) this.#sendHello(link);
    const writer = link.writer();
    if (writer !== null) encodeTopology(writer, this.#deps.handler.topologyBytes());
    if (!link.dialed && !this.#reserveTopologyTransfer(link))
      this.refuse(link, "TOPOLOGY", "the topologies differ");
    else link.setPayloadLimit(TOPOLOGY_FRAME_BYTES_MAX);
  }

  /**
   * Reserves one of the `TOPOLOGY_TRANSFERS_MAX` slots for receiving a topology. Returns false if all are taken; the other side
   * can still report the difference, since it gets our topology.
   */
  #reserveTopologyTransfer(link: PeerLink): boolean {
    for (const other of this.#comparing) if (other.phase !== "comparing") this.#comparing.delete(other);
    if (this.#comparing.size >= TOPOLOGY_TRANSFERS_MAX) return false;
    this.#comparing.add(link);
    return true;
  }

  #noteRefusal(link: PeerLink, text: string, code: string): void {
    const { peers, notices, timers } = this.#deps;
    const peer = peers.get(link.peer);
    const nowMs = timers.nowMs();
    if (peer !== undefined) peer.refusal = text;
    else if (code === "TOPOLOGY") this.unlistedCaller = { text, atMs: nowMs };
    const who = peer?.title ?? "an unauthenticated peer";
    const fields = { peer: link.peer, code, reason: text };
    notices.note(nowMs, "error", "peer-refused", link.peer, `handshake with ${who} failed: ${text}`, fields);
  }
}
