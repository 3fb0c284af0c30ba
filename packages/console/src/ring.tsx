/** Draws the ring. The partitions run clockwise from the top, and a track is filled where it has a replica of them. */
import type { JSX } from "preact";
import type { Member, Overview } from "./api.ts";
import { countText, counted } from "./text.ts";
import type { Layout, Run } from "./tracks.ts";

const OUTER = 158;
/** The angle at the top that is left free for the marks of the tracks, in radians. */
const GAP = 0.2;

/** The letter that names a track in the ring and in the list of members. */
const letterOf = (track: number): string => String.fromCharCode(65 + track);

export function TrackMark({ layout, name }: { layout: Layout; name: string }): JSX.Element | null {
  const at = layout.tracks.findIndex((track) => track.name === name);
  return at < 0 ? null : <span class={`mark track-${at}`}>{letterOf(at)}</span>;
}

function pathOf(runs: readonly Run[], arcs: number, radius: number): string {
  const angle = (arc: number): number => GAP / 2 + ((2 * Math.PI - GAP) * arc) / arcs;
  const point = (arc: number): string =>
    `${(radius * Math.sin(angle(arc))).toFixed(2)} ${(-radius * Math.cos(angle(arc))).toFixed(2)}`;
  return runs
    .map(
      ([first, end]) =>
        `M${point(first)}A${radius} ${radius} 0 ${angle(end) - angle(first) > Math.PI ? 1 : 0} 1 ${point(end)}`,
    )
    .join("");
}

export function Ring(props: {
  ring: Overview["rings"][number];
  members: readonly Member[];
  layout: Layout;
}): JSX.Element {
  const { ring, members, layout } = props;
  const { arcs, partitions } = ring;
  const pitch = Math.min(22, 88 / layout.tracks.length);
  const serving = members.filter(({ condition }) => condition === "serving").length;
  const lacks = layout.tracks.some(({ absent }) => absent.length > 0);
  return (
    <figure class="ring">
      <svg
        viewBox="-164 -164 328 328"
        role="img"
        aria-label={`The ring of ${partitions} partitions. ${serving} of ${members.length} members serve.`}
      >
        {layout.tracks.map(({ name, serving: held, absent, moving }, at) => {
          const radius = OUTER - pitch * (at + 0.5);
          return (
            <g class={`track-${at}`} stroke-width={pitch * 0.76}>
              <title>{name}</title>
              <path class="bed" d={pathOf([[0, arcs.length]], arcs.length, radius)} />
              <path class="held" d={pathOf(held, arcs.length, radius)} />
              <path class="joints" d={pathOf([[0, arcs.length]], arcs.length, radius)} pathLength={64} />
              <path class="moving" d={pathOf(moving, arcs.length, radius)} stroke-width={pitch * 0.22} />
              <path class="absent" d={pathOf(absent, arcs.length, radius)} stroke-width={pitch * 0.3} />
              <text y={-radius} font-size={Math.min(12, pitch)}>
                {letterOf(at)}
              </text>
            </g>
          );
        })}
        <text class="count" y={-8} font-size={members.length > 99 ? 22 : 30}>
          {countText(serving)} of {countText(members.length)}
        </text>
        <text class="unit" y={19}>
          members serve
        </text>
      </svg>
      <figcaption>
        <span>
          {counted(partitions, "partition")}, a track for each {layout.by}
        </span>
        {lacks && <span class="key absent">replica away</span>}
        {arcs.some(({ moving }) => moving !== null) && <span class="key moving">moving</span>}
      </figcaption>
    </figure>
  );
}
