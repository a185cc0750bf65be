/** This build's client works with the servers of a supported release. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { kvraftDriver } from '#dist/client/adapters/unstorage.js';
import { connect } from '#dist/client/index.js';
import { ProcessCluster, until } from '../../support/processes.ts';
import { releasedBuild, finalReleases, whyNotBuildable } from '../../support/released.ts';

for (const { release, commit } of finalReleases) {
  test(
    `the client's calls work with a server of release ${release}`,
    { skip: whyNotBuildable(commit) },
    async () => {
      await using cluster = await ProcessCluster.create(1);
      cluster.builds.set(0, await releasedBuild(commit));
      cluster.startAll();
      const servers = `127.0.0.1:${cluster.address(0).ClientPort}`;
      await using db = await connect({ servers, timeout: 60_000, connectTimeout: 60_000 });

      const long = { ttl: 600_000 };
      const nested = await db.tryLock('lock', long, () =>
        db.tryLock('lock', long, () => assert.fail('held')),
      );
      assert.deepEqual(nested, { acquired: true, value: { acquired: false } });

      await using watch = db.watch({ key: 'count' });
      await watch.started;
      const { values } = await db.batch([
        { op: 'increment', key: 'counter', by: 2 },
        { op: 'increment', key: 'count', by: 5 },
      ]);
      assert.deepEqual(values, [2n, 5n]);
      assert.equal(String((await watch[Symbol.asyncIterator]().next()).value), '5');

      const driver = kvraftDriver({ client: db });
      for (const key of ['k'.repeat(300), 'k'.repeat(3_000)]) {
        await driver.setItem(key, 'value');
        assert.deepEqual([await driver.getItem(key), await driver.getKeys('k')], ['value', [key]]);
        await driver.removeItem(key);
      }

      // A registration relies on this: a key that has moved to a new lease outlives the old one.
      const [old, current] = [await db.lease(long), await db.lease(long)];
      for (const lease of [old, current]) await db.put('moved', '', { lease });
      await old.revoke();
      assert.notEqual(await db.get('moved'), null);

      const registration = await db.register('service', 'up', { ttl: 1_000 });
      // On a busy machine, the lease can also be lost before the server is killed.
      const lost = once(registration, 'lost');
      const first = await until('the service is registered', () => db.get('service'));
      await Promise.all([lost, cluster.kill('SIGKILL', 0)]);
      await until('the registration is lost', async () => !registration.isRegistered);
      cluster.start(0);
      await until(
        'it is registered again',
        async () => ((await db.get('service'))?.version ?? 0) > first.version,
      );
      await registration.deregister();
      assert.equal(await db.get('service'), null);
    },
  );
}
