import assert from 'node:assert/strict';
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { silentReporter } from '../common/reporter.ts';
import { backupName, timeOf } from './catalog.ts';
import { collect, surplus } from './collector.ts';
import { LocationWriter } from './location-writer.ts';
import { keepBackingUp } from './schedule.ts';
import { DirectoryStorage } from './storage/directory.ts';

const HOUR_MS = 3_600_000;
const START_MS = Date.parse('2026-01-30T00:00:00Z');
const hourly = (count: number): string[] =>
  Array.from({ length: count }, (_, hour) => backupName(START_MS + hour * HOUR_MS));

test("a backup's file name encodes its start time", () => {
  assert.equal(backupName(START_MS), 'kvraft-2026-01-30T00-00-00Z.kvb');
  assert.equal(timeOf(backupName(START_MS + 61_000)), START_MS + 61_000);
  assert.equal(timeOf('kvraft-2026-01-30T00-00-00Z.kvb.partial'), null);
  assert.equal(timeOf('mine.kvb'), null);
});

test('retention keeps the newest backups and the last backup of each recent day', () => {
  const names = hourly(72);
  const left = (keep: number, keepDays: number): string[] => {
    const gone = new Set(surplus(names, keep, keepDays));
    return names.filter((name) => !gone.has(name));
  };
  assert.deepEqual(left(2, 0), names.slice(-2));
  assert.deepEqual(left(2, 2), [names[47], ...names.slice(-2)]);
  assert.deepEqual(left(1, 30), [names[23], names[47], names[71]]);
  assert.deepEqual(left(100, 0), names);
});

function storageWith(context: TestContext, names: readonly string[]): DirectoryStorage {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  context.after(() => rmSync(directory, { recursive: true }));
  for (const name of names) writeFileSync(join(directory, name), '');
  return new DirectoryStorage(directory);
}

const ONE = { keep: 1, keepDays: 0 };
const at = (hour: number, kind = {}): string => backupName(START_MS + hour * HOUR_MS, kind);
const empty = (hour: number): string => at(hour, { isEmpty: true });

for (const [rule, written, kept, removed] of [
  ['removes only scheduled backups', at(2), ['mine.kvb', 'a.txt'], hourly(2)],
  ['counts encrypted and plain backups together', at(2, { isEncrypted: true }), [], hourly(2)],
  ['lets empty backups displace only empty ones', empty(3), hourly(1), [empty(2)]],
  ['keeps the new backup even if others are dated later', at(1), [at(8), at(9)], [at(0)]],
] as const) {
  test(`retention ${rule}`, async (context) => {
    const storage = storageWith(context, [written, ...kept, ...removed]);
    const retention = { ...ONE, newestMs: timeOf(written) ?? 0 };
    await collect(storage, { clusterId: 'a', retention, nowMs: START_MS, signal: context.signal });
    assert.deepEqual(readdirSync(storage.prefix).sort(), [written, ...kept].sort());
  });
}

/** Runs a schedule until it has tried one backup, which fails, and has collected the garbage. */
async function failOnce(storage: DirectoryStorage, keep: number): Promise<void> {
  const done = new AbortController();
  await keepBackingUp(new LocationWriter(storage, { encrypt: null, allowsPlaintext: false }), {
    ...{ clusterId: 'a', keep, keepDays: 0, everyMs: HOUR_MS, signal: done.signal, reporter: silentReporter },
    take: () => Promise.reject(new Error('the disk is full')),
    note: async () => done.abort(),
  });
}

test('surplus backups are removed although no new one can be stored', async (context) => {
  const storage = storageWith(context, hourly(5));
  await failOnce(storage, 2);
  assert.deepEqual(readdirSync(storage.prefix).sort(), hourly(5).slice(-2));
});

test(
  'a backup that is dated in the future does not delay the schedule',
  { timeout: 30_000 },
  async (context) => {
    const storage = storageWith(context, [backupName(Date.now() + HOUR_MS)]);
    await failOnce(storage, 1);
  },
);
