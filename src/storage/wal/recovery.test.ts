import assert from 'node:assert/strict';
import { test } from 'node:test';
import { batch, DIRECTORY, entry, hardState, WalBench } from '#test/support/storage/wal/wal-bench.js';
import { readLog } from './recovery.ts';

test('recovery selects entries by their data, and forgets those that were overwritten or reset', () => {
  const bench = new WalBench();
  const selectedAfter = (write: (done: () => void) => void): readonly number[] => {
    let isDone = false;
    write(() => (isDone = true));
    bench.until(() => isDone);
    return readLog(bench.disk.peek(), DIRECTORY, ({ data }) => Buffer.from(data).toString() === 'yes')
      .selected;
  };
  const append = (first: number, term: number, ...texts: string[]): readonly number[] => {
    const list = texts.map((text, at) => entry(first + at, term, text));
    return selectedAfter((done) => bench.wal.append(batch(list, hardState(term)), done));
  };
  assert.deepEqual(append(1, 1, 'yes', 'no', 'yes', 'yes'), [1, 3, 4]);
  assert.deepEqual(append(3, 2, 'no', 'no', 'yes'), [1, 5]);
  assert.deepEqual(
    selectedAfter((done) => bench.wal.reset(2, 3, hardState(3), done)),
    [],
  );
});
