import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import uPlot from 'uplot';
import 'uplot/dist/uPlot.min.css';
import { clockText } from '../../ui/figures.ts';
import { isDark } from '../../ui/theme.tsx';
import type { Lines } from './series.ts';

interface ChartProps {
  readonly title: string;
  readonly lines: Lines;
  /** The name and colour of each line. */
  readonly names: readonly { readonly name: string; readonly colour: string }[];
  /** The times of elections, in seconds since the Unix epoch. */
  readonly elections: readonly number[];
  readonly textOf: (value: number) => string;
  /** Puts the axis ticks at powers of two. */
  readonly isBytes: boolean;
}

const HEIGHT = 132;
/** The height of an election's marker. */
const MARK = 8;
const powersOfTwo = Array.from({ length: 50 }, (_, exponent) => 2 ** exponent);
const charts = uPlot.sync('cluster');

/** Resolves a CSS colour through an element, because a canvas cannot use CSS variables. */
function colourOf(element: HTMLElement, colour: string): string {
  element.style.color = colour;
  const known = getComputedStyle(element).color;
  element.style.color = '';
  return known;
}

/** Finds the points with a gap on both sides, which no line segment would show. */
const lonePoints = (values: ArrayLike<number | null | undefined>): number[] =>
  Array.from(values, (value, at) =>
    value != null && values[at - 1] == null && values[at + 1] == null ? at : -1,
  ).filter((at) => at !== -1);

/** Draws diamonds above the plot, where there is never any data, so that they cannot be mistaken for spikes. */
function drawElections(chart: uPlot, times: readonly number[], colour: string): void {
  const { ctx, bbox } = chart;
  const [half, tip] = [(MARK / 2) * uPlot.pxRatio, bbox.top - uPlot.pxRatio];
  ctx.fillStyle = colour;
  for (const time of times) {
    const x = chart.valToPos(time, 'x', true);
    ctx.beginPath();
    ctx.moveTo(x, tip);
    ctx.lineTo(x - half, tip - half);
    ctx.lineTo(x, tip - 2 * half);
    ctx.lineTo(x + half, tip - half);
    ctx.fill();
  }
}

/** A line chart. The cursor is synchronized across all charts on the page. */
export function Chart({ title, lines, names, elections, textOf, isBytes }: ChartProps) {
  const frame = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | null>(null);
  const marked = useRef(elections);
  marked.current = elections;
  const [at, setAt] = useState<number | null>(null);
  const colours = names.map(({ colour }) => colour).join();
  const { times, values } = lines;

  useLayoutEffect(() => {
    const element = frame.current;
    if (element === null) return;
    const colour = (name: string): string => colourOf(element, `var(--${name})`);
    const axis = {
      stroke: colour('ink-quiet'),
      font: '11px system-ui',
      grid: { stroke: colour('line'), width: 1 },
      ticks: { show: false },
    };
    const chart = new uPlot(
      {
        width: element.clientWidth,
        height: HEIGHT,
        legend: { show: false },
        padding: [MARK + 5, 28, 0, 0],
        cursor: { sync: { key: charts.key }, y: false, points: { size: 6 }, drag: { x: false, y: false } },
        // Keep the tick labels distinct when all values are null or zero.
        scales: { y: { range: (_, __, max) => [0, max > 0 ? max * 1.1 : 1] } },
        axes: [
          {
            ...axis,
            grid: { show: false },
            size: 28,
            gap: 10,
            space: 70,
            values: (_, ticks, __, ___, stepS) =>
              ticks.map((tick) => clockText(tick * 1_000).slice(0, stepS < 60 ? 8 : 5)),
          },
          {
            ...axis,
            size: 56,
            space: 32,
            values: (_, ticks) => ticks.map(textOf),
            ...(isBytes && { incrs: powersOfTwo }),
          },
        ],
        series: [
          {},
          ...names.map(({ colour }) => ({
            stroke: colourOf(element, colour),
            width: 1.5,
            points: {
              show: true,
              size: 5,
              filter: (chart: uPlot, line: number) => lonePoints(chart.data[line] ?? []),
            },
          })),
        ],
        hooks: {
          setCursor: [({ cursor: { idx } }) => setAt(idx ?? null)],
          drawClear: [(chart) => drawElections(chart, marked.current, colour('ink-quiet'))],
        },
      },
      [times as number[], ...(values as (number | null)[][])],
      element,
    );
    plot.current = chart;
    const observer = new ResizeObserver(() => chart.setSize({ width: element.clientWidth, height: HEIGHT }));
    observer.observe(element);
    return () => {
      observer.disconnect();
      chart.destroy();
    };
  }, [colours, isDark.value]);
  useEffect(() => {
    plot.current?.setData([times as number[], ...(values as (number | null)[][])]);
  }, [lines]);

  const shown = at ?? times.length - 1;
  const time = times[shown];
  return (
    <figure class="chart">
      <figcaption>
        <h3>{title}</h3>
        {at !== null && time !== undefined && (
          <span class="quiet">
            {elections.includes(time) && 'Election at '}
            {clockText(time * 1_000)}
          </span>
        )}
      </figcaption>
      <div ref={frame} aria-hidden="true" />
      <ul class="chart-values">
        {names.map(({ name, colour }, line) => {
          // One server's newest sample may be a slot older than another's.
          const value = values[line]?.[shown] ?? (at === null ? values[line]?.[shown - 1] : null);
          return (
            <li key={name}>
              <span class="dot" style={{ background: colour }} />
              <span class="quiet">{name}</span> {value == null ? '–' : textOf(value)}
            </li>
          );
        })}
      </ul>
    </figure>
  );
}
