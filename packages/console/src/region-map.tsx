/** A diagram of the regions and their links. Labels are HTML, so they keep their size on any screen. */
import { BEHIND_MS_MAX, type RegionLink } from "@kvorum/server/findings/region-links";
import { durationText } from "@kvorum/server/findings/units";
import type { JSX } from "preact";
import type { Overview } from "./api.ts";
import { Card, Icon, type Severity } from "./components.tsx";
import { countText, latencyText } from "./text.ts";

/** A position in percent of the diagram's width and height. */
interface Point {
  readonly x: number;
  readonly y: number;
}

/** With more regions, the labels would overlap. The figures are then in each region's details only. */
const LABELED_MAX = 4;

/** Spreads points evenly over an ellipse, and stretches them to fill the diagram. */
function pointAt(at: number, count: number): Point {
  if (count === 2) return { x: 100 * at, y: 50 };
  const angles = Array.from({ length: count }, (_, each) => (Math.PI * (2 * each - 1)) / count);
  const stretched = (values: number[]): number =>
    (100 * ((values[at] ?? 0) - Math.min(...values))) / (Math.max(...values) - Math.min(...values));
  return {
    x: stretched(angles.map((angle) => Math.sin(angle))),
    y: stretched(angles.map((angle) => -Math.cos(angle))),
  };
}

const styleAt = ({ x, y }: Point): Record<string, string> => ({ left: `${x}%`, top: `${y}%` });

export function lagText(ms: number): string {
  return ms < 1_000 ? "< 1s" : durationText(ms);
}

/** Summarizes the directions of a link that have been reported, by the worse one. */
function summaryOf(ways: readonly RegionLink[]): { severity: Severity; text: string; lag: string } {
  if (ways.length === 0) return { severity: "unknown", text: "unknown", lag: "" };
  const lagMs = Math.max(...ways.map(({ oldestMs }) => oldestMs));
  const lag = `lag ${lagText(lagMs)}`;
  if (ways.some(({ isCut }) => isCut))
    return { severity: "error", text: "no link", lag: lagMs > 0 ? lag : "" };
  const timesMs = ways.flatMap(({ roundTripMs }) => roundTripMs ?? []);
  const text = timesMs.length === 0 ? "connected" : latencyText(Math.max(...timesMs));
  return { severity: lagMs < BEHIND_MS_MAX ? "ok" : "warning", text, lag };
}

interface MapProps {
  readonly overview: Overview;
  readonly selected: string | null;
  readonly select: (region: string | null) => void;
}

export function RegionMap(props: MapProps): JSX.Element {
  const { regions, links } = props.overview;
  const nodes = regions.map((region, at) => ({ ...region, ...pointAt(at, regions.length) }));
  const edges = nodes.flatMap((a, at) =>
    nodes.slice(at + 1).map((b, skipped) => {
      const ends = [a.name, b.name];
      // The diagonals of four regions cross in the middle, so their labels are moved aside.
      const share = nodes.length === 4 && skipped === 1 ? 0.34 : 0.5;
      const label = { x: a.x + share * (b.x - a.x), y: a.y + share * (b.y - a.y) };
      const ways = links.filter(({ from, to }) => ends.includes(from) && ends.includes(to));
      return { a, b, label, ...summaryOf(ways) };
    }),
  );
  return (
    <Card title="Regions" aside={<span class="muted">Click a region to see its members</span>}>
      <div class={nodes.length > LABELED_MAX ? "map crowded" : "map"}>
        <svg class="edges" aria-hidden="true">
          {edges.map(({ a, b, severity }) => (
            <line class={severity} x1={`${a.x}%`} y1={`${a.y}%`} x2={`${b.x}%`} y2={`${b.y}%`} />
          ))}
        </svg>
        {nodes.map((node) => (
          <RegionNode key={node.name} {...props} region={node} />
        ))}
        {nodes.length <= LABELED_MAX &&
          edges.map(({ a, b, label, severity, text, lag }) => (
            <div
              class={`edge ${severity}`}
              style={styleAt(label)}
              role="group"
              title={`Round-trip time and replication lag between ${a.name} and ${b.name}`}
            >
              <b>{text}</b>
              <small>{lag}</small>
            </div>
          ))}
      </div>
    </Card>
  );
}

const STATES: Readonly<Record<string, string>> = {
  announced: "being added",
  syncing: "receiving data",
  leaving: "leaving",
};

function stateOf(state: string, members: Overview["members"]): [Severity, string] {
  if (members.length > 0 && members.every(({ condition }) => condition === "unreachable"))
    return ["unknown", "unreachable"];
  if (state !== "serving") return ["info", STATES[state] ?? state];
  const serving = members.filter(({ condition }) => condition === "serving").length;
  const text = `${countText(serving)} of ${countText(members.length)} serving`;
  if (members.some(({ hasQuorum }) => !hasQuorum)) return ["error", text];
  if (members.some(({ isUnsteady }) => isUnsteady)) return ["warning", `${text}, unsteady`];
  const isWhole = members.every(({ condition }) => condition === "serving" || condition === "joining");
  return [isWhole ? "ok" : "warning", text];
}

function RegionNode({
  overview,
  selected,
  select,
  region,
}: MapProps & { region: Overview["regions"][number] & Point }): JSX.Element {
  const { name, state } = region;
  const members = overview.members.filter((member) => member.region === name);
  const [severity, text] = stateOf(state, members);
  const requests = members.reduce((sum, member) => sum + member.readsPerSecond + member.writesPerSecond, 0);
  return (
    <button
      class={`node ${severity}`}
      style={styleAt(region)}
      title={name}
      aria-expanded={name === selected}
      onClick={() => select(name === selected ? null : name)}
    >
      <span class="node-name">
        <Icon severity={severity} />
        <b>{name}</b>
      </span>
      <small>{text}</small>
      <small>
        {severity === "unknown"
          ? "state unknown"
          : region.isWitness
            ? "witness"
            : `${countText(Math.round(requests))} requests/s`}
      </small>
      {members.some(({ self }) => self) && <span class="here">viewed from here</span>}
    </button>
  );
}
