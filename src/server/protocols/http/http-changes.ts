import type { Clock } from '../../../base/clock.ts';
import { invalid } from '../../../common/errors.ts';
import { limits } from '../../../common/limits.ts';
import { rangeOf } from '../../../api/transaction.ts';
import type { ChangeEvent } from '../../../state/format/change-event.ts';
import type { KvService } from '../../service/kv-service.ts';
import { isNoPage, readChanges, type Cursor, type NoPage } from '../../service/watch/pages.ts';
import { eventText, positionAfter, wholeValues } from './change-events.ts';
import { ChangeStream, type EventPage, type StreamQuery, type StreamsHost } from './change-stream.ts';
import { ChangeSummaries } from './change-summaries.ts';
import type { HttpExchange } from './http-exchange.ts';
import { isAsked, valuesField } from './http-fields.ts';
import { route, type HttpRoute } from './http-route.ts';
import type { BodyPart } from './http-stream.ts';
import type { ValueStyle } from './http-values.ts';
import { bodyOf } from './large-json.ts';

/** The pause after each page, in which changes accumulate. */
const EVERY_MS = { min: 50, max: 10_000 };
/** Bounds on the number of changes that a summary lists for each prefix. */
const NEWEST = { min: 1, max: 100 };
const PAGE_LIMITS = { changesMax: 4_096, bytesMax: 256 * 1_024 };
const HEARTBEAT_MS = 15_000;
/** Heartbeats are spread over ticks of this length. */
const TICK_MS = 500;

export interface ChangesQuery extends Pick<StreamQuery, 'values' | 'previous' | 'newest' | 'ago'> {
  readonly prefix: readonly string[];
  readonly from: number | undefined;
  readonly every: number;
}

interface HttpChangesOptions {
  readonly service: KvService;
  readonly clock: Clock;
}

/** The streams of server-sent events of one listener. They share timers and encoded pages. */
class HttpChanges implements StreamsHost {
  readonly service: KvService;
  readonly #clock: Clock;
  /** The time of each stream's last heartbeat, oldest first. */
  readonly #streams = new Map<ChangeStream, number>();
  /** Pending callbacks, grouped by delay. */
  readonly #callbacks = new Map<number, (() => void)[]>();
  readonly #texts = new WeakMap<readonly ChangeEvent[], Map<ValueStyle | undefined, BodyPart[]>>();
  readonly #summaries: ChangeSummaries;
  /** True while the heartbeat timer is set, which outlasts the last stream by a tick. */
  #isTicking = false;

  constructor({ service, clock }: HttpChangesOptions) {
    this.service = service;
    this.#clock = clock;
    this.#summaries = new ChangeSummaries(clock, () => service.logTimeMs);
  }

  start(query: ChangesQuery, exchange: HttpExchange): void {
    const { prefix, from = 0, values, previous, newest, ago, every: everyMs } = query;
    const { principal, headers } = exchange;
    const id = headers['last-event-id'];
    const start = typeof id === 'string' && id !== '' ? positionAfter(id) : { from };
    if (start === null) throw invalid(`Last-Event-ID must be the id of an event, not ${String(id)}`);
    if (previous && newest !== undefined)
      throw invalid('summaries do not include previous values: omit either previous or newest');
    if (ago && newest === undefined) throw invalid('ago applies only to summaries: add newest');
    const ranges = prefix.map(rangeOf);
    const changes = new ChangeStream(
      this,
      { principal, ranges, values, previous, newest, ago, everyMs },
      start,
    );
    const stream = exchange.stream('text/event-stream', {
      onCapacity: () => changes.onCapacity(),
      stopping: () => changes.stopping(),
      ended: () => {
        this.#streams.delete(changes);
        changes.ended();
      },
    });
    if (stream === null) return changes.ended();
    if (!this.#isTicking) this.#sendHeartbeats();
    this.#streams.set(changes, this.#clock.monotonicMs());
    changes.attach(stream, start.from === 0);
  }

  after(delayMs: number, callback: () => void): void {
    const others = this.#callbacks.get(delayMs);
    if (others !== undefined) return void others.push(callback);
    const callbacks = [callback];
    this.#callbacks.set(delayMs, callbacks);
    this.#clock.setTimer(delayMs, () => {
      this.#callbacks.delete(delayMs);
      for (const callback of callbacks) callback();
    });
  }

  read(cursor: Cursor, { newest, values, ago }: StreamQuery): EventPage | NoPage {
    if (newest !== undefined) return this.#summaries.read(cursor, { newest, values, ago });
    const page = readChanges(cursor, PAGE_LIMITS);
    if (isNoPage(page)) return page;
    // Cache by the array's identity. Only streams that can read all keys share an array of changes.
    const { changes } = page;
    const texts = this.#texts.get(changes) ?? new Map<ValueStyle | undefined, BodyPart[]>();
    const write = wholeValues(values);
    const text =
      texts.get(values) ?? bodyOf(changes.flatMap((change) => eventText(change, cursor.scope, write)));
    this.#texts.set(changes, texts.set(values, text));
    return { ...page, text, isPartial: false };
  }

  #sendHeartbeats(): void {
    this.#isTicking = true;
    this.#clock.setTimer(TICK_MS, () => {
      const nowMs = this.#clock.monotonicMs();
      const count = Math.ceil((this.#streams.size * TICK_MS) / HEARTBEAT_MS);
      for (const [stream, lastMs] of [...this.#streams].slice(0, count)) {
        if (nowMs - lastMs < HEARTBEAT_MS) break;
        this.#streams.delete(stream);
        this.#streams.set(stream, nowMs);
        stream.guard.run(() => stream.heartbeat());
      }
      if (this.#streams.size > 0) this.#sendHeartbeats();
      else this.#isTicking = false;
    });
  }
}

/** Parses an integer from `min` to `max`. `what` names its unit in the error message. */
function numberWithin(
  text: string,
  name: string,
  what: string,
  { min, max }: { readonly min: number; readonly max: number },
): number {
  const number = /^\d{1,9}$/.test(text) ? Number(text) : 0;
  if (number >= min && number <= max) return number;
  throw invalid(`${name} must be a number of ${what} from ${min} to ${max}, not ${text}`);
}

export function changesRoute(options: HttpChangesOptions): HttpRoute {
  const changes = new HttpChanges(options);
  return route({
    name: 'followChanges',
    method: 'GET',
    path: '/v1/changes',
    about:
      'Streams changes to keys as server-sent events: put, delete, expire, flush, summary, lost, slow and unavailable',
    needs: 'read',
    needsCapacity: true,
    query: {
      prefix: {
        about: 'the key prefix to watch; repeat it for several prefixes, or omit it for all keys',
        schema: { type: 'string' },
        isRepeated: true,
        read(_text, _name, all): readonly string[] {
          if (all.length > limits.httpWatchPrefixesMax)
            throw invalid(
              `a stream can have at most ${limits.httpWatchPrefixesMax} prefixes, not ${all.length}`,
            );
          return all.length === 0 ? [''] : [...new Set(all)];
        },
      },
      from: {
        about: 'the version to start from; by default, the next change',
        schema: { type: 'integer', minimum: 1 },
        read(text) {
          if (text === undefined) return undefined;
          if (/^[1-9]\d{0,14}$/.test(text)) return Number(text);
          throw invalid(`from must be a version (a positive integer), not ${text}`);
        },
      },
      values: valuesField,
      previous: isAsked('include the previous version and value of each key'),
      newest: {
        about:
          'send summaries instead of every change: the number of changes under each prefix and up to this many of the newest, with truncated values',
        schema: { type: 'integer', minimum: NEWEST.min, maximum: NEWEST.max },
        read: (text, name) => (text === undefined ? text : numberWithin(text, name, 'changes', NEWEST)),
      },
      every: {
        about: `how long to batch changes before sending them, in milliseconds: ${EVERY_MS.min} by default, at most ${EVERY_MS.max}`,
        schema: { type: 'integer', minimum: EVERY_MS.min, maximum: EVERY_MS.max },
        read: (text = String(EVERY_MS.min), name) => numberWithin(text, name, 'milliseconds', EVERY_MS),
      },
      ago: isAsked('include the age in milliseconds of each change in a summary, if known'),
    },
    headers: {
      'Last-Event-ID': 'the id of the last event received; the stream resumes after it',
    },
    answers: { 200: { about: 'an open-ended event stream', type: 'text/event-stream' } },
    answer: (exchange, { query }) => changes.start(query, exchange),
  });
}
