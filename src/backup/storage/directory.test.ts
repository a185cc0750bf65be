import assert from 'node:assert/strict';
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { exploreFaults } from '#test/support/verification/fault-injection.js';
import { DirectoryStorage } from './directory.ts';

test('a backup file is the old or the complete new one after a fault at every step', () =>
  exploreFaults({
    interruptions: ['abort'],
    async run(trial) {
      const file = `${trial.folder}/backup.kvb`;
      fs.writeFileSync(file, 'old');
      const aborting = new AbortController();
      let failure: unknown = null;
      async function* chunks(): AsyncGenerator<Buffer> {
        for (const text of ['ne', 'w']) {
          yield Buffer.from(text);
          aborting.signal.throwIfAborted();
        }
      }

      trial.begin({ abort: () => aborting.abort() });
      try {
        await new DirectoryStorage(trial.folder).write('backup.kvb', chunks());
      } catch (error) {
        failure = error;
      }
      trial.end();

      assert.deepEqual(fs.readdirSync(trial.folder), ['backup.kvb']);
      // The directory is synced after the rename.
      const isRenamed = failure === null || /^\w+Sync \. /.test(trial.failedStep ?? '');
      assert.equal(fs.readFileSync(file, 'utf8'), isRenamed ? 'new' : 'old');
      if (trial.failedStep !== null) assert.match(String(failure), /injected/);
      else if (trial.interruption === null) assert.equal(failure, null);
    },
  }));

test('a removal accepts a missing file, and reports why a protected one cannot be deleted', async (t) => {
  const directory = fs.mkdtempSync(join(tmpdir(), 'kvraft-'));
  t.after(() => {
    t.mock.restoreAll();
    syncBuiltinESMExports();
    fs.rmSync(directory, { recursive: true });
  });
  const storage = new DirectoryStorage(directory);
  await storage.remove('missing');
  fs.writeFileSync(join(directory, 'immutable'), '');
  const refusal = Object.assign(new Error('operation not permitted'), { code: 'EPERM' });
  t.mock.method(fs.promises, 'unlink', () => Promise.reject(refusal));
  syncBuiltinESMExports();
  await assert.rejects(storage.remove('immutable'), refusal);
});
