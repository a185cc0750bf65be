import type { Prng } from '../../../base/prng.ts';
import { filled } from '../../../protocols/etcd/answers/calling.ts';
import type { Receiver, Stream } from '../../../protocols/etcd/calls.ts';
import type { Draft, ValueOf } from '../../../protocols/etcd/wire/message.ts';
import { RangeRequest, type RangeResponse } from '../../../protocols/etcd/wire/messages/kv.ts';
import {
  WatchCreateRequest,
  WatchRequest,
  type WatchResponse,
} from '../../../protocols/etcd/wire/messages/watch.ts';
import { WatchStream } from '../../../protocols/etcd/watch/watch-stream.ts';
import { SimFailure } from '../failure.ts';
import type { PastLog } from '../past-log.ts';
import type { SimProcess } from '../process.ts';
import type { Scheduler } from '../scheduler.ts';
import type { Transcript } from '../transcript.ts';
import { WatchLog, type SeenChange, type SeenRange } from '../watch-log.ts';
import type { EtcdCaller, EtcdEnding } from './etcd-port.ts';
import { bytesOf, recordOf, textOf } from './requests.ts';

const RETRY_MS = 20;
/** Between two things that a watcher does besides, at most. */
const PAUSE_MS_MAX = 100;
/** A client that is slow to take what it is told takes the rest so much later, at most. */
const SLOW_MS_MAX = 100;

export interface EtcdWatcherOptions {
  readonly name: string;
  /** All keys that it is about begin so, and no others do. */
  readonly prefix: string;
  readonly caller: EtcdCaller;
  readonly scheduler: Scheduler;
  readonly prng: Prng;
  readonly transcript: Transcript;
  readonly past: PastLog;
  /** A revision that some client was told of, an earlier one; 0: the present one. */
  readonly earlierRevision: () => number;
}

type Event = NonNullable<Draft<ValueOf<typeof WatchResponse>>['events']>[number];

/**
 * Keeps up with keys as etcd's clients do: reads them all, as they are or as they were, then has a watch tell every change since, at one server
 * after the other. Meanwhile it reads the same keys again and again, at any revision.
 */
export class EtcdWatcher {
  readonly log: WatchLog;
  readonly #options: EtcdWatcherOptions;
  readonly #range: { readonly key: Uint8Array; readonly range_end: Uint8Array };
  readonly #withPrevious: boolean;
  /** Of an answer that comes in parts. */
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

  /** It goes on watching, and reads no further ranges. */
  stop(): void {
    this.#working = false;
  }

  /** Whether it has its last range, and was told of everything up to this revision. */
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

  /** Reads all keys, often as they were; null: that came to nothing. */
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
          // The first revision is that of version 0.
          if (revision > 0) past.read(`${prefix}* of etcd`, { version: revision - 1, records }, askedMs);
          return done(ending);
        }
        if (ending === 'compacted') past.gone(revision - 1);
        done(null);
      },
    );
  }

  /** Goes on behind all that it was told, at any server. */
  #watch(): void {
    const { caller, prng, transcript, name } = this.#options;
    const { rpc, entrance } = caller.anyPort(prng);
    const { process } = rpc.server;
    if (process === null || entrance === null) return this.#later(RETRY_MS, () => this.#watch());
    const from = this.log.through + 1;
    this.#events.length = 0;
    transcript.add(`${name} watches from ${from} on at ${rpc.id}`);
    const stream = new WatchEnd(process, prng, entrance.principal, (response) => this.#told(response, end));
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

  /** Now and then it asks how far the watch is, or leaves. */
  #askLater(process: SimProcess, stream: WatchEnd, end: (next: () => void) => void): void {
    const { prng } = this.#options;
    process.after(prng.float() * PAUSE_MS_MAX, () => {
      if (stream.isOver) return;
      if (prng.chance(0.05)) return end(() => this.#watch());
      stream.ask(filled(WatchRequest, { progress_request: {} }));
      this.#askLater(process, stream, end);
    });
  }

  #told(response: Draft<ValueOf<typeof WatchResponse>>, end: (next: () => void) => void): void {
    const { created, canceled, events = [], fragment, header, compact_revision: oldest = 0 } = response;
    const revision = header?.revision ?? 0;
    if (canceled === true) {
      const { through } = this.log;
      if (oldest <= through + 1)
        throw new SimFailure(
          `a watch from ${through + 1} on ended, though all is there from ${oldest} on: ${response.cancel_reason}`,
        );
      // The present revision can be read in any case.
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

type Told = (response: Draft<ValueOf<typeof WatchResponse>>) => void;

/** The client's end of a stream of watches. Now and then the client is slow to take what it is told. */
class WatchEnd implements Stream<ValueOf<typeof WatchResponse>> {
  readonly principal: Stream<unknown>['principal'];
  readonly #process: SimProcess;
  readonly #prng: Prng;
  readonly #told: Told;
  #receiver: Receiver<ValueOf<typeof WatchRequest>> | null = null;
  hasCapacity = true;
  isOver = false;

  constructor(process: SimProcess, prng: Prng, principal: Stream<unknown>['principal'], told: Told) {
    this.#process = process;
    this.#prng = prng;
    this.principal = principal;
    this.#told = told;
  }

  open(receiver: Receiver<ValueOf<typeof WatchRequest>>, first: ValueOf<typeof WatchRequest>): void {
    this.#receiver = receiver;
    this.ask(first);
  }

  ask(request: ValueOf<typeof WatchRequest>): void {
    if (!this.isOver) this.#receiver?.received(request);
  }

  /** Whether it was open. */
  close(): boolean {
    if (this.isOver) return false;
    this.isOver = true;
    // Not inside of what the server does just now.
    this.#process.after(0, () => this.#receiver?.abandoned());
    return true;
  }

  send(response: Draft<ValueOf<typeof WatchResponse>>): void {
    if (this.isOver) return;
    this.#told(response);
    if (!this.hasCapacity || !this.#prng.chance(0.3)) return;
    this.hasCapacity = false;
    this.#process.after(this.#prng.float() * SLOW_MS_MAX, () => {
      this.hasCapacity = true;
      if (!this.isOver) this.#receiver?.onCapacity();
    });
  }

  end(): void {
    throw new SimFailure('a stream of watches ended by itself');
  }

  fail(error: Error): void {
    throw new SimFailure(`a stream of watches failed: ${error.message}`);
  }
}
