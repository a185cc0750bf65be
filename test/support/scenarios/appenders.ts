import assert from 'node:assert/strict';
import type { Prng } from '#dist/base/prng.js';
import { until } from '../processes.ts';
import type { KvClient, KvClients } from './kv-clients.ts';

/** Long enough for an unreliable network, and for restarting all servers on a busy machine. */
const TIMEOUT_MS = 120_000;

export interface AppendersOptions {
  readonly clients: number;
  /** The key that all clients append to. By default, each has its own. */
  readonly key?: string;
  readonly thinkMsMax?: number;
}

/** Clients that append unique tokens sequentially, and occasionally read. */
export class Appenders {
  readonly #name: string;
  readonly #kv: KvClients;
  readonly #prng: Prng;
  readonly #options: AppendersOptions;
  readonly #clients: KvClient[] = [];
  readonly #tasks: Promise<void>[] = [];
  /** The number of acknowledged tokens, by key and client. */
  readonly #confirmed = new Map<string, Map<number, number>>();
  #working = true;
  #ok = 0;

  constructor(name: string, kv: KvClients, prng: Prng, options: AppendersOptions) {
    this.#name = name;
    this.#kv = kv;
    this.#prng = prng;
    this.#options = options;
  }

  async start(): Promise<void> {
    const clientIds = Array.from({ length: this.#options.clients }, (_, clientId) => clientId);
    for (const clientId of clientIds) this.#confirmed.set(this.#key(clientId), new Map());
    await this.#kv.prepare([...this.#confirmed.keys()]);
    for (const clientId of clientIds) {
      const client = this.#kv.open(`${this.#name}.${clientId}`);
      this.#clients.push(client);
      this.#tasks.push(this.#work(clientId, client));
    }
  }

  /** Waits until `tokens` more appends are acknowledged. */
  async progress(tokens: number): Promise<void> {
    const goal = this.#ok + tokens;
    await until(`${tokens} more appends are acknowledged`, async () => this.#ok >= goal, TIMEOUT_MS);
  }

  get ok(): number {
    return this.#ok;
  }

  /** Stops the clients after their current calls. */
  async stop(): Promise<void> {
    this.#working = false;
    await Promise.all(this.#tasks);
  }

  /** Aborts the clients, for a scenario that has failed. */
  abandon(): void {
    this.#working = false;
    for (const client of this.#clients) client.close();
  }

  /** Checks that the keys hold exactly the acknowledged tokens, each once and in its client's order. */
  async check(): Promise<void> {
    const reader = this.#kv.open(`${this.#name}.reader`);
    for (const [key, confirmed] of this.#confirmed) {
      const lastNumbers = new Map<number, number>();
      for (const token of (await reader.get(key)).split(';').slice(0, -1)) {
        const [client = '', number = ''] = token.split('.').slice(-2);
        const last = lastNumbers.get(Number(client)) ?? 0;
        assert.equal(Number(number), last + 1, `${key}: ${token} follows ${last}`);
        lastNumbers.set(Number(client), Number(number));
      }
      assert.deepEqual(
        [...lastNumbers].sort(([a], [b]) => a - b),
        [...confirmed].filter(([, count]) => count > 0).sort(([a], [b]) => a - b),
        `${key} holds exactly the acknowledged tokens`,
      );
    }
    reader.close();
  }

  #key(clientId: number): string {
    return this.#options.key ?? `${this.#name}-${clientId}`;
  }

  async #work(clientId: number, client: KvClient): Promise<void> {
    const key = this.#key(clientId);
    const confirmed = this.#confirmed.get(key);
    try {
      for (let number = 1; this.#working; number++) {
        await client.append(key, `${this.#name}.${clientId}.${number};`);
        confirmed?.set(clientId, number);
        this.#ok++;
        if (this.#prng.chance(0.2)) await client.get(key);
        const thinkMs = this.#prng.float() * (this.#options.thinkMsMax ?? 10);
        await new Promise((resolve) => setTimeout(resolve, thinkMs));
      }
    } catch (error) {
      if (this.#working) throw error;
    } finally {
      client.close();
    }
  }
}
