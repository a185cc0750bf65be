import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LazyListener } from './listener.ts';

test('a listener that is suspended before it has loaded starts suspended', async () => {
  const calls: boolean[] = [];
  const suspend = (isSuspended: boolean): void => void calls.push(isSuspended);
  const lazy = new LazyListener(async () => ({
    connections: 0,
    port: 0,
    async start() {},
    stop() {},
    suspend,
  }));
  lazy.suspend(true);
  await lazy.start();
  assert.deepEqual(calls, [true]);
});
