import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Page } from 'playwright-core';
import { connect } from '#dist/client/index.js';
import { ConsoleFixture, noBrowser, seen } from '../support/browser.ts';
import { everyView } from '../support/console-views.ts';
import { freePorts } from '../support/ports.ts';
import { until } from '../support/processes.ts';

const options = { skip: noBrowser };

const rowOf = (page: Page, server: number) => page.getByRole('row', { name: `Server ${server}` });

test('the console is small and loads nothing from other hosts', options, async () => {
  await using fixture = await ConsoleFixture.open(1);
  const answer = await fetch(fixture.address(0));
  const policy = answer.headers.get('content-security-policy') ?? '';
  assert.match(policy, /^default-src 'none'; script-src 'self';/);
  assert.doesNotMatch(policy, /unsafe|https?:|data:/);
  const page = await answer.text();
  let bytes = page.length;
  for (const [, file = ''] of page.matchAll(/(?:href|src)="([^"]+)"/g)) {
    const part = await fetch(fixture.address(0) + file);
    assert.equal(part.status, 200, file);
    const etag = part.headers.get('etag') ?? '';
    bytes += (await part.arrayBuffer()).byteLength;
    const again = await fetch(fixture.address(0) + file, { headers: { 'If-None-Match': etag } });
    assert.equal(again.status, 304);
  }
  assert.ok(bytes < 325_000, `${bytes} bytes`);
  assert.equal((await fetch(`${fixture.address(0)}console/..%2fserver%2fserver.js`)).status, 404);
});

test('the console shows a failover after the leader is killed', options, async () => {
  await using fixture = await ConsoleFixture.open(3);
  const { cluster, client } = fixture;
  await client.put('greeting', 'hello');
  const leader = await cluster.leader();
  const follower = (leader + 1) % 3;
  const page = await fixture.page(follower);
  const atLeader = await fixture.page(leader, '#/keys?key=greeting');
  await rowOf(page, leader).getByText('Leader', { exact: true }).waitFor();
  await seen(page, `Server ${leader} is the leader, all 3 servers are up`);
  await rowOf(page, follower).getByText('0.0 s', { exact: true }).first().waitFor();
  await seen(atLeader, 'hello');
  // This page reads the state of the cluster separately, and keeps the last one that it got.
  await seen(atLeader, `Leader: server ${leader}`);
  await atLeader.getByRole('link', { name: /problems?$/ }).waitFor({ state: 'hidden' });

  await cluster.kill('SIGKILL', leader);
  await rowOf(page, leader).getByText('Down', { exact: true }).waitFor();
  await page.getByRole('link', { name: '1 problem' }).click();
  await seen(page, `kvraft server ${leader}`);
  const next = await cluster.leader();
  await rowOf(page, next).getByText('Leader', { exact: true }).waitFor();

  // A page served by the killed server links to the same view on the other servers.
  await seen(atLeader, `Server ${leader} is not responding.`);
  await atLeader.getByRole('link', { name: 'Cluster', exact: true }).click();
  const old = new RegExp(`^At [\\d:]+: Server ${leader} is the leader, all 3 servers are up$`);
  await atLeader.getByRole('heading', { name: old }).waitFor();
  const link = atLeader.getByRole('link', { name: `server ${follower}`, exact: true });
  assert.equal(await link.getAttribute('href'), `${fixture.address(follower)}#/cluster`);
  await atLeader.goBack();
  await atLeader.getByRole('heading', { name: 'greeting' }).waitFor();
  await link.click();
  await atLeader.waitForURL(`${fixture.address(follower)}#/keys?key=greeting`);
  await seen(atLeader, 'hello');

  cluster.start(leader);
  await rowOf(page, leader).getByText('Follower').waitFor();
});

test('without a quorum, the console shows stale data with a warning', options, async () => {
  await using fixture = await ConsoleFixture.open(3);
  const { cluster, client } = fixture;
  await client.put('greeting', 'hello');
  await cluster.converged();
  const page = await fixture.page(0, '#/keys');
  await page.getByRole('link', { name: 'greeting' }).waitFor();
  await cluster.kill('SIGKILL', 1, 2);
  await seen(page, 'The cluster has no leader.');
  await seen(page, 'Restart server 1 or 2');
  await page.getByRole('link', { name: 'greeting' }).click();
  await seen(page, 'hello');
  await seen(page, 'May be stale');
  assert.ok(await page.getByRole('button', { name: 'Edit' }).isDisabled());
  const [lab] = await Promise.all([
    page.waitForEvent('popup'),
    page.getByRole('link', { name: 'see what happens in the lab' }).click(),
  ]);
  await lab.getByRole('heading', { name: 'A leader is cut off' }).waitFor();
  await lab.close();
  await page.getByRole('link', { name: 'See why' }).click();
  await seen(page, /1 of 3 voters is up, but a quorum needs 2/);

  cluster.start(1);
  await page.getByText('The cluster has no leader.').first().waitFor({ state: 'hidden' });
  await page.goBack();
  await page.getByRole('button', { name: 'Edit' }).click();
});

test('users log in, see only what their permissions allow, and log out', options, async () => {
  await using fixture = await ConsoleFixture.open(1);
  const { client } = fixture;
  await client.put('app/greeting', 'hello');
  await client.put('secret', 'for others');
  await client.access.setRole('reader', { read: ['app/'] });
  await client.access.setUser('ada', { password: 'a password', roles: ['reader'] });
  await client.access.setUser('root', { password: 'another password', roles: ['admin'] });
  const { ClientPort } = fixture.cluster.address(0);
  const root = { servers: `127.0.0.1:${ClientPort}`, user: 'root', password: 'another password' };
  await using admin = await connect(root);
  await admin.access.enable();

  const page = await fixture.page(0, '#/keys?key=secret');
  await page.getByLabel('User').fill('ada');
  await page.getByLabel('Password').fill('wrong');
  await page.keyboard.press('Enter');
  await seen(page, 'Incorrect user name or password.');
  await page.getByLabel('Password').fill('a password');
  await page.keyboard.press('Enter');
  await page.getByRole('link', { name: 'app/' }).waitFor();
  await page.getByRole('alert').first().waitFor();
  assert.equal(await page.getByRole('link', { name: 'secret' }).count(), 0);
  await page.getByRole('link', { name: 'app/' }).click();
  await page.getByRole('link', { name: 'greeting' }).click();
  await seen(page, 'hello');
  await seen(page, 'You have read-only access to this key.');
  for (const name of ['Edit', 'Delete', 'New key', 'Delete all', 'Import'])
    assert.ok(await page.getByRole('button', { name, exact: true }).isDisabled(), name);
  await page.getByRole('link', { name: 'Readable keys' }).waitFor();
  await page.getByRole('link', { name: 'Live' }).click();
  await page.getByRole('tab', { name: 'Locks' }).click();
  await seen(page, 'No locks with a lease that you have permission to see.');
  await page.getByRole('link', { name: 'Cluster' }).click();
  await rowOf(page, 0).waitFor();
  assert.equal(await page.getByRole('button', { name: 'Add a server' }).count(), 0);

  // Tabs share one login, so logging out affects both.
  const other = await page.context().newPage();
  await other.goto(`${fixture.address(0)}#/keys`);
  await other.getByRole('link', { name: 'app/' }).waitFor();
  await page.getByRole('button', { name: 'Log out' }).click();
  await page.getByLabel('Password').waitFor();
  await other.getByLabel('Password').waitFor();
});

test('changes appear live, and all tabs share one connection', options, async () => {
  const [EtcdPort = 0] = await freePorts(1);
  await using fixture = await ConsoleFixture.open(1, {}, () => ({ EtcdPort }));
  const { client } = fixture;
  const page = await fixture.page(0, '#/live?in=app%2F');
  await seen(page, 'No recent changes.');
  const tabs = await Promise.all(
    Array.from({ length: 2 }, async () => {
      const tab = await page.context().newPage();
      await tab.goto(`${fixture.address(0)}#/live`);
      await seen(tab, 'No recent changes.');
      return tab;
    }),
  );
  await client.put('app/1', 'one');
  await client.put('other', 'not of interest');
  await client.delete('app/1');
  const changes = page.getByRole('row', { name: 'app/1' });
  await changes.getByText('Deleted').waitFor();
  assert.equal(await changes.count(), 2);
  assert.equal(await page.getByText('not of interest').count(), 0);
  for (const tab of tabs) await seen(tab, 'not of interest');
  // Browsers allow six connections per server, which one stream per tab would exhaust.
  await until('the server has one watch for each prefix', async () => {
    const metrics = await (await fetch(`http://127.0.0.1:${EtcdPort}/metrics`)).text();
    return /^etcd_debugging_mvcc_watcher_total\S* 2$/m.test(metrics);
  });
  for (const tab of tabs) await tab.close();

  await page.getByRole('button', { name: 'Pause' }).click();
  await client.put('app/2', 'two');
  await page.getByRole('button', { name: 'Resume (1 new)' }).click();
  await page.getByRole('row', { name: 'app/2' }).waitFor();

  // A page opened later shows the recent changes with their times.
  const later = await fixture.page(0, '#/live');
  await later
    .getByRole('row', { name: 'app/2' })
    .getByText(/^\d\d:\d\d:\d\d$/)
    .waitFor();

  // A burst of changes is truncated and counted. A narrower prefix lists every change.
  // The notice about the burst disappears after a few seconds, so stop the page's clock.
  await later.clock.setFixedTime(Date.now());
  await client.batch(Array.from({ length: 100 }, (_, i) => ({ op: 'put', key: `many/${i}`, value: 'x' })));
  await seen(later, '100 changes in the last second; the latest 20 are listed.');
  await seen(later, '80 more changes, not listed');
  await later.getByRole('searchbox').fill('many/9');
  await later.getByRole('row', { name: /^many\/9 Written/ }).waitFor();
  assert.equal(await later.getByRole('row', { name: 'many/9' }).count(), 11);
});

test('the console lists held locks and breaks down slow requests', options, async () => {
  await using fixture = await ConsoleFixture.open(3);
  const { client } = fixture;
  const page = await fixture.page(0, '#/live?what=locks');
  await client.lock('locks/report', { ttl: 30_000 }, async () => {
    await page.getByRole('row', { name: 'locks/report' }).waitFor();
  });
  await seen(page, 'No client holds a lock');
  await page.getByRole('link', { name: 'Slow requests' }).click();
  // The slowest request can be a read, which has no such phase.
  const { requests } = (await (await fetch(`${fixture.address(0)}v1/cluster/slow`)).json()) as {
    readonly requests: readonly { readonly kind: string; readonly operation?: string }[];
  };
  const { operation = 'write' } = requests.find(({ kind }) => kind === 'write') ?? {};
  await page.getByRole('button', { name: operation }).first().click();
  await page.getByText('Quorum', { exact: true }).filter({ visible: true }).first().waitFor();

  // The page warns when a server's data is missing.
  const follower = ((await fixture.cluster.leader()) + 1) % 3;
  const other = await fixture.page((follower + 1) % 3, '#/slow');
  await fixture.cluster.kill('SIGKILL', follower);
  await seen(other, `Server ${follower} does not answer. Its requests are not shown.`);
});

test('every view fits on a phone and has enough contrast in both themes', options, async () => {
  await using fixture = await ConsoleFixture.open(1);
  await fixture.client.put('a/rather/long/key/'.repeat(10), 'x'.repeat(1_000));
  const viewport = { width: 360, height: 740 };
  const page = await fixture.page(0, '', { viewport, isMobile: true, hasTouch: true });
  for await (const view of everyView(page)) {
    // A mobile browser widens its viewport to fit the content, so compare with the screen.
    const width = await page.evaluate<number>('document.documentElement.scrollWidth');
    assert.ok(width <= viewport.width, `${view} is ${width} pixels wide`);
  }
  for (const colorScheme of ['light', 'dark'] as const) {
    await page.emulateMedia({ colorScheme });
    assert.deepEqual(await page.evaluate(FAINT), [], colorScheme);
  }
});

test('charts show the chosen time range, and mark elections apart from the data', options, async () => {
  await using fixture = await ConsoleFixture.open(1);
  const page = await fixture.page(0, '#/keys', { timezoneId: 'UTC' });
  // One hour of samples that ends at noon, with elections 2 and 30 minutes before.
  const elections = Array.from({ length: 361 }, (_, at) => Number(at === 348 || at === 180));
  const series = { writes: elections.map(() => 5), elections };
  const json = { everyMs: 10_000, fromMs: Date.UTC(2025, 0, 1, 11), series };
  // Another server reports the same elections one sample later.
  const later = { ...json, series: { ...series, elections: [0, ...elections.slice(0, -1)] } };
  await page.route(/v1\/cluster\/series\?server=0/, (route) => route.fulfill({ json }));
  await page.route(/v1\/cluster\/series\?server=1/, (route) => route.fulfill({ json: later }));
  const state = (await (await fetch(`${fixture.address(0)}v1/cluster`)).json()) as { servers: object[] };
  state.servers.push({ id: 1, up: false });
  await page.route(/v1\/cluster$/, (route) => route.fulfill({ json: state }));
  await page.reload();
  await page.getByRole('link', { name: 'Cluster', exact: true }).click();
  await seen(page, '1 of 2 servers are up');
  const chart = page.getByRole('figure').first();
  const hover = (share: number, time: RegExp): Promise<unknown> =>
    until(`the cursor is at ${time}`, async () => {
      const plot = chart.locator('.u-over');
      const { width = 0 } = (await plot.boundingBox()) ?? {};
      for (const y of [5, 6]) await plot.hover({ position: { x: Math.max(1, share * width), y } });
      return time.test(await chart.locator('figcaption').innerText());
    });
  await seen(page, '1 election,');
  await hover(0, /11:45:[01]0/);
  await page.getByText('1 h', { exact: true }).click();
  await seen(page, '2 elections,');
  await hover(0, /11:00:\d0/);
  await page.getByText('5 min', { exact: true }).click();
  await hover(0.6, /Election at 11:58:00/);
});

/** Finds colour pairs below the contrast ratio of 4.5 that WCAG 2.2 requires. */
const FAINT = `(() => {
  const canvas = document.createElement('canvas').getContext('2d');
  const luminance = (name) => {
    const element = document.createElement('i');
    element.style.color = 'var(--' + name + ')';
    document.body.append(element);
    canvas.fillStyle = getComputedStyle(element).color;
    element.remove();
    canvas.fillRect(0, 0, 1, 1);
    const [r, g, b] = [...canvas.getImageData(0, 0, 1, 1).data].map((byte) => {
      const part = byte / 255;
      return part <= 0.04045 ? part / 12.92 : ((part + 0.055) / 1.055) ** 2.4;
    });
    return 0.2126 * r + 0.7152 * g + 0.0722 * b;
  };
  const pairs = [
    ...['ink', 'ink-quiet', 'accent', 'bad'].flatMap((ink) =>
      ['ground', 'surface', 'sunken', 'raised', 'hover'].map((ground) => [ink, ground])),
    ...['good', 'warn', 'bad'].map((tone) => [tone, tone + '-tint']),
    ['on-accent', 'accent'], ['ink', 'accent-tint'], ['ink-quiet', 'accent-tint'],
  ];
  return pairs.filter(([ink, ground]) => {
    const [a, b] = [luminance(ink), luminance(ground)].sort((a, b) => b - a);
    return (a + 0.05) / (b + 0.05) < 4.5;
  }).map((pair) => pair.join(' on '));
})()`;
