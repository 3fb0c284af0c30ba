/**
 * Decides whether the holder of a certificate may act as a member (design/access.md#authorizing-peers). A
 * removed member keeps its certificate, so the CA's signature is not enough: the topology must list the
 * holder as active.
 *
 * A member that has just started may have missed a removal, so two rules apply:
 *
 * - The member waits for confirmation. It trusts a listed peer once most members of its own region have
 *   connected, and their topologies have not removed that peer. Only its own region counts, so that the
 *   members of a removed region cannot confirm each other. After three seconds, it is enough that no
 *   connected peer objects, because the others may be down.
 * - An unlisted caller is the last resort. It is heard only after that wait, and only by a member that has no
 *   other way back into the cluster: one that is empty, has no quorum, or was restored and is remembered by
 *   the caller.
 */
import type { Limits } from "../../model/limits.ts";
import { type MemberId, type MemberInfo, isActive, memberOf } from "../../model/member.ts";
import { entryOf } from "../../model/processes.ts";
import type { Topology } from "../../model/topology.ts";
import type { PeerCertificate } from "../../ports/transport.ts";
import type { Hello } from "../../wire/messages.ts";
import { isRevoked } from "../topology/revocations.ts";
import { votersAwaited } from "../topology/voters.ts";
import type { PersistedPeerState } from "./peer-state-store.ts";

export interface PeerAuthorizerDeps {
  readonly self: MemberId;
  readonly topology: Topology;
  readonly limits: Limits;
  readonly memory: PersistedPeerState;
  readonly isReachable: (peer: MemberId) => boolean;
}

export interface PeerRefusal {
  /** `REMOVED` makes the peer stop. After the other codes it tries again. */
  readonly code: "REMOVED" | "UNLISTED" | "CERTIFICATE";
  readonly text: string;
}

/** A starting member waits this many `redialMsMax` for confirmations. Running peers call within two. */
const REDIALS_AWAITED = 3;

export class PeerAuthorizer {
  readonly #deps: PeerAuthorizerDeps;
  /** The peers that have connected since startup, each with the members that its newer topology removed. */
  readonly #heard = new Map<MemberId, readonly MemberId[] | null>();
  /** The time since startup, counted in heartbeats so that a pause of this process does not count. */
  #waitedMs = 0;
  #hasAdopted = false;

  constructor(deps: PeerAuthorizerDeps) {
    this.#deps = deps;
  }

  onBeat(): void {
    this.#waitedMs += this.#deps.limits.pingEveryMs;
  }

  /** Called when a topology is adopted. It came from a trusted peer, so there is nothing more to wait for. */
  onAdopted(): void {
    this.#hasAdopted = true;
  }

  /** Whether `member` is active, and `certificate` is valid for it. */
  certifies({ names, issuedMs }: PeerCertificate, member: MemberInfo | undefined): boolean {
    const name = entryOf(member?.name ?? "");
    return isActive(member) && names.includes(name) && !isRevoked(this.#deps.topology, name, issuedMs);
  }

  /** Returns why the sender of `hello` is refused, or null. The text reveals nothing about the cluster. */
  refusal(certificate: PeerCertificate, hello: Hello): PeerRefusal | null {
    const { topology, memory } = this.#deps;
    const member = memberOf(topology, hello.member);
    if (this.certifies(certificate, member)) return null;
    const { names, issuedMs } = certificate;
    const subject = `the certificate of ${JSON.stringify(names.join(", "))}`;
    const isOurs = topology.epoch > 1 && [0, memory.clusterId].includes(hello.clusterId);
    if (isOurs && !isActive(member) && hello.member <= topology.lastMemberId)
      return { code: "REMOVED", text: `member ${hello.member} was removed from the cluster` };
    if (names.every((name) => isRevoked(topology, name, issuedMs)))
      return { code: "CERTIFICATE", text: `${subject} was revoked when that member was removed` };
    if (member !== undefined)
      return {
        code: "CERTIFICATE",
        text: `certificate mismatch: ${subject} is not valid for member ${member.id}`,
      };
    if (this.#mayHaveMissed(hello)) return null;
    return { code: "UNLISTED", text: `member ${hello.member}, with ${subject}, is not in the member list` };
  }

  /** Records the members that a listed peer's newer topology has `removed`; null if it is not newer. */
  onHeard(peer: MemberId, removed: readonly MemberId[] | null): void {
    this.#heard.set(peer, removed);
  }

  /** Whether the other members give enough reason to believe that `peer` has not been removed. */
  isConfirmed(peer: MemberId): boolean {
    const { self, topology, memory } = this.#deps;
    const name = entryOf(memberOf(topology, peer)?.name ?? "");
    const active = topology.members.filter(isActive);
    const heard = active.filter(({ id }) => this.#heard.has(id));
    const objects = ({ id }: MemberInfo): boolean => this.#heard.get(id)?.includes(peer) === true;
    // A removed member can claim that all others were removed, so objections need a majority.
    const others = heard.filter((each) => entryOf(each.name) !== name);
    const informed = others.filter(({ id }) => this.#heard.get(id) !== null);
    if (2 * certificatesOf(informed.filter(objects)) > certificatesOf(informed)) return false;
    if (this.#hasAdopted || this.#hasWaited(REDIALS_AWAITED)) return true;
    // Other regions can remove a member while no other member of its own region is running.
    const mayHaveOtherRegions = topology.regions.length > 1 || topology.announced !== null;
    if (mayHaveOtherRegions && others.length === 0) return false;
    const isIntact = !memory.isRecovering && !memory.isEmpty;
    const region = memberOf(topology, self)?.region;
    const eligible = active.filter(({ id }) => id !== self || isIntact);
    const local = eligible.filter((each) => each.region === region);
    const asked = local.length > 0 ? local : eligible;
    const confirming = asked.filter(
      (each) => each.id === self || (this.#heard.has(each.id) && !objects(each)),
    );
    return 2 * certificatesOf(confirming) > certificatesOf(asked);
  }

  /** Whether every running peer has had time to connect. One that awaits confirmation needs longer. */
  hasWaitedForPeers(isLinked: (peer: MemberId) => boolean): boolean {
    const isAnyPending = [...this.#heard.keys()].some((peer) => !isLinked(peer));
    return this.#hasWaited(isAnyPending ? 3 * REDIALS_AWAITED : REDIALS_AWAITED + 1);
  }

  #hasWaited(redials: number): boolean {
    return this.#waitedMs >= redials * this.#deps.limits.redialMsMax;
  }

  /**
   * Whether an unlisted caller may have joined without this member's knowledge, and no listed member could
   * say so. If all members that this one knows are gone, such a caller is its only way back into the cluster.
   */
  #mayHaveMissed({ clusterId, known, epoch }: Hello): boolean {
    const { self, topology, memory, isReachable } = this.#deps;
    // A listed peer that is confirmed only by the end of the wait must get its turn first.
    if (!this.#hasWaited(this.#heard.size === 0 ? REDIALS_AWAITED : 2 * REDIALS_AWAITED)) return false;
    if (memory.clusterId === 0) return !this.#hasAdopted;
    if (clusterId !== memory.clusterId || epoch <= topology.epoch) return false;
    // Members that were all restored from early copies form a quorum, and know no later members.
    const mayBeRolledBack = memory.recoveredLastId === topology.lastMemberId || topology.members.length === 1;
    if (mayBeRolledBack && [memory.directoryId, ...memory.formerDirectoryIds].includes(known)) return true;
    return votersAwaited(topology, (id) => (id === self ? !memory.isRecovering : isReachable(id))).length > 0;
  }
}

/** The processes of one machine share a certificate, and so count once. */
function certificatesOf(members: readonly MemberInfo[]): number {
  return new Set(members.map(({ name }) => entryOf(name))).size;
}
