import assert from 'node:assert/strict';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { findOwnBackup, noteBackupLocation } from './own-backup.ts';

const { signal } = new AbortController();
const reported = (location: string) => ({ backupReport: { period: { fromMs: 0, location } } });

function contextOf(t: TestContext): string {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  t.after(() => rmSync(directory, { recursive: true }));
  return directory;
}

test('a reported location is used only if it has plain characters, and is quoted otherwise', async (t) => {
  const options = { context: contextOf(t) };
  for (const location of ['s3://bucket/a-b_c.d/', 'ssh://ada@[::1]/absent/kvraft-backups/']) {
    assert.equal(noteBackupLocation(reported(location), options), location);
    assert.equal(await findOwnBackup(null, options, signal), location);
  }
  for (const [location, shown] of [
    ['/a; false', "'/a; false'"],
    ['/[ab]', "'/[ab]'"],
    ['ssh://[::1]/$(false)', "'ssh://[::1]/$(false)'"],
    ['s3://bucket/a\nb', String.raw`'s3://bucket/a\nb'`],
  ] as const) {
    assert.equal(noteBackupLocation(reported(location), options), shown);
    await assert.rejects(findOwnBackup(null, options, signal), ({ message }: Error) =>
      message.endsWith(`specify ${shown}`),
    );
  }
});

test('a dry run does not store the location', (t) => {
  const context = contextOf(t);
  noteBackupLocation(reported('/backups'), { context, dryRun: true });
  assert.deepEqual(readdirSync(context), []);
});
