import assert from 'node:assert/strict';
import { connect, type Client } from 'kvraft';
import type { Op } from '#dist/api/ops.js';
import { freePorts } from '../../../support/ports.ts';
import { ProcessCluster, until } from '../../../support/processes.ts';
import { RawSocket } from '../../../support/raw-socket.ts';
import { NumberedBatches } from '../rpc.ts';
import { LONG_MS, saveCluster } from './save.ts';

/** Records three servers with every kind of data, some of it only in the log. */
export async function recordClusterOfThree(file: string): Promise<void> {
  const memcachedPorts = await freePorts(3);
  await using cluster = await ProcessCluster.create({ size: 3, isPausable: true }, {}, (id) => ({
    MemcachedPort: memcachedPorts[id],
  }));
  cluster.startAll();
  await cluster.leader();
  const port = cluster.address(0).ClientPort;
  const client = await connect({ servers: `127.0.0.1:${port}` });
  await rebuild(cluster, 2);
  await putAllKinds(client);
  await removeSome(client);
  await holdLeases(client);
  await sendToMemcached(memcachedPorts[0] ?? 0);
  using batches = await NumberedBatches.connect(port);
  const position = { session: await batches.register(), lowest: 1 };
  await batches.execute({ ...position, number: 1 }, unanswered);
  const impossible: readonly Op[] = [
    { op: 'check', key: 'plain', version: null },
    { op: 'put-hash', key: 'never made', value: Buffer.from('a') },
  ];
  await batches.execute({ ...position, number: 2 }, impossible, true);
  await cluster.settled();
  await using _ = await cluster.pause(cluster.ids, 'checkpoint');

  await client.put('plain', 'in the log alone');
  await client.delete('deleted in the log alone');
  await client.put('made in the log alone', 'a', { ttl: LONG_MS, flags: 6 });
  await batches.execute({ ...position, number: 3 }, [{ op: 'lease-grant', ttlMs: LONG_MS }]);
  const { stateHash } = await cluster.converged();
  await cluster.kill('SIGKILL', ...cluster.ids);
  const about =
    'Three servers, the last of them rebuilt earlier, killed after they had converged. ' +
    'The latest writes are only in their logs.';
  const state = await saveCluster(file, about, cluster);
  assert.equal(state.stateHash, stateHash);
}

async function rebuild(cluster: ProcessCluster, id: number): Promise<void> {
  await cluster.kill('SIGKILL', id);
  cluster.wipe(`server-${id}`);
  cluster.startRebuild(id);
  await cluster.settled();
}

/** Writes keys and values of all kinds. */
export async function putAllKinds(client: Client): Promise<void> {
  await client.put('plain', 'a value');
  await client.put('plain', 'another value');
  await client.put('größer/ключ/鍵', 'текст und 文');
  await client.put(Buffer.from([0, 1, 9, 10, 13, 32, 127, 128, 255]), 'under a key of odd bytes');
  await client.put('long key '.padEnd(250, '.'), 'under the longest key');
  await client.put(
    'all bytes',
    Uint8Array.from({ length: 256 }, (_, byte) => byte),
  );
  await client.put('empty', '');
  await client.put('long', new Uint8Array(256 * 1024));
  await client.put('flags', 'a', { flags: 0xffff_fffe });
  await client.put('with time', 'a', { ttl: LONG_MS, flags: 1 });
  await client.append('appended', 'first, ');
  await client.append('appended', 'second');
  await client.batch([
    { op: 'put', key: 'batch/1', value: 'both' },
    { op: 'put', key: 'batch/2', value: 'or none' },
  ]);
}

async function removeSome(client: Client): Promise<void> {
  await client.put('deleted', 'a');
  await client.delete('deleted');
  await client.put('deleted in the log alone', 'a');
  await client.put('expired', 'a', { ttl: 1 });
  await until('a key has expired', async () => (await client.get('expired')) === null);
}

/** Creates leases, an election and a lock, which stay held after the client is gone. */
async function holdLeases(client: Client): Promise<void> {
  const lease = await client.lease({ ttl: LONG_MS });
  await client.put('leased/1', 'a', { lease });
  await client.put('leased/2', 'with less time than its lease', { lease, ttl: LONG_MS / 2 });
  const ended = await client.lease({ ttl: LONG_MS });
  await client.put('leased/3', 'gone with its lease', { lease: ended });
  await ended.revoke();
  await client.election('leader', { ttl: LONG_MS }).campaign('who leads');
  await new Promise<void>((resolve) => {
    const hold = (): Promise<never> => {
      resolve();
      return new Promise(() => undefined);
    };
    void client.lock('lock', { ttl: LONG_MS }, hold);
  });
}

/** Writes memcached state: a counter, stale and win marks, and a scheduled flush. */
async function sendToMemcached(port: number): Promise<void> {
  using socket = await RawSocket.connect(port);
  const commands = [
    'set counter 5 0 20\r\n18446744073709551610',
    'incr counter 5',
    'set stale 0 0 1\r\na',
    'md stale I',
    'set won 0 0 1\r\na',
    'md won I',
    'mg won v',
    `flush_all ${LONG_MS / 1_000}`,
  ];
  await socket.send(commands.map((command) => `${command}\r\n`).join(''));
  await until('memcached has answered', async () => socket.text.endsWith('OK\r\n'));
}

/** Operations with many kinds of results, which the session retains. */
const unanswered: readonly Op[] = [
  { op: 'put-hash', key: 'hashed', value: Buffer.from('a') },
  { op: 'put-hash', key: 'hashed', value: Buffer.from('b') },
  { op: 'increment', key: 'counted', by: 3n, down: false, initial: 7n, ttlMs: 0 },
  { op: 'increment', key: 'plain', by: 3n, down: false, initial: null, ttlMs: 0 },
  { op: 'set', key: 'plain', value: Buffer.from('a'), flags: 0, ttlMs: 0, when: 'absent' },
  { op: 'cas', key: 'plain', value: Buffer.from('a'), flags: 0, ttlMs: 0, version: 1 },
  { op: 'delete', key: 'never made', version: 0 },
  { op: 'lease-grant', ttlMs: LONG_MS },
  { op: 'lease-revoke', lease: 1_000 },
];
