import assert from 'node:assert/strict';
import { connect } from 'kvraft';
import { limits } from '#dist/common/limits.js';
import { ProcessCluster } from '../../../support/processes.ts';
import { RedisConnection } from '../../interfaces/redis-connection.ts';
import { NumberedBatches } from '../rpc.ts';
import { startOne } from './collections.ts';
import { saveCluster } from './save.ts';

const REPLY_PART_BYTES = 1024 * 1024;

/** Records a session with a large reply, which release 4 stores in three parts, and a small reply after it. */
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
  await cluster.settled();
  await cluster.kill('SIGTERM', 0);
  await saveCluster(file, 'One server with a session that has a large reply.', cluster);
}

/** Records sessions after the pool of medium replies has overflowed (docs/adr/0069-bounded-replies.md). */
export async function recordBoundedReplies(file: string): Promise<void> {
  const { ports, ...started } = await startOne();
  await using cluster = started.cluster;
  using batches = await NumberedBatches.connect(ports.client);
  const value = Buffer.alloc(limits.pooledReplyBytesMax[1] - 1_024, 'a');
  const replace = async (session: number, number: number): Promise<string | undefined> =>
    (await batches.execute({ session, number, lowest: 1 }, [{ op: 'getset', key: 'replaced', value }]))[0]
      ?.status;
  const [silent, waiting] = [await batches.register(), await batches.register()];
  // The first call returns no value.
  const calls = 1 + Math.ceil(limits.replyPoolBytes[1] / value.length);
  for (let number = 1; number <= calls; number++) await replace(silent, number);
  for (let number = 1; (await replace(waiting, number)) === 'deferred';) number++;
  using redis = new RedisConnection(ports.redis);
  await redis.ask('SETRANGE', 'large', 2 * value.length, 'a');
  await redis.ask('GETDEL', 'large');
  await cluster.settled();
  await cluster.kill('SIGKILL', 0);
  const about =
    'One server with evicted replies, a deferred batch, and a batch of its own without its results.';
  const { sessions } = await saveCluster(file, about, cluster);
  const results = sessions.flatMap(({ replies }) => replies.map(([, each]) => each));
  assert.ok(
    sessions.some(({ evictedThrough }) => evictedThrough > 0),
    'no reply was evicted',
  );
  assert.ok(
    results.some((each) => each?.length === 0),
    'no batch was deferred; record again',
  );
  assert.ok(results.includes(null), 'the server has acknowledged its batch; record again');
}
