import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { redisStage, type RawRedis } from '#test/support/server/protocols/redis/redis.js';
import { Crc64 } from '../../../../api/redis/rdb/crc64.ts';
import { bytesOf, textOf } from '../../../../base/byte-strings.ts';

/** Returns all that the server sends until it closes the connection. */
async function exchange(redis: RawRedis, commands: string[]): Promise<string> {
  let received = '';
  redis.socket.on('data', (chunk: string) => (received += chunk));
  redis.send(...commands);
  await once(redis.socket, 'end');
  return received;
}

const numbers = (count: number): string[] => Array.from({ length: count }, (_, at) => String(at + 1));

test('SYNC at a follower sends each key as DUMP encodes it, and nothing that is gone', async (t) => {
  const { open } = await redisStage(t, 3);
  const redis = await open();
  redis.send(
    ...['SET flushed x', 'FLUSHALL', 'SET expired x PXAT 1', 'SET small v PXAT 99999999999999'],
    ['SET', 'empty', ''],
    ['SET', 'large', 'ab'.repeat(100_000)],
    ...['SETRANGE paged 200000 x', 'HSET hash f v', 'ZADD zset 1.5 m', 'SADD set m'],
    ['RPUSH', 'list', ...numbers(3_000).map((each) => each.padEnd(50))],
    ...numbers(600).map((id) => `XADD stream ${id} f v`),
    ...['XGROUP CREATE stream g 0', 'XGROUP CREATE stream idle 0'],
    ...['z', 'a'].map((consumer) => `XREADGROUP GROUP g ${consumer} COUNT 290 STREAMS stream >`),
    'ECHO end',
  );
  for (let reply = ''; reply !== '$3 end'; reply = await redis.next()) assert.doesNotMatch(reply, /^-/);
  const keys = ['empty', 'hash', 'large', 'list', 'paged', 'set', 'small', 'stream', 'zset'];
  let expected = '';
  for (const key of keys) {
    const reply = await exchange(await open(), [`DUMP ${key}`, 'QUIT']);
    const payload = reply.slice(reply.indexOf('\n') + 1, -'\r\n+OK\r\n'.length - 10);
    if (key === 'small') expected += '\xfc\xff\x3f\x7a\x10\xf3\x5a\x00\x00';
    expected += payload.charAt(0) + String.fromCharCode(key.length) + key + payload.slice(1);
  }
  for (const server of [0, 1, 2]) {
    const received = await exchange(await open(server), ['REPLCONF capa eof', 'REPLCONF rdb-only 1', 'SYNC']);
    const [, , file = ''] = /^\+OK\r\n\+OK\r\n\$EOF:(\w{40})\r\n([^]*)\1$/.exec(received) ?? [];
    const [, body] = /^REDIS0011\xfa.ctime[^]\d+\xfe\0([^]*)\xff[^]{8}$/.exec(file) ?? [];
    assert.ok(body === expected, `server ${server} has sent ${JSON.stringify(received.slice(0, 200))}`);
    assert.equal(file.slice(-8), textOf(new Crc64().update(bytesOf(file.slice(0, -8))).digest()));
  }
});

test('a dump has the keys of all databases, and no other keys', async (t) => {
  const { cluster, open } = await redisStage(t);
  await (await open()).expect(['CONFIG SET redisDatabases 21', '+OK']);
  await (await open()).expect(['SELECT 20', '+OK'], ['SET inside v', '+OK']);
  const db = await cluster.client();
  for (const key of ['redis/21/outside', 'outside']) await db.put(key, 'v');
  assert.match(await exchange(await open(), ['REPLCONF capa eof', 'SYNC']), /\d\xfe.\0.inside.v\xff/);
});

test('a dump can be limited to the function libraries', async (t) => {
  const { open } = await redisStage(t);
  const redis = await open();
  redis.send(['FUNCTION', 'LOAD', "#!lua name=lib\nredis.register_function('f', function() end)"]);
  assert.equal(await redis.next(), '$3 lib');
  await redis.expect(['SET key v', '+OK'], ['REPLCONF rdb-filter-only keys', /^-ERR Unrecognized/]);
  const dump = async (...commands: string[]): Promise<string> =>
    exchange(await open(), ['REPLCONF capa eof', ...commands, 'SYNC']);
  assert.match(await dump(), /name=lib\n.*end\)\xfe\0\0.key.v\xff/);
  assert.match(await dump('REPLCONF rdb-filter-only functions'), /name=lib\n.*end\)\xff/);
});

test('a dump has the format of its origin, unless that would lose data', async (t) => {
  const { open } = await redisStage(t, 2);
  const redis = await open();
  const versionFor = async (origin: number): Promise<string | undefined> => {
    await redis.expect([`CONFIG SET redisRdbVersion ${origin}`, '+OK']);
    return /(?:REDIS|VALKEY)0*(\d+)/.exec(await exchange(await open(1), ['REPLCONF capa eof', 'SYNC']))?.[1];
  };
  const versions = async () => [await versionFor(0), await versionFor(9), await versionFor(14)].join();
  await redis.expect(['XGROUP CREATE s g 0 MKSTREAM', '+OK'], ['XADD s 1 f v', /1-0/]);
  assert.equal(await versions(), '10,9,10');
  await redis.expect(['XDEL s 1', ':1']);
  assert.equal(await versions(), '10,10,10');
  await redis.expect(['XGROUP CREATECONSUMER s g c', ':1']);
  assert.equal(await versions(), '11,11,11');
  await redis.expect(['DEL s', ':1']);
  redis.send(['FUNCTION', 'LOAD', "#!lua name=lib\nredis.register_function('f', function() end)"]);
  await redis.next();
  assert.equal(await versions(), '10,10,10');
  await redis.expect(['HSETEX h EX 1000 FIELDS 1 f v', ':1']);
  assert.equal(await versions(), '80,80,12');
});

test('a replica gets no dump, because it would miss all later writes', async (t) => {
  const redis = await (await redisStage(t)).open();
  await redis.expect(
    ['REPLCONF listening-port 1', /^-ERR Unrecognized/],
    ['REPLCONF capa eof capa psync2', /^-ERR Unrecognized/],
    ['PSYNC ? -1', /^-ERR unknown command/],
    ['SYNC', /^-ERR .*redis-cli --rdb/],
    ['SHUTDOWN', /^-ERR .*SIGTERM/],
  );
});

test('clients that leave during a transfer release the state that it holds', async (t) => {
  const { open } = await redisStage(t);
  const redis = await open();
  await redis.expect(['SETRANGE large 900000 x', ':900001']);
  for (let count = 0; count < 3; count++) {
    const client = await open();
    await client.expect(['REPLCONF capa eof', '+OK']);
    client.send('SYNC');
    assert.match(String(await once(client.socket, 'data')), /^\$EOF/);
    client[Symbol.dispose]();
    await redis.until('INFO clients', /connected_clients:1 /);
  }
});
