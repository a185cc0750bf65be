/** Each power of two has 2^4 buckets, so a percentile is at most a sixteenth too high. */
const PRECISION_BITS = 4;
const BUCKETS_PER_POWER = 1 << PRECISION_BITS;
const US_MAX = 2 ** 30;

/** A histogram of durations. */
export class Latencies {
  readonly #buckets = new Float64Array((32 - PRECISION_BITS) * BUCKETS_PER_POWER);
  count = 0;

  add(durationMs: number): void {
    const us = Math.min(durationMs * 1_000, US_MAX) | 0;
    const shift = Math.max(0, 31 - PRECISION_BITS - Math.clz32(us));
    const bucket = shift * BUCKETS_PER_POWER + (us >> shift);
    this.#buckets[bucket] = (this.#buckets[bucket] as number) + 1;
    this.count++;
  }

  /** The duration that this percentage of the durations is below. */
  percentileUs(percent: number): number {
    let missing = (this.count * percent) / 100;
    const bucket = this.#buckets.findIndex((count) => (missing -= count) <= 0);
    return endUsOf(bucket);
  }

  /** The number of durations below each power of two at which that number grows. */
  cumulative(): [us: number, count: number][] {
    const below = new Map<number, number>();
    let sum = 0;
    for (const [bucket, count] of this.#buckets.entries())
      if (count > 0) below.set(2 ** Math.ceil(Math.log2(endUsOf(bucket))), (sum += count));
    return [...below];
  }
}

function endUsOf(bucket: number): number {
  const shift = Math.max(0, (bucket >> PRECISION_BITS) - 1);
  return (bucket - shift * BUCKETS_PER_POWER + 1) * 2 ** shift;
}
