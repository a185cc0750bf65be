import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LogModel } from '#test/support/storage/wal/log-model.js';
import { DIRECTORY, WalBench, batch, entry, imageVfs, summary } from '#test/support/storage/wal/wal-bench.js';
import { BLOCK_BYTES } from './format.ts';
import { readLog } from './recovery.ts';
import { segmentName } from './segment.ts';
import type { VfsFile } from './vfs.ts';
import { WriteOverlap } from './write-overlap.ts';

const SYNC_MS = 2;
const PATH = `${DIRECTORY}/${segmentName(1)}`;
/** The number of entries with which the log has measured its disk. They fit into the first block. */
const KNOWN = 20;

function onSlowDisk({ syncMs = SYNC_MS, allowsGaps = true } = {}): WalBench {
  const faults = { writeMsMin: 0, writeMsMax: 0, syncMsMin: syncMs, syncMsMax: syncMs };
  const bench = new WalBench({ segmentBytes: 2 ** 21, blockBytes: BLOCK_BYTES, faults });
  bench.wal.allowGaps(allowsGaps);
  for (let index = 1; index <= KNOWN; index++) bench.append([entry(index)]);
  bench.rest();
  return bench;
}

/** Appends two entries a quarter of a sync apart, and returns how many syncs the second one has waited. */
function appendTwo(bench: WalBench, second = entry(KNOWN + 2)): number {
  const syncMs = bench.disk.faults.syncMsMin;
  bench.wal.append(batch([entry(KNOWN + 1)]), () => undefined);
  bench.scheduler.runFor(syncMs / 4);
  const startMs = bench.scheduler.nowMs;
  bench.append([second]);
  return Math.round((100 * (bench.scheduler.nowMs - startMs)) / syncMs) / 100;
}

test('on a slow disk, an append waits for its own sync only', () => {
  const bench = onSlowDisk();
  assert.equal(appendTwo(bench), 1);
  assert.deepEqual([...bench.wal.entries.read(KNOWN + 1, KNOWN + 3)], [entry(KNOWN + 1), entry(KNOWN + 2)]);
  assert.doesNotThrow(() => [...bench.wal.scrub()]);
  const bytes = bench.wal.entries.bytesAfter(0);
  assert.ok(bytes > BLOCK_BYTES, 'the size of the log includes the gap');
  assert.equal(summary(bench.powerLost()).entries.length, KNOWN + 2);
  assert.equal(bench.wal.entries.bytesAfter(0), bytes);
});

test('writes do not overlap before the upgrade, on a fast or an overloaded disk, or while space is short', () => {
  const short = onSlowDisk();
  short.wal.conserveSpace(true);
  for (const bench of [
    onSlowDisk({ allowsGaps: false }),
    onSlowDisk({ syncMs: 0.3 }),
    onSlowDisk({ syncMs: 300 }),
    short,
  ]) {
    assert.equal(appendTwo(bench), 1.75);
    assert.ok(readLog(bench.disk.peek(), DIRECTORY).segments[0]!.end < BLOCK_BYTES, 'there is no gap');
  }
});

test('an append that replaces entries waits for the write in flight', () => {
  assert.equal(appendTwo(onSlowDisk(), entry(KNOWN + 1, 2)), 1.75);
});

test('a write that finishes first is not acknowledged before the earlier one', () => {
  const bench = onSlowDisk();
  const durable: number[] = [];
  const append = (index: number): void =>
    bench.wal.append(batch([entry(index)]), () => durable.push(bench.wal.durableIndex));
  bench.disk.faults.stallChance = 1;
  append(KNOWN + 1);
  bench.disk.faults.stallChance = 0;
  const { syncs } = bench.disk.counts;
  append(KNOWN + 2);
  bench.scheduler.runFor(10 * SYNC_MS);
  assert.deepEqual([bench.disk.counts.syncs - syncs, durable, bench.wal.durableIndex], [1, [], KNOWN]);
  assert.equal(Math.round(bench.wal.stalledMs), 10 * SYNC_MS);
  bench.until(() => durable.length === 2);
  assert.deepEqual(durable, [KNOWN + 1, KNOWN + 2]);
  assert.ok(bench.wal.lastSyncMs >= bench.disk.faults.stallMs, 'the stall is not hidden by the quick write');
});

test('gaps count towards the write rate that the size of segments follows', () => {
  const bench = onSlowDisk();
  const before = bench.wal.newSegmentBytes;
  for (let index = KNOWN + 1; index < KNOWN + 200; index++) {
    bench.wal.append(batch([entry(index)]), () => undefined);
    bench.scheduler.runFor(0.6 * SYNC_MS);
  }
  assert.ok(bench.wal.newSegmentBytes > before);
});

test('two writes in flight use different handles, and one waits if there is no second handle', (t) => {
  const bench = onSlowDisk();
  const { vfs } = bench.incarnation;
  const open = t.mock.method(vfs, 'open');
  appendTwo(bench);
  const second = open.mock.calls[0]?.result as VfsFile;
  const writes = t.mock.method(second, 'write');
  for (const index of [KNOWN + 3, KNOWN + 4]) bench.wal.append(batch([entry(index)]), () => undefined);
  assert.deepEqual([open.mock.callCount(), writes.mock.callCount()], [1, 1]);

  const starved = onSlowDisk();
  t.mock.method(starved.incarnation.vfs, 'open', () => assert.fail('EMFILE'));
  assert.equal(appendTwo(starved), 1.75);
});

test('after a power loss with two writes in flight, the second survives only with the first', () => {
  for (const survivors of [[], [0], [1], [0, 1]]) {
    const bench = onSlowDisk();
    const model = new LogModel(bench.killed());
    bench.wal.allowGaps(true);
    const append = (): void => {
      const list = [model.makeEntry(model.lastIndex + 1, 1, 8)];
      model.append(list, null);
      bench.wal.append(batch(list), model.acknowledge(true));
    };
    for (let count = 0; count < KNOWN; count++, bench.rest()) append();
    append();
    append();
    bench.scheduler.runFor(SYNC_MS / 2);
    const recovered = bench.powerLost({
      sector: (_path, sector, versions) => ({
        version: survivors.includes(Math.floor((sector * 512) / BLOCK_BYTES)) ? versions : 0,
        tornAt: null,
      }),
    });
    model.check(recovered, model.durable);
    assert.equal(recovered.lastIndex - 2 * KNOWN, survivors.includes(0) ? survivors.length : 0);
    assert.equal(bench.powerLost().lastIndex, recovered.lastIndex);
  }
});

test('damage on either side of a gap is not mistaken for a gap or a torn tail', () => {
  const bench = onSlowDisk();
  const { end } = readLog(bench.disk.peek(), DIRECTORY).segments[0]!;
  appendTwo(bench);
  bench.close();
  const recordBytes = 56 + 24;
  for (const start of [end, BLOCK_BYTES]) {
    const flips = Array.from({ length: recordBytes }, (_, at) => (bytes: Uint8Array) => {
      bytes[start + at]! ^= 1;
    });
    for (const damage of [...flips, (bytes: Uint8Array) => bytes.fill(0, start, start + recordBytes)]) {
      const image = bench.disk.image();
      const bytes = Uint8Array.from(image.get(PATH)!);
      damage(bytes);
      assert.throws(() => readLog(imageVfs(image.set(PATH, bytes)), DIRECTORY), { code: 'LOG_DAMAGED' });
    }
  }
});

test('overlapping is suspended on a disk that serves one write at a time, and tried again later', () => {
  for (const isSerial of [false, true]) {
    const overlap = new WriteOverlap();
    for (let write = 0; write < 40; write++) overlap.wrote(SYNC_MS, false, 0);
    for (let write = 0; write < 32; write++) {
      const leftMs = (SYNC_MS * (write + 0.5)) / 32;
      overlap.wrote(SYNC_MS + (isSerial ? leftMs : 0.1), true, 1_000);
    }
    assert.deepEqual([overlap.pays(1_001), overlap.pays(11_000)], [!isSerial, true]);
  }
});

test('one stall does not make a fast disk overlap its writes', () => {
  const overlap = new WriteOverlap();
  for (let write = 0; write < 40; write++) overlap.wrote(0.2, false, 0);
  overlap.wrote(40, false, 0);
  assert.equal(overlap.pays(0), false);
});
