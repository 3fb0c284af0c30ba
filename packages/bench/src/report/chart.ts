/**
 * Draws the chart of `npm run bench -- load`. It has its own background, so it is legible on any page, and
 * follows the reader's color scheme. No meaning depends on color alone, because each line also has its own
 * pattern of dashes.
 */
import { GIVE_UP_MS } from "../open-loop/recorder.ts";
import { median } from "../rounds/statistics.ts";
import { STORES, WORKLOADS, type LoadResults, type StoreResults } from "./load-results.ts";
import { grouped } from "./markdown.ts";

/** A logarithmic axis: the label of each value that has a rule, from the bottom to the top. */
type Axis = readonly (readonly [value: number, label: string])[];

interface Panel {
  readonly title: string;
  readonly xLabel: string;
  /** The labels of equally spaced positions on the x axis. */
  readonly ticks: readonly string[];
  readonly axis: Axis;
  /** The values of all runs at each position, as far as the store's line goes. */
  readonly runsOf: (store: StoreResults) => number[][];
}

/** The stores that have a line, in the order of the styles. */
const DRAWN = [STORES.plain, STORES.merge, STORES.cassandra];
const PANEL = { width: 300, height: 250, columns: 3 };
/** The edges of the plotting area within a panel. */
const PLOT = { left: 62, right: 280, top: 46, bottom: 206 };
const LINE_HEIGHT = 18;
const LATENCY_AXIS: Axis = [
  [1, "1 ms"],
  [10, "10 ms"],
  [100, "100 ms"],
  [GIVE_UP_MS, "timeout"],
];
const CPU_AXIS: Axis = [100, 200, 400, 800, 1600, 3200, 6400].map((us) => [us, `${grouped(us)} µs`]);
/** A line with more points than this has no dots. */
const DOTS_MAX = 12;

const STYLE = `
svg { --paper: #fff; --ink: #1f2328; --faint: #59636e; --rule: #d8dee4; --blue: #0072b2 }
@media (prefers-color-scheme: dark) {
  svg { --paper: #0d1117; --ink: #f0f6fc; --faint: #9da7b1; --rule: #30363d; --blue: #56b4e9 }
}
text { font: 12px system-ui, "Segoe UI", Helvetica, Arial, sans-serif; fill: var(--ink) }
.title { font-size: 14px; font-weight: 600 }
.note { font-size: 11px; fill: var(--faint) }
.paper { fill: var(--paper); stroke: var(--rule) }
.rule { stroke: var(--rule) }
.line { fill: none; stroke: currentColor; stroke-width: 2; stroke-linejoin: round }
circle { fill: currentColor }
.range { fill: currentColor; opacity: 0.18 }
.style-0 { color: var(--blue) }
.style-1 { color: #009e73; stroke-dasharray: 2 2 }
.style-2 { color: #d55e00; stroke-dasharray: 7 3 }
`;

function text(x: number, y: number, words: string, kind = "", anchor = "start"): string {
  return `<text x="${x}" y="${y}" class="${kind}" text-anchor="${anchor}">${words}</text>`;
}

/** Values beyond the axis are drawn at its ends. */
function yOf(value: number, axis: Axis): number {
  const [low = 1, high = 1] = [axis[0]?.[0], axis.at(-1)?.[0]];
  const share = Math.min(1, Math.max(0, Math.log(value / low) / Math.log(high / low)));
  return Math.round(PLOT.bottom - share * (PLOT.bottom - PLOT.top));
}

function styled({ name }: StoreResults, shapes: string): string {
  return `<g class="style-${DRAWN.indexOf(name)}">${shapes}</g>`;
}

function panelOf({ title, xLabel, ticks, axis, runsOf }: Panel, stores: readonly StoreResults[]): string[] {
  const xOf = (index: number): number =>
    Math.round(PLOT.left + (index * (PLOT.right - PLOT.left)) / Math.max(1, ticks.length - 1));
  const corners = (ys: number[]) => ys.map((y, at) => `${xOf(at)} ${y}`);
  const lineOf = (store: StoreResults): string => {
    const ysOf = (pick: (runs: number[]) => number) => runsOf(store).map((runs) => yOf(pick(runs), axis));
    const medians = ysOf(median);
    const lowest = corners(ysOf((runs) => Math.min(...runs)));
    const highest = corners(ysOf((runs) => Math.max(...runs)));
    const dots = medians.map((y, at) => `<circle cx="${xOf(at)}" cy="${y}" r="3"/>`);
    const range = `<path class="range" d="M${[...lowest, ...highest.toReversed()].join("L")}Z"/>`;
    const line = `<path class="line" d="M${corners(medians).join("L")}"/>`;
    return styled(store, `${range}${line}${dots.length > DOTS_MAX ? "" : dots.join("")}`);
  };
  return [
    text(16, 28, title, "title"),
    ...axis.flatMap(([value, label]) => [
      `<path class="rule" d="M${PLOT.left} ${yOf(value, axis)}H${PLOT.right}"/>`,
      text(PLOT.left - 8, yOf(value, axis) + 4, label, "note", "end"),
    ]),
    ...ticks.flatMap((tick, at) =>
      tick === "" ? [] : text(xOf(at), PLOT.bottom + 16, tick, "note", "middle"),
    ),
    text((PLOT.left + PLOT.right) / 2, PLOT.bottom + 32, xLabel, "note", "middle"),
    ...stores.map(lineOf),
  ];
}

/** The baseline of a line of text in the legend. */
function rowY(row: number): number {
  return PLOT.top + 4 + row * LINE_HEIGHT;
}

function legendOf({ method }: LoadResults, stores: readonly StoreResults[]): string[] {
  const { keys, valueBytes, memoryBytes, seconds, rounds } = method;
  const notes = [
    `Lines are medians of ${rounds} × ${seconds} s, bands are ranges.`,
    "Lower is better. Each of three members has",
    `${((keys * valueBytes) / 1e9).toFixed(1)} GB of data and ${(memoryBytes / 1e9).toFixed(1)} GB of memory.`,
    "Writes are synced to disk on two of them.",
    `Servers and client share ${stores[0]?.machine.cores ?? 0} cores and one disk.`,
  ];
  return [
    ...stores.flatMap((store, row) => [
      styled(store, `<path class="line" d="M16 ${rowY(row) - 4}h26"/>`),
      text(50, rowY(row), store.name),
    ]),
    ...notes.map((note, row) => text(16, rowY(DRAWN.length + 1 + row), note, "note")),
  ];
}

/** Arranges the cells in rows. */
function chartOf(title: string, cells: readonly (readonly string[])[]): string {
  const width = PANEL.width * PANEL.columns;
  const height = PANEL.height * Math.ceil(cells.length / PANEL.columns) + 8;
  const parts = [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}" viewBox="0 0 ${width} ${height}" role="img">`,
    `<title>${title}. docs/concepts/performance.md has the figures as tables.</title>`,
    `<style>${STYLE}</style>`,
    `<rect class="paper" x="0.5" y="0.5" width="${width - 1}" height="${height - 1}" rx="6"/>`,
    ...cells.flatMap((cell, at) => [
      `<g transform="translate(${(at % PANEL.columns) * PANEL.width} ${Math.floor(at / PANEL.columns) * PANEL.height})">`,
      ...cell,
      "</g>",
    ]),
    "</svg>",
  ];
  return `${parts.join("\n")}\n`;
}

/** docs/benchmark.svg: p99 and CPU time against load, and p99 while a member hangs. */
export function loadChart(run: LoadResults): string {
  const stores = run.stores.filter(({ name }) => DRAWN.includes(name));
  const allPoints = stores.flatMap(({ curves }) => curves.flatMap(({ points }) => points));
  const rates = [...new Set(allPoints.map(({ perSecond }) => perSecond))];
  const againstLoad = (what: string, key: "p99Ms" | "cpuUs", axis: Axis): Panel[] =>
    WORKLOADS.map(({ name, text: mix }) => ({
      title: `${what}, YCSB ${name} (${mix})`,
      xLabel: "requests per second",
      ticks: rates.map((rate) => (rate < 1000 ? String(rate) : `${rate / 1000}k`)),
      axis,
      runsOf: ({ curves }) =>
        (curves.find(({ workload }) => workload === name)?.points ?? []).map(({ runs }) =>
          runs.map((sample) => sample[key]),
        ),
    }));
  const quarter = (stores[0]?.hangs[0]?.p99sMs.length ?? 0) / 4;
  const ticks = Array.from({ length: 4 * quarter }, (_, at) =>
    at === quarter ? "hangs" : at === 3 * quarter ? "resumes" : "",
  );
  const ofHangs: Panel = {
    title: "p99 while one member hangs",
    xLabel: `each second, at ${grouped(run.method.rate)} requests per second`,
    ticks,
    axis: LATENCY_AXIS,
    runsOf: ({ hangs }) => ticks.map((_, at) => hangs.map(({ p99sMs }) => p99sMs[at] ?? 0)),
  };
  const panels = [
    ...againstLoad("p99", "p99Ms", LATENCY_AXIS),
    ofHangs,
    ...againstLoad("CPU/request", "cpuUs", CPU_AXIS),
  ];
  return chartOf("The p99 latency and CPU time of kvorum and Cassandra, by load and with a hung member", [
    ...panels.map((panel) => panelOf(panel, stores)),
    legendOf(run, stores),
  ]);
}
