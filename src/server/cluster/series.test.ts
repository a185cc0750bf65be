import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Durations, durationPercentile } from '../../base/durations.ts';
import { SimProcess } from '../../verification/sim/process.ts';
import { Scheduler } from '../../verification/sim/scheduler.ts';
import { pointsSince, SeriesLog, type Counts } from './series.ts';

const WALL_MS = 5_000_000;

function server() {
  const scheduler = new Scheduler();
  const process = new SimProcess(scheduler, { rate: 1, wallOffsetMs: WALL_MS }, (callback) => callback());
  const counts = {
    changes: 0,
    reads: 0,
    termCount: 1,
    connections: 3,
    memoryBytes: 4,
    diskBytes: 5,
    writeDurations: new Durations(),
    readDurations: new Durations(),
    syncDurations: new Durations(),
  } satisfies Counts;
  return { scheduler, process, counts, log: new SeriesLog(process.clock, () => ({ ...counts })) };
}

test('each sample covers the preceding ten seconds', () => {
  const { scheduler, counts, log } = server();
  // Changes replayed at startup do not count as current activity.
  counts.changes = 1_000_000;
  counts.termCount = 2;
  scheduler.runFor(10_000);
  for (const rate of [10, 0, 30]) {
    counts.changes += rate * 10;
    counts.reads += rate * 20;
    for (let i = 0; i < rate; i++) counts.writeDurations.add(4);
    scheduler.runFor(10_000);
  }
  counts.termCount = 3;
  scheduler.runFor(15_000);
  const { everyMs, fromMs, series } = pointsSince(log.hour, 0);
  assert.equal(everyMs, 10_000);
  assert.equal(fromMs, WALL_MS + 10_000);
  assert.deepEqual(series.writes, [null, 10, 0, 30, 0]);
  assert.deepEqual(series.reads, [0, 20, 0, 60, 0]);
  assert.deepEqual(series.elections, [0, 0, 0, 0, 1]);
  assert.deepEqual(series.writeP50Ms, [null, 3.75, null, 3.75, null]);
  assert.deepEqual(series.connections, [3, 3, 3, 3, 3]);
  // A client that has seen the fourth sample gets only the fifth.
  const later = pointsSince(log.hour, fromMs + 3 * everyMs + 30);
  assert.deepEqual([later.fromMs, later.series.elections], [WALL_MS + 50_000, [1]]);
  assert.deepEqual(pointsSince(log.hour, later.fromMs).series.writes, []);
});

test('a paused process leaves gaps in the series', () => {
  const { scheduler, process, log } = server();
  scheduler.runFor(10_000);
  process.pause(35_000);
  scheduler.runFor(40_000);
  assert.deepEqual(log.hour.series.connections, [3, null, null, 3, 3]);
});

test('only the last hour of samples is kept', () => {
  const { scheduler, counts, log } = server();
  for (let point = 1; point <= 400; point++) {
    counts.connections = point;
    scheduler.runFor(10_000);
  }
  const { connections } = log.hour.series;
  assert.deepEqual([connections.length, connections[0], connections.at(-1)], [360, 41, 400]);
});

test('percentiles are as precise as the histogram buckets', () => {
  const durations = new Durations();
  for (let ms = 1; ms <= 100; ms++) durations.add(ms);
  assert.equal(durationPercentile(durations.counts, 0.5), 50);
  assert.ok(Math.abs(durationPercentile(durations.counts, 0.99) - 99) < 1);
  durations.add(1e9);
  assert.equal(durationPercentile(durations.counts, 1), 30_000);
  assert.ok(Number.isNaN(durationPercentile(new Durations().counts, 0.5)));
});
