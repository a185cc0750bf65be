import assert from 'node:assert/strict';
import { test } from 'node:test';
import { retainedBytes } from '#test/support/retained-bytes.js';
import { Client, open, set } from '#test/support/state/kv.js';
import { mergeLayers } from '../../base/merge-layers.ts';
import { RELEASE } from '../../common/releases.ts';
import { StateHash } from '../format/state-hash.ts';
import { defaultKvOptions } from '../options.ts';
import { MemoryStorage } from '../values/memory-storage.ts';
import { ValueStorage } from '../values/value-storage.ts';
import { History } from './history.ts';
import { LateRemovals } from './late-removals.ts';

const KIB = 1024;
const MIB = 1024 * KIB;
const EMPTY = { version: 0, goneThroughMs: 0, flushedThrough: 0 };
const OLD_VALUE = Buffer.from('old');

function historyIn(below: MemoryStorage, state = EMPTY): History {
  const host = {
    storage: new ValueStorage(below, defaultKvOptions),
    hash: new StateHash(),
  };
  const history = new History(host, { bytesMax: Infinity, msMax: Infinity }, 0);
  history.load(state, 0);
  return history;
}

const longKey = (i: number): string => `k${i}`.padEnd(8_000, '-');

for (const count of [500, 2_000])
  test(`reading a history of ${count} long keys keeps a few megabytes, also after a restart`, () => {
    const storage = new MemoryStorage();
    const written = historyIn(storage);
    for (let i = 0; i < count; i++) written.append('delete', longKey(i), OLD_VALUE);
    written.main.seal();
    written.save();
    const histories = [written, historyIn(storage, { ...EMPTY, version: count })];
    for (const history of histories) {
      const before = retainedBytes();
      assert.equal([...history.entriesOf(longKey(0), history.present)].length, 1);
      const removed = mergeLayers(history.removed('k', 'l', false, history.main.first, 'main'), false);
      assert.equal(Array.from(removed, () => null).length, count);
      const grown = retainedBytes() - before;
      assert.ok(grown < 6 * MIB, `${grown} bytes for ${count} removals`);
      assert.ok(
        Math.abs(history.memoryBytes - grown) < MIB,
        `${history.memoryBytes} of ${grown} bytes are reported`,
      );
    }
  });

test('the index of the last segment stays small, however long the removed keys are', () => {
  const storage = new MemoryStorage();
  // These files keep nothing, so only the history's own memory is measured.
  storage.files.open = () => {
    const file = {
      bytes: 0,
      append: (bytes: Uint8Array) => void (file.bytes += bytes.length),
      read: () => assert.fail('nothing is read'),
    };
    return file;
  };
  const before = retainedBytes();
  const history = historyIn(storage);
  // A long history has large segments.
  const value = Buffer.alloc(4 * MIB);
  for (let i = 0; i < 16; i++) history.append('put', 'k', value);
  history.main.seal();
  for (let i = 1; i <= 2_000; i++) {
    history.append('delete', longKey(i), OLD_VALUE);
    if (i % 500 !== 0) continue;
    const grown = retainedBytes() - before - value.length;
    assert.ok(grown < 6 * MIB, `${grown} bytes after ${i} removals`);
    assert.ok(history.memoryBytes > 3 * MIB, `${history.memoryBytes} bytes are reported`);
  }
});

test('a lookup reads a few pages of each segment, and a range read opens one layer for each, whatever their size', () => {
  const segments = 2;
  for (const count of [5_000, 60_000]) {
    const storage = new MemoryStorage();
    const reads = { count: 0, bytes: 0 };
    const openFile = storage.files.open.bind(storage.files);
    storage.files.open = (name, bytes) => {
      const file = openFile(name, bytes) ?? assert.fail(name);
      const read = file.read.bind(file);
      file.read = (offset, length) => (reads.count++, (reads.bytes += length), read(offset, length));
      return file;
    };
    const history = historyIn(storage);
    for (let i = 1; i <= segments * count; i++) {
      history.append('delete', `k${i}`, OLD_VALUE);
      if (i % count === 0) history.main.seal();
    }
    const { first } = history.main;
    assert.equal(history.find('absent', first), null);
    assert.ok(reads.bytes <= segments * 16 * KIB, `${reads.bytes} bytes for ${count} entries`);
    assert.equal(history.removed('k', 'l', false, first, 'main').length, segments);
    // A lagging watch or an undo looks up many keys. Each takes one read for its entry, and they share the pages of the index.
    reads.count = 0;
    for (let i = 1; i <= 2_000; i++) assert.deepEqual(history.find(`k${count + i}`, first), OLD_VALUE);
    assert.ok(reads.count < 2_300, `${reads.count} reads for ${count} entries`);
  }
});

test('old values that were far apart in the history do not keep the bytes around them in memory', () => {
  const { machine } = open();
  machine.upgrade(RELEASE, 0);
  const client = new Client(machine);
  const keys = Array.from({ length: 100 }, (_, i) => `k${i}`);
  client.batch(
    1,
    keys.map((key) => set(key, 'old')),
  );
  const at = machine.version;
  for (const key of keys)
    client.batch(1, [set(key, 'new'), set('often', key), set('filler', 'x'.repeat(40 * KIB))]);
  const changes = machine.past.changesOf('often', Infinity, 100).map(({ record }) => record);
  const { entries } = machine.range({ start: 'k', end: 'l', limit: 100, bytesMax: Infinity }, { at });
  for (const records of [changes, entries.map(({ record }) => record)]) {
    assert.equal(records.length, keys.length);
    const buffers = new Set(records.map((record) => record?.value.buffer));
    const bytes = [...buffers].reduce((sum, buffer) => sum + (buffer?.byteLength ?? 0), 0);
    assert.ok(bytes < 200 * KIB, `${bytes} bytes`);
  }
});

for (const count of [5_000, 100_000])
  test(`${count} late removals are measured in bounded memory, and never as more than they are`, () => {
    const bytes = 64 * KIB;
    const before = retainedBytes();
    const removals = new LateRemovals();
    for (let i = 0; i < count; i++) {
      removals.hiddenAt = i;
      removals.add(i * bytes, bytes, 0);
    }
    const grown = retainedBytes() - before;
    assert.ok(grown < MIB, `${grown} bytes for ${count} removals`);
    const share =
      removals.measure((count / 4) * bytes, (3 * count) / 4 - 1).entryBytes / ((count / 2) * bytes);
    assert.ok(share > 0.98 && share <= 1, `${share} of the removals`);
  });
