/** The console undoes a flush from the history, and otherwise shows the command. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ConsoleFixture, noBrowser } from '../support/browser.ts';
import { freePorts } from '../support/ports.ts';
import { until } from '../support/processes.ts';
import { redisClient } from '../support/redis-data.ts';

test('the console undoes a flush', { skip: noBrowser }, async (t) => {
  const [RedisPort = 0] = await freePorts(1);
  await using fixture = await ConsoleFixture.open(1, {}, () => ({ RedisPort }));
  const { client } = fixture;
  const redis = redisClient(t, RedisPort);
  const page = await fixture.page(0);
  const dialog = page.getByRole('dialog');
  const says = (text: string | RegExp): Promise<void> => dialog.getByText(text).waitFor();
  const restoreButton = dialog.getByRole('button', { name: /^Restore/ });
  const openLatest = async (): Promise<void> => {
    // The server reuses the status of the cluster for a second.
    const { version } = await client.status();
    await until('the status has the latest flush', async () => {
      const response = await fetch(new URL('/v1/cluster', fixture.address(0)));
      const { servers } = (await response.json()) as { servers: { version: number }[] };
      return servers.every((server) => server.version >= version);
    });
    await page.goto('about:blank');
    await page.goto(`${fixture.address(0)}#/backups`);
    await page
      .getByRole('button', { name: /^Undo FLUSH/ })
      .first()
      .click();
  };
  const restore = async (): Promise<void> => {
    await restoreButton.click();
    await dialog.waitFor({ state: 'detached' });
  };

  await t.test('keys of every type come back with their TTLs, in all databases', async () => {
    const binary = Buffer.from([0xff, 0, 0x80]);
    await redis.mset(Array.from({ length: 1_200 }, (_, at) => `key:${at}`));
    await redis
      .multi()
      .set(binary, binary)
      .set('otp', '1', 'EX', 600)
      .hset('user', 'name', 'Ada')
      .sadd('tags', 'é')
      .exec();
    await redis
      .multi()
      .rpush('bull:a:wait', 1, 2)
      .zadd('bull:a:delayed', 5, 'x')
      .xadd('bull:a:events', '1-1', 'a', 1)
      .exec();
    await redis.multi().select(3).set('other', 3).select(0).exec();
    await redis.flushall();
    await openLatest();
    await says('608 keys missing');
    await restore();
    assert.equal(await redis.dbsize(), 607);
    assert.deepEqual(await redis.getBuffer(binary), binary);
    assert.equal(Math.round((await redis.ttl('otp')) / 100), 6);
    assert.deepEqual(await redis.hgetall('user'), { name: 'Ada' });
    assert.deepEqual(await redis.lrange('bull:a:wait', 0, -1), ['1', '2']);
    assert.notEqual(await client.get('redis/3/other'), null);
    await openLatest();
    await says('608 keys unchanged');
    assert.ok(await restoreButton.isDisabled());
  });

  await t.test(
    'newer values are kept only on request, even if they are written after the preview',
    async () => {
      await redis.flushdb();
      await redis.mset('a', 'old', 'b', 'old');
      await redis.flushdb();
      await openLatest();
      await says('2 keys missing');
      await redis.set('a', 'new');
      await restoreButton.click();
      await says('nothing was restored');
      assert.equal(await redis.get('b'), null);
      await dialog.getByLabel('Keep the newer values').check();
      await restore();
      assert.deepEqual(await redis.mget('a', 'b'), ['new', 'old']);
    },
  );

  await t.test('a queue with newer jobs is not mixed with the earlier ones', async () => {
    await redis.multi().hset('bull:mail:1', 'data', 'old').rpush('bull:mail:wait', 1).exec();
    await redis.flushdb();
    await redis.rpush('bull:mail:wait', 7);
    await openLatest();
    await dialog.getByLabel('Keep the newer values').check();
    await says('--keep-newer');
    await says('would strand jobs');
    assert.ok(await restoreButton.isDisabled());
  });

  await t.test('without the history, the dialog has the command, and fits a phone', async () => {
    await client.quotas.set('redis/0/', { history: false });
    await page.setViewportSize({ width: 360, height: 740 });
    await openLatest();
    await says('they must come from a backup');
    await says('kvraft restore monday.kvb --db 0');
    assert.ok(await restoreButton.isDisabled());
    assert.equal(await page.evaluate('document.documentElement.scrollWidth'), 360);
  });
});
