/** Measures what a new epoch costs one whole member of a large cluster. The other members do not run. */
import { DEFAULT_LIMITS, type Topology, followedBy, topologyText, utf8Decode } from "@kvorum/core";
import { keyBytes } from "../workloads/key-bytes.ts";
import type { CoreCode } from "../world/core-code.ts";
import { Script } from "./script.ts";

/** Virtual time that is run at once. It is shorter than the pauses between turns, so it rarely has more than one. */
const SLICE_MS = 0.05;
const EPOCHS = 9;

/**
 * Returns, for each of several epochs in which a hundred partitions and a member's weight change, the longest turn of the event loop
 * by `cpuMs`. The member reaches no other, so it is also the planner, and computes a new placement each time.
 */
export function longestTurns(
  code: CoreCode,
  members: number,
  partitions: number,
  cpuMs: () => number,
): number[] {
  const change = {
    regions: 1,
    processes: 8,
    replicas: 3,
    partitions,
    segmentBytes: 16 << 20,
    limits: DEFAULT_LIMITS,
  };
  const { world } = new Script({ members, code, change });
  world.member(members).boot();
  world.pass(3_000);
  const { process } = world.member(members);
  const [api, links] = [process?.api, process?.links];
  if (!(links instanceof code.Member) || api === null || api === undefined)
    throw new Error("the member does not run");
  const timed = (run: () => void): number => {
    const before = cpuMs();
    run();
    return cpuMs() - before;
  };
  return Array.from({ length: EPOCHS }, (_, round) => {
    const bytes = keyBytes(topologyText(changed(api.topology, round)));
    process?.admits({ onDue: () => undefined }, 0);
    const turns = [timed(() => links.onTopology(utf8Decode(bytes)))];
    for (let ms = 0; ms < 1_500; ms += SLICE_MS) turns.push(timed(() => world.pass(SLICE_MS)));
    return turns.reduce((longest, ms) => Math.max(longest, ms));
  });
}

function changed(topology: Topology, round: number): Topology {
  const since = topology.epoch + 1;
  const preferenceLists = topology.preferenceLists.map((list, at) =>
    Math.floor(at / 100) === round ? { ...list, since } : list,
  );
  const members = topology.members.map((member, at) => (at === round ? { ...member, weight: 2 } : member));
  return followedBy(topology, { preferenceLists, members });
}
