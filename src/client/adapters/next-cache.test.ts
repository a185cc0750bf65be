import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { startTestCluster } from '../../verification/testing/index.ts';
import { createCacheHandler, createUseCacheHandler } from './next-cache.ts';

const cluster = await startTestCluster({ servers: 3 });
const clients = [await cluster.client(), await cluster.client()] as const;
after(() => cluster.close());

const context = { fs: { readFileSync: () => 'build' }, serverDistDir: '/app/.next/server' };
/** The handler classes of two application instances. */
const Handlers = [createCacheHandler(clients[0]), createCacheHandler(clients[1])] as const;
const [one, other] = [() => new Handlers[0](context), () => new Handlers[1](context)];

const page = (
  text: string,
  ...tags: string[]
): { kind: string; html: string; headers: Record<string, string> } => ({
  kind: 'APP_PAGE',
  html: text,
  headers: { 'x-next-cache-tags': tags.join(',') },
});
const forever = { cacheControl: { revalidate: false, expire: undefined } } as const;

test('instances share all kinds of pages, but only within one build', async () => {
  const value = {
    ...page('text', 'a'),
    rscData: Buffer.of(0, 255),
    segmentData: new Map([['/_tree', Buffer.from('x')]]),
    postponed: undefined,
  };
  assert.equal(await one().get('/kinds'), null);
  await one().set('/kinds', value, forever);
  const found = await other().get('/kinds');
  assert.deepEqual(found?.value, value);
  assert.deepEqual(found?.cacheControl, forever.cacheControl);
  const later = new Handlers[0]({ ...context, fs: { readFileSync: () => 'later' } });
  assert.equal(await later.get('/kinds'), null);
  await one().set('/none', null, forever);
  assert.equal((await other().get('/none'))?.value, null, 'a missing page is cached too');
});

test('a revalidation applies to all instances immediately, even during a leader failure', async () => {
  await one().set('/page', page('old', 'news', 'all'), forever);
  await one().set('/other', page('kept', 'all'), forever);
  cluster.crash(await cluster.leader());
  await other().revalidateTag(['news']);
  assert.equal(await one().get('/page'), null);
  assert.ok(await one().get('/other'));
});

test('a stale entry looks old to Next.js and disappears when it expires', async () => {
  await one().set('/stale', page('old', 'stale'), forever);
  await one().revalidateTag('stale', { expire: 60 });
  const found = await other().get('/stale');
  assert.equal(found?.lastModified, 1);
  assert.deepEqual(found.cacheControl, { revalidate: 1, expire: undefined });
  await one().revalidateTag('stale', { expire: 0 });
  assert.equal(await other().get('/stale'), null);
});

test('a page started before a revalidation is invalid even if it is stored afterwards', async () => {
  const slow = one();
  assert.equal(await slow.get('/slow'), null);
  await other().revalidateTag('slow');
  await slow.set('/slow', page('made of old data', 'slow'), forever);
  assert.equal(await other().get('/slow'), null);
  const next = other();
  assert.equal(await next.get('/slow'), null);
  await next.set('/slow', page('new', 'slow'), forever);
  assert.ok(await one().get('/slow'));
});

test('fetch results are shared across builds and invalidated by path tags', async () => {
  const value = { kind: 'FETCH', data: { body: 'x' }, revalidate: 60 };
  await one().set('key', value, { fetchCache: true, tags: ['data'] });
  const asked = { kind: 'FETCH', tags: ['data'], softTags: ['_N_T_/blog'] };
  assert.deepEqual((await new Handlers[1]({}).get('key', asked))?.value, value);
  await one().revalidateTag('_N_T_/blog');
  assert.equal(await other().get('key', asked), null);
});

const entryOf = (text: string, ...tags: string[]): Parameters<typeof directives.set>[1] =>
  Promise.resolve({
    value: new Blob([text]).stream(),
    tags,
    stale: 30,
    timestamp: performance.timeOrigin + performance.now(),
    expire: 3_600,
    revalidate: 60,
  });
const directives = createUseCacheHandler(clients[0]);
const elsewhere = createUseCacheHandler(clients[1]);

test('`use cache` entries are shared, and each read returns a new stream', async () => {
  await directives.refreshTags();
  // A concurrent `get` waits for the pending `set`.
  const setting = directives.set('key', entryOf('text', 'tag'));
  for (const handler of [directives, elsewhere]) {
    const entry = await handler.get('key', []);
    assert.equal(await new Response(entry?.value).text(), 'text');
    assert.deepEqual([entry?.tags, entry?.expire, entry?.revalidate], [['tag'], 3_600, 60]);
    await setting;
  }
  assert.equal(await directives.getExpiration(['tag']), Infinity, 'Next.js passes the path tags to `get`');
  await elsewhere.updateTags(['tag'], { expire: 60 });
  assert.equal((await directives.get('key', []))?.revalidate, -1);
  await elsewhere.updateTags(['_N_T_/path']);
  assert.ok(await directives.get('key', []));
  assert.equal(await directives.get('key', ['_N_T_/path']), undefined);
});

test('a `use cache` entry started before a revalidation is invalid', async () => {
  await directives.refreshTags();
  const entry = entryOf('made of old data', 'race');
  await elsewhere.updateTags(['race']);
  await directives.refreshTags();
  await directives.set('race', entry);
  assert.equal(await directives.get('race', []), undefined);
});

test('an entry created after a revalidation stays valid even if a lagging server reports the version', async () => {
  const status = async (): Promise<object> => ({ ...(await clients[0].status()), version: 0 });
  const behind = new Proxy(clients[0], {
    get: (client, name) => {
      const value: unknown = name === 'status' ? status : Reflect.get(client, name);
      return typeof value === 'function' ? value.bind(client) : value;
    },
  });
  const Handler = createCacheHandler(behind);
  const useCache = createUseCacheHandler(behind);
  for (const round of ['first', 'second']) {
    const handler = new Handler(context);
    assert.equal(await handler.get('/behind'), null, round);
    await handler.set('/behind', page(round, 'behind'), forever);
    await useCache.refreshTags();
    assert.equal(await useCache.get('behind', []), undefined, round);
    await useCache.set('behind', entryOf(round, 'behind'));
    if (round === 'first') {
      await other().revalidateTag('behind');
      await elsewhere.updateTags(['behind']);
    }
  }
  assert.ok(await one().get('/behind'));
  assert.ok(await directives.get('behind', []));
});

// Next.js passes a revalidation to both handlers at once and responds without waiting for either.
for (const first of ['revalidateTag', 'updateTags']) {
  for (const durations of [undefined, { expire: 0 }, { expire: 60 }]) {
    const tag = `${first} with ${JSON.stringify(durations)}`;
    test(`a render between the two halves of a revalidation does not keep old data: ${tag}`, async () => {
      let source = 'old';
      /** A page that contains a `use cache` result, which contains a `fetch` result. Stale entries are regenerated. */
      const render = async (): Promise<string> => {
        const handler = one();
        const cachedPage = await handler.get(tag);
        if (cachedPage && cachedPage.lastModified !== 1) return (cachedPage.value as { html: string }).html;
        await directives.refreshTags();
        const cached = await directives.get(tag, []);
        let text = await new Response(cached?.value).text();
        if (cached === undefined || cached.revalidate === -1) {
          const fetched = await handler.get(tag, { kind: 'FETCH', tags: [tag] });
          const isFresh = fetched !== null && fetched.lastModified !== 1;
          text = isFresh ? (fetched.value as { html: string }).html : source;
          if (!isFresh) await handler.set(tag, page(text), { fetchCache: true, tags: [tag] });
          await directives.set(tag, entryOf(text, tag));
        }
        await handler.set(tag, page(text, tag), forever);
        return text;
      };
      assert.equal(await render(), 'old');
      source = 'new';
      const halves = [
        () => other().revalidateTag(tag, durations),
        () => elsewhere.updateTags([tag], durations),
      ];
      for (const half of first === 'revalidateTag' ? halves : halves.reverse()) {
        await half();
        await render();
      }
      assert.equal(await render(), 'new');
    });
  }
}

test('if the cluster is unreachable, reads miss and revalidations fail', async () => {
  const errors: Error[] = [];
  let attempts = 0;
  const fail = (): Promise<never> => Promise.reject(new Error(`away ${++attempts}`));
  const handler = new (createCacheHandler(fail, { onError: (error) => errors.push(error) }))(context);
  assert.equal(await handler.get('/'), null);
  await handler.set('/', page(''));
  await assert.rejects(handler.revalidateTag('tag'), /away/);
  assert.ok(errors.length >= 2);
  process.env['NEXT_PHASE'] = 'phase-production-build';
  const before = attempts;
  await handler.get('/');
  delete process.env['NEXT_PHASE'];
  assert.equal(attempts, before, 'a build does not connect');
});
