import assert from 'node:assert/strict';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { connect } from 'kvraft';
import { ProcessCluster } from '../../../support/processes.ts';
import { entriesAfterGaps } from '../log-gaps.ts';
import { packWithLog, saveCluster } from './save.ts';

/** Writes overlap only if a sync takes 1 to 50 ms. */
const SYNC_MS = 8;
const WRITES = 90;

/** Records a log with gaps, whose entries after them are in no checkpoint. */
export async function recordLogGaps(file: string): Promise<void> {
  await using cluster = await ProcessCluster.create({ size: 1, isPausable: true });
  const disk = cluster.slowDisk(0);
  cluster.startAll();
  await cluster.leader();
  const client = await connect({ servers: `127.0.0.1:${cluster.address(0).ClientPort}` });
  await client.put('checkpointed', 'a');
  const { lastApplied: checkpointed } = await cluster.settled();
  await using _ = await cluster.pause(cluster.ids, 'checkpoint');
  disk.delay(SYNC_MS);
  const writes = [];
  for (let number = 0; number < WRITES; number++) {
    writes.push(client.put(`logged/${number}`, 'a'));
    await setTimeout(SYNC_MS / 2);
  }
  await Promise.all(writes);
  await cluster.kill('SIGKILL', 0);
  const afterGaps = entriesAfterGaps(join(cluster.folder, 'data'));
  assert.ok(
    afterGaps.some((index) => index > checkpointed),
    'no writes overlapped; record again',
  );
  const about = 'One server on a slow disk, whose log has gaps between its records.';
  const { records } = await saveCluster(file, about, cluster);
  assert.equal(records.length, 1 + WRITES);
  await packWithLog(file, cluster, checkpointed);
}
