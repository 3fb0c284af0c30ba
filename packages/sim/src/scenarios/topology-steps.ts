/** Topology changes for scripted clusters. Each function waits for its change, and throws if it fails. */
import { type TopologyRequest, topologyText } from "@kvorum/core";
import { infoOf } from "../environment/topology.ts";
import type { Script } from "./script.ts";

/**
 * Requests a topology change at `member`, retrying until it succeeds. Throws if the change is invalid or
 * times out.
 */
export function change({ sim }: Pick<Script, "sim">, member: number, spec: TopologyRequest): void {
  let isDone = false;
  const ask = (code: string, text = ""): void => {
    if (code === "INVALID") throw new Error(`${spec.kind} is refused: ${text}`);
    isDone = code === "OK";
    if (!isDone) sim.member(member).process?.api?.changeMembers(spec, 1_000, ask);
  };
  ask("");
  if (!sim.passUntil(60_000, () => isDone)) throw new Error(`${spec.kind} did not complete`);
}

/**
 * Adds the spare machine `id` to the cluster through member 1, in `place` if given, and waits until it
 * serves.
 */
export function addMember(
  { sim, codeOf }: Pick<Script, "sim" | "codeOf">,
  id: number,
  place: { region?: string; zone?: string } = {},
): void {
  const { id: _, ...spec } = { ...infoOf(sim.options, id), ...place };
  const api = sim.member(1).process?.api;
  const machine = sim.member(id);
  api?.changeMembers({ kind: "add", spec, replaces: null }, 5_000, (code) => {
    if (code !== "OK") throw new Error(`member ${id} is refused: ${code}`);
    machine.joined = codeOf(id).readTopology(topologyText(api.topology), (each) => infoOf(sim.options, each));
    machine.boot();
  });
  if (!sim.passUntil(60_000, () => sim.isFullyUp(sim.memberIds) && sim.memberIds.includes(id)))
    throw new Error(`member ${id} does not join`);
}

/** Adds a region made of the spare machines `ids`. The region has no data yet when this returns. */
export function addRegion(script: Script, region: string, ids: readonly number[]): void {
  change(script, 1, { kind: "add-region", region });
  for (const id of ids) addMember(script, id, { region });
  change(script, 1, { kind: "add-region", region });
}
