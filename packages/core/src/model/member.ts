/** A member's id: u32, at least 1, issued by the agreed topology and never reused. */
export type MemberId = number;

/** Stands for conditional writes in dots. The highest id: no member of a topology has it. */
export const CAS_MEMBER: MemberId = 0xffff_ffff;

/** Stands for a region's shared run in dots (`sharedDot`). Members of a topology have lower ids. */
export const SHARED_MEMBER: MemberId = 0xffff_fffe;

/** The last journal round that a process of a member told of. Rounds of one process can be compared. */
export interface HeardRound {
  readonly session: number;
  readonly round: number;
}

export interface Address {
  readonly host: string;
  readonly port: number;
}

/** `HOST:PORT`, with brackets around an IPv6 host. */
export function addressText({ host, port }: Address): string {
  return host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
}

/** Where a member can be reached: by other members, by Redis clients, and for monitoring. */
export interface MemberAddresses {
  readonly peer: Address;
  readonly resp: Address;
  readonly http: Address;
}

/** Of a member that has not said yet where it is: names that no resolver knows (RFC 2606). */
export function unknownAddresses(member: MemberId): MemberAddresses {
  const host = `member-${member}.invalid`;
  return { peer: { host, port: 1 }, resp: { host, port: 2 }, http: { host, port: 3 } };
}

export type MemberFuture = "leaves" | "left" | "lost";

/** What the agreed topology says of one member, and where it is now. */
export interface MemberInfo extends MemberAddresses {
  readonly id: MemberId;
  /** 1 to 64 of `[A-Za-z0-9._-]`, unique in the cluster. */
  readonly name: string;
  /** Failure domains, small to large. Two replicas of a partition never share a host. */
  readonly host: string;
  readonly zone: string;
  readonly region: string;
  /** Relative share of the data, 1 to 1,000. */
  readonly weight: number;
  /**
   * `leaves`: it hands its partitions over. `left`: it has nothing any more and stops. `lost`: it will never answer again.
   * Missing: it stays.
   */
  readonly state?: MemberFuture;
}
