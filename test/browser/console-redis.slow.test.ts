/** What the console shows of an application that uses Redis clients, on a cluster with users. */
import assert from 'node:assert/strict';
import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { connect } from '#dist/client/index.js';
import { ConsoleFixture, noBrowser, seen } from '../support/browser.ts';
import { everyView } from '../support/console-views.ts';
import { startBackup } from '../support/continuous-backup.ts';
import { freePorts } from '../support/ports.ts';
import { until } from '../support/processes.ts';
import { redisClient } from '../support/redis-data.ts';

test('the console shows a Redis application as it is', { skip: noBrowser }, async (t) => {
  const [RedisPort = 0] = await freePorts(1);
  await using fixture = await ConsoleFixture.open(1, {}, () => ({ RedisPort }));
  const { client, cluster } = fixture;
  const redis = redisClient(t, RedisPort);
  const page = await fixture.page(0);
  const show = (route: string) => page.evaluate(`location.hash = '#/${route}'`);
  const button = (name: string) => page.getByRole('button', { name, exact: true });
  const table = (name: string) => page.getByRole('region', { name, exact: true });
  const dialog = page.getByRole('dialog');

  await t.test('the table of servers has their hosts', async () => {
    await table('Servers').getByText(cluster.address(0).Hostname).waitFor();
  });

  await t.test('a continuous backup is a backup', async () => {
    await show('backups');
    await seen(page, 'This cluster has no recorded backup.');
    using _ = startBackup(cluster, mkdtempSync(join(cluster.folder, 'backups-')));
    await seen(
      page,
      /The continuous backup is less than a minute behind\. It has confirmed every write up to/,
    );
    assert.equal(await page.getByText(/no recorded backup|The last/).count(), 0);
  });

  await t.test('a Redis lock is listed as a possible lock, and its absence is never claimed', async () => {
    await show('live?what=locks');
    await seen(page, 'A lock with another name may still be held.');
    await redis.set('locks:report', 'secret value', 'PX', 600_000, 'NX');
    await table('Possible Redis locks').getByText('locks:report db 0').waitFor();
    assert.doesNotMatch(await page.locator('main').innerText(), /No locks|secret value/);
  });

  await t.test('Live hides session IDs, also in links', async () => {
    const id = '012345-the-rest-of-the-id';
    await show('live');
    await redis.mset(`sess:${id}`, '{}', 'last-session', `sess:${id}`);
    await redis.set(`sess:${id}:lock`, '1', 'PX', 600_000);
    await client.put(`sess:${id}`, '{}');
    await seen(page, 'last-session db 0');
    await until(
      'all changes are listed',
      async () => (await page.getByRole('link', { name: 'sess:012345...' }).count()) === 3,
    );
    assert.doesNotMatch(await page.content(), /the-rest/);
    await show('live?what=locks');
    await seen(page, 'sess:012345... db 0');
    assert.doesNotMatch(await page.content(), /the-rest/);
  });

  await t.test('a queue lists its state first, its jobs by number, and their JSON formatted', async () => {
    const ids = Array.from({ length: 1_200 }, (_, at) => String(at + 1));
    const data = '{"to":"<b>ada</b>","id":12345678901234567890}';
    await Promise.all(ids.map((id) => redis.hset(`bull:mail:${id}`, 'data', data)));
    await redis
      .multi()
      .hset('bull:mail:meta', 'opts.maxLenEvents', 10_000)
      .lpush('bull:mail:wait', ...ids)
      .exec();
    await show('keys?in=bull%3Amail%3A');
    await table('Queue').getByText('wait 1,200').waitFor();
    await table('Queue').getByText('failed 0').waitFor();
    const names = await page.locator('.row-name').allInnerTexts();
    assert.deepEqual(names.slice(0, 13), ['meta', 'wait', ...ids.slice(0, 11)]);
    await page.getByRole('link', { name: /^2 db 0/ }).click();
    assert.equal(
      await table('Elements').getByRole('cell', { name: /ada/ }).innerText(),
      '{\n  "to": "<b>ada</b>",\n  "id": 12345678901234567890\n}',
    );
    await redis.hset('bull:mail:2', 'attemptsMade', 1);
    const size = page.viewportSize()!;
    await page.setViewportSize({ width: 375, height: 700 });
    const lines = await table('Elements')
      .getByText('attemptsMade')
      .evaluate((name) => {
        const range = name.ownerDocument.createRange();
        range.selectNodeContents(name);
        return new Set(Array.from(range.getClientRects(), ({ top }) => top)).size;
      });
    assert.equal(lines, 1, 'a field name stays whole on a phone');
    await page.setViewportSize(size);
    const recipe = await page.getByRole('link', { name: 'set up bull-board' }).getAttribute('href');
    assert.match(await (await fetch(fixture.address(0) + recipe)).text(), /createBullBoard/);
  });

  await t.test('a prefix that matches only Redis keys gets a hint', async () => {
    for (const view of ['live', 'storage']) {
      await show(`${view}?in=bull%3A`);
      await button('Use Redis db 0').click();
      await page.waitForURL(new RegExp(`${view}\\?in=redis%2F0%2Fbull%3A$`));
    }
    await client.quotas.set('locks:', { keys: 5 });
    await show('quotas');
    await seen(page, 'Only Redis keys start with locks:');
  });

  await t.test('quotas, roles and new keys take a name and a database', async () => {
    await button('New quota').click();
    await dialog.getByLabel('Key prefix').fill('bull:');
    await button('Use Redis db 0').click();
    await dialog.getByLabel('Maximum number of keys').fill('5000');
    await button('Create quota').click();
    await table('Quotas')
      .getByRole('row', { name: /^bull: db 0.*1,202 of 5,000/ })
      .waitFor();

    await client.access.setRole('app', { read: ['redis/3/'], write: ['redis/0/bull:'] });
    await show('access');
    await page.getByRole('tab', { name: 'Roles' }).click();
    await seen(page, 'Read: all keys db 3');
    await button('Edit app').click();
    assert.equal(await dialog.getByLabel('Key prefix').last().inputValue(), 'bull:');
    await dialog.getByLabel('Redis database').last().selectOption('1');
    await button('Save').click();
    await seen(page, 'Read and write: bull: db 1');
    await seen(page, 'Read: all keys db 3');

    await show('keys?in=redis%2F0%2Fflags%3A');
    await button('New key').click();
    await dialog.getByLabel('Key', { exact: true }).fill('flags:dark');
    await dialog.getByLabel('Value').fill('on');
    await button('Create').click();
    await seen(page, 'Created flags:dark (db 0).');
    assert.equal(await redis.get('flags:dark'), 'on');
  });

  await t.test('no view shows the name of a Redis key in the store', async () => {
    for await (const view of everyView(page))
      assert.doesNotMatch(await page.locator('body').innerText(), /redis\/\d/, view);
  });

  await t.test('a token logs in without a user name', async () => {
    await client.access.setUser('admin', { roles: ['admin'] });
    const { token } = await client.access.createToken('admin');
    await using admin = await connect({ servers: `127.0.0.1:${cluster.address(0).ClientPort}`, token });
    await admin.access.enable();
    await page.reload();
    await page.getByLabel('Token').fill(token.slice(0, -1));
    await button('Use token').click();
    await seen(page, 'This token is incorrect, expired or revoked.');
    await page.getByLabel('Token').fill(` ${token} `);
    await page.keyboard.press('Enter');
    await page.locator('.user').getByText('admin').waitFor();
  });
});
