import assert from 'node:assert/strict';
import { test } from 'node:test';
import { exploreFaults } from '#test/support/verification/fault-injection.js';
import { hasBadSector, StoreUnderTest, type State } from '#test/support/storage/store/lmdb-faults.js';
import { at, bytes, snapshotOf, stage } from '#test/support/storage/store/store.js';

/** More keys than one transaction takes, so the checkpoint uses the journal. */
const many = Object.fromEntries(Array.from({ length: 1_001 }, (_, number) => [`k${number}`, 'new']));

const before: State = { index: 1, entries: { k0: 'old' }, files: { kept: 'old' } };
const after: State = { index: 2, entries: many, files: { kept: 'old and new', added: 'new' } };
const snapshot: State = { index: 9, entries: { ks: 'snapshot' }, files: {} };

/** The fatal faults: the death of the thread, and a failed sync of file data, which a second sync would not repair. */
const FATAL = /^thread |^fdatasync store\/state-1\/files\//;
/**
 * Steps whose failure need not be reported: removals, which can wait until the next start, and file writes, which the
 * checkpoint retries.
 */
const MAY_BE_SILENT = /^rmSync|\/files\//;

test('a checkpoint survives a fault at every step', () =>
  exploreFaults({
    interruptions: ['close', 'install'],
    async run(trial) {
      const subject = new StoreUnderTest(trial, 'store');
      const { store } = subject;
      const append = await subject.populate({ ...before, files: { ...before.files, removed: 'old' } });
      const install = store.beginInstall(at(snapshot.index));
      assert.equal(await stage(trial, install, snapshotOf(at(snapshot.index), snapshot.entries)), null);

      trial.begin({ close: () => subject.close(), install: () => subject.isClosing || install.commit() });
      append('kept', ' and new');
      store.files.open('added', 0)?.append(bytes('new'));
      store.files.remove('removed');
      subject.checkpoint(after);
      const retriedErrors = new Set<string>();
      await trial.until(() => {
        if (store.checkpointError !== null) retriedErrors.add(store.checkpointError.message);
        return subject.isClosing || store.durablePosition.index > before.index;
      });
      await subject.closed();
      trial.end();

      const index = await subject.verify([before, after, snapshot]);
      const failed = trial.failedStep ?? '';
      const isFatal = FATAL.test(failed) || hasBadSector(trial);
      assert.equal(subject.fatalErrors.length, isFatal ? 1 : 0, 'fatal errors');
      if (isFatal) return;
      assert.notEqual(index, before.index, 'the checkpoint completes');
      if (retriedErrors.size > 0 || !MAY_BE_SILENT.test(failed))
        assert.equal(retriedErrors.size, failed === '' ? 0 : 1, 'reports');
    },
  }));
