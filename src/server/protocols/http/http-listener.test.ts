import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { KvraftError } from '../../../common/errors.ts';
import { limits } from '../../../common/limits.ts';
import { fill, head, RawClient, start } from '#test/support/server/protocols/http/http.js';
import { ManualClock } from '#test/support/server/protocols/text/connection.js';
import { bothWays as test } from '#test/support/server/listeners/threads/both-ways.js';

const MIB = 1_024 * 1_024;

test('a binary value is returned unchanged, with its version', async (t) => {
  const { ask } = await start(t);
  const value = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte));
  const written = await ask('PUT', '/v1/keys/a/b%20%00%ff?ttl=60', { body: value });
  assert.deepEqual([written.status, written.headers.get('etag')], [201, '"1"']);
  const read = await ask('GET', '/v1/keys/a/b%20%00%FF');
  assert.deepEqual([read.status, read.headers.get('etag')], [200, '"1"']);
  assert.equal(read.headers.get('kvraft-ttl'), '60');
  assert.deepEqual(Buffer.from(await read.arrayBuffer()), value);
  const asked = await ask('HEAD', '/v1/keys/a/b%20%00%ff');
  assert.deepEqual([asked.status, asked.headers.get('content-length')], [200, '256']);
  assert.equal((await ask('DELETE', '/v1/keys/a/b%20%00%ff')).status, 204);
  for (const method of ['GET', 'HEAD', 'DELETE']) {
    assert.equal((await ask(method, '/v1/keys/a/b%20%00%ff')).status, 404, method);
  }
});

test('an invalid request is rejected with a reason and has no effect', async (t) => {
  const { ask, service } = await start(t);
  const refused: [
    method: string,
    path: string,
    headers: Record<string, string>,
    status: number,
    text: RegExp,
  ][] = [
    ['PUT', '/v1/keys/k?ttl=soon', {}, 400, /invalid ttl soon: a duration is a number above 0/],
    ['PUT', '/v1/keys/k?ttl=0', {}, 400, /above 0/],
    ['PUT', '/v1/keys/k?tll=5', {}, 400, /parameter tll=5; this request accepts ttl, lease/],
    ['PUT', '/v1/keys/k?ttl=5&ttl=6', {}, 400, /repeated query parameter ttl=6/],
    ['GET', '/v1/keys/k?consistency=maybe', {}, 400, /linearizable or stale, not maybe/],
    ['GET', '/v1/keys?limit=1001', {}, 400, /from 1 to 1000, not 1001/],
    ['DELETE', '/v1/keys/k?version=1', {}, 400, /parameter version=1; this request accepts nothing/],
    ['PUT', '/v1/keys/%zz', {}, 400, /two hexadecimal digits/],
    ['PUT', `/v1/keys/${'k'.repeat(251)}`, {}, 413, /a key of 251 bytes exceeds the limit of 250/],
    [
      'PUT',
      '/v1/keys/k',
      { 'If-Match': '1' },
      400,
      /If-Match must be \* or a list of quoted versions.*not 1/,
    ],
    ['PUT', '/v1/keys/k', { 'If-Match': '"1" 2' }, 400, /a list of quoted versions/],
    ['DELETE', '/v1/keys/k', { 'If-None-Match': '*, "1"' }, 400, /If-None-Match must be \* or a list/],
    ['PUT', '/v1/keys/k', { 'Content-Range': 'bytes 2-5/10' }, 400, /send the whole value/],
    ['PUT', '/v1/keys/k', { 'Content-Encoding': 'gzip' }, 415, /Content-Encoding gzip is not supported/],
    ['POST', '/v1/keys/k', {}, 405, /supports only GET, HEAD, PUT, DELETE/],
    ['PUT', '/v1/keys', {}, 405, /supports only GET/],
    ['PUT', '/v1/keys/', {}, 400, /a key must not be empty/],
    ['GET', '/v1/keys/', {}, 400, /to list keys, use \/v1\/keys without a trailing slash/],
    ['PUT', '/page', {}, 405, /supports only GET, HEAD/],
    ['GET', '/v1/keyss', {}, 404, /unknown path; the available paths are \/page, \/v1\/keys\/<key>/],
  ];
  for (const [method, path, headers, status, text] of refused) {
    const response = await ask(method, path, { headers });
    assert.equal(response.status, status, `${method} ${path}`);
    const { message, outcome } = (await response.json()) as { message: string; outcome: string };
    assert.match(message, text);
    assert.equal(outcome, 'not-applied');
  }
  assert.equal(service.machine.version, 0);
});

test('the server rejects unknown host names, to prevent DNS rebinding', async (t) => {
  const { listener, service } = await start(t);
  const statusFor = async (
    host: string,
    target = '/v1/keys/k',
    version = '1.1',
  ): Promise<string | undefined> => {
    const client = new RawClient(listener.port);
    client.send(`PUT ${target} HTTP/${version}\r\n${host}Content-Length: 0\r\nConnection: close\r\n\r\n`);
    await client.closed;
    return / (\d+) /.exec(client.received)?.[1];
  };
  const known = [
    ...[
      '127.0.0.1:8100',
      '10.0.0.10',
      '[::1]:8100',
      'localhost:8100',
      'LOCALHOST.',
      'kv.localhost',
      'kvraft:80',
    ],
    ...['kv.default.svc.cluster.local', 'kv.internal', 'KV-0.example.org:8100', 'kv-0.example.org.'],
  ];
  for (const host of known) assert.match((await statusFor(`Host: ${host}\r\n`)) ?? '', /^20[14]$/, host);
  assert.equal(await statusFor('', '/v1/keys/k', '1.0'), '204', 'browsers never omit the Host header');
  const { version } = service.machine;
  for (const host of [
    'example.org',
    'kv-0.example.org.evil.example',
    '1.evil.example:8100',
    'localhost.example',
  ])
    assert.equal(await statusFor(`Host: ${host}\r\n`), '421', host);
  assert.equal(await statusFor('Host: localhost\r\n', 'http://evil.example/v1/keys/k'), '421');
  assert.equal(await statusFor('Host: evil.example\r\n', 'http://localhost/v1/keys/k'), '204');
  assert.equal(service.machine.version, version + 1);
});

test('the server accepts absolute-form targets, which clients send to proxies', async (t) => {
  const { listener } = await start(t);
  const client = new RawClient(listener.port);
  client.send(
    `PUT http://localhost:8100/v1/keys/k?ttl=60 HTTP/1.1\r\nHost: localhost:8100\r\nContent-Length: 1\r\n\r\nv`,
  );
  client.send(head('GET', 'HTTP://localhost/v1/keys/k'));
  await client.expect(/ 201 [^]*Kvraft-Ttl: 60[^]*\r\n\r\nv$/i);
  client.send(head('GET', 'http://localhost'));
  await client.expect(/unknown path/);
  client.socket.destroy();
});

test('an unsupported transfer coding is rejected', async (t) => {
  const { listener, service } = await start(t);
  const client = new RawClient(listener.port);
  client.send(`${head('PUT', '/v1/keys/k', 'Transfer-Encoding: gzip, chunked')}0\r\n\r\n`);
  await client.expect(/^HTTP\/1.1 501 [^]*Transfer-Encoding must be chunked, not gzip/);
  assert.equal(service.machine.version, 0);
  client.socket.destroy();
});

test('no response can be served from a cache without revalidation', async (t) => {
  const { ask, listener } = await start(t);
  const cached = async (method: string, path: string, init: RequestInit = {}): Promise<string | null> =>
    (await ask(method, path, init)).headers.get('cache-control');
  const k = '/v1/keys/k';
  assert.equal(await cached('GET', k), 'no-store');
  assert.equal(await cached('PUT', k), 'no-store');
  // A value can be cached, but must be revalidated on every use.
  assert.equal(await cached('GET', k), 'no-cache');
  assert.equal(await cached('GET', k, { headers: { 'If-None-Match': '"1"' } }), 'no-cache');
  for (const path of ['/v1/keys', '/page', '/nothing', '/v1/keys/%zz'])
    assert.equal(await cached('GET', path), 'no-store');
  for (const method of ['POST', 'DELETE']) assert.equal(await cached(method, k), 'no-store');
  const client = new RawClient(listener.port);
  client.send('noise\r\n\r\n');
  await client.closed;
  assert.match(client.received, /Cache-Control: no-store/);
});

test('an error states whether the write was not applied or has an unknown outcome', async (t) => {
  const { ask, service } = await start(t, { silent: true });
  const fails = async (method: string, error: KvraftError): Promise<unknown[]> => {
    const asked = ask(method, '/v1/keys/k');
    while (service.isIdle) await new Promise(setImmediate);
    service.failOne(error);
    const response = await asked;
    return [response.status, response.headers.get('retry-after'), await response.json()];
  };
  const unsure = new KvraftError('TIMEOUT', 'no majority', { outcome: 'unknown' });
  const unknown = { code: 'TIMEOUT', message: 'no majority', outcome: 'unknown' };
  assert.deepEqual(await fails('PUT', unsure), [504, null, unknown]);
  const full = new KvraftError('NO_SPACE', 'the disk is full');
  const surely = { code: 'NO_SPACE', message: 'the disk is full', outcome: 'not-applied' };
  for (const method of ['DELETE', 'GET']) assert.deepEqual(await fails(method, full), [503, '1', surely]);
});

test('a stale read needs no majority', async (t) => {
  const { ask, service } = await start(t, { silent: true });
  fill(service, ['k']);
  assert.equal(await (await ask('GET', '/v1/keys/k?consistency=stale')).text(), 'v');
  const list = await ask('GET', '/v1/keys?consistency=stale');
  assert.deepEqual(await list.json(), { keys: [{ key: 'k', version: 1 }], next: null });
});

test('values up to the size limit are accepted, and larger ones are rejected with any transfer encoding', async (t) => {
  const { ask, admission, service } = await start(t);
  const value = Buffer.alloc(limits.valueBytesMax, 'v');
  const inParts = (size: number): RequestInit => ({
    body: new Blob([Buffer.alloc(size, 'v')]).stream(),
    duplex: 'half',
  });
  assert.equal((await ask('PUT', '/v1/keys/whole', { body: value })).status, 201);
  assert.equal((await ask('PUT', '/v1/keys/parts', inParts(value.length))).status, 201);
  for (const key of ['whole', 'parts']) {
    assert.deepEqual(Buffer.from(await (await ask('GET', `/v1/keys/${key}`)).arrayBuffer()), value);
  }
  for (const init of [{ body: Buffer.alloc(value.length + 1) }, inParts(value.length + 1)]) {
    const response = await ask('PUT', '/v1/keys/larger', init);
    assert.equal(response.status, 413);
    assert.match(await response.text(), /exceeds the limit of 1048576 bytes/);
  }
  assert.equal(service.machine.keyCount, 2);
  while (admission.inFlightBytes > 0) await new Promise(setImmediate);
});

interface List {
  readonly keys: readonly { readonly key: string; readonly version: number }[];
  readonly next: string | null;
}

test('a list returns the keys with a prefix in pages, percent-encoded', async (t) => {
  const { ask, service } = await start(t);
  const keys = Array.from({ length: 2_500 }, (_, i) => `log/${String(i).padStart(4, '0')} \xff`);
  fill(service, ['a', ...keys, 'lof', 'lp']);
  const list = async (query: string): Promise<List> =>
    (await (await ask('GET', `/v1/keys?${query}`)).json()) as List;
  const listed: string[] = [];
  let pages = 0;
  for (let start: string | null = ''; start !== null; pages++) {
    const page: List = await list(`prefix=log/&start=${start}`);
    listed.push(...page.keys.map(({ key }) => key));
    start = page.next;
  }
  assert.equal(pages, 3);
  assert.deepEqual(
    listed,
    keys.map((_, i) => `log%2F${String(i).padStart(4, '0')}%20%FF`),
  );
  assert.equal(await (await ask('GET', `/v1/keys/${listed[0]}`)).text(), 'v');
  assert.deepEqual(await list('limit=1'), { keys: [{ key: 'a', version: 1 }], next: 'a%00' });
  assert.deepEqual(await list('prefix=lo%66'), { keys: [{ key: 'lof', version: 2_502 }], next: null });
  assert.deepEqual(await list('prefix=nothing+here'), { keys: [], next: null });
  fill(service, ['z1', 'z2', 'z3'], Buffer.alloc(limits.valueBytesMax));
  const long = await list('prefix=z');
  assert.deepEqual([long.keys.length, long.next], [3, null], 'value sizes do not affect paging');
});

test('a client that disconnects leaks no resources', async (t) => {
  const { listener, service, admission, ask } = await start(t, { silent: true });
  const client = new RawClient(listener.port);
  client.send(`${head('PUT', '/v1/keys/k', 'Content-Length: 1')}x`);
  while (service.isIdle) await new Promise(setImmediate);
  client.socket.resetAndDestroy();
  while (admission.connections > 0) await new Promise(setImmediate);
  service.finishOne();
  assert.equal(await (await ask('GET', '/v1/keys/k?consistency=stale')).text(), 'x');
  while (admission.inFlightBytes > 0) await new Promise(setImmediate);
});

test('pipelined requests are executed and answered in order', async (t) => {
  const { listener } = await start(t);
  const client = new RawClient(listener.port);
  const requests = Array.from({ length: 10 }, (_, i) =>
    [`${head('PUT', '/v1/keys/k', 'Content-Length: 1')}${i}`, head('GET', '/v1/keys/k')].join(''),
  );
  client.send(requests.join(''));
  await client.expect(/\r\n\r\n9$/);
  const answers = [...client.received.matchAll(/ 200 OK[^]*?\r\n\r\n(.)/g)].map(([, value]) => value);
  assert.equal(answers.join(''), '0123456789');
  client.socket.destroy();
});

test('a client that pipelines too many requests is disconnected', async (t) => {
  const { listener, service, admission } = await start(t, { silent: true });
  const client = new RawClient(listener.port);
  client.send(head('GET', '/v1/keys/k').repeat(10_000));
  await client.closed;
  while (service.isIdle || admission.connections > 0) await new Promise(setImmediate);
  assert.equal(service.waitingReads, 1);
  service.finishOne();
  assert.equal(service.waitingReads, 0, 'no further requests run for a disconnected client');
  assert.deepEqual([admission.connections, admission.inFlightBytes], [0, 0]);
});

test('malformed input gets an error, and a truncated request has no effect', async (t) => {
  const { listener, service, admission, ask } = await start(t);
  for (const noise of [
    '\0\x01\x02\r\n\r\n',
    'set k 0 1\r\nx\r\n',
    `GET / HTTP/1.1\r\nX: ${'x'.repeat(100_000)}\r\n\r\n`,
  ]) {
    const client = new RawClient(listener.port);
    client.send(noise);
    await client.closed;
    assert.match(client.received, /^HTTP\/1.1 4\d\d /);
  }
  const client = new RawClient(listener.port);
  client.send(`${head('PUT', '/v1/keys/k', 'Content-Length: 1000')}half`);
  while (admission.inFlightBytes < 1_000) await new Promise(setImmediate);
  client.socket.destroy();
  while (admission.inFlightBytes > 0) await new Promise(setImmediate);
  assert.equal((await ask('GET', '/v1/keys/k')).status, 404);
  assert.equal(service.machine.version, 0);
});

test('a parse error after a request is not sent as the response to that request', async (t) => {
  const { listener, service } = await start(t, { silent: true });
  const client = new RawClient(listener.port);
  client.send(`${head('PUT', '/v1/keys/k', 'Content-Length: 1')}xnoise\r\n\r\n`);
  while (service.isIdle) await new Promise(setImmediate);
  service.finishOne();
  await client.closed;
  assert.deepEqual(client.received.match(/HTTP\/1.1 \d+/g), ['HTTP/1.1 201']);
});

test('a client that half-closes gets responses to all complete requests', async (t) => {
  const { listener } = await start(t);
  const statuses = async (asked: string): Promise<string> => {
    const client = new RawClient(listener.port);
    client.socket.end(asked);
    await client.closed;
    return [...client.received.matchAll(/HTTP\/1.1 (\d+)/g)].map(([, status]) => status).join(' ');
  };
  const put = head('PUT', '/v1/keys/k', 'Content-Length: 1');
  assert.equal(await statuses(head('GET', '/page')), '200');
  assert.equal(await statuses(`${put}x${head('GET', '/v1/keys/k')}${head('GET', '/page')}`), '201 200 200');
  assert.equal(await statuses(head('PUT', '/v1/keys/k', 'Transfer-Encoding: gzip')), '501');
  assert.equal(await statuses(`${put}x${put}`), '204');
  assert.equal(await statuses(`${head('PUT', '/v1/keys/k', 'Content-Length: 100000')}half`), '');
  assert.equal(await statuses(head('GET', '/v1/changes')), '200', 'a stream ends');
});

const LARGE_LIST = '/v1/keys?values=text';
const largeValue = Buffer.alloc(MIB);

test('a list with a large value arrives whole after a half-close, and so do the next responses', async (t) => {
  const { listener, service } = await start(t);
  fill(service, ['k'], largeValue);
  const client = new RawClient(listener.port);
  client.socket.end(head('GET', LARGE_LIST) + head('HEAD', LARGE_LIST) + head('GET', '/page'));
  await client.closed;
  const responses = client.received.split('HTTP/1.1 200').slice(1);
  assert.equal(responses.length, 3);
  const body = responses[0]!.replaceAll(/\r\n\w+\r\n/g, '');
  assert.equal(body.split('\\u0000').length - 1, largeValue.length);
  assert.ok(responses[0]!.endsWith('"next":null}\n\r\n0\r\n\r\n'));
  assert.doesNotMatch(responses[1]!, /keys/);
});

test('unread lists with a large value count towards the memory, until their clients disconnect', async (t) => {
  const { service, admission, ask } = await start(t, { inFlightBytesMax: MIB / 2 });
  fill(service, ['k'], largeValue);
  const responses = await Promise.all(Array.from({ length: 10 }, () => ask('GET', LARGE_LIST)));
  assert.deepEqual(
    responses.map(({ status }) => status).sort((a, b) => a - b),
    [200, ...Array<number>(9).fill(503)],
  );
  await Promise.all(responses.map(async ({ body }) => body?.cancel()));
  while (admission.inFlightBytes > 0) await new Promise(setImmediate);
});

test('a server that stops finishes a list with a large value', async (t) => {
  const { listener, service, ask } = await start(t);
  fill(service, ['k'], largeValue);
  const response = await ask('GET', LARGE_LIST);
  const stopped = new Promise<void>((resolve) => listener.stop(resolve));
  assert.partialDeepStrictEqual(await response.json(), { keys: [{ value: largeValue.toString() }] });
  await stopped;
});

test('a client that does not finish its request in time is disconnected', async (t) => {
  const { listener, admission } = await start(t, { receiveMsMax: 100 });
  const [silent, slow, slower] = ['', 'GET / HT', head('PUT', '/v1/keys/k', 'Content-Length: 9')].map(
    (text) => {
      const client = new RawClient(listener.port);
      client.send(text);
      return client;
    },
  ) as [RawClient, RawClient, RawClient];
  await Promise.all([silent.closed, slow.closed, slower.closed]);
  assert.match(slow.received, /^HTTP\/1.1 408 /);
  while (admission.connections > 0) await new Promise(setImmediate);
  assert.equal(admission.inFlightBytes, 0);
});

test('at its memory limit, the server rejects key requests, serves status pages and disconnects slow clients', async (t) => {
  const clock = new ManualClock();
  const { listener, ask, admission } = await start(t, { clock, inFlightBytesMax: 1_000 });
  const slow = new RawClient(listener.port);
  slow.send(`${head('PUT', '/v1/keys/k', 'Content-Length: 2000')}half`);
  while (!admission.underPressure) await new Promise(setImmediate);
  for (const method of ['PUT', 'GET']) assert.equal((await ask(method, '/v1/keys/k')).status, 503);
  assert.equal(await (await ask('GET', '/page')).text(), '{"page":1}\n');
  for (let i = 0; i < 12; i++) clock.advance(1_000);
  await slow.closed;
  while (admission.underPressure) await new Promise(setImmediate);
  assert.equal((await ask('PUT', '/v1/keys/k')).status, 201);
});

test('at its memory limit, the server keeps a client that reads slowly and disconnects one that does not read', async (t) => {
  const clock = new ManualClock();
  const { listener, service, admission } = await start(t, { clock, inFlightBytesMax: 40 * MIB });
  const value = Buffer.alloc(16 * MIB, 'v');
  service.machine.get = () => ({ value, version: 1, flags: 0, expiresAtMs: 0, lease: 0, marks: 0 });
  const asking = async (): Promise<Socket> => {
    const before = admission.inFlightBytes;
    const socket = connect({ port: listener.port, host: '127.0.0.1' }).on('error', () => undefined);
    socket.pause().write(head('GET', '/v1/keys/k'));
    t.after(() => socket.destroy());
    while (admission.inFlightBytes < before + MIB) await new Promise(setImmediate);
    return socket;
  };
  // Simulate other clients that use the remaining memory.
  const [slow, never] = [await asking(), await asking()];
  admission.adjust(30 * MIB, 30 * MIB);
  let bytes = 0;
  const takeMore = async (): Promise<void> => {
    const held = admission.inFlightBytes;
    while (admission.inFlightBytes === held && !slow.closed) {
      bytes += (slow.read() as Buffer | null)?.length ?? 0;
      await new Promise(setImmediate);
    }
  };
  for (let second = 0; second < 5; second++) {
    await takeMore();
    clock.idle(1_000);
  }
  while (admission.connections === 2) await new Promise(setImmediate);
  await once(never.resume(), 'close');
  slow.on('data', (chunk) => (bytes += chunk.length)).resume();
  while (bytes < value.length && !slow.closed) await new Promise(setImmediate);
  assert.ok(bytes >= value.length, `${bytes} bytes were received`);
});

test('requests with large, small and empty bodies can be pipelined, whether or not their bodies are read', async (t) => {
  const { listener } = await start(t);
  const client = new RawClient(listener.port);
  const lengths = [0, 1, 8_192, 8_193, 70_000, 1, 300_000, 0];
  for (const [at, length] of lengths.entries()) {
    const body = 'v'.repeat(length);
    const chunks = length === 0 ? '' : `${length.toString(16)}\r\n${body}\r\n`;
    client.send(head('PUT', '/nowhere', `Content-Length: ${length}`) + body);
    client.send(head('PUT', `/v1/keys/a${at}`, `Content-Length: ${length}`) + body);
    client.send(`${head('PUT', `/v1/keys/b${at}`, 'Transfer-Encoding: chunked')}${chunks}0\r\n\r\n`);
    client.send(head('GET', `/v1/keys/a${at}`) + head('GET', `/v1/keys/b${at}`));
  }
  client.send(head('GET', '/page'));
  await client.expect(/"page":1/);
  const statuses = [...client.received.matchAll(/HTTP\/1.1 (\d+)/g)].map(([, status]) => status);
  assert.equal(statuses.join(' '), `${'404 201 201 200 200 '.repeat(lengths.length)}200`);
  const values = [...client.received.matchAll(/ 200 OK[^]*?\r\n\r\n(v*)/g)].map(([, value]) => value?.length);
  assert.deepEqual(values, [...lengths.flatMap((length) => [length, length]), 0]);
  client.socket.destroy();
});

test('a request pipelined after the last response of a stopping server is not executed', async (t) => {
  const { listener, service } = await start(t, { silent: true });
  const client = new RawClient(listener.port);
  client.send(['a', 'b'].map((key) => `${head('PUT', `/v1/keys/${key}`, 'Content-Length: 1')}x`).join(''));
  while (service.isIdle) await new Promise(setImmediate);
  const stopped = new Promise<void>((resolve) => listener.stop(resolve));
  service.finishOne();
  await Promise.all([client.closed, stopped]);
  assert.deepEqual(client.received.match(/HTTP\/1.1 \d+|Connection: .*/g), [
    'HTTP/1.1 201',
    'Connection: close',
  ]);
  assert.ok(service.isIdle);
});

test('a client beyond the connection limit can read status pages but not keys', async (t) => {
  const { listener, ask, admission } = await start(t, { connectionsMax: 1 });
  const first = new RawClient(listener.port);
  first.send(head('GET', '/v1/keys/k'));
  await first.expect(/ 404 /);
  const refused = await ask('GET', '/v1/keys/k');
  assert.equal(refused.status, 503);
  assert.equal(refused.headers.get('connection'), 'close');
  assert.equal(await (await ask('GET', '/page')).text(), '{"page":1}\n');
  first.socket.destroy();
  while (admission.connections > 0) await new Promise(setImmediate);
  assert.equal((await ask('GET', '/v1/keys/k')).status, 404);
});

test('stop responds to received requests and closes all connections, including idle ones', async (t) => {
  const clock = new ManualClock();
  const { listener, service } = await start(t, { clock, silent: true });
  const [busy, idle, silent] = [1, 2, 3].map(() => new RawClient(listener.port)) as [
    RawClient,
    RawClient,
    RawClient,
  ];
  busy.send(`${head('PUT', '/v1/keys/k', 'Content-Length: 1')}x`);
  idle.send(head('GET', '/page'));
  await idle.expect(/page/);
  while (service.isIdle || listener.connections < 3) await new Promise(setImmediate);
  const stopped = new Promise<void>((resolve) => listener.stop(resolve));
  await Promise.all([idle.closed, silent.closed]);
  service.finishOne();
  await busy.closed;
  assert.match(busy.received, /^HTTP\/1.1 201 [^]*Connection: close/);
  await stopped;
  assert.equal(listener.connections, 0);
});

test('stop does not wait forever for a request that is never answered', async (t) => {
  const clock = new ManualClock();
  const { listener, service } = await start(t, { clock, silent: true });
  const client = new RawClient(listener.port);
  client.send(head('GET', '/v1/keys/k'));
  while (service.isIdle) await new Promise(setImmediate);
  const stopped = new Promise<void>((resolve) => listener.stop(resolve));
  clock.idle(1_000);
  await stopped;
});

test('while a slow upload fills the buffers, small requests are served and large ones rejected', async (t) => {
  const clock = new ManualClock();
  const { listener, ask, admission } = await start(t, { clock, inFlightBytesMax: 900_000 });
  const slow = new RawClient(listener.port);
  slow.send(`${head('PUT', '/v1/keys/slow', 'Content-Length: 1000000')}half`);
  while (!admission.underPressure) await new Promise(setImmediate);
  clock.idle(250);
  assert.equal((await ask('PUT', '/v1/keys/k', { body: 'small' })).status, 201);
  assert.equal((await ask('PUT', '/v1/keys/k', { body: 'v'.repeat(100_000) })).status, 503);
  slow.socket.destroy();
});
