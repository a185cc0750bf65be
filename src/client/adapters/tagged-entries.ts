import { createHash } from 'node:crypto';
import { deserialize, serialize } from 'node:v8';
import { nodeClock } from '../../base/node-clock.ts';
import type { BatchOperation, Client } from '../index.ts';
import { isEncodable } from './keys.ts';
import { readMany, writeMany } from './many.ts';

/** A client, or a function that connects one on first use. */
export type ClientSource = Client | (() => Promise<Client>);

export interface Found {
  readonly value: unknown;
  /** True if the entry should be regenerated, but can be served until then. */
  readonly isStale: boolean;
}

/** The caches of Next.js: `cache` holds pages and `fetch` results, and `use-cache` the results of `use cache`. */
export type Cache = 'cache' | 'use-cache';

/**
 * The caches that a revalidation through each cache invalidates, atomically.
 *
 * Next.js passes a revalidation to both caches concurrently, and their entries contain each other: a page contains
 * `use cache` results, which contain `fetch` results. An entry that is rendered between the two writes can copy old
 * data from the other cache. So one of the writes covers both caches. The other then has no effect beyond an extra
 * render, and is needed for applications without `use cache`.
 */
const INVALIDATES: Record<Cache, readonly Cache[]> = {
  cache: ['cache'],
  'use-cache': ['use-cache', 'cache'],
};

interface Stored {
  readonly value: unknown;
  readonly tags: readonly string[];
  /** The store version when the computation of the value started. */
  readonly since: number;
}

/**
 * Cache entries with tags. Revalidating a tag invalidates, for all instances at once, every entry whose
 * computation started earlier. A revalidation writes a key for the tag, and that key's version establishes
 * the order. So the machines' clocks need not agree, and a value that is still being computed from old data
 * is already invalid when it is stored.
 */
export class TaggedEntries {
  readonly #source: ClientSource;
  readonly #prefix: string;
  readonly #cache: Cache;
  readonly #ttl: number;
  #connecting: Promise<Client> | null = null;
  #seen = 0;

  constructor(source: ClientSource, prefix: string, cache: Cache, ttl: number) {
    this.#source = source;
    this.#prefix = prefix;
    this.#cache = cache;
    this.#ttl = ttl;
  }

  /** The highest store version that a read has observed. */
  get seen(): number {
    return this.#seen;
  }

  /** Returns the current store version. Entries started from now on reflect all earlier revalidations. */
  async version(): Promise<number> {
    const { version } = await (await this.#client()).status();
    // The responding server may lag behind an earlier read.
    return Math.max(version, this.#seen);
  }

  /** Returns null if there is no usable entry. `moreTags` are checked in addition to the entry's stored tags. */
  async read(name: string, moreTags: readonly string[] = []): Promise<Found | null> {
    const client = await this.#client();
    const entry = await client.get(this.#key('entry', name));
    if (entry === null) return null;
    const { value, tags, since } = deserialize(entry.value) as Stored;
    const all = [...new Set([...tags, ...moreTags])];
    const revalidations = await readMany(
      client,
      all.flatMap((tag) => [this.#key('expired', tag), this.#key('stale', tag)]),
    );
    let isStale = false;
    let isExpired = false;
    for (const [at, revalidation] of revalidations.entries()) {
      if (revalidation === null) continue;
      this.#seen = Math.max(this.#seen, revalidation.version);
      if (revalidation.version <= since) continue;
      if (at % 2 === 0 || nodeClock.wallMs() >= revalidation.json<number>()) isExpired = true;
      isStale = true;
    }
    return isExpired ? null : { value, isStale };
  }

  /** `since` is the store version when the computation started. `ttl`, in milliseconds, can shorten the default TTL. */
  async write(name: string, { value, tags, since }: Stored, ttl = Infinity): Promise<void> {
    const client = await this.#client();
    const bytes = serialize({ value, tags, since } satisfies Stored);
    await client.put(this.#key('entry', name), bytes, { ttl: Math.min(this.#ttl, ttl) });
  }

  /** Invalidates the entries with any of these tags. They can still be served for `staleMs`. */
  async revalidate(tags: readonly string[], staleMs = 0): Promise<void> {
    // Revalidation markers must outlive every entry that was started before them.
    const ttl = 2 * this.#ttl;
    const end = Math.min(nodeClock.wallMs() + staleMs, Number.MAX_SAFE_INTEGER);
    const [kind, value] = staleMs > 0 ? ['stale', String(end)] : ['expired', ''];
    const operations = tags.flatMap((tag) =>
      INVALIDATES[this.#cache].map((cache): BatchOperation => ({
        op: 'put',
        key: this.#key(kind, tag, cache),
        value,
        ttl,
      })),
    );
    await writeMany(await this.#client(), operations);
  }

  /** Hashes the name, because names and tags can exceed the key size limit. */
  #key(kind: string, name: string, cache = this.#cache): string {
    const hash = createHash('sha256').update(name, isEncodable(name) ? 'utf8' : 'utf16le');
    return `${this.#prefix}${cache}:${kind}:${hash.digest('base64url')}`;
  }

  #client(): Promise<Client> {
    if (typeof this.#source !== 'function') return Promise.resolve(this.#source);
    this.#connecting ??= this.#source().catch((error: unknown) => {
      // Let the next caller try to connect again.
      this.#connecting = null;
      throw error;
    });
    return this.#connecting;
  }
}
