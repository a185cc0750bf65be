import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { connect } from 'kvraft/client';
import { kvraft } from '../../support/command.ts';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster, until } from '../../support/processes.ts';
import { RawRedis } from '../../support/server/protocols/redis/redis.ts';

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
  const backup = join(cluster.folder, 'backup');
  assert.equal((await kvraft('upgrade', '--finish', '--config', cluster.configFile)).code, 0);
  assert.equal((await kvraft('backup', backup, '--config', cluster.configFile)).code, 0);
  const removed = await kvraft('member', 'remove', '2', '--config', cluster.configFile);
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

test('a command that a role denies is audited once, even if no key is audited', async () => {
  const [HttpPort, RedisPort = 0] = await freePorts(2);
  const auditLog = { file: 'audit.log' };
  await using cluster = await ProcessCluster.create(1, { auditLog }, () => ({ HttpPort, RedisPort }));
  cluster.startAll();
  await cluster.leader();
  const servers = `127.0.0.1:${cluster.address(0).ClientPort}`;
  await using db = await connect({ servers });
  await db.access.setRole('app', { write: [''], deny: ['flushall', 'keys', 'set', 'config'] });
  await db.access.setUser('app', { roles: ['app'] });
  await db.access.setUser('ada', { roles: ['admin'] });
  const [{ token }, ada] = [await db.access.createToken('app'), await db.access.createToken('ada')];
  await using admin = await connect({ servers, token: ada.token });
  await admin.access.enable();

  using redis = new RawRedis(RedisPort);
  await redis.expect(
    [`AUTH ${token}`, '+OK'],
    ['FLUSHALL', /^-NOPERM/],
    ['KEYS *', /^-NOPERM/],
    ['SET a secret', /^-NOPERM/],
  );
  await redis.expect(
    ['CONFIG GET *', /^-NOPERM/],
    ['MULTI', '+OK'],
    ['FLUSHALL', /^-NOPERM/],
    ['DISCARD', '+OK'],
  );
  await redis.expect([['EVAL', 'redis.pcall("flushall") return 1', '0'], ':1']);
  await redis.expect([['EVAL_RO', 'redis.pcall("keys", "*") return 1', '0'], ':1']);
  await fetch(`http://127.0.0.1:${HttpPort}/v1/redis`, {
    method: 'POST',
    headers: { authorization: `Bearer ${token}`, 'content-type': 'application/json' },
    body: JSON.stringify({ commands: [['GET', 'a'], ['FLUSHALL']] }),
  });
  await admin.access.setRole('last', {});

  const read = (): string => readFileSync(join(cluster.folder, 'audit.log'), 'utf8');
  await until('the last entry is written', async () => read().includes('"last"'));
  const entries = read()
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line) as Record<string, string | boolean>)
    .filter(({ user }) => user === 'app');
  assert.deepEqual(
    entries.map(({ protocol, action, target, allowed }) => [protocol, action, target, allowed].join(' ')),
    [
      'redis flushall  false',
      'redis keys  false',
      'redis set  false',
      'redis config|get  false',
      'redis flushall  false',
      'redis flushall  false',
      'redis keys  false',
      'http flushall  false',
    ],
  );
});
