import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import expressSession, { type SessionData, type Store } from 'express-session';
import { createPrng } from '../../base/prng.ts';
import { startTestCluster } from '../../verification/testing/index.ts';
import { KvraftSessionStore } from './express-session.ts';
import { keyOf } from './keys.ts';
import { controlTime, HOUR_MS, TOLERANCE_MS } from '#test/support/client/adapters/model.js';

const cluster = await startTestCluster({ servers: 1 });
const client = await cluster.client();
after(() => cluster.close());

const DEFAULT_TTL_MS = 10_000 * HOUR_MS;
const IDS = ['a', 'b', 'c'.repeat(300)];

type Session = Record<string, unknown> & { cookie?: Record<string, unknown>; touch?: () => void };
type Method = 'get' | 'load' | 'set' | 'touch' | 'destroy' | 'regenerate' | 'all' | 'length' | 'clear';

const call = <T = Session | null | undefined>(
  store: Store,
  method: Method,
  ...parameters: unknown[]
): Promise<T> =>
  new Promise((resolve, reject) => {
    const done = (error: Error | null, result: T): void => (error ? reject(error) : resolve(result));
    Reflect.apply(Reflect.get(store, method) as () => void, store, [...parameters, done]);
  });

const asJson = (value: unknown): unknown => JSON.parse(JSON.stringify(value ?? null));
const cookieFor = (maxAge: number | null) =>
  Object.assign(new expressSession.Cookie(), { maxAge }) as unknown as Record<string, unknown>;

for (let seed = 1; seed <= 4; seed++) {
  test(`random calls give the same results as in MemoryStore, seed ${seed}`, async (t) => {
    const prng = createPrng(seed);
    const pick = <T>(choices: readonly T[]): T => choices[prng.below(choices.length)] as T;
    const prefix = `${seed}:`;
    const advance = controlTime(t, client, prefix);
    const stores = [
      new KvraftSessionStore(client, { prefix, ttl: DEFAULT_TTL_MS }),
      new expressSession.MemoryStore(),
    ] as const;
    for (const store of stores) Object.assign(store, { generate: () => undefined });
    const onBoth = <T>(action: (store: Store, side: number) => Promise<T>): Promise<T[]> =>
      Promise.all(stores.map(action));
    /**
     * The session object of the current request, one for each store. It is dropped when another caller changes or ends its session:
     * overlapping requests are merged, unlike in MemoryStore.
     */
    let held = null as { readonly id: string; readonly sessions: Session[] } | null;
    const drop = (id: string): void => void (held?.id === id && (held = null));
    const change = (edit: (session: Session) => unknown): void => held?.sessions.forEach(edit);
    const hours = (): number => pick([-1, 0, 1, 2, 5, 720]) * HOUR_MS;
    const read = (method: 'get' | 'load') => async (id: string) => {
      // `load` needs a cookie.
      if (method === 'load' && !(await call(stores[1], 'get', id))?.cookie) return;
      const [ours, theirs] = await onBoth((store) => call(store, method, id));
      assert.deepEqual(asJson(ours), asJson(theirs));
      held = ours && theirs ? { id, sessions: [ours, theirs] } : null;
    };
    const write = (method: 'set' | 'touch', toOwnId: boolean) => async (otherId: string) => {
      if (held === null) return;
      const { sessions } = held;
      const id = toOwnId ? held.id : otherId;
      await onBoth((store, side) => call(store, method, id, sessions[side]));
      if (method === 'set') held = { id, sessions };
    };
    const actions: Record<string, (id: string) => unknown> = {
      get: read('get'),
      load: read('load'),
      save: write('set', true),
      touch: write('touch', true),
      copy: write('set', false),
      'touch another id': write('touch', false),
      async create(id) {
        const maxAge = pick([hours(), hours(), null, undefined]);
        const sessions = stores.map((): Session => ({
          user: id,
          ...(maxAge !== undefined && { cookie: cookieFor(maxAge) }),
        }));
        await onBoth((store, side) => call(store, 'set', id, sessions[side]));
        held = { id, sessions };
      },
      'set a field': () => {
        const [name, value] = [
          pick(['user', 'cart']),
          pick([1, 'text', null, undefined, [1], { tea: 1 }, { milk: 2 }]),
        ];
        change((session) => (session[name] = structuredClone(value)));
      },
      'set maxAge': () => {
        const maxAge = hours();
        change((session) => (session.cookie = cookieFor(maxAge)));
      },
      'set expires': () => {
        const expires = pick([false, null, new Date(Date.now() + hours())]);
        change(({ cookie = {} }) => (cookie['expires'] = expires));
      },
      roll: () => change((session) => session.touch?.()),
      wait: () => advance(pick([1, 1, 3]) * HOUR_MS),
      async end(id) {
        const method = pick(['destroy', 'destroy', 'regenerate', 'clear'] as const);
        const parameters = { destroy: [id], regenerate: [{ sessionID: id }], clear: [] }[method];
        await onBoth((store) => call(store, method, ...parameters));
      },
    };
    const names = [...Object.keys(actions), 'create', 'load', 'save', 'touch'];

    const calls: string[] = [];
    for (let step = 0; step < 250; step++) {
      const [name, id] = [pick(names), pick(IDS)];
      calls.push(`${name} ${id}`);
      await actions[name]?.(id);
      const context = calls.slice(-10).join(', ');
      const expected = await call<Record<string, SessionData>>(stores[1], 'all');
      const ids = Object.keys(expected).sort();
      const all = await call(stores[0], 'all');
      assert.deepEqual(
        all,
        ids.map((each) => ({ ...expected[each], id: each })),
        `${context}: ${JSON.stringify([all, expected])}`,
      );
      assert.equal(await call<number>(stores[0], 'length'), ids.length, context);
      for (const each of IDS) if (!ids.includes(each)) drop(each);
      for (const each of ids) {
        const expires = expected[each]?.cookie?.expires;
        const ttl = (await client.get(keyOf(client, prefix + each)))?.ttl ?? 0;
        if (expires)
          assert.ok(Math.abs(new Date(expires).getTime() - Date.now() - ttl) < TOLERANCE_MS, context);
        else assert.ok(ttl > DEFAULT_TTL_MS / 2, context);
      }
    }
  });
}

test('saving an old copy of a session keeps the expiry that later requests have set', async (t) => {
  const advance = controlTime(t, client, 'copy:');
  const store = new KvraftSessionStore(client, { prefix: 'copy:' });
  await call(store, 'set', 'a', { cookie: cookieFor(2 * HOUR_MS) });
  const old = await call(store, 'get', 'a');
  await call(store, 'touch', 'a', { cookie: cookieFor(9 * HOUR_MS) });
  await advance(3 * HOUR_MS);
  await call(store, 'set', 'a', Object.assign(old ?? {}, { room: 7 }));
  assert.equal((await call(store, 'get', 'a'))?.['room'], 7);
  assert.equal(Math.round(((await client.get('copy:a'))?.ttl ?? 0) / HOUR_MS), 6);
});

test('a rolling session that version 0.2.0 has stored survives a save', async () => {
  const store = new KvraftSessionStore(client, { prefix: 'old:' });
  await client.put('old:a', JSON.stringify({ cookie: cookieFor(-HOUR_MS), user: 'ada' }), { ttl: HOUR_MS });
  await call(store, 'set', 'a', await call(store, 'load', 'a'));
  assert.equal(Math.round(((await client.get('old:a'))?.ttl ?? 0) / HOUR_MS), 1);
});

test('parallel requests of one session write its new expiry once', async (t) => {
  controlTime(t, client, 'parallel:');
  const store = new KvraftSessionStore(client, { prefix: 'parallel:' });
  await call(store, 'set', 'a', { cookie: cookieFor(HOUR_MS) });
  const sessions = await Promise.all(Array.from({ length: 20 }, () => call(store, 'load', 'a')));
  const { mock } = t.mock.method(client, 'put');
  await Promise.all(sessions.map((session) => call(store, 'touch', 'a', session)));
  assert.equal(mock.callCount(), sessions.length, 'none of them retries');
});
