/**
 * Where members can be reached. Each member is the authority on its own addresses and numbers their versions. The others
 * keep the highest version that they hear of, from that member or from a third one. So a member can come back at other
 * addresses, and no other configuration has to change.
 */
import { assert } from "../base/assert.ts";
import { ByteReader } from "../base/byte-reader.ts";
import { ByteWriter } from "../base/byte-writer.ts";
import type { Bytes } from "../base/bytes.ts";
import { latin1Decode, latin1Encode } from "../base/utf8.ts";
import { type Address, type MemberAddresses, type MemberId, addressText } from "../model/member.ts";
import { isAddress } from "../ring/topology-problems.ts";
import type { LiveTopology } from "./live-topology.ts";

interface Located extends MemberAddresses {
  readonly member: MemberId;
  /** How often the member has changed its addresses. */
  readonly version: number;
}

const KINDS = ["peer", "resp", "http"] as const;

export interface AddressBookParts {
  readonly self: MemberId;
  /** Its addresses are those of this member's configuration; the book replaces what is out of date. */
  readonly topology: LiveTopology;
  /** What `save` was given last, before the member started. */
  readonly stored: Bytes | null;
  readonly save: (rows: Bytes) => void;
}

export class AddressBook {
  readonly #parts: AddressBookParts;
  /** Where members were when this one was configured. */
  readonly #configured: ReadonlyMap<MemberId, Address>;
  readonly #located = new Map<MemberId, Located>();

  constructor(parts: AddressBookParts) {
    const { self, topology, stored } = parts;
    this.#parts = parts;
    this.#configured = new Map(topology.members.map(({ id, peer }) => [id, peer]));
    const own = topology.members.find(({ id }) => id === self);
    assert(own !== undefined, "a member is in its own topology");
    for (const each of (stored === null ? null : decoded(stored)) ?? []) this.#keep(each);
    const before = this.#located.get(self);
    if (before !== undefined && areSame(before, own)) return;
    const { peer, resp, http } = own;
    this.#keep({ member: self, version: (before?.version ?? 0) + 1, peer, resp, http });
    this.#save();
  }

  /** All that is known, for a peer or for the disk. */
  all(): Bytes {
    return encoded([...this.#located.values()]);
  }

  of(members: readonly MemberId[]): Bytes {
    return encoded([...this.#located.values()].filter(({ member }) => members.includes(member)));
  }

  /** Takes what another member knows. Returns whose addresses are news, to be passed on; null: it makes no sense. */
  learn(rows: Bytes): MemberId[] | null {
    const heard = decoded(rows);
    if (heard === null) return null;
    const news = heard.filter((each) => this.#isNews(each)).map(({ member }) => member);
    if (news.length > 0) this.#save();
    return news;
  }

  /**
   * Where to call a peer. Every second attempt is made at the configured address, in case that is newer. Null: it has only
   * just joined, and will say where it is; or it is lost, and another member has its address now.
   */
  peerAddress(peer: MemberId, attempt: number): Address | null {
    const known = this.#located.get(peer)?.peer;
    const configured = this.#configured.get(peer);
    const address = attempt % 2 === 0 ? (known ?? configured) : (configured ?? known);
    return address === undefined || this.#isTakenOver(peer, address) ? null : address;
  }

  #isTakenOver(peer: MemberId, address: Address): boolean {
    const { members } = this.#parts.topology;
    if (members.find(({ id }) => id === peer)?.state !== "lost") return false;
    return members.some((each) => each.state !== "lost" && addressText(each.peer) === addressText(address));
  }

  #isNews(heard: Located): boolean {
    const { self, topology } = this.#parts;
    const known = this.#located.get(heard.member);
    if (heard.member === self && known !== undefined) {
      // Others have learnt of more changes than this directory, which was lost since.
      if (heard.version < known.version || areSame(heard, known)) return false;
      this.#keep({ ...known, version: heard.version + 1 });
      return true;
    }
    if (heard.version <= (known?.version ?? 0) || !topology.members.some(({ id }) => id === heard.member))
      return false;
    this.#keep(heard);
    return true;
  }

  #keep(located: Located): void {
    this.#located.set(located.member, located);
    this.#parts.topology.relocate(located.member, located);
  }

  #save(): void {
    this.#parts.save(this.all());
  }
}

function areSame(a: MemberAddresses, b: MemberAddresses): boolean {
  return KINDS.every((kind) => addressText(a[kind]) === addressText(b[kind]));
}

/** For each member its id u32, version u64, then its peer, RESP and HTTP address: host (u8 length), port u16. */
function encoded(rows: readonly Located[]): Bytes {
  const writer = new ByteWriter();
  for (const row of rows) {
    writer.u32(row.member);
    writer.u64(row.version);
    for (const kind of KINDS) {
      const host = latin1Encode(row[kind].host);
      writer.u8(host.length);
      writer.bytes(host);
      writer.u16(row[kind].port);
    }
  }
  return writer.copy();
}

function decoded(bytes: Bytes): Located[] | null {
  const reader = new ByteReader(bytes);
  const rows: Located[] = [];
  while (reader.left > 0) {
    const member = reader.u32();
    const version = reader.u64();
    const [peer, resp, http] = [readAddress(reader), readAddress(reader), readAddress(reader)];
    if (![peer, resp, http].every(isAddress)) return null;
    rows.push({ member, version, peer, resp, http });
  }
  return reader.complete ? rows : null;
}

function readAddress(reader: ByteReader): Address {
  const host = latin1Decode(reader.bytes(reader.u8()));
  return { host, port: reader.u16() };
}
