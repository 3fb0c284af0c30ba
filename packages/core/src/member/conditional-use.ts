/**
 * Remembers the namespaces in which this member's clients make conditional writes, because only those writes
 * depend on the deciding region (design/operations.md#survival).
 */
import type { Timers } from "../control/timers.ts";
import type { ConditionalRequest } from "../coordinator/request/conditional.ts";
import { type NamespaceId, POLICIES } from "../model/namespace.ts";
import type { Topology } from "../model/topology.ts";

const REMEMBERED_MS = 3_600_000;

export class ConditionalUse {
  readonly #topology: Topology;
  readonly #timers: Timers;
  readonly #lastMs = new Map<NamespaceId, number>();

  constructor(topology: Topology, timers: Timers) {
    this.#topology = topology;
    this.#timers = timers;
  }

  onRequest({ namespace, change }: ConditionalRequest): void {
    if (change !== "none") this.#lastMs.set(namespace, this.#timers.nowMs());
  }

  /** The names of the namespaces with one deciding region that have had such a write in the last hour. */
  get namespaces(): string[] {
    const sinceMs = this.#timers.nowMs() - REMEMBERED_MS;
    return this.#topology.namespaces.flatMap(({ id, name, policy, decision }) =>
      POLICIES[policy].hasPlainWrites &&
      decision.regions.length === 1 &&
      (this.#lastMs.get(id) ?? -Infinity) > sinceMs
        ? name
        : [],
    );
  }
}
