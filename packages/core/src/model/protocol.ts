/**
 * The protocol version, which numbers everything that two releases must agree on: the messages between
 * members, and the formats of topologies, data directories and archives (design/upgrades.md).
 */
import type { Topology } from "./topology.ts";

/** The oldest and the newest protocol version that this release supports. */
export const PROTOCOL_MIN = 19;
export const PROTOCOL_MAX = 25;

/**
 * The protocol version that a release needs in order to read what this one stores. Data directories and
 * archives are marked with it before anything is written to them, so that older releases refuse them.
 */
export const PROTOCOL_STORED = 23;

/** The first version that rules out 1.0.0-rc.2, which shares version 19 with 1.0.0-rc.3. */
export const PROTOCOL_AFTER_RC2 = 20;

/** The first version in which plain writes respect global keys (design/upgrades.md#global-keys). */
export const PROTOCOL_GLOBAL_KEYS = 21;

/** The first version in which acceptors store the conflict ledger entries of a proposer. */
export const PROTOCOL_SHARED_LEDGER = 21;

/** The first version in which a proposer can be offered a request (design/regions.md#two-round-trips). */
export const PROTOCOL_OFFERS = 22;

/** The first version in which a replica is told of records (`replication/replica/known-records.ts`). */
export const PROTOCOL_KNOWN_RECORDS = 24;

/** The refusal of a member that runs 1.0.0-rc.2. It follows the member's name. */
export const RUNS_RC2_TEXT =
  "runs kvorum 1.0.0-rc.2, which cannot share a cluster with a later release; stop all members, upgrade all of them, and start them again, and leave their data directories unchanged";

/** A feature that releases before `protocol` cannot handle. Its first use rules out a downgrade. */
interface OneWayFeature {
  readonly protocol: number;
  readonly isUsedBy: (topology: Omit<Topology, "digest">) => boolean;
}

/** The one-way features that were added after `PROTOCOL_MIN`. A new one needs only its entry here. */
const ONE_WAY_FEATURES: readonly OneWayFeature[] = [
  {
    protocol: PROTOCOL_GLOBAL_KEYS,
    isUsedBy: ({ namespaces }) => namespaces.some(({ hasGlobalKeys }) => hasGlobalKeys === true),
  },
];

/** The protocol version that `topology` needs. It never falls, as a feature's data can outlast its use. */
export function requiredProtocol(topology: Omit<Topology, "digest">): number {
  const used = ONE_WAY_FEATURES.filter(({ isUsedBy }) => isUsedBy(topology));
  return Math.max(topology.protocol, ...used.map(({ protocol }) => protocol));
}

export function isSupportedProtocol(protocol: number): boolean {
  return protocol >= PROTOCOL_MIN && protocol <= PROTOCOL_MAX;
}

/** The refusal of a data directory or an archive that is older than `PROTOCOL_MIN`. */
export function olderFormatText(
  path: string,
  firstStep: "start the cluster" | "restore the archive",
): string {
  return `${path} was written by kvorum 1.0.0-rc.1 or earlier, in a format that this release cannot read, and was not modified; to keep the data, ${firstStep} and run 'kvorum export' with that release, then run 'kvorum import' on a new cluster (see docs/guides/upgrade.md)`;
}
