import assert from 'node:assert/strict';
import { once } from 'node:events';
import { join } from 'node:path';
import { test } from 'node:test';
import type { Access } from '#dist/api/http/access.js';
import type { TokenInfo } from '#dist/client/index.js';
import { kvraftIn } from '../../support/command.ts';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster } from '../../support/processes.ts';
import { RawClient } from '../../support/server/protocols/http/http.ts';
import { RawRedis } from '../../support/server/protocols/redis/redis.ts';

/** A server with every protocol, and the administrator `ada`. */
async function started() {
  const [HttpPort = 0, RedisPort = 0, EtcdPort = 0, MemcachedPort = 0] = await freePorts(4);
  const ports = { HttpPort, RedisPort, EtcdPort, MemcachedPort };
  const cluster = await ProcessCluster.create(1, {}, () => ports);
  cluster.startAll();
  await cluster.leader();
  const env = { KVRAFT_SERVERS: `127.0.0.1:${cluster.address(0).ClientPort}`, KVRAFT_TOKEN: '' };
  const run = async (...words: string[]): Promise<string> => {
    const { code, stdout, stderr } = await kvraftIn({ env }, ...words);
    assert.equal(code, 0, stderr);
    return stdout;
  };
  await run('user', 'add', 'ada', '--role', 'admin', '--no-password');
  env.KVRAFT_TOKEN = await run('token', 'create', 'ada');
  await run('auth', 'on');
  return { cluster, ports, env, run, [Symbol.asyncDispose]: () => cluster[Symbol.asyncDispose]() };
}

const post = (port: number, path: string, body: object, headers = {}): Promise<Response> =>
  fetch(`http://127.0.0.1:${port}${path}`, {
    method: 'POST',
    body: JSON.stringify(body),
    headers: { 'Content-Type': 'application/json', ...headers },
  });

async function replyTo(port: number, request: string): Promise<string> {
  const client = new RawClient(port);
  client.send(request);
  while (!client.received.endsWith('\r\n')) await once(client.socket, 'data');
  client.socket.destroy();
  return client.received;
}

test('the unchanged contents of a token file log in', async (t) => {
  await using server = await started();
  const { cluster, ports, env } = server;
  const redis = new RawRedis(ports.RedisPort);
  t.after(() => redis.socket.destroy());
  assert.match(env.KVRAFT_TOKEN, /\n$/);
  for (const password of [env.KVRAFT_TOKEN, env.KVRAFT_TOKEN.replace('\n', '\r\n')]) {
    await redis.expect(
      [['AUTH', 'ada', password], '+OK'],
      [['AUTH', password], '+OK'],
      [['HELLO', '2', 'AUTH', 'ada', password], /server/],
      [['AUTH', 'ada', `${password}x`], /^-WRONGPASS/],
    );
    const Authorization = `Basic ${btoa(`ada:${password}`)}`;
    const me = await fetch(`http://127.0.0.1:${ports.HttpPort}/v1/me`, { headers: { Authorization } });
    assert.equal(((await me.json()) as { user: string }).user, 'ada');
    // An etcd client sends the reply's token in a header, which cannot have a newline.
    const etcd = await post(ports.EtcdPort, '/v3/auth/authenticate', { name: 'ada', password });
    assert.equal(((await etcd.json()) as { token: string }).token, password.trimEnd());
    const value = `ada ${password}`;
    assert.equal(
      await replyTo(ports.MemcachedPort, `set a 0 0 ${value.length}\r\n${value}\r\n`),
      'STORED\r\n',
    );
    assert.equal(await replyTo(cluster.address(0).ClientPort, `auth ${value}\r\n`), 'OK\r\n');
  }
});

test('the label, creation time and first use of a token survive a crash and a restore', async () => {
  await using server = await started();
  const { cluster, ports, env, run } = server;
  const list = async (): Promise<TokenInfo[]> => {
    const { tokens } = JSON.parse(await run('token', 'list', '--json')) as { tokens: TokenInfo[] };
    return tokens.filter(({ label }) => label !== null).sort((a, b) => a.label!.localeCompare(b.label!));
  };
  const beganAt = Date.now();
  const token = await run('token', 'create', 'ada', '--label', 'billing, Zürich');
  const headers = { Authorization: `Bearer ${env.KVRAFT_TOKEN.trim()}` };
  const create = (label: string): Promise<Response> =>
    post(ports.HttpPort, '/v1/access', { op: 'create-token', user: 'ada', label }, headers);
  assert.deepEqual([(await create('spare')).status, (await create('a\nb')).status], [200, 400]);

  const redis = new RawRedis(ports.RedisPort);
  assert.equal(await redis.call(['AUTH', token]), '+OK');
  await cluster.kill('SIGKILL', 0);
  cluster.startAll();
  await cluster.leader();
  const tokens = await list();
  const [used, spare] = tokens as [TokenInfo, TokenInfo];
  assert.deepEqual([used.label, spare.label, spare.lastUsedAt], ['billing, Zürich', 'spare', null]);
  for (const at of [used.createdAt, used.lastUsedAt, spare.createdAt])
    assert.ok(at !== null && at > beganAt - 2_000 && at < Date.now() + 2_000);
  const table = await run('token', 'list');
  assert.match(table, /ada +never +[\dT:-]{16}Z +[\dT:-]{16}Z +billing, Zürich\n/);
  assert.match(table, /Z +none recorded +spare\n/);
  const response = await fetch(`http://127.0.0.1:${ports.HttpPort}/v1/access`, { headers });
  const shown = ((await response.json()) as Access).users[0]?.tokens.find(({ id }) => id === used.id);
  assert.deepEqual({ ...shown, user: 'ada' }, { ...used, isLogin: false });

  const file = join(cluster.folder, 'backup');
  await run('backup', file);
  await using target = await ProcessCluster.create(1);
  target.startAll();
  await target.leader();
  env.KVRAFT_SERVERS = `127.0.0.1:${target.address(0).ClientPort}`;
  const restored = await kvraftIn({ env: { KVRAFT_SERVERS: env.KVRAFT_SERVERS } }, 'restore', file);
  assert.equal(restored.code, 0, restored.stderr);
  assert.deepEqual(await list(), tokens);
});
