import { seriesNames, type Series, type SeriesName } from '../../api/http/series.ts';
import type { Clock, Timer } from '../../base/clock.ts';
import { durationPercentile, type Durations } from '../../base/durations.ts';

const EVERY_MS = 10_000;
/** The number of samples in one hour. */
const POINTS = 360;

/** The counters (since startup) and gauges of a server. */
export interface Counts {
  /** Key changes in the whole cluster, since every server applies all of them. */
  readonly changes: number;
  /** Keys that were read at this server. */
  readonly reads: number;
  readonly termCount: number;
  readonly connections: number;
  readonly memoryBytes: number;
  readonly diskBytes: number;
  readonly writeDurations: Durations;
  readonly readDurations: Durations;
  readonly syncDurations: Durations;
}

/** The samples taken after the Unix time `sinceMs`. */
export function pointsSince({ everyMs, fromMs, series }: Series, sinceMs: number): Series {
  // Round, so that small adjustments of the wall clock do not return the same sample twice.
  const seen = Math.max(0, Math.round((sinceMs - fromMs) / everyMs) + 1);
  const later = Object.entries(series).map(([name, values]) => [name, values.slice(seen)]);
  return { everyMs, fromMs: fromMs + seen * everyMs, series: Object.fromEntries(later) as Series['series'] };
}

/** The counters as of the previous sample. */
interface Before {
  readonly point: number;
  readonly counts: Counts;
  readonly buckets: readonly Float64Array[];
}

/** Samples a server's counters every ten seconds, and keeps the last hour in fixed-size ring buffers. */
export class SeriesLog {
  readonly #clock: Clock;
  readonly #read: () => Counts;
  readonly #startedMs: number;
  readonly #rows = new Map(seriesNames.map((name) => [name, new Float64Array(POINTS).fill(Number.NaN)]));
  #before: Before;
  #timer: Timer | null = null;

  constructor(clock: Clock, read: () => Counts) {
    this.#clock = clock;
    this.#read = read;
    this.#startedMs = clock.monotonicMs();
    this.#before = this.#now(0);
    this.#wait();
  }

  stop(): void {
    this.#timer?.cancel();
  }

  /** All retained samples. */
  get hour(): Series {
    const { point: last } = this.#before;
    const clock = this.#clock;
    const lastMs = clock.wallMs() - (clock.monotonicMs() - this.#startedMs - last * EVERY_MS);
    const count = Math.min(POINTS, last);
    const series = {} as Record<SeriesName, (number | null)[]>;
    for (const [name, row] of this.#rows) {
      series[name] = Array.from({ length: count }, (_, at) => {
        const value = row[(last - count + 1 + at) % POINTS] ?? Number.NaN;
        return Number.isNaN(value) ? null : value;
      });
    }
    return { everyMs: EVERY_MS, fromMs: Math.round(lastMs - (count - 1) * EVERY_MS), series };
  }

  #wait(): void {
    const nextMs = this.#startedMs + (this.#before.point + 1) * EVERY_MS;
    this.#timer = this.#clock.setTimer(Math.max(0, nextMs - this.#clock.monotonicMs()), () => {
      this.#take(Math.floor((this.#clock.monotonicMs() - this.#startedMs) / EVERY_MS));
      this.#wait();
    });
  }

  #now(point: number): Before {
    const counts = this.#read();
    const { writeDurations, readDurations, syncDurations } = counts;
    const all = [writeDurations, readDurations, syncDurations];
    return { point, counts, buckets: all.map((durations) => durations.counts.slice()) };
  }

  #take(point: number): void {
    const before = this.#before;
    // A timer can fire slightly early.
    if (point <= before.point) return;
    for (let missed = Math.max(before.point + 1, point - POINTS); missed < point; missed++) {
      for (const row of this.#rows.values()) row[missed % POINTS] = Number.NaN;
    }
    const now = this.#now(point);
    this.#before = now;
    const seconds = ((point - before.point) * EVERY_MS) / 1_000;
    const { counts } = now;
    // In its first interval, a server replays earlier changes from its log and from the other servers.
    const isStarting = before.point === 0;
    const [write, read, sync] = now.buckets.map((buckets, at) =>
      buckets.map((count, i) => count - (before.buckets[at]?.[i] ?? 0)),
    ) as [Float64Array, Float64Array, Float64Array];
    const values: Record<SeriesName, number> = {
      writes: isStarting ? Number.NaN : (counts.changes - before.counts.changes) / seconds,
      reads: (counts.reads - before.counts.reads) / seconds,
      writeP50Ms: durationPercentile(write, 0.5),
      writeP99Ms: durationPercentile(write, 0.99),
      readP50Ms: durationPercentile(read, 0.5),
      readP99Ms: durationPercentile(read, 0.99),
      syncP50Ms: durationPercentile(sync, 0.5),
      syncP99Ms: durationPercentile(sync, 0.99),
      elections: isStarting ? 0 : counts.termCount - before.counts.termCount,
      connections: counts.connections,
      memoryBytes: counts.memoryBytes,
      diskBytes: counts.diskBytes,
    };
    for (const name of seriesNames) (this.#rows.get(name) as Float64Array)[point % POINTS] = values[name];
  }
}
