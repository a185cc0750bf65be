/** A BullMQ application that records what happens to its jobs. */
import assert from 'node:assert/strict';
import type { EventEmitter } from 'node:events';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { platforms, skipWithout } from './platforms.ts';
import { until } from './processes.ts';

export const withoutBullMq = skipWithout(join(platforms, 'node_modules', 'bullmq'));

/** The number of jobs that each producer must add, and each worker must complete, after a fault. */
const PROGRESS_JOBS = 30;
/** The producers wait for the workers at this backlog. */
const BACKLOG_MAX = 300;
const CONCURRENCY = 4;
const RETRY_MS = 100;
const TIMEOUT_MS = 120_000;

const DEFAULTS = {
  name: 'jobs',
  /** The pause of a producer after each job. */
  intervalMs: 0,
  /** A job whose reply was lost stays active until its lock expires, by BullMQ's default after 30 seconds. */
  lockMs: 5_000,
};

/** These options put jobs in the wait list, the priority set and the delayed set. The last kind fails once. */
const KINDS = [{}, {}, {}, { priority: 3 }, { delay: 50 }, { attempts: 2, backoff: 10 }];

/** The part of BullMQ that the test uses. It is optional, so its own types may be missing. */
interface BullMq {
  readonly Queue: new (name: string, options: object) => Queue;
  readonly Worker: new (name: string, run: (job: Job) => Promise<string>, options: object) => Worker;
}
interface Job {
  readonly id: string;
  readonly data: { readonly text: string };
  readonly opts: { readonly attempts: number };
  readonly attemptsMade: number;
  readonly returnvalue: string;
}
interface Queue extends EventEmitter {
  add(name: string, data: Job['data'], options: object): Promise<Job>;
  getCompleted(): Promise<Job[]>;
  getJobCounts(): Promise<Record<string, number>>;
  close(): Promise<void>;
}
interface Worker extends EventEmitter {
  close(force: boolean): Promise<void>;
}

export const viaSentinels = (ports: readonly number[]) => ({
  name: 'kvraft',
  sentinels: ports.map((port) => ({ host: '127.0.0.1', port })),
  // A paused server accepts connections and never closes them, so a client needs these two to leave it.
  failoverDetector: true,
  sentinelCommandTimeout: 1_000,
});

/** Two producers and two workers of one queue, each with its own connections. */
export class QueueApplication {
  /** The IDs of the jobs whose `add` has succeeded. */
  readonly acknowledged = new Set<string>();
  /** The IDs of the jobs that a worker has run to the end. */
  readonly processed = new Set<string>();
  /** The error replies that reached the application. Clients are expected to see only broken connections. */
  readonly errors: unknown[] = [];
  /** The IDs of the jobs that have run to the end more than once. */
  readonly repeated: string[] = [];
  readonly #options: typeof DEFAULTS;
  #queues: readonly Queue[] = [];
  #workers: readonly Worker[] = [];
  #producing: Promise<unknown> = Promise.resolve();
  /** The number of jobs that each producer has added and each worker has completed. */
  readonly #counts = new Map<Queue | Worker, number>();
  #nextJob = 0;
  #isProducing = true;
  #isResting = false;

  constructor(address: object, options: Partial<typeof DEFAULTS> = {}) {
    this.#options = { ...DEFAULTS, ...options };
    this.start(address);
  }

  /** Connects and starts to work. The constructor does this, and it can be repeated after `stop`. */
  start(address: object): void {
    const { Queue, Worker } = createRequire(join(platforms, 'package.json'))('bullmq') as BullMq;
    const { name, lockMs } = this.#options;
    const connection = {
      ...address,
      maxRetriesPerRequest: null,
      // The default delays grow to 20 seconds.
      retryStrategy: () => RETRY_MS,
    };
    const stalls = { lockDuration: lockMs, stalledInterval: 1_000, maxStalledCount: 1_000 };
    const options = { connection, concurrency: CONCURRENCY, ...stalls };
    this.#isProducing = true;
    this.#counts.clear();
    this.#queues = [0, 1].map(() => new Queue(name, { connection }));
    this.#workers = [0, 1].map(() => new Worker(name, async (job) => this.#process(job), options));
    for (const client of [...this.#queues, ...this.#workers]) {
      this.#counts.set(client, 0);
      client.on('error', (error: Error) => error.name === 'ReplyError' && this.errors.push(error));
    }
    for (const worker of this.#workers) worker.on('completed', () => this.#count(worker));
    const producers = this.#queues.flatMap((queue) =>
      Array.from({ length: CONCURRENCY }, () => this.#produce(queue)),
    );
    this.#producing = Promise.all(producers);
  }

  /** Holds the producers until the next call of `progress`. */
  rest(): void {
    this.#isResting = true;
  }

  /** Waits until every producer and every worker has made progress. */
  async progress(situation: string): Promise<void> {
    this.#isResting = false;
    const before = [...this.#counts.values()];
    await until(
      `all producers and workers make progress ${situation}`,
      async () => {
        assert.deepEqual(this.errors, []);
        return [...this.#counts.values()].every((count, at) => count >= before[at]! + PROGRESS_JOBS);
      },
      TIMEOUT_MS,
    );
  }

  /** Stops the producers, and waits until no job is left to run. Returns the stored results by the IDs of their jobs. */
  async finish(): Promise<Map<string, string>> {
    const queue = this.#queues[0]!;
    this.#isProducing = false;
    await this.#producing;
    await until(
      'the queue is empty',
      async () => {
        const { completed: _, failed: __, ...pending } = await queue.getJobCounts();
        return Object.values(pending).every((count) => count === 0);
      },
      TIMEOUT_MS,
    );
    return new Map((await queue.getCompleted()).map(({ id, returnvalue }) => [id, returnvalue]));
  }

  /** Finishes, and checks that no job was lost. */
  async drain(): Promise<void> {
    const results = await this.finish();
    assert.deepEqual(this.errors, []);
    assert.deepEqual(this.processed, this.acknowledged);
    // A worker can run a job before a failover loses it, so the stored results must be complete too.
    assert.deepEqual(results, new Map([...this.acknowledged].map((id) => [id, id.toUpperCase()])));
  }

  /** Shuts down gracefully. The workers stop first, so that jobs are left in the queue. */
  async stop(): Promise<void> {
    await Promise.all(this.#workers.map((worker) => worker.close(false)));
    this.#isProducing = false;
    await this.#producing;
    await Promise.all(this.#queues.map((queue) => queue.close()));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isProducing = false;
    await Promise.all(this.#workers.map((worker) => worker.close(true)));
    await Promise.all(this.#queues.map((queue) => queue.close()));
  }

  async #produce(queue: Queue): Promise<void> {
    const canContinue = async (): Promise<boolean> =>
      !this.#isProducing || (!this.#isResting && this.acknowledged.size - this.processed.size < BACKLOG_MAX);
    while (this.#isProducing) {
      const number = this.#nextJob++;
      // With an ID, a command that the client resends adds no second job.
      const jobId = `job-${number}`;
      try {
        await queue.add('shout', { text: jobId }, { jobId, ...KINDS[number % KINDS.length] });
        this.acknowledged.add(jobId);
        this.#count(queue);
      } catch (error) {
        this.errors.push(error);
        await sleep(RETRY_MS);
      }
      await sleep(this.#options.intervalMs);
      await until('the producer can continue', canContinue, Infinity);
    }
  }

  #process({ id, data, opts, attemptsMade }: Job): string {
    if (attemptsMade + 1 < opts.attempts) throw new Error('the first attempt fails');
    if (this.processed.has(id)) this.repeated.push(id);
    this.processed.add(id);
    return data.text.toUpperCase();
  }

  #count(client: Queue | Worker): void {
    this.#counts.set(client, this.#counts.get(client)! + 1);
  }
}
