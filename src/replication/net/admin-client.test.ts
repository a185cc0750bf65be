import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KvraftError, type ErrorCode } from '../../common/errors.ts';
import { askAdmin } from './admin-client.ts';
import { packFrame } from '../../common/frame.ts';
import { encodeHello, encodeRefusal, encodeWelcome, MAGIC } from './handshake.ts';
import { netLimits } from './net-limits.ts';
import type { OnAdmin } from './tcp-incoming.ts';
import {
  holdLookups,
  identityOf,
  listenRaw,
  ManualClock,
  RawPeer,
  startServer,
  until,
  type RawPeer as IncomingConnection,
  type TestServer,
} from '#test/support/replication/net/transport.js';

const options = { timeout: 20_000 };
const timeoutMs = 15_000;

const ask = (server: { address: { host: string; port: number } }, request: unknown): Promise<unknown> =>
  askAdmin({ ...server.address, timeoutMs }, request);

const failsWith = (
  promise: Promise<unknown>,
  code: ErrorCode,
  outcome: string,
  message: RegExp,
): Promise<void> =>
  assert.rejects(promise, (error) => {
    assert.ok(error instanceof KvraftError);
    assert.deepEqual([error.code, error.outcome], [code, outcome]);
    assert.match(error.message, message);
    return true;
  });

/** Waits until the raw peer has received `count` frames. */
const frames = (incoming: IncomingConnection, count: number): Promise<void> =>
  until(() => incoming.payloads.length === count);

test('a handler can respond immediately or later, with any plain value', options, async (t) => {
  const clock = new ManualClock();
  const onAdmin: OnAdmin = (request, respond) => {
    if (request === 'later') setImmediate(() => respond(['later', 1, null]));
    else respond({ you: request, bytes: Buffer.of(1), none: undefined });
  };
  const server = await startServer(t, { serverId: 0, clock, onAdmin });
  assert.deepEqual(await ask(server, { a: [1, 'x'] }), {
    you: { a: [1, 'x'] },
    bytes: Buffer.of(1),
    none: null,
  });
  assert.deepEqual(await ask(server, 'later'), ['later', 1, null]);
  const large = 'x'.repeat(900_000);
  assert.deepEqual(await ask(server, large), { you: large, bytes: Buffer.of(1), none: null });
  assert.equal(server.transport.counters.strangers, 0);
});

test('only the first response is sent', options, async (t) => {
  const onAdmin: OnAdmin = (_request, respond) => {
    respond(1);
    respond(2);
  };
  const server = await startServer(t, { serverId: 0, clock: new ManualClock(), onAdmin });
  assert.equal(await ask(server, null), 1);
});

test('a server without an admin handler refuses the request', options, async (t) => {
  const server = await startServer(t, { serverId: 0, clock: new ManualClock() });
  await failsWith(
    ask(server, 1),
    'UNREACHABLE',
    'not-applied',
    /handshake rejected: this server does not accept admin requests/,
  );
});

test('a refused connection is reported with its address', options, async (t) => {
  const server = await startServer(t, { serverId: 0, clock: new ManualClock() });
  const { address } = server;
  await server.close();
  await failsWith(ask({ address }, 1), 'UNREACHABLE', 'not-applied', /127\.0\.0\.1:\d+: .*ECONNREFUSED/);
});

test('a timeout has an unknown outcome once the request was sent', options, async (t) => {
  const mute = await listenRaw(t, () => undefined);
  const limit = new AbortController();
  const slow = await startServer(t, { serverId: 0, clock: new ManualClock(), onAdmin: () => limit.abort() });
  const within = (address: TestServer['address'], timeoutMs: number): Promise<unknown> =>
    askAdmin({ ...address, timeoutMs }, 1);
  await failsWith(within(mute.address, 50), 'TIMEOUT', 'not-applied', /timed out waiting for a response/);
  // The time runs out once the request has arrived.
  t.mock.method(AbortSignal, 'timeout', () => limit.signal);
  await failsWith(within(slow.address, 500), 'TIMEOUT', 'unknown', /timed out waiting for a response/);
});

test('a slow DNS lookup does not count against the request timeout', options, async (t) => {
  const onAdmin: OnAdmin = (request, respond) => respond(request);
  const { address } = await startServer(t, { serverId: 0, clock: new ManualClock(), onAdmin });
  const lookups = holdLookups(t);
  const limit = t.mock.method(AbortSignal, 'timeout');
  const answer = ask({ address: { ...address, host: 'server.test' } }, 1);
  assert.equal(limit.mock.callCount(), 0);
  lookups[0]?.(address.host);
  assert.equal(await answer, 1);
  assert.equal(limit.mock.callCount(), 1);
});

test('a disconnect after the request was sent has an unknown outcome', options, async (t) => {
  const server = await listenRaw(t, (incoming) => {
    incoming.socket.write(encodeWelcome(identityOf(0)));
    void frames(incoming, 2).then(() => incoming.socket.destroy());
  });
  await failsWith(ask(server, 1), 'UNREACHABLE', 'unknown', /without a response/);
});

test('a foreign protocol, an unsupported version and a refusal give distinct errors', options, async (t) => {
  const cases: [Buffer, ErrorCode, RegExp][] = [
    [Buffer.from('HTTP/1.1 400 Bad Request\r\n\r\n'), 'PROTOCOL', /a frame of \d+ bytes/],
    [packFrame(['no']), 'PROTOCOL', /the peer is not kvraft/],
    [packFrame([MAGIC, 9, 'welcome']), 'PROTOCOL', /version 9/],
    [encodeRefusal('busy', 2), 'UNREACHABLE', /handshake rejected: busy/],
    [encodeRefusal('busy'), 'UNREACHABLE', /handshake rejected: busy/],
  ];
  for (const [bytes, code, message] of cases) {
    const server = await listenRaw(t, (incoming) => incoming.socket.write(bytes));
    await failsWith(ask(server, 1), code, 'not-applied', message);
  }
  const liar = await listenRaw(t, (incoming) => {
    incoming.socket.write(encodeWelcome(identityOf(0)));
    void frames(incoming, 2).then(() =>
      incoming.socket.write(Buffer.concat([packFrame(1).subarray(0, 8), Buffer.of(2)])),
    );
  });
  await failsWith(ask(liar, 1), 'PROTOCOL', 'unknown', /wrong checksum/);
});

test('a request that is too large is not sent', options, async () => {
  const request = Buffer.alloc(netLimits.adminRequestBytesMax);
  const address = { host: '127.0.0.1', port: 1 };
  await failsWith(ask({ address }, request), 'INVALID_ARGUMENT', 'not-applied', /too large/);
});

test('an oversized response closes the connection', options, async (t) => {
  const onAdmin: OnAdmin = (_request, respond) => respond(Buffer.alloc(netLimits.adminResponseBytesMax));
  const server = await startServer(t, { serverId: 0, clock: new ManualClock(), onAdmin });
  await failsWith(ask(server, 1), 'UNREACHABLE', 'unknown', /without a response/);
  assert.ok(server.log.some(({ level }) => level === 'error'));
});

test('a response to a disconnected client is discarded', options, async (t) => {
  const responds: ((value: unknown) => void)[] = [];
  const onAdmin: OnAdmin = (_request, respond) => responds.push(respond);
  const server = await startServer(t, { serverId: 0, clock: new ManualClock(), onAdmin });
  const client = await RawPeer.dial(t, server.address);
  client.socket.write(Buffer.concat([encodeHello({ kind: 'admin' }), packFrame(1)]));
  await until(() => responds.length === 1);
  client.socket.destroy();
  await until(() =>
    server.log.some(({ text }) => text.startsWith('closed the connection of an admin client')),
  );
  responds[0]?.('too late');
  const second = ask(server, 2);
  await until(() => responds.length === 2);
  responds[1]?.('in time');
  assert.equal(await second, 'in time');
});

test('a client that sends two requests, or none, is disconnected', options, async (t) => {
  const clock = new ManualClock();
  const asked: unknown[] = [];
  const onAdmin: OnAdmin = (request) => asked.push(request);
  const server = await startServer(t, { serverId: 0, clock, onAdmin });
  const twice = await RawPeer.dial(t, server.address);
  twice.socket.write(Buffer.concat([encodeHello({ kind: 'admin' }), packFrame(1), packFrame(2)]));
  await until(() => twice.closed);
  assert.deepEqual(asked, [1]);

  const silent = await RawPeer.dial(t, server.address);
  silent.socket.write(encodeHello({ kind: 'admin' }));
  await frames(silent, 1);
  clock.advance((netLimits.handshakeTicksMax + 1) * netLimits.tickMs);
  await until(() => silent.closed);
});

test('clients over the connection limit are refused until a slot is free', options, async (t) => {
  const responds: ((value: unknown) => void)[] = [];
  const onAdmin: OnAdmin = (_request, respond) => responds.push(respond);
  const server = await startServer(t, { serverId: 0, clock: new ManualClock(), onAdmin });
  const asked = Array.from({ length: netLimits.adminConnectionsMax }, (_, i) => ask(server, i));
  await until(() => responds.length === asked.length);
  await failsWith(ask(server, 1), 'UNREACHABLE', 'not-applied', /too many concurrent requests/);
  for (const respond of responds) respond('done');
  assert.deepEqual(new Set(await Promise.all(asked)), new Set(['done']));
  const next = ask(server, 1);
  await until(() => responds.length === asked.length + 1);
  responds.at(-1)?.('also');
  assert.equal(await next, 'also');
});
