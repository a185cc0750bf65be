import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkSaved, Client, open, run, set } from '#test/support/state/kv.js';
import { recordOfRelease1, upgradedFromRelease1 } from '#test/support/state/release-1.js';
import type { Change } from '../format/change-event.ts';
import { decodeRecord } from '../format/records.ts';
import { MemoryStorage } from '../values/memory-storage.ts';
import { ChangeLog } from './change-log.ts';

const record = recordOfRelease1(2, 'abc');
const SEGMENTS = [
  [
    'c\0\0\0\0\0\0\0\x01',
    Buffer.concat([
      Buffer.from([1, 1, 0, 0, 0, 0, 0, 0x61]),
      Buffer.from([0, 2, 0, record.length, 0, 0, 0, 0x62, 0xff]),
      record,
    ]),
  ],
  [
    'c\0\0\0\0\0\0\0\x03',
    Buffer.concat([
      Buffer.from([2, 0, 1, 0, 0, 0, 0]),
      Buffer.alloc(256, 'c'),
      Buffer.from([3, 0, 0, 0, 0, 0, 0]),
    ]),
  ],
] as const;

function withSegments(storage = new MemoryStorage()): MemoryStorage {
  for (const [key, bytes] of SEGMENTS) storage.put(key, bytes);
  return storage;
}

function loaded(storage: MemoryStorage, compactedThrough = 0): ChangeLog {
  const log = new ChangeLog(storage);
  log.load(compactedThrough);
  return log;
}

const versions = (events: readonly Change[] | 'compacted'): number[] | 'compacted' =>
  events === 'compacted' ? events : events.map(({ version }) => version);

const segmentCount = (storage: MemoryStorage): number => [...storage.range({ start: 'c', end: 'd' })].length;

test('the stored segments are decoded', () => {
  assert.deepEqual(loaded(withSegments()).read(1, 10), [
    { version: 1, key: 'a', type: 'delete', record: null },
    { version: 2, key: 'b\xff', type: 'put', record: decodeRecord(record) },
    { version: 3, key: 'c'.repeat(256), type: 'expire', record: null },
    { version: 4, key: '', type: 'flush', record: null },
  ]);
});

test('changes are read from a version, up to a number and a size', () => {
  const log = loaded(withSegments());
  assert.deepEqual(versions(log.read(2, 2)), [2, 3]);
  assert.deepEqual(versions(log.read(4, 10)), [4]);
  assert.deepEqual(versions(log.read(1, 10, 1)), [1]);
  assert.deepEqual(versions(log.read(1, 10, 100)), [1, 2, 3]);
  assert.equal(log.read(5, 10), 'compacted');
});

test('dropped changes cannot be read, and a save deletes the segments that have no others', () => {
  for (const compactedThrough of [1, 2, 3]) {
    const storage = withSegments();
    const log = loaded(storage, compactedThrough);
    assert.equal(log.read(compactedThrough, 10), 'compacted');
    assert.deepEqual(versions(log.read(compactedThrough + 1, 10)), [1, 2, 3, 4].slice(compactedThrough));
    log.save();
    assert.equal(segmentCount(storage), compactedThrough === 1 ? 2 : 1);
  }
});

test('a damaged or missing segment is detected, and an empty one is tolerated', () => {
  const [[key, bytes]] = SEGMENTS;
  for (const damaged of [null, bytes.subarray(0, -1), Buffer.concat([Buffer.of(4), bytes.subarray(1)])]) {
    const storage = withSegments();
    if (damaged === null) storage.delete(key);
    else storage.put(key, damaged);
    assert.throws(() => loaded(storage), { code: 'STORE_DAMAGED' });
  }
  const storage = new MemoryStorage();
  storage.put(key, new Uint8Array());
  assert.equal(loaded(storage).last, 0);
});

test('watches continue from the change log into the history, until a compaction', () => {
  let opened = open({}, withSegments(upgradedFromRelease1(4)));
  new Client(opened.machine).batch(1, [set('c', '1'), set('a', '1')]);
  checkSaved(opened);
  opened = open({}, opened.storage.copy());
  const { machine, storage } = opened;
  assert.deepEqual(versions(machine.past.changes(2, 10)), [2, 3, 4]);
  assert.deepEqual(versions(machine.past.changes(5, 10)), [5, 6]);
  assert.equal(machine.past.changes(2, 10, Infinity, { withPrevious: true }), 'compacted');
  run(machine, { command: 'compact', version: 6 }, 1);
  assert.equal(machine.past.changes(4, 1), 'compacted');
  assert.deepEqual(versions(machine.past.changes(5, 10)), [5, 6]);
  checkSaved(opened);
  assert.deepEqual([segmentCount(storage), machine.changeLogBytes], [0, 0]);
});
