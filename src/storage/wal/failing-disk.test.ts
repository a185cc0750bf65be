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

test('a full disk is reported while the current segment still has space, and again when it recovers', () => {
  const bench = new WalBench();
  bench.append([entry(1)]);
  bench.disk.capacityBytes = bench.disk.usedBytes;
  let index = 1;
  while (bench.incarnation.space.length === 0) {
    bench.append([entry(++index)]);
    bench.rest();
  }
  assert.deepEqual(bench.incarnation.space, ['ENOSPC']);
  for (let more = 0; more < 10; more++) bench.append([entry(++index)]);
  bench.disk.capacityBytes = Infinity;
  bench.scheduler.runFor(1_500);
  assert.deepEqual(bench.incarnation.space, ['ENOSPC', null]);
  bench.append([entry(++index)]);
  assert.equal(summary(bench.powerLost()).entries.length, index);
});

test('appends wait on a full disk and complete once there is space', () => {
  const bench = new WalBench();
  bench.append([entry(1)]);
  bench.disk.capacityBytes = bench.disk.usedBytes;
  let done = 0;
  for (let index = 2; index <= 150; index++) bench.wal.append(batch([entry(index)]), () => done++);
  bench.scheduler.runFor(10_000);
  assert.ok(done > 20 && done < 149);
  assert.ok(bench.wal.durableIndex < 150);
  assert.equal(bench.wal.stalledMs, 0);
  assert.deepEqual(bench.incarnation.space, ['ENOSPC']);
  bench.disk.capacityBytes = Infinity;
  bench.until(() => done === 149);
  bench.rest();
  assert.deepEqual(bench.incarnation.space, ['ENOSPC', null]);
  assert.equal(summary(bench.powerLost()).entries.length, 150);
});

test('compaction frees space even on a completely full disk', () => {
  const bench = new WalBench();
  bench.append([entry(1)]);
  bench.disk.capacityBytes = 3 * 4_096 + bench.disk.usedBytes;
  let done = 1;
  for (let index = 2; index <= 400; index++) bench.wal.append(batch([entry(index)]), () => done++);
  for (let round = 0; round < 40; round++) {
    bench.scheduler.runFor(5_000);
    bench.wal.compact(done, 1);
  }
  assert.equal(done, 400);
  bench.rest();
  bench.wal.compact(400, 1);
  bench.append([entry(401)]);
  assert.deepEqual(summary(bench.powerLost()), {
    base: '400/1',
    entries: ['401/1'],
    hardState: hardState(0, -1, 400),
  });
});

test('the next segment is reserved immediately after a compaction frees space', () => {
  const bench = new WalBench();
  bench.append([entry(1)]);
  bench.disk.capacityBytes = 2 * 4_096 + bench.disk.usedBytes;
  let done = 1;
  for (let index = 2; index <= 300; index++) bench.wal.append(batch([entry(index)]), () => done++);
  bench.scheduler.runFor(5_500);
  assert.deepEqual(bench.incarnation.space, ['ENOSPC']);
  bench.wal.compact(done, 1);
  bench.scheduler.runFor(20);
  assert.deepEqual(bench.incarnation.space.slice(0, 2), ['ENOSPC', null]);
});

test('a log created on a full disk accepts its first entry once there is space', () => {
  const bench = new WalBench({ capacityBytes: 10_000 });
  let done = false;
  bench.wal.append(batch([entry(1)]), () => (done = true));
  bench.scheduler.runFor(5_000);
  assert.equal(done, false);
  assert.deepEqual(bench.incarnation.space, ['ENOSPC']);
  bench.disk.capacityBytes = Infinity;
  bench.until(() => done);
});

test('a log that waits for space can be closed', () => {
  const bench = new WalBench();
  bench.append([entry(1)]);
  bench.disk.capacityBytes = bench.disk.usedBytes;
  bench.wal.append(batch(entries(2, 200)), () => assert.fail('the batch does not fit'));
  bench.scheduler.runFor(3_000);
  bench.close();
  const found = bench.restart();
  assert.ok(found.entries.length > 20 && found.entries.length < 200);
});

for (const kind of ['write', 'sync'] as const) {
  test(`after a failed ${kind}, nothing more is acknowledged, written or synced`, () => {
    const bench = new WalBench();
    bench.append([entry(1)]);
    bench.rest();
    if (kind === 'write') bench.disk.faults.writeErrorChance = 1;
    else bench.disk.faults.syncErrorChance = 1;
    bench.wal.append(batch([entry(2)]), () => assert.fail('the entry is not durable'));
    bench.wal.append(batch([entry(3)]), () => assert.fail('the entry was not even written'));
    bench.rest();
    assert.equal(bench.incarnation.fatal.length, 1);
    assert.equal((bench.incarnation.fatal[0] as NodeJS.ErrnoException).code, 'EIO');
    bench.disk.faults.writeErrorChance = 0;
    bench.disk.faults.syncErrorChance = 0;
    const { writes, syncs, folderSyncs } = bench.disk.counts;
    bench.wal.append(batch([entry(4)]), () => assert.fail('the log has failed'));
    bench.wal.reset(9, 1, hardState(1), () => assert.fail('the log has failed'));
    bench.wal.compact(1, 1);
    bench.rest();
    assert.deepEqual(
      { writes, syncs, folderSyncs },
      {
        writes: bench.disk.counts.writes,
        syncs: bench.disk.counts.syncs,
        folderSyncs: bench.disk.counts.folderSyncs,
      },
    );
    assert.equal(bench.wal.durableIndex, 1);
    assert.equal(bench.incarnation.fatal.length, 1);
    let closed: Error | null = null;
    bench.wal.close((error) => (closed = error));
    bench.rest();
    assert.equal(closed, bench.incarnation.fatal[0]);
  });
}

test('a successful write is not acknowledged after another operation has failed', () => {
  const bench = new WalBench();
  bench.append([entry(1)]);
  bench.append([entry(2)]);
  bench.scheduler.runFor(40);
  const { writes } = bench.disk.counts;
  // The next append arrives while the durability marker is being written.
  bench.until(() => bench.disk.counts.writes > writes);
  bench.disk.faults.syncErrorChance = 1;
  Object.assign(bench.disk.faults, { writeMsMin: 5, writeMsMax: 5 });
  bench.wal.append(batch([entry(3)]), () => assert.fail('nothing is acknowledged after a failure'));
  bench.until(() => bench.incarnation.fatal.length === 1);
  bench.disk.faults.syncErrorChance = 0;
  bench.rest();
  assert.equal(bench.incarnation.fatal.length, 1);
});

test("a segment's directory entry is durable before use, even if a previous process reserved it", () => {
  const bench = new WalBench();
  const reserved = `${DIRECTORY}/0000000001.wal`;
  bench.until(() => bench.disk.image().has(reserved));
  bench.killed();
  bench.append([entry(1)]);
  assert.deepEqual(summary(bench.powerLost({ keepsDirectoryOperation: () => false })).entries, ['1/1']);
});

test('recovery rewrites and syncs the records that a failed sync left in the page cache', () => {
  const bench = new WalBench();
  bench.append([entry(1)]);
  bench.rest();
  bench.disk.faults.syncErrorChance = 1;
  for (let index = 2; index <= 20; index++)
    bench.wal.append(batch([entry(index)], null, false), () => undefined);
  bench.wal.append(batch([entry(21)]), () => undefined);
  bench.rest();
  assert.equal(bench.incarnation.fatal.length, 1);
  bench.disk.faults.syncErrorChance = 0;
  const found = bench.killed();
  assert.ok(found.entries.length > 1);
  assert.deepEqual(summary(bench.powerLost()).entries, summary(found).entries);
});

test('an I/O error while reserving a segment is retried and is not fatal', () => {
  const bench = new WalBench();
  bench.disk.faults.writeErrorChance = 1;
  bench.scheduler.runFor(3_000);
  assert.deepEqual(bench.incarnation.fatal, []);
  assert.deepEqual(bench.incarnation.space, ['EIO']);
  bench.disk.capacityBytes = 0;
  bench.scheduler.runFor(3_000);
  assert.deepEqual(bench.incarnation.space, ['EIO', 'ENOSPC'], 'the current cause is reported');
  bench.disk.capacityBytes = Infinity;
  bench.disk.faults.writeErrorChance = 0;
  bench.append([entry(1)]);
  assert.deepEqual(bench.incarnation.space, ['EIO', 'ENOSPC', null]);
});

test('the file of an unfinished segment is removed at the next start', () => {
  const bench = new WalBench();
  bench.append([entry(1)]);
  bench.rest();
  const { vfs } = bench.incarnation;
  vfs.open(`${DIRECTORY}/0000000003.wal.tmp`, true);
  bench.killed();
  assert.ok(!bench.incarnation.vfs.list(DIRECTORY).includes('0000000003.wal.tmp'));
});
