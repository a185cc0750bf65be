import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Page } from 'playwright-core';
import { ConsoleWorld, noBrowser, seen } from '../support/browser.ts';
import { freePorts } from '../support/ports.ts';
import { until } from '../support/processes.ts';

const options = { skip: noBrowser };

const press = (page: Page, name: string | RegExp): Promise<void> =>
  page.getByRole('button', { name, exact: true }).click();

test('what somebody has typed is lost only if he says so', options, async () => {
  await using world = await ConsoleWorld.open(1);
  const { client } = world;
  await client.put('motd', 'hello');
  await client.put('other', 'value');
  const page = await world.page(0, '#/keys');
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
  await page.getByRole('searchbox').fill('ot');
  await page.getByRole('link', { name: 'other' }).click();
  await press(page, 'Drop it');
  await page.getByRole('heading', { name: 'other' }).waitFor();
  assert.equal(await asksBrowser(), false);

  // Of two changes of the same line both stay, unless the reader chooses.
  await press(page, 'Edit');
  await value.fill('mine');
  await client.put('other', 'theirs');
  await press(page, 'Save');
  await press(page, 'Put both together');
  assert.equal(await value.inputValue(), 'theirs\nmine');
  await press(page, 'Save');
  await seen(page, 'Saved.');
});

test('a press counts while the page reads what somebody else has changed', options, async () => {
  await using world = await ConsoleWorld.open(1);
  const { client } = world;
  for (const value of ['the first', 'the second']) await client.put('motd', value);
  const page = await world.page(0, '#/keys?key=motd');
  await page.getByText('Earlier values').click();
  const button = page.getByRole('button', { name: 'Bring back' });
  await button.waitFor();
  let isReading = false;
  await page.route(/\/v1\/keys\/\?key=motd/, (route) => {
    if (route.request().method() !== 'GET') return route.continue();
    isReading = true;
    return undefined;
  });
  await until('the page reads the key', async () => {
    await client.put('motd', 'the third');
    return isReading;
  });
  await button.first().click();
  await page.getByText('somebody else has changed the key meanwhile').waitFor();
});

test('what a key was before can be brought back, and the list shows what others do', options, async () => {
  await using world = await ConsoleWorld.open(1);
  const { client } = world;
  await client.put('motd', 'the first');
  await client.put('motd', 'the second');
  const page = await world.page(0, '#/keys?key=motd');
  await page.getByText('Earlier values').click();
  const earlier = page.getByRole('listitem').filter({ hasText: 'the first' });
  await earlier.getByRole('button', { name: 'Bring back' }).click();
  await until('it has the first value', async () => (await client.get('motd'))?.string() === 'the first');

  await press(page, 'Delete');
  await page.getByRole('dialog').getByRole('button', { name: 'Delete' }).click();
  await until('it is gone', async () => (await client.get('motd')) === null);
  await page.getByText('Deleted', { exact: true }).waitFor();
  const last = page.getByRole('listitem').filter({ hasText: 'the first' }).first();
  await last.getByRole('button', { name: 'Bring back' }).click();
  await until('it is there again', async () => (await client.get('motd'))?.string() === 'the first');

  // Nobody has to reload the page to see new keys, and all of each name.
  await client.put('made by others ', 'x');
  await client.put(' ', 'x');
  await page.getByRole('link', { name: 'made by others\\x20' }).waitFor();
  await page.getByRole('link', { name: '\\x20', exact: false }).first().waitFor();

  // What was heard stays when somebody looks for something else, and the slash leads to the search from everywhere.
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
  await page.keyboard.press('/');
  await until('the search has the focus', () =>
    page.evaluate("document.activeElement?.matches('.search input') === true"),
  );
});

test('what is left to do for a new server stays on the page', options, async () => {
  await using world = await ConsoleWorld.open(1);
  const { ClientPort, LogPort } = world.cluster.address(0);
  const [client = 0, log = 0] = await freePorts(2);
  const page = await world.page(0);
  const dialog = page.getByRole('dialog');
  await press(page, 'Add a server');
  await dialog.getByLabel('Machine').fill('127.0.0.1');
  await dialog.getByLabel('ClientPort').fill(String(ClientPort));
  await dialog.getByLabel('LogPort').fill(String(log));
  await press(page, 'What will happen?');
  await dialog.getByText(`Server 0 already uses port ${ClientPort} on 127.0.0.1.`).waitFor();
  await dialog.getByLabel('ClientPort').fill(String(client));
  await press(page, 'What will happen?');
  await press(page, 'Back');
  await press(page, 'What will happen?');
  await press(page, 'Add it');
  await dialog.getByText('It is done.').waitFor();
  await press(page, 'Close');
  const command = `kvraft server 1 --join 127.0.0.1:${LogPort}`;
  await page.getByText(command, { exact: true }).waitFor();
  assert.equal(await page.getByText('KVRAFT_CLUSTER_SECRET_FILE').count(), 0);

  await press(page, 'Expect it no more');
  await press(page, 'Remove it');
  await page.getByText(command, { exact: true }).waitFor({ state: 'hidden' });
  await dialog.getByText('Server 1 is no longer expected: stop it if it is running.').waitFor();
});
