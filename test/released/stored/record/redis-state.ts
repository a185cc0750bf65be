/** Records the kinds of state that release 6 added. */
import type { Client } from 'kvraft';
import { IMPORT } from '#dist/api/redis/import.js';
import { RedisConnection } from '../../interfaces/redis-connection.ts';
import { ANALYST, IMPORT_TOKEN, observeData, sendRedis, type Probes } from '../cluster-state.ts';
import { ADMIN } from '../features.ts';
import { FURTHER_DATABASE } from '../redis-keys.ts';
import type { Ports } from '../served.ts';
import { addRoles, describe, importKeys, joinProbes } from './cluster-state.ts';
import { clientOf, startOne } from './collections.ts';
import { putFieldsAndLibrary, run } from './redis-keys.ts';
import { LONG_MS, packWithLog } from './save.ts';

/** Adds users with ACL SETUSER, which needs authentication to be on. The users of `addRoles` must exist. */
export async function addRuleUsers(ports: Ports): Promise<void> {
  await using admin = await clientOf(ports, ADMIN);
  await admin.access.enable();
  using redis = new RedisConnection(ports.redis);
  await run(redis, 'AUTH', ADMIN.user, ADMIN.password);
  const rules = [...ANALYST.passwords.map((each) => `>${each}`), '%R~*:totals', '&news.*', '+@all', '-keys'];
  await run(redis, 'ACL', 'SETUSER', ANALYST.user, 'on', ...rules);
  await run(redis, 'ACL', 'SETUSER', ANALYST.disabled, 'off', ...rules);
  await run(redis, 'ACL', 'SETUSER', 'guest', 'on', 'nopass', '+ping');
  await admin.access.disable();
}

/** Adds everything else that backups have too, with this name in its keys. */
export async function addRedisState(client: Client, ports: Ports, name: string): Promise<Probes> {
  using redis = new RedisConnection(ports.redis);
  await putFieldsAndLibrary(redis, `${name}/`);
  await client.settings.set('redisDatabases', FURTHER_DATABASE + 1);
  await sendRedis(client, FURTHER_DATABASE, [
    ['SET', `${name}/expiring`, 'a', 'PX', `${LONG_MS}`],
    ['RPUSH', `${name}/list`, 'a', 'b'],
  ]);
  await sendRedis(client, 1, [['MSET', 'a', name, 'b', name]]);
  await sendRedis(client, 1, [['FLUSHDB']]);
  await client.access.setRole(name, { allow: ['slowlog', 'client|list'], rules: [`~${name}:*`, '+@read'] });
  await client.quotas.set(`redis/0/${name}/secret`, { history: false });
  await run(redis, 'SET', `${name}/secret`, 'first');
  const { version: at } = await client.status();
  await run(redis, 'SET', `${name}/secret`, 'second');
  const reads = [
    { command: ['HPEXPIRETIME', `${name}/some fields expire`, 'FIELDS', '2', 'field 0', 'field 1'] },
    { command: ['GET', `${name}/secret`], at },
  ];
  return { reads, changed: [] };
}

/** The first phase is in a checkpoint. The server is killed before it checkpoints the second. */
export async function recordRedisState(file: string): Promise<void> {
  const { ports, ...started } = await startOne();
  await using cluster = started.cluster;
  await addRoles(await clientOf(ports));
  await addRuleUsers(ports);
  const client = await clientOf(ports);
  await client.put('touched', 'a', { ttl: LONG_MS });
  const earlier = joinProbes(
    await addRedisState(client, ports, 'checkpointed'),
    await importKeys(client, 3, ''),
  );
  await sendRedis(client, 0, [[IMPORT.apply, IMPORT_TOKEN, 'blocked', 'Redis does not respond']]);
  await client.settings.set('redisSubscriberBytesMax', 1_000_000);
  const { lastApplied: checkpointed } = await cluster.settled();
  await using _ = await cluster.pause(cluster.ids, 'checkpoint');
  await client.touch('touched', LONG_MS);

  const probes = joinProbes(earlier, await addRedisState(client, ports, 'logged'));
  await client.settings.set('redisSubscriberSoftBytesMax', 500_000);
  await client.settings.set('legacyClients', 1);
  const data = await observeData(client, ports, probes);
  await cluster.kill('SIGKILL', 0);
  await packWithLog(file, cluster, checkpointed);
  const about =
    'ACL rules, expiring fields, functions, further databases, flush records and quotas without history, both in a checkpoint and in the log.';
  await describe(file, cluster, { about, probes, data });
}
