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

test("an erasing compaction replaces the log's files only if the disk is not full", async (t) => {
  for (const isFull of [false, true]) {
    const succeed = (done: (error: null) => void): void => done(null);
    const store = { files: { isFull }, checkpointError: null, whenDurable: succeed, shrink: succeed };
    const wal = { removeSpares: () => undefined, renewFiles: t.mock.fn(() => true) };
    const space = new LocalSpace({
      clock: { monotonicMs: () => 0, setTimer: (_: number, callback: () => void) => setImmediate(callback) },
      dataDirectory: `${import.meta.dirname}/missing`,
      machine: { oldestVersionIn: () => 1, withheld: { isEmpty: false }, space: { defragment() {} } },
      replica: { compaction: { trim() {} } },
      store,
      wal,
    } as never);
    let outcome;
    while ((outcome = space.reclaim('run', 1)) === null) await new Promise(setImmediate);
    assert.deepEqual([wal.renewFiles.mock.callCount(), outcome.isComplete], isFull ? [0, false] : [1, true]);
    if (isFull) assert.match(outcome.notes.join(), /too full to replace the log's files. Deleted values/);
  }
});
