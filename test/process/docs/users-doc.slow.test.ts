import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { root } from '../../support/root.ts';
import { executableOf, ProcessCluster, until } from '../../support/processes.ts';

const run = promisify(execFile);

/** The shell blocks in the "Users" section of docs/security.md. */
function commands(): string[] {
  const page = readFileSync(join(root, 'docs', 'security.md'), 'utf8');
  const users = page.split(/^## /m).find((section) => section.startsWith('Users\n')) ?? '';
  return [...users.matchAll(/^ *```sh\n([\s\S]*?)^ *```$/gm)].map(([, block = '']) => block);
}

test('the documented commands enable authentication and recover administrator access', async () => {
  const [create = '', watch, switchOn = '', backupUser = '', deny = '', allow = '', rules = '', ...recovery] =
    commands();
  const [narrow = '', restart, logIn = '', newToken = '', newPassword = '', cleanUp = '', ...more] = recovery;
  assert.deepEqual(
    [watch, restart, more].map(String).map((text) => text.trim()),
    [
      'KVRAFT_USER=ada KVRAFT_PASSWORD="$ADA_PASSWORD" kvraft auth watch',
      'kvraft server 0 --admin-token admin.token',
      '',
    ],
  );
  await using cluster = await ProcessCluster.create(1);
  const { folder } = cluster;
  cluster.startAll();
  await cluster.leader();
  mkdirSync(join(folder, 'bin'));
  const start = `#!/bin/sh\nexec "${process.execPath}" "${executableOf(root)}" "$@"\n`;
  writeFileSync(join(folder, 'bin', 'kvraft'), start, { mode: 0o755 });
  const shell = (script: string, env: Readonly<Record<string, string>>): Promise<{ stdout: string }> =>
    run('bash', ['-ec', script], {
      cwd: folder,
      env: { ...process.env, HOME: folder, PATH: `${folder}/bin:${process.env['PATH']}`, ...env },
    });

  await shell(create, { ADA_PASSWORD: 'forgotten soon' });
  await shell(switchOn, { ADA_PASSWORD: 'forgotten soon' });
  const asShop = { KVRAFT_TOKEN: readFileSync(join(folder, 'shop.token'), 'utf8').trim() };
  await shell('kvraft put sessions/1 Ada', asShop);
  await assert.rejects(shell('kvraft put config/color blue', asShop), /is not allowed to write/);
  await assert.rejects(shell('kvraft get sessions/1', {}), /authentication required/);

  await shell(backupUser, { KVRAFT_USER: 'ada', KVRAFT_PASSWORD: 'forgotten soon' });
  await shell('KVRAFT_TOKEN="$(cat backup.token)" kvraft backup all.kvb', {});

  const asAda = { KVRAFT_USER: 'ada', KVRAFT_PASSWORD: 'forgotten soon' };
  assert.match((await shell(`${deny}\nkvraft role list`, asAda)).stdout, /queues .*flushall/);
  assert.match((await shell(`${allow}\nkvraft role list`, asAda)).stdout, /exporter .*slowlog/);
  assert.match((await shell(`${rules}\nkvraft role list`, asAda)).stdout, /sessions .*~\*:session/);
  assert.match((await shell(`${narrow}\nkvraft role list`, asAda)).stdout, /reports .*-@all/);

  await cluster.kill('SIGTERM', 0);
  const file = join(folder, 'admin.token');
  cluster.startWith(0, '--admin-token', file);
  await until('the token file is written', async () => existsSync(file) && readFileSync(file, 'utf8') !== '');
  const created = await shell(logIn + newToken.replace('admin', 'ada'), {});
  await shell(logIn + newPassword + cleanUp, { ADA_PASSWORD: 'a new one' });
  await shell('kvraft put config/color blue', { KVRAFT_TOKEN: created.stdout.trim() });
  const { stdout } = await shell('kvraft user list', { KVRAFT_USER: 'ada', KVRAFT_PASSWORD: 'a new one' });
  assert.match(stdout, /^ada .*\nbackup .*\nshop /m);
  assert.doesNotMatch(stdout, /recovery/);
});
