/**
 * A dot names one write, uniquely and for ever: the actor that minted it, and its clock. An actor `(member, start)` is
 * an unbroken period in which a member remembers every dot that it minted, which makes a claim of "everything up to
 * this clock" true. A member that may have forgotten something becomes a new actor.
 *
 * Two kinds of runs belong to no member: that of conditional writes (`cas-actor.ts`), and the *shared run* of each region. Any member
 * of the region mints in the shared run after a clock round. Its dots are ordered by (clock, minting member), and a claim covers all
 * lower dots, whoever minted them. So two writes of the shared run are never siblings (ADR 55).
 *
 * Dotted version vectors: Preguiça et al., "Dotted Version Vectors: Logical Clocks for Optimistic Replication", 2010.
 */
import { CAS_MEMBER, type MemberId, SHARED_MEMBER } from "../model/member.ts";
import type { RegionId } from "../model/topology.ts";

export interface Dot {
  readonly member: MemberId;
  /** The clock (HLC) at which the run began. In a shared run: the region and the minting member, see `sharedDot`. */
  readonly start: number;
  /** The clock (HLC) of the write. */
  readonly clock: number;
}

export function sameDot(a: Dot, b: Dot): boolean {
  return a.clock === b.clock && a.member === b.member && a.start === b.start;
}

const TWO_32 = 4_294_967_296;

/** The dot that `minter` gives a write in the shared run of its region. */
export function sharedDot(region: RegionId, minter: MemberId, clock: number): Dot {
  return { member: SHARED_MEMBER, start: region * TWO_32 + minter, clock };
}

/** The region that the `start` of a shared dot names. */
export function regionOfStart(start: number): RegionId {
  return Math.floor(start / TWO_32);
}

/** The member that minted a dot; `CAS_MEMBER` for a conditional write. */
export function minterOf({ member, start }: Dot): MemberId {
  return member === SHARED_MEMBER ? start % TWO_32 : member;
}

/** For people and receipts, in decimal: `member.start.clock`, `member.region.clock` in a shared run, or `cas.clock`. */
export function dotText(dot: Dot): string {
  if (dot.member === CAS_MEMBER) return `cas.${dot.clock}`;
  const start = dot.member === SHARED_MEMBER ? regionOfStart(dot.start) : dot.start;
  return `${minterOf(dot)}.${start}.${dot.clock}`;
}

/** A clock and the member that minted it, which together are unique. */
export interface Stamp {
  readonly clock: number;
  readonly member: MemberId;
}

const NO_STAMP: Stamp = { clock: 0, member: 0 };

export function stampOf(dot: Dot): Stamp {
  return { clock: dot.clock, member: minterOf(dot) };
}

/** Negative, zero or positive: by clock, then by member. */
export function compareStamps(a: Stamp, b: Stamp): number {
  return a.clock - b.clock || a.member - b.member;
}

/** Where the expiry of a version comes from (ADR 56). */
export interface Term {
  /** The write that chose the expiry anew, such as a SET. Writes that keep the expiry, such as INCR, keep its life. */
  readonly life: Stamp;
  /** The last amendment (EXPIRE, PERSIST) in that life; `NO_STAMP`: none. */
  readonly amended: Stamp;
}

/** The position of a conditional write among the plain writes of the region that decided it (ADR 56). */
export interface Base extends Stamp {
  readonly region: RegionId;
}

export type VersionKind = "value" | "tombstone";

/** One version of a record, decoded. `value` is a view into the record's bytes. */
export interface Version {
  readonly dot: Dot;
  readonly kind: VersionKind;
  /** Milliseconds since 1970 at which it stops being visible; 0: never. */
  readonly expiryMs: number;
  readonly value: Uint8Array;
  /** Missing: this write began the life, and nothing has amended it. */
  readonly term?: Term;
  /** Only conditional writes have one. */
  readonly base?: Base;
}

export function termOf({ term, dot }: Version): Term {
  return term ?? { life: stampOf(dot), amended: NO_STAMP };
}
