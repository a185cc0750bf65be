/** The upper bounds of the histogram buckets in milliseconds, from a fast sync to a long outage. */
export const durationBoundsMs: readonly number[] = [
  ...[0.1, 0.25, 0.5, 1, 2.5, 5, 10, 25, 50, 100, 250, 500],
  ...[1_000, 2_500, 5_000, 10_000, 30_000],
];

/** A histogram of durations. Adding a sample is cheap and allocates nothing. */
export class Durations {
  /** The non-cumulative count of each bucket, followed by the count of durations above the last bound. */
  readonly counts: Float64Array = new Float64Array(durationBoundsMs.length + 1);
  #sumMs = 0;

  get sumMs(): number {
    return this.#sumMs;
  }

  add(durationMs: number): void {
    let at = 0;
    while (durationMs > (durationBoundsMs[at] ?? Infinity)) at++;
    this.counts[at] = (this.counts[at] ?? 0) + 1;
    this.#sumMs += durationMs;
  }
}

/**
 * Estimates a quantile (`share` from 0 to 1) by linear interpolation within its bucket. Returns NaN if there
 * are no samples.
 */
export function durationPercentile(counts: Float64Array, share: number): number {
  const all = counts.reduce((sum, count) => sum + count, 0);
  if (all === 0) return Number.NaN;
  let left = share * all;
  for (const [at, count] of counts.entries()) {
    const from = durationBoundsMs[at - 1] ?? 0;
    // The last bucket has no upper bound, so use its lower bound.
    const to = durationBoundsMs[at] ?? from;
    if (left <= count && count > 0) return from + (to - from) * (left / count);
    left -= count;
  }
  return durationBoundsMs.at(-1) ?? 0;
}
