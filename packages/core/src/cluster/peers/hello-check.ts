/**
 * Checks a peer's HELLO: cluster, protocol, topology, identity, then what each side remembers of the other.
 * The first mismatch is reported. Topology comes before identity, because a difference between the member
 * lists explains most unknown callers.
 *
 * A directory also keeps the journal positions of its last 64 starts, because after further restarts its
 * journal may have grown past the position that a peer remembers. If two members each remember a directory
 * that the other does not know, their histories have forked, as when a second cluster was started from
 * copies. They then reject each other.
 */
import { type Bytes, bytesEqual } from "../../base/bytes.ts";
import type { MemberId } from "../../model/member.ts";
import { PROTOCOL_MAX, RUNS_RC2_TEXT } from "../../model/protocol.ts";
import type { Topology } from "../../model/topology.ts";
import type { LinkChannel } from "../../ports/transport.ts";
import type { HybridClock } from "../../algorithms/version/hlc.ts";
import type { Hello } from "../../wire/messages.ts";
import type { Start } from "../../storage/metadata-store.ts";
import type { PeerStateStore } from "./peer-state-store.ts";

/** The reason codes of a REFUSE message. They must stay stable. */
export type RefuseCode =
  | "CLUSTER"
  | "PROTOCOL"
  | "SAMEID"
  | "MEMBER"
  | "CERTIFICATE"
  | "REMOVED"
  | "LOST"
  | "UNLISTED"
  | "TOPOLOGY"
  | "EPOCH"
  | "CLOCK";

/**
 * The result of checking a HELLO.
 *
 * - `agreed`: continue the handshake.
 * - `differs`: the topologies differ, so exchange them to report the difference.
 * - `call-back`: a member with a higher ID lacks a link, and this member must dial it.
 * - `refused`: `code` and `text` say why.
 * - `behind`: this member's data directory lacks writes that the member has acknowledged.
 */
export type HelloCheckResult =
  | { readonly outcome: "agreed" | "differs" | "call-back" }
  | { readonly outcome: "refused"; readonly code: RefuseCode; readonly text: string }
  | { readonly outcome: "behind"; readonly text: string };

/** The rejection of a peer whose newest `protocol` is incompatible. Both sides produce the same text. */
export function otherProtocolText(protocol: number): string {
  const older = Math.min(protocol, PROTOCOL_MAX);
  const newer = Math.max(protocol, PROTOCOL_MAX);
  return `the members' releases are incompatible (peer protocols ${older} and ${newer}): upgrade the member that runs the older release, and leave the data directories unchanged`;
}

export interface HelloCheckDeps {
  readonly self: MemberId;
  readonly topology: Topology;
  /** Returns this member's addresses, as encoded by `AddressBook`. */
  readonly addresses: () => Bytes;
  /** See `MemberDeps.protocolMin`. */
  readonly protocolMin?: number;
  readonly hlc: HybridClock;
  /** Random ID of this process, generated at startup. */
  readonly session: number;
  /** The latest starts of the directory, oldest first. The last one is that of this process. */
  readonly starts: readonly Start[];
  /** Persistent state. Every field except `ceiling` changes as peers are met or as this member recovers. */
  readonly memory: PeerStateStore;
}

export class HelloCheck {
  readonly #deps: HelloCheckDeps;
  /** The hybrid clock at startup: a lower bound of every clock that this process has issued. */
  readonly #boot: number;

  constructor(deps: HelloCheckDeps) {
    this.#deps = deps;
    this.#boot = deps.hlc.reading();
  }

  get #protocolMin(): number {
    return Math.max(this.#deps.topology.protocol, this.#deps.protocolMin ?? 0);
  }

  hello(channel: LinkChannel, peer: MemberId): Hello {
    const { self, topology, addresses, session, memory } = this.#deps;
    return {
      protocolMin: this.#protocolMin,
      protocolMax: PROTOCOL_MAX,
      cluster: topology.cluster,
      clusterId: memory.clusterId,
      member: self,
      channel,
      epoch: topology.epoch,
      digest: topology.digest,
      session,
      heard: memory.heard.get(peer) ?? 0,
      directoryId: memory.directoryId,
      formerDirectoryIds: memory.formerDirectoryIds,
      known: memory.directoryIds.get(peer) ?? 0,
      seenCommit: memory.seenCommits.get(peer)?.commit ?? 0,
      seenSession: memory.seenCommits.get(peer)?.session ?? 0,
      isRecovering: memory.isRecovering || memory.isEmpty,
      addresses: addresses(),
    };
  }

  /**
   * Checks the peer's HELLO.
   *
   * - `dialed`: the member that we dialed; 0 if the peer dialed us.
   * - `channel`: the channel that we dialed.
   * - `sentDigest`: the topology digest in our HELLO, if that was sent already. Both sides thus compare the
   *   same two digests, even if one has adopted a later topology since.
   */
  evaluate(
    hello: Hello,
    dialed: MemberId,
    channel: LinkChannel,
    sentDigest = this.#deps.topology.digest,
  ): HelloCheckResult {
    const { self, topology, memory } = this.#deps;
    if (hello.cluster !== topology.cluster) {
      return refused(
        "CLUSTER",
        `cluster name mismatch: the two members belong to different clusters, ${JSON.stringify(topology.cluster)} and ${JSON.stringify(hello.cluster)}`,
      );
    }
    if (hello.protocolMax < topology.protocol || hello.protocolMin > PROTOCOL_MAX) {
      return refused("PROTOCOL", otherProtocolText(hello.protocolMax));
    }
    if (hello.protocolMax < this.#protocolMin)
      return refused("PROTOCOL", `${this.#nameOf(hello.member)} ${RUNS_RC2_TEXT}`);
    if (hello.clusterId !== 0 && memory.clusterId !== 0 && hello.clusterId !== memory.clusterId)
      return refused("CLUSTER", this.#twoClustersText(self, hello.member));
    if (hello.member === self) {
      return refused(
        "SAMEID",
        `duplicate member ID: both sides identify as ${this.#nameOf(self)} (ID ${self}); either two processes share an ID, or a peer address points back to the same member`,
      );
    }
    if (dialed === 0 && hello.member > self && topology.members.some(({ id }) => id === hello.member))
      return { outcome: "call-back" };
    if (!bytesEqual(hello.digest, sentDigest)) return { outcome: "differs" };
    const wrong = this.#checkPeerIdentity(hello, dialed, channel);
    if (wrong !== null) return wrong;
    // Skip the directory checks: a member without a cluster has met only empty directories.
    if (hello.clusterId === 0) return { outcome: "agreed" };
    // Adopt the cluster ID only now that the topologies are equal, because the topology decides whether an
    // empty directory must recover.
    memory.clusterId = hello.clusterId;
    return this.#checkDirectoryId(hello) ?? this.#checkDirectoryFreshness(hello);
  }

  #checkPeerIdentity(hello: Hello, dialed: MemberId, channel: LinkChannel): HelloCheckResult | null {
    const { self, topology } = this.#deps;
    const { member } = hello;
    if (dialed !== 0 && (member !== dialed || hello.channel !== channel)) {
      return refused(
        "MEMBER",
        `${this.#nameOf(self)} dialed ${this.#nameOf(dialed)} (${channel}) but reached ${this.#nameOf(member)} (${hello.channel}): check the peer addresses`,
      );
    }
    if (!topology.members.some(({ id }) => id === member)) {
      return refused("MEMBER", `member ${member} is not in the topology`);
    }
    return null;
  }

  /**
   * Checks the directory ID that the peer remembers for us. An ID unknown here means that the peer has seen a
   * state that we have lost. If we also remember an ID that the peer does not know, the histories have
   * forked, as when a second cluster was started from copies of the first. Such members share a cluster ID,
   * but must not merge. Returns null if the peer remembers our current ID, or none.
   */
  #checkDirectoryId({
    member,
    directoryId,
    formerDirectoryIds,
    known,
    heard,
  }: Hello): HelloCheckResult | null {
    const { self, memory, hlc } = this.#deps;
    if (known === 0 || known === memory.directoryId) return null;
    if (memory.formerDirectoryIds.includes(known)) {
      // Pass the highest clock that the peer saw from our former directory, to issue none twice.
      hlc.observe(heard);
      if (memory.isRecovering || member <= memory.recoveredLastId) return { outcome: "agreed" };
      const text = `${this.#nameOf(self)} may be missing data: it was restored from a copy of its data directory made before ${this.#nameOf(member)} joined, so its recovery did not include the data on ${this.#nameOf(member)}`;
      return { outcome: "behind", text };
    }
    const knownAs = memory.directoryIds.get(member) ?? 0;
    if (knownAs !== 0 && knownAs !== directoryId && !formerDirectoryIds.includes(knownAs)) {
      return refused(
        "MEMBER",
        `${this.#nameOf(self)} and ${this.#nameOf(member)} do not recognize each other's data directory: one of ` +
          `the two belongs to another cluster with the same name. Stop that member and keep its data directory, which may hold writes that no other member has`,
      );
    }
    if (memory.isRecovering) {
      memory.noteFormer(known);
      hlc.observe(heard);
      return { outcome: "agreed" };
    }
    const text = `${this.#nameOf(self)} has a different data directory than ${this.#nameOf(member)} last saw: the directory was wiped or replaced`;
    return { outcome: "behind", text };
  }

  /**
   * Checks that our directory is not older than the peer remembers it. The directory has lost data if the
   * peer saw a later commit group from an earlier process, or a clock that is above our stored ceiling and
   * was not issued by this process.
   */
  #checkDirectoryFreshness({ heard, member, seenCommit, seenSession }: Hello): HelloCheckResult {
    const { self, hlc, memory, starts } = this.#deps;
    if (memory.isRecovering) {
      hlc.observe(heard);
      return { outcome: "agreed" };
    }
    const startCommit = lastCommitOf(starts, seenSession);
    if (seenCommit > startCommit) {
      const text = `${this.#nameOf(self)} is missing acknowledged writes: either its data directory was restored from an older copy, or its disk has lost writes. Its journal ended at write batch ${startCommit}, but ${this.#nameOf(member)} saw it acknowledge batch ${seenCommit}`;
      return { outcome: "behind", text };
    }
    const issuedSince = heard >= this.#boot && heard <= hlc.issued;
    if (heard <= memory.ceiling || issuedSince) return { outcome: "agreed" };
    const held =
      memory.ceiling === 0 ? "records no timestamps" : `records no timestamps above ${memory.ceiling}`;
    const text =
      `the data directory of ${this.#nameOf(self)} was wiped or restored from an older copy: ` +
      `${this.#nameOf(member)} has seen timestamp ${heard} from ${this.#nameOf(self)}, but the directory ${held}`;
    return { outcome: "behind", text };
  }

  #twoClustersText(one: MemberId, other: MemberId): string {
    const low = Math.min(one, other);
    const high = Math.max(one, other);
    return (
      `${this.#nameOf(low)} and ${this.#nameOf(high)} belong to two clusters with the same name, each created by a separate kvorum init; their data is ` +
      `never merged. Save the wrong cluster's keys with 'kvorum export', stop all its members, and keep their data directories. Then see "Two clusters with the same name" in docs/runbooks/split-brain.md. Do not run kvorum init again`
    );
  }

  /** Operators identify members by name, so the ID is used only for a member that is not in the topology. */
  get ownName(): string {
    return this.#nameOf(this.#deps.self);
  }

  #nameOf(member: MemberId): string {
    return this.#deps.topology.members.find(({ id }) => id === member)?.name ?? `member ${member}`;
  }
}

function refused(code: RefuseCode, text: string): HelloCheckResult {
  return { outcome: "refused", code, text };
}

/**
 * The last commit group that the process `session` can have reported if the directory has lost nothing. It is
 * Infinity for the running process, which is the last of `starts`. An unlisted process must have ended before
 * the first of them.
 */
function lastCommitOf(starts: readonly Start[], session: number): number {
  return starts[starts.findLastIndex((start) => start.session === session) + 1]?.commit ?? Infinity;
}
