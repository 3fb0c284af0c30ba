/** Changes of a topology that a test expects to succeed. Each throws the reason if it is rejected. */
import { DEFAULT_LIMITS } from "../../model/limits.ts";
import type { MemberInfo } from "../../model/member.ts";
import type { Topology } from "../../model/topology.ts";
import { topologyText } from "../../algorithms/ring/topology-text.ts";
import { relationOf } from "./succession.ts";
import { afterChange, type TopologyRequest } from "./topology-request.ts";

export function changed(topology: Topology, change: TopologyRequest): Topology {
  const next = afterChange(topology, change, DEFAULT_LIMITS);
  if (next?.ok !== true) throw new Error(next?.text ?? "no change");
  return next.topology;
}

export function joinedBy(topology: Topology, ...specs: MemberInfo[]): Topology {
  return specs.reduce((before, spec) => changed(before, { kind: "add", spec, replaces: null }), topology);
}

/** The topology that a member with `own` adopts when it is sent the text of `next`. */
export function adopted(own: Topology, next: Topology): Topology {
  const heard = relationOf(own, topologyText(next));
  if (heard.kind !== "newer") throw new Error(heard.kind);
  return heard.topology;
}
