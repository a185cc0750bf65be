import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { connect } from 'kvraft/client';
import { kvraft } from '../../support/command.ts';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster, until } from '../../support/processes.ts';

test('the audit log records the configured client and operator actions on every port', async () => {
  const httpPorts = await freePorts(3);
  const auditLog = { file: 'audit.log', reads: ['secrets/'], writes: ['secrets/'] };
  await using cluster = await ProcessCluster.create(3, { auditLog }, (id) => ({ HttpPort: httpPorts[id] }));
  cluster.startAll();
  await cluster.leader();
  const { ClientPort } = cluster.address(0);
  // All clients use one server, because each server writes its entries in the background.
  await using db = await connect({ servers: `127.0.0.1:${ClientPort}`, learnServers: false });
  await db.put('secrets/a', 'never logged');
  await db.put('other', 'x');
  await db.get('secrets/a');
  await db.get('other');
  await db.append('secrets/a', ' either');
  const url = `http://127.0.0.1:${httpPorts[0]}/v1/keys/secrets/b`;
  await fetch(url, { method: 'PUT', body: 'never logged' });
  await fetch(url);
  const client = await cluster.client(0);
  await client.get('secrets/b');
  client.close();
  // Release 1 does not support backups.
  const backup = join(cluster.folder, 'backup');
  assert.equal((await kvraft('upgrade', '--finish', '--config', cluster.configFile)).code, 0);
  assert.equal((await kvraft('backup', backup, '--config', cluster.configFile)).code, 0);
  const removed = await kvraft('remove', '2', '--config', cluster.configFile);
  assert.equal(removed.code, 0, removed.stderr);

  const read = (): string => readFileSync(join(cluster.folder, 'audit.log'), 'utf8');
  await until('the last entry is written', async () => read().includes('remove-server'));
  const entries = read()
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line) as Record<string, string | boolean>);
  assert.deepEqual(
    entries.map(({ protocol, action, target, allowed }) => [protocol, action, target, allowed].join(' ')),
    [
      'rpc set secrets/a true',
      'rpc get secrets/a true',
      'rpc append secrets/a true',
      'http set secrets/b true',
      'http get secrets/b true',
      'text get secrets/b true',
      'admin finish-upgrade  true',
      'rpc backup  true',
      'admin remove-server 2 true',
    ],
  );
  for (const { user, from, time } of entries) {
    assert.deepEqual([user, from], ['', '127.0.0.1']);
    assert.match(String(time), /^\d{4}-\d\d-\d\dT[\d:.]+Z$/);
  }
  assert.doesNotMatch(read(), /never logged|either/);
});
