/** The console's views for administrators. The tests share one cluster, and each continues where the previous one ended. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect as connectSocket } from 'node:net';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import type { Locator, Page } from 'playwright-core';
import type { SlowRequests } from '#dist/server/cluster/slow-requests.js';
import type { Problem } from '#dist/api/http/problems.js';
import { connect } from '#dist/client/index.js';
import { ConsoleFixture, holdRequests, noBrowser, seen } from '../support/browser.ts';
import { Program } from '../support/command.ts';
import { freePorts } from '../support/ports.ts';
import { executableOf, until } from '../support/processes.ts';
import { root } from '../support/root.ts';

/** A valid name for a user, role or client, which must appear as text. */
const MARKUP = '<img src=x onerror=alert(1)>';

describe('administration in the console', { skip: noBrowser }, () => {
  let fixture: ConsoleFixture;
  let page: Page;
  let redisPorts: number[];
  let token = '';

  before(async () => {
    redisPorts = await freePorts(3);
    fixture = await ConsoleFixture.open(3, {}, (id) => ({ RedisPort: redisPorts[id] }));
    page = await fixture.page(0, '#/backups');
  });
  after(() => fixture[Symbol.asyncDispose]());

  const dialog = (): Locator => page.getByRole('dialog');
  const button = (name: string, within: Locator | Page = page): Locator =>
    within.getByRole('button', { name, exact: true });
  const row = (text: string | RegExp): Locator => page.getByRole('row').filter({ hasText: text });
  const show = async (route: string): Promise<void> =>
    void (await page.evaluate(`location.hash = '#/${route}'`));
  const fill = (label: string, text: string): Promise<void> =>
    dialog().getByLabel(label, { exact: true }).fill(text);
  const submit = async (verb: string): Promise<void> => {
    await button(verb, dialog()).click();
    await dialog().waitFor({ state: 'detached' });
  };
  const typePassword = async (password: string): Promise<void> => {
    await fill('New password', password);
    await fill('Repeat the password', password);
  };
  const logIn = async (user: string, password: string): Promise<void> => {
    await page.getByLabel('User', { exact: true }).fill(user);
    await page.getByLabel('Password', { exact: true }).fill(password);
    await button('Log in').click();
    await button('Log out').waitFor();
  };
  /** Serves the real state of the cluster, with these fields in the status of every server. */
  const pretend = async (fields: object, problems: readonly Problem[] = []): Promise<void> => {
    const state = (await (await fetch(`${fixture.address(0)}v1/cluster`)).json()) as { servers: object[] };
    const json = { ...state, problems, servers: state.servers.map((server) => ({ ...server, ...fields })) };
    await page.route('**/v1/cluster', (route) => route.fulfill({ json }));
    await page.reload();
  };

  test('an old backup is reported, and so is a continuous one', async () => {
    await seen(page, 'This cluster has no recorded backup.');
    const texts = { summary: 'the last backup is old', nextStep: 'check the job that runs `kvraft backup`' };
    await pretend({ lastBackupAt: Date.now() - 50.5 * 3_600_000 }, [
      { code: 'backup-old', severity: 'notice', servers: [], ...texts },
    ]);
    await seen(page, 'The last backup is 2 d 2 h old.');
    await seen(page, 'Check the job that runs kvraft backup.');
    const nowMs = Date.now();
    const verification = { everyMs: 1, triedAtMs: nowMs, passedAtMs: nowMs, failure: '' };
    const backupReport = {
      period: { fromMs: Date.UTC(2026, 0, 15, 12), location: '/backups' },
      verification,
    };
    await pretend({ backupLagMs: 0, backupRestorableAt: nowMs, backupReport });
    await seen(page, 'It can restore any moment since 15 Jan 2026');
    await seen(page, 'A restore was last verified on');
    await seen(page, 'The continuous backup is in /backups.');
    await seen(page, 'kvraft undo --flush --dry-run');
    await seen(page, `Cluster ${fixture.client.clusterId.slice(0, 8)} at 127.0.0.1`);
    await page.unrouteAll();
    await page.reload();
  });

  test('quotas show their usage, and can be created, changed and deleted', async () => {
    const { client } = fixture;
    await client.put('app/ 1', 'v');
    await client.quotas.set('hidden/', { requests: 5 });
    await show('quotas');
    await button('New quota').click();
    await fill('Key prefix', 'app/ ');
    await fill('Maximum size of keys and values', 'much');
    await seen(page, 'Enter a size');
    await fill('Maximum size of keys and values', '1234567');
    await fill('Maximum number of keys', '1');
    await submit('Create quota');
    await row(/app\/\\x20.*1 of 1 Full.*7 bytes of 1\.18 MiB/).waitFor();
    await button('Edit', row('app/')).click();
    await fill('Maximum number of keys', '10');
    await submit('Save');
    await button('Delete', row('hidden/')).click();
    await submit('Delete quota');
    assert.deepEqual(
      (await client.quotas.list()).map(({ prefix, keys, bytes }) => [prefix, keys.max, bytes.max]),
      [['app/ ', 10, 1_234_567]],
    );
    await button('Edit', row('app/')).click();
    await page.getByLabel('At the limit').selectOption('allkeys-lfu');
    await submit('Save');
    await row(/allkeys-lfu, 0 evicted/).waitFor();
    await button('Edit', row('app/')).click();
    await fill('Maximum number of keys', '20');
    await submit('Save');
    await row(/of 20.*allkeys-lfu/).waitFor();
  });

  test('both ways to turn the history on again warn that deleted values become readable', async () => {
    const warning = dialog().getByText('This turns the history on again');
    await button('Edit', row('app/')).click();
    await dialog().getByLabel('History').selectOption('off');
    await submit('Save');
    await row(/allkeys-lfu.*off/).waitFor();
    await button('Delete', row('app/')).click();
    await warning.waitFor();
    await submit('Cancel');
    await button('Edit', row('app/')).click();
    await dialog().getByLabel('History').selectOption('on');
    await warning.waitFor();
    await submit('Save');
    await row(/allkeys-lfu, 0 evicted\s*on/).waitFor();
  });

  test('locks, clients and slow requests show the names of their clients', async () => {
    const { cluster } = fixture;
    const servers = `127.0.0.1:${cluster.address(2).ClientPort}`;
    await using named = await connect({ servers, learnServers: false, name: MARKUP });
    await using lease = await named.lease({ ttl: 600_000 });
    const redis = connectSocket(redisPorts[1] ?? 0, '127.0.0.1');
    using _ = { [Symbol.dispose]: () => redis.destroy() };
    redis.write('CLIENT SETNAME queue-worker\r\n');
    await once(redis, 'data');
    await show('live?what=leases');
    await row(MARKUP)
      .filter({ hasText: String(lease.id) })
      .waitFor();
    await show('live?what=clients');
    await row(/queue-worker \(127\.0\.0\.1\).*redis/).waitFor();
    // A server keeps only a sample of its requests.
    await until('a put of the client is kept', async () => {
      await named.put('named', '');
      const { requests } = (await (
        await fetch(`${fixture.address(0)}v1/cluster/slow`)
      ).json()) as SlowRequests;
      return requests.some(({ client, key }) => client?.name === MARKUP && key === 'named');
    });
    await show('slow');
    await row(MARKUP).filter({ hasText: 'named' }).first().waitFor();
    const args = ['slow-requests', '--limit', '1000', '--config', cluster.configFile];
    const { stdout } = await new Program(executableOf(root), args).ended();
    // A request that ran for long also shows its connection.
    const senders = [MARKUP, `${MARKUP} (rpc 127.0.0.1)`];
    assert.ok(
      senders.some((sender) => stdout.includes(`: set named, from ${sender}, at server 2`)),
      stdout,
    );
  });

  test('the name of a holder and the time of a backup outlast the server that handled them', async () => {
    const { cluster } = fixture;
    const headers = { 'Content-Type': 'application/json', 'Kvraft-Client-Name': 'nightly job' };
    const locked = await fetch(`${fixture.address(2)}v1/locks/job`, {
      method: 'POST',
      headers,
      body: '{"ttl":"1h"}',
    });
    assert.equal(locked.status, 200);
    const args = [
      'backup',
      join(cluster.folder, 'copy'),
      '--servers',
      `127.0.0.1:${cluster.address(2).ClientPort}`,
    ];
    assert.equal((await new Program(executableOf(root), args).ended()).code, 0);
    await cluster.kill('SIGKILL', 0, 2);
    cluster.start(0);
    await cluster.leader();
    await until('the console is served again', () =>
      fetch(`${fixture.address(0)}readyz`).then(
        ({ ok }) => ok,
        () => false,
      ),
    );
    await show('live?what=locks');
    await row(/job.*nightly job/).waitFor();
    await show('backups');
    await seen(page, /The last backup is (less than a minute|\d+ min.*) old/);
  });

  test('a role can have only the backup permission, and keeps it when it is edited', async () => {
    await show('access?what=roles');
    await button('New role').click();
    await fill('Name', 'saver');
    await dialog().getByLabel('Take backups').check();
    await submit('Create role');
    await button('Edit saver').click();
    await submit('Save');
    assert.match(await row('saver').innerText(), /Take backups/);
    await button('Delete saver').click();
    await submit('Delete role');
  });

  test('a role keeps its denied commands when it is edited', async () => {
    await show('access?what=roles');
    await button('New role').click();
    await fill('Name', 'careful');
    await fill('Key prefix', 'redis/');
    await fill('Denied Redis commands', 'FLUSHALL, config get');
    await submit('Create role');
    await button('Edit careful').click();
    await submit('Save');
    assert.match(await row('careful').innerText(), /Denied commands: flushall, config\|get/);
    await button('Delete careful').click();
    await submit('Delete role');
  });

  test('roles, users and tokens are created before authentication is enabled', async () => {
    await show('access?what=roles');
    await seen(page, 'To enable it, first create a user with the admin role.');
    await button('New role').click();
    await fill('Name', 'admin');
    await seen(page, 'A role with this name already exists.');
    await fill('Name', MARKUP);
    await fill('Key prefix', 'app/');
    await dialog().getByLabel('Permission', { exact: true }).selectOption('write');
    await submit('Create role');
    await button(`Edit ${MARKUP}`).click();
    await button('Add permission').click();
    await dialog().getByLabel('Key prefix').last().fill('é\\xff');
    // The dialog stays open until the table has the change, so that the next edit does not start from the old role.
    const write = await holdRequests(page, /\/v1\/access/, 'POST');
    const changed = page.waitForResponse((response) => response.request().method() === 'POST');
    await button('Save', dialog()).click();
    await write.held;
    const reads = await holdRequests(page, /\/v1\/access/);
    write.release();
    await (await changed).finished();
    await reads.held;
    assert.ok(await dialog().isVisible());
    reads.release();
    await dialog().waitFor({ state: 'detached' });
    assert.match(await row(MARKUP).innerText(), /\\xff/);

    await page.getByRole('tab', { name: 'Users' }).click();
    for (const [name, role, password] of [
      ['ada', 'admin', 'first'],
      ['bob', 'admin', 'second'],
      ['..', MARKUP, null],
    ] as const) {
      await button('New user').click();
      await fill('Name', name);
      if (password === null) await dialog().getByLabel('No password').check();
      else await typePassword(password);
      await dialog().getByLabel(role).check();
      await submit('Create user');
    }

    await page.getByRole('tab', { name: 'Tokens' }).click();
    await button('New token').click();
    await dialog().getByRole('combobox').selectOption('..');
    await fill('Expires after', '30d');
    await fill('Label', 'nightly job');
    await button('Create token').click();
    token = await dialog()
      .getByText(/^kvraft_/)
      .innerText();
    await submit('Done');
    await row(/in (29 d 23 h|30 d)/).waitFor();
    assert.ok(!(await page.content()).includes(token.slice(-43)));

    const { users, roles } = await fixture.client.access.list();
    assert.deepEqual(
      users.map(({ name, roles, hasPassword }) => [name, roles, hasPassword]),
      [
        ['..', [MARKUP], false],
        ['ada', ['admin'], true],
        ['bob', ['admin'], true],
      ],
    );
    assert.deepEqual(roles[0], {
      name: MARKUP,
      read: [Uint8Array.of(0xc3, 0xa9, 0xff)],
      write: ['app/'],
      manage: [],
    });
  });

  test('users other than administrators can change only their own password', async () => {
    await button('Enable authentication').click();
    await fill('User', 'ada');
    await fill('Password or token', 'wrong');
    await button('Enable').click();
    await seen(page, 'Wrong user or password.');
    await fill('Password or token', 'first');
    await submit('Enable');
    await button('Disable authentication').waitFor();
    await button('Log out').click();

    await logIn('..', token);
    for (const [route, text] of [
      ['quotas', 'app/'],
      ['access?what=roles', MARKUP],
      ['access?what=tokens', 'This browser'],
      ['access?what=tokens', 'nightly job'],
      ['access', 'You'],
    ] as const) {
      await show(route);
      await row(text).waitFor();
      await seen(page, 'You are not an administrator');
      const buttons = await page.getByRole('main').getByRole('button').allInnerTexts();
      assert.deepEqual(buttons, route === 'access' ? ['Password'] : []);
    }
    assert.equal(await page.getByRole('rowheader').count(), 1);
    await button('Password of ..').click();
    await typePassword('third');
    await submit('Set password');
    await page.reload();
    await button('Log out').click();
  });

  test('administrators confirm before they lock themselves out', async () => {
    const refuses = async (verb: string, warning: string): Promise<void> => {
      await dialog().getByText(warning).waitFor();
      assert.ok(await button(verb, dialog()).isDisabled());
    };
    await logIn('bob', 'second');
    await button('Delete bob').click();
    await refuses('Delete user', 'You are deleting your own user');
    await submit('Cancel');
    await button('Password of bob').click();
    await dialog().getByLabel('No password').check();
    await refuses('Remove password', 'You will have no password or token left');
    await submit('Cancel');
    await button('Roles of bob').click();
    await dialog().getByLabel('admin').uncheck();
    await refuses(
      'Save',
      'You will no longer be an administrator. Only another administrator can undo this.',
    );
    await dialog().getByLabel('I understand').check();
    await submit('Save');
    await seen(page, 'You are not an administrator');
    await button('Log out').click();

    await logIn('ada', 'first');
    await button('Roles of ada').click();
    await dialog().getByLabel('admin').uncheck();
    await dialog().getByLabel('I understand').check();
    await button('Save').click();
    await dialog().getByRole('alert').getByText('would leave no administrator').waitFor();
    await submit('Cancel');
  });

  test('tokens, roles and users are deleted after a confirmation', async () => {
    const status = async (): Promise<number> =>
      (await fetch(`${fixture.address(0)}v1/access`, { headers: { Authorization: `Bearer ${token}` } }))
        .status;
    await show('access?what=tokens');
    await button(`Revoke ${token.split('_')[1]}`).click();
    assert.equal(await status(), 200);
    await submit('Revoke token');
    assert.equal(await status(), 401);
    await show('access?what=roles');
    await button(`Delete ${MARKUP}`).click();
    await seen(page, '1 user will lose its permissions');
    await submit('Delete role');
    await show('access');
    await button('Delete ..').click();
    await submit('Delete user');
    await page.route('**/v1/cluster', async (route) => {
      const state = (await (await route.fetch()).json()) as { servers: object[] };
      const servers = state.servers.map((server) => ({ ...server, keepsAuthentication: true }));
      await route.fulfill({ json: { ...state, servers } });
    });
    await button('Disable authentication').waitFor({ state: 'detached' });
    await page.unrouteAll({ behavior: 'wait' });
    await button('Disable authentication').click();
    await submit('Disable');
    await button('Enable authentication').waitFor();
    const { isOn, users, roles } = await fixture.client.access.list();
    assert.deepEqual([isOn, [...users, ...roles].map(({ name }) => name)], [false, ['ada', 'bob', 'admin']]);
  });
});
