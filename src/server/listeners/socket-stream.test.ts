import assert from 'node:assert/strict';
import { EventEmitter, once } from 'node:events';
import { createServer, type Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { test, type TestContext } from 'node:test';
import { socketPair } from '#test/support/socket-pair.js';
import { nodeClock } from '../../base/node-clock.ts';
import type { StreamHandler } from './client-port.ts';
import { Http1Server } from './http1/http1-server.ts';
import { SocketStream } from './socket-stream.ts';

const MIB = 1024 * 1024;

for (const chunkBytes of [32 * MIB, MIB / 16]) {
  const name = `partial reads of 32 MiB written in chunks of ${chunkBytes} are reported as progress, and all data arrives in order`;
  test(name, (t) => readPart(t, chunkBytes));
}

test('a small reply that the kernel cannot accept at once is reported when it is flushed', async (t) => {
  const { client, stream } = await connected(t);
  const reply = Buffer.alloc(1_000, 'a');
  let reported = 0;
  stream.onSent = () => reported++;
  stream.write(reply);
  await once(client, 'readable');
  assert.equal(reported, 0, 'a write that completes at once is not reported');
  let bytes = reply.length;
  for (; stream.unsentBytes === 0; bytes += reply.length) stream.write(reply);
  // An earlier reply is reported first if the kernel refused it and then accepted the socket's own attempt.
  const flushed = new Promise<void>(
    (resolve) => (stream.onSent = () => stream.unsentBytes === 0 && resolve()),
  );
  client.on('data', (chunk: Buffer) => (bytes -= chunk.length));
  await flushed;
  stream.end();
  await once(client, 'end');
  assert.equal(bytes, 0);
});

for (const ending of ['end', 'resetAndDestroy'] as const) {
  test(`on a port that also serves HTTP/1.1, another protocol gets all bytes and sees the client ${ending}`, async (t) => {
    const http1 = await Http1Server.open({ otherPrefix: 'PRI' });
    t.after(() => http1.close());
    const { client, stream } = await connected(t, http1);
    const events = new EventEmitter();
    let received = '';
    let ends = 0;
    const handler: StreamHandler = {
      received: (chunk) => void events.emit('received', (received += chunk.toString())),
      ended() {
        ends++;
        stream.write(Buffer.from('bye'));
        stream.end();
      },
      drained: () => undefined,
    };
    const closed = new Promise<void>((resolve) => stream.serve(handler, resolve));
    const parts = ['PRI *', 'a', 'b'.repeat(300_000), 'c'];
    let sent = '';
    for (const part of parts) {
      client.write(part);
      sent += part;
      while (received.length < sent.length) await once(events, 'received');
    }
    assert.equal(received, sent);
    assert.equal(stream.peer.port, client.localPort);
    client[ending]();
    if (ending === 'end') assert.equal(await text(client), 'bye');
    await closed;
    assert.equal(ends, ending === 'end' ? 1 : 0);
  });
}

async function connected(
  t: TestContext,
  http1: Http1Server | null = null,
): Promise<{ client: Socket; stream: SocketStream }> {
  const { client, socket } = await socketPair(t, createServer({ allowHalfOpen: true }));
  return { client, stream: new SocketStream(socket, nodeClock, http1) };
}

async function readPart(t: TestContext, chunkBytes: number): Promise<void> {
  const { client, stream } = await connected(t);
  const long = Buffer.alloc(32 * MIB, 'a');
  long[long.length - 1] = 'z'.charCodeAt(0);
  for (let at = 0; at < long.length; at += chunkBytes) stream.write(long.subarray(at, at + chunkBytes));
  stream.write(Buffer.from('next'));
  stream.end();
  const unread = stream.unsentBytes;
  assert.ok(unread > 8 * MIB, 'the kernel does not buffer all of the data');

  const sent = new Promise<void>((resolve) => {
    stream.onSent = () => {
      if (stream.unsentBytes < unread - 4 * MIB) resolve();
    };
  });
  const chunks: Buffer[] = [];
  client.on('data', (chunk: Buffer) => {
    chunks.push(chunk);
    if (chunks.reduce((sum, { length }) => sum + length, 0) > 12 * MIB) client.pause();
  });
  await sent;
  assert.ok(stream.unsentBytes > 0, 'progress is reported before all data is flushed');
  client.removeAllListeners('data');
  client.on('data', (chunk: Buffer) => chunks.push(chunk)).resume();
  await once(client, 'end');
  const received = Buffer.concat(chunks);
  assert.equal(received.length, long.length + 4);
  assert.equal(received.subarray(-5).toString(), 'znext');
}
