import type { Candidate } from './models/model.ts';

/**
 * The operations tied to one period during which a state lasted: those that read the state, and the one that
 * wrote it, if that is unique.
 */
export interface Cluster {
  readonly writer: number | undefined;
  readonly readers: readonly number[];
}

/** The intervals in which operations can take effect. They can only be narrowed. */
export class Spans {
  readonly callMs: Float64Array;
  readonly returnMs: Float64Array;
  #hasChanged = false;

  constructor(candidates: readonly Candidate[]) {
    this.callMs = Float64Array.from(candidates, ({ callMs }) => callMs);
    this.returnMs = Float64Array.from(candidates, ({ returnMs }) => returnMs);
  }

  /** Operation `i` takes effect at this time or later. */
  after(i: number, ms: number): void {
    if (ms <= (this.callMs[i] as number)) return;
    this.callMs[i] = ms;
    this.#hasChanged = true;
  }

  /** Operation `i` takes effect at this time or earlier. */
  before(i: number, ms: number): void {
    if (ms >= (this.returnMs[i] as number)) return;
    this.returnMs[i] = ms;
    this.#hasChanged = true;
  }

  /** Returns whether any interval was narrowed since the last call. */
  takeChange(): boolean {
    const hasChanged = this.#hasChanged;
    this.#hasChanged = false;
    return hasChanged;
  }

  /** Whether any operation's interval is empty. */
  hasContradiction(): boolean {
    return this.callMs.some((callMs, i) => callMs > (this.returnMs[i] as number));
  }

  /** Returns the candidates with their narrowed intervals. */
  apply(candidates: readonly Candidate[]): Candidate[] {
    return candidates.map((candidate, i) => {
      const [callMs, returnMs] = [this.callMs[i] as number, this.returnMs[i] as number];
      if (callMs === candidate.callMs && returnMs === candidate.returnMs) return candidate;
      return { ...candidate, callMs, returnMs };
    });
  }
}

/** The period from a cluster's first return to its last call, during which its state must have lasted. */
interface Zone {
  readonly cluster: number;
  readonly fromMs: number;
  readonly toMs: number;
}

/**
 * Narrows intervals using clusters whose states each lasted for one uninterrupted period (Gibbons and Korach,
 * "Testing shared memories", 1997): a writer precedes its readers, and no operation on another state can take
 * effect between a cluster's first return and last call. `homeOf[i]` is the cluster of operation `i`, or -1.
 * `isOutsider[i]` means that `i` cannot take effect in another cluster's zone. Returns false on a
 * contradiction.
 */
export function narrowByClusters(
  spans: Spans,
  clusters: readonly Cluster[],
  homeOf: Int32Array,
  isOutsider: readonly boolean[],
): boolean {
  for (const cluster of clusters) orderWithin(spans, cluster);
  const zones = zonesOf(spans, clusters);
  for (const [n, zone] of zones.entries()) {
    const next = zones[n + 1];
    if (next !== undefined && next.fromMs < zone.toMs) return false;
  }
  for (const [i, isOut] of isOutsider.entries()) if (isOut) keepOut(spans, zones, homeOf[i] as number, i);
  return !spans.hasContradiction();
}

function orderWithin(spans: Spans, { writer, readers }: Cluster): void {
  if (writer === undefined) return;
  for (const reader of readers) {
    spans.before(writer, spans.returnMs[reader] as number);
    spans.after(reader, spans.callMs[writer] as number);
  }
}

function zonesOf(spans: Spans, clusters: readonly Cluster[]): Zone[] {
  const zones: Zone[] = [];
  for (const [cluster, { writer, readers }] of clusters.entries()) {
    let fromMs = writer === undefined ? Infinity : (spans.returnMs[writer] as number);
    let toMs = writer === undefined ? -Infinity : (spans.callMs[writer] as number);
    for (const reader of readers) {
      fromMs = Math.min(fromMs, spans.returnMs[reader] as number);
      toMs = Math.max(toMs, spans.callMs[reader] as number);
    }
    if (fromMs < toMs) zones.push({ cluster, fromMs, toMs });
  }
  return zones.sort((a, b) => a.fromMs - b.fromMs || a.toMs - b.toMs);
}

/** Moves both ends of the interval of operation `i` out of the zones of other clusters. */
function keepOut(spans: Spans, zones: readonly Zone[], home: number, i: number): void {
  const called = zoneAround(zones, spans.callMs[i] as number);
  if (called !== undefined && called.cluster !== home) spans.after(i, called.toMs);
  const returned = zoneAround(zones, spans.returnMs[i] as number);
  if (returned !== undefined && returned.cluster !== home) spans.before(i, returned.fromMs);
}

/** Returns the zone that strictly contains the given time. */
function zoneAround(zones: readonly Zone[], ms: number): Zone | undefined {
  let [low, high] = [0, zones.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((zones[middle] as Zone).fromMs < ms) low = middle + 1;
    else high = middle;
  }
  const zone = zones[low - 1];
  return zone !== undefined && ms < zone.toMs ? zone : undefined;
}
