import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import type { ImportTarget } from '../import-target.ts';
import { ImportHealth } from './health.ts';

/** `stored` lists the states whose reports the cluster has acknowledged. */
function open(hasBegun: boolean) {
  const stored: unknown[] = [];
  const health = new ImportHealth(async (_database, commands) => {
    await setImmediate();
    stored.push(...commands.flat());
    return [];
  });
  const target = { hasBegun, reportOf: ({ state }) => [state] } as ImportTarget;
  return { stored, health, target, signal: new AbortController().signal };
}

test('an import that takes over reports before it continues', async () => {
  const { stored, health, target, signal } = open(true);
  await health.reportDuring(target, signal, async () => assert.deepEqual(stored, ['working']));
});

test('a new import reports once it has begun, without waiting for the next check', async () => {
  const { stored, health, target, signal } = open(false);
  await health.reportDuring(target, signal, async (report) => {
    await report();
    assert.deepEqual(stored, []);
    target.hasBegun = true;
    await report();
    assert.deepEqual(stored, ['working']);
  });
  assert.deepEqual(stored, ['working']);
});
