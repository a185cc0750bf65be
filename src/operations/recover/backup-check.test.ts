import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { objectName } from '../../backup/archive/timelines.ts';
import type { Survivor } from '../../server/recovery/survivor.ts';
import { checkBackup } from './backup-check.ts';

test('a survivor has the writes of the backup only if its log reaches their index and their term', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const store = (index: number, term: number, version: number, after: number | null): string => {
    const name = objectName(
      { clusterId: 'a', timeline: '00000000' },
      { index, term, version, timeMs: index },
      after,
      false,
    );
    writeFileSync(join(directory, name), '');
    return join(directory, name);
  };
  const file = store(100, 3, 5, null);
  store(110, 4, 9, 100);
  store(115, 4, 9, 110);
  const check = async (lastIndex: number, lastTerm: number, backupLocation = directory): Promise<string> =>
    (
      await checkBackup({ clusterId: 'a', lastIndex, lastTerm, version: 5, backupLocation } as Survivor, {})
    ).join();
  assert.match(await check(115, 4), /has all writes that the backup has/);
  assert.match(await check(112, 4), /change no key/);
  await assert.rejects(check(105, 4), /--ignore-backup/);
  await assert.rejects(check(120, 3), /--ignore-backup/);
  for (const unreadable of ['', 's3://bucket/', join(file, 'below')])
    assert.match(await check(105, 4, unreadable), /was not compared/);
});
