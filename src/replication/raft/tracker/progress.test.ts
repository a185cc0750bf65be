import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { Progress } from './progress.ts';

const limits = { inflightMessagesMax: 3, inflightBytesMax: 100 };
const progressAt = (nextIndex: number): Progress => new Progress(2, nextIndex, limits);

/** A member in the replicate state that has acknowledged up to `matchIndex`. */
function replicating(matchIndex: number): Progress {
  const progress = progressAt(matchIndex + 1);
  progress.update(matchIndex);
  progress.becomeReplicate();
  return progress;
}

test('a probe sends one message and waits', () => {
  const progress = progressAt(8);
  assert.equal(progress.paused, false);
  progress.sent(9, 10);
  assert.equal(progress.paused, true);
  assert.equal(progress.nextIndex, 8, 'a probe does not advance nextIndex');
});

test('in the replicate state, messages are pipelined up to the count limit', () => {
  const progress = replicating(4);
  for (const index of [5, 6, 9]) {
    assert.equal(progress.paused, false);
    progress.sent(index, 1);
    assert.equal(progress.nextIndex, index + 1);
  }
  assert.equal(progress.paused, true);
  assert.equal(progress.update(6), true);
  assert.equal(progress.paused, false, 'one answer covers two messages');
});

test('in the replicate state, messages are pipelined up to the byte limit', () => {
  const progress = replicating(4);
  progress.sent(5, 99);
  assert.equal(progress.paused, false);
  progress.sent(6, 500);
  assert.equal(progress.paused, true);
  progress.update(5);
  assert.equal(progress.paused, true);
  progress.update(6);
  assert.equal(progress.paused, false);
});

test('only an acknowledgement above the match index counts as progress', () => {
  const progress = replicating(4);
  assert.equal(progress.update(4), false);
  assert.equal(progress.update(3), false);
  assert.equal(progress.matchIndex, 4);
  assert.equal(progress.update(7), true);
  assert.equal(progress.nextIndex, 8, 'acknowledged entries are not sent');
});

test('an accepted probe counts as progress even if the match index is unchanged', () => {
  const progress = progressAt(1);
  assert.equal(progress.update(0), true);
  progress.update(3);
  progress.becomeProbe();
  assert.equal(progress.update(2), false);
  assert.equal(progress.update(3), true);
});

test('returning to the probe state resumes after the match index', () => {
  const progress = replicating(4);
  progress.sent(9, 1);
  progress.becomeProbe();
  assert.equal(progress.nextIndex, 5);
  assert.equal(progress.paused, false);
  progress.becomeReplicate();
  progress.sent(6, 1);
  progress.sent(7, 1);
  assert.equal(progress.paused, false, 'earlier messages in flight no longer count');
});

test('nothing is sent to a member that waits for a snapshot', () => {
  const progress = replicating(4);
  progress.becomeSnapshot();
  progress.snapshotIndex = 90;
  assert.equal(progress.paused, true);
  progress.update(90);
  progress.becomeReplicate();
  assert.equal(progress.nextIndex, 91);
  assert.equal(progress.snapshotIndex, 0);
});

test('a member is stuck if it acknowledges nothing in flight for a whole heartbeat interval', () => {
  const progress = replicating(4);
  progress.beat();
  progress.beat();
  progress.sent(5, 1);
  assert.equal(progress.stuck, false, 'nothing was in flight in the previous interval');
  progress.beat();
  assert.equal(progress.stuck, false, 'the message may have been sent just before this heartbeat');
  progress.beat();
  assert.equal(progress.stuck, true);
  progress.update(5);
  assert.equal(progress.stuck, false);
});

test('the window counts exactly the unacknowledged messages', async () => {
  const move = fc.oneof(
    fc.record({ send: fc.integer({ min: 1, max: 3 }), bytes: fc.integer({ min: 0, max: 60 }) }),
    fc.record({ ack: fc.integer({ min: 0, max: 40 }) }),
  );
  await fc.assert(
    fc.property(fc.array(move, { maxLength: 60 }), (moves) => {
      const progress = replicating(0);
      let pending: { last: number; bytes: number }[] = [];
      let last = 0;
      for (const next of moves) {
        const bytes = pending.reduce((sum, message) => sum + message.bytes, 0);
        assert.equal(progress.paused, pending.length >= 3 || bytes >= 100);
        if ('ack' in next) {
          const index = Math.min(next.ack, last);
          progress.update(index);
          pending = pending.filter((message) => message.last > progress.matchIndex);
        } else if (!progress.paused) {
          last += next.send;
          progress.sent(last, next.bytes);
          pending.push({ last, bytes: next.bytes });
        }
        assert.ok(progress.matchIndex < progress.nextIndex);
      }
    }),
    { seed: 1, numRuns: 300 },
  );
});
