import type { Clock } from '../../base/clock.ts';
import { Shared } from '../../base/shared.ts';
import type { ReadScope } from '../../service/access/read-scope.ts';
import { escapeBytes } from '../../listeners/escaped-bytes.ts';
import type { KvReads } from '../../service/kv-reader.ts';
import { dataOf, idLine, type Writing } from './change-events.ts';
import type { News } from './change-stream.ts';
import { beginningOf, type ValueStyle } from './http-values.ts';

/** Streams that look one after the other are told the same. */
const SHARED_MS = 50;
/** So many changes are summed up at a time: more would hold up everybody else. */
const CHANGES_MAX = 16_384;
/** So much of a value is told. */
const VALUE_BYTES = 200;

export interface SummaryQuery {
  readonly prefixes: readonly string[];
  readonly values: ValueStyle | undefined;
  /** So many changes are listed for each prefix. */
  readonly newest: number;
  /** Whether each of them says how long ago it was made. */
  readonly ago: boolean;
}

/** Sums up for people what has changed, once for all streams that want to know the same. */
export class ChangeSummaries {
  readonly #reads: KvReads;
  readonly #logTimeMs: () => number;
  readonly #made: Shared<News | 'compacted'>;

  constructor(reads: KvReads, clock: Clock, logTimeMs: () => number) {
    this.#reads = reads;
    this.#logTimeMs = logTimeMs;
    this.#made = new Shared(clock, SHARED_MS);
  }

  /** Of the changes from a version on; `compacted` if the first of them is no longer kept. */
  since(from: number, query: SummaryQuery, scope: ReadScope): News | 'compacted' {
    const { prefixes, values, newest, ago } = query;
    const name = JSON.stringify([from, scope.number, newest, values, ago, prefixes]);
    return this.#made.get(name, () => summarize(this.#reads, from, query, scope, this.#logTimeMs()));
  }
}

function summarize(
  reads: KvReads,
  from: number,
  { prefixes, values, newest, ago }: SummaryQuery,
  scope: ReadScope,
  logTimeMs: number,
): News | 'compacted' {
  const keys = reads.feed.changedKeys(from, CHANGES_MAX);
  if (keys === 'compacted') return keys;
  const write: Writing = values && ((value) => beginningOf(value, VALUE_BYTES, values));
  const events = prefixes.flatMap((prefix) => {
    const places = placesOf(keys, prefix, scope);
    if (places.length === 0) return [];
    const listed = newestOf(keys, places, prefix, newest).flatMap((at) => {
      const changes = reads.changes(from + at, 1, Infinity);
      return changes === 'compacted'
        ? []
        : changes.map((change) => ({
            type: change.type,
            ...dataOf(change, write),
            ...(ago && ageOf(reads.madeAtMs(change.version), logTimeMs)),
          }));
    });
    const data = { prefix: escapeBytes(prefix), changes: places.length, newest: listed };
    return [`event: summary\ndata: ${JSON.stringify(data)}\n\n`];
  });
  const next = from + keys.length;
  const last = events.pop();
  // The last one has the id: if the connection breaks before it has come, all are told once more.
  const id = idLine(next - 1, scope.isWhole ? null : scope.number);
  return {
    text: Buffer.from(last === undefined ? '' : `${events.join('')}${id}${last}`),
    isEmpty: last === undefined,
    isPart: keys.length === CHANGES_MAX,
    next,
  };
}

const ageOf = (madeAtMs: number | null, logTimeMs: number): object =>
  madeAtMs === null ? {} : { ago: Math.max(0, Math.round(logTimeMs - madeAtMs)) };

/** Where the keys stand that begin so, and that the client may read. A flush, whose key is empty, is about all of them. */
function placesOf(keys: readonly string[], prefix: string, scope: ReadScope): number[] {
  const places: number[] = [];
  for (const [at, key] of keys.entries()) {
    if (key === '' || (key.startsWith(prefix) && scope.has(key))) places.push(at);
  }
  return places;
}

/**
 * All places, unless there are more than `most`; then only the last one of each of the newest keys. The key that is called as the prefix
 * is always among them, and so is a flush: whoever follows one key misses nothing that stays.
 */
function newestOf(
  keys: readonly string[],
  places: readonly number[],
  prefix: string,
  most: number,
): readonly number[] {
  if (places.length <= most) return places;
  const found = new Map<string, number>();
  for (const at of places.toReversed()) {
    const key = keys[at] ?? '';
    if ((found.size < most || key === prefix || key === '') && !found.has(key)) found.set(key, at);
  }
  return [...found.values()].toReversed();
}
