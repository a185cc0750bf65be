import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { test, type TestContext } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import type { Http1Request } from './http1-request.ts';
import { Http1Server } from './http1-server.ts';
import { SocketRequest } from './socket-request.ts';

const TIMEOUT_MS = 300;

/** Returns both ends of a connection to a server that by default answers every request with 204. */
async function open(
  t: TestContext,
  receiveMsMax?: number,
  requested = (request: Http1Request): void => request.answer(204, {}, Buffer.alloc(0)),
): Promise<{ client: Socket; served: Socket }> {
  const http = await Http1Server.open({ receiveMsMax });
  const listener = createServer().listen(0, '127.0.0.1');
  await once(listener, 'listening');
  const client = connect((listener.address() as AddressInfo).port, '127.0.0.1');
  const [accepted] = await Promise.all([once(listener, 'connection'), once(client, 'connect')]);
  const served = accepted[0] as Socket;
  http.serve(served, requested);
  t.after(() => {
    client.destroy();
    served.destroy();
    listener.close();
    http.close();
  });
  return { client, served };
}

/** Sends a request, blocks the event loop as a long entry does, and expects the response. */
async function ask(client: Socket, blockedMs: number): Promise<void> {
  await turn();
  client.write('GET / HTTP/1.1\r\nHost: here\r\n\r\n');
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, blockedMs);
  assert.match(String(await once(client, 'data')), /^HTTP\/1.1 204 /);
}

test('the keep-alive timeout spares a request that arrived while the server was blocked', async (t) => {
  const { client, served } = await open(t);
  await ask(client, 0);
  // Node.js implements the keep-alive timeout with this timer.
  served.setTimeout(TIMEOUT_MS);
  await ask(client, 2 * TIMEOUT_MS);
  served.setTimeout(1);
  await once(client, 'close');
});

test('the receive timeout spares a request that arrived while the server was blocked', async (t) => {
  const { client } = await open(t, TIMEOUT_MS);
  await ask(client, 2 * TIMEOUT_MS);
  client.write('GET / HT');
  assert.match(String(await once(client, 'data')), /^HTTP\/1.1 408 /);
});

test('the receive timeout starts again for a request that the server has paused', async (t) => {
  const requests: Http1Request[] = [];
  const { client } = await open(t, TIMEOUT_MS, (request) => {
    request.pause();
    request.receive({ received: () => undefined, ended: () => undefined });
    requests.push(request);
  });
  const checks = t.mock.method(SocketRequest.prototype, 'takeWasPaused');
  const closed = once(client.resume(), 'close');
  client.write('PUT / HTTP/1.1\r\nHost: here\r\nContent-Length: 2\r\n\r\nv');
  while (checks.mock.callCount() < 2 && !client.closed) await turn();
  assert(!client.closed);
  requests[0]?.resume();
  await closed;
});
