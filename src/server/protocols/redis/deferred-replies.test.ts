import assert from 'node:assert/strict';
import { test } from 'node:test';
import { redisStage } from '#test/support/server/protocols/redis/redis.js';
import { Deadlines } from '../../../replication/replica/time/log-time.ts';
import { SocketStream } from '../../listeners/socket-stream.ts';
import { Service } from '../../service/service.ts';
import { Pipeline } from './pipeline.ts';

test('the reply to a read waits for the other reads, unless it is large or the client caches it', async (t) => {
  const redis = await (await redisStage(t)).open();
  await redis.expect(['SET small v', '+OK'], [['SET', 'large', 'v'.repeat(5_000)], '+OK']);
  // oxlint-disable-next-line typescript/unbound-method -- called with its receiver below
  const { read } = Service.prototype;
  const writes = t.mock.method(SocketStream.prototype, 'write').mock;
  const immediateWrites: number[] = [];
  const countingRead: Service['read'] = function (this: Service, principal, deadlineMs, done) {
    read.call(this, principal, deadlineMs, (outcome) => {
      writes.resetCalls();
      done(outcome);
      immediateWrites.push(writes.callCount());
    });
  };
  t.mock.method(Service.prototype, 'read', countingRead);
  t.mock.method(Service.prototype, 'readAtOnce', () => null);
  const isImmediate = async (command: string): Promise<boolean> => {
    assert.match(await redis.call(command), /^\$\d+ v+$/);
    return immediateWrites.at(-1) === 1;
  };
  assert.equal(await isImmediate('GET small'), false);
  assert.equal(await isImmediate('GET large'), true);
  await redis.expect(['CLIENT TRACKING ON', '+OK']);
  assert.equal(await isImmediate('GET small'), true);
});

test('a sole voter answers a lone read without a barrier, but only the first group of a pipeline', async (t) => {
  const redis = await (await redisStage(t)).open();
  await redis.expect(['SET k v', '+OK']);
  // An entry of the server itself, which a read would have to wait for, can follow its start.
  await redis.expect(['GET k', '$1 v']);
  t.mock.getter(Deadlines.prototype, 'dueInMs', () => Infinity);
  const barriers = t.mock.method(Service.prototype, 'read').mock;
  const atOnce = t.mock.method(Service.prototype, 'readAtOnce').mock;
  await redis.expect(['GET k', '$1 v'], ['STRLEN k', ':1']);
  assert.equal(barriers.callCount(), 0);
  // If its first group is slow, a pipeline yields, and the second group is then the first of a later turn.
  const yields = t.mock.method(Pipeline.prototype, 'yield').mock;
  do {
    atOnce.resetCalls();
    yields.resetCalls();
    await redis.expect(['GET k', '$1 v'], ['CLIENT GETNAME', '$-1'], ['GET k', '$1 v']);
  } while (yields.callCount() > 0);
  assert.equal(atOnce.callCount(), 1);
});
