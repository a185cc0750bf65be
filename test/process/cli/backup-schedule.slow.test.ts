import assert from 'node:assert/strict';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { Program } from '../../support/command.ts';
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
