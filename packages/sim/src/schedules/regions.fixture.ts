/** Helpers for scripted clusters of several regions: conditional writes and topology changes. */
import { type ConditionalRequest, preferenceListOf, seenBy, slotOf } from "@kvorum/core";
import { keyBytes } from "../workloads/key-bytes.ts";
import type { SimCluster } from "../environment/sim-cluster.ts";
import type { Script } from "../scenarios/script.ts";
import { change } from "../scenarios/topology-steps.ts";

/** Finds a key that has exactly these replicas, in this order, in the region of the first of them. */
export function keyIn(sim: SimCluster, replicas: readonly number[]): string {
  const topology = seenBy(sim.topology, replicas[0] ?? 0);
  for (let i = 0; ; i++) {
    const key = `key-${i}`;
    if (preferenceListOf(topology, slotOf(keyBytes(key))).replicas.join() === replicas.join()) return key;
  }
}

/** The outcome code of a request; "" while it is running. */
export interface Ending {
  code: string;
}

/** Starts a conditional write of `text`, without waiting for the outcome. */
export function attempt(
  script: Script,
  member: number,
  key: string,
  text: string,
  spec: Partial<ConditionalRequest> = {},
): Ending {
  const ending = { code: "" };
  const value = new TextEncoder().encode(text);
  script.conditional(member, key, { change: "put", value, ...spec }, ({ code }) => (ending.code = code));
  return ending;
}

export function ended({ sim }: Script, ending: Ending): string {
  sim.passUntil(60_000, () => ending.code !== "");
  return ending.code;
}

export function decide(script: Script, member: number, key: string, text: string): void {
  const code = ended(script, attempt(script, member, key, text));
  if (code !== "OK") throw new Error(`${text} ends in ${code}`);
}

/** Makes `region` decide conditional writes, and waits until the takeover is complete. */
export function takeOver(script: Script, member: number, region: string): void {
  const { sim } = script;
  change(script, member, { kind: "decide", namespace: 1, regions: [region] });
  const isDone = (): boolean => {
    const { namespaces, regions } = sim.latestTopology;
    const { decision } = namespaces[0] ?? {};
    const name = regions.find(({ id }) => id === decision?.regions[0])?.name;
    return name === region && decision?.from === undefined;
  };
  if (!sim.passUntil(30_000, isDone)) throw new Error(`${region} did not take over`);
}

export { addMember, addRegion, change } from "../scenarios/topology-steps.ts";
