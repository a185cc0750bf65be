/** `kvraft undo --flush`, and the checks that keep `undo` and `restore` from losing data silently. */
import assert from 'node:assert/strict';
import { existsSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { planMerge, runMerge } from '#dist/api/transfer/merge.js';
import type { SavedKey } from '#dist/api/transfer/key-source.js';
import { undoFlush } from '#dist/cli/backup/undo-flush.js';
import type { ClientSession } from '#dist/cli/connection/session.js';
import { partsWithHistory } from '#dist/api/transfer/history.js';
import { PastKeys } from '#dist/api/transfer/past-keys.js';
import { keyStoreOf } from '#dist/client/key-store.js';
import { connect } from '#dist/client/index.js';
import { noProgress } from '#dist/common/reporter.js';
import { kvraftIn } from '../../support/command.ts';
import { restorable, startBackup } from '../../support/continuous-backup.ts';
import { until } from '../../support/processes.ts';
import { assertSameContents, contentsOf, fillRandomly, redisCluster } from '../../support/redis-data.ts';

const ADD_JOBS = `for n = 1, ARGV[1] do local id = redis.call('incr', 'bull:mail:id')
  redis.call('hset', 'bull:mail:' .. id, 'data', ARGV[2]); redis.call('lpush', 'bull:mail:wait', id) end`;

test('after a flush', async (t) => {
  const { cluster, ports, redis, run, ok } = await redisCluster(t);
  await using db = await connect({ servers: `127.0.0.1:${ports.ClientPort}` });
  const mark = async (): Promise<number> => (await db.put('mark', '')).version;
  const addJobs = (count: number, data: string) => redis.eval(ADD_JOBS, 0, count, data);
  const contentsIn = async (database: number) => {
    await redis.select(database);
    return contentsOf(redis).finally(() => redis.select(0));
  };
  const refusal = async (...args: string[]): Promise<string> => {
    const before = await mark();
    const { code, stderr } = await run(...args);
    assert.deepEqual([code, await mark()], [1, before + 1], stderr);
    return stderr;
  };

  /** Undoes a flush of two batches of keys, and compacts the history while the first is being written. Returns the JSON output. */
  const undoWhileCompacting = async (t: TestContext): Promise<string> => {
    const getMany = db.getMany.bind(db);
    let [calls, output] = [0, ''];
    t.mock.method(db, 'getMany', async (...args: Parameters<typeof getMany>) => {
      if (calls++ === 2) await ok('compact', '--yes');
      return getMany(...args);
    });
    const session = { write: async (text: string) => void (output += text) } as unknown as ClientSession;
    await undoFlush(session, db, { json: true, config: cluster.configFile }, t.signal);
    return output;
  };

  await t.test('an unknown flush or backup is reported', async () => {
    assert.match(await refusal('undo', '--flush'), /no flush is known.*--to/);
    assert.match((await run('restore')).stderr, /no continuous backup .* ssh:/);
  });

  await t.test(
    'the history brings back all types, also after a restart, and only that database',
    async () => {
      await fillRandomly(redis, 1);
      await redis.mset(Array.from({ length: 2_200 }, (_, at) => `s${at}`));
      await redis.multi().select(1).set('deleted', 1).select(0).exec();
      const contents = await contentsOf(redis);
      await redis.multi().flushdb().select(1).del('deleted').select(0).exec();
      await cluster.kill('SIGKILL', 0);
      cluster.start(0);
      await cluster.leader();
      const { stdout, stderr } = await run('undo', '--flush', '--dry-run');
      assert.match(stderr, /found FLUSHDB of database 0 at .* deleted [\d,]+ keys/);
      assert.match(stdout, /^would create [\d,]+ keys/);
      await ok('undo', '--flush');
      assertSameContents(await contentsIn(0), contents);
      assert.deepEqual(await contentsIn(1), {});
      assert.match((await run('undo', '--flush')).stderr, /restored 0 keys/);
    },
  );

  for (const isTaken of [false, true])
    await t.test(
      `no command strands jobs while a newer one ${isTaken ? 'has been taken' : 'waits'}`,
      async () => {
        await redis.flushall();
        await addJobs(100, 'old');
        const [queue, backup] = [await contentsOf(redis), join(cluster.folder, 'queue.kvb')];
        await redis.mset('sess:a', 'old', 'sess:b', 'old');
        await ok('backup', backup);
        const to = String(await mark());
        await redis.flushall();
        await addJobs(1, 'new');
        if (isTaken) await redis.rpop('bull:mail:wait');
        await redis.set('sess:b', 'new');
        const keepNewer = ['undo', '--prefix', 'redis/', '--to', to, '--keep-newer'];
        const keep = ['restore', backup, '--prefix', 'redis/', '--existing', 'keep'];
        for (const args of [['undo', '--flush'], ['undo', '--flush', '--keep-newer'], keep])
          assert.match(
            await refusal(...args),
            /"redis\/0\/bull:".*strand jobs.*--db 0 --into-db 15 --prefix bull:/,
          );
        assert.match(
          (await run('undo', '--flush', '--dry-run')).stdout,
          /would restore 0 keys.*\nwould refuse: /,
        );
        for (const args of [['undo', '--flush'], keepNewer, ['undo', 'sess:b', '--db', '0', '--keep-newer']])
          assert.deepEqual(
            [(await run(...args, '--dry-run')).code, (await run(...args)).code],
            [1, 1],
            args.join(' '),
          );
        const [, advice = ''] = /run kvraft (.*?), and/.exec(await refusal(...keepNewer)) ?? [];
        await ok(...advice.split(' '));
        assertSameContents(await contentsIn(15), queue);
        const sessions = ['undo', '--flush', '--db', '0', '--prefix', 'sess:'];
        assert.match(await refusal(...sessions), /"sess:b".*--keep-newer.*--into-db 14/);
        await ok(...sessions, '--keep-newer');
        assert.deepEqual(await redis.mget('sess:a', 'sess:b'), ['old', 'new']);
        await ok(...(isTaken ? keep : keepNewer), '--allow-mixing');
        assert.equal(await redis.hget('bull:mail:100', 'data'), 'old');
      },
    );

  for (const write of [() => addJobs(1, 'new'), () => redis.lpush('bull:mail:wait', 0)])
    await t.test(
      'a producer that resumes during the undo stops it, before workers can see an earlier job',
      async () => {
        await redis.flushall();
        await addJobs(100, 'old');
        const [at, prefix, { signal }] = [await mark(), 'redis/', new AbortController()];
        await redis.flushall();
        const store = keyStoreOf(db, signal);
        const { parts } = await partsWithHistory(store, prefix);
        const open = async () => new PastKeys(store, { prefix, parts, at });
        const merge = {
          store,
          open,
          isInPlace: true,
          progress: noProgress,
          warn: assert.fail,
          advise: async () => '',
        };
        const plan = await planMerge(merge, await open());
        await write();
        await assert.rejects(runMerge(merge, plan), /another client wrote "redis\/0\/bull:mail:/);
        assert.equal(await redis.llen('bull:mail:wait'), 1);
      },
    );

  for (const isTaken of [false, true])
    await t.test(
      `the collections of a queue come back together${isTaken ? ', or not at all' : ', while a worker runs'}`,
      async () => {
        await redis.flushall();
        for (const queue of ['bull:mail:', 'bull:sms:']) {
          await redis.multi().zadd(`${queue}delayed`, 1, 'later').xadd(`${queue}events`, '*', 'a', 1).exec();
          await redis.multi().rpush(`${queue}wait`, 'old').rpush(`${queue}old:logs`, 'line').exec();
        }
        await redis.expire('bull:sms:events', 5_000);
        const [at, prefix, { signal }] = [await mark(), 'redis/', new AbortController()];
        await redis.flushall();
        const store = keyStoreOf(db, signal);
        const { parts } = await partsWithHistory(store, prefix);
        const past = () => new PastKeys(store, { prefix, parts, at });
        let passes = 0;
        // The other client runs after each key of the pass that writes the collections.
        async function* batches(): AsyncGenerator<SavedKey[], undefined> {
          const isLast = ++passes === 2;
          for await (const batch of past().batches())
            for (const key of batch) {
              yield [key];
              if (isLast && (isTaken || (await redis.exists('bull:mail:delayed')) === 1))
                await redis
                  .multi()
                  .del('bull:mail:delayed')
                  .lrem('bull:mail:wait', 0, 'new')
                  .rpush('bull:mail:wait', 'new')
                  .exec();
            }
        }
        const open = async () => ({ expired: 0, batches });
        const merge = {
          store,
          open,
          isInPlace: true,
          progress: noProgress,
          warn: assert.fail,
          advise: async () => '',
        };
        const merging = runMerge(merge, await planMerge(merge, past()));
        if (isTaken) await assert.rejects(merging, /wrote "redis\/0\/bull:mail:wait" meanwhile/);
        else assert.equal(await merging, 8);
        assert.deepEqual(await redis.lrange('bull:mail:wait', 0, -1), isTaken ? ['new'] : ['old', 'new']);
        assert.equal(await redis.exists('bull:mail:events'), isTaken ? 0 : 1);
        assert.equal((await redis.keys('bull:sms:*')).length, 4);
        assert.deepEqual(await redis.keys('*partial*'), []);
        assert.equal(await redis.ttl('bull:sms:wait'), -1);
        assert.ok((await redis.ttl('bull:sms:events')) > 4_000);
      },
    );

  await t.test('--to undoes only the database of its flush, and a larger flush is pointed out', async () => {
    await redis.flushall();
    await redis.multi().select(1).set('deleted', 1).select(0).exec();
    await redis.mset(Array.from({ length: 40 }, (_, at) => at));
    const before = String(await mark());
    await redis.flushdb();
    await redis.multi().select(1).del('deleted').select(0).exec();
    await ok('undo', '--flush', '--to', before);
    assert.deepEqual([await redis.dbsize(), await contentsIn(1)], [20, {}]);
    const unrecorded = ['undo', '--flush', '--to', String(Number(before) - 1)];
    assert.match((await run(...unrecorded)).stderr, /recorded flush.*--db.*--prefix redis\//);
    await ok(...unrecorded, '--prefix', 'redis/');
    assert.deepEqual(Object.keys(await contentsIn(1)), ['deleted']);
    await redis.select(2);
    await redis.mset(Array.from({ length: 20_000 }, (_, at) => at));
    const large = await mark();
    await redis.flushdb();
    for (let count = 0; count < 5; count++) await redis.set('a', 1).then(() => redis.flushdb());
    await redis.select(0);
    assert.match(
      (await run('undo', '--flush', '--db', '2')).stderr,
      new RegExp(`warning: an earlier flush was larger: .* repeat this command with --to ${large}\n`),
    );
  });

  await t.test('an undo that loses the history reports the cause and how far it has come', async (t) => {
    await redis.flushall();
    await redis.mset(Array.from({ length: 1_200 }, (_, at) => at));
    await redis.flushdb();
    await assert.rejects(undoWhileCompacting(t), {
      outcome: 'unknown',
      message: /compacted.*at least 500 of 600 keys were restored.*with --backup$/,
    });
  });

  await t.test('a hash whose fields have all expired does not replace a newer key', async () => {
    await redis.hset('fields', 'a', 'old');
    await redis.call('HPEXPIRE', 'fields', 1_000, 'FIELDS', 1, 'a');
    const [endMs, to] = [Date.now() + 1_100, String(await mark())];
    await redis.set('fields', 'new');
    await until('the field has expired', async () => Date.now() > endMs);
    const undo = ['undo', 'fields', '--db', '0', '--to', to];
    assert.match(await refusal(...undo), /has expired.*--expired-ttl/);
    assert.match((await run('undo', '--db', '0', '--prefix', 'fields', '--to', to)).stderr, /skipped 1 /);
    assert.equal(await redis.get('fields'), 'new');
    await ok(...undo, '--expired-ttl', 'never');
    assert.deepEqual(await redis.hgetall('fields'), { a: 'old' });
  });

  await t.test(
    "the cluster's backup serves once the history has ended, and lists only the flush",
    async () => {
      await redis.flushall();
      const location = join(cluster.folder, 'backup');
      mkdirSync(location);
      startBackup(cluster, location);
      await until('the location is known', async () => (await cluster.status(0))?.backupReport?.period);
      await redis.eval("for n = 1, 30000 do redis.call('set', 'sess:' .. n, n) end", 0);
      const work = () =>
        Promise.all(
          Array.from({ length: 150 }, () => [redis.rpush('jobs:wait', 1), redis.lpop('jobs:wait')]).flat(),
        );
      await work();
      await redis.flushdb();
      await until('the flushed keys are removed', async () => {
        await work();
        return ((await cluster.status(0))?.keys ?? Infinity) < 10;
      });
      await restorable(location, await mark());
      const { deletions } = JSON.parse(await ok('backup', 'deletions', '--json')) as {
        deletions: { command: string }[];
      };
      assert.deepEqual(
        deletions.map(({ command }) => command),
        ['FLUSHDB'],
      );
      await ok('compact', '--yes');
      assert.match(
        (await run('undo', '--flush', '--db', '0', '--prefix', 'sess:2999')).stderr,
        /from the cluster's backup[^]*restored 11 keys/,
      );
      assert.equal(await redis.get('sess:29999'), '29999');
    },
  );

  await t.test("the backup continues an undo, and only this cluster's backup serves", async (t) => {
    const location = join(cluster.folder, 'backup');
    await redis.flushall();
    await redis.mset(Array.from({ length: 1_200 }, (_, at) => at));
    await redis.flushdb();
    await restorable(location, await mark());
    const { restored, same } = JSON.parse(await undoWhileCompacting(t)) as Record<string, number>;
    assert.deepEqual([restored, same], [600, 0]);
    assert.match((await run('restore', '--db', '0', '--existing', 'replace')).stderr, /require --to/);
    const { stderr } = await run('undo', '--flush', '--backup', '--db', '0', '--to', '99999999');
    const [, advice = ''] =
      /does not cover.*otherwise use (--db 0 --to \d+)/.exec(stderr) ?? assert.fail(stderr);
    assert.doesNotMatch(
      (await run('undo', '--flush', '--backup', ...advice.split(' '))).stderr,
      /cover|--to/,
    );
    const other = await redisCluster(t);
    assert.match(
      (await other.run('undo', '--flush', '--backup', location, ...advice.split(' '))).stderr,
      /no continuous backup of this cluster/,
    );
  });

  await t.test('the subcommands of backup write no file, and ./list is still one', async () => {
    const here = (...args: string[]) =>
      kvraftIn({ cwd: cluster.folder }, 'backup', ...args, '--config', cluster.configFile);
    assert.match((await here('list')).stdout, /^RESTORABLE FROM/);
    assert.match((await here('--stale', 'list')).stderr, /write \.\/list/);
    assert.equal(existsSync(join(cluster.folder, 'list')), false);
    await here('./list');
    assert.match((await here('verify', 'list')).stdout, /^list is valid/);
  });
});

test('an undo and a full restore say when a quota evicts what they bring back', async (t) => {
  const [{ cluster, redis, run, ok }, small] = await Promise.all([redisCluster(t), redisCluster(t)]);
  const backup = join(cluster.folder, 'cache.kvb');
  const quota = ['quota', 'set', '', '--db', '0', '--keys', '100', '--evict'];
  await redis.mset(Array.from({ length: 1_000 }, (_, at) => at));
  await Promise.all([ok('backup', backup), small.ok(...quota)]);
  assert.match((await small.run('restore', backup)).stderr, /is evicting keys/);
  await redis.flushall();
  await ok(...quota);
  assert.match((await run('undo', '--flush')).stderr, /is evicting keys/);
});
