import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import type { Page } from 'playwright-core';
import { connect } from '#dist/client/index.js';
import { ConsoleFixture, seen } from '../support/browser.ts';
import { everyView } from '../support/console-views.ts';
import { freePorts } from '../support/ports.ts';
import { until } from '../support/processes.ts';
import { programFile, whyWithout } from '../support/programs.ts';

/** nginx with its defaults and gzip, serving the console under `/kvraft/`. */
async function startProxy(fixture: ConsoleFixture): Promise<AsyncDisposable & { readonly port: number }> {
  const [port = 0] = await freePorts(1);
  const { folder } = fixture.cluster;
  const file = join(folder, 'nginx.conf');
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
    (kind) => `${kind}_temp_path ${folder}/${kind};`,
  );
  writeFileSync(
    file,
    `daemon off; master_process off; pid ${folder}/nginx.pid; events {}
    http { access_log off; gzip on; gzip_types *; ${paths.join(' ')}
      server { listen 127.0.0.1:${port}; location /kvraft/ { proxy_pass ${fixture.address(0)}; } } }`,
  );
  const nginx = spawn(programFile('nginx'), ['-e', join(folder, 'nginx.log'), '-c', file], {
    stdio: 'ignore',
  });
  const exited = once(nginx, 'exit');
  await until('nginx responds', () =>
    fetch(`http://127.0.0.1:${port}/kvraft/livez`).then(
      ({ ok }) => ok,
      () => false,
    ),
  );
  return {
    port,
    async [Symbol.asyncDispose]() {
      nginx.kill();
      await exited;
    },
  };
}

const press = (page: Page, name: string): Promise<void> =>
  page.getByRole('button', { name, exact: true }).click();

const options = { skip: whyWithout('chromium', 'nginx') };

// Use host names: for a loopback address the browser sends Sec-Fetch-Site, which would mask the proxy's rewritten
// Host header.
const openFixture = (): Promise<ConsoleFixture> =>
  ConsoleFixture.open(1, {}, undefined, ['ops.internal', 'rebound.example']);

test('every view works directly and behind nginx', options, async () => {
  await using fixture = await openFixture();
  await using proxy = await startProxy(fixture);
  const root = { user: 'root', password: 'a password' };
  await fixture.client.access.setUser(root.user, { password: root.password, roles: ['admin'] });
  await using admin = await connect({
    servers: `127.0.0.1:${fixture.cluster.address(0).ClientPort}`,
    ...root,
  });
  await admin.access.enable();
  await admin.put('app/greeting', 'hello');

  for (const base of [fixture.address(0), `http://ops.internal:${proxy.port}/kvraft/`]) {
    const page = await fixture.pageAt(base, '#/live');
    await page.getByLabel('User').fill(root.user);
    await page.getByLabel('Password').fill(root.password);
    await press(page, 'Log in');
    // The first change is replayed, and the second arrives through the open stream.
    await page.getByRole('link', { name: 'app/greeting' }).waitFor();
    const { version } = await admin.put('app/live', 'x');
    await page.getByRole('cell', { name: String(version), exact: true }).waitFor();

    const failures: string[] = [];
    page.on('response', (response) => {
      if (response.status() >= 400) failures.push(`${response.status()} ${response.url()}`);
    });
    for await (const view of everyView(page)) {
      assert.deepEqual(
        [...failures, ...(await page.getByRole('alert').allInnerTexts())],
        [],
        `${base} ${view}`,
      );
      const links = await page.evaluate<string[]>('[...document.links].map(({ href }) => href)');
      assert.deepEqual(
        links.filter((href) => !href.startsWith(base)),
        [],
        `${base} ${view}`,
      );
    }
    const [lab] = await Promise.all([
      page.waitForEvent('popup'),
      page.getByRole('link', { name: 'Lab', exact: true }).click(),
    ]);
    await lab.getByRole('link', { name: /A leader is cut off/ }).waitFor();
    await page.context().close();
  }
});

test('the console behind nginx edits the right key', options, async () => {
  await using fixture = await openFixture();
  await using proxy = await startProxy(fixture);
  const page = await fixture.pageAt(`http://ops.internal:${proxy.port}/kvraft/`);
  const open = (key: string) =>
    page.goto(`http://ops.internal:${proxy.port}/kvraft/#/keys?key=${encodeURIComponent(key)}`);
  const { client } = fixture;
  const old = 'a value that is long enough to be compressed';
  const keys = ['a//b', 'a/../b', 'a/./b', 'a%2Fb', 'a+b?c&op=d#e', '..'];
  const bystanders = ['a/b', 'b'];
  for (const key of [...keys, ...bystanders]) await client.put(key, `${old}: ${key}`);
  for (const key of keys) {
    await open(key);
    await seen(page, `${old}: ${key}`);
    await press(page, 'Edit');
    await page.getByRole('textbox', { name: 'Value' }).fill(`new ${key}`);
    await press(page, 'Save');
    await until(`${key} is saved`, async () => (await client.get(key))?.string() === `new ${key}`);
    await page.getByRole('button', { name: 'Edit', exact: true }).waitFor();
  }
  for (const key of bystanders) assert.equal((await client.get(key))?.string(), `${old}: ${key}`);

  // The proxy drops Content-Length, so the console must still detect that it shows only the start of a large value.
  await client.put('large', 'a line\n'.repeat(100_000));
  await open('large');
  await seen(page, /Showing the first 256 KiB of 68\d/);

  const rebound = await fixture.pageAt(`http://rebound.example:${proxy.port}/`, 'kvraft/livez');
  const write = `fetch('v1/keys/b', { method: 'DELETE', headers: { 'X-Requested-With': 'fetch' } })`;
  assert.equal(
    await rebound.evaluate(`${write}.then(({ status }) => status)`),
    403,
    'a request with an unknown host name cannot write',
  );
});
