/**
 * Tracks the addresses of all members. Each member is the authority on its own addresses and numbers their
 * versions. The other members keep the highest version that they receive, directly or through a third member.
 * So a member can come back at new addresses without a change to any other member's configuration.
 *
 * A copy of a data directory has its member's identity, so no handshake can tell a staging cluster from
 * members that have moved. The configuration can. If a member's own addresses have changed, and its
 * configuration lists new addresses of other machines but no stored address of a current peer, it forgets the
 * stored addresses. Otherwise it would dial the original cluster and take its twin's place there. *New* means
 * absent at the previous start, because a list that is merely outdated must not keep a member from its peers.
 * If the configuration lists no other machine, a member forgets them when it has moved and its directory is a
 * copy.
 */
import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import { checked, decode, encode, fields, list, shortText, u16, u32, u64 } from "../../wire/codec.ts";
import {
  type Address,
  type MemberAddresses,
  type MemberId,
  addressText,
  isActive,
  memberOf,
  unknownAddresses,
} from "../../model/member.ts";
import type { Events } from "../../ports/events.ts";
import { isAddress } from "../../algorithms/ring/topology-problems.ts";
import type { LiveTopology } from "./live-topology.ts";

interface VersionedAddresses extends MemberAddresses {
  readonly member: MemberId;
  /** Version of the addresses, raised by their member on each change. The highest version wins. */
  readonly version: number;
}

const KINDS = ["peer", "resp", "http"] as const;

export interface AddressBookDeps {
  readonly self: MemberId;
  /** The topology, initially with the configured addresses. The address book replaces outdated ones in it. */
  readonly topology: LiveTopology;
  /** See `MemberDeps.contacts`. */
  readonly contacts: readonly Address[];
  /** Whether the data directory may be a copy. */
  readonly isCopy: boolean;
  readonly events: Pick<Events, "event">;
  /** The bytes last passed to `save` before this start; null if there are none. */
  readonly stored: Bytes | null;
  readonly save: (rows: Bytes) => void;
}

export class AddressBook {
  readonly #deps: AddressBookDeps;
  /** The members' addresses according to the configuration, or to the reply to this member's join. */
  readonly #configured: ReadonlyMap<MemberId, MemberAddresses>;
  readonly #contacts: ReadonlySet<string>;
  readonly #located = new Map<MemberId, VersionedAddresses>();
  #isDirty = false;
  /** Whether this member's addresses differ from those of its previous start. */
  readonly hasMoved: boolean;
  /** Whether it may also be part of a second cluster, and so dials none of the peers that it knew. */
  readonly hasForgottenPeers: boolean;

  constructor(deps: AddressBookDeps) {
    const { self, topology, stored } = deps;
    this.#deps = deps;
    this.#configured = new Map(topology.members.map((member) => [member.id, member]));
    const own = topology.members.find(({ id }) => id === self);
    assert(own !== undefined, "a member must be in its own topology");
    this.#contacts = new Set(deps.contacts.map(addressText));
    const { contacts = [], rows = [] } = (stored === null ? null : decodeBook(stored)) ?? {};
    for (const each of rows) this.#keep(each);
    const before = this.#located.get(self);
    this.hasMoved = before !== undefined && !areSame(before, own);
    const isUnpublished = before === undefined || this.hasMoved;
    const hasNewContacts = [...this.#contacts].some((contact) => !contacts.includes(contact));
    const mayBeClone = this.#contacts.size === 0 ? deps.isCopy : hasNewContacts && !this.#listsKnownPeer();
    this.hasForgottenPeers = this.hasMoved && mayBeClone;
    if (this.hasForgottenPeers) this.#forgetPeers();
    const { peer, resp, http } = own;
    if (isUnpublished) this.#keep({ member: self, version: (before?.version ?? 0) + 1, peer, resp, http });
    if (isUnpublished || hasNewContacts) this.#save();
  }

  #listsKnownPeer(): boolean {
    const { self, topology } = this.#deps;
    return topology.members.some((member) => {
      const known = member.id !== self && isActive(member) ? this.#located.get(member.id) : undefined;
      return known !== undefined && KINDS.some((kind) => this.#contacts.has(addressText(known[kind])));
    });
  }

  /**
   * Keeps only the addresses that the configuration lists. The directory may have been copied to make a
   * second cluster, and would take this member's place in the first one if it dialed the stored addresses.
   */
  #forgetPeers(): void {
    const { self, events } = this.#deps;
    for (const [member, configured] of this.#configured) {
      const { peer, resp, http } = this.#isListed(member) ? configured : unknownAddresses(member);
      if (member !== self) this.#keep({ member, version: 0, peer, resp, http });
    }
    const text =
      "this member has a new address, and its configuration lists no address of a peer that it knows, so it dials only the listed ones; if it finds no peer, add the address of one under peerOverrides";
    events.event("warn", "addresses-forgotten", text, {});
  }

  #isListed(member: MemberId): boolean {
    const configured = this.#configured.get(member);
    return configured !== undefined && this.#contacts.has(addressText(configured.peer));
  }

  /** Encodes all known addresses, for a peer. */
  all(): Bytes {
    return encode(addressRows, [...this.#located.values()]);
  }

  of(members: readonly MemberId[]): Bytes {
    return encode(
      addressRows,
      members.flatMap((member) => this.#located.get(member) ?? []),
    );
  }

  /** Merges a peer's address rows. Returns the members whose addresses changed, or null if malformed. */
  learn(rows: Bytes): MemberId[] | null {
    const heard = decode(addressRows, rows);
    if (heard === null) return null;
    const changed = heard.filter((each) => this.#mergeRow(each)).map(({ member }) => member);
    this.#isDirty ||= changed.length > 0;
    if (changed.some((member) => !this.#isAsConfigured(member))) this.saveIfDirty();
    return changed;
  }

  #isAsConfigured(member: MemberId): boolean {
    const known = this.#located.get(member)?.peer;
    const configured = this.#configured.get(member)?.peer;
    return known !== undefined && configured !== undefined && addressText(known) === addressText(configured);
  }

  /**
   * Saves what was learned since the last call. `learn` saves immediately only what a restart could not find
   * in the configuration, because a new member learns about each of its peers separately.
   */
  saveIfDirty(): void {
    if (this.#isDirty) this.#save();
    this.#isDirty = false;
  }

  /**
   * Returns the address at which to dial `peer`. Every second attempt uses the address that the configuration
   * lists, in case that is newer. Returns null if the peer has just joined and not announced its address yet,
   * or if it is lost and another member now has its address.
   */
  peerAddress(peer: MemberId, attempt: number): Address | null {
    const known = this.#located.get(peer)?.peer;
    const configured = this.#configured.get(peer)?.peer;
    const address = attempt % 2 === 1 && this.#isListed(peer) ? configured : (known ?? configured);
    return address === undefined || this.#isTakenOver(peer, address) ? null : address;
  }

  #isTakenOver(peer: MemberId, address: Address): boolean {
    const { members } = this.#deps.topology;
    if (memberOf({ members }, peer)?.state !== "lost") return false;
    return members.some((each) => each.state !== "lost" && addressText(each.peer) === addressText(address));
  }

  #mergeRow(heard: VersionedAddresses): boolean {
    const { self, topology } = this.#deps;
    const known = this.#located.get(heard.member);
    if (heard.member === self && known !== undefined) {
      // Peers may know a higher version of this member's addresses if it lost its directory. Republish the
      // current ones above that version.
      if (heard.version < known.version || areSame(heard, known)) return false;
      this.#keep({ ...known, version: heard.version + 1 });
      return true;
    }
    if (heard.version <= (known?.version ?? 0) || memberOf(topology, heard.member) === undefined)
      return false;
    this.#keep(heard);
    return true;
  }

  #keep(located: VersionedAddresses): void {
    this.#located.set(located.member, located);
    this.#deps.topology.relocate(located.member, located);
  }

  #save(): void {
    this.#deps.save(encode(storedBook, { contacts: [...this.#contacts], rows: [...this.#located.values()] }));
  }
}

function areSame(a: MemberAddresses, b: MemberAddresses): boolean {
  return KINDS.every((kind) => addressText(a[kind]) === addressText(b[kind]));
}

export const storedAddress = fields<Address>({ host: shortText(0xff), port: u16 });
const validAddress = checked(storedAddress, isAddress);
const addressRows = list(
  fields<VersionedAddresses>({
    member: u32,
    version: u64,
    peer: validAddress,
    resp: validAddress,
    http: validAddress,
  }),
  0xffff,
);
export const storedBook = fields({ contacts: list(shortText(), 0xffff), rows: addressRows });

/** 1.0.0-rc.2 stored only the rows. */
function decodeBook(stored: Bytes): { contacts: readonly string[]; rows: readonly VersionedAddresses[] } {
  return decode(storedBook, stored) ?? { contacts: [], rows: decode(addressRows, stored) ?? [] };
}

/** Whether 1.0.0-rc.2 wrote the stored address book. Later releases replace it at their first start. */
export function isBookOfRc2(stored: Bytes): boolean {
  return decode(storedBook, stored) === null && decode(addressRows, stored) !== null;
}
