import assert from 'node:assert/strict';
import { test } from 'node:test';
import { soak } from '#test/support/full.js';
import { runSeeds } from '#test/support/verification/sim/run-seeds.js';
import { ReplySpace } from '../../state/sessions/reply-pools.ts';
import { Sessions } from '../../state/sessions/sessions.ts';
import { runPrimaryBackupWorld } from './primary-backup/world.ts';
import type { WorldOptions } from './world-options.ts';
import { runWorld } from './world.ts';

const SEEDS = soak ? 100 : 12;

/** Only the reply to a single operation is small, a few replies fill each pool, and a short outage makes a client overdue. */
const world: Partial<WorldOptions> = {
  typedClients: 3,
  kvLimits: { pooledReplyBytesMax: [300, 330], replyPoolBytes: [2_400, 700, 800], replySparedMs: 100 },
};

for (const [engine, run] of Object.entries({ Raft: runWorld, 'primary-backup': runPrimaryBackupWorld }))
  test(`writes run once and continue while replies exceed their space with the ${engine} engine`, (context) => {
    const admit = context.mock.method(Sessions.prototype, 'admit').mock;
    const allows = context.mock.method(ReplySpace.prototype, 'allows').mock;
    const counts = { lost: 0, full: 0, deferred: 0 };
    const runAndCount = (seed: number) => {
      const result = run(seed, { world });
      counts.lost += admit.calls.filter((call) => call.result?.verdict === 'results-lost').length;
      counts.full += admit.calls.filter((call) => call.result?.verdict === 'window-full').length;
      counts.deferred += allows.calls.filter((call) => call.result === false).length;
      admit.resetCalls();
      allows.resetCalls();
      return result;
    };
    runSeeds(SEEDS, runAndCount, () => assert.ok(!Object.values(counts).includes(0), JSON.stringify(counts)));
  });
