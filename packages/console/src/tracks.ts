/** Lays out the ring as concentric tracks: one for each member, or for each zone if members are too many, or else for each replica. */
import type { Member, Overview } from "./api.ts";

type Arcs = Overview["rings"][number]["arcs"];

/** Consecutive arcs, from `first` up to but not including `end`. */
export type Run = readonly [first: number, end: number];

export interface Track {
  readonly name: string;
  /** Where the track has a replica that serves, and where it has one that does not. */
  readonly serving: readonly Run[];
  readonly absent: readonly Run[];
  /** Where a replica is arriving or leaving. */
  readonly moving: readonly Run[];
}

export interface Layout {
  readonly by: "member" | "zone" | "replica";
  readonly tracks: readonly Track[];
}

const TRACKS_MAX = 8;

function runsOf(arcs: Arcs, holds: (arc: Arcs[number]) => boolean): Run[] {
  const runs: [number, number][] = [];
  for (const [at, arc] of arcs.entries()) {
    if (!holds(arc)) continue;
    const last = runs.at(-1);
    if (last?.[1] === at) last[1]++;
    else runs.push([at, at + 1]);
  }
  return runs;
}

export function layoutOf(members: readonly Member[], arcs: Arcs): Layout {
  const byId = new Map(members.map((member) => [member.id, member]));
  const zones = [...new Set(members.map(({ zone }) => zone))].toSorted();
  const replicas = Math.max(...arcs.map((arc) => arc.replicas.length));
  const isAbsent = (id: number): boolean => byId.get(id)?.condition !== "serving";
  const track = (name: string, isOn: (id: number, position: number) => boolean): Track => ({
    name,
    serving: runsOf(arcs, (arc) => arc.replicas.some(isOn) && !arc.replicas.filter(isOn).some(isAbsent)),
    absent: runsOf(arcs, (arc) => arc.replicas.filter(isOn).some(isAbsent)),
    moving: runsOf(arcs, ({ moving }) => moving !== null && isOn(moving, replicas)),
  });
  if (members.length <= TRACKS_MAX)
    return { by: "member", tracks: members.map(({ id, name }) => track(name, (other) => other === id)) };
  if (zones.length >= replicas && zones.length <= TRACKS_MAX)
    return { by: "zone", tracks: zones.map((zone) => track(zone, (id) => byId.get(id)?.zone === zone)) };
  const tracks = Array.from({ length: replicas }, (_, at) =>
    track(`replica ${at + 1}`, (_id, position) => position === at),
  );
  const moves = arcs.some(({ moving }) => moving !== null)
    ? [track("moves", (_id, position) => position === replicas)]
    : [];
  return { by: "replica", tracks: [...tracks, ...moves].slice(0, TRACKS_MAX) };
}
