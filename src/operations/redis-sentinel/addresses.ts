/** The addresses at which a Sentinel looks for the servers of one group, and what their host names resolve to. */
import { lookup } from 'node:dns/promises';
import { isIP } from 'node:net';
import { nodeClock } from '../../base/node-clock.ts';
import { messageOf } from '../../common/errors.ts';
import type { Endpoint } from '../../server/protocols/redis/cluster-view.ts';
import { nameOf } from '../../server/protocols/redis/sentinel/addresses.ts';

const RESOLVE_EVERY_MS = 1_000;
/** Containers return with other addresses, so the number of former ones has no other limit. */
const LEARNED_MAX = 64;

interface Entry {
  readonly endpoint: Endpoint;
  readonly isConfigured: boolean;
  /** With IP addresses as hosts. */
  resolved: readonly Endpoint[];
  /** Null before the first lookup has ended, and empty after a successful one. */
  failure: string | null;
  /** Monotonic times. The first is infinite during a lookup. */
  resolveAtMs: number;
  confirmedMs: number;
}

export class Addresses {
  readonly #entries = new Map<string, Entry>();
  readonly #onResolved: (endpoint: Endpoint, failure: string) => void;

  /** The configured addresses are never forgotten. `failure` is empty after a successful lookup. */
  constructor(configured: readonly Endpoint[], onResolved: (endpoint: Endpoint, failure: string) => void) {
    this.#onResolved = onResolved;
    for (const endpoint of configured) this.#add(endpoint, true);
  }

  /** Whether each name has been looked up at least once. */
  get haveResults(): boolean {
    return [...this.#entries.values()].every(({ failure }) => failure !== null);
  }

  get resolved(): Endpoint[] {
    return [...this.#entries.values()].flatMap(({ resolved }) => resolved);
  }

  get learned(): Endpoint[] {
    return [...this.#entries.values()].flatMap(({ endpoint, isConfigured }) =>
      isConfigured ? [] : endpoint,
    );
  }

  resolvedOf(endpoint: Endpoint): readonly Endpoint[] {
    return this.#entries.get(nameOf(endpoint))?.resolved ?? [];
  }

  /** Whether the addresses of a name are from an earlier lookup, because the last one has failed. */
  isStale(endpoint: Endpoint): boolean {
    return (this.#entries.get(nameOf(endpoint))?.failure ?? '') !== '';
  }

  /** Takes an address at which another service responds from the names that no longer resolve. */
  disown(address: string): void {
    for (const entry of this.#entries.values())
      if (this.isStale(entry.endpoint))
        entry.resolved = entry.resolved.filter((each) => nameOf(each) !== address);
  }

  /** Returns a host name that stands for this address alone, if there is one. Those that the servers announce come first. */
  named(address: Endpoint): Endpoint {
    const isName = ({ endpoint, resolved }: Entry): boolean =>
      isIP(endpoint.host) === 0 && resolved.map(nameOf).join() === nameOf(address);
    return [...this.#entries.values()].findLast(isName)?.endpoint ?? address;
  }

  /** Adds an address, or confirms that it is still in use. */
  learn(endpoint: Endpoint): void {
    const entry = this.#entries.get(nameOf(endpoint));
    if (entry !== undefined) return void (entry.confirmedMs = nodeClock.monotonicMs());
    const learned = [...this.#entries.values()].filter(({ isConfigured }) => !isConfigured);
    const [oldest] = learned.sort((a, b) => a.confirmedMs - b.confirmedMs);
    if (oldest !== undefined && learned.length >= LEARNED_MAX) this.#entries.delete(nameOf(oldest.endpoint));
    this.#add(endpoint, false);
  }

  /** Forgets the learned addresses that have not been confirmed since this monotonic time. */
  forget(sinceMs: number): void {
    for (const [name, { isConfigured, confirmedMs }] of this.#entries)
      if (!isConfigured && confirmedMs < sinceMs) this.#entries.delete(name);
  }

  /** Must be called regularly. */
  tick(): void {
    for (const entry of this.#entries.values())
      if (nodeClock.monotonicMs() >= entry.resolveAtMs) void this.#resolve(entry);
  }

  #add(endpoint: Endpoint, isConfigured: boolean): void {
    const entry: Entry = {
      ...{ endpoint, isConfigured, resolved: [endpoint], failure: '' },
      ...{ resolveAtMs: Infinity, confirmedMs: nodeClock.monotonicMs() },
    };
    this.#entries.set(nameOf(endpoint), entry);
    if (isIP(endpoint.host) === 0) void this.#resolve(Object.assign(entry, { resolved: [], failure: null }));
  }

  /** A name that fails keeps its addresses. Docker removes the name of a container that is only disconnected or restarting. */
  async #resolve(entry: Entry): Promise<void> {
    const { host, port } = entry.endpoint;
    const startMs = nodeClock.monotonicMs();
    entry.resolveAtMs = Infinity;
    try {
      const found = await lookup(host, { all: true });
      const family = found.some((each) => each.family === 4) ? 4 : 6;
      const hosts = new Set(found.flatMap((each) => (each.family === family ? each.address : [])));
      entry.resolved = [...hosts].sort().map((address) => ({ host: address, port }));
      entry.failure = '';
    } catch (error) {
      entry.failure = messageOf(error);
    }
    // Only two lookups run at a time, so slow ones must leave time for the others.
    const endMs = nodeClock.monotonicMs();
    entry.resolveAtMs = endMs + Math.max(RESOLVE_EVERY_MS, endMs - startMs);
    this.#onResolved(entry.endpoint, entry.failure);
  }
}
