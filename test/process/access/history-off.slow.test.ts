/** Keys whose history a quota turns off: no command returns a deleted value, and `kvraft compact` erases its bytes. */
import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { textOf } from '#dist/base/byte-strings.js';
import { createPrng } from '#dist/base/prng.js';
import { connect } from '#dist/client/index.js';
import { kvraft } from '../../support/command.ts';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster } from '../../support/processes.ts';
import { newDirectoryOnDisk, RedisService } from '../../support/redis-service.ts';
import { bytesOf, EtcdClient } from '../../support/server/protocols/etcd/etcd.ts';

const SECRET = 'burn-after-reading';
const TURNED_OFF = /a quota turns (the|their) history off/;

const filesWithSecret = (directory: string): string[] =>
  readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => join(parentPath, name))
    .filter((path) => readFileSync(path).includes(SECRET));

test('redis-server without persistence withholds deleted values, and kvraft compact erases them', async (t) => {
  // On a tmpfs, the server has no reason for its warning.
  const service = await RedisService.create(t, newDirectoryOnDisk());
  const flags = ['--save', '', '--appendonly', 'no'];
  let server = await service.start('kvraft', ...flags);
  let redis = service.client();
  // These go to the database, to a value file, and to the pages of a collection. Their neighbors keep those files dense.
  await redis.set('small', SECRET);
  await redis.set('large', SECRET.repeat(100));
  await redis.hset(
    'hash',
    Object.fromEntries(Array.from({ length: 500 }, (_, at) => [`field${at}`, SECRET])),
  );
  await redis.rpush('list', 'kept', SECRET);
  await redis.set('neighbor', 'x'.repeat(2 ** 20));
  await server.stop();
  server = await service.start('kvraft', ...flags);
  assert.match(server.log, /"level":40.*does not keep the data off the disk.*kvraft compact/);
  redis = service.client();
  await redis.config('SET', 'slowlog-log-slower-than', 0);
  await redis.set('expiring', SECRET, 'PX', 1);
  await redis.del('large', 'hash');
  assert.equal(await redis.rpop('list'), SECRET);
  assert.equal(await redis.getdel('small'), SECRET);
  const slowLog = JSON.stringify(await redis.slowlog('GET', 128));
  assert.ok(slowLog.includes('expiring') && !slowLog.includes(SECRET), slowLog);

  for (const line of [
    'history small',
    'undo small',
    'get small --at 1',
    'range --at 1',
    'undo --prefix s --to 1',
  ]) {
    const { code, stdout, stderr } = await service.kvraft(...line.split(' '), '--db', '0');
    assert.ok(code !== 0 && !stdout.includes(SECRET), line);
    assert.match(stderr, TURNED_OFF, line);
  }
  assert.notDeepEqual(filesWithSecret(service.directory), []);
  const { code, stderr } = await service.kvraft('compact', '--yes');
  assert.equal(code, 0, stderr);
  assert.deepEqual(filesWithSecret(service.directory), []);

  await server.stop('SIGKILL');
  await service.start('kvraft');
  redis = service.client();
  assert.deepEqual([await redis.dbsize(), await redis.lrange('list', 0, -1)], [2, ['kept']]);
  await redis.del('list');
  assert.equal(
    (await service.kvraft('undo', 'list', '--db', '0')).code,
    0,
    'with persistence, the history is on',
  );
});

test('no file gets deleted values back from the memory of a busy server', async (t) => {
  const service = await RedisService.create(t);
  await service.start('kvraft', '--save', '', '--appendonly', 'no');
  const redis = service.client();
  const prng = createPrng(1);
  for (let round = 0; round < 3; round++) {
    for (let batch = 0; batch < 20; batch++) {
      const pipeline = redis.pipeline();
      for (let at = 0; at < 100; at++) {
        const key = `${round}:${batch}:${at}`;
        pipeline.set(`secret:${key}`, SECRET.repeat(1 + prng.below(at % 10 === 0 ? 3_000 : 30)));
        pipeline
          .set(`kept:${key}`, 'v'.repeat(prng.below(at % 10 === 0 ? 9_000 : 90)))
          .getdel(`secret:${key}`);
      }
      await pipeline.exec();
    }
    const { code, stderr } = await service.kvraft('compact', '--yes');
    assert.equal(code, 0, stderr);
    assert.deepEqual(filesWithSecret(service.directory), [], `round ${round}`);
  }
});

test('in a cluster, watches get every change, and no protocol returns a deleted value', async (t) => {
  const ports = await freePorts(6);
  await using cluster = await ProcessCluster.create(3, {}, (id) => ({
    HttpPort: ports[id]!,
    EtcdPort: ports[3 + id]!,
  }));
  cluster.startAll();
  await cluster.leader();
  const run = (...args: string[]) => kvraft(...args, '--config', cluster.configFile);
  assert.equal((await run('quota', 'set', 'app/secret/', '--no-history')).code, 0);
  assert.match((await run('quota', 'list')).stdout, /app\/secret\/.* off\n/);
  await using db = await connect({ servers: `127.0.0.1:${cluster.address(0).ClientPort}` });
  const { version: from } = await db.put('app/plain', 'old');
  const watch = db.watch({ prefix: 'app/', previous: true });
  await watch.started;
  const { version } = await db.put('app/secret/a', SECRET);
  await db.put('app/secret/a', 'second');
  await db.delete('app/secret/a');
  await db.put('app/secret/b', 'current');
  await db.put('app/plain', 'new');
  const seen: string[] = [];
  for await (const event of watch)
    if (seen.push(event.type === 'put' ? textOf(event.value) : event.type) === 5) break;
  assert.deepEqual(seen, [SECRET, 'second', 'delete', 'current', 'new']);

  await assert.rejects(db.get('app/secret/a', { at: version }), TURNED_OFF);
  await assert.rejects(db.history('app/secret/a'), TURNED_OFF);
  await assert.rejects(db.watch({ fromVersion: from })[Symbol.asyncIterator]().next(), {
    code: 'COMPACTED',
    message: TURNED_OFF,
  });
  const stream = await fetch(`http://127.0.0.1:${ports[0]}/v1/changes?from=${from}`);
  let events = '';
  for await (const chunk of stream.body!)
    if (/event: lost\n.*\n/.test((events += Buffer.from(chunk).toString()))) break;
  assert.match(events, TURNED_OFF);
  const response = await fetch(`http://127.0.0.1:${ports[0]}/v1/history/app/secret/a`);
  assert.match(await response.text(), TURNED_OFF);
  const etcd = new EtcdClient(ports[3]!);
  t.after(() => etcd.close());
  const range = { key: bytesOf('app/'), range_end: bytesOf('app0'), revision: version + 1 };
  await assert.rejects(etcd.ask('etcdserverpb.KV', 'Range', range), /compacted/);
  await assert.rejects(
    etcd.ask('etcdserverpb.KV', 'Txn', { success: [{ request_range: range }] }),
    /compacted/,
  );
  const watching = etcd.open('etcdserverpb.Watch', 'Watch');
  watching.send({ create_request: { key: bytesOf('app/secret/a'), start_revision: version + 1 } });
  const [, ended] = await watching.until(({ length }) => length === 2);
  assert.deepEqual([ended!.canceled, ended!.events], [true, []]);
  assert.ok(ended!.compact_revision > version + 3, 'the client can watch again from there');
  assert.match(ended!.cancel_reason, /history off for the prefix "app\/secret\/"/);

  const undone = await run('undo', '--prefix', 'app/', '--to', String(from));
  assert.match(undone.stderr, /skipped the prefix "app\/secret\/"/);
  assert.deepEqual(
    [textOf((await db.get('app/plain'))!.value), textOf((await db.get('app/secret/b'))!.value)],
    ['old', 'current'],
  );

  assert.equal((await run('quota', 'set', 'app/secret/', '--keys', '9')).stderr, '');
  await assert.rejects(db.history('app/secret/a'), TURNED_OFF);
  assert.match((await run('compact', '--keep-history')).stdout, /deleted values .* stay in the files/);
  assert.equal((await run('compact', '--yes')).code, 0);
  assert.deepEqual(filesWithSecret(cluster.folder), []);

  const { stderr } = await run('quota', 'set', 'app/secret/', '--bytes', '1MB', '--history');
  assert.match(stderr, /no longer has --keys 9:[^]*the history is on again/);
  assert.deepEqual(await db.quotas.list().then((all) => all.map(({ history }) => history)), [undefined]);
});
