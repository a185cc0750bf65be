import assert from 'node:assert/strict';
import { test } from 'node:test';
import { entry, hardState, WalBench } from '#test/support/storage/wal/wal-bench.js';
import { ENTRY_BYTES, type Entry } from '../../common/log-records.ts';
import { sample } from '#test/support/full.js';

test('any range of the log is read back after appends, conflicts, compactions, resets and restarts', () => {
  for (let seed = 1; seed <= sample(10); seed++) {
    const bench = new WalBench({ seed, segmentBytes: 200_000 });
    const { prng } = bench;
    let log: Entry[] = [];
    let base = 0;
    let term = 1;
    for (let step = 0; step < 60; step++) {
      const action = prng.below(16);
      const at = prng.below(log.length + 1);
      if (action === 0) {
        base += at + 1;
        log = [];
        bench.reset(base, term, hardState(term));
      } else if (action === 1) {
        bench.killed();
      } else if (action === 2 && at > 0) {
        base += at;
        bench.wal.compact(base, log.splice(0, at).at(-1)!.term);
        bench.rest();
      } else {
        if (action <= 4) log.length = at;
        if (action === 4 || action === 5) term++;
        const added = Array.from({ length: 1 + prng.below(5) }, (_, i) =>
          entry(base + log.length + 1 + i, term, `${step}`.padEnd(prng.below(2 ** prng.below(18)))),
        );
        bench.append(added, hardState(term));
        log.push(...added);
      }
      const { entries } = bench.wal;
      const from = prng.below(log.length + 1);
      const to = from + prng.below(log.length - from + 1);
      assert.deepEqual(
        [...entries.read(base + 1 + from, base + 1 + to)],
        log.slice(from, to),
        `seed ${seed}`,
      );
      for (const each of log) assert.equal(entries.termAt(each.index), each.term);
      assert.equal(entries.termAt(base + log.length + 1), undefined);
    }
  }
});

test('the size of a suffix is that of its entries in memory', () => {
  const bench = new WalBench({ segmentBytes: 200_000 });
  const size = ENTRY_BYTES + 800;
  bench.append(
    Array.from({ length: 600 }, (_, at) => entry(at + 1, 1, 'x'.repeat(800))),
    hardState(1),
  );
  bench.append([entry(500, 2, 'x'.repeat(800))], hardState(2));
  const { entries } = bench.wal;
  for (let index = 0; index <= 500; index++) {
    assert.equal(entries.bytesAfter(index), (500 - index) * size);
    assert.equal(entries.bytesBetween(index, Math.min(index + 3, 500)), Math.min(3, 500 - index) * size);
    assert.equal(entries.indexBefore((500.5 - index) * size), index);
  }
});
