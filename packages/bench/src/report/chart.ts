/**
 * Draws docs/benchmark.svg. The chart has its own background, so it is legible on any page, and follows the reader's color scheme.
 * No meaning depends on color alone: rows are labeled, and each mark has its figure next to it.
 */
import { GIVE_UP_MS } from "../open-loop/recorder.ts";
import { geometricMean, type Estimate } from "../rounds/statistics.ts";
import type { Evidence, StoreResult } from "../runs/run-evidence.ts";
import {
  failedText,
  hangsOf,
  OVERLOAD_LABELS,
  percentOfCapacity,
  ratesOf,
  steadyOf,
  STORE_LABELS,
  type LatencyFigures,
  type SpeedKind,
} from "./evidence-figures.ts";
import { grouped, rounded } from "./markdown.ts";

const WIDTH = 880;
const MARGIN = 20;
/** The left edge and the width of each panel. The labels of the rows stand left of the first. */
const PANELS = {
  writes: { left: 150, width: 130 },
  reads: { left: 310, width: 130 },
  steady: { left: 475, width: 175 },
  hang: { left: 680, width: 175 },
  waiting: { left: 310, width: 255 },
  shedding: { left: 600, width: 255 },
};
const ROWS_TOP = 66;
/** Height of a line, which holds a mark and the figure above it. A store with a leader takes two lines. */
const LINE = 38;
const MARK_DOWN = 25;
const BAR_HEIGHT = 10;
const LATENCY_TICKS_MS = [0.1, 1, 10, 100, GIVE_UP_MS];

const STYLE = `
svg { --paper: #fff; --ink: #1f2328; --faint: #59636e; --rule: #d8dee4; --own: #0072b2; --other: #98a1ab; --bad: #b34700 }
@media (prefers-color-scheme: dark) {
  svg { --paper: #0d1117; --ink: #f0f6fc; --faint: #9da7b1; --rule: #30363d; --own: #56b4e9; --other: #6e7781; --bad: #f0a030 }
}
text { font: 12px system-ui, "Segoe UI", Helvetica, Arial, sans-serif; fill: var(--ink) }
.title { font-size: 14px; font-weight: 600 }
.note { font-size: 11px; fill: var(--faint) }
.bad { fill: var(--bad); font-weight: 600 }
.paper { fill: var(--paper); stroke: var(--rule) }
.rule { stroke: var(--rule) }
.whisker { stroke: var(--ink); fill: none }
.own { fill: var(--own); stroke: var(--own) }
.other { fill: var(--other); stroke: var(--other) }
.hollow { fill: var(--paper); stroke-width: 2 }
`;

interface Panel {
  readonly left: number;
  readonly width: number;
}

interface Axis extends Panel {
  readonly ticks: readonly number[];
  /** The position of a value. Values beyond the axis are put at its ends. */
  readonly x: (value: number) => number;
}

interface Row {
  readonly store: StoreResult;
  readonly top: number;
  /** The top of a single line in the middle of the row. */
  readonly middle: number;
  readonly colour: "own" | "other";
}

function axisOf(panel: Panel, ticks: readonly number[], scale: (value: number) => number): Axis {
  const from = scale(ticks[0] ?? 0);
  const to = scale(ticks.at(-1) ?? 1);
  const share = (value: number): number => Math.min(1, Math.max(0, (scale(value) - from) / (to - from)));
  return { ...panel, ticks, x: (value) => Math.round(10 * (panel.left + panel.width * share(value))) / 10 };
}

/** An axis from 0 to a round number that covers every interval, unless that would take over twice the largest mean. */
function linearAxis(panel: Panel, estimates: readonly Estimate[], least = 1): Axis {
  const highest = Math.max(least, ...estimates.map(({ mean, interval }) => interval?.high ?? mean));
  const most = Math.min(highest, 2 * Math.max(least, ...estimates.map(({ mean }) => mean)));
  const power = 10 ** Math.floor(Math.log10(most));
  const end = power * ([1, 1.2, 1.6, 2, 3, 4, 5, 6, 8].find((step) => step * power >= most) ?? 10);
  return axisOf(panel, [0, end / 2, end], (value) => value);
}

function text(x: number, y: number, words: string, kind = "", anchor = "start"): string {
  return `<text x="${x}" y="${y}" class="${kind}" text-anchor="${anchor}">${words}</text>`;
}

function heading(x: number, y: number, title: string, note: string): string[] {
  return [text(x, y, title, "title"), text(x, y + 16, note, "note")];
}

function tickText(tick: number): string {
  return tick >= 1000 ? `${tick / 1000}k` : String(tick);
}

function grid({ ticks, x }: Axis, y: number, unit = ""): string[] {
  return ticks.flatMap((tick, at) => [
    `<path class="rule" d="M${x(tick)} ${y}v5"/>`,
    text(
      x(tick),
      y + 17,
      `${tickText(tick)}${unit}`,
      "note",
      at === 0 ? "start" : at === ticks.length - 1 ? "end" : "middle",
    ),
  ]);
}

function rule(y: number): string {
  return `<path class="rule" d="M${MARGIN} ${y}H${WIDTH - MARGIN}"/>`;
}

/** An end of the interval that lies beyond the axis has no cap. */
function whisker({ x, ticks }: Axis, y: number, { interval }: Estimate): string {
  if (interval === null) return "";
  const caps = [interval.low, interval.high]
    .filter((end) => end >= (ticks[0] ?? 0) && end <= (ticks.at(-1) ?? 0))
    .map((end) => `M${x(end)} ${y - 3}v6`);
  return `<path class="whisker" d="M${x(interval.low)} ${y}H${x(interval.high)}${caps.join("")}"/>`;
}

function bar(axis: Axis, top: number, estimate: Estimate, colour: string, label: string): string[] {
  const y = top + MARK_DOWN;
  return [
    `<path class="${colour}" d="M${axis.left} ${y - BAR_HEIGHT / 2}H${axis.x(estimate.mean)}v${BAR_HEIGHT}H${axis.left}z"/>`,
    whisker(axis, y, estimate),
    text(axis.left, y - 10, label),
  ];
}

function speedPanel(kind: SpeedKind, rows: readonly Row[], bottom: number): string[] {
  const estimateOf = ({ store }: Row): Estimate => geometricMean(ratesOf(store, kind));
  const axis = linearAxis(PANELS[kind], rows.map(estimateOf));
  return [
    ...heading(axis.left, 32, kind === "writes" ? "Writes/s" : "Reads/s", "higher is better"),
    ...grid(axis, bottom),
    ...rows.flatMap((row) =>
      bar(axis, row.middle, estimateOf(row), row.colour, rounded(estimateOf(row).mean)),
    ),
  ];
}

function latencyLine(
  axis: Axis,
  top: number,
  figures: LatencyFigures,
  colour: string,
  prefix: string,
): string[] {
  const y = top + MARK_DOWN;
  const right = axis.left + axis.width;
  const dot = (ms: Estimate | null, kind: string): string =>
    ms === null
      ? ""
      : `${whisker(axis, y, ms)}<circle class="${kind}" cx="${axis.x(ms.mean)}" cy="${y}" r="4"/>`;
  const { p50Ms, p99Ms, failed } = figures;
  const words = [p50Ms, p99Ms].map((ms) => (ms === null ? "✕" : rounded(ms.mean))).join(" / ");
  return [
    `<path class="rule" d="M${axis.left} ${y}H${right}"/>`,
    dot(p50Ms, `${colour} hollow`),
    dot(p99Ms, colour),
    p99Ms === null ? text(right, y + 4, "✕", "bad", "middle") : "",
    text(axis.left, y - 10, `${prefix}${words}`),
    failed === 0 ? "" : text(right + 5, y - 10, failedText(figures), "bad", "end"),
  ];
}

function latencyPanels({ perSecond, seconds }: Evidence, rows: readonly Row[], bottom: number): string[] {
  const steady = axisOf(PANELS.steady, LATENCY_TICKS_MS, Math.log);
  const hang = axisOf(PANELS.hang, LATENCY_TICKS_MS, Math.log);
  return [
    ...heading(steady.left, 32, `Latency at ${grouped(perSecond)}/s`, "○ p50 / ● p99 in ms, log scale"),
    ...heading(hang.left, 32, "… if a member hangs", `for ${seconds} s; lower is better`),
    ...grid(steady, bottom),
    ...grid(hang, bottom),
    ...rows.flatMap(({ store, middle, colour }) => latencyLine(steady, middle, steadyOf(store), colour, "")),
    ...rows.flatMap(({ store, top, colour }) =>
      hangsOf(store).flatMap((one, line, all) =>
        latencyLine(hang, top + line * LINE, one, colour, all.length > 1 ? `${one.hung}: ` : ""),
      ),
    ),
  ];
}

function overloadPanel({ overloads }: Evidence, top: number): string[] {
  return [
    ...heading(MARGIN, top + 15, "kvorum at twice its capacity", "answered within 1 s, as % of capacity"),
    ...OVERLOAD_LABELS.flatMap(([name, label]) => {
      const all = OVERLOAD_LABELS.map(([each]) => percentOfCapacity(overloads[each], "goodPerSecond"));
      const axis = linearAxis(PANELS[name], all, 100);
      const goodput = percentOfCapacity(overloads[name], "goodPerSecond");
      return [
        `<path class="rule" d="M${axis.left} ${top + LINE - 4}h${axis.width}"/>`,
        ...grid(axis, top + LINE - 4, " %"),
        ...bar(axis, top, goodput, "own", `${label}: ${grouped(goodput.mean)} %`),
      ];
    }),
  ];
}

function regionLossPanel({ regionLoss }: Evidence, top: number): string[] {
  return [
    ...heading(
      MARGIN,
      top + 15,
      "kvorum loses one of three regions",
      "successful writes in the other two (simulated)",
    ),
    ...regionLoss.flatMap(({ label, writes, failed, lost }, at) => {
      const axis = linearAxis(at % 2 === 0 ? PANELS.waiting : PANELS.shedding, [], 100);
      const line = top + Math.floor(at / 2) * (LINE + 14);
      const mean = Math.floor((100 * (writes - failed)) / writes);
      return [
        ...bar(axis, line, { mean, interval: null }, "own", `${label}: ${mean} %`),
        text(axis.left, line + LINE + 5, `acknowledged writes lost: ${lost}`, "note"),
      ];
    }),
  ];
}

export function chartOf(run: Evidence): string {
  let bottom = ROWS_TOP;
  const rows = run.stores.map((store): Row => {
    const top = bottom;
    bottom += LINE * hangsOf(store).length + 4;
    return {
      store,
      top,
      middle: (top + bottom - 4 - LINE) / 2,
      colour: store.name === "kvorum" ? "own" : "other",
    };
  });
  const height = bottom + 254;
  const footer = `Means of ${run.stores[0]?.turns.length ?? 0} interleaved rounds; whiskers are 95 % confidence intervals. ✕: no reply within 1 s. Values of ${run.valueBytes} bytes. Commit ${run.machine.commit}.`;
  const parts = [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${WIDTH}" height="${height}" viewBox="0 0 ${WIDTH} ${height}" role="img">`,
    "<title>Throughput, latency and overload of kvorum compared with other stores. docs/contributing/benchmarks.md has the figures as tables.</title>",
    `<style>${STYLE}</style>`,
    `<rect class="paper" x="0.5" y="0.5" width="${WIDTH - 1}" height="${height - 1}" rx="6"/>`,
    ...rows.flatMap(({ store, top, middle }) => [
      rule(top - 2),
      ...heading(MARGIN, middle + 15, STORE_LABELS[store.name].name, STORE_LABELS[store.name].promise),
    ]),
    rule(bottom - 2),
    ...speedPanel("writes", rows, bottom - 2),
    ...speedPanel("reads", rows, bottom - 2),
    ...latencyPanels(run, rows, bottom - 2),
    rule(bottom + 32),
    ...overloadPanel(run, bottom + 40),
    rule(bottom + 104),
    ...regionLossPanel(run, bottom + 112),
    text(MARGIN, height - 16, footer, "note"),
    "</svg>",
  ];
  return `${parts.filter((part) => part !== "").join("\n")}\n`;
}
