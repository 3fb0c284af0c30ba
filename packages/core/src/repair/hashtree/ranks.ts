/**
 * Groups namespaces into *ranks*, each of which has its own digests in every slot.
 *
 * Two members must compare only the namespaces that both replicate. So there is one ordinary rank for each
 * number of replicas. Namespaces that are stored in only some regions get extra ranks, one for each list of
 * regions, created with their first record. Two members compare the total of the ranks that both hold, so
 * they need not number their ranks alike.
 *
 * A member fixes the ranks of the replication factors when it starts, so a new namespace must use the factor
 * of an existing one.
 */
import { type NamespaceId, type NamespaceInfo, SYSTEM_NAMESPACE } from "../../model/namespace.ts";
import { type RegionId, type Topology } from "../../model/topology.ts";
import { KeyPlacement } from "../../cluster/topology/key-placement.ts";
import { listOf, staysGrouped } from "../../cluster/topology/namespace-regions.ts";

/** The labels of extra ranks begin here. See `labelOf`. */
const FIRST_EXTRA_LABEL = 0x1_0000;

export class Ranks {
  readonly #topology: Topology;
  readonly #placement: KeyPlacement;
  readonly #rankOf = new Map<NamespaceId, number>();
  /** The replica count of each ordinary rank, ascending. With too few hosts, there are fewer replicas. */
  readonly #replicas: readonly number[];
  /** One namespace of each extra rank. A rank's namespaces have the same replica count and regions. */
  readonly #extra: NamespaceId[] = [];
  /** The namespaces as of the last call to `onTopology`. */
  #namespaces: readonly NamespaceInfo[];

  /**
   * The ordinary ranks are fixed here: a namespace created later must have the replica count of an existing
   * one (design/repair.md#merkle-trees).
   */
  constructor(topology: Topology) {
    this.#topology = topology;
    this.#placement = new KeyPlacement(topology);
    this.#namespaces = topology.namespaces;
    this.#replicas = [...new Set(topology.namespaces.map(({ n }) => n))].toSorted((a, b) => a - b);
  }

  /**
   * Returns false if namespaces that may share a rank are in different regions in the new topology. The ranks
   * are then assigned again, and all digests must be rebuilt.
   */
  onTopology(): boolean {
    const isGrouped = staysGrouped(this.#namespaces, this.#topology.namespaces);
    this.#namespaces = this.#topology.namespaces;
    if (!isGrouped) {
      this.#rankOf.clear();
      this.#extra.length = 0;
    }
    return isGrouped;
  }

  /** Describes which namespaces share a rank. Digests stored under another signature are invalid. */
  get signature(): string {
    const { namespaces, lastNamespaceId } = this.#topology;
    const extra = namespaces
      .filter(({ regions }) => regions !== undefined)
      .map((info) => `${info.id}:${listOf(info)}`);
    // Digests from before a deletion include the deleted namespace's records.
    const deleted = `deleted:${lastNamespaceId - namespaces.length}`;
    return [this.#replicas.join(), ...extra, deleted].join(" ");
  }

  /** The rank of a namespace, or -1 if the topology has no such namespace. */
  of(namespace: NamespaceId): number {
    const known = this.#rankOf.get(namespace);
    if (known !== undefined) return known;
    const info = this.#placement.namespace(namespace);
    if (info === null) return -1;
    // The system namespace takes the highest rank, because its replica count rises as a cluster grows.
    const n = namespace === SYSTEM_NAMESPACE ? Math.max(...this.#replicas) : info.n;
    const rank = info.regions === undefined ? this.#replicas.indexOf(n) : this.#extraRank(info);
    this.#rankOf.set(namespace, rank);
    return rank;
  }

  /** Identifies a rank on disk. An extra rank's number depends on the order of writes, so it cannot. */
  labelOf(rank: number): number {
    const namespace = this.#extra[rank - this.#replicas.length];
    return namespace === undefined ? rank : FIRST_EXTRA_LABEL + namespace;
  }

  /** The rank with this label, or -1 if there is none. */
  ofLabel(label: number): number {
    if (label >= FIRST_EXTRA_LABEL) return this.of(label - FIRST_EXTRA_LABEL);
    return label < this.#replicas.length ? label : -1;
  }

  /** Whether the namespace has a replica at list `position`, both in this region and in `region`. */
  isShared(namespace: NamespaceId, position: number, region: RegionId): boolean {
    const { region: here, replicas } = this.#topology;
    const { n = 0 } = this.#placement.namespace(namespace) ?? {};
    const isThere = this.#placement.isIn(region, namespace) && this.#placement.isIn(here, namespace);
    return isThere && Math.min(n, replicas) > position;
  }

  /** The ranks whose namespaces are shared in the sense of `isShared`. */
  shared(position: number, region: RegionId): number[] {
    const ordinary = this.#replicas.map((n) => Math.min(n, this.#topology.replicas) > position);
    const extra = this.#extra.map((namespace) => this.isShared(namespace, position, region));
    return [...ordinary, ...extra].flatMap((isShared, rank) => (isShared ? [rank] : []));
  }

  /** The extra rank for the replica count and regions of `info`, which is created if necessary. */
  #extraRank(info: NamespaceInfo): number {
    const isLike = (other: NamespaceId): boolean => {
      const known = this.#placement.namespace(other);
      return known !== null && listOf(known) === listOf(info);
    };
    const at = this.#extra.findIndex(isLike);
    return this.#replicas.length + (at >= 0 ? at : this.#extra.push(info.id) - 1);
  }
}
