import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { connect, type Client } from 'kvraft';
import type { Op } from '#dist/kv/ops.js';
import { ProcessCluster } from '../../../support/processes.ts';
import { NumberedBatches } from '../rpc.ts';
import { transactionsIn } from './lmdb-file.ts';
import { stateStored, LONG_MS, saveCluster } from './save.ts';

/*
 * A server that has had nothing to write for a second flushes its state, and takes its time: what it writes goes into a
 * journal first, then a transaction notes that the journal counts, and others move the entries to their places, a thousand
 * or more each.
 */

/** Three entries of the state for each: with its time, and with its lease. More than one transaction takes, fewer than two. */
const KEYS = 450;

/** Killed when the journal was written, and did not count yet. */
export const recordFlushBegun = (file: string): Promise<void> =>
  recordFlush(file, {
    about: 'One server, killed when it had begun to flush its state: the log holds more than the state.',
    transactions: 0,
  });

/** Killed when half of the entries were in their places. */
export const recordFlushHalfDone = (file: string): Promise<void> =>
  recordFlush(file, {
    about: 'One server, killed in the middle of a flush: a part of the state stands in the journal alone.',
    transactions: 2,
  });

async function recordFlush(
  file: string,
  { about, transactions }: { readonly about: string; readonly transactions: number },
): Promise<void> {
  await using cluster = await ProcessCluster.create(1);
  cluster.startAll();
  await cluster.leader();
  const client = await connect({ servers: `127.0.0.1:${cluster.address(0).ClientPort}` });
  for (let i = 0; i < 10; i++) await client.put(`early/${i}`, 'a');
  await stateStored(cluster);
  const folder = join(cluster.folder, 'data', 'server-0', 'state', 'state-1');
  const before = transactionsIn(folder);
  await putMany(client);
  const status = await cluster.converged();
  // The checkpoint takes only milliseconds, so poll without pausing.
  const deadlineMs = performance.now() + 30_000;
  while (!existsSync(`${folder}/journal`) || transactionsIn(folder) < before + transactions)
    assert.ok(performance.now() < deadlineMs, 'missed the checkpoint; record again');
  await cluster.kill('SIGKILL', 0);
  assert.equal(transactionsIn(folder), before + transactions, 'it went on before it was killed');
  const state = await saveCluster(file, about, cluster);
  assert.equal(state.stateHash, status.stateHash);
}

async function putMany(client: Client): Promise<void> {
  const lease = await client.lease({ ttl: LONG_MS });
  const puts = Array.from({ length: KEYS }, (_, i) => {
    return { op: 'put', key: `many/${i}`, value: `${i}`, ttl: LONG_MS, lease } as const;
  });
  await client.batch([{ op: 'delete', key: 'early/3' }, ...puts]);
}

/** More than a few commands remove, which follow each other by 20 ms. */
const FLUSHED_KEYS = 9;

/** Ended while keys that a `flush_all` had removed were still stored. */
export async function recordFlushedKeys(file: string): Promise<void> {
  await using cluster = await ProcessCluster.create(1);
  cluster.startAll();
  await cluster.leader();
  const port = cluster.address(0).ClientPort;
  const client = await connect({ servers: `127.0.0.1:${port}` });
  for (let i = 0; i < FLUSHED_KEYS; i++) await client.put(`flushed/${i}`, new Uint8Array(1024 * 1024));
  await stateStored(cluster);
  using batches = await NumberedBatches.connect(port);
  const value = Buffer.from('a');
  const set = (key: string): Op => ({ op: 'set', key, value, flags: 0, ttlMs: 0, when: 'always' });
  const ops: readonly Op[] = [{ op: 'flush' }, set('flushed/1'), set('made since')];
  await batches.execute({ session: await batches.register(), number: 1, lowest: 1 }, ops);
  await cluster.kill('SIGTERM', 0);
  const about = 'One server, stopped while keys that were removed by a flush of all keys were still stored.';
  const state = await saveCluster(file, about, cluster);
  assert.ok(state.records.some(({ isGone }) => isGone));
}
