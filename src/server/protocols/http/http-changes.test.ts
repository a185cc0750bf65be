import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { limits } from '../../../common/limits.ts';
import { nodeClock } from '../../../base/node-clock.ts';
import { rangeOf } from '../../../api/transaction.ts';
import { GuardedStore } from '#test/support/server/service/access/guarded-store.js';
import { run } from '#test/support/state/kv.js';
import { bothWays as test } from '#test/support/server/listeners/threads/both-ways.js';
import { ManualClock } from '#test/support/server/protocols/text/connection.js';
import { fill, head, RawClient, start } from '#test/support/server/protocols/http/http.js';

/** Reads events as a browser does. */
class Events {
  readonly response: Response;
  readonly #chunks: AsyncIterator<Uint8Array>;
  #text = '';
  id = '';

  constructor(response: Response) {
    assert.equal(response.status, 200);
    assert.equal(response.headers.get('content-type'), 'text/event-stream');
    this.response = response;
    this.#chunks = (response.body as unknown as AsyncIterable<Uint8Array>)[Symbol.asyncIterator]();
  }

  /** Returns the next event that has data, or null at the end of the stream. */
  async next(): Promise<{ readonly type: string; readonly data: Record<string, unknown> } | null> {
    for (;;) {
      const end = this.#text.indexOf('\n\n');
      if (end === -1) {
        const chunk = await this.#chunks.next();
        if (chunk.done === true) return null;
        this.#text += Buffer.from(chunk.value).toString('latin1');
        continue;
      }
      const fields = this.#text.slice(0, end).split('\n');
      this.#text = this.#text.slice(end + 2);
      const valueOf = (name: string): string | undefined =>
        fields.find((field) => field.startsWith(`${name}: `))?.slice(name.length + 2);
      this.id = valueOf('id') ?? this.id;
      const data = valueOf('data');
      if (data !== undefined)
        return { type: valueOf('event') ?? '', data: JSON.parse(data) as Record<string, unknown> };
    }
  }

  async take(count: number): Promise<string[]> {
    const taken: string[] = [];
    while (taken.length < count) {
      const event = await this.next();
      assert.ok(event, `the stream ended after ${taken.join(', ')}`);
      const { key = '', value = '' } = event.data;
      taken.push([event.type, key, value].filter((part) => part !== '').join(' '));
    }
    return taken;
  }

  close(): Promise<unknown> {
    return Promise.resolve(this.#chunks.return?.());
  }
}

async function open(t: TestContext, options: Parameters<typeof start>[1] = {}) {
  const running = await start(t, options);
  const follow = async (query = '', headers: Record<string, string> = {}): Promise<Events> => {
    const events = new Events(await running.ask('GET', `/v1/changes${query}`, { headers }));
    t.after(() => events.close());
    return events;
  };
  return { ...running, follow };
}

test('a stream delivers each change to its keys once, in order, and resumes after a disconnect', async (t) => {
  const { ask, follow } = await open(t);
  const events = await follow('?prefix=a/&prefix=b%FF&values=text');
  await ask('PUT', '/v1/keys/a/1', { body: 'x\n\nid: 7' });
  await ask('PUT', '/v1/keys/c', { body: 'of others' });
  await ask('PUT', '/v1/keys/b%ff', { body: 'y' });
  await ask('DELETE', '/v1/keys/a/1');
  assert.deepEqual(await events.take(3), ['put a%2F1 x\n\nid: 7', 'put b%FF y', 'delete a%2F1']);
  await events.close();
  await ask('PUT', '/v1/keys/a/2', { body: 'missed' });
  const again = await follow('?prefix=a/&values=base64', { 'last-event-id': events.id });
  const event = await again.next();
  assert.deepEqual(event, { type: 'put', data: { key: 'a%2F2', version: 5, base64: 'bWlzc2Vk' } });
  const fromStart = await follow('?from=1');
  assert.deepEqual(await fromStart.take(5), ['put a%2F1', 'put c', 'put b%FF', 'delete a%2F1', 'put a%2F2']);
});

test('a stream includes previous values on request', async (t) => {
  const { ask, follow } = await open(t);
  for (const body of ['x', 'y']) await ask('PUT', '/v1/keys/a', { body });
  await ask('DELETE', '/v1/keys/a');
  const events = await follow('?from=1&values=text&previous=true');
  const reported = [await events.next(), await events.next(), await events.next()];
  assert.deepEqual(
    reported.map((event) => event?.data),
    [
      { key: 'a', version: 1, value: 'x', previous: null },
      { key: 'a', version: 2, value: 'y', previous: { version: 1, value: 'x' } },
      { key: 'a', version: 3, previous: { version: 2, value: 'y' } },
    ],
  );
});

test('a summary lists all changes if there are few, and only the newest otherwise', async (t) => {
  const { follow, service } = await open(t);
  for (const key of ['a/1', 'a/1', 'a/2', 'b', 'b1', 'b2', 'b1', 'b3']) fill(service, [key]);
  const events = await follow('?from=1&newest=3&prefix=a/&prefix=b');
  const listed = (event: Awaited<ReturnType<Events['next']>>): unknown[] => {
    assert.ok(event);
    const { prefix, changes, newest } = event.data;
    const keys = (newest as { key: string; version: number }[]).map(({ key, version }) => [key, version]);
    return [event.type, prefix, changes, ...keys];
  };
  assert.deepEqual(listed(await events.next()), [
    'summary',
    'a%2F',
    3,
    ['a%2F1', 1],
    ['a%2F1', 2],
    ['a%2F2', 3],
  ]);
  assert.equal(events.id, '', 'the second summary is still pending');
  // A client that watches one key sees its changes, however many other keys with that prefix change.
  assert.deepEqual(listed(await events.next()), [
    ...['summary', 'b', 5],
    ...[
      ['b', 4],
      ['b2', 6],
      ['b1', 7],
      ['b3', 8],
    ],
  ]);
  await events.close();
  fill(service, ['b1']);
  const again = await follow('?newest=3', { 'last-event-id': events.id });
  assert.deepEqual(listed(await again.next()), ['summary', '', 1, ['b1', 9]]);
});

test('summaries truncate large values', async (t) => {
  const { follow, service } = await open(t);
  fill(service, ['short'], Buffer.from('all of it'));
  fill(service, ['text'], Buffer.from(`x${'é'.repeat(150)}`));
  fill(service, ['bytes'], Buffer.alloc(1_000, 0xff));
  const events = await follow('?from=1&newest=3&values=text');
  // `Events` decodes each byte as one character.
  const readAs = (text: string): string => Buffer.from(text).toString('latin1');
  assert.deepEqual((await events.next())?.data['newest'], [
    { type: 'put', key: 'short', version: 1, value: 'all of it' },
    { type: 'put', key: 'text', version: 2, value: readAs(`x${'é'.repeat(99)}`), bytes: 301 },
    {
      type: 'put',
      key: 'bytes',
      version: 3,
      base64: Buffer.alloc(200, 0xff).toString('base64'),
      bytes: 1_000,
    },
  ]);
});

test('summaries include the age of changes on request', async (t) => {
  const { follow, service } = await open(t);
  fill(service, ['a']);
  service.stampMs += 500;
  fill(service, ['b']);
  service.stampMs += 1_000;
  const events = await follow('?from=1&newest=3&ago=true');
  assert.deepEqual((await events.next())?.data['newest'], [
    { type: 'put', key: 'a', version: 1, ago: 1_500 },
    { type: 'put', key: 'b', version: 2, ago: 1_000 },
  ]);
});

test('a large backlog is summarized in chunks without pauses', async (t) => {
  const { follow, service } = await open(t);
  fill(
    service,
    Array.from({ length: 20_000 }, (_, i) => `key ${i}`),
  );
  const events = await follow('?from=1&newest=1&every=10000');
  const counts = [await events.next(), await events.next()].map((event) => event?.data['changes']);
  assert.deepEqual([counts.length, Number(counts[0]) + Number(counts[1])], [2, 20_000]);
  assert.equal(events.id, '20000');
});

test('an invalid request is rejected before the stream starts', async (t) => {
  const { ask } = await open(t);
  const refused: [query: string, headers: Record<string, string>, text: RegExp][] = [
    ['?from=0', {}, /from must be a version/],
    ['?form=1', {}, /this request accepts prefix, from, values, previous, newest, every, ago/],
    ['?every=7', {}, /every must be a number of milliseconds from 50 to 10000, not 7/],
    ['', { 'last-event-id': 'x' }, /Last-Event-ID must be the id of an event, not x/],
    ['?newest=0', {}, /newest must be a number of changes from 1 to 100, not 0/],
    ['?newest=5&previous=true', {}, /summaries do not include previous values/],
    ['?ago=true', {}, /ago applies only to summaries/],
    [`?${'prefix=a&'.repeat(100)}prefix=a`, {}, /at most 100 prefixes/],
  ];
  for (const [query, headers, text] of refused) {
    const response = await ask('GET', `/v1/changes${query}`, { headers });
    assert.deepEqual([response.status, text.test(await response.text())], [400, true], query);
  }
  assert.equal((await ask('HEAD', '/v1/changes')).status, 200);
});

test('a client that resumes from a compacted version or another cluster gets a lost event, and the stream continues', async (t) => {
  const { ask, follow, service } = await open(t);
  // Watches can read the latest changes even after a compaction.
  const long = Buffer.alloc(1_000_000);
  for (let i = 0; i < 100; i++) fill(service, ['long'], long);
  run(service.machine, { command: 'compact', version: service.machine.version }, service.stampMs);
  for (const id of ['1', '1000000']) {
    const events = await follow('', { 'last-event-id': id });
    const lost = await events.next();
    assert.deepEqual(
      [lost?.type, lost?.data['code'], events.id],
      ['lost', 'COMPACTED', String(service.machine.version)],
    );
    await ask('PUT', '/v1/keys/new', { body: 'v' });
    assert.deepEqual(await events.take(1), ['put new']);
  }
});

test('a stream includes only keys that its user can read, and ends when the user loses access', async (t) => {
  const store = new GuardedStore(nodeClock);
  const { ask, follow } = await open(t, { store });
  const as = (user: string, password: string): Record<string, string> => ({
    authorization: `Basic ${Buffer.from(`${user}:${password}`).toString('base64')}`,
  });
  const ada = as('ada', 'secret');
  const app = as('app', 'pässword');
  const put = (key: string): Promise<Response> => ask('PUT', `/v1/keys/${key}`, { headers: ada, body: 'v' });
  assert.equal((await ask('GET', '/v1/changes')).status, 401);
  const all = await follow('', ada);
  const some = await follow('', app);
  for (const key of ['secrets/a', 'config/a', 'app/1', 'app/1']) await put(key);
  assert.deepEqual(await all.take(4), ['put secrets%2Fa', 'put config%2Fa', 'put app%2F1', 'put app%2F1']);
  assert.deepEqual(await some.take(3), ['put config%2Fa', 'put app%2F1', 'put app%2F1']);
  const counted = async (headers: Record<string, string>): Promise<unknown> =>
    (await (await follow('?from=1&newest=1', headers)).next())?.data['changes'];
  assert.deepEqual([await counted(ada), await counted(app)], [4, 3]);
  const { id } = some;
  const before = await follow('?from=1&previous=true', app);
  const previous = [await before.next(), await before.next(), await before.next()];
  assert.deepEqual(
    previous.map((event) => event?.data['previous']),
    [null, null, { version: 3 }],
    'also with previous values',
  );

  store.change({ action: 'set-role', role: 'app', grants: { read: ['app/'], write: [], manage: [] } });
  await put('app/2');
  assert.equal((await some.next())?.type, 'lost', 'the read scope of the user has changed');
  await put('config/b');
  await put('app/3');
  assert.deepEqual(await some.take(1), ['put app%2F3']);
  const again = await follow('', { ...app, 'last-event-id': id });
  assert.equal((await again.next())?.type, 'lost', 'also after reconnecting');

  store.change({ action: 'remove-user', user: 'app' });
  await put('app/4');
  assert.equal((await some.next())?.data['code'], 'UNAUTHENTICATED');
  assert.equal(await some.next(), null);
  assert.deepEqual(await all.take(1), ['put app%2F2']);
});

test('no stream is kept for a client that disconnects during authentication', async (t) => {
  const store = new GuardedStore(nodeClock);
  const { listener, admission } = await open(t, { store });
  const enter = store.gate.enter.bind(store.gate);
  const asked = new Promise<Parameters<typeof enter>>((resolve) => {
    store.gate.enter = (...call) => resolve(call);
  });
  const client = new RawClient(listener.port);
  client.send(head('GET', '/v1/changes', `Authorization: Basic ${btoa('ada:secret')}`));
  const [principal, credentials, deadlineMs, done] = await asked;
  client.socket.resetAndDestroy();
  while (admission.connections > 0) await new Promise(setImmediate);
  done(await new Promise((resolve) => enter(principal, credentials, deadlineMs, resolve)));
  await new Promise((resolve) => store.service.readBarrier(deadlineMs, resolve));
  assert.equal(store.service.watch.count, 0);
});

test('a client that does not read uses little memory and is disconnected', async (t) => {
  const clock = new ManualClock();
  const { listener, service, admission } = await open(t, { clock });
  const client = new RawClient(listener.port);
  client.send(head('GET', '/v1/changes?values=text'));
  t.after(() => client.socket.destroy());
  await client.expect(/id: 0\n\n/);
  client.socket.pause();
  const value = Buffer.alloc(200_000, 'v');
  for (let i = 0; i < 200; i++) {
    fill(service, ['k'], value);
    clock.advance(100);
    await new Promise(setImmediate);
  }
  assert.ok(admission.inFlightBytes > 0);
  assert.ok(admission.inFlightBytes < 2_000_000, `${admission.inFlightBytes} bytes are held`);
  while (admission.connections > 0) {
    clock.advance(1_000);
    await new Promise(setImmediate);
  }
  assert.equal(admission.inFlightBytes, 0);
});

test('changes that accumulate during the pause are sent in one batch', async (t) => {
  const clock = new ManualClock();
  const { listener, service } = await open(t, { clock });
  const client = new RawClient(listener.port);
  t.after(() => client.socket.destroy());
  client.send(head('GET', '/v1/changes?every=1000'));
  await client.expect(/id: 0\n\n/);
  for (let ms = 0; ms < 2_000; ms += 50) {
    fill(service, ['k']);
    clock.advance(50);
    await new Promise(setImmediate);
  }
  await client.expect(/id: 21\n/);
  const chunks = client.received.match(/^[0-9a-f]+\r$/gm) ?? [];
  assert.ok(chunks.length <= 4, `${chunks.length} chunks`);
});

for (const valueBytes of [200_000, 1_000_000])
  test(`a slow client that resumes reading before it is disconnected gets a slow event and misses no change of ${valueBytes} bytes`, async (t) => {
    const clock = new ManualClock();
    const { listener, service, follow } = await open(t, { clock });
    const client = new RawClient(listener.port);
    client.send(head('GET', '/v1/changes?values=text'));
    await client.expect(/id: 0\n\n/);
    client.socket.pause();
    const value = Buffer.alloc(valueBytes, 'v');
    // Write more than the kernel buffers for a connection.
    const count = 20_000_000 / valueBytes;
    for (let i = 0; i < 100; i++) {
      if (i < count) fill(service, ['k'], value);
      clock.advance(100);
      await new Promise(setImmediate);
    }
    while (service.watch.count > 0) {
      clock.advance(500);
      await new Promise(setImmediate);
    }
    assert.ok(clock.monotonicMs() >= 30_000, 'the stream ends at the second heartbeat, or later');
    fill(service, ['later']);
    client.socket.resume();
    // The rest of a large value is encoded in later turns of the clock.
    const turns = setInterval(() => clock.advance(0), 1);
    t.after(() => clearInterval(turns));
    await client.expect(/\n\n(\r\n\w+\r\n)?event: slow\ndata: \{"code":"TIMEOUT",.*\n\n\r\n0\r\n\r\n$/);
    const id = [...client.received.matchAll(/^id: (\d+)$/gm)].at(-1)?.[1] ?? '';
    assert.ok(Number(id) < count, `the last event id was ${id}`);
    client.socket.destroy();
    const again = (await follow('', { 'last-event-id': id })).next();
    let isTold = false;
    void again.then(() => (isTold = true));
    while (!isTold) {
      clock.advance(50);
      await new Promise(setImmediate);
    }
    assert.equal((await again)?.data['version'], Number(id) + 1);
  });

test('large values arrive whole and in order, in events, lists and the history', async (t) => {
  const { service, follow, ask } = await open(t);
  const [first, second] = ['\0"'.repeat(300_000), '\n'.repeat(400_000)];
  for (const value of [first, second, 'small']) fill(service, ['k'], Buffer.from(value));
  fill(service, ['large'], Buffer.from(first));
  const events = await follow('?prefix=k&from=1&values=text&previous=true');
  for (const expected of [
    { version: 1, value: first, previous: null },
    { version: 2, value: second, previous: { version: 1, value: first } },
    { version: 3, value: 'small', previous: { version: 2, value: second } },
  ])
    assert.deepEqual((await events.next())?.data, { key: 'k', ...expected });
  assert.deepEqual(await (await ask('GET', '/v1/keys?prefix=large&values=base64')).json(), {
    keys: [{ key: 'large', version: 4, base64: btoa(first) }],
    next: null,
  });
  assert.partialDeepStrictEqual(await (await ask('GET', '/v1/history/k?before=3&values=text')).json(), {
    changes: [{ version: 2, value: second, previous: { value: first } }],
  });
});

test('idle streams receive heartbeats, and end when the server stops', async (t) => {
  const clock = new ManualClock();
  const { listener } = await start(t, { clock });
  const clients = Array.from({ length: 20 }, () => new RawClient(listener.port));
  for (const client of clients) client.send(head('GET', '/v1/changes'));
  await Promise.all(clients.map((client) => client.expect(/id: 0\n\n/)));
  for (let ms = 0; ms < 30_000; ms += 500) {
    clock.advance(500);
    await new Promise(setImmediate);
  }
  await Promise.all(clients.map((client) => client.expect(/\n:\n\n/)));
  const stopped = new Promise<void>((resolve) => listener.stop(resolve));
  await Promise.all(clients.map(({ closed }) => closed));
  await stopped;
});

test('an idle stream gets a new id after many other changes', async (t) => {
  const { listener, service } = await start(t);
  const client = new RawClient(listener.port);
  t.after(() => client.socket.destroy());
  client.send(head('GET', '/v1/changes?prefix=idle'));
  await client.expect(/id: 0\n\n/);
  fill(
    service,
    Array.from({ length: 5_000 }, (_, i) => `other/${i}`),
  );
  await client.expect(/id: 5000\n\n/);
});

test('each prefix of a stream counts toward the limit of the server', async (t) => {
  const { ask, follow, service } = await open(t);
  for (let i = 2; i < limits.watchesMax; i++)
    service.watch.onNextChange(service.self, rangeOf('idle'), 0, () => undefined);
  const refused = await ask('GET', '/v1/changes?prefix=a&prefix=b&prefix=c');
  assert.deepEqual([refused.status, /too many watches/.test(await refused.text())], [503, true]);
  assert.equal((await ask('HEAD', '/v1/changes')).status, 200);
  await follow('?prefix=a&prefix=b');
  assert.equal(service.watch.count, limits.watchesMax);
});

test('a stream ends when the leader is lost, and resumes without a gap', async (t) => {
  const { follow, ask, service } = await open(t);
  const events = await follow('?values=text');
  await ask('PUT', '/v1/keys/a', { body: '1' });
  await events.take(1);
  service.loseLeader();
  const last = await events.next();
  assert.deepEqual(
    [last?.type, last?.data['code'], await events.next()],
    ['unavailable', 'NOT_LEADER', null],
  );
  assert.equal(service.watch.count, 0);
  service.findLeader();
  await ask('PUT', '/v1/keys/b', { body: '2' });
  assert.deepEqual(await (await follow('?values=text', { 'last-event-id': events.id })).take(1), ['put b 2']);
});

test('a client that reconnects leaves no additional heartbeat timer behind', async (t) => {
  const clock = new ManualClock();
  const { listener, service } = await start(t, { clock });
  const connect = async (): Promise<RawClient> => {
    const client = new RawClient(listener.port);
    client.send(head('GET', '/v1/changes'));
    await client.expect(/id: 0/);
    return client;
  };
  const setTimer = t.mock.method(clock, 'setTimer');
  for (let i = 0; i < 3; i++) {
    (await connect()).socket.destroy();
    while (service.watch.count > 0) await new Promise(setImmediate);
  }
  const client = await connect();
  setTimer.mock.resetCalls();
  clock.advance(500);
  assert.equal(setTimer.mock.calls.filter(({ arguments: [delayMs] }) => delayMs === 500).length, 1);
  client.socket.destroy();
});
