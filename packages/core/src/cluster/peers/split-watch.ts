/**
 * Detects a split brain: two parts of a cluster that have declared each other lost, and both serve clients.
 * Neither part lists the other, so they would never meet again. At least one of them has acted without a
 * vote, however. Its members remember whom they have abandoned, and keep probing those addresses.
 *
 * A probe is a REFUSE message that says who has removed whom. The receiver replies in kind only if it has
 * removed the sender too. Neither side trusts the other, whose certificates it has revoked, so a probe raises
 * an alarm and changes nothing else. The holder of a revoked certificate could otherwise stop a cluster.
 */
import { decode, encode, fields, list, shortText, u32, u64 } from "../../wire/codec.ts";
import { storedAddress } from "../topology/address-book.ts";
import { type Address, type MemberId, addressText, isActive, memberOf } from "../../model/member.ts";
import { entryOf } from "../../model/processes.ts";
import { splitBrainText } from "../../model/split-brain.ts";
import type { Topology } from "../../model/topology.ts";
import type { LinkChannel, PeerCertificate } from "../../ports/transport.ts";
import { EPOCHS_SKIPPED, wasRemoved } from "../topology/succession.ts";
import type { PeerLinksDeps } from "./links-deps.ts";
import type { Notices } from "./notices.ts";
import type { PersistedPeerState } from "./peer-state-store.ts";
import { spread } from "./spread.ts";

interface Abandoned {
  readonly id: MemberId;
  readonly name: string;
  readonly address: Address;
  /** When the removal was noticed, in ms since 1970. */
  readonly atMs: number;
}

/** Each member probes at most this many addresses. One answer is enough, and members choose differently. */
const PROBED_MAX = 6;
const PROBE_EVERY_MS = 1_000;
/** Probing ends eventually, because the addresses may pass to strangers. */
const PROBE_FOR_MS = 30 * 86_400_000;
/** The alarm ends this long after the last contact. A round of probes that are answered takes less. */
const ALARM_MS = 15_000;

/** A probe has the sender's ID and name, its cluster's ID, and the member that it has declared lost. */
const CLAIM = /^(\d+) ([!-~]{1,80}) (\d+) (\d+)$/;

export class SplitWatch {
  readonly #deps: PeerLinksDeps;
  readonly #memory: PersistedPeerState;
  readonly #notices: Notices;
  #previous: Pick<Topology, "epoch" | "members">;
  #abandoned: readonly Abandoned[] = [];
  /** The member being dialed, or 0. Dials do not overlap, because a dead name blocks a resolver thread. */
  #dialing: MemberId = 0;
  #dueMs = 0;
  #probes = 0;
  #contact = { id: 0, name: "", atMs: -Infinity };

  constructor(deps: PeerLinksDeps, memory: PersistedPeerState, notices: Notices) {
    const { epoch, members } = deps.topology;
    this.#deps = deps;
    this.#memory = memory;
    this.#notices = notices;
    this.#previous = { epoch, members };
  }

  /** The name of a member of the other side that was heard from recently. Empty if there is none. */
  get otherSide(): string {
    return this.#deps.timers.nowMs() - this.#contact.atMs < ALARM_MS ? this.#contact.name : "";
  }

  start(): void {
    const { topology, abandoned } = this.#deps;
    if (topology.epoch < EPOCHS_SKIPPED) return;
    abandoned.load(
      (rows) =>
        (this.#abandoned = [...this.#abandoned, ...(decode(abandonedList, rows) ?? [])].slice(0, PROBED_MAX)),
    );
  }

  /** Remembers the members that were removed without a vote, which shows in a jump of the epoch. */
  onTopology(): void {
    const { self, topology, addresses, hlc, abandoned } = this.#deps;
    const { epoch, members } = this.#previous;
    this.#previous = { epoch: topology.epoch, members: topology.members };
    if (topology.epoch - epoch < EPOCHS_SKIPPED) return;
    const removed = members
      .filter((member) => isActive(member) && wasRemoved(topology, member.id))
      .map(({ id, name, peer }) => ({
        id,
        peer: id,
        name,
        address: addresses.peerAddress(id, 0) ?? peer,
        atMs: hlc.readingMs(),
      }));
    this.#abandoned = [...spread(removed, self, PROBED_MAX), ...this.#abandoned].slice(0, PROBED_MAX);
    abandoned.save(encode(abandonedList, this.#abandoned));
  }

  onBeat(nowMs: number): void {
    if (this.#abandoned.length === 0 || this.#dialing !== 0 || nowMs < this.#dueMs) return;
    const { topology, hlc, transport } = this.#deps;
    this.#dueMs = nowMs + PROBE_EVERY_MS;
    const inUse = new Set(topology.members.filter(isActive).map(({ peer }) => addressText(peer)));
    const due = this.#abandoned.filter(
      ({ address, atMs }) => !inUse.has(addressText(address)) && hlc.readingMs() - atMs < PROBE_FOR_MS,
    );
    // Dials to dead machines take seconds, so ask the last responder again before the alarm ends.
    const isFading = this.otherSide !== "" && nowMs - this.#contact.atMs > ALARM_MS / 3;
    const target =
      due.find(({ id }) => isFading && id === this.#contact.id) ?? due[this.#probes++ % due.length];
    if (target === undefined) return;
    this.#dialing = target.id;
    transport.dial(target.id, "foreground", target.address);
  }

  /** Called when any dial has succeeded or failed. Returns whether it counts as the dial of a probe. */
  endsDial(peer: MemberId, channel: LinkChannel | null): boolean {
    if (channel !== "foreground" || peer !== this.#dialing) return false;
    this.#dialing = 0;
    return true;
  }

  /** A probe for `peer`, or null if the `certificate` shows that another machine has its address now. */
  probeFor(peer: MemberId, certificate: PeerCertificate | null): string | null {
    const { name = "" } = this.#abandoned.find(({ id }) => id === peer) ?? {};
    return certificate?.names.includes(entryOf(name)) === false ? null : this.#claimAbout(peer);
  }

  /** Handles a probe or its reply. If the removal is mutual, raises the alarm and returns a reply. */
  onClaim(claim: string, certificate: PeerCertificate | null): string | null {
    const { self, topology, timers } = this.#deps;
    const [, sender, name = "", clusterId, removed] = CLAIM.exec(claim) ?? [];
    const id = Number(sender);
    if (Number(clusterId) !== this.#memory.clusterId || Number(removed) !== self) return null;
    if (!wasRemoved(topology, id) || certificate?.names.includes(entryOf(name)) === false) return null;
    // Keep the first name while the alarm lasts, so that not every member is logged as news.
    this.#contact = { id, name: this.otherSide || name, atMs: timers.nowMs() };
    this.#notices.note(timers.nowMs(), "error", "split-brain", 0, splitBrainText(this.otherSide), {
      peer: id,
    });
    return this.#claimAbout(id);
  }

  #claimAbout(peer: MemberId): string {
    const { self, topology } = this.#deps;
    return [self, memberOf(topology, self)?.name, this.#memory.clusterId, peer].join(" ");
  }
}

export const abandonedList = list(
  fields<Abandoned>({ id: u32, atMs: u64, address: storedAddress, name: shortText() }),
  0xffff,
);
