import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { connect, type Client } from 'kvraft';
import type { Op } from '#dist/api/ops.js';
import { ProcessCluster } from '../../../support/processes.ts';
import { NumberedBatches } from '../rpc.ts';
import { transactionsIn } from './lmdb-file.ts';
import { LONG_MS, saveCluster } from './save.ts';

/*
 * A server that has been idle for a second writes a checkpoint in steps. It first writes a journal, then
 * commits the journal in one transaction, and then moves the entries into the state in further transactions
 * of a thousand or more entries each.
 */

/** Each key takes three state entries, with its TTL and lease. The total needs exactly two transactions. */
const KEYS = 450;

/** Records a server that was killed after writing the journal, but before committing it. */
export const recordFlushBegun = (file: string): Promise<void> =>
  recordFlush(file, {
    about: 'One server, killed at the start of a checkpoint: the log is ahead of the state.',
    transactions: 0,
  });

/** Records a server that was killed after moving half of the journal's entries. */
export const recordFlushHalfDone = (file: string): Promise<void> =>
  recordFlush(file, {
    about: 'One server, killed in the middle of a checkpoint: part of the state is only in the journal.',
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
  await cluster.settled();
  const folder = join(cluster.folder, 'data', 'server-0', 'state', 'state-1');
  const before = transactionsIn(folder);
  await putMany(client);
  const status = await cluster.converged();
  // The checkpoint takes only milliseconds, so poll without pausing.
  const deadlineMs = performance.now() + 30_000;
  while (!existsSync(`${folder}/journal`) || transactionsIn(folder) < before + transactions)
    assert.ok(performance.now() < deadlineMs, 'missed the checkpoint; record again');
  await cluster.kill('SIGKILL', 0);
  assert.equal(
    transactionsIn(folder),
    before + transactions,
    'the checkpoint progressed before the kill; record again',
  );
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

/** More keys than a few purge commands remove. The commands are 20 ms apart. */
const FLUSHED_KEYS = 9;

/** Records a server that was stopped before it had purged the keys that `flush_all` deleted. */
export async function recordFlushedKeys(file: string): Promise<void> {
  await using cluster = await ProcessCluster.create(1);
  cluster.startAll();
  await cluster.leader();
  const port = cluster.address(0).ClientPort;
  const client = await connect({ servers: `127.0.0.1:${port}` });
  for (let i = 0; i < FLUSHED_KEYS; i++) await client.put(`flushed/${i}`, new Uint8Array(1024 * 1024));
  await cluster.settled();
  using batches = await NumberedBatches.connect(port);
  const value = Buffer.from('a');
  const set = (key: string): Op => ({ op: 'set', key, value, flags: 0, ttlMs: 0, when: 'always' });
  const ops: readonly Op[] = [{ op: 'flush' }, set('flushed/1'), set('made since')];
  await batches.execute({ session: await batches.register(), number: 1, lowest: 1 }, ops);
  await cluster.kill('SIGTERM', 0);
  const about = 'One server, stopped before it had purged the keys that a flush deleted.';
  const state = await saveCluster(file, about, cluster);
  assert.ok(state.records.some(({ isGone }) => isGone));
}
