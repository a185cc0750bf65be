import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ManualClock } from '#test/support/replication/net/transport.js';
import type { Problem } from '../../api/http/problems.ts';
import { ProblemSampler } from './problem-sampler.ts';

test('problems are sampled only while they are read, and a read never waits', async () => {
  const clock = new ManualClock();
  const pending: ((problems: Problem[]) => void)[] = [];
  const sampler = new ProblemSampler(
    clock,
    () => new Promise((resolve) => pending.push(resolve)),
    assert.ifError,
  );
  const samplesWithin = (seconds: number): number => {
    pending.length = 0;
    for (let second = 0; second < seconds; second++) clock.advance(1_000);
    return pending.length;
  };
  assert.equal(samplesWithin(60), 0);
  assert.deepEqual([sampler.read(), sampler.read()], [[], []]);
  assert.equal(samplesWithin(1), 1);
  pending[0]?.([{ code: 'no-leader' } as Problem]);
  await Promise.resolve();
  assert.equal(samplesWithin(10), 2);
  assert.equal(sampler.read()[0]?.code, 'no-leader');
  samplesWithin(610);
  assert.equal(samplesWithin(60), 0);
  assert.deepEqual(sampler.read(), []);
  sampler.stop();
  sampler.read();
  assert.equal(samplesWithin(60), 0);
});
