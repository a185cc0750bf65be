import assert from 'node:assert/strict';
import fs from 'node:fs';
import { test } from 'node:test';
import { exploreFaults } from '#test/support/verification/fault-injection.js';
import type { ClientSession } from '../client/session.ts';
import { targetOf } from './target.ts';

test('a backup file is the old or the complete new one after a fault at every step', () =>
  exploreFaults({
    interruptions: ['abort'],
    async run(trial) {
      const file = `${trial.folder}/backup.kvb`;
      fs.writeFileSync(file, 'old');
      const target = targetOf(file, {} as ClientSession);
      const write = (text: string) => () => target.write(Buffer.from(text));
      const begin = () => target.begin();
      const aborting = new AbortController();
      let failure: unknown = null;

      trial.begin({ abort: () => aborting.abort() });
      try {
        for (const call of [
          begin,
          write('from a lost server'),
          begin,
          write('ne'),
          write('w'),
          () => target.finish(),
        ]) {
          aborting.signal.throwIfAborted();
          await call();
        }
      } catch (error) {
        failure = error;
        await target.discard();
      }
      trial.end();

      assert.deepEqual(fs.readdirSync(trial.folder), ['backup.kvb']);
      // The directory is synced after the rename.
      const isRenamed = failure === null || /^\w+Sync \. /.test(trial.failedStep ?? '');
      assert.equal(fs.readFileSync(file, 'utf8'), isRenamed ? 'new' : 'old');
      // The first close is that of the abandoned attempt.
      if (![null, 'close backup.kvb.partial #1'].includes(trial.failedStep))
        assert.match(String(failure), /injected/);
      else if (trial.interruption === null) assert.equal(failure, null);
    },
  }));
