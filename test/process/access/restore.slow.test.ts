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

test('a dry run of a full restore predicts what happens to keys and users, and changes nothing', async () => {
  await using cluster = await started();
  await using client = await clientOf(cluster);
  const preview = (...args: string[]) => run(cluster, ['restore', backup, '--dry-run', ...args]);
  const { version } = await client.status();
  assert.match(
    (await preview()).stdout,
    /^would restore 1 key .*\n.* 2 users\nwould enable authentication\n/,
  );
  assert.match((await preview('--prefix', '')).stdout, /would raise versions/);
  assert.deepEqual([(await client.status()).version, (await client.access.list()).users], [version, []]);
  await client.access.setRole('own', {});
  const { stdout, stderr } = await preview('--json');
  assert.match(stdout, /^\{"dryRun":true,.*"restored":1,.*"users":0,"enablesAuthentication":false\}\n$/);
  assert.match(stderr, /^\{"notice":"warning: .*lacks 2 users/m);
  await client.put('key', 'value');
  assert.match((await preview('--json')).stdout, /"replaced":1,"users":0,/);
});

test('--into needs permissions only on the destination', async () => {
  await using cluster = await started();
  assert.match((await run(cluster, ['restore', backup, '--json'])).stdout, /"dryRun":false,.*"restored":1,/);
  await using admin = await clientOf(cluster, ada);
  await admin.access.setRole('spare', { write: ['spare/'] });
  await admin.access.setUser('shop', { roles: ['spare'] });
  const env = { KVRAFT_TOKEN: (await admin.access.createToken('shop')).token };
  const restoreInto = (into: string) =>
    kvraftIn({ env }, 'restore', backup, '--prefix', '', '--into', into, '--config', cluster.configFile);
  assert.match((await restoreInto('other/')).stderr, /not allowed to read "other\/secret"/);
  assert.match((await restoreInto('spare/')).stderr, /restored 1 key /);
  assert.equal((await admin.get('spare/secret'))?.string(), '1');
});
