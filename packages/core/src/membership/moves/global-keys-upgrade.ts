/**
 * Gives global keys to the namespaces of an older release, as soon as every member supports them
 * (design/upgrades.md#global-keys). The planner of each region proposes that step, and one of them succeeds.
 */
import { Timer } from "../../base/timer-wheel.ts";
import type { Timers } from "../../control/timers.ts";
import type { MemberId } from "../../model/member.ts";
import { PROTOCOL_GLOBAL_KEYS } from "../../model/protocol.ts";
import type { Topology } from "../../model/topology.ts";
import type { PeerLinks } from "../../cluster/peers/links.ts";
import { upgradedNamespaces } from "../../cluster/topology/global-keys.ts";
import { followedBy } from "../../cluster/topology/succession.ts";
import type { Planner } from "./planner.ts";
import { membersWithout } from "../../cluster/peers/older-members.ts";
import { StepProposer, type TopologyChanges } from "./topology-changes.ts";

interface GlobalKeysUpgradeDeps {
  readonly self: MemberId;
  readonly topology: Topology;
  readonly timers: Timers;
  readonly links: PeerLinks;
  readonly changes: TopologyChanges;
  readonly planner: Pick<Planner, "current">;
  readonly isRecovering: () => boolean;
}

const CHECK_EVERY_MS = 1_000;

export class GlobalKeysUpgrade extends Timer {
  readonly #deps: GlobalKeysUpgradeDeps;
  readonly #proposer: StepProposer;

  constructor(deps: GlobalKeysUpgradeDeps) {
    super();
    this.#deps = deps;
    this.#proposer = new StepProposer(deps.changes);
  }

  onTopology(): void {
    const { topology, timers } = this.#deps;
    if (upgradedNamespaces(topology) === null) timers.cancel(this);
    else if (!this.scheduled) timers.after(this, CHECK_EVERY_MS);
  }

  override onTimer(): void {
    const { self, topology, timers, planner, isRecovering } = this.#deps;
    timers.after(this, CHECK_EVERY_MS);
    if (planner.current !== self || isRecovering()) return;
    if (membersWithout(PROTOCOL_GLOBAL_KEYS, topology, this.#deps).length > 0) return;
    this.#proposer.propose((current) => {
      const namespaces = upgradedNamespaces(current);
      return namespaces && followedBy(current, { namespaces });
    });
  }
}
