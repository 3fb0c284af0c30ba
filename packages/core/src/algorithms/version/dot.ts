/**
 * A dot identifies one write, uniquely and permanently, by the actor that issued it and a clock. An actor
 * `(member, start)` is an unbroken period in which a member remembers every dot that it issued. A version
 * vector entry can therefore cover every dot of the actor up to a clock. A member that may have forgotten a
 * dot becomes a new actor.
 *
 * Two kinds of actors belong to no member: the actor of conditional writes (`cas-actor.ts`), and the *shared
 * actor* of each region. Any member of the region issues dots as the shared actor after a clock round. Its
 * dots are ordered by (clock, issuing member), and an entry covers all lower dots, whichever member issued
 * them. So two writes of the shared actor are never siblings (design/writes-and-reads.md#write-path). In a
 * `merge` namespace each region has an actor for each key, named after the member that began it
 * (design/regions.md#active-active).
 *
 * Dotted version vectors: Preguiça et al., "Dotted Version Vectors: Logical Clocks for Optimistic
 * Replication", 2010.
 */
import { CAS_MEMBER, type MemberId, SHARED_MEMBER } from "../../model/member.ts";
import type { RegionId } from "../../model/topology.ts";
import type { ValueType } from "../../model/value-type.ts";

export interface Dot {
  readonly member: MemberId;
  /** The hybrid clock at which the actor began. A shared actor packs other data here (`sharedDot`). */
  readonly start: number;
  /** The clock (HLC) of the write. */
  readonly clock: number;
}

export function sameDot(a: Dot, b: Dot): boolean {
  return a.clock === b.clock && a.member === b.member && a.start === b.start;
}

/** Identifies an actor that is not shared. */
export type ActorId = Pick<Dot, "member" | "start">;

export function sameActor(a: ActorId, b: ActorId): boolean {
  return a.member === b.member && a.start === b.start;
}

const TWO_32 = 4_294_967_296;

/** Builds the dot that the given member assigns to a write as its region's shared actor. */
export function sharedDot(region: RegionId, issuer: MemberId, clock: number): Dot {
  return { member: SHARED_MEMBER, start: region * TWO_32 + issuer, clock };
}

export function regionOfStart(start: number): RegionId {
  return Math.floor(start / TWO_32);
}

/** The member that issued a dot; `CAS_MEMBER` for a conditional write. */
export function issuerOf({ member, start }: Dot): MemberId {
  return member === SHARED_MEMBER ? start % TWO_32 : member;
}

/** Formats a dot as `member.start.clock`, as `member.region.clock` for a shared actor, or as `cas.clock`. */
export function dotText(dot: Dot): string {
  if (dot.member === CAS_MEMBER) return `cas.${dot.clock}`;
  const start = dot.member === SHARED_MEMBER ? regionOfStart(dot.start) : dot.start;
  return `${issuerOf(dot)}.${start}.${dot.clock}`;
}

/** A clock and the member that issued it, which together are unique. */
export interface Stamp {
  readonly clock: number;
  readonly member: MemberId;
}

export const NO_STAMP: Stamp = { clock: 0, member: 0 };

export function stampOf(dot: Dot): Stamp {
  return { clock: dot.clock, member: issuerOf(dot) };
}

export function compareStamps(a: Stamp, b: Stamp): number {
  return a.clock - b.clock || a.member - b.member;
}

/** Lets merges order concurrent changes of an expiry (design/conditional-writes.md#ttl-updates). */
export interface TtlOrigin {
  /** Stamp of the last write that set the expiry anew, such as SET. Writes such as INCR inherit it. */
  readonly setBy: Stamp;
  /** Stamp of the last TTL update (EXPIRE, PERSIST) since the write `setBy`; `NO_STAMP` if there was none. */
  readonly ttlUpdate: Stamp;
}

/**
 * The position of a conditional write among the plain writes of the region that decided it
 * (design/conditional-writes.md#ordering-with-plain-writes).
 */
export interface ConditionalBase extends Stamp {
  readonly region: RegionId;
}

/** The `region` in the base of each write since the policy changed to `strong`. No region has this ID. */
export const NO_PLAIN_WRITES: RegionId = 0x1_0000;

/**
 * The `region` in the base of a conditional write in a namespace with global keys. No region has this ID, so
 * no plain write overtakes such a version (design/regions.md#global-keys).
 */
export const ALL_REGIONS: RegionId = 0x1_0001;

export function isGlobalVersion({ base }: Version): boolean {
  return base?.region === ALL_REGIONS;
}

/** The metadata for joining the versions of a `merge` key (design/regions.md#active-active). */
export interface MergeState {
  /** The latest dot of each actor that this version includes. The record's context covers siblings too. */
  readonly seen: readonly Dot[];
  /** The latest `DEL`, or `SET` of an existing key. It erases all earlier writes in every region. */
  readonly reset: Stamp;
  /** The write that set the expiry. */
  readonly expirySet: Stamp;
  /** When the key was last created, in ms since 1970. Its lifetime lasts from then until it expires. */
  readonly createdMs: number;
  /** The clock of the latest write that changed the key for clients, unlike a join; 0 if there was none. */
  readonly changed: number;
  /** The writes that make up the value (`algorithms/merge/entries.ts`). Empty in record metadata. */
  readonly entryTable: Uint8Array;
}

export type VersionKind = "value" | "tombstone";

/** A decoded version of a record. `value` is a view into the record's bytes. */
export interface Version {
  readonly dot: Dot;
  readonly kind: VersionKind;
  /** When the version expires, in ms since 1970; 0 if it never does. */
  readonly expiryMs: number;
  readonly value: Uint8Array;
  /** The type of the value. Decoding leaves it out for a string, and for a tombstone. */
  readonly type?: ValueType | undefined;
  /**
   * The latest expiry that had passed when this write, or one that it replaced, read the key, in ms
   * since 1970. Absent if none of them found an expired value. A merge uses it to notice that the expired
   * value had been extended elsewhere (`displaced.ts`).
   */
  readonly seenExpiryMs?: number;
  /** Absent if this write set the expiry itself, and no TTL update has changed it. */
  readonly ttlOrigin?: TtlOrigin;
  /** The version's position among plain writes. Only conditional writes have a base. */
  readonly base?: ConditionalBase;
  /** Present in all versions of a `merge` namespace, which have neither a TTL origin nor a base. */
  readonly merge?: MergeState;
}

export function ttlOriginOf({ ttlOrigin, dot }: Version): TtlOrigin {
  return ttlOrigin ?? { setBy: stampOf(dot), ttlUpdate: NO_STAMP };
}

export function typeOf({ type }: Pick<Version, "type">): ValueType {
  return type ?? "string";
}
