import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { createServer as createTlsServer, get } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Duplex } from 'node:stream';
import { test, type TestContext } from 'node:test';
import type { TLSSocket } from 'node:tls';
import { Authority } from '#test/support/common/tls/authority.js';
import { agentsOf, proxyFor } from './s3-network.ts';

const proxyOf = (env: NodeJS.ProcessEnv, host = 'bucket.s3.example'): string | undefined =>
  proxyFor(env, 'https', host, 443)?.origin;

test('the variables select a proxy as in the AWS CLI', () => {
  assert.equal(proxyOf({ HTTPS_PROXY: 'proxy:3128' }), 'http://proxy:3128');
  assert.equal(proxyOf({ HTTPS_PROXY: 'http://upper', https_proxy: 'https://lower' }), 'https://lower');
  assert.equal(proxyOf({ HTTPS_PROXY: 'http://upper', https_proxy: '' }), undefined);
  assert.equal(proxyOf({ HTTP_PROXY: 'http://proxy', ALL_PROXY: 'socks5://proxy' }), undefined);
  assert.equal(proxyOf({ HTTPS_PROXY: 'http://proxy' }, 'localhost'), undefined);
  assert.equal(proxyOf({ HTTPS_PROXY: 'http://127.0.0.1' }, 'localhost'), 'http://127.0.0.1');
  assert.throws(
    () => proxyOf({ HTTPS_PROXY: 'socks5://ada:secret@proxy' }),
    /^(?!.*secret).*HTTPS_PROXY must/,
  );
});

test('NO_PROXY exempts hosts and their subdomains', () => {
  const HTTPS_PROXY = 'http://proxy';
  for (const NO_PROXY of ['*', 'other, S3.example', '.example', '*.example', 'bucket.s3.example:443'])
    assert.equal(proxyOf({ HTTPS_PROXY, NO_PROXY }), undefined, NO_PROXY);
  for (const NO_PROXY of ['', ',', '3.example', 'bucket', 's3.example:9000'])
    assert.equal(proxyOf({ HTTPS_PROXY, NO_PROXY }), HTTPS_PROXY, NO_PROXY);
  for (const NO_PROXY of ['fd00::1', '[fd00::1]:443'])
    assert.equal(proxyOf({ HTTPS_PROXY, NO_PROXY }, 'fd00::1'), undefined);
});

/** Requests a path through a proxy that passes each tunnel to `accept`. */
async function tunnelled(t: TestContext, accept: (socket: Duplex) => void, env = {}, stallMsMax = 60_000) {
  const proxy = createServer().on('connect', (_, socket: Duplex) => {
    t.after(() => socket.destroy());
    socket.on('error', () => undefined).write('HTTP/1.1 200 OK\r\n\r\n');
    accept(socket);
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  t.after(() => proxy.close());
  const { port } = proxy.address() as AddressInfo;
  const { httpsAgent } = agentsOf({ ...env, HTTPS_PROXY: `127.0.0.1:${port}` }, stallMsMax);
  return get({ host: '127.0.0.1', port, agent: httpsAgent });
}

test('a request gets a tunnel only after the TLS handshake, when none of its bytes are unread', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'kvraft-tunnel-'));
  t.after(() => rmSync(folder, { recursive: true }));
  const { cert, key } = await (await Authority.create(folder)).issue('s3', { hosts: ['127.0.0.1'] });
  const s3 = createTlsServer({ cert: readFileSync(cert), key: readFileSync(key) }, (_, reply) => reply.end());
  const env = { AWS_CA_BUNDLE: join(folder, 'ca.pem') };
  const request = await tunnelled(t, (socket) => s3.emit('connection', socket), env);
  const [socket] = (await once(request, 'socket')) as [TLSSocket];
  const wasAuthorized = socket.authorized;
  await once(request, 'response');
  socket.destroy();
  assert.ok(wasAuthorized);
});

test('a tunnel in which the server never answers the TLS handshake fails', async (t) => {
  const request = await tunnelled(t, (socket) => socket.resume(), {}, 500);
  await assert.rejects(once(request, 'response'), /timed out \(through the proxy/);
});
