import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { makeToken } from '#dist/common/token.js';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster, until } from '../../support/processes.ts';
import { RawRedis } from '../../support/server/protocols/redis/redis.ts';
import { Command, kvraft } from '../../support/command.ts';

test('a server is closed until all initial users exist, and never creates them again', async () => {
  const [HttpPort, RedisPort = 0] = await freePorts(2);
  await using cluster = await ProcessCluster.create(1, { initialUsersFile: 'users.json' }, () => ({
    HttpPort,
    RedisPort,
  }));
  const [admin, app] = [makeToken(), makeToken()];
  const request = async (route: string, token?: string, body?: object): Promise<Response> =>
    fetch(`http://127.0.0.1:${HttpPort}${route}`, {
      headers: {
        connection: 'close',
        'content-type': 'application/json',
        ...(token && { authorization: `Bearer ${token}` }),
      },
      ...(body && { method: 'POST', body: JSON.stringify(body) }),
    });
  const status = async (route: string, token?: string): Promise<number> =>
    (await request(route, token)).status;
  const start = (appRole: string): Command => {
    const users = [
      { name: 'admin', roles: ['admin'], tokens: [{ id: admin.id, hash: admin.hash }] },
      { name: 'app', roles: [appRole], tokens: [{ id: app.id, hash: app.hash }] },
    ];
    const roles = [{ name: 'app', read: [], write: [''], deny: ['flushall'] }];
    writeFileSync(join(cluster.folder, 'users.json'), JSON.stringify({ roles, users }));
    return new Command('server', '0', '--config', cluster.configFile);
  };
  const stop = async (server: Command): Promise<void> => {
    server.process.kill('SIGTERM');
    assert.equal((await server.ended()).code, 0);
  };
  const ready = () =>
    until('the server is ready', async () => (await status('/readyz').catch(String)) === 200);

  const missing = await new Command('server', '0', '--config', cluster.configFile).ended();
  assert.equal(missing.code, 2);
  assert.match(missing.stderr, /initialUsersFile: .*users\.json/);

  using broken = start('misspelled');
  await until('the failure is logged', async () =>
    /initial users: user app/.test(broken.stdout + broken.stderr),
  );
  assert.deepEqual(
    [await status('/readyz'), await status('/v1/keys'), await status('/v1/keys?consistency=stale')],
    [503, 401, 401],
  );
  assert.match(await (await request('/v1/keys', app.text)).text(), /waiting for the leader to create/);
  const closed = await kvraft('status', '--config', cluster.configFile);
  assert.equal(closed.code, 1);
  assert.match(closed.stdout, /^critical \[server-closed\]/m);
  using redis = new RawRedis(RedisPort);
  for (const command of [
    'INFO server',
    'INFO',
    'CLIENT LIST',
    'CONFIG GET *',
    'ACL LIST',
    'HELLO 3',
    'SUBSCRIBE a',
    'GET a',
  ])
    await redis.expect([command, /^-NOAUTH/]);
  for (const route of ['/status', '/v1/cluster', '/v1/cluster/holders?what=clients', '/metrics'])
    assert.equal(await status(route), 401, route);
  await stop(broken);

  using first = start('app');
  await ready();
  assert.deepEqual([await status('/v1/keys'), await status('/v1/keys', app.text)], [401, 200]);
  const flush = await request('/v1/redis', app.text, { commands: [['FLUSHALL']] });
  assert.equal(flush.status, 403);
  assert.match(await flush.text(), /User app has no permissions to run the 'flushall' command/);
  assert.match(
    await (await request('/v1/access', admin.text, { op: 'disable' })).text(),
    /remove initialUsersFile/,
  );
  assert.ok((await request('/v1/access', admin.text, { op: 'remove-token', id: app.id })).ok);
  assert.ok((await request('/v1/access', admin.text, { op: 'set-role', role: 'app', deny: ['KEYS'] })).ok);
  await stop(first);

  using second = start('app');
  await ready();
  assert.equal(await status('/v1/keys', app.text), 401);
  assert.match(await (await request('/v1/access', admin.text)).text(), /"deny":\["keys"\]/);
  await stop(second);
});
