import assert from 'node:assert/strict';
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { backupName, removeSurplus, surplus, timeOf } from './schedule.ts';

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

test('retention removes only scheduled backups', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  try {
    for (const name of [...hourly(3), 'mine.kvb', 'a.txt']) writeFileSync(join(directory, name), '');
    await removeSurplus(directory, 1, 0);
    assert.deepEqual(readdirSync(directory).sort(), ['a.txt', hourly(3)[2], 'mine.kvb'].sort());
  } finally {
    rmSync(directory, { recursive: true });
  }
});
