/** A time series chart. The legend shows the latest values, or the values under the pointer. */
import type { JSX } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";

export interface Line {
  readonly label: string;
  /** The name of a CSS color variable. */
  readonly color: string;
  /** Each line has its own dash pattern, so that the chart is readable without color. */
  readonly stroke: keyof typeof DASHES;
  readonly values: readonly (number | null)[];
}

interface ChartProps {
  readonly title: string;
  readonly timesMs: readonly number[];
  readonly lines: readonly Line[];
  readonly text: (value: number) => string;
}

const DASHES = { solid: [], dashed: [5, 3], dotted: [1.5, 2.5] };
const HEIGHT = 110;

const cssVariable = (name: string) => (): string =>
  getComputedStyle(document.documentElement).getPropertyValue(`--${name}`);

const clockText = (ms: number, withSeconds: boolean): string =>
  new Date(ms).toTimeString().slice(0, withSeconds ? 8 : 5);

function optionsOf({ lines, text }: ChartProps, onPointer: (at: number | null) => void): uPlot.Options {
  const axis = {
    stroke: cssVariable("muted"),
    font: `11px ${cssVariable("font")()}`,
    ticks: { show: false },
  };
  return {
    width: 0,
    height: HEIGHT,
    ms: 1,
    padding: [10, 24, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false }, points: { show: false } },
    scales: { y: { range: (_plot, _min, max: number | null) => [0, 1.15 * (max || 1)] } },
    axes: [
      {
        ...axis,
        size: 24,
        space: 80,
        grid: { show: false },
        values: (_plot, times, _axis, _space, stepMs) => times.map((ms) => clockText(ms, stepMs < 60_000)),
      },
      {
        ...axis,
        size: 54,
        space: 22,
        grid: { stroke: cssVariable("line"), width: 1 },
        values: (_plot, values) => values.map(text),
      },
    ],
    series: [
      {},
      ...lines.map(({ color, stroke }) => ({
        stroke: cssVariable(color),
        width: 1.75,
        dash: DASHES[stroke].map((length) => length * devicePixelRatio),
        points: { show: false },
        ...(stroke === "solid" && { fill: () => `${cssVariable(color)()}1f` }),
      })),
    ],
    hooks: { setCursor: [({ cursor }) => onPointer(cursor.idx ?? null)] },
  };
}

export function Chart(props: ChartProps): JSX.Element {
  const { title, timesMs, lines, text } = props;
  const container = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | null>(null);
  const [hovered, setHovered] = useState<number | null>(null);
  const data = (): uPlot.AlignedData => [[...timesMs], ...lines.map(({ values }) => [...values])];
  useEffect(() => {
    const element = container.current;
    if (element === null) return undefined;
    const chart = new uPlot(optionsOf(props, setHovered), data(), element);
    const observer = new ResizeObserver(() => chart.setSize({ width: element.clientWidth, height: HEIGHT }));
    observer.observe(element);
    plot.current = chart;
    return () => {
      observer.disconnect();
      chart.destroy();
    };
  }, []);
  useEffect(() => plot.current?.setData(data()), [lines]);
  const at = hovered ?? timesMs.length - 1;
  return (
    <figure class="chart">
      <figcaption>
        <h3>
          {title} {hovered !== null && <span class="muted">at {clockText(timesMs[at] ?? 0, true)}</span>}
        </h3>
        <dl>
          {lines.map(({ label, color, stroke, values }) => {
            const value = values[at] ?? null;
            return (
              <div>
                <dt>
                  <i style={{ borderTop: `2px ${stroke} var(--${color})` }} />
                  {label}
                </dt>
                <dd>{value === null ? "–" : text(value)}</dd>
              </div>
            );
          })}
        </dl>
      </figcaption>
      <div class="plot" ref={container} aria-hidden="true" />
    </figure>
  );
}
