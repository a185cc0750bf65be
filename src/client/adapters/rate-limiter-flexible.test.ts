import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { RateLimiterRes } from 'rate-limiter-flexible';
import { startTestCluster } from '../../verification/testing/index.ts';
import { RateLimiterKvraft } from './rate-limiter-flexible.ts';

const cluster = await startTestCluster({ servers: 3 });
after(() => cluster.close());

const limiter = async (options = {}): Promise<RateLimiterKvraft> =>
  new RateLimiterKvraft({ storeClient: await cluster.client(), points: 3, duration: 60, ...options });

test('limiters share their points and lose none in a leader failure', async () => {
  const [one, two] = await Promise.all([limiter(), limiter()]);
  const first = await one.consume('ada');
  assert.deepEqual([first.consumedPoints, first.remainingPoints, first.isFirstInDuration], [1, 2, true]);
  cluster.crash(await cluster.leader());
  assert.equal((await two.consume('ada')).remainingPoints, 1);
  await one.consume('ada');
  await assert.rejects(two.consume('ada'), (refusal) => {
    assert.ok(refusal instanceof RateLimiterRes);
    assert.ok(refusal.msBeforeNext > 1_000 && refusal.msBeforeNext <= 60_000, `${refusal.msBeforeNext} ms`);
    return refusal.consumedPoints === 4;
  });
  assert.equal((await two.consume('alan')).remainingPoints, 2);
});

test('set, reward, penalty, blocking and delete work', async () => {
  const limits = await limiter({ keyPrefix: 'other', blockDuration: 600 });
  assert.equal(await limits.get('ada'), null);
  await limits.set('ada', 2, 30);
  assert.equal((await limits.reward('ada', 1)).consumedPoints, 1);
  assert.equal((await limits.penalty('ada', 2)).consumedPoints, 3);
  await assert.rejects(
    limits.consume('ada'),
    (refusal) => (refusal as RateLimiterRes).msBeforeNext === 600_000,
  );
  assert.ok(((await limits.get('ada'))?.msBeforeNext ?? 0) > 500_000);
  assert.equal(await limits.delete('ada'), true);
  assert.equal(await limits.delete('ada'), false);
  const forever = await limiter({ keyPrefix: 'forever', duration: 0 });
  assert.equal((await forever.consume('ada')).msBeforeNext, -1);
  assert.equal((await forever.consume('ada')).msBeforeNext, -1);
});
