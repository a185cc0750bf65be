/** A time span, in milliseconds since the Unix epoch. */
export interface TimeSpan {
  readonly fromMs: number;
  readonly toMs: number;
}

export const epochMs = (): number => performance.timeOrigin + performance.now();

/**
 * The highest `maxMs` of the intervals without a stall. The interval after a stall is also excluded, because
 * it still drains the backlog. `startMs` is the start of the first interval.
 */
export function calmMaxMs(
  intervals: readonly { readonly atMs: number; readonly maxMs: number }[],
  startMs: number,
  widthMs: number,
  stalls: readonly TimeSpan[],
): number {
  const isCalm = (fromMs: number): boolean =>
    stalls.every((span) => span.toMs < fromMs - widthMs || span.fromMs > fromMs + widthMs);
  return intervals.reduce(
    (max, interval) => (isCalm(startMs + interval.atMs) ? Math.max(max, interval.maxMs) : max),
    0,
  );
}
