import assert from 'node:assert/strict';
import { test } from 'node:test';
import { open } from '#test/support/state/kv.js';
import { MemoryStorage } from '../values/memory-storage.ts';
import { loadHeader } from './state-header.ts';

test('the header of an older state names its release, and the state machine does not load that state', () => {
  for (const [format, bytes, release] of [
    [4, 116, 1],
    [5, 140, 5],
  ] as const) {
    const header = Buffer.alloc(bytes);
    header.writeUInt32LE(format, 0);
    if (format === 5) header.writeUInt32LE(release, 116);
    const storage = new MemoryStorage();
    storage.put('vheader', header);
    assert.equal(loadHeader(storage).release, release);
    assert.throws(() => open({}, storage), { code: 'STORE_DAMAGED', message: /cluster version/ });
  }
});
