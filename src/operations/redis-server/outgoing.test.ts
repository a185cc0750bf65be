import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createServer, type AddressInfo, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { createServer as createTlsServer } from 'node:tls';
import { Authority } from '#test/support/common/tls/authority.js';
import type { Clock } from '../../base/clock.ts';
import { silentLogger } from '../../base/logger.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { RedisSocket, type RedisEndpoint } from '../../migration/redis/redis-socket.ts';
import { failureOf, outgoingTlsOptions } from './outgoing.ts';
import { connect } from './replicas/contact.ts';

const host = '127.0.0.1';

/** Starts a server that reacts to each chunk of a client, and returns its port. */
async function serve(t: TestContext, react: (socket: Socket, text: string) => void): Promise<number> {
  const server = createServer((socket) => {
    socket.on('error', () => undefined).on('data', (chunk) => react(socket, chunk.toString()));
  });
  t.after(() => void server.close());
  await once(server.listen(0, host), 'listening');
  return (server.address() as AddressInfo).port;
}

function kindAt(port: number, change: Partial<RedisEndpoint> = {}): Promise<string> {
  const login = { username: '', password: '', tls: null, timeoutMs: 60_000 };
  const socket = new RedisSocket({ kind: 'Redis', address: '', host, port, ...login, ...change });
  return socket.logIn(null).then(
    () => 'no failure',
    (error: unknown) => failureOf(error).kind,
  );
}

test('each way in which a connection fails has its kind', async (t) => {
  assert.equal(await kindAt(await serve(t, () => undefined), { timeoutMs: 10 }), 'unreachable');
  assert.equal(await kindAt(await serve(t, (socket) => socket.resetAndDestroy())), 'reset');
  assert.equal(await kindAt(await serve(t, (socket) => socket.end())), 'closed');
  const plain = await serve(t, (socket) => socket.write('-NOAUTH Authentication required.\r\n'));
  assert.equal(await kindAt(plain), 'reply');
  assert.equal(await kindAt(plain, { tls: {} }), 'tls');
});

test('a server that replies is not reported as unreachable, whatever its reply mentions', async (t) => {
  const refusal = 'it cannot connect back to this server (connect ECONNREFUSED)';
  const replies = [refusal, 'it is restarting'];
  const port = await serve(t, (socket, text) =>
    socket.write(text.includes('PING') ? '+PONG\r\n' : `-ERR ${replies.shift()}\r\n`),
  );
  const credentials = { user: '', password: '', tls: null, tlsOptions: () => null };
  const ask = async (): Promise<unknown> => (await connect({ host, port }, credentials)).ask('describe', {});
  await assert.rejects(ask(), { message: refusal, retryable: false });
  await assert.rejects(ask(), { message: 'it is restarting', retryable: true });
});

function createAuthority(t: TestContext): Promise<Authority> {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  t.after(() => rmSync(directory, { recursive: true }));
  return Authority.create(directory);
}

test('a connection presents its certificate, and accepts any host name from its own CA only', async (t) => {
  const files = await (await createAuthority(t)).issue('server', { hosts: ['elsewhere'] });
  const pems = { ca: readFileSync(files.ca), cert: readFileSync(files.cert), key: readFileSync(files.key) };
  const server = createTlsServer({ ...pems, requestCert: true }, (socket) =>
    socket.end('+PONG\r\n').resume(),
  );
  t.after(() => void server.close());
  await once(server.listen(0, host), 'listening');
  const kindWith = (ca: string): Promise<string> =>
    kindAt((server.address() as AddressInfo).port, {
      tls: outgoingTlsOptions({ ...files, ca }, nodeClock, silentLogger)(),
    });
  assert.equal(await kindWith(files.ca), 'no failure');
  assert.equal(await kindWith((await (await createAuthority(t)).issue('other')).ca), 'tls');
});

test('connections share the loaded certificates until the files change', async (t) => {
  const authority = await createAuthority(t);
  const files = await authority.issue('replica');
  let nowMs = 0;
  const clock = { monotonicMs: () => nowMs, wallMs: Date.now } as Clock;
  const options = outgoingTlsOptions(files, clock, silentLogger);
  const contextLater = (): unknown => {
    nowMs += 60_000;
    return options().secureContext;
  };
  const first = contextLater();
  assert.equal(contextLater(), first);
  await authority.issue('replica');
  assert.notEqual(contextLater(), first);
  assert.ok(outgoingTlsOptions({ ...files, cert: '', key: '' }, clock, silentLogger)().secureContext);
});
