import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { connect } from '#dist/client/index.js';
import { kvraftIn } from '../../support/command.ts';
import { ProcessCluster } from '../../support/processes.ts';

const ada = { user: 'ada', password: 'secret' };
let folder: string;
let backup: string;

async function started(): Promise<ProcessCluster> {
  const cluster = await ProcessCluster.create(1);
  cluster.startAll();
  await cluster.leader();
  return cluster;
}

const clientOf = (cluster: ProcessCluster, credentials: object = {}) =>
  connect({ servers: `127.0.0.1:${cluster.address(0).ClientPort}`, ...credentials });

const run = (cluster: ProcessCluster, args: readonly string[], password = ada.password) =>
  kvraftIn(
    { env: { KVRAFT_USER: ada.user, KVRAFT_PASSWORD: password } },
    ...args,
    '--config',
    cluster.configFile,
  );

before(async () => {
  folder = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  backup = join(folder, 'backup.kvb');
  await using cluster = await started();
  await using anonymous = await clientOf(cluster);
  await anonymous.put('secret', '1');
  await anonymous.access.setUser('ada', { password: ada.password, roles: ['admin'] });
  await anonymous.access.setUser('shop');
  await using admin = await clientOf(cluster, ada);
  await admin.access.enable();
  const { code, stderr } = await run(cluster, ['backup', backup]);
  assert.equal(code, 0, stderr);
});
after(() => rmSync(folder, { recursive: true, force: true }));

test("the first restore works with the old cluster's credentials, and restores its protection", async () => {
  await using cluster = await started();
  const { code, stderr } = await run(cluster, ['restore', '--quiet', backup]);
  assert.deepEqual([code, stderr], [0, '']);
  await using anonymous = await clientOf(cluster);
  await assert.rejects(anonymous.get('secret'), { code: 'UNAUTHENTICATED' });
  await using admin = await clientOf(cluster, ada);
  assert.equal((await admin.get('secret'))?.string(), '1');
  const wrong = await run(cluster, ['restore', backup], 'wrong');
  assert.notEqual(wrong.code, 0);
  assert.match(wrong.stderr, /wrong user or password/);
});

test('a restore that drops users or leaves keys unprotected warns, also with --quiet', async () => {
  await using cluster = await started();
  await using client = await clientOf(cluster);
  await client.access.setUser('ada', { password: ada.password, roles: ['admin'] });
  const open = /warning: .*every client can read and change/;
  const whole = await run(cluster, ['restore', '--quiet', backup]);
  assert.equal(whole.code, 0, whole.stderr);
  assert.match(whole.stderr, /warning: .*it lacks 1 user: shop\./);
  assert.match(whole.stderr, open);
  await client.delete('secret');
  const some = await run(cluster, ['restore', '--quiet', backup, '--prefix', '']);
  assert.equal(some.code, 0, some.stderr);
  assert.match(some.stderr, open);
});
