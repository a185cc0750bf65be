import assert from 'node:assert/strict';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { commandIn, kvraft, kvraftIn, Program } from '../../support/command.ts';
import { ProcessCluster, until } from '../../support/processes.ts';
import { root } from '../../support/root.ts';

test('scheduled backups wait for a cluster that starts later, and can be stopped meanwhile', async (context) => {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  context.after(() => rmSync(directory, { recursive: true }));
  await using cluster = await ProcessCluster.create(1);
  const args = ['backup', '--config', cluster.configFile, '--every=1h', directory];
  const hasWaited = (program: Program): Promise<unknown> =>
    until('the command waits', async () => program.stderr.includes('waiting for the cluster'));

  using stopped = new Program(join(root, 'bin', 'kvraft.js'), [...args, '--timeout=100ms']);
  using backups = new Program(join(root, 'bin', 'kvraft.js'), [...args, '--timeout=2s']);
  await hasWaited(stopped);
  stopped.process.kill('SIGTERM');
  assert.equal((await stopped.ended()).signal, 'SIGTERM');

  await hasWaited(backups);
  cluster.startAll();
  const hasBackup = async (): Promise<boolean> =>
    readdirSync(directory).some((name) => name.endsWith('.kvb'));
  await until('a backup is written', hasBackup, 90_000);
});

test('scheduled backups keep the last good backup of a lost cluster, and continue after its restore', async () => {
  await using cluster = await ProcessCluster.create(1);
  const directory = mkdtempSync(join(cluster.folder, 'backups-'));
  const config = `--config=${cluster.configFile}`;
  cluster.startAll();
  await kvraft('put', 'k', 'v', config);
  using backups = commandIn({}, 'backup', config, '--every=1s', '--keep=1', directory);
  await prints(backups, /backed up 1 key/);
  await wipe(cluster);
  await prints(backups, /(backed up 0 keys.*){3}/s);
  const { code, stderr } = await kvraft('restore', directory, config);
  assert.equal(code, 0, stderr);
  await prints(backups, /backed up 0 keys.*backed up 1 key/s);
});

test('scheduled backups wait for their user to be restored, but refuse a wrong password', async () => {
  await using cluster = await ProcessCluster.create(1);
  const directory = mkdtempSync(join(cluster.folder, 'backups-'));
  const config = `--config=${cluster.configFile}`;
  const env = { KVRAFT_USER: 'ada', KVRAFT_PASSWORD: 'secret' };
  const schedule = ['backup', config, '--every=1s', directory];
  cluster.startAll();
  await kvraft('put', 'k', 'v', config);
  await kvraftIn({ input: 'secret\n' }, 'user', 'add', 'ada', '--role=admin', config);
  await kvraftIn({ env }, 'auth', 'on', config);
  await kvraftIn({ env }, 'backup', directory, config);
  assert.equal((await kvraftIn({ env: { ...env, KVRAFT_PASSWORD: 'wrong' } }, ...schedule)).code, 2);
  await wipe(cluster);
  using backups = commandIn({ env }, ...schedule);
  await prints(backups, /backup failed/);
  await kvraftIn({ env }, 'restore', directory, config);
  await prints(backups, /backed up 1 key/);
});

test('scheduled backups continue while the only configured server is down', async () => {
  await using cluster = await ProcessCluster.create(3);
  const { id: leader } = await cluster.launch();
  const follower = (leader + 1) % 3;
  const server = `--servers=127.0.0.1:${cluster.address(follower).ClientPort}`;
  using backups = commandIn({}, 'backup', server, '--every=1s', '--timeout=2s', cluster.folder);
  await prints(backups, /backed up/);
  await cluster.kill('SIGKILL', follower);
  await kvraft('put', 'k', 'v', '--config', cluster.configFile);
  await prints(backups, /backed up 1 key/);
});

function prints(program: Program, pattern: RegExp): Promise<unknown> {
  return until(`the command prints ${pattern}`, async () => pattern.test(program.stderr));
}

async function wipe(cluster: ProcessCluster): Promise<void> {
  await cluster.kill('SIGKILL', 0);
  rmSync(join(cluster.folder, 'data'), { recursive: true });
  cluster.startAll();
  await cluster.leader();
}
