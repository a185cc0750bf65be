/** Synchronous clients send a whole pipeline before they read. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:net';
import { test } from 'node:test';
import { encodeHello, RPC_PREAMBLE, RPC_VERSION } from '#dist/api/rpc/rpc-handshake.js';
import { encodeRequest } from '#dist/api/rpc/rpc-requests.js';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster } from '../../support/processes.ts';

const key = 'k'.repeat(100);
const value = 'x'.repeat(500);
const protocols = {
  RedisPort: { set: `SET ${key} ${value}\r\n`, get: `*2\r\n$3\r\nGET\r\n$100\r\n${key}\r\n`, count: 400_000 },
  ClientPort: { set: `set ${key} 0 500\r\n${value}\r\n`, get: `get ${key}\r\n`, count: 200_000 },
  MemcachedPort: { set: `set ${key} 0 0 500\r\n${value}\r\n`, get: `get ${key}\r\n`, count: 200_000 },
};

/** Returns the number of bytes that the server has sent, and the last of them. */
async function pipeline(port: number, requests: string | Buffer): Promise<{ bytes: number; tail: string }> {
  const socket = connect(port, '127.0.0.1').pause();
  await new Promise((sent) => socket.write(requests, sent));
  const reply = { bytes: 0, tail: '' };
  socket.on('data', (chunk: Buffer) => {
    reply.bytes += chunk.length;
    reply.tail = (reply.tail + chunk.subarray(-200).toString()).slice(-200);
  });
  await once(socket.end().resume(), 'close');
  return reply;
}

for (const [name, { set, get, count }] of Object.entries(protocols)) {
  test(
    `a long pipeline on the ${name} gets its replies, and a longer one an error`,
    { timeout: 180_000 },
    async () => {
      const [RedisPort, MemcachedPort] = await freePorts(2);
      await using cluster = await ProcessCluster.create(1, {}, () => ({ RedisPort, MemcachedPort }));
      cluster.startAll();
      await cluster.leader();
      const port = Reflect.get(cluster.address(0), name) as number;
      await pipeline(port, set);
      const one = await pipeline(port, get);
      assert.ok(one.bytes > value.length, one.tail);
      assert.deepEqual(await pipeline(port, get.repeat(count)), { bytes: count * one.bytes, tail: one.tail });
      const cut = await pipeline(port, get.repeat(1_200_000));
      assert.ok(cut.bytes < count * one.bytes);
      assert.match(cut.tail, name === 'RedisPort' ? /-ERR the pipeline exceeds/ : /ERR.*\r\n$/);
    },
  );
}

test('a long RPC pipeline gets its replies, and a longer one an error', { timeout: 180_000 }, async () => {
  await using cluster = await ProcessCluster.create(1);
  cluster.startAll();
  await cluster.leader();
  const port = cluster.address(0).ClientPort;
  await pipeline(port, `set ${key} 0 500\r\n${value}\r\n`);
  const hello = encodeHello({ version: RPC_VERSION, features: 0, clusterId: '' });
  const gets = (length: number): Buffer =>
    Buffer.concat([
      RPC_PREAMBLE,
      hello,
      ...Array.from({ length }, (_, at) => encodeRequest(at + 1, { type: 'get', stale: false, keys: [key] })),
    ]);
  const whole = await pipeline(port, gets(100_000));
  assert.ok(whole.bytes > 100_000 * value.length, whole.tail);
  assert.match((await pipeline(port, gets(500_000))).tail, /the pipeline exceeds/);
});

function http2Frame(type: number, flags: number, stream: number, payload: Buffer): Buffer {
  const header = Buffer.alloc(9);
  header.writeUIntBE(payload.length, 0, 3);
  header.set([type, flags], 3);
  header.writeUInt32BE(stream, 5);
  return Buffer.concat([header, payload]);
}

/** A gRPC call that reads a key of up to 16,000 bytes. */
function rangeCall(stream: number, name: string): Buffer {
  const fields = {
    ':method': 'POST',
    ':scheme': 'http',
    ':path': '/etcdserverpb.KV/Range',
    'content-type': 'application/grpc',
  };
  const literals = Object.entries(fields).map(
    (field) => `\0${field.map((each) => String.fromCharCode(each.length) + each).join('')}`,
  );
  const length = name.length < 128 ? [name.length] : [0x80 | (name.length & 0x7f), name.length >> 7];
  const message = Buffer.concat([Buffer.of(0, 0, 0, 0, 0, 0x0a, ...length), Buffer.from(name)]);
  message.writeUInt32BE(message.length - 5, 1);
  return Buffer.concat([
    http2Frame(1, 4, stream, Buffer.from(literals.join(''))),
    http2Frame(0, 1, stream, message),
  ]);
}

test(
  'a gRPC client can use its whole window before it reads, and gets an error far beyond it',
  { timeout: 60_000 },
  async () => {
    const [EtcdPort = 0] = await freePorts(1);
    await using cluster = await ProcessCluster.create(1, {}, () => ({ EtcdPort }));
    cluster.startAll();
    await cluster.leader();
    await pipeline(cluster.address(0).ClientPort, `set large 0 500000\r\n${'x'.repeat(500_000)}\r\n`);
    /** Sends calls behind replies that fill the socket. Resolves once all have ended, or to the reason of a GOAWAY frame. */
    const send = async (count: number): Promise<string> => {
      const socket = connect(EtcdPort, '127.0.0.1').pause();
      const write = (parts: Buffer[]): Promise<unknown> =>
        new Promise((sent) => socket.write(Buffer.concat(parts), sent));
      const calls = Array.from({ length: count }, (_, at) =>
        rangeCall(2 * at + 1, at < 40 ? 'large' : 'k'.repeat(8_000)),
      );
      // Both receive windows are 1 GiB.
      const windows = [
        http2Frame(4, 0, 0, Buffer.of(0, 4, 64, 0, 0, 0)),
        http2Frame(8, 0, 0, Buffer.of(64, 0, 0, 0)),
      ];
      await write([Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'), ...windows, ...calls]);
      let [received, ended] = [Buffer.alloc(0), 0];
      for await (const chunk of socket as AsyncIterable<Buffer>) {
        received = Buffer.concat([received, chunk]);
        while (received.length >= 9 && received.length >= 9 + received.readUIntBE(0, 3)) {
          const end = 9 + received.readUIntBE(0, 3);
          if (received[3] === 7) return received.toString('latin1', 17, end);
          if (received[3] === 1 && (received.readUInt8(4) & 1) === 1 && ++ended === count) return 'ended';
          received = received.subarray(end);
        }
      }
      return 'closed';
    };
    assert.equal(await send(2_000), 'ended');
    assert.match(await send(9_999), /the pipeline exceeds/);
  },
);
