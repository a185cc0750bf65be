import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { RedisSetup } from './redis-client.ts';
import { startTicks } from './redis-setup.ts';
import { ManualClock } from '#test/support/server/protocols/text/connection.js';

test('idle clients are closed only after polling for input, and by the time before the poll', () => {
  const clock = new ManualClock();
  const cutoffs: number[] = [];
  const redis = {
    statistics: { sample: () => undefined },
    clients: { closeIdle: (sinceMs: number) => cutoffs.push(sinceMs) },
    countExpiries: () => true,
  };
  const service = { redis, store: { settings: { redisIdleMsMax: 1_000 } } };
  startTicks({ clock, service, monitor: { tick: () => undefined } } as unknown as RedisSetup);
  clock.advance(5_000);
  assert.equal(cutoffs.length, 0);
  clock.advance(5_000);
  assert.deepEqual(cutoffs, [4_000]);
});
