import type { Clock } from '../../../base/clock.ts';
import { Shared } from '../../../base/shared.ts';
import { escapeBytes } from '../../listeners/escaped-bytes.ts';
import { readSummaries, type Cursor } from '../../service/watch/pages.ts';
import { dataOf, idLine, type Writing } from './change-events.ts';
import type { EventPage, StreamQuery } from './change-stream.ts';
import { beginningOf } from './http-values.ts';

/** Streams with the same query and position share a summary for this long. */
const SHARED_MS = 50;
/** Values are truncated to this length. */
const VALUE_BYTES = 200;

type SummaryQuery = Pick<StreamQuery, 'values' | 'ago'> & { readonly newest: number };

/** Formats summaries as server-sent events, once for all streams with the same query and position. */
export class ChangeSummaries {
  readonly #logTimeMs: () => number;
  readonly #pages: Shared<EventPage | 'compacted'>;

  constructor(clock: Clock, logTimeMs: () => number) {
    this.#logTimeMs = logTimeMs;
    this.#pages = new Shared(clock, SHARED_MS);
  }

  read(cursor: Cursor, query: SummaryQuery): EventPage | 'compacted' {
    const { values, newest, ago } = query;
    const name = JSON.stringify([cursor.next, cursor.scope.number, newest, values, ago, cursor.ranges]);
    const make = (): EventPage | 'compacted' => summarize(cursor, query, this.#logTimeMs());
    const page = this.#pages.get(name, make);
    // A cached page that ends at this position would not advance the stream, so build a new one.
    return page !== 'compacted' && page.next === cursor.next ? make() : page;
  }
}

function summarize(
  cursor: Cursor,
  { values, newest, ago }: SummaryQuery,
  logTimeMs: number,
): EventPage | 'compacted' {
  const write: Writing = values && ((value) => beginningOf(value, VALUE_BYTES, values));
  const page = readSummaries(cursor, newest, (change, madeAtMs) => ({
    type: change.type,
    ...dataOf(change, write),
    ...(ago && ageOf(madeAtMs(), logTimeMs)),
  }));
  if (page === 'compacted') return page;
  const { summaries, ...position } = page;
  const events = summaries.map((summary, i) => {
    // Only the last event has an id, so a client that disconnects earlier receives all the events again.
    const id = i === summaries.length - 1 ? idLine(page.next - 1, cursor.scope) : '';
    return `${id}event: summary\ndata: ${JSON.stringify({ ...summary, prefix: escapeBytes(summary.prefix) })}\n\n`;
  });
  return { ...position, text: [Buffer.from(events.join(''))] };
}

const ageOf = (madeAtMs: number | null, logTimeMs: number): object =>
  madeAtMs === null ? {} : { ago: Math.max(0, Math.round(logTimeMs - madeAtMs)) };
