import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NOWHERE } from './format.ts';
import { decodeSlots, encodeSlot } from './hard-state-slots.ts';
import { WalBench, entry, hardState } from '#test/support/storage/wal/wal-bench.js';

test('every open of a log increments its open count, even on a full disk', () => {
  const bench = new WalBench();
  bench.append([entry(1)]);
  bench.disk.capacityBytes = bench.disk.usedBytes;
  const openings = [bench.wal.openings];
  bench.killed();
  openings.push(bench.wal.openings);
  bench.powerLost();
  openings.push(bench.wal.openings);
  assert.deepEqual(openings, [1, 2, 3]);
});

test('an older slot without an open count uses its save counter instead', () => {
  const older = encodeSlot({ counter: 40, openings: 0, hardState: hardState(1), durable: NOWHERE });
  const [slot] = decodeSlots(older);
  assert.ok(typeof slot === 'object');
  assert.equal(slot.openings, 40);
});
