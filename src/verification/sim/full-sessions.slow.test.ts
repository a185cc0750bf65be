import assert from 'node:assert/strict';
import { test } from 'node:test';
import { soak } from '#test/support/full.js';
import { runSeeds } from '#test/support/verification/sim/run-seeds.js';
import { KvStateMachine } from '../../state/machine.ts';
import { Txn } from '../../state/txn/txn.ts';
import { runPrimaryBackupWorld } from './primary-backup/world.ts';
import { runWorld } from './world.ts';

const SEEDS = soak ? 100 : 8;
/** A few ordinary replies fill a session, so that servers acknowledge them at once and checkpoints wait for that. */
const world = { mixesReleases: false, kvLimits: { sessionReplyBytesMax: 200 } };

for (const [engine, run] of Object.entries({ Raft: runWorld, 'primary-backup': runPrimaryBackupWorld }))
  test(`full sessions neither lose a reply nor stop the writes with the ${engine} engine`, (context) => {
    const { mock } = context.mock.method(KvStateMachine.prototype, 'isSessionFull');
    // The same limit applies to the reply of one batch, and the simulated clients do not expect to exceed it.
    const fitsReply = context.mock.method(Txn.prototype, 'fitsReply', () => true);
    let acknowledged = 0;
    const runAndCount = (seed: number) => {
      const result = run(seed, { world });
      acknowledged += mock.calls.filter((call) => call.result).length;
      mock.resetCalls();
      fitsReply.mock.resetCalls();
      return result;
    };
    runSeeds(SEEDS, runAndCount, () => assert.ok(acknowledged > SEEDS, `only ${acknowledged} were full`));
  });
