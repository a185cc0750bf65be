/** Clients that increment and read one key, and record what they see. */
import { lookup } from 'node:dns/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis, type RedisOptions } from 'ioredis';
import { checkHistory, HistoryRecorder, type Verdict } from '#dist/verification/linearizability/index.js';

const CLIENTS = 3;
const PAUSE_MS = 10;
const RETRY_MS = 100;
const TIMEOUT_MS = 1_000;

/** A command is sent once: a client that resent it after a lost reply could increment twice. */
const WITHOUT_RESENDING = {
  lazyConnect: true,
  enableOfflineQueue: false,
  autoResendUnfulfilledCommands: false,
  retryStrategy: () => null,
  sentinelRetryStrategy: () => null,
  connectTimeout: TIMEOUT_MS,
  commandTimeout: TIMEOUT_MS,
} satisfies RedisOptions;

export interface CounterReport {
  readonly acknowledged: number;
  /** The acknowledged increments that the final value lacks, or whose value a later one returned again. */
  readonly lost: number;
  readonly verdict: Verdict;
  /** For each client, the times of its acknowledged increments, by `Date.now`. */
  readonly writeTimesMs: readonly (readonly number[])[];
}

export class Counter {
  readonly #options: RedisOptions;
  readonly #key: string;
  readonly #recorder = new HistoryRecorder(() => performance.now(), { model: 'versioned' });
  readonly #writeTimesMs = Array.from({ length: CLIENTS }, (): number[] => []);
  readonly #values: number[] = [];
  readonly #running: Promise<number[]>;
  #isStopping = false;

  constructor(options: RedisOptions, key: string) {
    this.#options = options;
    this.#key = key;
    this.#running = Promise.all(this.#writeTimesMs.map((_, client) => this.#run(client)));
  }

  /** Whether every client has written since this time. */
  hasWrittenSince(timeMs: number): boolean {
    return this.#writeTimesMs.every((times) => (times.at(-1) ?? 0) > timeMs);
  }

  async finish(): Promise<CounterReport> {
    this.#isStopping = true;
    const final = Math.max(...(await this.#running));
    const kept = new Set(this.#values.filter((value) => value <= final));
    return {
      acknowledged: this.#values.length,
      lost: this.#values.length - kept.size,
      verdict: checkHistory(this.#recorder.history()).verdict,
      writeTimesMs: this.#writeTimesMs,
    };
  }

  /** Returns the value that the client reads after its last increment. */
  async #run(client: number): Promise<number> {
    // Each client begins at another server, and moves to the next after an error.
    for (let turn = client; ; turn++) {
      let redis: Redis | undefined;
      try {
        redis = new Redis({ ...this.#options, ...(await this.#address(turn)), ...WITHOUT_RESENDING });
        // While a server reports that it is loading, `connect` waits.
        const timeout = setTimeout(() => redis?.disconnect(), TIMEOUT_MS);
        await redis
          .on('error', () => undefined)
          .connect()
          .finally(() => clearTimeout(timeout));
        for (;;) {
          const isLast = this.#isStopping;
          // A read comes first, because an isolated server must not answer it either.
          const value = await this.#get(redis, client);
          if (isLast) return value;
          await sleep(PAUSE_MS);
          await this.#increment(redis, client);
          await sleep(PAUSE_MS);
        }
      } catch {
        // The history has the failed command with an unknown outcome.
        await sleep(RETRY_MS);
      } finally {
        redis?.disconnect();
      }
    }
  }

  async #address(turn: number): Promise<{ host?: string }> {
    if (this.#options.host === undefined) return {};
    const addresses = (await lookup(this.#options.host, { all: true })).map(({ address }) => address).sort();
    return { host: addresses[turn % addresses.length]! };
  }

  async #increment(redis: Redis, client: number): Promise<void> {
    const call = this.#recorder.call(`${client}`, {
      kind: 'increment',
      key: this.#key,
      by: '1',
      initial: '1',
    });
    const value = await redis.incr(this.#key);
    call.ok({ status: 'ok', value: `${value}` });
    this.#values.push(value);
    this.#writeTimesMs[client]!.push(Date.now());
  }

  async #get(redis: Redis, client: number): Promise<number> {
    const call = this.#recorder.call(`${client}`, { kind: 'get', key: this.#key });
    const value = await redis.get(this.#key);
    call.ok(value === null ? { status: 'not-found' } : { status: 'ok', value });
    return Number(value);
  }
}
