import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LocalSpace } from './local-space.ts';

/** A server whose checkpoint fails for lack of space. Its timers advance the clock instead of waiting. */
function withFullDisk(fitsAtMs: number) {
  let nowMs = 0;
  const clock = {
    monotonicMs: () => nowMs,
    setTimer: (delayMs: number, callback: () => void) =>
      setImmediate(() => {
        nowMs += delayMs;
        if (nowMs >= fitsAtMs) fit();
        callback();
      }),
  };
  const succeed = (done: (error: null) => void): void => done(null);
  let durable = (_error: null): void => assert.fail('nothing waits for the checkpoint');
  const store = {
    checkpointError: new Error('ENOSPC') as Error | null,
    whenDurable: (done: (error: null) => void) => void (durable = done),
    shrink: succeed,
  };
  const fit = (): void => {
    store.checkpointError = null;
    durable(null);
  };
  const machine = { space: { defragment: () => undefined, isDefragmenting: false } };
  return new LocalSpace({ clock, store, machine } as never);
}

test('a defragmentation waits while space is made for its checkpoint', async () => {
  assert.equal(await withFullDisk(3_000).defragment(), null);
});

test('a defragmentation fails if its checkpoint never fits', async () => {
  assert.equal(
    await withFullDisk(Infinity).defragment(),
    'The disk is too full to remove garbage: free some space, and run the command again.',
  );
});
