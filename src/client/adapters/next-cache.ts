import { performance } from 'node:perf_hooks';
import { nodeClock } from '../../base/node-clock.ts';
import { TaggedEntries, type Cache, type ClientSource } from './tagged-entries.ts';

export interface NextCacheOptions {
  /** The key prefix, which must be the same for both handlers of an application. Default: `next:`. */
  readonly prefix?: string;
  /** The TTL of a cache entry in milliseconds, counted from its last write. Default: one week. */
  readonly ttl?: number;
  /**
   * Called when the cluster does not respond or rejects an entry. Next.js then regenerates the content. By
   * default, the error is emitted as a process warning.
   */
  readonly onError?: (error: Error) => void;
}

const WEEK_MS = 7 * 24 * 60 * 60 * 1_000;
const TAGS_HEADER = 'x-next-cache-tags';

/** `next build` may run without a cluster, and its output belongs to the build. */
const isBuilding = (): boolean => process.env['NEXT_PHASE'] === 'phase-production-build';

/** The setup that both handlers share. `attempt` turns a cluster error into a cache miss. */
function open(
  client: ClientSource,
  cache: Cache,
  { prefix = 'next:', ttl = WEEK_MS, onError = (error) => process.emitWarning(error) }: NextCacheOptions,
): { entries: TaggedEntries; attempt: <T>(run: () => Promise<T>) => Promise<T | null> } {
  const entries = new TaggedEntries(client, prefix, cache, ttl);
  const attempt = async <T>(run: () => Promise<T>): Promise<T | null> => {
    if (isBuilding()) return null;
    try {
      return await run();
    } catch (error) {
      onError(error as Error);
      return null;
    }
  };
  return { entries, attempt };
}

/** The part of the context that Next.js passes to a `cacheHandler`. */
interface Context {
  readonly fs?: { readFileSync(path: string, encoding: 'utf8'): string };
  readonly serverDistDir?: string;
}

/** The fields of a cached value that the handler needs. */
interface Value {
  readonly kind?: string;
  readonly headers?: Readonly<Record<string, unknown>> | undefined;
}

interface Lifetime {
  readonly revalidate: number | false;
  readonly expire: number | undefined;
}

interface GetContext {
  readonly kind?: string;
  readonly tags?: readonly string[];
  readonly softTags?: readonly string[];
}

interface SetContext {
  readonly tags?: readonly string[];
  readonly fetchCache?: boolean;
  readonly cacheControl?: Lifetime;
}

interface CachedValue {
  readonly lastModified: number;
  readonly value: Value | null;
  readonly cacheControl?: Lifetime;
}

/** The interface for `cacheHandler` in next.config.js. Next.js creates an instance for each request. */
export interface NextCacheHandler {
  get(key: string, context?: GetContext): Promise<CachedValue | null>;
  set(key: string, value: Value | null, context?: SetContext): Promise<void>;
  revalidateTag(tags: string | readonly string[], durations?: { readonly expire?: number }): Promise<void>;
  resetRequestCache(): void;
}

/**
 * Creates a class for `cacheHandler`, which caches pages, route responses, `fetch` results and images.
 * Instances of the same build share pages. `fetch` results are also shared with later builds.
 */
export function createCacheHandler(
  client: ClientSource,
  options: NextCacheOptions = {},
): new (context: Context) => NextCacheHandler {
  const { entries, attempt } = open(client, 'cache', options);
  return class implements NextCacheHandler {
    readonly #build: string;
    /** The store version at the start of the request. */
    #since: number | null = null;

    constructor({ fs, serverDistDir }: Context) {
      this.#build = buildId(fs, serverDistDir);
    }

    async get(key: string, { kind, tags = [], softTags = [] }: GetContext = {}): Promise<CachedValue | null> {
      const [found, version] = await Promise.all([
        attempt(() => entries.read(this.#name(key, kind === 'FETCH'), [...tags, ...softTags])),
        this.#since ?? attempt(() => entries.version()),
      ]);
      if (version !== null) this.#since ??= Math.max(version, entries.seen);
      if (found === null) return null;
      const cached = found.value as CachedValue;
      // Make the entry look so old that Next.js serves it and regenerates it. Its real lifetime might prevent either.
      return found.isStale
        ? { ...cached, lastModified: 1, cacheControl: { revalidate: 1, expire: undefined } }
        : cached;
    }

    async set(key: string, value: Value | null, context: SetContext = {}): Promise<void> {
      const { fetchCache = false, cacheControl, tags = tagsOf(value) } = context;
      const since = this.#since ?? (await attempt(() => entries.version()));
      if (since === null) return;
      const lastModified = nodeClock.wallMs();
      const cached: CachedValue = { lastModified, value, ...(cacheControl && { cacheControl }) };
      await attempt(() => entries.write(this.#name(key, fetchCache), { value: cached, tags, since }));
    }

    async revalidateTag(tags: string | readonly string[], durations?: { expire?: number }): Promise<void> {
      await entries.revalidate([tags].flat(), staleMsOf(durations));
    }

    resetRequestCache(): void {
      this.#since = null;
    }

    /** Pages are cached per build, because they refer to their build's scripts. */
    #name(key: string, isFetch: boolean): string {
      return isFetch ? key : `${this.#build} ${key}`;
    }
  };
}

function buildId(fs: Context['fs'], serverDistDir = ''): string {
  try {
    return fs?.readFileSync(`${serverDistDir}/../BUILD_ID`, 'utf8') ?? '';
  } catch {
    // The development server has no build ID.
    return '';
  }
}

function tagsOf(value: Value | null): readonly string[] {
  const tags = value?.headers?.[TAGS_HEADER];
  return typeof tags === 'string' ? tags.split(',') : [];
}

/** Without `durations`, entries expire immediately. Without `expire`, they can be served stale until regenerated. */
const staleMsOf = (durations: { readonly expire?: number } | undefined): number | undefined =>
  durations && (durations.expire ?? Infinity) * 1_000;

/** A `use cache` entry, as Next.js defines it. */
interface UseCacheEntry {
  value: ReadableStream<Uint8Array>;
  tags: string[];
  stale: number;
  timestamp: number;
  expire: number;
  revalidate: number;
}

/** The interface for `cacheHandlers` in next.config.js. */
export interface NextUseCacheHandler {
  get(cacheKey: string, softTags: string[]): Promise<UseCacheEntry | undefined>;
  set(cacheKey: string, pendingEntry: Promise<UseCacheEntry>): Promise<void>;
  refreshTags(): Promise<void>;
  getExpiration(tags: string[]): Promise<number>;
  updateTags(tags: string[], durations?: { expire?: number }): Promise<void>;
}

/** The number of store versions to remember. An entry that was started before all of them is regenerated once more. */
const BEGINNINGS_MAX = 10_000;

/** The clock that Next.js uses for timestamps, which never jumps while the process runs. */
const nowMs = (): number => performance.timeOrigin + nodeClock.monotonicMs();

/** Creates a handler for `cacheHandlers`, which stores the results of `use cache`. */
export function createUseCacheHandler(
  client: ClientSource,
  options: NextCacheOptions = {},
): NextUseCacheHandler {
  const { entries, attempt } = open(client, 'use-cache', options);
  const pending = new Map<string, Promise<unknown>>();
  /** Maps local timestamps to store versions, because an entry records its start only as a timestamp. */
  const beginnings: { readonly atMs: number; readonly version: number }[] = [];

  const begin = (version: number): void => {
    if (version <= (beginnings.at(-1)?.version ?? -1)) return;
    beginnings.push({ atMs: nowMs(), version });
    if (beginnings.length > BEGINNINGS_MAX) beginnings.shift();
  };

  const store = async (cacheKey: string, pendingEntry: Promise<UseCacheEntry>): Promise<void> => {
    const { value: stream, ...entry } = await pendingEntry;
    const value = new Uint8Array(await new Response(stream).arrayBuffer());
    const ttl = entry.expire * 1_000;
    const since = beginnings.findLast(({ atMs }) => atMs <= entry.timestamp)?.version ?? 0;
    if (ttl > 0) await entries.write(cacheKey, { value: { ...entry, value }, tags: entry.tags, since }, ttl);
  };

  return {
    async get(cacheKey, softTags) {
      await pending.get(cacheKey);
      const found = await attempt(() => entries.read(cacheKey, softTags));
      begin(entries.seen);
      if (found === null) return undefined;
      const entry = found.value as Omit<UseCacheEntry, 'value'> & { readonly value: Uint8Array<ArrayBuffer> };
      const value = new Blob([entry.value]).stream();
      return { ...entry, value, ...(found.isStale && { revalidate: -1 }) };
    },
    async set(cacheKey, pendingEntry) {
      const storing = attempt(() => store(cacheKey, pendingEntry));
      pending.set(cacheKey, storing);
      await storing;
      if (pending.get(cacheKey) === storing) pending.delete(cacheKey);
    },
    /** Next.js calls this before each request. */
    async refreshTags() {
      const version = await attempt(() => entries.version());
      if (version !== null) begin(version);
    },
    /** Returning Infinity makes Next.js pass the path's implicit tags to `get`. */
    getExpiration: () => Promise.resolve(Infinity),
    updateTags: (tags, durations) => entries.revalidate(tags, staleMsOf(durations)),
  };
}
