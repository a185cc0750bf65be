import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LocalSpace } from './local-space.ts';

/** A server whose checkpoint fails for lack of space. Its timers advance the clock instead of waiting. */
function withFullDisk(fitsWithoutNextSegment: boolean) {
  let nowMs = 0;
  const clock = {
    monotonicMs: () => nowMs,
    setTimer: (delayMs: number, callback: () => void) => setImmediate(() => ((nowMs += delayMs), callback())),
  };
  const succeed = (done: (error: null) => void): void => done(null);
  let durable = (_error: null): void => assert.fail('nothing waits for the checkpoint');
  const store = {
    checkpointError: new Error('ENOSPC') as Error | null,
    whenDurable: (done: (error: null) => void) => void (durable = done),
    removeJournal: succeed,
    shrink: succeed,
  };
  const releaseNextSegment = (): void => {
    if (!fitsWithoutNextSegment) return;
    store.checkpointError = null;
    durable(null);
  };
  const machine = { space: { defragment: () => undefined, isDefragmenting: false } };
  return new LocalSpace({ clock, store, machine, wal: { releaseNextSegment } } as never);
}

test("a defragmentation takes the space of the log's next segment for its checkpoint", async () => {
  assert.equal(await withFullDisk(true).defragment(), null);
});

test('a defragmentation fails if its checkpoint never fits', async () => {
  assert.equal(
    await withFullDisk(false).defragment(),
    'The disk is too full to remove garbage: free some space, and run the command again.',
  );
});
