/** Random calls on the Next.js cache handlers and on the in-memory ones of Next.js. */
import assert from 'node:assert/strict';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { KEYS, picker, play } from '../../support/client/adapters/model.ts';
import {
  createCacheHandler,
  createUseCacheHandler,
  type NextCacheHandler,
  type NextUseCacheHandler,
} from '#dist/client/adapters/next-cache.js';
import { startTestCluster } from '#dist/verification/testing/index.js';
import { next, platforms, skipWithout } from '../../support/platforms.ts';

const cluster = await startTestCluster({ servers: 1 });
const client = await cluster.client({ timeout: 60_000 });
after(() => cluster.close());

interface NextModules {
  readonly default: new (context: object) => NextCacheHandler;
  readonly createDefaultCacheHandler: (size: number) => NextUseCacheHandler;
  readonly areTagsStale: (tags: readonly string[], timestamp: number) => boolean;
}
const load = (path: string): NextModules =>
  createRequire(join(platforms, 'package.json'))(`next/dist/server/lib/${path}.js`) as NextModules;

const nowMs = (): number => performance.timeOrigin + performance.now();

/** Next.js orders entries and revalidations by timestamps that it rounds to milliseconds. */
async function tick(): Promise<void> {
  const endMs = nowMs() + 2;
  while (nowMs() < endMs) await sleep(1);
}

const TAGS = ['red', 'green', 'blue'];
const PATH_TAG = '_N_T_/path';
const KINDS = ['APP_PAGE', 'FETCH', 'use cache'] as const;
type Kind = (typeof KINDS)[number];

/** Reads and writes the three kinds of entries as Next.js does. */
class Caches {
  readonly handler: () => NextCacheHandler;
  readonly directives: NextUseCacheHandler;
  readonly #isStale: (tags: string[], lastModified: number) => boolean;

  constructor(
    handler: () => NextCacheHandler,
    directives: NextUseCacheHandler,
    isStale: (tags: string[], lastModified: number) => boolean,
  ) {
    this.handler = handler;
    this.directives = directives;
    this.#isStale = isStale;
  }

  async read(kind: Kind, key: string, tags: string[]): Promise<object | null> {
    if (kind !== 'use cache') {
      const context = kind === 'FETCH' ? { kind, tags, softTags: [PATH_TAG] } : { kind };
      const found = await this.handler().get(kind + key, context);
      return found && { value: found.value, isStale: this.#isStale(tags, found.lastModified) };
    }
    const entry = await this.directives.get(key, [PATH_TAG]);
    const expiration = await this.directives.getExpiration([PATH_TAG]);
    if (entry === undefined || (expiration < Infinity && entry.timestamp <= expiration)) return null;
    return { ...entry, value: await new Response(entry.value).text() };
  }

  async write(kind: Kind, key: string, tags: string[], text: string, timestamp: number): Promise<void> {
    if (kind === 'use cache') {
      const entry = {
        value: new Blob([text]).stream(),
        tags,
        timestamp,
        stale: 30,
        revalidate: 9_000,
        expire: 9_999,
      };
      return this.directives.set(key, Promise.resolve(entry));
    }
    const handler = this.handler();
    handler.resetRequestCache();
    const headers = { 'x-next-cache-tags': [...tags, PATH_TAG].join() };
    const value = kind === 'FETCH' ? { kind, data: { body: text } } : { kind, html: text, headers };
    await handler.set(kind + key, value, kind === 'FETCH' ? { fetchCache: true, tags } : {});
  }
}

test('the handlers behave like those of Next.js', { skip: skipWithout(next) }, async () => {
  const options = { onError: (error: Error) => assert.fail(error) };
  const Handler = createCacheHandler(client, options);
  const ours = new Caches(
    () => new Handler({}),
    createUseCacheHandler(client, options),
    (_, lastModified) => lastModified === 1,
  );
  const FileSystemCache = load('incremental-cache/file-system-cache').default;
  const fs = { readFile: () => Promise.reject(new Error('no files')) };
  const context = {
    fs,
    serverDistDir: '/none',
    flushToDisk: false,
    revalidatedTags: [],
    maxMemoryCacheSize: 1e7,
  };
  const theirs = new Caches(
    () => new FileSystemCache(context),
    load('cache-handlers/default').createDefaultCacheHandler(1e7),
    load('incremental-cache/tags-manifest.external').areTagsStale,
  );

  const pick = picker(1);
  const tagsOf = (key: string): string[] => TAGS.filter((_, bit) => (KEYS.indexOf(key) >> bit) & 1);
  /** Entries that are not expired. In Next.js, a later revalidation with a lifetime revives an expired entry. */
  const live = new Map<string, readonly [Kind, string]>();
  let count = 0;
  const write = (kind: Kind) => async (key: string) => {
    await ours.directives.refreshTags();
    const [text, timestamp] = [`text ${++count}`, nowMs()];
    for (const caches of [ours, theirs]) await caches.write(kind, key, tagsOf(key), text, timestamp);
    live.set(kind + key, [kind, key]);
  };
  const actions = {
    ...Object.fromEntries(KINDS.map((kind) => [`write ${kind}`, write(kind)])),
    async revalidate() {
      const tag = pick([...TAGS, ...TAGS, PATH_TAG]);
      const durations =
        tag === PATH_TAG ? undefined : pick([undefined, { expire: 0 }, { expire: 9_000 }, {}]);
      await tick();
      for (const { handler, directives } of [ours, theirs])
        await Promise.all([
          directives.updateTags([tag], durations),
          handler().revalidateTag([tag], durations),
        ]);
      await tick();
    },
  };
  await play(pick, 150, actions, async () => {
    const compare = async ([kind, key]: readonly [Kind, string]): Promise<void> => {
      const expected = await theirs.read(kind, key, tagsOf(key));
      assert.deepEqual(await ours.read(kind, key, tagsOf(key)), expected);
      if (expected === null) live.delete(kind + key);
    };
    await Promise.all([...live.values()].map(compare));
  });
});
