import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { StateKey } from './store.ts';
import { OpenSnapshots } from './snapshots.ts';
import { at, bytes, virtualTime } from '#test/support/storage/store/store.js';

function* endless(): Generator<[StateKey, Uint8Array]> {
  for (let i = 0; ; i++) yield [`k${String(i).padStart(9, '0')}`, bytes('x'.repeat(1_000))];
}

test('a snapshot stays open while it is being read, and expires soon after reading stops', () => {
  const { scheduler, startIncarnation } = virtualTime();
  let closed = 0;
  const snapshot = new OpenSnapshots(startIncarnation(), 1_000).open(() => ({
    position: at(1),
    isWhole: true,
    get: () => undefined,
    range: endless,
    close: () => closed++,
  }));
  for (let chunk = 0; chunk < 20; chunk++) {
    scheduler.runFor(900);
    assert.ok(snapshot.next() !== null);
  }
  assert.equal(closed, 0);
  scheduler.runFor(1_000);
  assert.equal(closed, 1);
  assert.throws(() => snapshot.next(), {
    code: 'SNAPSHOT_EXPIRED',
    message: /it was not read for 1000 ms/,
  });
});
