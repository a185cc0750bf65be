import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DIRECTORY, WalBench, entry } from '#test/support/storage/wal/wal-bench.js';
import { SEGMENT_HEADER_BYTES } from './format.ts';
import { readLog } from './recovery.ts';

function filled(): WalBench {
  const bench = new WalBench();
  for (let index = 1; index <= 60; index++) bench.append([entry(index)]);
  bench.rest();
  return bench;
}

test('a scrub finds a flipped bit in any record, header or hard-state slot, also after a restart', () => {
  const bench = filled();
  bench.powerLost();
  const check = (path: string, offset: number): void => {
    bench.disk.damage(path, offset, (byte) => byte ^ 4);
    assert.throws(() => [...bench.wal.scrub()], { code: 'LOG_DAMAGED', message: new RegExp(path) });
    bench.disk.damage(path, offset, (byte) => byte ^ 4);
  };
  const segments = readLog(bench.disk.peek(), DIRECTORY).segments.filter(({ started }) => started);
  assert.ok(segments.length > 1);
  for (const { path, end } of segments) {
    check(path, 12);
    for (let offset = end - 1; offset >= SEGMENT_HEADER_BYTES; offset -= 37) check(path, offset);
  }
  for (const offset of [30, 4_096 + 30]) check(`${DIRECTORY}/hard-state`, offset);
  assert.ok([...bench.wal.scrub()].length > 60);
});

test('a scrub skips the segments that are compacted and reused while it runs', () => {
  const bench = filled();
  const scrub = bench.wal.scrub();
  scrub.next();
  for (let index = 61; index <= 200; index++) {
    bench.append([entry(index)]);
    bench.wal.compact(index - 1, 1);
  }
  bench.rest();
  assert.deepEqual([...scrub], []);
});
