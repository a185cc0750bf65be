import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { after, test } from 'node:test';
import session, { type SessionData } from 'express-session';
import { startTestCluster } from '../../verification/testing/index.ts';
import { KvraftSessionStore } from './express-session.ts';

const cluster = await startTestCluster({ servers: 3 });
const client = await cluster.client();
const store = new KvraftSessionStore(client);
const middleware = session({
  store,
  secret: 'secret',
  resave: false,
  saveUninitialized: false,
  cookie: { maxAge: 60_000 },
});

type Fields = Record<string, unknown>;
type Work = (session: session.Session & Partial<SessionData> & Fields) => unknown;

/** The session handler for each pending request, by path. */
const works = new Map<string, Work>();
const server = createServer((request, response) => {
  void middleware(request as never, response as never, async () => {
    const { session } = request as IncomingMessage & { session: Parameters<Work>[0] };
    const result = await works.get(request.url ?? '')?.(session);
    response.end(JSON.stringify(result ?? null));
  });
}).listen(0, '127.0.0.1');
await once(server, 'listening');
after(async () => {
  server.closeAllConnections();
  server.close();
  await cluster.close();
});

/** An HTTP client that keeps its session cookie. */
class Browser {
  #cookie = '';
  #requests = 0;

  /** Sends a request that runs `work` on this browser's session. */
  async request(work: Work): Promise<unknown> {
    const path = `/${this.#requests++}/${Math.random()}`;
    works.set(path, work);
    const { port } = server.address() as AddressInfo;
    const response = await fetch(`http://127.0.0.1:${port}${path}`, { headers: { cookie: this.#cookie } });
    this.#cookie = response.headers.get('set-cookie')?.split(';')[0] ?? this.#cookie;
    return response.json();
  }
}

/** Starts a request that loads its session and then pauses. The returned function lets it finish. */
async function slowly(browser: Browser, work: Work): Promise<() => Promise<unknown>> {
  let resume = (): void => undefined;
  const resumed = new Promise<void>((resolve) => (resume = resolve));
  let hasBegun = (): void => undefined;
  const begun = new Promise<void>((resolve) => (hasBegun = resolve));
  const answer = browser.request(async (session) => {
    hasBegun();
    await resumed;
    return work(session);
  });
  await begun;
  return () => {
    resume();
    return answer;
  };
}

const fieldsOf: Work = ({ user, cart }) => ({ user, cart });

test('concurrent requests in one session keep each other’s changes across a leader failure', async () => {
  const browser = new Browser();
  await browser.request((session) => Object.assign(session, { user: 'ada', cart: { tea: 1 } }) && null);
  const finish = await slowly(browser, (session) => {
    (session['cart'] as Fields)['milk'] = 2;
  });
  cluster.crash(await cluster.leader());
  await browser.request((session) => {
    session['user'] = 'ada l.';
    (session['cart'] as Fields)['bread'] = 3;
  });
  await finish();
  assert.deepEqual(await browser.request(fieldsOf), { user: 'ada l.', cart: { tea: 1, milk: 2, bread: 3 } });
  for (const server of [0, 1, 2]) if (!cluster.isUp(server)) cluster.restart(server);
});

test('requests that finish after a logout do not recreate the session', async () => {
  const browser = new Browser();
  await browser.request((session) => Object.assign(session, { user: 'ada' }) && null);
  const finish = [
    await slowly(browser, (session) => Object.assign(session, { cart: {} }) && null),
    await slowly(browser, () => null),
  ];
  await browser.request((session) => new Promise((resolve) => session.destroy(resolve)));
  for (const each of finish) await each();
  assert.deepEqual(await browser.request(fieldsOf), {});
  assert.equal(await new Promise((resolve) => store.length((_, length) => resolve(length))), 1);
});

test('each request extends the session to the lifetime of its cookie', async () => {
  const browser = new Browser();
  const id = (await browser.request((session) => Object.assign(session, { user: 'ada' }).id)) as string;
  assert.ok(((await client.get(`sess:${id}`))?.ttl ?? 0) > 50_000);
  await client.touch(`sess:${id}`, 10_000);
  await browser.request(() => null);
  assert.ok(((await client.get(`sess:${id}`))?.ttl ?? 0) > 50_000);
  await new Promise((resolve) => store.clear(resolve));
  assert.deepEqual(await browser.request(fieldsOf), {});
});
