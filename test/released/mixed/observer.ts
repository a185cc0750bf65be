import { createHash, type Hash } from 'node:crypto';
import type { Client, Entry, WatchEvent } from '#dist/client/index.js';
import { until } from '../../support/processes.ts';

/** A checksum of the changes that one watch has reported. */
class Checksum {
  readonly prefix: string;
  readonly #hash: Hash = createHash('sha1');
  /** The version of the last change. */
  version = 0;

  constructor(prefix: string) {
    this.prefix = prefix;
  }

  add({ type, key = '', version }: WatchEvent): void {
    this.version = version;
    this.#hash.update(`${type} ${version} ${key}\n`);
  }

  get sum(): string {
    return this.#hash.copy().digest('hex');
  }
}

/** The client methods that an observer uses. */
export type Watching = Pick<Client, 'watch' | 'range'>;

/**
 * Watches the whole store and some prefixes. Every version is exactly one change, so gaps and repeats in the
 * full watch are evident. Each prefix watch must report its subset of the same changes.
 */
export class Observer {
  readonly #client: Watching;
  readonly #ending = new AbortController();
  readonly #tasks: Promise<void>[] = [];
  readonly #faults = new Set<string>();
  /** For each prefix, the changes from its own watch and from the full watch. */
  readonly #parts: readonly { readonly own: Checksum; readonly expected: Checksum }[];
  /** The last change of each key with the first prefix. */
  readonly #latest = new Map<string, WatchEvent>();
  #version = 0;

  private constructor(client: Watching, prefixes: readonly string[]) {
    this.#client = client;
    this.#parts = prefixes.map((prefix) => ({ own: new Checksum(prefix), expected: new Checksum(prefix) }));
  }

  static async start(client: Watching, prefixes: readonly [string, ...string[]]): Promise<Observer> {
    const observer = new Observer(client, prefixes);
    const { signal } = observer.#ending;
    const all = client.watch({ signal });
    const fromVersion = await all.started;
    observer.#version = fromVersion - 1;
    observer.#follow(all, (event) => observer.#take(event));
    for (const { own } of observer.#parts)
      observer.#follow(client.watch({ prefix: own.prefix, fromVersion, signal }), (event) => own.add(event));
    return observer;
  }

  /** Waits for the watches to catch up, closes them and returns the faults. Call it after all writes have stopped. */
  async finish(): Promise<string[]> {
    await until('the watches have caught up with a range read', () => this.#hasCaughtUp());
    this.#ending.abort();
    await Promise.all(this.#tasks);
    for (const { own, expected } of this.#parts)
      if (own.sum !== expected.sum)
        this.#faults.add(`the watch of ${own.prefix} reported different changes than the full watch`);
    return [...this.#faults];
  }

  #follow(watch: AsyncIterable<WatchEvent>, take: (event: WatchEvent) => void): void {
    const task = async (): Promise<void> => {
      try {
        for await (const event of watch) take(event);
      } catch (error) {
        if (!this.#ending.signal.aborted) this.#faults.add(`a watch ended: ${String(error)}`);
      }
    };
    this.#tasks.push(task());
  }

  #take(event: WatchEvent): void {
    const { version, key = '' } = event;
    if (version !== this.#version + 1)
      this.#faults.add(`a watch reported change ${version} after ${this.#version}`);
    this.#version = version;
    for (const [at, { expected }] of this.#parts.entries()) {
      if (!key.startsWith(expected.prefix)) continue;
      expected.add(event);
      if (at === 0) this.#latest.set(key, event);
    }
  }

  /** Compares the watches with a range read, once they have reached its version. */
  async #hasCaughtUp(): Promise<boolean> {
    if (this.#faults.size > 0) return true;
    const range = this.#client.range({ prefix: this.#parts[0]?.own.prefix ?? '' });
    const version = await range.version;
    const entries = new Map<string, Entry>();
    for await (const entry of range) entries.set(entry.key, entry);
    if (this.#version !== version) return false;
    if (this.#parts.some(({ own, expected }) => own.version !== expected.version)) return false;
    for (const [key, event] of this.#latest) {
      // The expiry event of a key can arrive late.
      if (event.type === 'put' && event.ttl !== null && !entries.has(key)) continue;
      const reported = event.type === 'put' ? `${event.version} ${event.string()}` : undefined;
      const entry = entries.get(key);
      const found = entry && `${entry.version} ${entry.string()}`;
      if (reported !== found) this.#faults.add(`a watch reported ${key} as ${reported}, but it is ${found}`);
    }
    return true;
  }
}
