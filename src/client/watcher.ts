import { KvraftError } from '../common/errors.ts';
import { parseReply, type RpcEvent, type RpcWatchPage } from '../api/rpc/rpc-replies.ts';
import type { WatchRequest } from '../api/rpc/rpc-requests.ts';
import type { Watch, WatchEvent } from './client.ts';
import type { ClientCore } from './core.ts';
import { PutEventView, ValueView } from './entry-view.ts';
import { bytesOf, textOf } from './input.ts';
import type { PendingCall } from './pending-call.ts';
import type { WatchStart } from './selection.ts';
import { promised } from './sender.ts';

export interface WatcherOptions extends WatchStart {
  readonly signal: AbortSignal | undefined;
  /** The deadline for `started`, on the monotonic clock. By default there is none. */
  readonly startDeadlineMs?: number;
}

/**
 * Long-polls for changes, each time starting after the last version received, so that no change is missed or
 * repeated whichever server responds.
 */
export class Watcher implements Watch {
  readonly started: Promise<number>;
  readonly #core: ClientCore;
  readonly #asked: Pick<WatchRequest, 'prefix' | 'previous'>;
  /** The only key to report, or null. The protocol selects by prefix, so longer keys are filtered out here. */
  readonly #key: string | null;
  readonly #signal: AbortSignal | undefined;
  readonly #events: AsyncGenerator<WatchEvent>;
  #from: number;
  /** The read scope from the last response. The client sends it back so that the server can report lost permissions. */
  #scope = 0;
  #pending: PendingCall | null = null;
  #isEnded = false;

  constructor(
    core: ClientCore,
    { prefix, isExact, from, previous, signal, startDeadlineMs }: WatcherOptions,
  ) {
    this.#core = core;
    this.#asked = previous ? { prefix, previous } : { prefix };
    this.#key = isExact ? prefix : null;
    this.#signal = signal;
    this.#from = from;
    this.started = from === 0 ? this.#poll(startDeadlineMs).then(({ next }) => next) : Promise.resolve(from);
    // Avoid an unhandled rejection. The iterator reports the same error.
    this.started.catch(() => undefined);
    this.#events = this.#iterate();
  }

  [Symbol.asyncIterator](): AsyncIterator<WatchEvent> {
    return this.#events;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isEnded = true;
    this.#pending?.end('CLOSED');
    await this.#events.return(undefined);
  }

  async *#iterate(): AsyncGenerator<WatchEvent> {
    try {
      await this.started;
      while (!this.#isEnded) {
        const { events } = await this.#poll();
        for (const event of events)
          if (this.#key === null || event.key === this.#key || event.type === 'flush') yield eventOf(event);
      }
    } catch (error) {
      if (!this.#isEnded) throw error;
    } finally {
      this.#isEnded = true;
      this.#pending?.end('CLOSED');
    }
  }

  async #poll(deadlineMs = Infinity): Promise<RpcWatchPage> {
    const request = { type: 'watch', ...this.#asked, from: this.#from, scope: this.#scope } as const;
    const options = { request, parse: parseReply.watch, deadlineMs, waits: true, only: null };
    const page = await promised<RpcWatchPage>(this.#core, this.#signal, (done) => {
      this.#pending = this.#core.call(options, done);
      return this.#pending;
    });
    this.#pending = null;
    const fault = this.#faultOf(page);
    if (fault !== null) throw fault;
    this.#from = page.next;
    this.#scope = page.scope ?? 0;
    return page;
  }

  /** Checks that versions only move forwards, because otherwise events would be repeated or lost. */
  #faultOf({ next, events }: RpcWatchPage): KvraftError | null {
    let from = this.#from;
    for (const { version } of events) {
      if (version < from)
        return new KvraftError('PROTOCOL', `the server sent version ${version} twice or out of order`);
      from = version + 1;
    }
    return next >= from && next > 0
      ? null
      : new KvraftError('PROTOCOL', `the server moved the watch back to version ${next}`);
  }
}

function eventOf({ version, type, key, record, previous }: RpcEvent): WatchEvent {
  const before = previous === undefined ? {} : { previous: previous && new ValueView(previous) };
  if (type === 'put' && record !== null) return Object.assign(new PutEventView(key, record), before);
  if (type === 'flush' || type === 'put') return { type: 'flush', version };
  return { type, version, key: textOf(key), keyBytes: bytesOf(key), ...before };
}
