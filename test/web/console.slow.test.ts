import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Page } from 'playwright-core';
import { connect } from '#dist/client/index.js';
import { ConsoleWorld, noBrowser, seen } from '../support/browser.ts';
import { until } from '../support/processes.ts';

const options = { skip: noBrowser };

const rowOf = (page: Page, server: number) => page.getByRole('row', { name: `Server ${server}` });

test('the console needs nothing but its server, and is small', options, async () => {
  await using world = await ConsoleWorld.open(1);
  const answer = await fetch(world.address(0));
  const policy = answer.headers.get('content-security-policy') ?? '';
  assert.match(policy, /^default-src 'none'; script-src 'self';/);
  assert.doesNotMatch(policy, /unsafe|https?:|data:/);
  const page = await answer.text();
  let bytes = page.length;
  for (const [, file = ''] of page.matchAll(/(?:href|src)="([^"]+)"/g)) {
    const part = await fetch(world.address(0) + file);
    assert.equal(part.status, 200, file);
    const etag = part.headers.get('etag') ?? '';
    bytes += (await part.arrayBuffer()).byteLength;
    const again = await fetch(world.address(0) + file, { headers: { 'If-None-Match': etag } });
    assert.equal(again.status, 304);
  }
  assert.ok(bytes < 300_000, `${bytes} bytes`);
  assert.equal((await fetch(`${world.address(0)}console/..%2fserver%2fserver.js`)).status, 404);
});

test('the leader is killed while the cluster is looked at', options, async () => {
  await using world = await ConsoleWorld.open(3);
  const { cluster, client } = world;
  await client.put('greeting', 'hello');
  const leader = await cluster.leader();
  const follower = (leader + 1) % 3;
  const page = await world.page(follower);
  const atLeader = await world.page(leader, '#/keys?key=greeting');
  await rowOf(page, leader).getByText('Leads').waitFor();
  await seen(page, `Server ${leader} leads, all 3 servers are up`);
  await seen(atLeader, 'hello');

  await cluster.kill('SIGKILL', leader);
  await rowOf(page, leader).getByText('Down').waitFor();
  await page.getByRole('link', { name: `Server ${leader} is down` }).click();
  await seen(page, `kvraft server ${leader}`);
  const next = await cluster.leader();
  await rowOf(page, next).getByText('Leads').waitFor();

  // A page that came from it says where one can go on, and leads to the same place there.
  await seen(atLeader, `Server ${leader} does not answer.`);
  await atLeader.getByRole('link', { name: 'Cluster', exact: true }).click();
  const old = new RegExp(`^At [\\d:]+: Server ${leader} leads, all 3 servers are up$`);
  await atLeader.getByRole('heading', { name: old }).waitFor();
  await atLeader.goBack();
  await atLeader.getByRole('link', { name: `server ${follower}` }).click();
  await atLeader.getByRole('heading', { name: 'greeting' }).waitFor();

  cluster.start(leader);
  await rowOf(page, leader).getByText('Follows').waitFor();
});

test('without a majority it shows what the server knows, and says so', options, async () => {
  await using world = await ConsoleWorld.open(3);
  const { cluster, client } = world;
  await client.put('greeting', 'hello');
  await cluster.converged();
  const page = await world.page(0, '#/keys');
  await page.getByRole('link', { name: 'greeting' }).waitFor();
  await cluster.kill('SIGKILL', 1, 2);
  await seen(page, 'No server leads.');
  await seen(page, 'Start server 1 or 2 again');
  await page.getByRole('link', { name: 'greeting' }).click();
  await seen(page, 'hello');
  await seen(page, 'perhaps old');
  assert.ok(await page.getByRole('button', { name: 'Edit' }).isDisabled());
  const [lab] = await Promise.all([
    page.waitForEvent('popup'),
    page.getByRole('link', { name: 'watch in the lab what happens' }).click(),
  ]);
  await lab.getByRole('heading', { name: 'A leader is cut off' }).waitFor();
  await lab.close();
  await page.getByRole('link', { name: 'See why' }).click();
  await seen(page, /1 of 3 voters is up, but a quorum needs 2/);

  cluster.start(1);
  await page.getByText('No server leads.').first().waitFor({ state: 'hidden' });
  await page.goBack();
  await page.getByRole('button', { name: 'Edit' }).click();
});

test('users log in, see what their rights allow, and log out', options, async () => {
  await using world = await ConsoleWorld.open(1);
  const { client } = world;
  await client.put('app/greeting', 'hello');
  await client.put('secret', 'for others');
  await client.access.setRole('reader', { read: ['app/'] });
  await client.access.setUser('ada', { password: 'a password', roles: ['reader'] });
  await client.access.setUser('root', { password: 'another password', roles: ['admin'] });
  const { ClientPort } = world.cluster.address(0);
  const root = { servers: `127.0.0.1:${ClientPort}`, user: 'root', password: 'another password' };
  await using admin = await connect(root);
  await admin.access.enable();

  const page = await world.page(0, '#/keys?key=secret');
  await page.getByLabel('User').fill('ada');
  await page.getByLabel('Password').fill('wrong');
  await page.keyboard.press('Enter');
  await seen(page, 'The cluster knows no user with this name and password.');
  await page.getByLabel('Password').fill('a password');
  await page.keyboard.press('Enter');
  await page.getByRole('link', { name: 'app/' }).waitFor();
  await page.getByRole('alert').first().waitFor();
  assert.equal(await page.getByRole('link', { name: 'secret' }).count(), 0);
  await page.getByRole('link', { name: 'app/' }).click();
  await page.getByRole('link', { name: 'greeting' }).click();
  await seen(page, 'hello');
  await seen(page, 'You may read this key, and not change it.');
  for (const name of ['Edit', 'Delete', 'New key', 'Delete all', 'Import'])
    assert.ok(await page.getByRole('button', { name, exact: true }).isDisabled(), name);
  await page.getByRole('link', { name: 'Keys that you may read' }).waitFor();
  await page.getByRole('link', { name: 'Live' }).click();
  await page.getByRole('tab', { name: 'Locks' }).click();
  await seen(page, 'Nobody holds a lock that you may see.');
  await page.getByRole('link', { name: 'Cluster' }).click();
  await rowOf(page, 0).waitFor();
  assert.equal(await page.getByRole('button', { name: 'Add a server' }).count(), 0);

  // Another tab is logged in, too, and out with the first one.
  const other = await page.context().newPage();
  await other.goto(`${world.address(0)}#/keys`);
  await other.getByRole('link', { name: 'app/' }).waitFor();
  await page.getByRole('button', { name: 'Log out' }).click();
  await page.getByLabel('Password').waitFor();
  await other.getByLabel('Password').waitFor();
});

test('changes are seen as they happen, by one connection for all tabs', options, async () => {
  await using world = await ConsoleWorld.open(1);
  const { client, cluster } = world;
  const page = await world.page(0, '#/live?in=app%2F');
  await seen(page, 'Nothing has changed of late.');
  const tabs = await Promise.all(
    Array.from({ length: 7 }, async () => {
      const tab = await page.context().newPage();
      await tab.goto(`${world.address(0)}#/live`);
      await seen(tab, 'Nothing has changed of late.');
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
  // Browsers have six connections to a server, and one of each tab would use them up.
  const { listeners } = (await cluster.status(0)) ?? { listeners: [] };
  assert.ok((listeners.find(({ name }) => name === 'http')?.connections ?? 99) <= 6);

  await page.getByRole('button', { name: 'Pause' }).click();
  await client.put('app/2', 'two');
  await page.getByRole('button', { name: 'Go on, 1 new' }).click();
  await page.getByRole('row', { name: 'app/2' }).waitFor();

  // Whoever comes later sees which keys were changed last, and when.
  const later = await world.page(0, '#/live');
  await later
    .getByRole('row', { name: 'app/2' })
    .getByText(/^\d\d:\d\d:\d\d$/)
    .waitFor();

  // More than anybody can read are counted. Of fewer keys, every change is there.
  await client.batch(Array.from({ length: 100 }, (_, i) => ({ op: 'put', key: `many/${i}`, value: 'x' })));
  await seen(later, '100 changes in the last second, of which the newest 20 are listed.');
  await seen(later, '80 more changes, not listed');
  await later.getByRole('searchbox').fill('many/9');
  await later.getByRole('row', { name: /^many\/9 Written/ }).waitFor();
  assert.equal(await later.getByRole('row', { name: 'many/9' }).count(), 11);
});

test('a lock is seen with who holds it, and a slow request with where its time went', options, async () => {
  await using world = await ConsoleWorld.open(3);
  const { client } = world;
  const page = await world.page(0, '#/live?what=locks');
  await client.lock('locks/report', { ttl: 30_000 }, async () => {
    await page.getByRole('row', { name: 'locks/report' }).waitFor();
  });
  await seen(page, 'Nobody holds a lock');
  await page.getByRole('link', { name: 'Slow requests' }).click();
  await page.getByRole('group').first().click();
  await seen(page, 'Majority');

  // What a server does not tell is not kept quiet about.
  const follower = ((await world.cluster.leader()) + 1) % 3;
  const other = await world.page((follower + 1) % 3, '#/slow');
  await world.cluster.kill('SIGKILL', follower);
  await seen(other, `Server ${follower} does not answer. What only it knows is missing here.`);
});

test('everything fits on a phone, and can be read in light and in the dark', options, async () => {
  await using world = await ConsoleWorld.open(1);
  await world.client.put('a/rather/long/key/'.repeat(10), 'x'.repeat(1_000));
  for (const colorScheme of ['light', 'dark'] as const) {
    const viewport = { width: 360, height: 740 };
    const page = await world.page(0, '', { viewport, colorScheme, isMobile: true, hasTouch: true });
    for (const view of ['Keys', 'Live', 'Slow requests', 'Cluster']) {
      await page.getByRole('link', { name: view, exact: true }).click();
      await until(`${view} is shown`, () =>
        page.evaluate(`document.querySelector('main').textContent.length > 10`),
      );
      const excess = await page.evaluate('document.documentElement.scrollWidth - innerWidth');
      assert.ok(Number(excess) <= 0, `${view} is ${String(excess)} pixels too wide`);
    }
    assert.deepEqual(await page.evaluate(FAINT), [], colorScheme);
  }
});

/** Pairs of colours of the design that are hard to read on each other: WCAG 2.2 wants a contrast of 4.5. */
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
