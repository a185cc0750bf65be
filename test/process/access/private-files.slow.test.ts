import assert from 'node:assert/strict';
import { chmodSync, readdirSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { kvraft } from '../../support/command.ts';
import { ProcessCluster } from '../../support/processes.ts';

/** The paths of a directory and of everything below it. */
const pathsIn = (folder: string): string[] => [
  folder,
  ...readdirSync(folder, { recursive: true, encoding: 'utf8' }).map((name) => join(folder, name)),
];

/** A running server can rename a temporary file after it was listed. */
const openToOthers = (paths: readonly string[]): string[] =>
  paths.filter((path) => ((statSync(path, { throwIfNoEntry: false })?.mode ?? 0) & 0o077) !== 0);

test('other OS users cannot read the data directory or an export', async () => {
  await using cluster = await ProcessCluster.create(1);
  const data = join(cluster.folder, 'data');
  const backup = join(cluster.folder, 'backup.jsonl');
  const client = ['--config', cluster.configFile];
  cluster.startAll();
  await cluster.leader();
  await kvraft('put', 'session/42', 'secret', ...client);
  const exported = await kvraft('export', backup, ...client);
  assert.equal(exported.code, 0, exported.stderr);
  await cluster.kill('SIGTERM', 0);
  assert.ok(pathsIn(data).some((path) => path.endsWith('.mdb')));
  assert.deepEqual(openToOthers([...pathsIn(data), backup]), []);

  // Restore the file modes that an earlier version used.
  for (const path of pathsIn(data)) chmodSync(path, statSync(path).isDirectory() ? 0o755 : 0o644);
  chmodSync(backup, 0o644);
  cluster.startAll();
  await cluster.leader();
  assert.deepEqual(openToOthers(pathsIn(join(data, 'server-0'))), []);
  assert.equal((await kvraft('export', backup, ...client)).code, 0);
  assert.deepEqual(openToOthers([backup]), []);
  rmSync(backup);
});
