import { lowerBound } from './sorted-keys.ts';

/** Skipping this many tombstones takes about as long as restarting the scan after them. */
const DELETIONS_MIN = 8;
/** Above this many edges, most gaps have been fragmented by new keys, so all gaps are discarded. */
const EDGES_MAX = 20_000;
/** The same for the total length of the edges, because a key can have kilobytes. */
const EDGE_CHARS_MAX = 2 * 1024 * 1024;

type Entry = [key: string, value: Uint8Array | null];

type IsLive = (value: Uint8Array, key: string) => boolean;

/** The bound at which a scan continues after a key. */
const boundAfter = (key: string, reverse: boolean): string => (reverse ? key : `${key}\0`);

/**
 * Tracks gaps: key ranges that contain no live key. Tombstones stay in the store's layers until they reach
 * the disk. Without gaps, a client that repeatedly takes the first key of a queue, or scans a range after a
 * bulk delete, would skip all the tombstones each time: after 6,000 keys were taken from a queue, the next
 * would take 4 ms.
 */
export class Gaps {
  /** The gap boundaries in ascending order: start, end (exclusive), next start, and so on. */
  readonly #edges: string[] = [];
  #chars = 0;

  /** True if no gap is known, which is the usual case. */
  get isEmpty(): boolean {
    return this.#edges.length === 0;
  }

  /** Records that the range from `start` (inclusive) to `end` (exclusive) has no live key. */
  add(start: string, end: string): void {
    this.#mark(start, end, true);
  }

  /** Records that the key is now live, splitting the gap that contains it. */
  put(key: string): void {
    if (this.#edgesUpTo(key) % 2 === 1) this.#mark(key, `${key}\0`, false);
  }

  clear(): void {
    this.#edges.length = 0;
    this.#chars = 0;
  }

  /**
   * Scans `layers` from `start` (inclusive) to `end` (exclusive). Yields tombstones too, but skips known gaps
   * and records new ones. `isLive` can declare more keys dead. Nothing may be written during the scan.
   */
  *scan(
    start: string,
    end: string,
    reverse: boolean,
    layers: (start: string, end: string) => Iterable<Entry>,
    isLive: IsLive = () => true,
  ): Generator<Entry, undefined> {
    let at: string | null = reverse ? end : start;
    while (at !== null) {
      const from: string = this.#skipGap(at, reverse);
      at = null;
      /** There is no live key between this one, or `from`, and the scan's current position. */
      let lastLive: string | null = null;
      let deletions = 0;
      for (const entry of reverse ? layers(start, from) : layers(from, end)) {
        const key = entry[0];
        if (entry[1] !== null && isLive(entry[1], key)) {
          lastLive = key;
          deletions = 0;
        } else if (++deletions % DELETIONS_MIN === 0) {
          const passed = boundAfter(key, reverse);
          const since = lastLive === null ? from : boundAfter(lastLive, reverse);
          if (reverse) this.#mark(passed, since, true);
          else this.#mark(since, passed, true);
          // The scan has entered a known gap, and restarts behind it.
          if (this.#skipGap(passed, reverse) !== passed) {
            at = passed;
            break;
          }
        }
        yield entry;
      }
    }
    return undefined;
  }

  /**
   * Returns the bound at which a scan at `key` resumes, past any gap: inclusive going forward, exclusive in reverse.
   */
  #skipGap(key: string, reverse: boolean): string {
    const edges = reverse ? lowerBound(this.#edges, key) : this.#edgesUpTo(key);
    return edges % 2 === 0 ? key : (this.#edges[reverse ? edges - 1 : edges] as string);
  }

  /** Marks the range from `start` to `end` as a gap, or as not a gap. */
  #mark(start: string, end: string, isGap: boolean): void {
    const first = lowerBound(this.#edges, start);
    const behind = this.#edgesUpTo(end);
    const edges: string[] = [];
    // Add an edge only where a gap meets a range that is not a gap.
    if ((first % 2 === 0) === isGap) edges.push(start);
    if ((behind % 2 === 0) === isGap) edges.push(end);
    for (const edge of edges) this.#chars += edge.length;
    for (const edge of this.#edges.splice(first, behind - first, ...edges)) this.#chars -= edge.length;
    if (this.#edges.length > EDGES_MAX || this.#chars > EDGE_CHARS_MAX) this.clear();
  }

  /** Counts the edges at or below the key. An odd count means that the key is in a gap. */
  #edgesUpTo(key: string): number {
    const at = lowerBound(this.#edges, key);
    return this.#edges[at] === key ? at + 1 : at;
  }
}
