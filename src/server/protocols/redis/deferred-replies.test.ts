import assert from 'node:assert/strict';
import { test } from 'node:test';
import { redisStage } from '#test/support/server/protocols/redis/redis.js';
import { SocketStream } from '../../listeners/socket-stream.ts';
import { Service } from '../../service/service.ts';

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
  const isImmediate = async (command: string): Promise<boolean> => {
    assert.match(await redis.call(command), /^\$\d+ v+$/);
    return immediateWrites.at(-1) === 1;
  };
  assert.equal(await isImmediate('GET small'), false);
  assert.equal(await isImmediate('GET large'), true);
  await redis.expect(['CLIENT TRACKING ON', '+OK']);
  assert.equal(await isImmediate('GET small'), true);
});
