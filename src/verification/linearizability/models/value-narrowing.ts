import { narrowByClusters, Spans, type Cluster } from '../clusters.ts';
import type { Candidate } from './model.ts';

/** The values that an operation reads and writes, for models in which a write replaces the whole value. */
export interface ValueEffect {
  /** The value that the operation writes if it takes effect. */
  readonly writes?: string;
  /** The value that the operation read, or null if the key was missing. */
  readonly reads?: string | null;
  /** True if the operation cannot take effect while the key holds another value and leave that value in place. */
  readonly isOutsider: boolean;
}

/** The maximum number of narrowing rounds. Each round builds on the previous one. */
const ROUNDS_MAX = 8;

/**
 * Narrows intervals using values that have a unique writer: such a value lasts from its write to its last
 * read and never returns. `isAbsentOnce` means that keys are never removed. Returns undefined if no legal
 * order can exist.
 */
export function narrowByValue(
  candidates: readonly Candidate[],
  effectOf: (candidate: Candidate) => ValueEffect,
  isAbsentOnce: boolean,
): Candidate[] | undefined {
  const effects = candidates.map(effectOf);
  const writers = new Map<string, number[]>();
  for (const [i, { writes }] of effects.entries()) {
    if (writes === undefined) continue;
    const own = writers.get(writes);
    if (own === undefined) writers.set(writes, [i]);
    else own.push(i);
  }
  const readers = new Map<string | null, number[]>();
  for (const [i, { reads }] of effects.entries()) {
    if (reads === undefined) continue;
    if (reads !== null && !writers.has(reads)) return undefined;
    const own = readers.get(reads);
    if (own === undefined) readers.set(reads, [i]);
    else own.push(i);
  }
  const clusters: Cluster[] = [];
  const homeOf = new Int32Array(candidates.length).fill(-1);
  const spans = new Spans(candidates);
  for (const [value, own] of writers) {
    if (own.length > 1) continue;
    const cluster: Cluster = { writer: own[0], readers: readers.get(value) ?? [] };
    if (cluster.readers.length === 0) continue;
    for (const i of [own[0] as number, ...cluster.readers]) homeOf[i] = clusters.length;
    clusters.push(cluster);
  }
  if (isAbsentOnce) {
    const absent = readers.get(null) ?? [];
    const lastMs = absent.reduce((ms, i) => Math.max(ms, (candidates[i] as Candidate).callMs), -Infinity);
    for (const [i, { writes, reads }] of effects.entries()) {
      if (writes !== undefined || typeof reads === 'string') spans.after(i, lastMs);
    }
  }
  const isOutsider = effects.map((effect) => effect.isOutsider);
  for (let round = 0; round < ROUNDS_MAX; round++) {
    if (!narrowByClusters(spans, clusters, homeOf, isOutsider)) return undefined;
    if (!spans.takeChange()) break;
  }
  return spans.apply(candidates);
}
