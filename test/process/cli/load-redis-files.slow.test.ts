/** `kvraft load` with the files of Redis. test/third-party/redis/ has the tests with files of real servers. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { gzipSync } from 'node:zlib';
import { aofOf, directoryWith, multiPart, savedAt } from '../../support/aof.ts';
import { kvraftIn } from '../../support/command.ts';
import { fileOf, length, payloadOfRows, recordOf, string } from '../../support/rdb.ts';
import { redisCluster } from '../../support/redis-data.ts';
import { CollectionWriter } from '#dist/api/collections/write.js';
import { CollectionLoader } from '#dist/api/export/collection-lines.js';
import { redisOf } from '#dist/client/collections.js';
import { connect } from '#dist/client/index.js';
import { noProgress, silentReporter } from '#dist/common/reporter.js';
import { DatabaseMap } from '#dist/migration/database-map.js';
import { loadRedisData } from '#dist/migration/load/load-redis-data.js';
import { ImportHealth } from '#dist/migration/redis/follow/health.js';
import { waitingAccess } from '#dist/migration/redis/follow/waiting-access.js';
import { ImportTarget } from '#dist/migration/redis/import-target.js';
import { Selection } from '#dist/migration/redis/selection.js';

const DAY_MS = 86_400_000;
const KEY = '\0\x01k\x011';

test('load takes the files of Redis', async (t) => {
  const { redis, run, ok, cluster } = await redisCluster(t);
  const piped = (input: Buffer, ...args: string[]) =>
    kvraftIn({ input }, 'load', '-', ...args, '--config', cluster.configFile);
  const refused = async (pattern: RegExp, ...args: string[]): Promise<void> => {
    const { code, stderr } = await run('load', ...args);
    assert.notEqual(code, 0);
    assert.match(stderr, pattern);
    assert.equal(await redis.dbsize(), 0);
  };
  t.beforeEach(() => redis.flushall());

  await t.test('commands see only the keys of their file, so a load can be repeated', async (t) => {
    const directory = directoryWith(
      t,
      multiPart(fileOf(KEY), aofOf('FLUSHALL', 'INCR n'), aofOf('INCR n', 'DEL gone')),
    );
    await redis.mset('n', 10, 'gone', 'own');
    for (let count = 0; count < 2; count++)
      assert.match(await ok('load', directory), /^loaded 1 Redis key of .*manifest\n$/);
    assert.deepEqual(await redis.mget('n', 'gone', 'k'), ['2', 'own', null]);
  });

  await t.test('each format can be compressed, and the age of Redis data is printed', async (t) => {
    const dump = fileOf(savedAt(Date.now() - 3 * DAY_MS) + KEY);
    assert.match((await piped(gzipSync(dump))).stderr, /the data is 3 days old: it was saved at \d{4}-/);
    const log = Buffer.concat([dump, aofOf('INCR k')]);
    assert.match((await piped(gzipSync(log))).stderr, /the age of the data is unknown/);
    assert.equal(await redis.get('k'), '2');
    const stamped = Buffer.concat([Buffer.from('#TS:1700000000\r\n'), aofOf('SET k 3')]);
    assert.match((await piped(stamped)).stderr, /its last write was at 2023-11-14T22:13:20Z/);
    const directory = directoryWith(t, { 'keys.gz': gzipSync('{"key":"k","value":"json"}\n') });
    await ok('load', join(directory, 'keys.gz'), '--db', '0');
    assert.equal(await redis.get('k'), 'json');
  });

  await t.test('nothing is loaded from damaged files', async (t) => {
    const log = aofOf('SET a 1', 'SET b 2');
    const tar = Buffer.concat([Buffer.alloc(257, 'a'), Buffer.from('ustar\0')]);
    const directory = directoryWith(t, {
      cut: gzipSync(log).subarray(0, -4),
      tar: gzipSync(tar),
      zeros: Buffer.concat([log, Buffer.alloc(9)]),
    });
    await refused(/cannot decompress .*cut: unexpected end/, join(directory, 'cut'));
    for (const end of ['\n', '\r'])
      await refused(
        /a line does not end with CRLF/,
        join(directoryWith(t, { text: String(log).replaceAll('\r\n', end) }), 'text'),
      );
    await refused(/tar archive: unpack it first/, join(directory, 'tar'));
    await refused(
      /damaged at byte 54: expected a command; the first 54 bytes are intact/,
      join(directory, 'zeros'),
    );
    await refused(
      /1.incr.aof ends with an incomplete .* not the last file/,
      directoryWith(t, multiPart(fileOf(KEY), log.subarray(0, -1), log)),
    );
    await refused(
      /base.rdb: the RDB data is truncated/,
      directoryWith(t, multiPart(fileOf(KEY).subarray(0, -1), log)),
    );
  });

  await t.test('an unreadable stream and an unsupported command are named, and can be skipped', async (t) => {
    const rows = ['entry 2-0 f v', 'entry 1-0 f v', 'stream 2-0 2 0-0'].map((row) => row.split(' '));
    const dump = fileOf(recordOf(payloadOfRows('stream', rows).slice(0, -10), 'events') + KEY);
    await refused(/unreadable value .*: redis\/0\/events/, directoryWith(t, { 'dump.rdb': dump }));
    const directory = directoryWith(t, multiPart(dump, aofOf('XADD events 3-0 f v', 'JSON.SET doc $ 1')));
    await refused(
      /command \(JSON.SET\) \(1\): redis\/0\/doc\n.*unreadable value .*: redis\/0\/events/,
      directory,
    );
    await ok('load', directory, '--skip-unsupported');
    assert.deepEqual(await redis.keys('*'), ['k']);
  });

  await t.test('the advice for a command that kvraft lacks keeps its stream', async (t) => {
    const directory = directoryWith(t, { log: aofOf('XADD orders IDMP producer 1 1-0 f v') });
    await refused(/redis\/0\/orders\n.*run BGREWRITEAOF/, join(directory, 'log'));
  });

  await t.test('databases can be mapped, but not merged', async (t) => {
    const files = {
      'dump.rdb': fileOf(`${KEY}\xfe\x01\0\x01k\x012`),
      log: aofOf('SET k 3', 'COPY k c DB 1'),
      json: '{"key":"k","value":"v"}',
    };
    const directory = directoryWith(t, files);
    await refused(
      /databases 0 and 1 would both go to database 1: add --map-db 1:/,
      directory,
      '--map-db',
      '0:1',
    );
    await refused(/cannot both go to database 2/, directory, '--map-db', '0:2', '--map-db', '1:2');
    await refused(/only to the files of Redis/, join(directory, 'json'), '--map-db', '0:2');
    await ok('load', directory, '--map-db', '0:1', '--map-db', '1:0');
    await ok('load', join(directory, 'log'), '--map-db', '0:5');
    const values = [
      ['0', 'k'],
      ['1', 'k'],
      ['1', 'c'],
      ['5', 'k'],
    ].map(([db, key]) => ok('get', key!, '--db', db!));
    assert.deepEqual(
      (await Promise.all(values)).map((value) => value.trim()),
      ['2', '1', '3', '3'],
    );
  });
});

test('an interrupted load leaves no temporary key', async (t) => {
  const { redis, ports } = await redisCluster(t);
  await using client = await connect({ servers: [`127.0.0.1:${ports.ClientPort}`] });
  const elements = Array.from({ length: 50_000 }, (_, at) => string(`element ${at}`));

  // A list is written while it is read, and a set afterwards.
  for (const [type, code] of Object.entries({ list: '\x01', set: '\x02' }))
    await t.test(`of a ${type} in a snapshot`, async (t) => {
      const dump = fileOf(recordOf(code + length(elements.length) + elements.join('')));
      const interruption = new AbortController();
      const update = (done: number, total: number): void => void (done > 0.8 * total && interruption.abort());
      const reporter = { ...silentReporter, progress: () => ({ ...noProgress, update }) };
      const { version } = await client.status();
      await assert.rejects(
        loadRedisData(client, directoryWith(t, { 'dump.rdb': dump }), {
          signal: interruption.signal,
          reporter,
        }),
        { code: 'ABORTED' },
      );
      assert((await client.status()).version > version, 'a part has been written');
      assert.deepEqual(await redis.keys('*'), []);
    });

  await t.test('of a collection in JSON lines', async () => {
    const interruption = new AbortController();
    const loader = new CollectionLoader(redisOf(client, interruption.signal).write);
    await loader.apply({
      op: 'collection',
      key: 'redis/0/k',
      type: 'list',
      rows: [['a']],
      part: 1,
      hasMore: true,
      ttl: null,
    });
    assert.equal(await redis.dbsize(), 1);
    interruption.abort();
    await loader.discard();
    assert.deepEqual(await redis.keys('*'), []);
  });

  await t.test('of a live import into another database', async () => {
    const interruption = new AbortController();
    const health = new ImportHealth(redisOf(client, t.signal).write);
    const kvraft = waitingAccess(client, interruption.signal, 30_000, silentReporter, health);
    const target = new ImportTarget(kvraft, new Selection([1], new DatabaseMap([[1, 0]])));
    await target.begin();
    const writer = new CollectionWriter(target.write, { database: 1, name: 'k' }, 'list');
    await writer.add([['a']]);
    assert.equal(await redis.dbsize(), 1);
    interruption.abort();
    await writer.discard();
    assert.deepEqual(await redis.keys('*'), []);
  });
});
