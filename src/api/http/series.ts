/** The JSON of `/v1/cluster/series`, which the server writes and the console reads. */

export const seriesNames = [
  /** Rates, per second. */
  ...(['writes', 'reads'] as const),
  ...(['writeP50Ms', 'writeP99Ms', 'readP50Ms', 'readP99Ms', 'syncP50Ms', 'syncP99Ms'] as const),
  /** The number of elections within one sampling interval. */
  'elections',
  ...(['connections', 'memoryBytes', 'diskBytes'] as const),
] as const;

export type SeriesName = (typeof seriesNames)[number];

/** Arrays of samples taken `everyMs` apart. A missing sample, for example while the process was paused, is null. */
export interface Series {
  readonly everyMs: number;
  /** The Unix time of the first sample, in milliseconds. */
  readonly fromMs: number;
  readonly series: { readonly [N in SeriesName]: readonly (number | null)[] };
}
