import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { test } from 'node:test';
import type { Locator, Page } from 'playwright-core';
import { noBrowser, seen } from '../support/browser.ts';
import { until } from '../support/processes.ts';
import { SLOW_SCRIPT, TroubledCluster } from '../support/troubled-cluster.ts';

const options = { skip: noBrowser };

const table = (page: Page, name: string): Locator => page.getByRole('region', { name, exact: true });
const rowsOf = (page: Page, name: string): Locator => table(page, name).locator('tbody tr');
const show = (page: Page, view: string): Promise<void> =>
  page.getByRole('navigation', { name: 'Views' }).getByRole('link', { name: view }).click();

/** Waits until the first row of a table matches. */
async function firstRow(page: Page, name: string, hasText: RegExp): Promise<Locator> {
  const row = rowsOf(page, name).first().filter({ hasText });
  await row.waitFor();
  return row;
}

async function findFaults(page: Page): Promise<void> {
  await show(page, 'Load');
  await firstRow(page, 'Commands', /^getRedis/);
  await firstRow(page, 'Prefixes', /^product: db 0/);
  await firstRow(page, 'Clients', /^storefrontuser shop, Redis, 127\.0\.0\.1/);
  await firstRow(page, 'Refused clients', /^dashboarduser viewer.*permission.*hsetconfig:theme db 0/);
  // The login form of the console is not among them.
  assert.equal(await rowsOf(page, 'Refused clients').filter({ hasText: 'HTTP' }).count(), 0);
  await (await firstRow(page, 'Hot keys', /^product:42 db 0/)).getByRole('link').click();
  await page.getByRole('heading', { name: 'product:42 db 0' }).waitFor();
  await seen(page, 'x'.repeat(200));

  await show(page, 'Slow requests');
  await page.getByRole('button', { name: 'Execution' }).click();
  const script = await firstRow(page, 'Slow requests', /^eval \w{8}report:daily db 0.*shopnightly-report/);
  await script.getByRole('button').click();
  await seen(page, createHash('sha1').update(SLOW_SCRIPT).digest('hex'));

  await show(page, 'Storage');
  await firstRow(page, 'Growing', /^events: db 0\+\d+ KiB|^events: db 0\+[\d.]+ MiB/);
  await (await firstRow(page, 'Largest prefixes', /^events: db 0/)).getByRole('link').click();
  await firstRow(page, 'Largest prefixes', /^events:click: db 0/);
  await seen(page, 'kvraft du --db 0 events:');
  await (await firstRow(page, 'Largest keys', /^events:click:\d+ db 0/)).getByRole('link').click();
  await page.getByRole('heading', { name: /^events:click:\d+ db 0$/ }).waitFor();
}

test(
  'the console shows a hot key, a slow script, a growing prefix and a refused client',
  options,
  async (t) => {
    await using troubled = await TroubledCluster.open();
    const page = await troubled.logIn('ada', '#/cluster');
    await findFaults(page);

    await t.test('other users see neither their keys nor their clients', async () => {
      const other = await troubled.logIn('viewer', '#/load');
      const secrets = /product|events|report|storefront|collector/;
      await firstRow(other, 'Refused clients', /^dashboard/);
      assert.doesNotMatch(await other.getByRole('main').innerText(), secrets);
      await show(other, 'Storage');
      await firstRow(other, 'Largest keys', /^config:theme db 0.*Hash, 1 element/);
      assert.doesNotMatch(await other.getByRole('main').innerText(), secrets);
      assert.equal(await other.getByRole('button', { name: 'Compact' }).count(), 0);
      await other.close();
    });

    await t.test('the keyboard sorts a table in both directions', async () => {
      await show(page, 'Storage');
      await firstRow(page, 'Largest prefixes', /^events:/);
      const heading = table(page, 'Largest prefixes').getByRole('columnheader', { name: 'Prefix' });
      const names = ['config:', 'events:', 'product:', 'report:', 'sess:'];
      await table(page, 'Largest prefixes').focus();
      await page.keyboard.press('Tab');
      for (const [key, order] of [
        ['Enter', 'ascending'],
        ['Space', 'descending'],
      ] as const) {
        await page.keyboard.press(key);
        await heading.and(page.locator(`[aria-sort=${order}]`)).waitFor();
        const shown = await rowsOf(page, 'Largest prefixes').getByRole('link').allInnerTexts();
        assert.deepEqual(shown, order === 'ascending' ? names : names.toReversed());
      }
    });

    await t.test('a hidden session ID leads to the keys with its prefix', async () => {
      await page.evaluate(`location.hash = '#/storage?in=redis%2F0%2Fsess%3A'`);
      await (await firstRow(page, 'Largest keys', /^sess:012345\.\.\. db 0/)).getByRole('link').click();
      await page.getByRole('link', { name: /^0123456789abcdef/ }).waitFor();
      await show(page, 'Storage');
    });

    await t.test('a compaction discards the history only if that is chosen', async () => {
      await troubled.stopLoad();
      const dialog = page.getByRole('dialog');
      const compact = async (choose: () => Promise<void>): Promise<void> => {
        await page.getByRole('button', { name: 'Compact' }).click();
        await choose();
        await dialog.getByRole('button', { name: 'Compact' }).click();
        await seen(page, /^The compaction has freed/);
        assert.equal(await rowsOf(page, 'Compacted servers').count(), 3);
        await dialog.getByRole('button', { name: 'Close' }).click();
        await seen(page, /^Scanned by server 0/);
      };
      await compact(() => seen(page, 'kvraft compact --keep-history'));
      assert.notEqual(await rowsOf(page, 'Most history').count(), 0);
      await compact(async () => {
        await dialog.getByText('None', { exact: true }).click();
        await seen(page, /This permanently discards [\d,]+ versions/);
      });
      assert.equal(await rowsOf(page, 'Most history').count(), 0);
    });
  },
);

test('without a quorum, an administrator logs in and finds the same faults', options, async () => {
  await using troubled = await TroubledCluster.open();
  const { cluster } = troubled.fixture;
  await troubled.stopLoad();
  await cluster.kill('SIGKILL', 1, 2);
  const page = await troubled.logIn('ada', '#/cluster');
  await seen(page, 'The cluster has no leader.');
  await findFaults(page);

  await show(page, 'Cluster');
  const problems = page.getByRole('list', { name: 'Problems' }).getByRole('listitem');
  assert.match(await problems.first().innerText(), /^Critical\s+No leader: .*kvraft recover/s);
  await page.evaluate(`location.hash = '#/keys?key=redis%2F0%2Fconfig%3Atheme'`);
  await seen(page, 'teal');
  assert.ok(await page.getByRole('button', { name: 'Add element' }).isDisabled());
  await page.getByText('History', { exact: true }).click();
  await seen(page, 'To read its elements, use kvraft get --db 0 --at.');

  // The login outlasts the outage, and then also works on the other servers.
  cluster.start(1);
  await page.getByRole('button', { name: 'Add element', disabled: false }).waitFor();
  await until('server 1 accepts the cookie', async () => {
    const response = await page.request.get(`${troubled.fixture.address(1)}v1/me`).catch(() => null);
    return ((await response?.json()) as { readonly user: string | null } | undefined)?.user === 'ada';
  });
});
