/** The Redis port accepts larger values than the other ports, which must still return them. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect } from '#dist/client/index.js';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster } from '../../support/processes.ts';
import { RawRedis } from '../../support/server/protocols/redis/redis.ts';
import { TextClient } from '../../support/text-client.ts';

const MIB = 1024 * 1024;

test('every protocol reads the largest Redis value, and its refusals are counted', async () => {
  const [RedisPort = 0, HttpPort = 0, MemcachedPort = 0, EtcdPort = 0] = await freePorts(4);
  const ports = { RedisPort, HttpPort, MemcachedPort, EtcdPort };
  await using cluster = await ProcessCluster.create(1, {}, () => ports);
  cluster.startAll();
  await cluster.leader();
  await using client = await connect({ servers: [`127.0.0.1:${cluster.address(0).ClientPort}`] });
  using redis = new RawRedis(RedisPort);
  const [text, memcached] = [await cluster.client(0), await TextClient.connect(MemcachedPort)];
  const http = (path: string, init?: RequestInit): Promise<Response> =>
    fetch(`http://127.0.0.1:${HttpPort}/${path}`, init);
  const etcd = async (method: string, fields: object): Promise<string> => {
    const init = { method: 'POST', body: JSON.stringify(fields) };
    return (await fetch(`http://127.0.0.1:${EtcdPort}/v3/kv/${method}`, init)).text();
  };

  const [key, value] = ['redis/0/large', 'v'.repeat(16 * MIB)];
  await redis.expect([['SET', 'large', value], '+OK']);
  const { kvs } = JSON.parse(await etcd('range', { key: btoa(key) })) as { kvs: [{ value: string }] };
  const lengths = {
    rpc: (await client.get(key))?.value.length,
    text: (await text.send(`get ${key}\r\n`)).value?.length,
    memcached: (await memcached.send(`mg ${key} v\r\n`)).value?.length,
    http: (await (await http(`v1/keys/${key}`)).text()).length,
    etcd: atob(kvs[0].value).length,
  };
  for (const [protocol, length] of Object.entries(lengths)) assert.equal(length, value.length, protocol);

  const refusals = async (limit: string): Promise<number> => {
    const metrics = await (await http('metrics')).text();
    return Number(new RegExp(`^kvraft_limit_refusals_total{.*"${limit}"} (\\d+)`, 'm').exec(metrics)?.[1]);
  };
  const writers: Record<string, (key: string, value: string) => Promise<unknown>> = {
    text: (key, value) => text.set(key, value),
    memcached: (key, value) => memcached.send(`set ${key} 0 0 ${value.length}\r\n${value}\r\n`),
    http: (key, body) => http(`v1/keys/${key}`, { method: 'PUT', body }).catch(() => null),
    etcd: (key, value) => etcd('put', { key: btoa(key), value: btoa(value) }),
    rpc: (key, value) => client.append(key, value).catch(() => null),
  };
  const assertCounted = async (
    protocol: string,
    limit: string,
    key: string,
    value: string,
  ): Promise<void> => {
    const before = await refusals(limit);
    await writers[protocol]?.(key, value);
    assert.equal(await refusals(limit), before + 1, `${protocol}: ${limit}`);
  };
  await client.quotas.set('full/', { keys: 0 });
  for (const protocol of Object.keys(writers)) await assertCounted(protocol, 'storageQuota', 'full/key', 'v');
  for (const protocol of ['text', 'memcached', 'http'])
    await assertCounted(protocol, 'valueBytesMax', 'key', 'v'.repeat(MIB + 1));
  // The typed client does not send a value that is too large, but it can grow one.
  await assertCounted('rpc', 'valueBytesMax', key, 'v');
  await assertCounted('etcd', 'etcdRequestBytesMax', 'key', 'v'.repeat(1.6 * MIB));
  text.close();
  memcached.close();
});
