import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createPrng } from '../../base/prng.ts';
import { exploreFaults } from '#test/support/verification/fault-injection.js';
import { SEGMENT_OVERHEAD_BYTES } from './disk-wal.ts';
import { nodeVfs } from './node-vfs.ts';
import { batch, entry, hardState, withEntries } from '#test/support/storage/wal/wal-bench.js';
import { openWal } from './wal.ts';

const LAST_INDEX = 7;
/** Each segment fits only one of these entries. */
const entryAt = (index: number) => entry(index, 1, `${index}`.repeat(600));
/**
 * Matches the steps that reserve the next segment. Only their failures are retried, because the log can do without that
 * segment for a while.
 */
const RESERVING = /^statfs |\.tmp |^(openSync|writev|renameSync|fdatasync) \S+\.spare /;

test('the log on real files survives a fault at every step', () =>
  exploreFaults({
    interruptions: ['close'],
    async run(trial) {
      const fatalErrors: Error[] = [];
      const spaceErrors: (Error | null)[] = [];
      const closeResults: (Error | null)[] = [];
      let isClosing = false;
      const close = (): void => {
        if (isClosing) return;
        isClosing = true;
        wal.close((error) => closeResults.push(error));
      };
      const options = {
        segmentBytes: SEGMENT_OVERHEAD_BYTES + 1_000,
        prng: createPrng(1),
        clock: trial.clock,
      };
      const open = () =>
        openWal(nodeVfs, `${trial.folder}/log`, options, {
          onFatal: (error) => {
            fatalErrors.push(error);
            close();
          },
          onSpace: (error) => spaceErrors.push(error),
        });
      const { wal } = open();
      let acknowledged = 0;
      const append = (index: number): Promise<void> => {
        wal.append(batch([entryAt(index)], hardState(1)), () => {
          assert.deepEqual(fatalErrors, [], 'nothing is acknowledged after a failure');
          acknowledged = index;
        });
        return trial.until(() => isClosing || acknowledged === index);
      };
      for (let index = 1; index <= 4; index++) await append(index);

      trial.begin({ close });
      // Two segments become spares, and the third is freed.
      wal.compact(3, 1);
      for (let index = 5; index <= LAST_INDEX && !isClosing; index++) await append(index);
      close();
      await trial.until(() => closeResults.length > 0);
      trial.end();

      const failed = trial.failedStep;
      assert.deepEqual(closeResults, [fatalErrors[0] ?? null]);
      const reports = fatalErrors.length + spaceErrors.filter((error) => error !== null).length;
      assert.ok(reports <= (failed === null ? 0 : 1), `${reports} reports`);
      if (failed !== null && RESERVING.test(failed)) assert.deepEqual(fatalErrors, []);
      if (failed !== null && /^(writev|fdatasync) log\/(hard-state|\d+\.\w+) /.test(failed))
        assert.equal(fatalErrors.length, 1);
      if (fatalErrors.length === 0 && trial.interruption === null) assert.equal(acknowledged, LAST_INDEX);
      const reopened = open();
      const { baseIndex, entries } = withEntries({ ...reopened, entries: reopened.wal.entries });
      assert.ok(
        [0, 3].includes(baseIndex) && baseIndex + entries.length >= acknowledged,
        'no acknowledged entry is lost',
      );
      for (const [at, { data }] of entries.entries())
        assert.equal(Buffer.compare(data, entryAt(baseIndex + 1 + at).data), 0);
      await new Promise((resolve) => reopened.wal.close(resolve));
    },
  }));
