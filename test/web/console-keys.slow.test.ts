import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { ConsoleFixture, noBrowser, seen } from '../support/browser.ts';
import { kvraft } from '../support/command.ts';
import { full } from '../support/full.ts';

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
  await picture.waitFor();
  assert.equal(
    await picture.evaluate((image) => (image as unknown as { naturalWidth: number }).naturalWidth),
    10,
  );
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
  await seen(page, `ID ${lease.id}`);
  await button('Edit');
  await value.fill('still so');
  await save();
  assert.equal((await client.get('motd'))?.string(), 'still so');
  await lease.revoke();
  await seen(page, 'This key does not exist');
});

test('keys can be created, exported, imported and deleted', options, async () => {
  await using fixture = await ConsoleFixture.open(1);
  const { client, cluster } = fixture;
  const server = `127.0.0.1:${cluster.address(0).ClientPort}`;
  for (let i = 0; i < 150; i++) await client.put(`app/${i}`, `value ${i}`);
  await client.put(Buffer.from('app/\xff', 'latin1'), Buffer.from([0xff]), { ttl: 900_000 });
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

  await button('Export');
  const [download] = await Promise.all([
    page.waitForEvent('download'),
    dialog.getByRole('button', { name: 'Export' }).click(),
  ]);
  const file = join(cluster.folder, 'exported.jsonl');
  await download.saveAs(file);
  const lines = readFileSync(file, 'utf8').trimEnd().split('\n');
  assert.equal(lines.length, 152);

  await button('Delete all');
  await dialog.getByText('152 keys will be deleted').waitFor();
  await dialog.getByLabel('Type 152 to confirm').fill('152');
  await dialog.getByRole('button', { name: 'Delete 152 keys' }).click();
  await seen(page, '152 keys deleted.');
  for await (const { key } of client.keys({ prefix: 'app/' })) assert.fail(`${key} is still there`);

  // The command line can load the console's export, and vice versa.
  const loaded = await kvraft('load', file, '--servers', server);
  assert.equal(loaded.code, 0, loaded.stderr);
  const exported = await kvraft('export', file, '--servers', server);
  assert.equal(exported.code, 0, exported.stderr);
  await client.deletePrefix('app/');
  await button('Import');
  await dialog.getByLabel('File').setInputFiles(file);
  await dialog.getByRole('button', { name: 'Import' }).click();
  await seen(page, /152 lines of exported.jsonl loaded/);
  assert.equal((await client.get('app/77'))?.string(), 'value 77');
  assert.deepEqual([...((await client.get(Buffer.from('app/\xff', 'latin1')))?.value ?? [])], [0xff]);

  writeFileSync(file, '{"key":"app/fine","value":"1"}\n{"kee":"app/not","value":"2"}\n');
  await button('Import');
  await dialog.getByLabel('File').setInputFiles(file);
  await dialog.getByRole('button', { name: 'Import' }).click();
  await dialog.getByText('exported.jsonl:2: unknown field "kee"').waitFor();
});

const many = full ? 1_000_000 : 5_000;

test(`a folder of ${many} keys opens quickly and renders only the visible rows`, options, async () => {
  await using fixture = await ConsoleFixture.open(1);
  const { client } = fixture;
  const nameOf = (i: number): string => `m/${String(i).padStart(7, '0')}`;
  const BATCH = 1_000;
  for (let from = 0; from < many; from += 10 * BATCH) {
    await Promise.all(
      Array.from({ length: Math.min(10, (many - from) / BATCH) }, (_, batch) =>
        client.batch(
          Array.from({ length: BATCH }, (_, i) => ({
            ...{ op: 'put', key: nameOf(from + batch * BATCH + i), value: 'v' },
          })),
        ),
      ),
    );
  }
  const page = await fixture.page(0, '#/keys');
  await page.getByRole('link', { name: 'm/' }).click();
  await page.getByRole('link', { name: '0000003' }).waitFor();
  const links = page.getByRole('list', { name: 'Keys and folders' }).getByRole('link');
  assert.ok((await links.count()) < 100);

  // Use the keyboard to reach rows that have not been loaded yet.
  await links.first().focus();
  await page.keyboard.press('End');
  await seen(page, '2,000 entries so far');
  await page.keyboard.press('End');
  await seen(page, '3,000 entries so far');
  await page.keyboard.press('ArrowUp');
  await page.keyboard.press('Enter');
  await page.getByRole('heading', { name: 'm/0001998' }).waitFor();
  assert.ok((await links.count()) < 100);

  await page.keyboard.press('/');
  await page.keyboard.press('ControlOrMeta+A');
  await page.keyboard.type(nameOf(many - 5).slice(0, -1));
  await page.getByRole('link', { name: nameOf(many - 5).slice(2) }).waitFor();
  await seen(page, /^10 entries$/);

  // Search by substring. This scans every key, which takes too long for a test with a million keys.
  if (many > 100_000) return;
  const part = nameOf(many - 5).slice(3);
  await page.getByRole('searchbox').fill(`m/${part}`);
  await seen(page, 'No keys match this prefix.');
  await page.getByRole('button', { name: 'Search anywhere in key names' }).click();
  await page.getByRole('link', { name: nameOf(many - 5).slice(2) }).waitFor();
  await seen(page, /^1 entry$/);
  await page.getByRole('searchbox').fill('m/none');
  await page.getByRole('button', { name: 'Search anywhere in key names' }).click();
  await seen(page, 'No key names contain this text.');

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
  await seen(page, /f\.jsonl:601: invalid UTF-8.*Nothing was loaded/);
  assert.equal(await fixture.client.get('early'), null);
  await load(Buffer.from(`\ufeff${line}`, 'utf16le'));
  await seen(page, '1 line of f.jsonl loaded');
  assert.equal((await fixture.client.get('Müller'))?.string(), 'Köln');
  await page.getByRole('button', { name: 'Import' }).click();
  await load(Buffer.from('{"key":"from/consul","flags":0,"value":"aGVsbG8="}'));
  await seen(page, /f\.jsonl:1: .*Consul export; specify the format/);
  await dialog.getByText('Consul', { exact: true }).click();
  await load(Buffer.from('[\n{"key":"from/consul","flags":0,"value":"aGVsbG8="}\n]'));
  await seen(page, '1 entry of f.jsonl loaded');
  assert.equal((await fixture.client.get('from/consul'))?.string(), 'hello');
});
