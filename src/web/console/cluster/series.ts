import { signal } from '@preact/signals';
import type { Series, SeriesName } from '../../../api/http/series.ts';
import { callJson, ApiError } from '../api/request.ts';
import { cluster } from '../api/cluster.ts';
import { whileVisible } from '../shell/visible.ts';

type Values = readonly (number | null)[];

/** One server's metrics for the last hour. Slots are numbered by time, so they roughly align across servers. */
interface History {
  readonly everyMs: number;
  /** The offset within a slot at which the server takes its samples. */
  readonly offsetMs: number;
  readonly slots: Map<number, Readonly<Partial<Record<SeriesName, number | null>>>>;
}

const HOUR_MS = 3_600_000;
const POLL_INTERVAL_MS = 10_000;

const histories = new Map<number, History>();

/** Incremented after each poll, to redraw the charts. */
export const seriesRevision = signal(0);

async function readHistory(id: number, signal: AbortSignal): Promise<void> {
  const known = histories.get(id);
  const last = known === undefined ? 0 : Math.max(0, ...known.slots.keys());
  const since = known === undefined ? '' : `&since=${last * known.everyMs + known.offsetMs}`;
  const { everyMs, fromMs, series } = await callJson<Series>(
    'GET',
    `v1/cluster/series?server=${id}${since}`,
    {
      signal,
    },
  );
  const slots =
    known?.everyMs === everyMs ? known.slots : new Map<number, Partial<Record<SeriesName, number | null>>>();
  // Keep the first offset, so that small clock adjustments do not move a sample to another slot.
  const offsetMs = known?.offsetMs ?? fromMs % everyMs;
  const first = Math.round((fromMs - offsetMs) / everyMs);
  const names = Object.keys(series) as SeriesName[];
  const length = Math.max(0, ...names.map((name) => series[name].length));
  if (length === 0) return;
  for (let at = 0; at < length; at++) {
    slots.set(first + at, Object.fromEntries(names.map((name) => [name, series[name][at] ?? null])));
  }
  for (const slot of slots.keys()) if (slot < first + length - HOUR_MS / everyMs) slots.delete(slot);
  histories.set(id, { everyMs, offsetMs, slots });
}

/** Fetches the last hour from every server, then polls for new samples. */
export const watchSeries = (): (() => void) =>
  whileVisible(POLL_INTERVAL_MS, async (signal) => {
    const ids = cluster.value?.servers.map(({ id }) => id) ?? [];
    await Promise.all(
      ids.map((id) =>
        readHistory(id, signal).catch((error: unknown) => {
          // A server that is down leaves a gap in its line.
          if (!(error instanceof ApiError) && !signal.aborted) throw error;
        }),
      ),
    );
    seriesRevision.value++;
  });

export interface Lines {
  /** Timestamps in seconds since the Unix epoch. */
  readonly times: readonly number[];
  /** One array per server, in the order of `ids`. */
  readonly values: readonly Values[];
}

/** Aligns one metric from several servers on a common time axis, which spans `rangeMs` up to the last sample. */
export function linesOf(name: SeriesName, ids: readonly number[], rangeMs: number): Lines {
  const known = ids.map((id) => histories.get(id));
  const everyMs = known.find((history) => history !== undefined)?.everyMs ?? 1_000;
  const slots = known.flatMap((history) => [...(history?.slots.keys() ?? [])]);
  if (slots.length === 0) return { times: [], values: ids.map(() => []) };
  const last = slots.reduce((a, b) => Math.max(a, b));
  const first = last - Math.round(rangeMs / everyMs);
  const all = Array.from({ length: last - first + 1 }, (_, at) => first + at);
  return {
    times: all.map((slot) => (slot * everyMs) / 1_000),
    values: known.map((history) => all.map((slot) => history?.slots.get(slot)?.[name] ?? null)),
  };
}
