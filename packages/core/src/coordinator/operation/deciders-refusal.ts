/** Explains why the deciding regions of a key cannot serve a request. */
import type { Bytes } from "../../base/bytes.ts";
import { SYSTEM_NAMESPACE } from "../../model/namespace.ts";
import { hasQuorum } from "../../algorithms/quorum/regions.ts";
import { namesOfRegions, neededRegionsText } from "../../algorithms/ring/regions.ts";
import { namespaceOfRecordKey, slotOfRecordKey } from "../../storage/keyspace.ts";
import type { CoordinatorDeps } from "./coordination.ts";
import type { Refusal } from "./request-checks.ts";

export function unreachableText({ topology, placement }: CoordinatorDeps, storageKey: Bytes): string {
  const namespace = namespaceOfRecordKey(storageKey);
  const decision = placement.decisionOf(namespace);
  const names = namesOfRegions(topology, decision.regions).join(", ");
  const requests = placement.traitsOf(namespace).hasSerialReads ? "reads and writes" : "conditional writes";
  const what =
    namespace === SYSTEM_NAMESPACE ? "changes to users and feeds" : `${requests} in this namespace`;
  if (placement.spansRegions(namespace))
    return `too few regions are reachable: ${what} need ${neededRegionsText(topology, decision)}; nothing was written`;
  return `${what} are failing because their deciding region, ${names}, cannot be reached; nothing was written`;
}

/** The refusal that a conditional write of the key is known to get from here, or null. */
export function decidersRefusal(deps: CoordinatorDeps, storageKey: Bytes): Refusal | null {
  const { self, peers, placement } = deps;
  const acceptors = placement.acceptorsOfSlot(namespaceOfRecordKey(storageKey), slotOfRecordKey(storageKey));
  if (hasQuorum(acceptors, (member) => member === self || peers.reachable(member))) return null;
  return { code: "QUORUM", text: unreachableText(deps, storageKey) };
}
