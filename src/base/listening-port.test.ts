import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer as createHttpServer, get, type IncomingMessage } from 'node:http';
import { connect, createServer, type Server } from 'node:net';
import { networkInterfaces } from 'node:os';
import { test } from 'node:test';
import { ListeningPort } from './listening-port.ts';

const hasIpv6 = Object.values(networkInterfaces()).some((all) =>
  all?.some(({ address }) => address === '::1'),
);
const loopback = hasIpv6 ? ['127.0.0.1', '::1'] : ['127.0.0.1'];

async function open(server: Server, host: string | null, port = 0): Promise<ListeningPort> {
  const listening = new ListeningPort(server, {});
  const error = await new Promise((resolve) => listening.open({ port, host }, resolve));
  if (error !== null) throw error as Error;
  return listening;
}

const close = (listening: ListeningPort): Promise<void> =>
  new Promise<void>((resolve) => listening.close(resolve));

test('a server on localhost accepts connections on both loopback addresses until it is closed', async () => {
  const server = createServer((socket) => socket.end(`hello ${socket.localAddress}`));
  const listening = await open(server, 'localhost');
  const { port } = listening;
  for (const host of loopback) {
    const socket = connect({ port, host });
    const [greeting] = (await once(socket, 'data')) as [Buffer];
    assert.equal(greeting.toString(), `hello ${host}`);
    socket.end();
  }
  await close(listening);
  assert.equal(listening.port, 0);
  for (const host of loopback)
    await assert.rejects(once(connect({ port, host }), 'connect'), { code: 'ECONNREFUSED' });
});

test('closing waits for the connections on both addresses', async () => {
  let connections = 0;
  const server = createServer((socket) => {
    socket.resume();
    connections++;
  });
  const listening = await open(server, 'localhost');
  const sockets = loopback.map((host) => connect({ port: listening.port, host }));
  while (connections < sockets.length) await new Promise(setImmediate);
  let isClosed = false;
  const closed = close(listening).then(() => (isClosed = true));
  for (const socket of sockets) {
    await new Promise(setImmediate);
    assert.equal(isClosed, false);
    socket.destroy();
  }
  await closed;
});

test('an HTTP server also accepts connections on both loopback addresses', async () => {
  const server = createHttpServer((request, response) => response.end(request.url));
  const listening = await open(server, 'localhost');
  for (const host of loopback) {
    const asked = get({ port: listening.port, host, path: `/${host}`, agent: false });
    const [response] = (await once(asked, 'response')) as [IncomingMessage];
    assert.equal((await response.toArray()).join(''), `/${host}`);
  }
  await close(listening);
});

test('an address in use is an error, whether it is given as an IP address or as localhost', async () => {
  for (const host of loopback) {
    const first = await open(createServer(), host);
    for (const other of [host, 'localhost'])
      await assert.rejects(open(createServer(), other, first.port), { code: 'EADDRINUSE' });
    await close(first);
  }
});
