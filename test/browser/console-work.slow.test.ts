import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Page } from 'playwright-core';
import { connect } from '#dist/client/index.js';
import { ConsoleFixture, holdRequests, noBrowser, seen } from '../support/browser.ts';
import { freePorts } from '../support/ports.ts';
import { until } from '../support/processes.ts';

const options = { skip: noBrowser };

const press = (page: Page, name: string | RegExp): Promise<void> =>
  page.getByRole('button', { name, exact: true }).click();

test('unsaved text is discarded only after confirmation', options, async () => {
  await using fixture = await ConsoleFixture.open(1);
  const { client } = fixture;
  await client.put('motd', 'hello');
  await client.put('other', 'value');
  const page = await fixture.page(0, '#/keys');
  await page.getByRole('link', { name: 'motd' }).click();
  const value = page.getByRole('textbox', { name: 'Value' });
  const asksBrowser = (): Promise<unknown> =>
    page.evaluate("!dispatchEvent(new Event('beforeunload', { cancelable: true }))");
  await press(page, 'Edit');
  assert.equal(await asksBrowser(), false, 'nothing was typed yet');
  await value.fill('hello, world');
  assert.equal(await asksBrowser(), true);
  const leave = [
    () => page.goBack(),
    () => page.getByRole('link', { name: 'other' }).click(),
    () => page.getByRole('link', { name: 'Cluster', exact: true }).click(),
  ];
  for (const go of leave) {
    await go();
    await press(page, 'Keep editing');
    assert.equal(await value.inputValue(), 'hello, world');
    assert.match(page.url(), /key=motd/);
  }
  // Discarding the text of a dialog leaves the editor's text protected.
  await press(page, 'New key');
  await page.getByRole('dialog').getByLabel('Value').fill('another text');
  await page.keyboard.press('Escape');
  await press(page, 'Discard');
  await page.getByRole('dialog', { name: 'New key' }).waitFor({ state: 'detached' });
  assert.equal(await asksBrowser(), true);

  await page.getByRole('searchbox').fill('ot');
  await page.getByRole('link', { name: 'other' }).click();
  await press(page, 'Discard');
  await page.getByRole('heading', { name: 'other' }).waitFor();
  assert.equal(await asksBrowser(), false);

  // By default, a merge keeps both versions of a conflicting line.
  await press(page, 'Edit');
  await value.fill('mine');
  await client.put('other', 'theirs');
  await press(page, 'Save');
  await press(page, 'Merge');
  assert.equal(await value.inputValue(), 'theirs\nmine');
  const write = await holdRequests(page, /\/v1\/keys\//, 'PUT');
  await press(page, 'Save');
  await write.held;
  assert.equal(await value.isEditable(), false, 'text that is typed now would be lost');
  write.release();
  await seen(page, 'Saved.');

  // The page loads only the start of a large value, and must not merge with that.
  await press(page, 'Edit');
  await value.fill('theirs\nmine again');
  await client.put('other', 'a line\n'.repeat(50_000));
  await press(page, 'Save');
  await seen(page, 'The value now has 342 KiB, which is too large to merge.');
  assert.equal(await page.getByRole('button', { name: 'Merge', exact: true }).count(), 0);
});

test('the text in a dialog survives the end of a login', options, async () => {
  await using fixture = await ConsoleFixture.open(1);
  const root = { user: 'root', password: 'a password' };
  await fixture.client.access.setUser(root.user, { password: root.password, roles: ['admin'] });
  await using admin = await connect({
    servers: `127.0.0.1:${fixture.cluster.address(0).ClientPort}`,
    ...root,
  });
  const page = await fixture.page(0, '#/keys');
  await press(page, 'New key');
  await page.getByRole('dialog').getByLabel('Key', { exact: true }).fill('motd');
  await page.getByRole('dialog').getByLabel('Value').fill('hello');
  const write = await holdRequests(page, /\/v1\/keys\//, 'PUT');
  await press(page, 'Create');
  await admin.access.enable();
  write.release();
  await page.getByLabel('User').fill(root.user);
  await page.getByLabel('Password').fill(root.password);
  await press(page, 'Log in');
  await press(page, 'Create');
  await page.getByRole('heading', { name: 'motd' }).waitFor();
  assert.equal((await admin.get('motd'))?.string(), 'hello');
});

test('buttons still work while the page reloads a changed key', options, async () => {
  await using fixture = await ConsoleFixture.open(1);
  const { client } = fixture;
  for (const value of ['the first', 'the second']) await client.put('motd', value);
  const page = await fixture.page(0, '#/keys?key=motd');
  await page.getByText('History', { exact: true }).click();
  const button = page.getByRole('button', { name: 'Restore' });
  await button.waitFor();
  const reads = await holdRequests(page, /\/v1\/keys\/\?key=motd$/);
  await client.put('motd', 'the third');
  await reads.held;
  // The page reads one at a time, so it cannot know about a change that is made now.
  await client.put('motd', 'the fourth');
  await button.first().click();
  const refusal = page.getByText('the key was changed by another client');
  await refusal.waitFor();

  reads.release();
  await client.put('motd', 'the fifth');
  await page.getByRole('tabpanel').getByText('the fifth').waitFor();
  assert.ok(await refusal.isVisible(), 'reloading the key does not hide the error');
});

test('a change is not missed while the page connects to the change stream', options, async () => {
  await using fixture = await ConsoleFixture.open(1);
  const { client } = fixture;
  await client.put('motd', 'the first');
  const page = await fixture.page(0);
  // Requests of a shared worker cannot be intercepted.
  await page.evaluate('delete globalThis.SharedWorker');
  const streams = await holdRequests(page, /\/v1\/changes/);
  await page.goto(`${fixture.address(0)}#/keys?key=motd`);
  await seen(page, 'the first');
  await streams.held;
  await client.put('motd', 'the second');
  streams.release();
  await seen(page, 'the second');

  // A change during an edit is shown once the edit is cancelled.
  await press(page, 'Edit');
  await client.put('motd', 'the third');
  await seen(page, 'This key has changed since you started editing.');
  await press(page, 'Cancel');
  await seen(page, 'the third');

  // A summary lists only the newest changes under the prefix.
  const others = Array.from(
    { length: 30 },
    (_, at) => ({ op: 'put', key: `motd/${at}`, value: '' }) as const,
  );
  await client.batch([{ op: 'put', key: 'motd', value: 'the fourth' }, ...others]);
  await seen(page, 'the fourth');
});

test('slow and broken responses do not corrupt the page', options, async () => {
  await using fixture = await ConsoleFixture.open(1);
  const { client } = fixture;
  for (let at = 0; at < 25; at++) await client.put('app/tmp/motd', `value ${at}`);
  await client.put('app/kept', 'v');
  const page = await fixture.page(0, '#/keys?key=app%2Ftmp%2Fmotd');
  await page.getByText('History', { exact: true }).click();
  const older = await holdRequests(page, /\/v1\/history.*before=/);
  await page.getByRole('button', { name: 'Load older versions' }).dblclick();
  const finished = new Promise<void>((resolve) => {
    let count = 0;
    page.on('requestfinished', (request) => request.url().includes('before=') && ++count === 2 && resolve());
  });
  older.release();
  await finished;
  await seen(page, 'value 0');
  assert.equal(await page.locator('.history li').count(), 25);

  // Going back changes the folder behind the dialog, but not what the dialog deletes.
  await page.goto(`${fixture.address(0)}#/keys?in=app%2F`);
  await page.getByRole('link', { name: 'tmp/ 1 key' }).click();
  await page.getByRole('link', { name: 'motd' }).waitFor();
  await press(page, 'Delete all');
  await seen(page, '1 key will be deleted.');
  await page.goBack();
  await seen(page, 'kept');
  await page.getByRole('dialog').getByRole('button', { name: 'Delete' }).click();
  await seen(page, '1 key deleted.');
  assert.notEqual(await client.get('app/kept'), null);

  // Polling continues after a response that ends early.
  await page.route('**/v1/cluster', (route) => route.fulfill({ body: '{"at":' }), { times: 1 });
  await page.reload();
  await seen(page, 'Leader: server 0');
});

test('earlier values can be restored, and lists show changes by other clients', options, async () => {
  await using fixture = await ConsoleFixture.open(1);
  const { client } = fixture;
  await client.put('motd', 'the first');
  await client.put('motd', 'the second');
  const page = await fixture.page(0, '#/keys?key=motd');
  await page.getByText('History', { exact: true }).click();
  const earlier = page.getByRole('listitem').filter({ hasText: 'the first' });
  await earlier.getByRole('button', { name: 'Restore' }).click();
  await until(
    'the key has its first value',
    async () => (await client.get('motd'))?.string() === 'the first',
  );

  await press(page, 'Delete');
  await page.getByRole('dialog').getByRole('button', { name: 'Delete' }).click();
  await until('the key is deleted', async () => (await client.get('motd')) === null);
  await page.getByText('Deleted', { exact: true }).waitFor();
  const last = page.getByRole('listitem').filter({ hasText: 'the first' }).first();
  await last.getByRole('button', { name: 'Restore' }).click();
  await until('the key is restored', async () => (await client.get('motd'))?.string() === 'the first');

  // New keys appear without a reload, with trailing spaces made visible.
  await client.put('made by others ', 'x');
  await client.put(' ', 'x');
  await page.getByRole('link', { name: 'made by others\\x20' }).waitFor();
  await page.getByRole('link', { name: '\\x20', exact: false }).first().waitFor();

  // Received changes survive a change of filter, and `/` focuses the search field from any view.
  await page.getByRole('link', { name: 'Live', exact: true }).click();
  await page.getByRole('tab', { name: 'Changes' }).waitFor();
  await client.put('a/1', 'x');
  await client.put('b/1', 'x');
  await page.getByRole('row', { name: 'b/1' }).waitFor();
  await page.keyboard.press('/');
  await page.keyboard.type('a');
  await page.getByRole('row', { name: 'b/1' }).waitFor({ state: 'hidden' });
  await page.getByRole('row', { name: 'a/1' }).waitFor();
  await page.keyboard.press('Backspace');
  await page.getByRole('row', { name: 'b/1' }).waitFor();
  await page.getByRole('link', { name: 'Cluster', exact: true }).click();
  await page.getByRole('row', { name: 'Server 0' }).waitFor();
  await page.keyboard.press('/');
  await until('the search has the focus', () =>
    page.evaluate("document.activeElement?.matches('.search input') === true"),
  );
});

test('the remaining steps for a new server stay on the page', options, async () => {
  await using fixture = await ConsoleFixture.open(1);
  const { ClientPort, LogPort } = fixture.cluster.address(0);
  const [client = 0, log = 0] = await freePorts(2);
  const page = await fixture.page(0);
  const dialog = page.getByRole('dialog');
  await press(page, 'Add a server');
  await dialog.getByLabel('Host').fill('127.0.0.1');
  await dialog.getByLabel('Client port').fill(String(ClientPort));
  await dialog.getByLabel('Peer port').fill(String(log));
  await press(page, 'Preview');
  await dialog.getByText(`Server 0 already uses port ${ClientPort} on 127.0.0.1.`).waitFor();
  await dialog.getByLabel('Client port').fill(String(client));
  await press(page, 'Preview');
  await press(page, 'Back');
  await press(page, 'Preview');
  await press(page, 'Add server');
  await dialog.getByText('Change applied.').waitFor();
  await press(page, 'Close');
  const command = `kvraft server 1 --join 127.0.0.1:${LogPort}`;
  await page.getByText(command, { exact: true }).waitFor();
  assert.equal(await page.getByText('KVRAFT_CLUSTER_SECRET_FILE').count(), 0);

  await press(page, 'Remove pending server');
  await press(page, 'Remove server');
  await page.getByText(command, { exact: true }).waitFor({ state: 'hidden' });
  await dialog.getByText('Server 1 is no longer expected: stop it if it is running.').waitFor();
});
