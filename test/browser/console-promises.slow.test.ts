/** A dialog promises only what the cluster can do, and a stale one gets a conflict. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Locator, Route } from 'playwright-core';
import { connect } from '#dist/client/index.js';
import { ConsoleFixture, noBrowser, seen } from '../support/browser.ts';
import { freePorts } from '../support/ports.ts';
import { until } from '../support/processes.ts';
import { redisClient } from '../support/redis-data.ts';

test('dialogs keep their word', { skip: noBrowser }, async (t) => {
  const [RedisPort = 0] = await freePorts(1);
  await using fixture = await ConsoleFixture.open(1, {}, () => ({ RedisPort }));
  const { client, cluster } = fixture;
  const redis = redisClient(t, RedisPort);
  const page = await fixture.page(0);
  const dialog = page.getByRole('dialog');
  const button = (name: string | RegExp, within: Locator = page.locator('main')) =>
    within.getByRole('button', { name, exact: true }).first();
  const row = (text: string) => page.getByRole('row').filter({ has: page.getByText(text, { exact: true }) });
  const open = async (route: string): Promise<void> => {
    // Text in a dialog would keep the page from being left.
    if (await dialog.isVisible()) await dialog.getByRole('button', { name: /Cancel|Close/ }).click();
    await page.goto('about:blank');
    await page.goto(`${fixture.address(0)}#/${route}`);
  };
  const openKey = (key: string) => open(`keys?key=${encodeURIComponent(key)}`);
  const says = (text: string | RegExp): Promise<void> => dialog.getByText(text).waitFor();
  const submit = async (name = 'Save'): Promise<void> => {
    await button(name, dialog).click();
    await dialog.waitFor({ state: 'detached' });
  };
  const refused = async (text: string | RegExp, name = 'Save'): Promise<void> => {
    await button(name, dialog).click();
    await says(text);
  };
  const fill = (name: string, text: string) => dialog.getByRole('textbox', { name }).fill(text);
  const rulesOf = async (role: string) =>
    (await client.access.list()).roles.find(({ name }) => name === role)?.rules;

  await t.test('a value whose time has passed is restored only with a new TTL', async () => {
    await client.put('otp', '1', { ttl: 50, flags: 3 });
    await until('the key expires', async () => (await client.get('otp')) === null);
    await openKey('otp');
    await button('Restore').click();
    await says('The time to live of this value has passed');
    assert.equal(await client.get('otp'), null);
    await fill('Time to live', '10m');
    await button('Restore', dialog).click();
    const { ttl, flags } = await until('the key is back', () => client.get('otp'));
    assert.deepEqual([Math.round(ttl! / 60_000), flags], [10, 3]);
  });

  await t.test('removing a rule or a role adds no permission without consent', async () => {
    await client.access.setRole('reader', { rules: ['~app:*', '+@read'] });
    await client.access.setUser('ada', { roles: ['reader'] });
    await open('access');
    await page.getByRole('tab', { name: /Roles/ }).click();
    await button('Edit reader').click();
    await dialog.getByRole('button', { name: 'Remove rule' }).last().click();
    await submit();
    assert.deepEqual(await rulesOf('reader'), ['~app:*', '-@all']);
    await button('Edit reader').click();
    await dialog.getByRole('button', { name: 'Remove rule' }).last().click();
    await says('This adds permissions');
    assert.ok(await button('Save', dialog).isDisabled());
    await submit('Cancel');

    await client.access.setRole('writer', { write: ['redis/'] });
    await client.access.setUser('ada', { roles: ['reader', 'writer'] });
    await row('writer').waitFor();
    await button('Delete reader').click();
    await says('the role "reader" would no longer keep the user "ada" from running');
    assert.ok(await button('Delete role', dialog).isDisabled());
    await dialog.getByLabel('I understand').check();
    await submit('Delete role');
    await row('reader').waitFor({ state: 'detached' });
  });

  await t.test('a role, the roles of a user and a quota that have changed are conflicts', async () => {
    await button('Edit writer').click();
    await client.access.setRole('writer', { read: ['redis/'] });
    await refused('Another client has changed the role "writer"');
    assert.deepEqual((await client.access.list()).roles.find(({ name }) => name === 'writer')?.write, []);
    await submit('Cancel');
    await row('writer').getByText('Read:').waitFor();
    await button('Edit writer').click();
    await client.access.createToken('ada');
    await submit();

    await page.getByRole('tab', { name: /Users/ }).click();
    await button(/Roles/, row('ada')).click();
    await client.access.setUser('ada', { roles: [] });
    await refused('Another client has changed the roles of "ada"');

    await client.quotas.set('secrets/', { keys: 10 });
    await open('quotas');
    await button('Edit').click();
    // The other client is faster than any check that the console could make first.
    const interfere = async (route: Route): Promise<void> => {
      if (route.request().method() === 'POST') await client.quotas.set('secrets/', { history: false });
      await route.continue();
    };
    await page.route('**/v1/access', interfere);
    await refused('Another client has changed this quota');
    await page.unroute('**/v1/access', interfere);
    assert.equal((await client.quotas.list())[0]?.keys.max, null);
  });

  await t.test('a deletion without a history is called permanent', async () => {
    await client.put('secrets/key', 'v');
    await openKey('secrets/key');
    await button('Delete', page.getByRole('article')).click();
    await says('This is permanent, because a quota turns the history off');
    await open('keys?in=secrets%2F');
    await button('Delete all').click();
    await says('This is permanent, because');
    assert.equal(await dialog.getByText('kvraft undo').count(), 0);
    await client.put('secrets/other', 'v');
    await refused('Another client has added keys', 'Delete 1 key');
    await open('keys');
    await button('Delete all').click();
    await says(/permanent where a quota turns the history off: secrets\//);
  });

  await t.test('an export of several pages shows one version, or says that it cannot', async () => {
    for (const prefix of ['paged/', 'secrets/']) {
      await Promise.all(Array.from({ length: 1_001 }, (_, at) => client.put(prefix + (1_000 + at), 'old')));
      await open(`keys?in=${encodeURIComponent(prefix)}`);
      await page.route(
        /exact=true.*&at=/,
        (route) => client.put(`${prefix}2000`, 'new').then(() => route.continue()),
        { times: 1 },
      );
      await button('Export').click();
      const download = page.waitForEvent('download');
      await button('Export', dialog).click();
      const text = Buffer.concat(
        await Array.fromAsync<Buffer>(await (await download).createReadStream()),
      ).toString();
      if (prefix === 'paged/') assert.doesNotMatch(text, /"new"/);
      else await says('Keys changed during the export');
    }
  });

  await t.test('an import and a quota say how many keys they evict, and wait for consent', async () => {
    await client.quotas.set('cache/', { keys: 1_000, evict: 'allkeys-lru' });
    const lines = Array.from({ length: 3_000 }, (_, at) => `{"key":"cache/${at}","value":"v"}\n`);
    await open('keys');
    await button('Import').click();
    const file = { name: 'cache.jsonl', mimeType: 'text/plain', buffer: Buffer.from(lines.join('')) };
    await dialog.getByLabel('File', { exact: true }).setInputFiles(file);
    await refused('can evict about 2000 keys', 'Import');
    assert.equal(await client.get('cache/0'), null);
    await refused(/it loses (about )?2\d\d\d keys/, 'Import anyway');

    await open('quotas');
    await button('New quota').click();
    await fill('Key prefix', 'paged/');
    await fill('Maximum size of keys and values', '520');
    await dialog.getByLabel('At the limit').selectOption('allkeys-lru');
    await says('evicts about 961 of the existing keys');
    assert.ok(await button('Create quota', dialog).isDisabled());
    await dialog.getByLabel('I understand').check();
    await submit('Create quota');
  });

  await t.test('a resumed import says in a dialog that it has skipped lines', async () => {
    const lines = Array.from({ length: 501 }, (_, at) => `{"key":"resumed/${at}","value":"v"}\n`);
    await client.quotas.set('resumed/', { keys: 500 });
    await open('keys');
    await button('Import').click();
    const file = { name: 'resumed.jsonl', mimeType: 'text/plain', buffer: Buffer.from(lines.join('')) };
    await dialog.getByLabel('File', { exact: true }).setInputFiles(file);
    await refused('loaded up to line 500', 'Import');
    await client.quotas.remove('resumed/');
    await button('Import', dialog).click();
    await says('resuming at line 501');
  });

  const changeBesideCounter = async (value: string): Promise<void> => {
    await button('Change', row('name')).click();
    await redis.hincrby('user', 'visits', 1);
    await fill('Value', value);
    await submit();
    assert.equal(await redis.hget('user', 'name'), value);
    await row(value).waitFor();
    await button('Change', row('name')).click();
    await redis.hset('user', 'name', 'theirs');
    await fill('Value', 'mine');
    await refused('Another client has changed this element');
    assert.equal(await redis.hget('user', 'name'), 'theirs');
  };

  await t.test('only the element that is changed is compared', async () => {
    await redis.hset('user', 'name', 'Ada', 'visits', 1);
    await openKey('redis/0/user');
    await changeBesideCounter('Zoë');
  });

  await t.test('a member is not merged into another, and a deleted key is not created', async () => {
    await redis.sadd('tags', 'a', 'b');
    await openKey('redis/0/tags');
    await button('Change', row('a')).click();
    await fill('Member', 'b');
    await refused('This element already exists');
    assert.equal(await redis.scard('tags'), 2);
    await openKey('redis/0/tags');
    await button('Add element').click();
    await fill('Member', 'c');
    await redis.del('tags');
    await refused('This key no longer exists');
    assert.equal(await redis.exists('tags'), 0);
  });

  await t.test('a list that has shifted is a conflict, even if the index has an equal element', async () => {
    for (const [action, confirmation] of [
      ['Change', 'Save'],
      ['Remove', 'Remove'],
    ] as const) {
      await redis.multi().del('shifted').rpush('shifted', 'a', 'x', 'x').exec();
      await openKey('redis/0/shifted');
      await button(action, row('x').first()).click();
      await redis.lpop('shifted');
      if (action === 'Change') await fill('Value', 'mine');
      await refused('The list has changed, so nothing was written', confirmation);
      assert.deepEqual(await redis.lrange('shifted', 0, -1), ['x', 'x']);
    }
  });

  await t.test('a write without a reply may have been applied', async () => {
    await redis.rpush('jobs', 'first');
    await openKey('redis/0/jobs');
    await row('first').waitFor();
    await button('Add element').click();
    await fill('Value', 'second');
    await page.route(/v1\/redis/, (route) => route.fetch().then(() => route.abort()), { times: 1 });
    await refused('may still have been applied');
    assert.deepEqual([await redis.llen('jobs'), await button('Save', dialog).count()], [2, 0]);
    await button('Add again', dialog).waitFor();
  });

  await t.test(
    'edits and new Redis keys obey valueBytesMax, unless the value already exceeds it',
    async () => {
      const [long, text] = ['k'.repeat(400), 'x'.repeat(2_001)];
      await client.put('sized/small', 'old');
      await client.put('sized/large', 'old'.repeat(1_000));
      await redis.set(long, 'old');
      await client.settings.set('valueBytesMax', 2_000);
      for (const key of ['sized/small', `redis/0/${long}`, 'sized/large']) {
        await openKey(key);
        await page.getByRole('tabpanel').getByText('old').waitFor();
        await button('Edit').click();
        await page.getByRole('textbox', { name: 'Value' }).fill(text);
        await button('Save').click();
        if (key === 'sized/large')
          await page.getByRole('textbox', { name: 'Value' }).waitFor({ state: 'detached' });
        else {
          await seen(page, 'exceeds the limit of 2000 bytes');
          await page.getByRole('textbox', { name: 'Value' }).fill('old');
        }
        assert.equal((await client.get(key))?.string(), key === 'sized/large' ? text : 'old');
      }
      await open('keys?in=redis%2F0%2Fnew%2F');
      await button('New key').click();
      await fill('Value', text);
      await refused('exceeds the limit of 2000 bytes', 'Create');
      await fill('Value', '');
      await client.settings.reset('valueBytesMax');
    },
  );

  await t.test('a phone labels the expiry of a field, and cuts nothing off', async () => {
    await redis.hset('codes', 'login', '123456', 'owner', 'Ada');
    await redis.call('HEXPIRE', 'codes', 600, 'FIELDS', 1, 'login');
    await page.setViewportSize({ width: 320, height: 700 });
    await openKey('redis/0/codes');
    await page.locator('.element-expiry').waitFor();
    await page.locator('.cluster-name').waitFor();
    assert.equal(
      await page.evaluate(`getComputedStyle(document.querySelector('.element-expiry'), '::before').content`),
      '"Expires "',
    );
    const fits = (selector: string) =>
      page.evaluate(`((it) => it.scrollWidth <= it.clientWidth)(document.querySelector('${selector}'))`);
    assert.ok(await fits('.cluster-name'));
    await open('keys');
    await button('Import').click();
    await says('Choose a JSON Lines file');
    assert.ok(await fits('dialog'));
    await page.setViewportSize({ width: 1_280, height: 720 });
  });

  await t.test('a user who cannot run scripts changes elements in the same way', async () => {
    const login = { user: 'root', password: 'secret' };
    await client.access.setRole('no-scripts', { deny: ['eval'] });
    await client.access.setUser(login.user, { password: login.password, roles: ['admin', 'no-scripts'] });
    await using admin = await connect({ servers: `127.0.0.1:${cluster.address(0).ClientPort}`, ...login });
    // The page closes its dialog by itself once it needs a login.
    await open('keys');
    await admin.access.enable();
    await redis.auth(login.user, login.password);
    await openKey('redis/0/user');
    await page.getByLabel('User').fill(login.user);
    await page.getByLabel('Password').fill(login.password);
    await button('Log in').click();
    await seen(page, 'theirs');
    await changeBesideCounter('Eve');
  });
});
