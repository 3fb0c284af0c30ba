/** A chart of lines over time. Its legend has the latest values as text, or those under the pointer. */
import type { JSX } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";

export interface Line {
  readonly label: string;
  /** The name of a colour in the style sheet. */
  readonly colour: string;
  /** Lines of one chart differ in their stroke too, not only in colour. */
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
const HEIGHT = 150;

const styled = (name: string) => (): string =>
  getComputedStyle(document.documentElement).getPropertyValue(`--${name}`);

const clockText = (ms: number, withSeconds: boolean): string =>
  new Date(ms).toTimeString().slice(0, withSeconds ? 8 : 5);

function optionsOf({ lines, text }: ChartProps, onPointer: (at: number | null) => void): uPlot.Options {
  const axis = { stroke: styled("quiet"), font: `11px ${styled("font")()}`, ticks: { show: false } };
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
        space: 30,
        grid: { stroke: styled("line"), width: 1 },
        values: (_plot, values) => values.map(text),
      },
    ],
    series: [
      {},
      ...lines.map(({ colour, stroke }) => ({
        stroke: styled(colour),
        width: 1.75,
        dash: DASHES[stroke].map((length) => length * devicePixelRatio),
        points: { show: false },
        ...(stroke === "solid" && { fill: () => `${styled(colour)()}1f` }),
      })),
    ],
    hooks: { setCursor: [({ cursor }) => onPointer(cursor.idx ?? null)] },
  };
}

export function Chart(props: ChartProps): JSX.Element {
  const { title, timesMs, lines, text } = props;
  const frame = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | null>(null);
  const [pointed, setPointed] = useState<number | null>(null);
  const data = (): uPlot.AlignedData => [[...timesMs], ...lines.map(({ values }) => [...values])];
  useEffect(() => {
    const element = frame.current;
    if (element === null) return undefined;
    const made = new uPlot(optionsOf(props, setPointed), data(), element);
    const sizes = new ResizeObserver(() => made.setSize({ width: element.clientWidth, height: HEIGHT }));
    sizes.observe(element);
    plot.current = made;
    return () => {
      sizes.disconnect();
      made.destroy();
    };
  }, []);
  useEffect(() => plot.current?.setData(data()), [lines]);
  const at = pointed ?? timesMs.length - 1;
  return (
    <figure class="chart">
      <figcaption>
        <h3>
          {title} {pointed !== null && <span class="quiet">at {clockText(timesMs[at] ?? 0, true)}</span>}
        </h3>
        <dl>
          {lines.map(({ label, colour, stroke, values }) => {
            const value = values[at] ?? null;
            return (
              <div>
                <dt>
                  <i style={{ borderTop: `2px ${stroke} var(--${colour})` }} />
                  {label}
                </dt>
                <dd>{value === null ? "–" : text(value)}</dd>
              </div>
            );
          })}
        </dl>
      </figcaption>
      <div class="plot" ref={frame} aria-hidden="true" />
    </figure>
  );
}
