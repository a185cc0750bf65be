import { signal } from '@preact/signals';
import { useEffect, useMemo, useState } from 'preact/hooks';
import type { SeriesName } from '../../../api/http/series.ts';
import { Choice, colourOfServer } from '../../ui/index.ts';
import { bytesText, counted, perSecondText, spanText } from '../../ui/figures.ts';
import { cluster } from '../api/cluster.ts';
import { now } from '../shell/visible.ts';
import { Chart } from './chart.tsx';
import { linesOf, seriesRevision, watchSeries } from './series.ts';

const percentiles = [
  { value: 'P50Ms', title: 'Median' },
  { value: 'P99Ms', title: 'p99' },
] as const;
type Percentile = (typeof percentiles)[number]['value'];

const ranges = [
  { value: '5', title: '5 min' },
  { value: '15', title: '15 min' },
  { value: '60', title: '1 h' },
] as const;

/** The time range in minutes. It is kept while other views are open. */
const range = signal<(typeof ranges)[number]['value']>('15');

/** Charts of recent metrics, with one colour per server. */
export function Charts() {
  useEffect(watchSeries, []);
  const [percentile, setPercentile] = useState<Percentile>('P99Ms');
  const ids = cluster.value?.servers.map(({ id }) => id) ?? [];
  const names = ids.map((id) => ({ name: `server ${id}`, colour: colourOfServer(id) }));
  const seen = seriesRevision.value;
  const rangeMs = Number(range.value) * 60_000;
  const elections = useMemo(() => electionsOf(ids, rangeMs), [seen, ids.join(), rangeMs]);
  const isKnown = linesOf('writes', ids, rangeMs).times.length > 0;
  const which = percentile === 'P50Ms' ? 'median' : 'p99';
  const charts: readonly (readonly [string, SeriesName, (value: number) => string])[] = [
    ['Writes', 'writes', perSecondText],
    ['Reads', 'reads', perSecondText],
    [`Write latency (${which})`, `write${percentile}`, spanText],
    [`Read latency (${which})`, `read${percentile}`, spanText],
    [`Disk sync latency (${which})`, `sync${percentile}`, spanText],
    ['Memory', 'memoryBytes', bytesText],
  ];
  return (
    <section aria-labelledby="charts">
      <div class="section-head">
        <h2 id="charts">{range.value === '60' ? 'Last hour' : `Last ${range.value} minutes`}</h2>
        <ElectionText times={elections} />
        <div class="chart-choices">
          <Choice
            label="Time range"
            options={ranges}
            value={range.value}
            onChange={(to) => (range.value = to)}
          />
          <Choice
            label="Latency percentile"
            options={percentiles}
            value={percentile}
            onChange={setPercentile}
          />
        </div>
      </div>
      {seen > 0 && !isKnown && (
        <p class="quiet">
          The servers have just started collecting metrics. The charts will appear in a few seconds.
        </p>
      )}
      <div class="charts">
        {(isKnown ? charts : []).map(([title, series, textOf]) => (
          <OneChart
            key={title}
            {...{ title, series, textOf, names, ids, elections, seen, rangeMs }}
            isBytes={textOf === bytesText}
          />
        ))}
      </div>
    </section>
  );
}

interface OneChartProps extends Omit<Parameters<typeof Chart>[0], 'lines'> {
  readonly series: SeriesName;
  readonly ids: readonly number[];
  readonly seen: number;
  readonly rangeMs: number;
}

function OneChart({ series, ids, seen, rangeMs, ...rest }: OneChartProps) {
  const lines = useMemo(() => linesOf(series, ids, rangeMs), [series, ids.join(), seen, rangeMs]);
  return <Chart {...rest} lines={lines} />;
}

/** The times of leader elections. An election that several servers report counts once. */
function electionsOf(ids: readonly number[], rangeMs: number): number[] {
  const { times, values } = linesOf('elections', ids, rangeMs);
  const reporters = (at: number): typeof values => values.filter((line) => (line[at] ?? 0) > 0);
  // Servers take their samples at different moments, so some report an election one slot after the others.
  return times.filter((_, at) => {
    const before = reporters(at - 1);
    return reporters(at).some((line) => before.length === 0 || before.includes(line));
  });
}

function ElectionText({ times }: { readonly times: readonly number[] }) {
  const last = times.at(-1);
  if (last === undefined) return <span class="quiet">No elections</span>;
  return (
    <span class="quiet">
      <span class="election-mark" /> {counted(times.length, 'election')}, most recently{' '}
      {spanText(Math.max(0, now.value - last * 1_000))} ago
    </span>
  );
}
