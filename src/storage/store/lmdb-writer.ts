import type { EventEmitter } from 'node:events';
import { Worker } from 'node:worker_threads';
import { KvraftError, messageOf } from '../../common/errors.ts';
import { errorOf } from './lmdb-failures.ts';
import type {
  WriterAnswer,
  WriterDetails,
  WriterNotice,
  WriterRequest,
  WriterIdle,
} from './lmdb-messages.ts';

/** The part of a worker thread that the writer uses. */
export type WriterThread = EventEmitter & Pick<Worker, 'postMessage' | 'ref' | 'unref'>;

/** The program's own Node.js options (loaders, inspectors, test runners) do not apply to this thread. */
export const startWriterThread = (): WriterThread =>
  new Worker(new URL('lmdb-worker.js', import.meta.url), { execArgv: [], name: 'kvraft-store' });

type Done = (error: Error | null, details?: WriterDetails) => void;

interface Pending {
  readonly what: string;
  readonly done: Done;
}

/** A request that gets a reply, without its id. */
export type Request<R extends WriterRequest = WriterRequest> = R extends { readonly id: number }
  ? Omit<R, 'id'>
  : never;

/**
 * The main thread's handle on the writer thread. It keeps the process alive only while work is pending.
 *
 * The thread starts on the first write and stops after an idle period. It must not start earlier: a server
 * that rejects its data exits immediately, and a process that exits while a thread is loading LMDB aborts
 * with a stack trace instead of its exit code.
 *
 * Buffers are shared with the thread or copied, never transferred. A transfer detaches the buffer, and the
 * first detached buffer makes V8 discard all optimized code that reads bytes and add a check to every such
 * read from then on.
 */
export class LmdbWriter {
  #worker: WriterThread | null = null;
  /** The previous thread, which went idle and is exiting. */
  #former: WriterThread | null = null;
  /** The number of messages sent to the current thread. */
  #messages = 0;
  readonly #startThread: () => WriterThread;
  readonly #onDeath: (error: Error) => void;
  readonly #pending = new Map<number, Pending>();
  #lastId = 0;
  #stopped: (() => void) | null = null;
  /** Why the thread died. No other thread is started after that. */
  #death: Error | null = null;

  /** `onDeath` is called once if the thread exits unexpectedly. */
  constructor(startThread: () => WriterThread, onDeath: (error: Error) => void) {
    this.#startThread = startThread;
    this.#onDeath = onDeath;
  }

  /** Sends a request. `what` prefixes any error message. If the thread dies, `done` is called after `onDeath`. */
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

  /** Sends a message that gets no reply. */
  notify(notice: WriterNotice): void {
    if (this.#death !== null) return;
    this.#started();
    this.#post(notice);
  }

  /** Drops the callback of a request. The request itself still runs. */
  forget(id: number): void {
    const pending = this.#pending.get(id);
    if (pending !== undefined) this.#pending.set(id, { ...pending, done: () => undefined });
  }

  /** Lets the thread finish its pending requests, then stops it. A large write ends as soon as it is in the journal. */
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
    worker.on('message', (answer: WriterAnswer | WriterIdle) => {
      if ('id' in answer) this.#answered(answer);
      else if (worker === this.#worker) this.#dismiss(worker, answer);
    });
    worker.on('error', (error: Error) => this.#died(messageOf(error)));
    worker.on('exit', (code: number) => this.#exited(worker, code));
    // Unref last, because adding a message listener refs the worker again.
    worker.unref();
    this.#worker = worker;
    this.#messages = 0;
    return worker;
  }

  /** Stops an idle thread, unless it has work or the previous thread has not exited yet. */
  #dismiss(worker: WriterThread, { idleSince }: WriterIdle): void {
    if (this.#pending.size > 0) return;
    if (idleSince !== this.#messages || this.#stopped !== null || this.#former !== null) return;
    this.#post({ type: 'stop' });
    this.#former = worker;
    this.#worker = null;
  }

  #answered({ id, failure, ...details }: WriterAnswer): void {
    const pending = this.#pending.get(id);
    this.#pending.delete(id);
    if (this.#pending.size === 0 && this.#stopped === null) this.#worker?.unref();
    if (pending !== undefined)
      pending.done(failure === null ? null : errorOf(failure, pending.what), details);
  }

  #exited(worker: WriterThread, code: number): void {
    if (worker === this.#former) this.#former = null;
    else if (this.#stopped === null) return this.#died(`it exited with code ${code}`);
    else this.#worker = null;
    if (this.#stopped === null || (this.#worker ?? this.#former) !== null) return;
    this.#stopped();
  }

  #died(reason: string): void {
    if (this.#death !== null) return;
    this.#death = new KvraftError('INTERNAL', `the state writer thread died: ${reason}`);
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
