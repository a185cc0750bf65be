import assert from 'node:assert/strict';
import { test } from 'node:test';
import { defaultReplicaOptions as options } from '../options.ts';
import { Vitals } from './vitals.ts';

/** Ticks after each of the intervals, and returns the slowdowns that were reported. */
function slowdowns(intervalsMs: number[], { cpuShare = 0, ticksMax = 1, syncMs = 1 } = {}) {
  let nowMs = 0;
  const parts = {
    clock: { cpuMs: () => cpuShare * nowMs },
    wal: { lastSyncMs: syncMs, syncCount: 0 },
    options,
  };
  const vitals = new Vitals(parts, () => nowMs % syncMs);
  const seen = intervalsMs.flatMap((ms) => {
    parts.wal.syncCount = Math.floor(nowMs / syncMs);
    vitals.tick((nowMs += ms), ticksMax);
    return vitals.slowdown ?? [];
  });
  return [...new Set(seen)];
}

const every = (ms: number) => Array.from({ length: 10_000 / ms }, () => ms);

test('short and long pauses that repeat count as throttling', () => {
  for (const ms of [100, 500, 2_000])
    assert.deepEqual(slowdowns(every(ms), { cpuShare: 0.2 }), ['throttled']);
});

test('work, sleep and a single pause do not count as throttling', () => {
  assert.deepEqual(slowdowns(every(500), { cpuShare: 0.9 }), []);
  assert.deepEqual(slowdowns(every(500), { ticksMax: 20 }), []);
  assert.deepEqual(slowdowns([...every(25), 60_000, ...every(25)]), []);
});

test('a disk is slow if its syncs stay above an eighth of the stall limit', () => {
  assert.deepEqual(slowdowns(every(25), { syncMs: 200 }), []);
  for (const syncMs of [300, 3_000]) assert.deepEqual(slowdowns(every(25), { syncMs }), ['disk-slow']);
});

test('the disk of an idle server is slow after three slow syncs in a row', () => {
  const wal = { lastSyncMs: 0, syncCount: 0 };
  const vitals = new Vitals({ clock: {}, wal, options }, () => 0);
  let nowMs = 0;
  const seen = [300, 300, 300, 2].map((syncMs) => {
    wal.lastSyncMs = syncMs;
    wal.syncCount++;
    for (const ms of every(25)) vitals.tick((nowMs += ms), 1);
    return vitals.slowdown;
  });
  assert.deepEqual(seen, [null, null, 'disk-slow', null]);
});

test('a disk that has always been slow is not hung', () => {
  const isHung = (lastSyncMs: number) =>
    new Vitals({ clock: {}, wal: { lastSyncMs, syncCount: 1 }, options }, () => 15_000).isDiskHung;
  assert.deepEqual([isHung(1), isHung(14_000)], [true, false]);
});

test('timeouts allow for a slow disk, but not for a fast or a hung one', () => {
  const allowanceMs = (lastSyncMs: number, inFlightMs: number) =>
    new Vitals({ clock: {}, wal: { lastSyncMs, syncCount: 1 }, options }, () => inFlightMs).allowanceMs;
  assert.deepEqual(
    [allowanceMs(1_000, 0), allowanceMs(1, 2_000), allowanceMs(9_000, 0)],
    [10_000, 20_000, 60_000],
  );
  assert.deepEqual([allowanceMs(100, 0), allowanceMs(1, 15_000)], [0, 0]);
});

test('a single slow sync extends the timeouts of an idle server only for a while', () => {
  const vitals = new Vitals({ clock: {}, wal: { lastSyncMs: 6_000, syncCount: 1 }, options }, () => 0);
  assert.equal(vitals.allowanceMs, 60_000);
  for (let nowMs = 0; nowMs < 35_000; nowMs += options.tickMs) vitals.tick(nowMs, 1);
  assert.equal(vitals.allowanceMs, 0);
});
