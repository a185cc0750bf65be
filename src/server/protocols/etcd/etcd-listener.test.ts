import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text as textOf } from 'node:stream/consumers';
import { after, type TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect as connectTls, type ConnectionOptions, type TLSSocket } from 'node:tls';
import { WebSocket, type ClientOptions } from 'ws';
import { silentLogger } from '../../../base/logger.ts';
import { nodeClock } from '../../../base/node-clock.ts';
import { Admission } from '../../listeners/admission.ts';
import { selfSignedRsa } from '#test/support/common/tls/authority.js';
import { bothWays as test, threadsOfTest } from '#test/support/server/listeners/threads/both-ways.js';
import { TlsAcceptor } from '../../listeners/tls-acceptor.ts';
import { GuardedStore } from '#test/support/server/service/access/guarded-store.js';
import { openTls } from '../../../common/tls/open-tls.ts';
import { HttpHosts } from '../http/http-hosts.ts';
import { etcdListener } from './etcd-listener.ts';
import { backendOf, bytesOf, EtcdClient, openStore, put } from '#test/support/server/protocols/etcd/etcd.js';
import { GrpcCounts } from './grpc/grpc-counts.ts';
import { frameType, FrameWriter, PREFACE } from './wire/http2-frames.ts';

const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
after(() => rmSync(directory, { recursive: true, force: true }));
// HTTP/2's mandatory cipher suite needs an RSA key.
const rsa = await selfSignedRsa('kv.example');
const files = {
  ca: join(directory, 'cert.pem'),
  cert: join(directory, 'cert.pem'),
  key: join(directory, 'key.pem'),
};
writeFileSync(files.cert, rsa.cert);
writeFileSync(files.key, rsa.key);
const keys = await openTls(files);

async function open(t: TestContext, { store = openStore(), withTls = false } = {}) {
  const common = { clock: nodeClock, logger: silentLogger, admission: new Admission({ clock: nodeClock }) };
  const tls = withTls ? keys : null;
  const acceptor = tls && new TlsAcceptor({ ...common, tls, wantsCertificate: false });
  const listener = etcdListener({
    ...{ ...common, backend: backendOf(store), port: 0, host: '127.0.0.1', counts: new GrpcCounts() },
    ...{ tls: acceptor, threads: threadsOfTest(nodeClock, tls, acceptor) },
    ...{ pages: new Map(), hosts: new HttpHosts(() => []) },
  });
  await listener.start();
  const { port } = listener;
  const stop = (): Promise<void> => new Promise((resolve) => listener.stop(resolve));
  t.after(stop);
  return {
    port,
    store,
    stop,
    exchange: (request: string): Promise<string> => textOf(connect(port, '127.0.0.1').end(request)),
    webSocket: (path: string, options: ClientOptions = {}, protocols: string[] = []) =>
      new JsonSocket(
        new WebSocket(`${withTls ? 'wss' : 'ws'}://127.0.0.1:${port}${path}`, protocols, {
          ...options,
          rejectUnauthorized: false,
        }),
      ),
    secure: async (options: ConnectionOptions): Promise<TLSSocket> => {
      const socket = connectTls({
        port,
        host: '127.0.0.1',
        rejectUnauthorized: false,
        ALPNProtocols: ['h2'],
        ...options,
      });
      await once(socket, 'secureConnect');
      return socket.on('error', () => undefined);
    },
  };
}

/** A WebSocket client that queues its messages. */
class JsonSocket {
  readonly socket: WebSocket;
  readonly opened: Promise<unknown>;
  /** Resolves with the close code. */
  readonly closed: Promise<number>;
  readonly #messages: string[] = [];

  constructor(socket: WebSocket) {
    this.socket = socket;
    this.opened = once(socket, 'open');
    this.closed = new Promise((resolve) => socket.on('close', resolve));
    socket.on('message', (message: Buffer, isBinary) =>
      this.#messages.push(isBinary ? 'binary' : String(message)),
    );
  }

  async ask(request: object | string): Promise<string> {
    await this.opened;
    this.socket.send(typeof request === 'string' ? request : JSON.stringify(request));
    return this.next();
  }

  async next(): Promise<string> {
    while (this.#messages.length === 0) await once(this.socket, 'message');
    return this.#messages.shift() as string;
  }
}

const CREATE = { create_request: { key: 'YQ==' } };

const post = (target: string, fields: string, body = '{"key":"YQ=="}'): string =>
  `POST ${target} HTTP/1.1\r\n${fields}\r\nContent-Length: ${body.length}\r\n\r\n${body}`;

for (const withTls of [false, true]) {
  test(`a WebSocket carries one request or response per message${withTls ? ', with TLS' : ''}`, async (t) => {
    const { webSocket, store, stop } = await open(t, { withTls });
    const watch = webSocket('/v3/watch');
    assert.match(await watch.ask(CREATE), /^\{"result":.*"created":true\}\}$/);
    for (const value of ['1', 'v'.repeat(900_000), '2']) {
      await put(store, 'a', value);
      const { result } = JSON.parse(await watch.next()) as {
        result: { events: { kv: { value: string } }[] };
      };
      assert.equal(result.events[0]?.kv.value, btoa(value));
    }
    watch.socket.ping();
    await once(watch.socket, 'pong');
    assert.match(await watch.ask({ cancel_request: {} }), /"canceled":true/);
    await stop();
    assert.match(await watch.next(), /server stopped/);
    assert.equal(await watch.closed, 1_000);
  });
}

test('a shutdown ends the calls that wait for a lock or an election, and withdraws them', async (t) => {
  const { port, store, stop } = await open(t);
  const client = new EtcdClient(port);
  t.after(() => client.close());
  const name = bytesOf('n');
  await client.ask('v3lockpb.Lock', 'Lock', { name });
  const calls = [
    client.ask('v3lockpb.Lock', 'Lock', { name }).catch(String),
    client.ask('v3electionpb.Election', 'Campaign', { name }).catch(String),
    ...['/v3/lock/lock', '/v3/election/campaign'].map((path) => {
      const socket = connect(port, '127.0.0.1');
      socket.write(post(path, 'Host: kv', '{"name":"bg=="}'));
      return textOf(socket);
    }),
  ];
  while (store.service.watch.count < calls.length) await sleep(1);
  await stop();
  for (const call of calls) assert.match((await call) as string, /etcdserver: server stopped/);
  // This write follows the withdrawals in the log.
  await put(store, 'other', '');
  assert.deepEqual([store.service.watch.count, store.machine.keyCount], [0, 2]);
});

test('a WebSocket closes after an invalid or oversized message', async (t) => {
  const { webSocket } = await open(t);
  const invalid = webSocket('/v3/lease/keepalive');
  assert.match(await invalid.ask({ ID: 'x' }), /"code":3/);
  assert.equal(await invalid.closed, 1_000);
  const oversized = webSocket('/v3/watch');
  await oversized.opened;
  oversized.socket.send(' '.repeat(3_000_000));
  assert.equal(await oversized.closed, 1_009);
});

test('a WebSocket is refused for another site, an unknown path, a unary method or an invalid handshake', async (t) => {
  const { webSocket, port } = await open(t);
  await assert.rejects(webSocket('/v3/watch', { origin: 'http://other.example' }).opened, /403/);
  await assert.rejects(webSocket('/v3/nothing').opened, /404/);
  await assert.rejects(webSocket('/v3/kv/put').opened, /501/);
  const socket = connect(port, '127.0.0.1');
  socket.write('GET /v3/watch HTTP/1.1\r\nHost: kv\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n');
  assert.match(await textOf(socket), /^HTTP\/1.1 400 /);
});

test('a WebSocket needs the same permissions, with the token in a header or a subprotocol', async (t) => {
  const { webSocket, exchange } = await open(t, { store: new GuardedStore(nodeClock) });
  const login = await exchange(
    post('/v3/auth/authenticate', 'Host: kv', '{"name":"ada","password":"secret"}'),
  );
  const token = /"token":"([^"]+)/.exec(login)?.[1] ?? '';
  assert.match(await webSocket('/v3/watch').ask(CREATE), /"canceled":true/);
  for (const allowed of [
    webSocket('/v3/watch', { headers: { authorization: token } }),
    webSocket('/v3/watch', {}, ['Bearer', token]),
  ])
    assert.match(await allowed.ask(CREATE), /"created":true\}/);
  assert.match(await webSocket('/v3/watch', {}, ['Bearer', 'wrong']).next(), /invalid auth token/);
});

test('a request that offers another upgrade is served as usual', async (t) => {
  const { exchange } = await open(t);
  const response = await exchange(
    post('/v3/kv/put', 'Host: kv\r\nConnection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: '),
  );
  assert.match(response, /^HTTP\/1.1 200 [^]*"revision":"2"/);
});

test('a target in absolute form is served, and its authority replaces the Host header', async (t) => {
  const { exchange } = await open(t);
  assert.match(
    await exchange(post('http://kv:1/v3/kv/put?a', 'Host: other\r\nOrigin: http://kv:1')),
    /^HTTP\/1.1 200 /,
  );
  assert.match(
    await exchange(post('http://kv:1/v3/kv/put', 'Host: other\r\nOrigin: http://other')),
    /^HTTP\/1.1 403 /,
  );
  assert.match(await exchange(post('http://kv', 'Host: kv')), /^HTTP\/1.1 404 /);
});

test('RFC 9113, 3.2, 9.2, 9.2.2: h2 is negotiated over TLS 1.2, with SNI and the mandatory cipher suite', async (t) => {
  const { secure } = await open(t, { withTls: true });
  const ciphers = 'ECDHE-RSA-AES128-GCM-SHA256';
  const socket = await secure({
    ALPNProtocols: ['h2c', 'h2'],
    servername: 'kv.example',
    maxVersion: 'TLSv1.2',
    ciphers,
    ecdhCurve: 'P-256',
  });
  assert.deepEqual([socket.alpnProtocol, socket.getCipher().name], ['h2', ciphers]);
  socket.write(PREFACE);
  const [first] = (await once(socket, 'data')) as [Buffer];
  assert.equal(first[3], frameType.settings);
  socket.destroy();
  await assert.rejects(
    secure({ minVersion: 'TLSv1', maxVersion: 'TLSv1.1', ciphers: 'DEFAULT@SECLEVEL=0' }),
    { code: 'ERR_SSL_TLSV1_ALERT_PROTOCOL_VERSION' },
  );
});

test('RFC 9113, 9.2.1: TLS renegotiation closes the connection', async (t) => {
  const { secure } = await open(t, { withTls: true });
  const socket = await secure({ maxVersion: 'TLSv1.2' });
  const writer = new FrameWriter();
  writer.frame(frameType.settings, 0, 0);
  socket.write(Buffer.concat([PREFACE, ...writer.take()]));
  await once(socket, 'data');
  const outcome = await new Promise((resolve) => {
    socket.resume().on('close', () => resolve('closed'));
    socket.renegotiate({}, (error) => resolve(error === null ? 'renegotiated' : 'closed'));
  });
  socket.destroy();
  assert.equal(outcome, 'closed');
});
