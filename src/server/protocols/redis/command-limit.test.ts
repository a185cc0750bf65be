import assert from 'node:assert/strict';
import { test } from 'node:test';
import { commandBytesMax, commandLimit } from './command-limit.ts';
import type { RedisSetup } from './redis-client.ts';

test('a command that is too large is blamed on the lowest of its limits', () => {
  const limitOf = (inFlightBytesMax: number, redisRequestMemoryBytesMax: number): unknown[] => {
    const settings = { redisCommandBytesMax: 100, redisRequestMemoryBytesMax };
    const setup = { service: { store: { settings } }, admission: { inFlightBytesMax } } as RedisSetup;
    return [commandLimit(setup), commandBytesMax(setup)];
  };
  assert.deepEqual(limitOf(1_000, 1_000), ['redisCommandBytesMax', 100]);
  assert.deepEqual(limitOf(1_000, 201), ['redisRequestMemoryBytesMax', 50]);
  assert.deepEqual(limitOf(41, 201), ['connectionBuffers', 30]);
});
