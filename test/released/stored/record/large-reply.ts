import { connect } from 'kvraft';
import { REPLY_PART_BYTES } from '#dist/state/legacy/reply-parts.js';
import { ProcessCluster } from '../../../support/processes.ts';
import { NumberedBatches } from '../rpc.ts';
import { saveCluster, stateStored } from './save.ts';

/** Records a session with a reply that release 4 stores in three parts, and a small reply after it. */
export async function recordLargeReply(file: string): Promise<void> {
  await using cluster = await ProcessCluster.create(1, { valueBytesMax: 4 * REPLY_PART_BYTES });
  cluster.startAll();
  await cluster.leader();
  const port = cluster.address(0).ClientPort;
  const client = await connect({ servers: `127.0.0.1:${port}` });
  // The pattern does not divide a part, so no two parts are equal.
  await client.put('replaced', Buffer.alloc(2.5 * REPLY_PART_BYTES, 'a pattern of 23 letters'));
  using batches = await NumberedBatches.connect(port);
  const position = { session: await batches.register(), lowest: 1 };
  for (const number of [1, 2])
    await batches.execute({ ...position, number }, [
      { op: 'getset', key: 'replaced', value: Buffer.from(`${number}`) },
    ]);
  await stateStored(cluster);
  await cluster.kill('SIGTERM', 0);
  await saveCluster(file, 'One server with a session that has a large reply.', cluster);
}
