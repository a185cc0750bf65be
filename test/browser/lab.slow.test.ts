import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { after, afterEach, before, describe, test } from 'node:test';
import type { Browser, Page } from 'playwright-core';
import { runWorld } from '#dist/verification/sim/world.js';
import { labPage } from '#dist/cli/verify/lab-page.js';
import { Command, kvraft } from '../support/command.ts';
import { noBrowser, openBrowser } from '../support/browser.ts';
import { eventsInBrowser, eventsInNode, openLab } from '../support/lab.ts';
import { until } from '../support/processes.ts';

/** The output of `kvraft sim --trace` for these seeds. The last one has Redis clients. */
const simulations = [3, 8, 22].map((seed) => {
  const lines: string[] = [];
  runWorld(seed, { onLine: (line) => lines.push(line) });
  return { seed, lines };
});

test('the engine embedded in the lab produces the same events as the simulator', () => {
  for (const { seed, lines } of simulations)
    assert.deepEqual(eventsInNode(`seed=${seed}`), lines, `seed ${seed}`);
});

test('kvraft sim prints a lab URL for a failure', async () => {
  const { stdout } = await kvraft('sim', '--seed', '3', '--steps', '50');
  assert.match(stdout, /\n {2}watch: file:\/\/\S+\/lab\/index\.html#seed=3\n/);
});

test('kvraft lab serves the page on localhost', async () => {
  using lab = new Command('lab');
  await until('the command prints its URL', () => Promise.resolve(lab.stdout.includes('Ctrl-C')));
  const address = /http:\/\/127\.0\.0\.1:\d+/.exec(lab.stdout)?.[0] ?? '';
  const answer = await fetch(address);
  assert.equal(answer.headers.get('content-type'), 'text/html; charset=utf-8');
  assert.equal(await answer.text(), readFileSync(labPage, 'utf8'));
  assert.equal((await fetch(`${address}/package.json`)).status, 404);
  assert.equal((await fetch(address, { method: 'POST' })).status, 405);

  const { code, stderr } = await kvraft('lab', '--port', new URL(address).port);
  assert.equal(code, 2);
  assert.match(stderr, /^kvraft: cannot serve the lab: .*EADDRINUSE/);
});

test('the lab page makes no network requests and runs only its own scripts', () => {
  const html = readFileSync(labPage, 'utf8');
  const policy = /http-equiv="Content-Security-Policy" content="([^"]*)"/.exec(html)?.[1] ?? '';
  assert.match(policy, /^default-src 'none'; script-src 'sha256-[^' ]+';/);
  assert.doesNotMatch(policy, /https?:|connect-src/);
  assert.ok(html.length < 1_000_000, `${html.length} bytes`);
});

describe('in a browser', { skip: noBrowser }, () => {
  let browser: Browser;
  before(async () => {
    browser = await openBrowser();
  });
  after(() => browser.close());
  // Close the pages, because an open page keeps simulating.
  afterEach(async () => {
    for (const context of browser.contexts()) await context.close();
  });

  const server = (page: Page, id: number) => page.getByRole('button', { name: new RegExp(`^Server ${id},`) });
  const seen = (page: Page, text: string | RegExp): Promise<void> => page.getByText(text).first().waitFor();

  test('a seed produces the same events as in the simulator', async () => {
    const page = await openLab(browser, '');
    for (const { seed, lines } of simulations)
      assert.deepEqual(await eventsInBrowser(page, `seed=${seed}`), lines, `seed ${seed}`);
  });

  test('a scene plays to its last caption and links to the next scene', async () => {
    const page = await openLab(browser, '');
    await page.getByRole('link', { name: /A leader is cut off/ }).click();
    await page.getByLabel('Speed').selectOption('8');
    const next = page.getByRole('link', { name: /^Next:/ });
    const continueButton = page.getByRole('button', { name: 'Continue', exact: true });
    // The button disappears when its caption has been shown for long enough, and the last one does not return.
    while (!(await next.isVisible()))
      if (await continueButton.isVisible())
        await continueButton.click({ timeout: 2_000 }).catch(() => undefined);
    await seen(page, /The partition heals/);
    await next.click();
    await seen(page, /A client can read from any server/);
  });

  test('a killed server is up again after rewinding', async () => {
    const page = await openLab(browser, 'servers=3');
    await server(page, 0).click();
    await page.getByRole('button', { name: 'Kill' }).click();
    await page.getByRole('button', { name: /^Server 0, down/ }).waitFor();
    await page.keyboard.press('Escape');
    await page.waitForURL(/#servers=3&seed=1&do=[\d.]+\+kill\+0$/);
    const address = page.url();

    await page.getByRole('button', { name: /^Pause/ }).click();
    await page.getByRole('button', { name: 'Go to start' }).click();
    await page.getByRole('button', { name: /^Server 0, leader, term 1/ }).waitFor();

    const other = await openLab(browser, address.slice(address.indexOf('#') + 1));
    await other.getByRole('button', { name: /^Server 0, down/ }).waitFor();

    // An action in the past replaces the later actions.
    await server(page, 1).click();
    await page.getByRole('button', { name: 'Kill' }).click();
    await page.getByRole('button', { name: 'Slow disk' }).click();
    await page.getByRole('button', { name: /^Server 1, down/ }).waitFor();
    await page.getByText('slow disk', { exact: true }).waitFor();
    await page.waitForURL(/seed=1&do=[\d.]+\+kill\+1&do=[\d.]+\+slow-disk\+1\+200$/);

    // Stepping works even beyond the time simulated so far.
    await page.keyboard.press('Escape');
    const leader = page.getByRole('button', { name: /^Server 0, leader/ });
    await leader.waitFor();
    await page.getByRole('button', { name: 'Step forward' }).click();
    await page.getByRole('button', { name: 'Step back' }).click();
    await leader.waitFor();
  });

  test('a write to an isolated server times out', async () => {
    const page = await openLab(browser, 'servers=3');
    await page.getByLabel('Speed').selectOption('8');
    await server(page, 0).click();
    await page.getByRole('button', { name: 'Write' }).click();
    await seen(page, 'done');
    await page.getByRole('button', { name: 'Isolate', exact: true }).click();
    await page.getByLabel('Value').fill('<img src=x onerror=alert(1)>');
    await page.getByRole('button', { name: 'Write' }).click();
    await seen(page, 'x = <img src=x onerror=');
    await seen(page, 'timed out');
  });

  test('an invalid link shows an error', async () => {
    const page = await openLab(browser, 'scene=nothing');
    await seen(page, /does not match any scene or simulation/);
  });
});
