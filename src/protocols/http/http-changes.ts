import type { Clock } from '../../base/clock.ts';
import { rangeOf } from '../../kv/access/permissions.ts';
import type { ChangeEvent } from '../../kv/change-event.ts';
import type { KvService } from '../../service/kv-service.ts';
import { readChanges, type Cursor } from '../../service/watch/pages.ts';
import { noHistory } from '../../service/watch/watch.ts';
import { eventText, positionAfter, wholeValues } from './change-events.ts';
import { ChangeStream, type EventPage, type StreamQuery, type StreamsHost } from './change-stream.ts';
import { ChangeSummaries } from './change-summaries.ts';
import type { HttpExchange } from './http-exchange.ts';
import { invalid } from './http-key-requests.ts';
import type { ValueStyle } from './http-values.ts';

/** The pause after each page, in which changes accumulate. */
export const EVERY_MS = { min: 50, max: 10_000 };
/** Bounds on the number of changes that a summary lists for each prefix. */
export const NEWEST = { min: 1, max: 100 };
const PAGE_LIMITS = { changesMax: 4_096, bytesMax: 256 * 1_024 };
const HEARTBEAT_MS = 15_000;
/** Heartbeats are spread over ticks of this length. */
const TICK_MS = 500;

export interface ChangesQuery extends Pick<StreamQuery, 'values' | 'previous' | 'newest' | 'ago'> {
  readonly prefix: readonly string[];
  readonly from: number | undefined;
  readonly every: number;
}

export interface HttpChangesOptions {
  readonly service: KvService;
  readonly clock: Clock;
}

/** The streams of server-sent events of one listener. They share timers and encoded pages. */
export class HttpChanges implements StreamsHost {
  readonly service: KvService;
  readonly #clock: Clock;
  /** The time of each stream's last heartbeat, oldest first. */
  readonly #streams = new Map<ChangeStream, number>();
  /** Pending callbacks, grouped by delay. */
  readonly #callbacks = new Map<number, (() => void)[]>();
  readonly #texts = new WeakMap<readonly ChangeEvent[], Map<ValueStyle | undefined, Buffer>>();
  readonly #summaries: ChangeSummaries;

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
    if (previous && !this.service.store.hasHistory) throw noHistory();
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
    if (this.#streams.size === 0) this.#sendHeartbeats();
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

  read(cursor: Cursor, { newest, values, ago }: StreamQuery): EventPage | 'compacted' {
    if (newest !== undefined) return this.#summaries.read(cursor, { newest, values, ago });
    const page = readChanges(cursor, PAGE_LIMITS);
    if (page === 'compacted') return page;
    // Cache by the array's identity. Only streams that can read all keys share an array of changes.
    const { changes } = page;
    const texts = this.#texts.get(changes) ?? new Map<ValueStyle | undefined, Buffer>();
    const write = wholeValues(values);
    const text =
      texts.get(values) ??
      Buffer.from(changes.map((change) => eventText(change, cursor.scope, write)).join(''));
    this.#texts.set(changes, texts.set(values, text));
    return { ...page, text, isPartial: false };
  }

  #sendHeartbeats(): void {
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
    });
  }
}
