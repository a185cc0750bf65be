import type { EventEmitter } from 'node:events';
import { Worker } from 'node:worker_threads';
import { KvraftError, messageOf } from '../base/errors.ts';
import type { Done } from './backend.ts';
import { errorOf } from './lmdb-failures.ts';
import type { WriterAnswer, WriterNotice, WriterRequest, WriterRest } from './lmdb-messages.ts';

/** The part of a worker thread that the writer uses. */
export type WriterThread = EventEmitter & Pick<Worker, 'postMessage' | 'ref' | 'unref'>;

/** The program's own Node.js options (loaders, inspectors, test runners) do not apply to this thread. */
export const startWriterThread = (): WriterThread =>
  new Worker(new URL('lmdb-worker.js', import.meta.url), { execArgv: [], name: 'kvraft-store' });

interface Pending {
  readonly what: string;
  readonly done: Done;
}

/** A request that is answered. */
type Request<R extends WriterRequest = WriterRequest> = R extends { readonly id: number }
  ? Omit<R, 'id'>
  : never;

/**
 * The main thread's end of the thread that writes. Keeps the process alive only while something is to be done.
 *
 * The thread starts when there is something to write, and ends after a while without. A process that ends while a thread loads LMDB is aborted, with a stack
 * trace instead of its exit code, and a server that refuses its data ends at once.
 *
 * Bytes are shared with that thread or copied, never handed over: a buffer that is, is detached from this thread, and the first
 * one that ever is makes V8 throw away all optimized code that reads bytes, and put a check in front of every such read from then on.
 */
export class LmdbWriter {
  #worker: WriterThread | null = null;
  /** The one before, which had nothing to do any more and is ending. */
  #former: WriterThread | null = null;
  /** To the present one. */
  #messages = 0;
  readonly #startThread: () => WriterThread;
  readonly #onDeath: (error: Error) => void;
  readonly #pending = new Map<number, Pending>();
  #lastId = 0;
  #stopped: (() => void) | null = null;
  /** Why the thread died. No other thread is started after that. */
  #death: Error | null = null;

  /** `onDeath` is called once, when the thread ends without being told to. */
  constructor(startThread: () => WriterThread, onDeath: (error: Error) => void) {
    this.#startThread = startThread;
    this.#onDeath = onDeath;
  }

  /** Sends a request; `what` begins the message of an error. If the thread dies, `done` is called after `onDeath`. */
  request(request: Request, what: string, done: Done): number {
    this.#lastId++;
    const id = this.#lastId;
    this.#pending.set(id, { what, done });
    if (this.#death !== null) {
      queueMicrotask(() => this.#failPending());
      return id;
    }
    this.#started().ref();
    this.#post({ ...request, id });
    return id;
  }

  /** Sends what has no answer. */
  notify(notice: WriterNotice): void {
    if (this.#death !== null) return;
    this.#started();
    this.#post(notice);
  }

  /** The request is done all the same, but nobody waits for it. */
  forget(id: number): void {
    const pending = this.#pending.get(id);
    if (pending !== undefined) this.#pending.set(id, { ...pending, done: () => undefined });
  }

  /** Lets the thread finish what it was asked, and end. */
  stop(stopped: () => void): void {
    if (this.#death !== null || (this.#worker ?? this.#former) === null) return queueMicrotask(stopped);
    this.#stopped = stopped;
    this.#worker?.ref();
    this.#former?.ref();
    this.#post({ type: 'stop' });
  }

  #post(message: WriterNotice | WriterRequest): void {
    this.#messages++;
    this.#worker?.postMessage(message);
  }

  #started(): WriterThread {
    if (this.#worker !== null) return this.#worker;
    const worker = this.#startThread();
    worker.on('message', (answer: WriterAnswer | WriterRest) => {
      if ('id' in answer) this.#answered(answer);
      else if (worker === this.#worker) this.#dismiss(worker, answer);
    });
    worker.on('error', (error: Error) => this.#died(messageOf(error)));
    worker.on('exit', (code: number) => this.#exited(worker, code));
    // Last: to listen for messages is to wait for them.
    worker.unref();
    this.#worker = worker;
    this.#messages = 0;
    return worker;
  }

  /** Unless there is work on its way, or the one before has not ended yet. */
  #dismiss(worker: WriterThread, { restsSince }: WriterRest): void {
    if (restsSince !== this.#messages || this.#stopped !== null || this.#former !== null) return;
    this.#post({ type: 'stop' });
    this.#former = worker;
    this.#worker = null;
  }

  #answered({ id, failure }: WriterAnswer): void {
    const pending = this.#pending.get(id);
    this.#pending.delete(id);
    if (this.#pending.size === 0 && this.#stopped === null) this.#worker?.unref();
    if (pending !== undefined) pending.done(failure === null ? null : errorOf(failure, pending.what));
  }

  #exited(worker: WriterThread, code: number): void {
    if (worker === this.#former) this.#former = null;
    else if (this.#stopped === null) return this.#died(`it ended with code ${code}`);
    else this.#worker = null;
    if (this.#stopped === null || (this.#worker ?? this.#former) !== null) return;
    this.#stopped();
  }

  #died(reason: string): void {
    if (this.#death !== null) return;
    this.#death = new KvraftError('INTERNAL', `the thread that writes the state died: ${reason}`);
    this.#onDeath(this.#death);
    this.#failPending();
  }

  #failPending(): void {
    for (const [id, { done }] of this.#pending) {
      this.#pending.delete(id);
      done(this.#death);
    }
  }
}
