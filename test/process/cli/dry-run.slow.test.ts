/** `--dry-run` and `--json` of the administrative commands, on a cluster from `init --secure`. */
import assert from 'node:assert/strict';
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { Deployment, read } from '../../released/interfaces/secure-deployment.ts';
import { allCommands, isChanging } from '../../support/command-table.ts';
import { commandIn, type CommandResult } from '../../support/command.ts';
import { root } from '../../support/root.ts';

const deployment = new Deployment();
after(() => deployment[Symbol.asyncDispose]());
await deployment.init(root);
await deployment.useFreePorts();
for (const unit of ['server-0/kvraft.service', 'server-1/kvraft-1.service']) await deployment.start(unit);
await deployment.untilPrints('user list', /admin/);

const run = (line: string, input = ''): Promise<CommandResult> =>
  commandIn(
    { cwd: deployment.cwd, env: { HOME: deployment.cwd, KVRAFT_ID: '0' }, input },
    ...line.split(' '),
  ).ended();

async function output(line: string, input?: string): Promise<string> {
  const { code, stdout, stderr } = await run(line, input);
  assert.equal(code, 0, `${line}: ${stderr}`);
  return stdout;
}

const jsonOf = async <T>(line: string, input?: string): Promise<T> =>
  JSON.parse(await output(`${line} --json`, input)) as T;

for (const line of [
  'context add only kvraft-cluster',
  'app add mail --db 1',
  'quota add k --keys 1',
  'role add spare --read k',
])
  await output(line);

const tokenOf = (user: string): string => read(deployment.path(`clients/${user}/token`)).trim();

/** The operator's files, and what the cluster stores besides keys. */
async function state(): Promise<unknown> {
  const files = readdirSync(deployment.cwd, { recursive: true, encoding: 'utf8' }).filter(
    // The servers write these by themselves.
    (file) =>
      !/^kvraft(?:-1)?(?:\/|$)|cluster-record|^\.kvraft_members/.test(file) &&
      statSync(join(deployment.cwd, file)).isFile(),
  );
  const lists = ['role', 'quota', 'settings', 'member', 'app', 'cert'].map((group) =>
    output(`${group} list`),
  );
  return [
    files.map((file) => [file, read(join(deployment.cwd, file))]),
    await output('user list'),
    await Promise.all(lists),
  ];
}

test('a dry run of each command says what it would do, and changes nothing', async () => {
  const runs: Readonly<Record<string, string>> = {
    init: '--secure localhost --dir other',
    'backup discontinue': '',
    'cert renew': '',
    'cert rotate-ca': '',
    'cert server': '127.0.0.1',
    'cert client': 'reports',
    'secret rotate': '',
    upgrade: '--finish',
    'member add': '2 127.0.0.2',
    'member replace': '1 127.0.0.2',
    'member move': '1 127.0.0.2',
    'member remove': '1',
    'leader transfer': '1',
    'app add': 'shop --db 2',
    'app remove': 'mail',
    'context add': 'other kvraft-cluster',
    'context use': 'only',
    'context remove': 'only',
    'user add': 'ada',
    'user roles': 'mail app --lift-restrictions',
    'user password': 'mail',
    'user remove': 'mail',
    'role add': 'reader --read k',
    'role set': 'mail --read k --lift-restrictions',
    'role remove': 'spare',
    'token create': 'mail',
    'token remove': tokenOf('mail'),
    'token recover': '--config kvraft-cluster/server-0/config.json',
    'token save': 'app',
    'auth on': '',
    'auth off': '',
    'quota add': 'other --keys 2',
    'quota set': 'k --keys 2',
    'quota remove': 'k',
    'settings set': 'historyMsMax 2h',
    'settings reset': 'historyMsMax',
  };
  // These have their own tests. `detach` and `settle` refuse to run without a `redis-server`.
  const elsewhere = ['install', 'adopt', 'recover', 'restore', 'undo', 'compact', 'detach', 'settle'];
  const changing = [...(await allCommands()).keys()].filter(
    (name) => isChanging(name) && !elsewhere.includes(name),
  );
  assert.deepEqual(Object.keys(runs).toSorted(), changing.toSorted());
  const before = await state();
  for (const line of [...Object.entries(runs).map((words) => words.join(' ').trim()), 'init']) {
    const { isDryRun, messages } = await jsonOf<{ isDryRun: boolean; messages: string[] }>(
      `${line} --dry-run`,
      tokenOf('mail'),
    );
    assert.ok(isDryRun && messages.at(-1)?.startsWith('would '), `${line}: ${messages.join('\n')}`);
  }
  assert.deepEqual(await state(), before);
});

test('a dry run fails where the command does', async () => {
  for (const line of [
    'user add mail --no-password',
    'user roles mail nosuch',
    'user remove admin',
    'role add mail',
    'role remove nosuch',
    'token create nosuch',
    'token remove 0123456789',
    'quota add k --keys 2',
    'quota remove nosuch',
    'settings set historyMsMax 1',
    'role remove mail --context kvraft-cluster/clients/app',
    'app remove backup',
    'member add 0 127.0.0.9',
    'member remove 7',
    'leader transfer 7',
  ]) {
    const [tried, real] = [await run(`${line} --dry-run`), await run(line)];
    assert.notEqual(real.code, 0, line);
    assert.equal(tried.code, real.code, `${line}: ${tried.stderr}`);
  }
});

test('settings explain a number without a unit, and a setting of the configuration', async () => {
  const bare = await run('settings set historyMsMax 3600');
  assert.deepEqual([bare.code, bare.stdout], [0, 'OK\n']);
  assert.match(bare.stderr, /3600 is 3.6 seconds, and all older history is discarded.*write 3600s/);
  assert.equal(await output('settings get historymsmax'), '3600\n');
  for (const value of ['2s', '7200000'])
    assert.doesNotMatch((await run(`settings set historyMsMax ${value}`)).stderr, /warning/);
  for (const line of ['set leaseReads true', 'get leaseReads', 'reset connectionsMax'])
    assert.match(
      (await run(`settings ${line}`)).stderr,
      /is not a replicated setting: set it in each server's config.json/,
    );
});

test('certificates are listed as the servers use them', async () => {
  await output('cert client reports');
  await output('cert server 127.0.0.1 --days 2 --alt-name new.example');
  const { certificates } = await jsonOf<{ certificates: { kind: string; source: string }[] }>('cert list');
  assert.deepEqual(
    certificates.map(({ kind, source }) => `${kind} ${source}`),
    ['ca directory', 'server server', 'server server', 'client directory'],
  );
});

test('an application is listed and removed, and its keys stay', async () => {
  const asMail = 'redis SET job 1 --db 1 --context kvraft-cluster/clients/mail';
  await output(asMail);
  assert.match(await output('app list'), /^app +everything +1 .*\nmail +redis\/1\/ +1 .*\n$/m);
  // As after an interruption.
  await output('user remove mail');
  assert.match(await output('app list'), /^mail +no such user/m);
  await output('app add shop --db 2');
  for (const name of ['mail', 'shop']) await output(`app remove ${name}`);
  for (const group of ['app', 'user', 'role'])
    assert.doesNotMatch(await output(`${group} list`), /mail|shop/);
  assert.equal(await output('get job --db 1'), '1');
});

test("a saved token replaces the revoked one in both of the client's files", async () => {
  const revoked = tokenOf('admin');
  const { token } = await jsonOf<{ token: string }>(
    'token recover --config kvraft-cluster/server-0/config.json',
  );
  assert.match((await run('token save admin', '')).stderr, /standard input has no token/);
  assert.equal(tokenOf('admin'), revoked);
  await output('token save admin', `${token}\n`);
  assert.equal(deployment.client('admin').env?.['KVRAFT_TOKEN'], token);
  await output('user list');
});
