import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { connect as connectHttp2, type IncomingHttpHeaders } from 'node:http2';
import { Agent, request } from 'node:https';
import { connect as connectSocket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { after, test } from 'node:test';
import { connect, createServer } from 'kvraft';
import { Authority } from '../../support/common/tls/authority.ts';
import { openTls } from '#dist/common/tls/open-tls.js';
import { readMetric } from '../../support/metrics.ts';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster, until } from '../../support/processes.ts';
import { RawSocket } from '../../support/raw-socket.ts';

const folder = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
after(() => rmSync(folder, { recursive: true, force: true }));
const authority = await Authority.create(folder);
const files = await authority.issue('server', { hosts: ['127.0.0.1'] });
const ca = readFileSync(files.ca);

/** Starts one server with one client thread. */
async function startWithThread(ports = {}): Promise<ProcessCluster> {
  const cluster = await ProcessCluster.create(1, { clientThreads: 1 }, () => ports);
  cluster.startAll();
  await cluster.leader();
  return cluster;
}

for (const clientThreads of [1, 3]) {
  test(`all protocols work over TLS with ${clientThreads} client threads`, async () => {
    const [RpcPort = 0, MemcachedPort = 0, HttpPort = 0, EtcdPort = 0] = await freePorts(4);
    const ports = { RpcPort, MemcachedPort, HttpPort, EtcdPort };
    await using cluster = await ProcessCluster.create(1, { clientThreads, tls: files }, () => ports);
    const tls = await openTls(files);
    cluster.tls = tls;
    cluster.startAll();
    await cluster.leader();
    const long = 'v'.repeat(1_000_000);

    await using db = await connect({ servers: `127.0.0.1:${RpcPort}`, tls: { ca: files.ca } });
    await db.put('rpc', long);
    assert.equal((await db.get('rpc'))?.string(), long);

    const ask = async (port: number, asked: string): Promise<string> => {
      const socket = tls.connect({ port, host: '127.0.0.1' });
      socket.end(asked);
      return text(socket);
    };
    assert.equal(await ask(cluster.address(0).ClientPort, 'get rpc\r\n'), `VALUE 1000000\r\n${long}\r\n`);
    assert.equal(
      await ask(MemcachedPort, 'set m 0 0 1\r\nx\r\nget m\r\n'),
      'STORED\r\nVALUE m 0 1\r\nx\r\nEND\r\n',
    );

    const agent = new Agent({ ca, keepAlive: true, maxSockets: 1 });
    const fetched = async (port: number, method: string, path: string, body = ''): Promise<string> => {
      const asked = request({ host: '127.0.0.1', port, method, path, agent });
      asked.end(body);
      const [response] = (await once(asked, 'response')) as [IncomingMessage];
      return text(response);
    };
    await fetched(HttpPort, 'PUT', '/v1/keys/http', long);
    assert.equal(await fetched(HttpPort, 'GET', '/v1/keys/http'), long);
    const key = Buffer.from('m').toString('base64');
    const range = await fetched(EtcdPort, 'POST', '/v3/kv/range', JSON.stringify({ key }));
    assert.equal((JSON.parse(range) as { count: string }).count, '1');
    agent.destroy();

    const session = connectHttp2(`https://127.0.0.1:${EtcdPort}`, { ca });
    const call = session.request({
      ':method': 'POST',
      ':path': '/etcdserverpb.Maintenance/Status',
      'content-type': 'application/grpc',
    });
    call.end(Buffer.alloc(5));
    const trailers = once(call, 'trailers') as Promise<[IncomingHttpHeaders]>;
    call.resume();
    assert.equal((await trailers)[0]['grpc-status'], '0');
    session.close();
    assert.deepEqual(await cluster.kill('SIGTERM', 0), [0]);
  });
}

test('a server that shuts down under load answers its pending requests and resets no connection', async () => {
  await using cluster = await startWithThread();
  const clients = await Promise.all(
    Array.from({ length: 100 }, () => RawSocket.connect(cluster.address(0).ClientPort)),
  );
  const errors: Error[] = [];
  for (const { socket } of clients) socket.on('error', (error) => errors.push(error));
  let sent = 0;
  const write = (client: RawSocket): void => {
    client.socket.write(`set k${sent++} 0 1\r\nx\r\n`);
  };
  for (const client of clients) {
    client.socket.on('data', () => write(client));
    client.socket.on('end', () => client.socket.end());
    write(client);
  }
  await until('the load is running', async () => sent > 2_000 && clients.every(({ text }) => text !== ''));
  const exit = cluster.kill('SIGTERM', 0);
  await Promise.all(clients.map(({ closed }) => closed));
  assert.deepEqual(await exit, [0]);
  // Clients that kept writing after the server closed its port got an error from the OS, not a reply.
  for (const client of clients) assert.match(client.text, /^(OK \d+\r\n)+$/);
  const acknowledged = clients.reduce((sum, client) => sum + client.text.split('\r\n').length - 1, 0);
  cluster.startAll();
  await cluster.leader();
  const keys = (await cluster.status(0))?.keys ?? 0;
  assert.ok(keys >= acknowledged, `${acknowledged} writes were acknowledged, but ${keys} keys exist`);
});

test('clients that do not read delay no other client, and get all replies when they resume', async () => {
  const [HttpPort = 0] = await freePorts(1);
  await using cluster = await startWithThread({ HttpPort });
  const { ClientPort } = cluster.address(0);
  using writer = await RawSocket.connect(ClientPort);
  const value = 'v'.repeat(1_000_000);
  await writer.send(`set long 0 ${value.length}\r\n${value}\r\n`);
  await until('the value is stored', async () => writer.text.startsWith('OK'));
  const reply = `VALUE ${value.length}\r\n${value}\r\n`;
  const answers = 100;
  const slow = Array.from({ length: 10 }, () => connectSocket({ port: ClientPort, host: '127.0.0.1' }));
  for (const socket of slow) socket.pause().write('get long\r\n'.repeat(answers));
  for (let i = 0; i < 10; i++) {
    const before = writer.text.length;
    await writer.send('get short\r\n');
    await until('another client is served', async () => writer.text.length > before);
  }
  for (const socket of slow) {
    let bytes = 0;
    socket.on('data', (chunk) => (bytes += chunk.length)).resume();
    await until('all replies have arrived', async () => bytes === answers * reply.length);
    socket.destroy();
    // By now the server has had time to build the replies of the clients that still do not read.
    const held = await readMetric(HttpPort, 'kvraft_client_bytes');
    assert.ok(held < slow.length * 3 * value.length, `the connections hold ${held} bytes`);
    // This also covers the client thread, but includes sent replies until they are garbage collected.
    const rss = (await cluster.status(0))?.rssBytes ?? NaN;
    assert.ok(rss < (slow.length * answers * value.length) / 2, `the server uses ${rss} bytes`);
  }
});

test('HTTP values are stored intact while the main thread applies backpressure to a client thread', async () => {
  const [HttpPort = 0] = await freePorts(1);
  await using _ = await startWithThread({ HttpPort });
  const writers = Array.from({ length: 40 }, async (_, writer) => {
    const url = `http://127.0.0.1:${HttpPort}/v1/keys/${writer}`;
    for (let round = 0; round < 4; round++) {
      const body = Buffer.alloc((writer + round) % 2 === 0 ? 1_000_000 : 100_000, `${writer} ${round};`);
      assert.ok((await fetch(url, { method: 'PUT', body })).ok);
      const stored = Buffer.from(await (await fetch(url)).arrayBuffer());
      assert.ok(stored.equals(body), `${stored.length} of ${body.length} bytes`);
    }
  });
  await Promise.all(writers);
});

test('an embedded server supports client threads', async () => {
  const [clientPort = 0, logPort = 0, httpPort = 0] = await freePorts(3);
  const config = { servers: [{ id: 0, clientPort, logPort, httpPort }], clientThreads: 1 };
  await using _ = await createServer({ id: 0, config, dataDir: join(folder, 'embedded') });
  await using db = await connect({ servers: `localhost:${clientPort}` });
  await db.put('key', 'value');
  const response = await fetch(`http://localhost:${httpPort}/v1/keys/key`);
  assert.equal(await response.text(), 'value');
});
