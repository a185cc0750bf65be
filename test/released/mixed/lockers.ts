import { setMaxListeners } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Client } from '#dist/client/index.js';
import type { Prng } from '#dist/base/prng.js';
import { nowMs } from './player.ts';

/** A period during which a client definitely held a lock. */
export interface Hold {
  readonly lock: string;
  readonly token: number;
  readonly fromMs: number;
  readonly toMs: number;
}

export interface LockersOptions {
  readonly locks: number;
  readonly holdMsMax: number;
  readonly prng: Prng;
}

/** Repeatedly acquires contended locks and makes fenced writes while holding them. */
export class Lockers {
  readonly #client: Client;
  readonly #options: LockersOptions;
  readonly #ending = new AbortController();
  /** Rejects if a lock was lost. */
  readonly ended: Promise<unknown>;
  readonly #holds: Hold[] = [];

  constructor(client: Client, options: LockersOptions) {
    this.#client = client;
    this.#options = options;
    setMaxListeners(options.locks + 1, this.#ending.signal);
    this.ended = Promise.all(Array.from({ length: options.locks }, (_, at) => this.#run(`lock-${at}`)));
  }

  /** Releases the locks and returns the periods in which they were held. */
  async stop(): Promise<readonly Hold[]> {
    this.#ending.abort();
    await this.ended;
    return this.#holds;
  }

  async #run(lock: string): Promise<void> {
    const { signal } = this.#ending;
    const { prng, holdMsMax } = this.#options;
    while (!signal.aborted) {
      try {
        await this.#client.lock(lock, { signal, ttl: 30_000 }, async ({ fencingToken: token, fence }) => {
          const fromMs = nowMs();
          await this.#client.put(`under-${lock}`, String(token), { fence });
          await sleep(prng.float() * holdMsMax, null, { signal }).catch(() => undefined);
          await this.#client.put(`under-${lock}`, String(token), { fence });
          this.#holds.push({ lock, token, fromMs, toMs: nowMs() });
        });
      } catch (error) {
        if ((error as { code?: string }).code !== 'ABORTED') throw error;
      }
    }
  }
}

/** Checks the holds of all clients for overlaps and for tokens that do not increase. */
export function faultsOfHolds(holds: readonly Hold[]): string[] {
  const faults: string[] = [];
  const last = new Map<string, Hold>();
  for (const hold of holds.toSorted((a, b) => a.fromMs - b.fromMs)) {
    const before = last.get(hold.lock);
    last.set(hold.lock, hold);
    if (before === undefined) continue;
    if (before.toMs > hold.fromMs) faults.push(`two clients held ${hold.lock} at the same time`);
    if (before.token >= hold.token) faults.push(`${hold.lock} had token ${hold.token} after ${before.token}`);
  }
  return faults;
}
