/**
 * The certificate revocation list (design/access.md#revocation). Removing a member revokes every certificate that was issued for its
 * name until then. The topology soon forgets a removed member, and its name may be used again, so each member keeps this list and
 * shares it with its peers.
 */
import { ByteReader } from "../../base/byte-reader.ts";
import { ByteWriter } from "../../base/byte-writer.ts";
import type { Bytes } from "../../base/bytes.ts";
import { latin1Decode, latin1Encode } from "../../base/utf8.ts";
import { type MemberId, type MemberInfo, isActive } from "../../model/member.ts";
import { entryOf } from "../../model/processes.ts";
import type { Epoch, Topology } from "../../model/topology.ts";

interface Revocation {
  readonly member: MemberId;
  /** The name in the member's certificate. */
  readonly name: string;
  /** The epoch in which the removal was noticed, and the Unix time in ms. A member that was down notices it late. */
  readonly epoch: Epoch;
  readonly atMs: number;
}

/** The list is sent in one message, of at most 800 kB. Beyond this length, the oldest revocations are dropped. */
const REVOCATIONS_MAX = 10_000;

export class Revocations {
  readonly #save: (rows: Bytes) => void;
  #list: readonly Revocation[];
  /** The members of the previous topology. */
  #members: readonly MemberInfo[];

  /** `stored` has the rows that were last passed to `save`, or is null if there are none. */
  constructor({ members }: Topology, stored: Bytes | null, save: (rows: Bytes) => void) {
    this.#save = save;
    this.#list = (stored === null ? null : decoded(stored)) ?? [];
    this.#members = members;
  }

  /** The names of the removed machines, each with the Unix time of its removal in ms. */
  list(): { name: string; atMs: number }[] {
    return this.#list.map(({ name, atMs }) => ({ name, atMs }));
  }

  /** Whether a certificate for `name` that was issued at the Unix time `issuedMs` has been revoked. */
  has(name: string, issuedMs: number): boolean {
    return this.#list.some((each) => each.name === name && issuedMs <= each.atMs);
  }

  /** Revokes the certificates of the members that a new topology has removed. Processes that share a certificate must all be removed. */
  onTopology({ members, epoch }: Topology, nowMs: number): void {
    const inUse = new Set(members.filter(isActive).map(({ name }) => entryOf(name)));
    const removed = this.#members.filter((member) => isActive(member) && !inUse.has(entryOf(member.name)));
    this.#members = members;
    const atMs = Math.floor(nowMs);
    this.#merge(removed.map(({ id, name }) => ({ member: id, name: entryOf(name), epoch, atMs })));
  }

  /** Merges the list of a peer. Returns false if `rows` is malformed. */
  learn(rows: Bytes): boolean {
    const received = decoded(rows);
    if (received !== null) this.#merge(received);
    return received !== null;
  }

  /** Encodes for each revocation: member ID u32, epoch u32, time u64, and the name after its length as a u8. */
  encoded(): Bytes {
    const writer = new ByteWriter();
    for (const { member, epoch, atMs, name } of this.#list) {
      writer.u32(member);
      writer.u32(epoch);
      writer.u64(atMs);
      writer.u8(name.length);
      writer.bytes(latin1Encode(name));
    }
    return writer.copy();
  }

  /** Keeps the earliest record of each removal, because a later one could also revoke the certificate of a successor with that name. */
  #merge(received: readonly Revocation[]): void {
    const byMember = new Map(this.#list.map((each) => [each.member, each]));
    const added = received.filter((each) => {
      const known = byMember.get(each.member);
      return known === undefined || byAge(each, known) < 0;
    });
    if (added.length === 0) return;
    for (const each of added) byMember.set(each.member, each);
    this.#list = [...byMember.values()].toSorted(byAge).slice(-REVOCATIONS_MAX);
    this.#save(this.encoded());
  }
}

function byAge(a: Revocation, b: Revocation): number {
  return a.epoch - b.epoch || a.atMs - b.atMs;
}

function decoded(rows: Bytes): Revocation[] | null {
  const reader = new ByteReader(rows);
  const list: Revocation[] = [];
  while (reader.left > 0 && !reader.failed) {
    const member = reader.u32();
    const epoch = reader.u32();
    const atMs = reader.u64();
    list.push({ member, epoch, atMs, name: latin1Decode(reader.bytes(reader.u8())) });
  }
  return reader.complete ? list : null;
}
