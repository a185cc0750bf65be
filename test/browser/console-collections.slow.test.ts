import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { ConsoleFixture, noBrowser, seen } from '../support/browser.ts';
import { freePorts } from '../support/ports.ts';
import { until } from '../support/processes.ts';
import { assertSameContents, contentsOf, redisClient } from '../support/redis-data.ts';

test('the console shows, edits, exports and imports Redis collections', { skip: noBrowser }, async (t) => {
  const [RedisPort = 0] = await freePorts(1);
  await using fixture = await ConsoleFixture.open(1, {}, () => ({ RedisPort }));
  const redis = redisClient(t, RedisPort);
  await redis.hset('hash', 'name', '<b>Ada</b>', 'photo', Buffer.from([0xff, 0]));
  await redis.rpush('list', ...Array.from({ length: 1_200 }, (_, at) => `job ${at % 1_000}`));
  await redis.multi().sadd('set', 'only').expire('set', 3_600).zadd('zset', 2, 'b', 1, 'a').exec();
  await redis.xadd('stream', '1-1', 'event', 'paid');
  await redis.xgroup('CREATE', 'stream', 'workers', 0);
  await redis.set('lookalike', '{"redis":"hash","length":2}');

  const page = await fixture.page(0);
  const button = (name: string) => page.getByRole('button', { name, exact: true });
  const row = (text: string) => page.getByRole('row').filter({ has: page.getByText(text, { exact: true }) });
  const show = async (name: string): Promise<void> => {
    await page.goto(`${fixture.address(0)}#/keys?key=${encodeURIComponent(`redis/0/${name}`)}`);
    await page.getByRole('heading', { name: `${name} db 0` }).waitFor();
  };
  const dialog = page.getByRole('dialog');
  const begin = (text: string, action: string) => row(text).getByRole('button', { name: action }).click();
  const submit = async (fields: Record<string, string> = {}, refusal?: string): Promise<void> => {
    for (const [name, text] of Object.entries(fields)) await dialog.getByRole('textbox', { name }).fill(text);
    await dialog.getByRole('button', { name: /Save|Remove/ }).click();
    if (refusal !== undefined) {
      await seen(page, refusal);
      await button('Cancel').click();
    }
    await dialog.waitFor({ state: 'detached' });
  };

  await show('lookalike');
  await button('Edit').waitFor();

  await show('hash');
  await row('\\xff\\x00').waitFor();
  assert.equal(await page.getByText(/^(Edit|Download|Replace with file)$/).count(), 0);
  await begin('<b>Ada</b>', 'Change');
  await submit({ Value: 'Zoë\\n' });
  await button('Add element').click();
  await submit({ Field: 'name', Value: 'other' }, 'This element already exists.');
  await button('Add element').click();
  await submit({ Field: 'city', Value: 'London' });
  await row('London').waitFor();
  assert.deepEqual(await redis.hmget('hash', 'name', 'city'), ['Zoë\\n', 'London']);
  await page.getByText('History', { exact: true }).click();
  await seen(page, 'To read its elements, use kvraft get --db 0 --at.');

  await show('list');
  await seen(page, '1,200 elements');
  await button('Next').click();
  await row('job 50').waitFor();
  await page.getByLabel('Go to Index').fill('1190');
  await page.keyboard.press('Enter');
  await begin('job 195', 'Remove');
  await redis.lpush('list', 'first');
  await submit({}, 'The list has changed, so nothing was written');
  await row('job 189').waitFor();
  await begin('job 195', 'Remove');
  await submit();
  assert.deepEqual(await redis.lpos('list', 'job 195', 'COUNT', 0), [196]);

  await redis.hset('crlf', 'field', 'a\r\nb\n');
  await show('crlf');
  await begin('field', 'Change');
  await dialog.getByRole('textbox', { name: 'Value' }).press('Control+End');
  await page.keyboard.type('c');
  await submit();
  assert.equal(await redis.hget('crlf', 'field'), 'a\r\nb\nc');

  // Typed text survives Escape, and the deletion of the collection by another client.
  await button('Add element').click();
  await dialog.getByRole('textbox', { name: 'Value' }).fill('typed');
  // Escape opens the confirmation, closes it, and opens it again.
  for (let presses = 0; presses < 3; presses++) await page.keyboard.press('Escape');
  await button('Keep editing').click();
  await redis.del('crlf');
  await seen(page, 'This key does not exist');
  await redis.hset('crlf', 'theirs', '1');
  await submit({ Field: 'new' });
  assert.deepEqual(await redis.hgetall('crlf'), { theirs: '1', new: 'typed' });
  await redis.del('crlf');

  await show('set');
  await begin('only', 'Change');
  await submit({ Member: 'new' });
  assert.deepEqual([await redis.smembers('set'), (await redis.ttl('set')) > 0], [['new'], true]);

  await show('zset');
  await begin('a', 'Change');
  await submit({ Score: 'high' }, 'not a valid float');
  await begin('a', 'Change');
  await submit({ Score: '3.5' });
  assert.deepEqual(await redis.zrange('zset', 0, -1, 'WITHSCORES'), ['b', '2', 'a', '3.5']);

  await show('stream');
  await button('Add element').click();
  await submit({ Field: 'event', Value: 'sent' });
  await begin('event: paid', 'Remove');
  await submit();
  assert.deepEqual(
    (await redis.xrange('stream', '-', '+')).map(([, fields]) => fields),
    [['event', 'sent']],
  );

  const contents = await contentsOf(redis);
  const file = join(fixture.cluster.folder, 'export.jsonl');
  await button('Export').click();
  const download = page.waitForEvent('download');
  await dialog.getByRole('button', { name: 'Export' }).click();
  await (await download).saveAs(file);
  await redis.flushall();
  await button('Import').click();
  await dialog.getByLabel('File').setInputFiles(file);
  await dialog.getByRole('button', { name: 'Import' }).click();
  await seen(page, 'Loaded 8 lines of export.jsonl.');
  assertSameContents(await contentsOf(redis), contents);
});

test('the console pages through collections of large elements by size', { skip: noBrowser }, async (t) => {
  const [RedisPort = 0] = await freePorts(1);
  await using fixture = await ConsoleFixture.open(1, {}, () => ({ RedisPort }));
  const redis = redisClient(t, RedisPort);
  const names = Array.from({ length: 12 }, (_, at) => `element-${at}.`);
  for (const [at, name] of names.entries()) {
    const large = name.padEnd(900_000, 'x');
    await redis.hset('hash', `field ${at}`, large);
    await redis.rpush('list', large);
    await redis.sadd('set', large);
    await redis.zadd('zset', at, large);
    await redis.xadd('stream', '*', 'field', large);
  }
  const page = await fixture.page(0);
  const next = page.getByRole('button', { name: 'Next', exact: true });
  // This reads the table in one step. Rows that were located first could belong to two pages.
  const shown = async (): Promise<string[]> =>
    (await page.getByRole('region', { name: 'Elements' }).innerText()).match(/element-\d+\./g) ?? [];
  for (const type of ['hash', 'list', 'set', 'zset', 'stream']) {
    await page.goto(`${fixture.address(0)}#/keys?key=redis%2F0%2F${type}`);
    await page.getByRole('heading', { name: `${type} db 0` }).waitFor();
    const pages: string[][] = [];
    do {
      if (pages.length > 0) await next.click();
      pages.push(
        await until(`the next page of the ${type} is shown`, async () => {
          const rows = await shown();
          return rows.length > 0 && rows[0] !== pages.at(-1)?.[0] && rows;
        }),
      );
    } while (await next.isEnabled());
    assert.deepEqual(
      pages.map(({ length }) => length),
      [5, 5, 2],
      type,
    );
    assert.deepEqual(pages.flat().sort(), names.toSorted(), type);
  }
});

test('the console finds Redis keys by the names that applications use', { skip: noBrowser }, async (t) => {
  const [RedisPort = 0] = await freePorts(1);
  await using fixture = await ConsoleFixture.open(1, {}, () => ({ RedisPort }));
  const redis = redisClient(t, RedisPort);
  await redis.mset('bull:mail:id', 2, 'bull:mail:logs:1', 'sent', 'bull:sms:id', 1, 'rate:ada', 1);
  await redis.select(12);
  await redis.mset('sess:abc', 'ada', 'bull:mail:id', 7);
  await fixture.client.put('bull:mail:native', '1');
  const page = await fixture.page(0, '#/keys');
  const search = async (text: string, expected: readonly string[]): Promise<void> => {
    await page.getByRole('searchbox').fill(text);
    await until(`${text} finds ${expected.join(', ')}`, async () => {
      const rows = await page.locator('.row :is(.row-name, .badge)').allInnerTexts();
      return rows.join(' ') === expected.join(' ');
    });
  };
  await search('bull:', ['mail:', 'mail: db 0', 'sms: db 0', 'mail: db 12']);
  await search('bull:mail:', ['logs: db 0', 'native', 'id db 0', 'id db 12']);
  assert.equal(await page.getByRole('button', { name: 'Delete all' }).count(), 0);
  await search('bull:*:id', ['mail:id db 0', 'sms:id db 0', 'mail:id db 12']);
  await search('r', ['Redis db 0', 'Redis db 12', 'rate: db 0']);
  await search('sess:abc', ['abc db 12']);
  await page.getByRole('link', { name: /^abc/ }).click();
  await page.getByRole('heading', { name: 'sess:abc db 12' }).waitFor();
  await page.getByRole('link', { name: 'Redis db 12' }).click();
  await page.getByRole('button', { name: 'Delete all' }).waitFor();
  assert.equal(await page.getByRole('searchbox').inputValue(), 'sess:abc');
  const database = page.getByLabel('Redis database');
  assert.equal(await database.inputValue(), '12');
  await search('bull:mail:', ['id']);
  assert.deepEqual(await page.locator('.crumbs a').allInnerTexts(), [
    'All keys',
    'Redis db 12',
    'bull:',
    'mail:',
  ]);
  await database.selectOption('');
  await search('', ['bull:', 'Redis db 0', 'Redis db 12']);
  await search('*:id', ['bull:mail:id db 0', 'bull:sms:id db 0', 'bull:mail:id db 12']);
  // The name in the store selects its database.
  await search('redis/0/bull:', ['mail:', 'sms:']);
  assert.equal(await database.inputValue(), '0');
  // Other keys below redis/ stay within reach.
  await fixture.client.put('redis/notes', '1');
  await database.selectOption('');
  await search('red', ['Redis db 0', 'Redis db 12', 'redis/']);
});
