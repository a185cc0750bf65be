import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { closeSync, fstatSync, mkdtempSync, openSync, rmSync } from 'node:fs';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { Worker } from 'node:worker_threads';
import { descriptorOf, withDirectReads, writeDirectly } from './direct-socket.ts';

const options = { skip: process.platform === 'win32' };

async function pair(context: TestContext) {
  const chunks: Buffer[] = [];
  const server = createServer({ allowHalfOpen: true }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const client = connect((server.address() as AddressInfo).port, '127.0.0.1').setNoDelay();
  const socket = await new Promise<Socket>((resolve) =>
    server.once('connection', (accepted: Socket) => {
      const direct = withDirectReads(accepted);
      assert.notEqual(direct, accepted, 'this version of Node.js supports direct reads');
      resolve(direct.on('data', (chunk: Buffer) => chunks.push(chunk)));
    }),
  );
  context.after(() => {
    client.destroy();
    socket.destroy();
    server.close();
  });
  return { server, client, socket, chunks };
}

test(
  'chunks of every size keep their bytes after later reads, and end with the stream',
  options,
  async (context) => {
    const { client, socket, chunks } = await pair(context);
    const sent = [1, 1024, 1025, 700, 1000, 1000, 1000, 1000, 3, 65_536, 300_000].map((size) =>
      randomBytes(size),
    );
    for (const bytes of sent) {
      client.write(bytes);
      await once(socket, 'data');
    }
    client.end();
    await once(socket, 'end');
    assert.deepEqual(Buffer.concat(chunks), Buffer.concat(sent));
    assert.ok(socket.writable, 'a half-closed socket can still reply');
    assert.equal(socket.remotePort, client.localPort);
  },
);

test('a paused socket reads nothing until it is resumed', options, async (context) => {
  const { client, socket, chunks } = await pair(context);
  socket.pause();
  await new Promise((resolve) => client.write('request', resolve));
  // A round trip in the other direction shows that the event loop has polled since.
  socket.write('ping');
  await once(client, 'data');
  assert.equal(chunks.length, 0);
  socket.resume();
  await once(socket, 'data');
  assert.equal(chunks.join(''), 'request');
});

test('the server counts the connection until the socket closes', options, async (context) => {
  const { server, socket } = await pair(context);
  assert.equal(await new Promise((resolve) => server.getConnections((_error, count) => resolve(count))), 1);
  server.close();
  socket.destroy();
  await once(server, 'close');
});

test('a direct write never overtakes buffered output', options, async (context) => {
  const { client, socket } = await pair(context);
  const descriptor = descriptorOf(socket);
  const large = randomBytes(32 * 1024 * 1024);
  const written = writeDirectly(socket, descriptor, large);
  assert.ok(written > 0 && written < large.length);
  socket.write(large.subarray(written));
  const received: Buffer[] = [];
  client.on('data', (chunk: Buffer) => {
    received.push(chunk);
    if (socket.writableLength > 0) assert.equal(writeDirectly(socket, descriptor, [Buffer.of(1)]), 0);
  });
  socket.end();
  await once(client, 'end');
  assert.ok(Buffer.concat(received).equals(large));
});

test('a destroyed socket does not write to the file that reuses its descriptor', options, async (context) => {
  const { socket } = await pair(context);
  const descriptor = descriptorOf(socket);
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-'));
  context.after(() => rmSync(directory, { recursive: true }));
  socket.destroy();
  const files: number[] = [];
  while ((files.at(-1) ?? -1) < descriptor) files.push(openSync(join(directory, 'file'), 'a'));
  assert.ok(files.includes(descriptor));
  assert.equal(writeDirectly(socket, descriptor, Buffer.from('reply')), 0);
  assert.equal(fstatSync(descriptor).size, 0);
  files.forEach((file) => closeSync(file));
});

test('KVRAFT_DIRECT_SOCKETS=false leaves reads and writes to the stream', async (context) => {
  // The variable is read when the module loads, so the server runs in a thread with its own environment.
  const worker = new Worker(
    `const { parentPort, workerData } = require('node:worker_threads');
    import(workerData).then(({ descriptorOf, withDirectReads, writeDirectly }) => {
      const server = require('node:net').createServer((accepted) => {
        const socket = withDirectReads(accepted);
        const written = writeDirectly(socket, descriptorOf(socket), Buffer.from('reply'));
        parentPort.postMessage({ isReplaced: socket !== accepted, written });
      });
      server.listen(0, '127.0.0.1', () => parentPort.postMessage(server.address().port));
    });`,
    {
      eval: true,
      env: { KVRAFT_DIRECT_SOCKETS: 'false' },
      workerData: import.meta.resolve('./direct-socket.js'),
    },
  );
  const [port] = (await once(worker, 'message')) as [number];
  const client = connect(port, '127.0.0.1');
  context.after(() => {
    client.destroy();
    return worker.terminate();
  });
  assert.deepEqual(await once(worker, 'message'), [{ isReplaced: false, written: 0 }]);
});
