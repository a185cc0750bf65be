import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { buffer } from 'node:stream/consumers';
import type { TestContext } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { silentLogger } from '../../../base/logger.ts';
import { nodeClock } from '../../../base/node-clock.ts';
import { Admission } from '../admission.ts';
import { clientPort, ignoreInput } from '../socket-listener.ts';
import { bothWays as test, threadsOfTest } from '#test/support/server/listeners/threads/both-ways.js';
import type { Http1Request } from './http1-request.ts';

/** Opens a port whose requests go to `requested`, and returns a function that connects a client. */
async function open(t: TestContext, requested: (request: Http1Request) => void): Promise<() => Socket> {
  const port = clientPort({
    admission: new Admission({ clock: nodeClock }),
    ...{ port: 0, host: '127.0.0.1', http1: {} },
    ...{ clock: nodeClock, logger: silentLogger, threads: threadsOfTest(nodeClock) },
  });
  await port.open((stream) => {
    stream.serve({ ...ignoreInput, requested }, () => undefined);
    return true;
  });
  const clients: Socket[] = [];
  t.after(() => {
    for (const client of clients) client.destroy();
    return new Promise<void>((resolve) => port.close(resolve));
  });
  return () => {
    const client = connect({ port: port.port, host: '127.0.0.1' });
    clients.push(client);
    return client;
  };
}

const put = (body: Buffer): Buffer =>
  Buffer.concat([
    Buffer.from(`PUT / HTTP/1.1\r\nHost: here\r\nContent-Length: ${body.length}\r\n\r\n`),
    body,
  ]);

const bodyOf = (request: Http1Request): Promise<Buffer> =>
  new Promise((resolve) => {
    const chunks: Buffer[] = [];
    request.receive({ received: (chunk) => chunks.push(chunk), ended: () => resolve(Buffer.concat(chunks)) });
  });

/** A buffer in which every 32-bit word is different. */
const patterned = (length: number): Buffer =>
  Buffer.from(Uint32Array.from({ length: length / 4 }, (_, at) => at).buffer);

test('a body arrives intact after any sequence of pause and resume before receive', async (t) => {
  let onRequest: (request: Http1Request) => void = () => undefined;
  const client = await open(t, (request) => onRequest(request));
  for (const length of [400, 100_000, 1_000_000]) {
    for (const steps of [['pause', 'resume'], ['resume'], ['pause'], ['pause', 'resume', 'pause']] as const) {
      const body = patterned(length);
      const requested = new Promise<Http1Request>((resolve) => (onRequest = resolve));
      client().write(put(body));
      const request = await requested;
      for (const step of steps) {
        request[step]();
        for (let i = 0; i < 8; i++) await turn();
      }
      const received = bodyOf(request);
      request.resume();
      assert.ok(body.equals(await received), `${length} bytes after ${steps.join(', ')}`);
      request.answer(204, {}, Buffer.alloc(0));
    }
  }
});

for (const [what, act] of [
  ['half-closes', (client: Socket) => client.end()],
  ['sends malformed input', (client: Socket) => client.write('\0\r\n\r\n')],
] as const) {
  test(`a large response in progress arrives intact at a client that ${what}`, async (t) => {
    const body = patterned(16_000_000);
    const client = (
      await open(t, (request) => request.answer(200, { 'Content-Length': body.length }, body))
    )();
    client.write('GET / HTTP/1.1\r\nHost: here\r\n\r\n');
    await once(client, 'readable');
    act(client);
    const received = await buffer(client);
    assert.ok(body.equals(received.subarray(-body.length)), `${received.length} bytes were received`);
  });
}

test('a half-close counts as a disconnect for a long-running request, whether it comes before or after takesLong', async (t) => {
  let onRequest: (request: Http1Request) => void = () => undefined;
  const client = await open(t, (request) => onRequest(request));
  for (const endsFirst of [true, false]) {
    const requested = new Promise<Http1Request>((resolve) => (onRequest = resolve));
    const socket = client().resume();
    socket.write('GET / HTTP/1.1\r\nHost: here\r\n\r\n');
    const request = await requested;
    const closed = new Promise<void>((resolve) => request.whenClosed(resolve));
    if (!endsFirst) request.takesLong();
    await once(socket.end(), 'finish');
    for (let i = 0; i < 8; i++) await turn();
    if (endsFirst) {
      assert.ok(!request.isOver);
      request.takesLong();
    }
    await closed;
  }
});

test('a client that sends a large body before reading receives an early response, even if the connection then closes', async (t) => {
  const refusal = Buffer.from('too large');
  const client = await open(t, (request) =>
    request.answer(413, { 'Content-Length': refusal.length }, refusal),
  );
  const body = Buffer.alloc(32 * 1_024 * 1_024);
  const socket = client();
  socket.write(`PUT / HTTP/1.1\r\nHost: here\r\nConnection: close\r\nContent-Length: ${body.length}\r\n\r\n`);
  const sent = new Promise((resolve) => socket.on('error', resolve).write(body, resolve));
  assert.ifError(await sent);
  assert.match((await buffer(socket)).toString(), /^HTTP\/1.1 413 [^]*too large$/);
});

test('a connection closes after an early response, even if the body never arrives', async (t) => {
  const client = await open(t, (request) => request.answer(413, { 'Content-Length': 0 }, Buffer.alloc(0)));
  const socket = client();
  socket.write('PUT / HTTP/1.1\r\nHost: here\r\nConnection: close\r\nContent-Length: 1000000\r\n\r\n');
  assert.match((await buffer(socket)).toString(), /^HTTP\/1.1 413 /);
});
