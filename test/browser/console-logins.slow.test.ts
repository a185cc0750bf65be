import assert from 'node:assert/strict';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { connect } from '#dist/client/index.js';
import { openTls } from '#dist/common/tls/open-tls.js';
import { noBrowser, openBrowser, seen } from '../support/browser.ts';
import { Authority } from '../support/common/tls/authority.ts';
import { shiftedClocks } from '../support/faults/clock-control.ts';
import { freePorts } from '../support/ports.ts';
import { ProcessCluster, until } from '../support/processes.ts';
import { launchMember, PASSWORD } from '../support/redis-replicas.ts';

const options = { skip: noBrowser };
const HOUR_MS = 3_600_000;

test('a client certificate logs its user in, with only the permissions of that user', options, async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'kvraft-test-'));
  const authority = await Authority.create(directory.path);
  const files = await authority.issue('server', { hosts: ['127.0.0.1'] });
  const [HttpPort = 0] = await freePorts(1);
  await using cluster = await ProcessCluster.create(1, { tls: { ...files, clientCertAuth: true } }, () => ({
    HttpPort,
  }));
  cluster.tls = await openTls(files);
  cluster.startAll();
  await cluster.leader();
  const servers = `127.0.0.1:${cluster.address(0).ClientPort}`;
  await using admin = await connect({ servers, tls: await authority.issue('root') });
  await admin.put('app/greeting', 'hello');
  await admin.put('other', 'hidden');
  await admin.access.setRole('app', { write: ['app/'] });
  await admin.access.setUser('ada', { password: null, roles: ['app'] });
  await admin.access.setUser('root', { password: null, roles: ['admin'] });
  await admin.access.enable();

  await using browser = await openBrowser();
  const origin = `https://127.0.0.1:${HttpPort}`;
  const pageOf = async (name: string | null) => {
    const own = name === null ? [] : [await authority.issue(name)];
    const clientCertificates = own.map(({ cert, key }) => ({ origin, certPath: cert, keyPath: key }));
    // The browser does not know the test's CA.
    const page = await browser.newPage({ clientCertificates, ignoreHTTPSErrors: true });
    await page.goto(`${origin}/#/keys?key=app%2Fgreeting`);
    return page;
  };
  const page = await pageOf('ada');
  await page.locator('.user').getByText('ada').waitFor();
  await page.getByRole('button', { name: 'Edit', exact: true }).click();
  await page.getByRole('textbox', { name: 'Value' }).fill('hey');
  await page.getByRole('button', { name: 'Save' }).click();
  await page.getByRole('tabpanel').getByText('hey').waitFor();
  assert.equal((await admin.get('app/greeting'))?.string(), 'hey');
  await page.goto(`${origin}/#/keys?key=other`);
  await seen(page, /not allowed to read/);

  await seen(await pageOf('stranger'), 'Log in to kvraft');
  await assert.rejects(pageOf(null), /ERR_/);
});

test(
  'a redis-server asks only for its password, and offers no change that it refuses',
  options,
  async (t) => {
    const [port] = await freePorts(1);
    process.env['KVRAFT_HTTP_PORT'] = String(port);
    const member = await launchMember(t, []).finally(() => delete process.env['KVRAFT_HTTP_PORT']);
    assert.ok(await member.process.ready(), member.process.log);
    await using browser = await openBrowser();
    const page = await browser.newPage();
    await page.goto(`http://127.0.0.1:${port}/`);
    await page.locator('input[name=password]:focus').fill(PASSWORD);
    await page.keyboard.press('Enter');
    await page.locator('.user').getByText('default').waitFor();
    await page.getByRole('region', { name: 'Servers' }).getByRole('link').click();
    await page.getByRole('button', { name: 'Remove' }).waitFor();
    assert.equal(await page.getByRole('button', { name: /Add a server|another machine/ }).count(), 0);
  },
);

test('a login ends after 12 hours, and the next one continues the edit', options, async () => {
  const [HttpPort = 0] = await freePorts(1);
  await using cluster = await ProcessCluster.create(1, {}, () => ({ HttpPort }));
  const shift = shiftedClocks(cluster, 0);
  cluster.startAll();
  await cluster.leader();
  const root = { user: 'root', password: 'secret' };
  const servers = `127.0.0.1:${cluster.address(0).ClientPort}`;
  await using anonymous = await connect({ servers });
  await anonymous.put('motd', 'hello');
  await anonymous.access.setUser(root.user, { password: root.password, roles: ['admin'] });
  await using admin = await connect({ servers, ...root });
  await admin.access.enable();
  const leftS = async (): Promise<number> =>
    ((await admin.access.list()).users[0]?.tokens[0]?.ttl ?? 0) / 1_000;

  await using browser = await openBrowser();
  const page = await browser.newPage();
  const logIn = async (): Promise<void> => {
    await page.getByLabel('User').fill(root.user);
    await page.getByLabel('Password').fill(root.password);
    await page.getByRole('button', { name: 'Log in' }).click();
  };
  await page.goto(`http://127.0.0.1:${HttpPort}/#/keys?key=motd`);
  await logIn();
  await page.getByRole('button', { name: 'Edit', exact: true }).click();
  await page.getByRole('textbox', { name: 'Value' }).fill('unsaved');

  // Only the server's time passes, so the browser keeps sending its cookie.
  shift({ wallMs: 11.9 * HOUR_MS, monotonicMs: 11.9 * HOUR_MS });
  await until('the login is about to end', async () => (await leftS()) < 600);
  assert.equal(await page.evaluate(`fetch('v1/keys/motd').then(({ status }) => status)`), 200);
  shift({ wallMs: 12.01 * HOUR_MS, monotonicMs: 12.01 * HOUR_MS });
  await seen(page, 'Log in to kvraft');
  assert.equal(await leftS(), 0);
  await logIn();
  await page.getByRole('button', { name: 'Save' }).click();
  await until('the edit is saved', async () => (await admin.get('motd'))?.string() === 'unsaved');
});
