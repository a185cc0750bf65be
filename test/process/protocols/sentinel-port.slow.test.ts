/** Sentinel clients on real servers. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test, type TestContext } from 'node:test';
import { Redis, type RedisOptions } from 'ioredis';
import { connect, createServer } from 'kvraft';
import { openTls } from '#dist/common/tls/open-tls.js';
import { readConfig } from '#dist/server/config/config.js';
import { Authority } from '../../support/common/tls/authority.ts';
import { kvraft } from '../../support/command.ts';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster, until } from '../../support/processes.ts';
import { RELEASE_6, releasedBuild, whyNotBuildable } from '../../support/released.ts';
import { CLOSED, RawRedis } from '../../support/server/protocols/redis/redis.ts';

const host = '127.0.0.1';
const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
after(() => rmSync(directory, { recursive: true, force: true }));

/** A client of the master and one of a replica. */
function clientsOf(
  t: TestContext,
  ports: readonly number[],
  options: Omit<RedisOptions, 'replyMapping'> = {},
): [Redis, Redis] {
  const open = (role: 'master' | 'slave'): Redis => {
    const redis = new Redis({
      name: 'kvraft',
      sentinels: ports.map((port) => ({ host, port })),
      role,
      maxRetriesPerRequest: null,
      ...options,
    });
    t.after(() => redis.disconnect());
    return redis.on('error', () => undefined);
  };
  return [open('master'), open('slave')];
}

const replies = (port: number, command: string, wanted: RegExp): Promise<unknown> =>
  until(`${command} matches ${String(wanted)}`, async () => {
    using redis = new RawRedis(port);
    return wanted.test(await redis.call(command));
  });

test('clients with a user and TLS follow a failover on servers with client threads', async (t) => {
  const files = await (await Authority.create(directory)).issue('server', { hosts: [host] });
  const ports = await freePorts(6);
  await using cluster = await ProcessCluster.create(3, { tls: files, clientThreads: 1 }, (id) => ({
    RedisPort: ports[id],
    SentinelPort: ports[3 + id],
  }));
  cluster.tls = await openTls(files);
  cluster.startAll();
  const leader = await cluster.leader();
  const target = { servers: [{ host, port: cluster.address(leader).ClientPort }], tls: { ca: files.ca } };
  {
    await using db = await connect(target);
    await db.access.setRole('app', { write: ['redis/0/'] });
    await db.access.setUser('app', { password: 'secret', roles: ['app'] });
    await db.access.setUser('ada', { password: 'secret', roles: ['admin'] });
    await using admin = await connect({ ...target, user: 'ada', password: 'secret' });
    await admin.access.enable();
  }
  const tls = { ca: readFileSync(files.ca) };
  const options = {
    ...{ tls, sentinelTLS: tls, enableTLSForSentinelMode: true, failoverDetector: true },
    ...{ username: 'app', password: 'secret', sentinelUsername: 'app', sentinelPassword: 'secret' },
  };
  const [writer, reader] = clientsOf(t, ports.slice(3), options);
  // With this many, some client is always asking a Sentinel when the new leader is elected.
  const others = Array.from({ length: 5 }, () => clientsOf(t, ports.slice(3), options)).flat();
  await Promise.all([writer, reader, ...others].map((redis) => once(redis, 'failoverSubscribed')));
  assert.deepEqual(
    [await writer.set('a', 1), await reader.get('a'), (await reader.role())[2]],
    ['OK', '1', ports[leader]],
  );
  await cluster.kill('SIGKILL', leader);
  assert.deepEqual([await writer.set('a', 2), await reader.get('a')], ['OK', '2']);
  for (const redis of others) assert.equal(await redis.get('a'), '2');
});

test('a removed server closes its connections instead of naming itself as the master', async () => {
  const ports = await freePorts(3);
  await using cluster = await ProcessCluster.create(3, { electionTimeoutMs: 1_000 }, (id) => ({
    RedisPort: ports[id],
  }));
  cluster.startAll();
  const removed = ((await cluster.leader()) + 1) % 3;
  await cluster.converged();
  using redis = new RawRedis(ports[removed]!);
  assert.equal((await kvraft('member', 'remove', String(removed), '--config', cluster.configFile)).code, 0);
  let firstMs = Infinity;
  await until('the connection is closed', async () => {
    const reply = await redis.call('SENTINEL get-master-addr-by-name kvraft');
    if (reply.endsWith(` ${ports[removed]}`)) firstMs = Math.min(firstMs, performance.now());
    return reply === CLOSED;
  });
  // Without a leader, a member waits for six election timeouts.
  assert.ok(performance.now() - firstMs < 2_000);
});

test('the backup and the spare are the replicas of a primary', async (t) => {
  const ports = await freePorts(6);
  await using cluster = await ProcessCluster.create({ size: 3, monitors: 1 }, {}, (id) => ({
    RedisPort: ports[id],
    SentinelPort: ports[3 + id],
  }));
  await cluster.launch();
  const { primary } = await cluster.monitors.inSync();
  await replies(ports[primary!]!, 'INFO replication', /role:master connected_slaves:2 /);
  const [writer, reader] = clientsOf(t, ports.slice(3));
  assert.deepEqual(
    [await writer.set('a', 1), await reader.get('a'), (await reader.role())[0]],
    ['OK', '1', 'slave'],
  );
});

test(
  'a running cluster gets a Sentinel port and announced addresses beside a server of release 6',
  { skip: whyNotBuildable(RELEASE_6) },
  async () => {
    const [first = 0, second = 0, SentinelPort = 0] = await freePorts(3);
    await using cluster = await ProcessCluster.create(2, {}, (id) => ({ RedisPort: [first, second][id] }));
    cluster.builds.set(1, await releasedBuild(RELEASE_6));
    cluster.startAll();
    await replies(first, 'SET a 1 EX 1000', /^\+OK/);
    await cluster.kill('SIGTERM', 0);
    const servers = [{ ...cluster.servers[0], SentinelPort }, cluster.servers[1]];
    cluster.configure(0, { servers, redisAnnounce: ['kv-{id}.test', '1=mapped.test:16379'] });
    cluster.start(0);
    await cluster.leader();
    assert.equal((await kvraft('leader', 'transfer', '0', '--config', cluster.configFile)).code, 0);
    await replies(SentinelPort, 'INFO sentinel', new RegExp(`address=kv-0.test:${first},slaves=1,`));
    await replies(
      SentinelPort,
      'SENTINEL replicas kvraft',
      /mapped.test:16379 .* flags \$5 slave .*slave-repl-offset \$\d+ [1-9]/,
    );
    await replies(first, 'INFO keyspace', /db0:keys=1,expires=1,/);
    using subscriber = new RawRedis(SentinelPort);
    await subscriber.expect(['SUBSCRIBE +sdown', /:1$/]);
    assert.equal((await kvraft('member', 'remove', '1', '--config', cluster.configFile)).code, 0);
    assert.match(await subscriber.next(), / slave mapped.test:16379 /);
    await replies(SentinelPort, 'SENTINEL replicas kvraft', /^\*0$/);
  },
);

test('init and createServer add a Sentinel port on request, which requires a Redis port', async () => {
  const file = join(directory, 'config.json');
  await kvraft('init', 'a.test', 'a.test', '--sentinel', '--config', file);
  assert.deepEqual(readConfig(file).servers[1]?.listeners.slice(-2), [
    { protocol: 'redis', port: 6_380 },
    { protocol: 'sentinel', port: 26_380 },
  ]);
  await using server = await createServer({ dataDir: join(directory, 'alone'), sentinel: true });
  await replies(
    (await server.status()).listeners.find(({ name }) => name === 'sentinel')!.port,
    'ROLE',
    /sentinel/,
  );
  const [clientPort = 0, logPort = 0, sentinelPort = 0] = await freePorts(3);
  const config = { servers: [{ id: 0, hostname: host, clientPort, logPort, sentinelPort }] };
  await assert.rejects(
    createServer({ id: 0, config, dataDir: join(directory, 'other') }),
    /requires a RedisPort/,
  );
});
