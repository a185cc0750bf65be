import type { Prng } from '../../../base/prng.ts';
import { filled } from '../../../server/protocols/etcd/answers/calling.ts';
import type { Receiver, Stream } from '../../../server/protocols/etcd/calls.ts';
import type { Draft, ValueOf } from '../../../server/protocols/etcd/wire/message.ts';
import { RangeRequest, type RangeResponse } from '../../../server/protocols/etcd/wire/messages/kv.ts';
import {
  WatchCreateRequest,
  WatchRequest,
  type WatchResponse,
} from '../../../server/protocols/etcd/wire/messages/watch.ts';
import { WatchStream } from '../../../server/protocols/etcd/watch/watch-stream.ts';
import { SimFailure } from '../failure.ts';
import type { PastLog } from '../past-log.ts';
import type { SimProcess } from '../process.ts';
import type { Scheduler } from '../scheduler.ts';
import type { Transcript } from '../transcript.ts';
import { WatchLog, type SeenChange, type SeenRange } from '../watch-log.ts';
import type { EtcdCaller, EtcdEnding } from './etcd-port.ts';
import { bytesOf, recordOf, textOf } from './requests.ts';

const RETRY_MS = 20;
/** The maximum pause between a watcher's reads, and between its progress requests. */
const PAUSE_MS_MAX = 100;
/** The maximum time for which a slow client applies backpressure. */
const SLOW_MS_MAX = 100;

export interface EtcdWatcherOptions {
  readonly name: string;
  /** The prefix of exactly the keys that are watched. */
  readonly prefix: string;
  readonly caller: EtcdCaller;
  readonly scheduler: Scheduler;
  readonly prng: Prng;
  readonly transcript: Transcript;
  readonly past: PastLog;
  /** Returns a past revision that was reported to some client, or 0 for the current one. */
  readonly earlierRevision: () => number;
}

type Event = NonNullable<Draft<ValueOf<typeof WatchResponse>>['events']>[number];

/**
 * Follows keys as etcd clients do: reads them all at the current or a past revision, then watches from there,
 * moving from server to server. It also keeps rereading the keys at random revisions.
 */
export class EtcdWatcher {
  readonly log: WatchLog;
  readonly #options: EtcdWatcherOptions;
  readonly #range: { readonly key: Uint8Array; readonly range_end: Uint8Array };
  readonly #withPrevious: boolean;
  /** The events collected so far from a fragmented response. */
  readonly #events: SeenChange[] = [];
  #working = true;
  #isReading = false;

  constructor(options: EtcdWatcherOptions) {
    const { prefix, prng } = options;
    this.#options = options;
    this.#range = { key: bytesOf(prefix), range_end: bytesOf(`${prefix}\xff`) };
    this.#withPrevious = prng.chance(0.5);
    this.log = new WatchLog(prefix);
    this.#begin();
    this.#readLater();
  }

  /** Stops the range reads. The watch continues. */
  stop(): void {
    this.#working = false;
  }

  /** Whether no read is in flight and the watch has delivered everything up to `revision`. */
  hasSeen(revision: number): boolean {
    return !this.#isReading && this.log.through >= revision;
  }

  #later(delayMs: number, action: () => void): void {
    this.#options.scheduler.schedule(delayMs, action);
  }

  #begin(): void {
    this.#read((range) => {
      if (range === null) return this.#later(RETRY_MS, () => this.#begin());
      this.log.begin(range);
      this.#watch();
    });
  }

  #readLater(): void {
    this.#later(this.#options.prng.float() * PAUSE_MS_MAX, () => {
      if (!this.#working) return;
      this.#isReading = true;
      this.#read((range) => {
        this.#isReading = false;
        if (range !== null) this.log.read(range);
        this.#readLater();
      });
    });
  }

  /** Reads all keys, often at a past revision. Passes null to `done` if the read fails. */
  #read(done: (range: SeenRange | null) => void): void {
    const { caller, prng, scheduler, past, prefix, earlierRevision } = this.#options;
    const askedMs = scheduler.nowMs;
    const revision = prng.chance(0.5) ? earlierRevision() : 0;
    const request = filled(RangeRequest, { ...this.#range, revision });
    caller.ask<SeenRange>(
      prng,
      ({ kv }, call) =>
        kv.Range(
          request,
          call((response) => rangeOf(response, revision)),
        ),
      (ending: EtcdEnding<SeenRange>) => {
        if (typeof ending !== 'string') {
          const { records } = ending;
          // Revision 1 corresponds to version 0.
          if (revision > 0) past.read(`${prefix}* (etcd)`, { version: revision - 1, records }, askedMs);
          return done(ending);
        }
        if (ending === 'compacted') past.gone(revision - 1);
        done(null);
      },
    );
  }

  /** Resumes the watch on a random server, after the last revision received. */
  #watch(): void {
    const { caller, prng, transcript, name } = this.#options;
    const { rpc, entrance } = caller.anyPort(prng);
    const { process } = rpc.server;
    if (process === null || entrance === null) return this.#later(RETRY_MS, () => this.#watch());
    const from = this.log.through + 1;
    this.#events.length = 0;
    transcript.add(`${name} watches from revision ${from} on server ${rpc.id}`);
    const stream = new WatchEnd(process, prng, entrance.principal, (response) =>
      this.#onResponse(response, end),
    );
    const end = (next: () => void): void => {
      if (!stream.close()) return;
      forget();
      this.#later(prng.float() * RETRY_MS, next);
    };
    const forget = rpc.server.onEnd(() => end(() => this.#watch()));
    const create = filled(WatchCreateRequest, {
      ...this.#range,
      ...{
        start_revision: from,
        prev_kv: this.#withPrevious,
        progress_notify: true,
        fragment: prng.chance(0.5),
      },
    });
    process.after(0, () => {
      stream.open(
        new WatchStream(entrance.backend, stream),
        filled(WatchRequest, { create_request: create }),
      );
      this.#askLater(process, stream, end);
    });
  }

  /** Periodically requests a progress notification, or moves to another server. */
  #askLater(process: SimProcess, stream: WatchEnd, end: (next: () => void) => void): void {
    const { prng } = this.#options;
    process.after(prng.float() * PAUSE_MS_MAX, () => {
      if (stream.isOver) return;
      if (prng.chance(0.05)) return end(() => this.#watch());
      stream.ask(filled(WatchRequest, { progress_request: {} }));
      this.#askLater(process, stream, end);
    });
  }

  #onResponse(response: Draft<ValueOf<typeof WatchResponse>>, end: (next: () => void) => void): void {
    const { created, canceled, events = [], fragment, header, compact_revision: oldest = 0 } = response;
    const revision = header?.revision ?? 0;
    if (canceled === true) {
      const { through } = this.log;
      if (oldest <= through + 1)
        throw new SimFailure(
          `a watch from revision ${through + 1} was canceled, although revisions from ${oldest} on are retained: ${response.cancel_reason}`,
        );
      // The current revision is always readable.
      this.#options.past.gone(Math.min(oldest, revision) - 2);
      return end(() => this.#begin());
    }
    if (created === true) return;
    if (revision < this.log.through)
      throw new SimFailure(
        `a watch that has seen revision ${this.log.through} got a response at revision ${revision}`,
      );
    this.#events.push(...events.map((event) => this.#changeOf(event)));
    if (fragment !== true) this.log.changed(this.#events.splice(0), revision);
  }

  #changeOf({ type, kv, prev_kv: previous }: Event): SeenChange {
    return {
      ...{ version: kv?.mod_revision ?? 0, key: textOf(kv?.key), isExpiry: false },
      value: type === 'PUT' ? textOf(kv?.value) : null,
      ...(this.#withPrevious && { previous: previous === undefined ? null : recordOf(previous) }),
    };
  }
}

function rangeOf({ header, kvs = [] }: Draft<ValueOf<typeof RangeResponse>>, revision: number): SeenRange {
  const records = new Map(kvs.map((kv) => [textOf(kv.key), recordOf(kv)]));
  return { version: revision > 0 ? revision : (header?.revision ?? 0), records };
}

type ResponseHandler = (response: Draft<ValueOf<typeof WatchResponse>>) => void;

/** The client's end of a watch stream. It occasionally applies backpressure. */
class WatchEnd implements Stream<ValueOf<typeof WatchResponse>> {
  readonly principal: Stream<unknown>['principal'];
  readonly #process: SimProcess;
  readonly #prng: Prng;
  readonly #onResponse: ResponseHandler;
  #receiver: Receiver<ValueOf<typeof WatchRequest>> | null = null;
  hasCapacity = true;
  isOver = false;

  constructor(
    process: SimProcess,
    prng: Prng,
    principal: Stream<unknown>['principal'],
    onResponse: ResponseHandler,
  ) {
    this.#process = process;
    this.#prng = prng;
    this.principal = principal;
    this.#onResponse = onResponse;
  }

  open(receiver: Receiver<ValueOf<typeof WatchRequest>>, first: ValueOf<typeof WatchRequest>): void {
    this.#receiver = receiver;
    this.ask(first);
  }

  ask(request: ValueOf<typeof WatchRequest>): void {
    if (!this.isOver) this.#receiver?.received(request);
  }

  /** Closes the stream. Returns false if it was already closed. */
  close(): boolean {
    if (this.isOver) return false;
    this.isOver = true;
    // Defer the call, so that it does not re-enter the server.
    this.#process.after(0, () => this.#receiver?.abandoned());
    return true;
  }

  send(response: Draft<ValueOf<typeof WatchResponse>>): void {
    if (this.isOver) return;
    this.#onResponse(response);
    if (!this.hasCapacity || !this.#prng.chance(0.3)) return;
    this.hasCapacity = false;
    this.#process.after(this.#prng.float() * SLOW_MS_MAX, () => {
      this.hasCapacity = true;
      if (!this.isOver) this.#receiver?.onCapacity();
    });
  }

  end(): void {
    throw new SimFailure('a watch stream ended unexpectedly');
  }

  fail(error: Error): void {
    throw new SimFailure(`a watch stream failed: ${error.message}`);
  }
}
