import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import type { Client } from '#dist/client/index.js';
import { ConsoleFixture, noBrowser, seen } from '../support/browser.ts';
import { kvraft } from '../support/command.ts';
import { soak } from '../support/full.ts';
import { until } from '../support/processes.ts';

const options = { skip: noBrowser };

test('keys and values are displayed literally and never executed', options, async () => {
  await using fixture = await ConsoleFixture.open(1);
  const { client } = fixture;
  const evil = '<img src=x onerror=alert(1)>';
  const svg = '<svg xmlns="http://www.w3.org/2000/svg" onload="alert(1)"><script>alert(1)</script></svg>';
  const odd = [evil, 'a&b=c#d?e', '%41', 'back\\slash', 'tab\there', 'ünï ☕', '\u202ereversed', ' '];
  for (const key of odd) await client.put(key, svg);
  await client.put(Buffer.from([0xff, 0x00, 0x41]), Buffer.from([0, 1, 0xfe]));
  await client.put('picture', Buffer.from(PNG, 'base64'));

  const page = await fixture.page(0, '#/keys');
  const shown = [
    ...[evil, 'a&b=c#d?e', '%41', 'back\\\\slash', 'tab\\there', 'ünï ☕'],
    ...['\\xe2\\x80\\xaereversed', '\\xff\\x00A'],
  ];
  for (const name of shown) {
    await page.getByRole('link', { name, exact: false }).first().click();
    await page.getByRole('heading', { name, exact: true }).waitFor();
  }
  await seen(page, /00 01 fe/);
  await page.getByRole('link', { name: evil }).click();
  await page.getByRole('tabpanel').getByText(svg).waitFor();
  await page.getByRole('link', { name: 'picture' }).click();
  const picture = page.getByRole('img', { name: 'The value as an image' });
  const decoded = (): Promise<unknown> =>
    until('the image is decoded', () =>
      picture.evaluate((image) => (image as unknown as { naturalWidth: number }).naturalWidth === 10),
    );
  await decoded();
  await client.put('picture', Buffer.from(PNG, 'base64').subarray(0, 12));
  await seen(page, 'the browser cannot display it');
  await client.put('picture', Buffer.from(PNG, 'base64'));
  await decoded();
});

/** A 10 × 10 pixel image. */
const PNG =
  'iVBORw0KGgoAAAANSUhEUgAAAAoAAAAKCAYAAACNMs+9AAAAFUlEQVR42mNk+M9Qz0AEYBxVSF+FABJADveWkH6oAAAAAElFTkSuQmCC';

test('saving detects a concurrent change and offers to merge it', options, async () => {
  await using fixture = await ConsoleFixture.open(1);
  const { client } = fixture;
  await client.put('motd', 'Welcome.\n\nThe sale ends on Friday.\n', { ttl: 3_600_000 });
  const page = await fixture.page(0, '#/keys?key=motd');
  const button = (name: string): Promise<void> => page.getByRole('button', { name, exact: true }).click();
  // The notification of an earlier save can still be visible, so wait for the editor to close.
  const save = async (): Promise<void> => {
    await button('Save');
    await page.getByRole('button', { name: 'Edit', exact: true }).waitFor();
  };
  await button('Edit');
  const value = page.getByRole('textbox', { name: 'Value' });
  await value.fill('Welcome, friends.\n\nThe sale ends on Friday.\n');
  await client.put('motd', 'Welcome.\n\nThe sale ends on Sunday.\n', { ttl: 3_600_000 });
  await button('Save');
  await seen(page, 'Edit conflict.');
  await seen(page, 'can be merged automatically');
  assert.match((await client.get('motd'))?.string() ?? '', /^Welcome\./);
  await button('Merge');
  const merged = 'Welcome, friends.\n\nThe sale ends on Sunday.\n';
  assert.equal(await value.inputValue(), merged);
  await save();
  const entry = await client.get('motd');
  assert.equal(entry?.string(), merged);
  assert.ok((entry?.ttl ?? 0) > 3_500_000, 'the key keeps its TTL');

  // Both sides change the same line, so the user must choose. The page warns before the user saves.
  await button('Edit');
  await value.fill('Mine.\n');
  await client.put('motd', 'Theirs.\n');
  await seen(page, 'This key has changed since you started editing.');
  await button('Show changes');
  await page.getByText('Mine', { exact: true }).click();
  await button('Merge');
  await save();
  assert.equal((await client.get('motd'))?.string(), 'Mine.\n');

  // An edited key stays attached to its lease.
  await using lease = await client.lease({ ttl: 60_000 });
  await client.put('motd', 'until the lease ends', { lease });
  await seen(page, 'until the lease ends');
  await seen(page, `ID ${lease.id}`);
  await button('Edit');
  await value.fill('still so');
  await save();
  assert.equal((await client.get('motd'))?.string(), 'still so');
  await lease.revoke();
  await seen(page, 'This key does not exist');
});

test(
  'an edit keeps line ends and flags, and invalid JSON is saved only after confirmation',
  options,
  async () => {
    await using fixture = await ConsoleFixture.open(1);
    const { client } = fixture;
    await client.put('settings', '{\r\n"a": 1,\n"b": 2\r}', { flags: 2, ttl: 3_600_000 });
    const page = await fixture.page(0, '#/keys?key=settings');
    const button = (name: string) => page.getByRole('button', { name, exact: true });
    await button('Edit').click();
    await page.getByRole('textbox', { name: 'Value' }).press('Control+Home');
    await page.keyboard.press('ArrowRight');
    await page.keyboard.type('\n"c" 3,');
    await seen(page, 'Invalid JSON at line 2, column 5: expected a colon.');
    await button('Save').click();
    await button('Keep editing').click();
    await button('Go to error').click();
    await page.keyboard.type(':');
    await button('Save').click();
    await button('Edit').waitFor();
    const entry = await client.get('settings');
    assert.equal(entry?.string(), '{\r\n"c" :3,\r\n"a": 1,\n"b": 2\r}');
    assert.deepEqual([entry.flags, entry.ttl !== null], [2, true]);

    await button('New key').click();
    await page.getByRole('dialog').getByLabel('Key', { exact: true }).fill('broken');
    await page.getByRole('dialog').getByLabel('Value').fill('[1,]');
    await button('Create').click();
    await button('Save anyway').click();
    await page.getByRole('heading', { name: 'broken' }).waitFor();
    assert.equal((await client.get('broken'))?.string(), '[1,]');
  },
);

test('keys can be created, exported, imported and deleted', options, async () => {
  await using fixture = await ConsoleFixture.open(1);
  const { client, cluster } = fixture;
  const server = `127.0.0.1:${cluster.address(0).ClientPort}`;
  await putAll(client, 149, (i) => `app/${i}`);
  await client.put('app/flagged', '\ufeffa\r\n', { flags: 2 });
  await client.put(Buffer.from('app/\xff', 'latin1'), Buffer.from([0xff]), { ttl: 900_000 });
  await client.put('.kvraft/load/marker', 'internal');
  const page = await fixture.page(0, '#/keys?in=app%2F');
  const button = (name: string | RegExp): Promise<void> => page.getByRole('button', { name }).click();

  await button('New key');
  const dialog = page.getByRole('dialog');
  await dialog.getByLabel('Key', { exact: true }).fill('app/new');
  await dialog.getByLabel('Value').fill('hello');
  await dialog.getByLabel('Time to live').fill('10m');
  await page.keyboard.press('Enter');
  await page.getByRole('heading', { name: 'app/new' }).waitFor();
  assert.equal((await client.get('app/new'))?.string(), 'hello');

  await page.getByRole('link', { name: 'All keys' }).click();
  await page.getByRole('link', { name: 'app/ 152 keys' }).waitFor();
  await button('Export');
  const [download] = await Promise.all([
    page.waitForEvent('download'),
    dialog.getByRole('button', { name: 'Export' }).click(),
  ]);
  const file = join(cluster.folder, 'exported.jsonl');
  await download.saveAs(file);
  // Only the remaining TTL differs from the command line's export.
  const timeless = (text: string): string => text.replaceAll(/"ttl":\d{6}\b/g, '"ttl":0');
  const { stdout } = await kvraft('export', '--servers', server);
  assert.equal(timeless(readFileSync(file, 'utf8')), timeless(stdout));
  assert.equal(stdout.trimEnd().split('\n').length, 152);

  await page.getByRole('link', { name: 'app/ 152 keys' }).click();
  await page.getByRole('link', { name: /^0 / }).waitFor();
  await button('Delete all');
  await dialog.getByText('152 keys will be deleted').waitFor();
  await dialog.getByLabel('Type 152 to confirm').fill('152');
  await dialog.getByRole('button', { name: 'Delete 152 keys' }).click();
  await seen(page, '152 keys deleted.');
  for await (const { key } of client.keys({ prefix: 'app/' })) assert.fail(`${key} is still there`);

  await button('Import');
  await dialog.getByLabel('File').setInputFiles(file);
  await dialog.getByRole('button', { name: 'Import' }).click();
  await seen(page, /Loaded 152 lines of exported.jsonl/);
  assert.equal((await client.get('app/77'))?.string(), 'v');
  assert.equal((await client.get('app/flagged'))?.flags, 2);
  assert.deepEqual([...((await client.get(Buffer.from('app/\xff', 'latin1')))?.value ?? [])], [0xff]);

  writeFileSync(file, '{"key":"app/fine","value":"1"}\n{"kee":"app/not","value":"2"}\n');
  await button('Import');
  await dialog.getByLabel('File').setInputFiles(file);
  await dialog.getByRole('button', { name: 'Import' }).click();
  await dialog.getByText('exported.jsonl:2: unknown field "kee"').waitFor();
});

async function putAll(client: Client, count: number, nameOf: (i: number) => string): Promise<void> {
  for (let from = 0; from < count; from += 10_000) {
    const ops = Array.from(
      { length: Math.min(10_000, count - from) },
      (_, i) => ({ op: 'put', key: nameOf(from + i), value: 'v' }) as const,
    );
    await Promise.all(
      Array.from({ length: Math.ceil(ops.length / 1_000) }, (_, at) =>
        client.batch(ops.slice(at * 1_000, (at + 1) * 1_000)),
      ),
    );
  }
}

test('folders come first with their counts, also behind many keys or in large numbers', options, async () => {
  await using fixture = await ConsoleFixture.open(1);
  const { client } = fixture;
  await putAll(client, 400, (i) => `cart:${i}`);
  await putAll(client, 1_500, (i) => `user:${1_000 + i}:name`);
  await putAll(client, 55_000, (i) => `flat/${i}`);
  for (const key of ['about', 'flat/z/1', 'shop/motd', 'user:all']) await client.put(key, 'v');
  const page = await fixture.page(0, '#/keys');
  const list = page.getByRole('list', { name: 'Keys and folders' });
  const startsWith = (...rows: string[]): Promise<unknown> =>
    until(`the list starts with ${rows.join()}`, async () => {
      const texts = (await list.getByRole('listitem').allInnerTexts()).map((text) =>
        text.replaceAll(/\s+/g, ' '),
      );
      return rows.every((row, at) => texts[at] === row);
    });
  await startsWith('cart: 400 keys', 'flat/ 10,000+ keys', 'shop/ 1 key', 'user: 1,501 keys', 'about 1 byte');

  const search = page.getByRole('searchbox');
  await search.fill('cart:*');
  await seen(page, /^400 keys$/);
  assert.equal(await search.inputValue(), 'cart:*');
  await search.fill('user:*99:NAME');
  await seen(page, /^15 keys$/);

  await search.fill('user:');
  await seen(page, '1,000 folders so far');
  await list.getByRole('link').first().focus();
  await page.keyboard.press('End');
  await seen(page, '1,500 folders so far');
  await page.keyboard.press('End');
  await seen(page, '1,500 folders and 1 key');
  await page.keyboard.press('Enter');
  await startsWith('name 1 byte');
  await list.locator(':focus').waitFor();

  // One request does not scan this many keys.
  await search.fill('flat/');
  await list.getByRole('button', { name: 'Search for more folders' }).click();
  await startsWith('z/ 1 key', '0 1 byte');
});

const many = soak ? 1_000_000 : 5_000;

test(`a folder of ${many} keys opens quickly and renders only the visible rows`, options, async () => {
  await using fixture = await ConsoleFixture.open(1);
  const { client } = fixture;
  const nameOf = (i: number): string => `m/${String(i).padStart(7, '0')}`;
  await putAll(client, many, nameOf);
  const page = await fixture.page(0, '#/keys');
  await page.getByRole('link', { name: 'm/' }).click();
  await page.getByRole('link', { name: '0000003' }).waitFor();
  const links = page.getByRole('list', { name: 'Keys and folders' }).getByRole('link');
  assert.ok((await links.count()) < 100);

  // Use the keyboard to reach rows that have not been loaded yet.
  await links.first().focus();
  await page.keyboard.press('End');
  await seen(page, '2,000 keys so far');
  await page.keyboard.press('End');
  await seen(page, '3,000 keys so far');
  await page.keyboard.press('ArrowUp');
  await page.keyboard.press('Enter');
  await page.getByRole('heading', { name: 'm/0001998' }).waitFor();
  assert.ok((await links.count()) < 100);

  await page.keyboard.press('/');
  await page.keyboard.press('ControlOrMeta+A');
  await page.keyboard.type(nameOf(many - 5).slice(0, -1));
  await page.getByRole('link', { name: nameOf(many - 5).slice(2) }).waitFor();
  await seen(page, /^10 keys$/);

  // Search by substring. This scans every key, which takes too long for a test with a million keys.
  if (many > 100_000) return;
  const part = nameOf(many - 5).slice(3);
  await page.getByRole('searchbox').fill(`m/${part}`);
  await seen(page, 'No keys match this prefix.');
  await page.getByRole('button', { name: 'Search anywhere in key names' }).click();
  await page.getByRole('link', { name: nameOf(many - 5).slice(2) }).waitFor();
  await seen(page, /^1 key$/);
  await page.getByRole('searchbox').fill('m/none');
  await page.getByRole('button', { name: 'Search anywhere in key names' }).click();
  await seen(page, 'No keys match this pattern.');

  // The delete dialog counts the keys first.
  await page.goto(`${fixture.address(0)}#/keys?in=m%2F`);
  await page.getByRole('button', { name: 'Delete all' }).click();
  await page.getByText(`${many.toLocaleString('en')} keys will be deleted.`).waitFor();
});

test('the import checks the whole file first, and reads UTF-16', options, async () => {
  await using fixture = await ConsoleFixture.open(1);
  const page = await fixture.page(0, '#/keys');
  await page.getByRole('button', { name: 'Import' }).click();
  const dialog = page.getByRole('dialog');
  const load = async (buffer: Buffer): Promise<void> => {
    await dialog.getByLabel('File').setInputFiles({ name: 'f.jsonl', mimeType: 'text/plain', buffer });
    await dialog.getByRole('button', { name: 'Import' }).click();
  };
  const line = '{"key":"Müller","value":"Köln"}\r\n';
  await load(Buffer.from('{"key":"early","value":"v"}\n'.repeat(600) + line, 'latin1'));
  await seen(page, /f\.jsonl:601: invalid UTF-8.*nothing was loaded/);
  assert.equal(await fixture.client.get('early'), null);
  await load(Buffer.from(`\ufeff${line}`, 'utf16le'));
  await seen(page, 'Loaded 1 line of f.jsonl');
  assert.equal((await fixture.client.get('Müller'))?.string(), 'Köln');
  await page.getByRole('button', { name: 'Import' }).click();
  await load(Buffer.from('{"key":"from/consul","flags":0,"value":"aGVsbG8="}'));
  await seen(page, /f\.jsonl:1: .*Consul export; specify the format/);
  await dialog.getByText('Consul', { exact: true }).click();
  await load(Buffer.from('[\n{"key":"from/consul","flags":0,"value":"aGVsbG8="}\n]'));
  await seen(page, 'Loaded 1 entry of f.jsonl');
  assert.equal((await fixture.client.get('from/consul'))?.string(), 'hello');
});
