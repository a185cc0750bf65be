/** Synchronous clients send a whole pipeline before they read. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:net';
import { test } from 'node:test';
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
async function pipeline(port: number, requests: string): Promise<{ bytes: number; tail: string }> {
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
