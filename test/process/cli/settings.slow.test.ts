import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import type { Problem } from '#dist/api/http/problems.js';
import { connect, type Client } from '#dist/client/index.js';
import { kvraftIn, type CommandResult } from '../../support/command.ts';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster, until } from '../../support/processes.ts';
import { RawClient } from '../../support/server/protocols/http/http.ts';
import { RawRedis } from '../../support/server/protocols/redis/redis.ts';

const MIB = 1024 * 1024;

const clientOf = ({ servers }: ProcessCluster): Promise<Client> =>
  connect({ servers: servers.map(({ ClientPort }) => `127.0.0.1:${ClientPort}`) });

const run = ({ folder }: ProcessCluster, words: string): Promise<CommandResult> =>
  kvraftIn({ cwd: folder }, ...words.split(' '));

async function done(cluster: ProcessCluster, words: string): Promise<string> {
  const { code, stdout, stderr } = await run(cluster, words);
  assert.equal(code, 0, `${words}: ${stderr}`);
  return stdout;
}

async function started(size: number, settings = {}, ports = {}): Promise<ProcessCluster> {
  const cluster = await ProcessCluster.create(size, settings, () => ports);
  cluster.startAll();
  await cluster.leader();
  return cluster;
}

async function replyTo(client: RawClient, request: string): Promise<string> {
  client.received = '';
  client.send(request);
  while (!client.received.endsWith('\r\n')) await once(client.socket, 'data');
  return client.received;
}

test('status reports files that disagree, until the cluster has a value', async () => {
  await using cluster = await ProcessCluster.create(2, { historyMsMax: '2h' });
  cluster.configure(1, { historyMsMax: '3h' });
  cluster.startAll();
  await cluster.leader();
  const disagreements = async (): Promise<Problem[]> => {
    const { problems } = JSON.parse(await done(cluster, 'status --json')) as { problems: Problem[] };
    return problems.filter(({ code }) => code === 'settings-differ');
  };
  const [problem, ...others] = await disagreements();
  assert.match(problem?.summary ?? '', /historyMsMax: 7200000 on server 0; 10800000 on server 1$/);
  assert.deepEqual(others, []);
  assert.match(await done(cluster, 'settings list'), /^historyMsMax +[23] h +1 h +configuration /m);

  const [, advice = ''] = /`kvraft (.*)`/.exec(problem?.nextStep ?? '') ?? [];
  await done(cluster, advice.replace('<value>', '24h'));
  assert.deepEqual(await disagreements(), []);
  await cluster.kill('SIGTERM', 0, 1);
  cluster.startAll();
  await cluster.leader();
  assert.match(await done(cluster, 'settings list'), /^historyMsMax +24 h +1 h +cluster /m);

  await done(cluster, 'settings reset historyMsMax');
  assert.match(await done(cluster, 'settings list'), /^historyMsMax +[23] h +1 h +configuration /m);
});

test('the limits of the history and the log change without a restart', async () => {
  await using cluster = await started(1, {
    historyMsMax: '2h',
    historyBytesMax: 512 * MIB,
    logBytesMax: 512 * MIB,
  });
  await using db = await clientOf(cluster);
  const isCompacted = (at: number): Promise<boolean> =>
    db.get('key', { at }).then(
      () => false,
      ({ code }: { code: string }) => code === 'COMPACTED',
    );
  const overwrite = async (times: number, bytes: number): Promise<number> => {
    const { version } = await db.put('key', 'first');
    for (let count = 0; count < times; count++) await db.put('key', Buffer.alloc(bytes, count));
    assert.equal(await isCompacted(version), false);
    return version;
  };
  await overwrite(3, MIB);
  assert.ok((await cluster.status(0))!.logBytes > 2 * MIB);
  await done(cluster, 'settings set logBytesMax 1MiB');
  await until('the log has shrunk', async () => ((await cluster.status(0))?.logBytes ?? Infinity) <= MIB);

  const large = await overwrite(32, MIB);
  await done(cluster, 'settings set historyBytesMax 16MiB');
  await until('the history has shrunk', () => isCompacted(large));

  const small = await overwrite(2, 1);
  await done(cluster, 'settings set historyMsMax 1s');
  await until('the history has aged', () => isCompacted(small));
});

test('open connections of every protocol follow the limits on requests', async (t) => {
  const [HttpPort = 0, RedisPort = 0, MemcachedPort = 0, EtcdPort = 0] = await freePorts(4);
  const ports = { HttpPort, RedisPort, MemcachedPort, EtcdPort };
  await using cluster = await started(
    1,
    { valueBytesMax: 3_000, keyBytesMax: 10, etcdCompacts: false },
    ports,
  );
  await using db = await clientOf(cluster);
  const [text, memcached] = [new RawClient(cluster.address(0).ClientPort), new RawClient(MemcachedPort)];
  const redis = new RawRedis(RedisPort);
  t.after(() => [text, memcached, redis].forEach(({ socket }) => socket.destroy()));
  const send = (port: number, method: string, path: string, body: string): Promise<boolean> =>
    fetch(`http://127.0.0.1:${port}${path}`, { method, body }).then(({ ok }) => ok);
  const accepted = async (key: string, value: string): Promise<boolean[]> => [
    await db.put(key, value).then(
      () => true,
      () => false,
    ),
    (await replyTo(text, `set ${key} 0 ${value.length}\r\n${value}\r\n`)).startsWith('OK'),
    (await replyTo(memcached, `set ${key} 0 0 ${value.length}\r\n${value}\r\n`)).startsWith('STORED'),
    await send(HttpPort, 'PUT', `/v1/keys/${key}`, value),
  ];
  const expect = async (isAccepted: boolean): Promise<void> => {
    const value = 'v'.repeat(5_000);
    const results = [
      ...(await accepted('key', value)),
      ...(await accepted('k'.repeat(20), 'v')),
      (await redis.call(['SET', 'key', value])) === '+OK',
    ];
    assert.deepEqual(results, Array(results.length).fill(isAccepted));
  };
  await expect(false);
  await done(cluster, 'settings set valueBytesMax 8KiB');
  await redis.expect(['CONFIG SET keyBytesMax 20', '+OK'], ['CONFIG GET keyBytesMax', / 20$/]);
  await expect(true);
  for (const name of ['valueBytesMax', 'keyBytesMax']) await db.settings.reset(name);
  await expect(false);

  const { version } = await db.put('key', 'old');
  const newest = await db.put('key', 'new');
  const compact = (): Promise<boolean> =>
    send(EtcdPort, 'POST', '/v3/kv/compaction', JSON.stringify({ revision: newest.version + 1 }));
  assert.ok(await compact());
  assert.equal((await db.get('key', { at: version }))?.version, version);
  await done(cluster, 'settings set etcdCompacts true');
  assert.ok(await compact());
  await assert.rejects(db.get('key', { at: version }), { code: 'COMPACTED' });
});

test('a request without a majority fails after the timeout that the cluster has set', async (t) => {
  await using cluster = await started(2, { requestTimeoutMs: '1h' });
  const leader = await cluster.leader();
  const text = new RawClient(cluster.address(leader).ClientPort);
  t.after(() => text.socket.destroy());
  await done(cluster, 'settings set requestTimeoutMs 1s');
  await cluster.kill('SIGKILL', 1 - leader);
  assert.match(await replyTo(text, 'set key 0 1\r\nv\r\n'), /^ERR_INTERNAL/);
});

test('settings set explains invalid values, and warns of more memory than a member has', async () => {
  await using cluster = await started(1, { memoryBytesMax: '512MiB' });
  for (const [words, message] of [
    ['historyMsMax soon', /a duration such as 30s or 24h/],
    ['historyMsMax 24', /from 1000 to/],
    ['etcdCompacts maybe', /from 0 to 1/],
  ] as const) {
    const { code, stderr } = await run(cluster, `settings set ${words}`);
    assert.equal(code, 2);
    assert.match(stderr, message);
  }
  await until('the member has reported its memory', async () =>
    /^redisRequestMemoryBytesMax +141 MiB/m.test(await done(cluster, 'settings list')),
  );
  const high = await run(cluster, 'settings set redisRequestMemoryBytesMax 1GiB');
  assert.deepEqual([high.code, high.stdout], [0, 'OK\n']);
  assert.match(high.stderr, /warning: the smallest member has only 141 MiB/);
  assert.doesNotMatch(
    (await run(cluster, 'settings set redisRequestMemoryBytesMax 141MiB')).stderr,
    /warning/,
  );
});
