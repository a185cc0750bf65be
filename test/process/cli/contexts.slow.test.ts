import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { environmentFor } from '#dist/cli/connection/contexts.js';
import { findCluster, rememberMembers } from '#dist/cli/connection/servers.js';
import { kvraftIn } from '../../support/command.ts';

const home = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
after(() => rmSync(home, { recursive: true }));

for (const name of ['production', 'staging']) {
  mkdirSync(join(home, name));
  writeFileSync(
    join(home, name, 'environment'),
    `\ufeffexport KVRAFT_SERVERS="${name}:8000"\r\nKVRAFT_CA=ca.pem\r\nKVRAFT_TOKEN=old\r\n`,
  );
  writeFileSync(join(home, name, 'token'), `${name}\n`);
}

test('contexts are added, selected and removed, and a destructive command names the current one', async () => {
  const run = (line: string) => kvraftIn({ cwd: home, env: { HOME: home } }, ...line.split(' '));
  assert.match((await run('context add none .')).stderr, /not the directory of a cluster or a client/);
  for (const line of ['add production production', 'add staging staging', 'use staging'])
    assert.equal((await run(`context ${line}`)).code, 0);
  assert.match((await run('context list')).stdout, /^production +\/.*\nstaging +yes/m);
  assert.match((await run('delete a')).stderr, /^kvraft: cluster: staging\n.*staging.ca\.pem/);
  assert.doesNotMatch((await run('get a')).stderr, /cluster: staging/);
  assert.match(
    (await run('get a --context stage')).stderr,
    /unknown context: stage; there are production, staging/,
  );
  await run('context remove staging');
  assert.doesNotMatch((await run('context list --json')).stdout, /staging|true/);
});

test('a context never gets the credentials that were set for other servers', () => {
  const context = join(home, 'staging');
  const login = (environment: Record<string, string>) =>
    environmentFor({ context }, environment)['KVRAFT_TOKEN'];
  assert.equal(login({}), 'staging');
  assert.equal(login({ KVRAFT_TOKEN: 'own' }), 'own');
  assert.equal(login({ KVRAFT_TOKEN: 'of production', KVRAFT_SERVERS: 'production:8000' }), 'staging');
  assert.equal(
    environmentFor({ servers: 'other:1' }, { KVRAFT_CONTEXT: context })['KVRAFT_TOKEN'],
    undefined,
  );
});

test('commands remember the members only of a cluster that its CA identifies', (t) => {
  const { HOME } = process.env;
  t.after(() => void (process.env['HOME'] = HOME));
  process.env['HOME'] = home;
  const [plain, secure] = [{ KVRAFT_SERVERS: 'a:1' }, { KVRAFT_SERVERS: 'a:1', KVRAFT_CA: 'ca.pem' }];
  for (const environment of [plain, secure]) rememberMembers({}, environment, [{ host: 'b', port: 1 }]);
  assert.deepEqual(findCluster({}, secure).servers, ['b:1', 'a:1']);
  assert.deepEqual(findCluster({}, plain).servers, ['a:1']);
  assert.deepEqual(findCluster({ servers: 'a:1' }, secure).servers, ['a:1']);
});
