import type { Clock } from '../../base/clock.ts';
import type { ChangeEvent } from '../../kv/change-event.ts';
import type { ReadScope } from '../../service/access/read-scope.ts';
import { everyChange } from '../../service/every-change.ts';
import type { KvReads } from '../../service/kv-reader.ts';
import type { KvService } from '../../service/kv-service.ts';
import type { WatchHub } from '../../service/watch-hub.ts';
import { noHistory, type Find } from '../../service/watching.ts';
import { eventText, placeBehind, wholeValues } from './change-events.ts';
import { ChangeStream, type News, type StreamQuery, type StreamsHost } from './change-stream.ts';
import { ChangeSummaries } from './change-summaries.ts';
import type { HttpExchange } from './http-exchange.ts';
import { invalid } from './http-key-requests.ts';
import type { ValueStyle } from './http-values.ts';

/**
 * A client that was told something is told more after so long, as he wishes: what happens meanwhile comes together, and at once for all
 * clients.
 */
export const EVERY_MS = { min: 50, max: 10_000 };
/** Changes that a summary lists for each prefix. */
export const NEWEST = { min: 1, max: 100 };
/** Changes that are told at once, and their bytes, about. */
const TOLD_MAX = { changesMax: 4_096, bytesMax: 256 * 1_024 };
const RETRY_MS = 1_000;
/** How often a client hears that the server lives. */
const SIGN_MS = 15_000;
/** Not all hear it in one turn of the event loop. */
const SIGNS_EVERY_MS = 500;

export interface ChangesQuery {
  readonly prefix: readonly string[];
  readonly from: number | undefined;
  readonly values: ValueStyle | undefined;
  /** Whether events tell what was there before. */
  readonly previous: boolean;
  /** So many changes stand in a summary; undefined: events tell every change. */
  readonly newest: number | undefined;
  /** Whether changes in summaries say how long ago they were made. */
  readonly ago: boolean;
  readonly every: number;
}

export interface HttpChangesOptions {
  readonly reads: KvReads;
  readonly service: Pick<KvService, 'readBarrier' | 'check' | 'logTimeMs'>;
  readonly hub: WatchHub;
  readonly clock: Clock;
  readonly requestTimeoutMs: number;
}

/** Tells clients of changes as they happen, as server-sent events. */
export class HttpChanges implements StreamsHost {
  readonly parts: StreamsHost['parts'];
  readonly #clock: Clock;
  readonly #requestTimeoutMs: number;
  /** When each had its last sign of life: that of longest ago comes first. */
  readonly #streams = new Map<ChangeStream, number>();
  /** By how long they rest. */
  readonly #resting = new Map<number, (() => void)[]>();
  readonly #texts = new WeakMap<readonly ChangeEvent[], Map<ValueStyle | undefined, Buffer>>();
  readonly #summaries: ChangeSummaries;

  constructor({ reads, service, hub, clock, requestTimeoutMs }: HttpChangesOptions) {
    this.parts = {
      reads,
      hub,
      readBarrier: (deadlineMs, done) => service.readBarrier(deadlineMs, done),
      check: (principal, request) => service.check(principal, request),
    };
    this.#clock = clock;
    this.#requestTimeoutMs = requestTimeoutMs;
    this.#summaries = new ChangeSummaries(reads, clock, () => service.logTimeMs);
  }

  start(query: ChangesQuery, exchange: HttpExchange): void {
    const { prefix: prefixes, from = 0, values, previous, newest, ago, every: everyMs } = query;
    const { principal, headers } = exchange;
    const id = headers['last-event-id'];
    const place = typeof id === 'string' && id !== '' ? placeBehind(id) : { from };
    if (place === null) throw invalid(`Last-Event-ID is the id of an event, not ${String(id)}`);
    if (previous && newest !== undefined)
      throw invalid('summaries do not tell what keys had before: leave out previous, or newest');
    if (ago && newest === undefined)
      throw invalid('only summaries say how long ago changes were made: add newest');
    const refusal =
      this.parts.hub.refusal() ?? (previous && !this.parts.reads.hasHistory ? noHistory() : null);
    if (refusal !== null) throw refusal;
    const changes = new ChangeStream(this, { principal, prefixes, values, previous, newest, ago, everyMs });
    const stream = exchange.stream('text/event-stream', {
      onCapacity: () => changes.onCapacity(),
      stopping: () => changes.stopping(),
      ended: () => {
        this.#streams.delete(changes);
        changes.ended();
      },
    });
    if (stream === null) return;
    if (this.#streams.size === 0) this.#giveSigns();
    this.#streams.set(changes, this.#clock.monotonicMs());
    changes.start(stream, place);
  }

  deadlineMs(): number {
    return this.#clock.monotonicMs() + this.#requestTimeoutMs;
  }

  rest(forMs: number, goOn: () => void): void {
    const others = this.#resting.get(forMs);
    if (others !== undefined) return void others.push(goOn);
    const resting = [goOn];
    this.#resting.set(forMs, resting);
    this.#clock.setTimer(forMs, () => {
      this.#resting.delete(forMs);
      for (const goOn of resting) goOn();
    });
  }

  tryLater(again: () => void): void {
    this.#clock.setTimer(RETRY_MS, again);
  }

  finderFor({ newest, ...query }: StreamQuery): Find<News> {
    if (newest !== undefined)
      return (from, scope) => this.#summaries.since(from, { ...query, newest }, scope);
    const find = everyChange({ ...this.parts, withPrevious: query.previous }, query, TOLD_MAX);
    return (from, scope) => {
      const found = find(from, scope);
      if (found === 'compacted') return found;
      return { ...found, text: this.#textOf(found.changes, query.values, scope), isPart: false };
    };
  }

  /** Whoever sees all of these changes is told the same. */
  #textOf(changes: readonly ChangeEvent[], values: ValueStyle | undefined, scope: ReadScope): Buffer {
    const write = wholeValues(values);
    const textFor = (part: number | null): Buffer =>
      Buffer.from(changes.map((change) => eventText(change, part, write)).join(''));
    if (!scope.isWhole) return textFor(scope.number);
    let texts = this.#texts.get(changes);
    if (texts === undefined) {
      texts = new Map();
      this.#texts.set(changes, texts);
    }
    let text = texts.get(values);
    if (text === undefined) {
      text = textFor(null);
      texts.set(values, text);
    }
    return text;
  }

  #giveSigns(): void {
    this.#clock.setTimer(SIGNS_EVERY_MS, () => {
      const nowMs = this.#clock.monotonicMs();
      const signsMax = Math.ceil((this.#streams.size * SIGNS_EVERY_MS) / SIGN_MS);
      for (const [stream, signMs] of [...this.#streams].slice(0, signsMax)) {
        if (nowMs - signMs < SIGN_MS) break;
        this.#streams.delete(stream);
        this.#streams.set(stream, nowMs);
        stream.giveSign();
      }
      if (this.#streams.size > 0) this.#giveSigns();
    });
  }
}
