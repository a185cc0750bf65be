import type { EventEmitter } from 'node:events';
import { Worker } from 'node:worker_threads';
import type { Clock, Timer } from '../../../base/clock.ts';
import { silentLogger } from '../../../base/logger.ts';
import { FailureLog } from '../../../common/failure-log.ts';
import { messageOf } from '../../../common/errors.ts';
import { limits } from '../../../common/limits.ts';
import { RingQueue } from '../../../base/ring-queue.ts';
import type { Fetch, Fetcher } from './fetch.ts';

/** A message costs as much as several fetches, but all fetches in it wait for the last one. */
const BATCH_MAX = 16;
const IDLE_MS_MAX = 10_000;
/** After a thread has failed, for example for lack of file descriptors, none is started for this long. */
const RESTART_MS = 10_000;

/** The part of a worker thread that `FetchThreads` uses. */
export type FetchThread = EventEmitter & Pick<Worker, 'postMessage' | 'unref' | 'terminate'>;

export const startFetchThread = (): FetchThread =>
  new Worker(new URL('fetch-worker.js', import.meta.url), {
    execArgv: [],
    name: 'kvraft-prefetch',
    resourceLimits: { maxYoungGenerationSizeMb: 2 },
  });

interface Job {
  readonly fetch: Fetch;
  readonly done: (waitMs: number) => void;
}

/**
 * Runs fetches on threads that start on demand and stop when they are idle. The libuv pool is not used, because the
 * log's syncs would queue behind the reads.
 */
export class FetchThreads implements Fetcher {
  readonly #clock: Clock;
  readonly #failures: FailureLog;
  readonly #startThread: () => FetchThread;
  readonly #threadsMax: number;
  readonly #queue = new RingQueue<Job>();
  /** The jobs that each thread is working on. */
  readonly #threads = new Map<FetchThread, Job[]>();
  /** A thread that takes no jobs yet. */
  #starting: FetchThread | null = null;
  #isDispatchDue = false;
  #idleTimer: Timer | null = null;
  #answeredMs = -Infinity;
  #failedMs = -Infinity;
  #isStopped = false;

  constructor(
    clock: Clock,
    startThread: () => FetchThread,
    threadsMax: number = limits.prefetchThreadsMax,
    logger = silentLogger,
  ) {
    this.#failures = FailureLog.of(logger, clock);
    this.#threadsMax = threadsMax;
    this.#clock = clock;
    this.#startThread = startThread;
  }

  fetch(fetch: Fetch, done: (waitMs: number) => void): void {
    this.#queue.push({ fetch, done });
    this.#dispatchSoon();
  }

  stop(): void {
    this.#isStopped = true;
    this.#idleTimer?.cancel();
    void this.#starting?.terminate();
    for (const thread of this.#threads.keys()) this.#dismiss(thread);
  }

  #dispatchSoon(): void {
    if (this.#isDispatchDue) return;
    this.#isDispatchDue = true;
    this.#clock.defer(this.#dispatch);
  }

  readonly #dispatch = (): void => {
    this.#isDispatchDue = false;
    if (this.#isStopped) return;
    const share = Math.min(BATCH_MAX, Math.ceil(this.#queue.length / this.#threadsMax));
    for (const [thread, { length }] of this.#threads) {
      if (length > 0 || this.#queue.length === 0) continue;
      const jobs = this.#take(share);
      this.#threads.set(thread, jobs);
      thread.postMessage(jobs.map(({ fetch }) => fetch));
    }
    if (this.#queue.length > 0) this.#addThread();
    // Starting a thread takes longer than many blocking reads.
    if (this.#threads.size === 0) for (const { done } of this.#take(Infinity)) done(0);
    else this.#idleTimer ??= this.#clock.setTimer(IDLE_MS_MAX, this.#dismissIfIdle);
  };

  #take(count: number): Job[] {
    return Array.from({ length: Math.min(count, this.#queue.length) }, () => this.#queue.shift() as Job);
  }

  #addThread(): void {
    if (this.#starting !== null || this.#threads.size === this.#threadsMax) return;
    if (this.#clock.monotonicMs() < this.#failedMs + RESTART_MS) return;
    try {
      const thread = this.#startThread();
      thread.on('message', (waitsMs: number[]) => this.#answered(thread, waitsMs));
      thread.on('error', (error) => this.#failed(thread, error));
      thread.unref();
      this.#starting = thread;
    } catch (error) {
      this.#pauseStarts(error);
    }
  }

  #pauseStarts(error: unknown): void {
    this.#failedMs = this.#clock.monotonicMs();
    this.#failures.failed('prefetch-thread', `a prefetch thread failed: ${messageOf(error)}`);
  }

  /** A thread's first message says that it has started. */
  #answered(thread: FetchThread, waitsMs: readonly number[]): void {
    if (this.#isStopped) return;
    if (thread === this.#starting) this.#starting = null;
    const jobs = this.#threads.get(thread) ?? [];
    this.#threads.set(thread, []);
    this.#answeredMs = this.#clock.monotonicMs();
    this.#dispatchSoon();
    for (const [at, { done }] of jobs.entries()) done(waitsMs[at] ?? 0);
  }

  #failed(thread: FetchThread, error: unknown): void {
    if (thread === this.#starting) this.#starting = null;
    const jobs = this.#threads.get(thread) ?? [];
    this.#threads.delete(thread);
    this.#pauseStarts(error);
    this.#dispatchSoon();
    for (const { done } of jobs) done(0);
  }

  readonly #dismissIfIdle = (): void => {
    this.#idleTimer = null;
    if (this.#clock.monotonicMs() - this.#answeredMs >= IDLE_MS_MAX)
      for (const [thread, jobs] of this.#threads) if (jobs.length === 0) this.#dismiss(thread);
    this.#dispatchSoon();
  };

  #dismiss(thread: FetchThread): void {
    this.#threads.delete(thread);
    void thread.terminate();
  }
}
