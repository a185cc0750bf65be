import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  DIRECTORY,
  WalBench,
  batch,
  entries,
  entry,
  hardState,
  summary,
} from '#test/support/storage/wal/wal-bench.js';
import { SEGMENT_HEADER_BYTES } from './format.ts';
import { SegmentReserver } from './segment-reserver.ts';
import { createPrng } from '../../base/prng.ts';
import { DiskFile } from '#dist/verification/sim/disk-file.js';
import { sample } from '#test/support/full.js';

const segmentFiles = (bench: WalBench): string[] =>
  [...bench.disk.image().keys()].filter((path) => path.endsWith('.wal')).sort();

test('the log continues in the reserved segment when the current one is full', () => {
  const bench = new WalBench();
  for (let index = 1; index <= 100; index++) bench.append([entry(index)]);
  bench.rest();
  assert.ok(segmentFiles(bench).length >= 4);
  assert.equal(bench.wal.bytesOnDisk, segmentFiles(bench).length * 4_096 + 8_192);
  const { entries: found } = summary(bench.powerLost());
  assert.equal(found.length, 100);
  bench.append([entry(101)]);
  assert.equal(summary(bench.powerLost()).entries.length, 101);
});

test('a batch larger than a segment spans several segments and is acknowledged once', () => {
  const bench = new WalBench();
  let done = 0;
  bench.wal.append(batch(entries(1, 200)), () => done++);
  bench.until(() => done > 0);
  bench.rest();
  assert.equal(done, 1);
  assert.ok(segmentFiles(bench).length >= 5);
  assert.equal(summary(bench.powerLost()).entries.length, 200);
});

test('a new segment repeats the hard state, so that older segments can be removed', () => {
  const bench = new WalBench();
  bench.append([], hardState(3, 1));
  for (let index = 1; index <= 60; index++) bench.append([entry(index, 3)]);
  bench.wal.compact(50, 3);
  bench.rest();
  assert.ok(!segmentFiles(bench).includes(`${DIRECTORY}/0000000001.wal`));
  const found = summary(bench.powerLost());
  assert.equal(found.base, '50/3');
  assert.deepEqual(found.entries[0], '51/3');
  assert.equal(found.entries.length, 10);
  assert.deepEqual(found.hardState, hardState(3, 1, 50));
});

test('renewed files hold no byte of a compacted entry, whichever of them were reused', () => {
  for (let last = 1; last < 150; last += 7) {
    const bench = new WalBench();
    for (let index = 1; index <= last; index++) {
      bench.append([entry(index, 1, `secret ${'x'.repeat(200)}`)]);
      if (index % 40 === 0) bench.wal.compact(index, 1);
    }
    bench.rest();
    assert.ok(bench.wal.renewFiles() && bench.wal.hasOldFiles);
    bench.rest();
    bench.append([entry(last + 1)]);
    bench.wal.compact(bench.wal.wantedCut ?? 0, 1);
    bench.rest();
    assert.equal(bench.wal.hasOldFiles, false);
    for (const [path, bytes] of bench.disk.image()) assert.ok(!Buffer.from(bytes).includes('secret'), path);
    assert.deepEqual(summary(bench.powerLost()).entries, [`${last + 1}/1`]);
  }
});

test('compaction removes only whole segments, and records its index in the remaining ones', () => {
  const bench = new WalBench();
  for (let index = 1; index <= 60; index++) bench.append([entry(index)]);
  const before = segmentFiles(bench);
  bench.wal.compact(5, 1);
  bench.append([entry(61)]);
  bench.rest();
  assert.deepEqual(segmentFiles(bench).slice(0, 2), before.slice(0, 2));
  assert.equal(summary(bench.powerLost()).base, '5/1');
  bench.wal.compact(61, 1);
  bench.rest();
  assert.equal(segmentFiles(bench).length, 2);
  assert.deepEqual(summary(bench.powerLost()), {
    base: '61/1',
    entries: [],
    hardState: hardState(0, -1, 61),
  });
  bench.append([entry(62)]);
  assert.deepEqual(summary(bench.powerLost()).entries, ['62/1']);
});

test('up to two retired segment files are reused, and the rest are freed', () => {
  const bench = new WalBench();
  const files = (): string[] => [...bench.disk.image().keys()].sort();
  bench.append(entries(1, 200));
  bench.rest();
  assert.ok(segmentFiles(bench).length > 5);
  bench.wal.compact(200, 1);
  bench.rest();
  const spares = files().filter((path) => path.endsWith('.spare'));
  assert.equal(spares.length, 2);
  assert.equal(bench.wal.bytesOnDisk, (segmentFiles(bench).length + 2) * 4_096 + 8_192);
  // After a restart the spares are found again, except one whose size differs from the segment size.
  bench.close();
  bench.disk.peek().open(spares[0]!, false).truncateSync(1_000);
  assert.deepEqual(summary(bench.restart()).entries, []);
  assert.deepEqual(
    files().filter((path) => path.endsWith('.spare')),
    spares.slice(1),
  );
  const before = bench.disk.image().get(spares[1]!)!;
  bench.append(entries(201, 260));
  bench.rest();
  assert.ok(!files().includes(spares[1]!));
  const again = segmentFiles(bench).map((path) => bench.disk.image().get(path)!);
  assert.ok(again.some((bytes) => bytes.subarray(-512).every((byte, at) => byte === before.at(at - 512))));
  assert.equal(summary(bench.powerLost()).entries.length, 60);
});

test('a segment whose entries were all overwritten is removed by a compaction up to the first overwritten index', () => {
  const bench = new WalBench();
  bench.append(entries(1, 100));
  bench.append(entries(10, 12, 2));
  const before = segmentFiles(bench).length;
  bench.wal.compact(9, 1);
  bench.rest();
  assert.ok(segmentFiles(bench).length < before);
  assert.deepEqual(summary(bench.powerLost()).entries, ['10/2', '11/2', '12/2']);
});

test('after a restart, compaction still removes segments that hold only overwritten entries', () => {
  const bench = new WalBench();
  bench.append(entries(1, 100));
  bench.append(entries(10, 12, 2));
  bench.powerLost();
  bench.rest();
  assert.equal(segmentFiles(bench).length, 4);
  bench.wal.compact(9, 1);
  bench.rest();
  assert.equal(segmentFiles(bench).length, 2);
});

test('segments made obsolete by a reset are removed at the next start after a crash', () => {
  const bench = new WalBench();
  bench.append(entries(1, 100), hardState(1));
  bench.reset(20, 2, hardState(2, -1, 20));
  bench.powerLost();
  bench.rest();
  assert.equal(segmentFiles(bench).length, 2);
  assert.equal(bench.wal.bytesOnDisk, segmentFiles(bench).length * 4_096 + 8_192);
});

test('a compaction up to an unwritten entry waits for that entry', () => {
  const bench = new WalBench();
  bench.append([entry(1)]);
  let done = false;
  bench.wal.append(batch([entry(2)]), () => undefined);
  bench.wal.append(batch([entry(3)]), () => (done = true));
  bench.wal.compact(3, 1);
  bench.until(() => done);
  bench.append([entry(4)]);
  assert.equal(summary(bench.powerLost()).base, '3/1');
});

test('a reset discards all entries and continues after the snapshot', () => {
  const bench = new WalBench();
  bench.append(entries(1, 60), hardState(1));
  bench.reset(500, 4, hardState(4, 2, 500));
  assert.equal(bench.wal.durableIndex, 500);
  bench.append([entry(501, 4)]);
  bench.rest();
  assert.ok(segmentFiles(bench).length <= 3);
  assert.deepEqual(summary(bench.powerLost()), {
    base: '500/4',
    entries: ['501/4'],
    hardState: hardState(4, 2, 500),
  });
});

test('a reset can move the log to an index before its last entry', () => {
  const bench = new WalBench();
  bench.append(entries(1, 60), hardState(1));
  bench.reset(20, 2, hardState(2, -1, 20));
  bench.append([entry(21, 2)]);
  assert.deepEqual(summary(bench.powerLost()).entries, ['21/2']);
});

test('closing writes all appended entries and the durability marker', () => {
  const bench = new WalBench();
  for (let index = 1; index <= 40; index++)
    bench.wal.append(batch([entry(index)], null, false), () => undefined);
  bench.close();
  const last = [...bench.disk.image().keys()].filter((path) => path.endsWith('.wal')).at(-2) ?? '';
  assert.equal(summary(bench.restart()).entries.length, 40);
  bench.close();
  // With the marker written, damage to the last records is no longer mistaken for a torn tail.
  bench.disk.damage(last, 512 + 90, (byte) => byte ^ 4);
  assert.throws(() => bench.restart(), { code: 'LOG_DAMAGED' });
});

test('a few entries in a large segment do not keep its whole file in memory', () => {
  const bench = new WalBench({ segmentBytes: 65_536 });
  bench.append(entries(1, 3));
  const [first] = bench.powerLost().entries;
  assert.ok(first !== undefined && first.data.buffer.byteLength < 1_000);
});

test('a changed segment size applies from the next new segment', () => {
  const bench = new WalBench();
  bench.append(entries(1, 10));
  bench.rest();
  const larger = new WalBench({ segmentBytes: 16_384, image: bench.disk.image() });
  assert.equal(larger.incarnation.recovered.entries.length, 10);
  larger.append([entry(11, 1, 'x'.repeat(10_000))]);
  larger.rest();
  assert.equal(larger.powerLost().entries.length, 11);
});

test('an entry that does not fit in a newly started segment goes into the next one', () => {
  const bench = new WalBench({ segmentBytes: 16_384 });
  const large = 15_400;
  bench.append([{ ...entry(1), data: new Uint8Array(large) }]);
  bench.append([entry(2)]);
  bench.append([{ ...entry(3), data: new Uint8Array(large) }]);
  assert.equal(bench.wal.durableIndex, 3);
});

const sizesOf = (bench: WalBench): number[] =>
  [...bench.disk.image()].flatMap(([path, { length }]) =>
    /\.(wal|spare)$/.test(path) ? length / 1_024 : [],
  );

/** Appends entries of 8 KiB with a pause after each, and compacts the log up to the last one. Returns that index. */
function churn(bench: WalBench, count: number, pauseMs: number): number {
  const last = bench.wal.durableIndex + count;
  for (let index = bench.wal.durableIndex + 1; index <= last; index++) {
    bench.append([{ ...entry(index), data: new Uint8Array(8_192) }]);
    bench.scheduler.runFor(pauseMs);
  }
  bench.wal.compact(last, 1);
  bench.rest();
  return last;
}

/** Lets the log replace its oversized files, and compacts it as far as it asks. */
function settle(bench: WalBench, limitBytes: number): void {
  bench.wal.limitSegments(limitBytes);
  bench.rest();
  bench.wal.compact(bench.wal.wantedCut ?? 0, 1);
  bench.rest();
}

test('a lightly written log keeps small segments, and a large entry gets one of its own size', () => {
  const bench = new WalBench({ segmentBytes: 2 ** 20 });
  const last = churn(bench, 100, 1_000);
  assert.deepEqual(new Set(sizesOf(bench)), new Set([64]));
  bench.append([{ ...entry(last + 1), data: new Uint8Array(2 ** 19) }]);
  bench.append([entry(last + 2)]);
  bench.rest();
  assert.equal(sizesOf(bench).filter((size) => size > 512).length, 1);
  assert.equal(bench.wal.bytesOnDisk, 1_024 * sizesOf(bench).reduce((sum, size) => sum + size) + 8_192);
  assert.equal(summary(bench.powerLost()).entries.length, 2);
});

test('segments grow under load, keep their size across a restart, and shrink when the load ends', () => {
  const bench = new WalBench({ segmentBytes: 2 ** 20 });
  const last = churn(bench, 400, 1);
  bench.append([entry(last + 1)]);
  bench.powerLost();
  assert.deepEqual(new Set(sizesOf(bench)), new Set([1_024]));
  assert.equal(bench.wal.newSegmentBytes, 2 ** 20);
  for (let minutes = 0; minutes < 5; minutes++) {
    bench.scheduler.runFor(60_000);
    settle(bench, Infinity);
  }
  assert.deepEqual(sizesOf(bench), [64, 64], 'the current segment and a spare');
  assert.equal(bench.powerLost().baseIndex, last + 1);
});

test('a limit keeps segments small under load, and frees the space of larger ones on a full disk', () => {
  const bench = new WalBench({ segmentBytes: 2 ** 20 });
  bench.wal.limitSegments(100_000);
  churn(bench, 100, 1);
  assert.deepEqual(new Set(sizesOf(bench)), new Set([64]));
  bench.disk.capacityBytes = bench.disk.usedBytes;
  settle(bench, 0);
  assert.deepEqual(new Set(sizesOf(bench)), new Set([64, 4]), 'the current segment stays');
  settle(bench, 1);
  assert.ok(sizesOf(bench).every((size) => size === 4));
  assert.deepEqual(bench.incarnation.space, []);
});

test('the log continues in its own files while another program takes all that it frees', () => {
  const bench = new WalBench({ segmentBytes: 2 ** 20 });
  churn(bench, 20, 1_000);
  bench.disk.capacityBytes = 0;
  // The write rate asks for larger segments, and the limit then for smaller ones.
  for (const limitBytes of [Infinity, 16_384, Infinity]) {
    for (let count = 0; count < 40; count++) {
      settle(bench, limitBytes);
      const last = churn(bench, 1, 1);
      assert.equal(bench.wal.durableIndex, last);
    }
  }
  assert.deepEqual(sizesOf(bench), [16, 16]);
  assert.equal(bench.powerLost().baseIndex, 140);
});

test('a spare file is truncated without blocking, and a segment that is wanted meanwhile gets it', () => {
  const bench = new WalBench();
  bench.rest();
  const { disk } = bench;
  const spares = [{ path: 'other/old.spare', size: 16_384 }];
  disk.load(new Map(spares.map(({ path, size }) => [path, new Uint8Array(size)])));
  disk.capacityBytes = 0;
  const vfs = disk.peek();
  const sizes = { bytes: 4_096, bytesMin: 4_096 };
  const options = { sizes, spares, prng: createPrng(1), clock: bench.clock().clock };
  const events = { onSettled: () => undefined, onSpace: assert.ifError, onFatal: assert.ifError };
  const reserver = new SegmentReserver(vfs, vfs.openDirectory('other'), options, events);
  let blockingChanges = 0;
  disk.onBlockingChange = () => void blockingChanges++;
  reserver.removeUnfitSpares();
  reserver.reserve(1, 0);
  bench.until(() => reserver.ready !== null);
  assert.deepEqual([reserver.bytes, reserver.ready?.file.size()], [4_096, 4_096]);
  assert.equal(blockingChanges, 1, 'only the rename blocks');
});

test('the first write to a block covers all of it, and the padding never reaches records or extends a file', (t) => {
  const blockBytes = 512;
  const bench = new WalBench({ segmentBytes: 4_000, blockBytes });
  const writes = t.mock.method(DiskFile.prototype, 'write');
  const all = entries(1, 60).map(({ index }) => entry(index, 1, 'x'.repeat((index * 37) % 700)));
  const writtenEnds = new Map<unknown, number>();
  for (const each of all) {
    writes.mock.resetCalls();
    bench.append([each]);
    // The disk gets one call for each buffer of a write. Headers and the slots of the hard state are not appended.
    for (const { this: file, arguments: parts } of writes.mock.calls) {
      const [{ length }, position] = parts;
      if ((file as DiskFile).size === 4_000 && position >= SEGMENT_HEADER_BYTES)
        writtenEnds.set(file, Math.max(position + length, writtenEnds.get(file) ?? 0));
    }
    for (const end of writtenEnds.values())
      assert.ok(end % blockBytes === 0 || end === 4_000, `the writes end at ${end}`);
  }
  assert.ok(writtenEnds.size > 5);
  for (const path of segmentFiles(bench)) assert.equal(bench.disk.image().get(path)?.length, 4_000);
  assert.deepEqual(
    bench.powerLost().entries.map(({ data }) => data.length),
    all.map(({ data }) => data.length),
  );
});

test('the limit of the segments can change at any time, without losing an entry', () => {
  for (let seed = 1; seed <= sample(10); seed++) {
    const bench = new WalBench({ seed, segmentBytes: 65_536 });
    for (let index = 1; index <= 100; index++) {
      bench.append([entry(index, 1, 'x'.repeat(bench.prng.below(6_000)))]);
      bench.wal.limitSegments(bench.prng.chance(0.5) ? bench.prng.below(2) : Infinity);
      bench.scheduler.runFor(bench.prng.float() * 2);
      if (bench.prng.chance(0.2)) assert.equal(bench.powerLost().entries.length, index);
    }
  }
});
