/**
 * Hands the `strong` namespaces of a configuration file to a majority of regions, right after the cluster is initialized
 * (design/regions.md#majority-of-regions). The first topology cannot name that majority: its digest identifies the cluster, so every
 * release must compute the same one.
 */
import { Timer } from "../../base/timer-wheel.ts";
import type { PeerLinks } from "../../cluster/peers/links.ts";
import { awaitsMajority, withFirstMajorities } from "../../cluster/topology/decisions.ts";
import type { Timers } from "../../control/timers.ts";
import { isActive } from "../../model/member.ts";
import type { HashTrees } from "../../repair/hashtree/hash-trees.ts";
import { type ReleaseSources, possiblyOlderMembers } from "./mixed-releases.ts";
import { type TopologyChanges, StepProposer } from "./topology-changes.ts";

export interface FirstMajorityDeps extends ReleaseSources {
  readonly timers: Timers;
  readonly links: Pick<PeerLinks, "protocolOf" | "reachable">;
  readonly changes: TopologyChanges;
  readonly hashTrees: Pick<HashTrees, "counts">;
  readonly isRecovering: () => boolean;
}

const POLL_MS = 100;
/** A majority makes every request cross regions. An upgraded cluster with more keys is in real use, so its operator chooses the time. */
const MEMBER_KEYS_MAX = 10_000;

export class FirstMajority extends Timer {
  readonly #deps: FirstMajorityDeps;
  readonly #proposer: StepProposer;

  constructor(deps: FirstMajorityDeps) {
    super();
    this.#deps = deps;
    this.#proposer = new StepProposer(deps.changes);
  }

  /** Called at startup and after every topology change. All members must be up for the takeover, so one proposer is enough. */
  onTopology(): void {
    const { self, topology, timers } = this.#deps;
    const isProposer = topology.regions[0]?.preferenceLists[0]?.replicas[0] === self;
    if (isProposer && topology.namespaces.some((info) => awaitsMajority(topology, info)))
      timers.after(this, POLL_MS);
    else timers.cancel(this);
  }

  override onTimer(): void {
    const {
      topology,
      timers,
      hashTrees: { counts },
    } = this.#deps;
    timers.after(this, POLL_MS);
    if (!this.#areAllServing() || possiblyOlderMembers(this.#deps).length > 0) return;
    let keys = 0;
    for (const partition of topology.preferenceLists.keys()) {
      if (!counts.isCounted(partition)) return;
      for (const { id } of topology.namespaces) keys += counts.liveKeys(partition, id);
    }
    if (keys > MEMBER_KEYS_MAX) timers.cancel(this);
    else this.#proposer.propose((current) => (this.#areAllServing() ? withFirstMajorities(current) : null));
  }

  /** A new member that learns of a second topology before it serves would take its empty directory for a lost one. */
  #areAllServing(): boolean {
    const { self, topology, links, isRecovering } = this.#deps;
    return topology.members
      .filter(isActive)
      .every(({ id }) => (id === self ? !isRecovering() : links.reachable(id)));
  }
}
