import assert from 'node:assert/strict';
import { test } from 'node:test';
import { accessSabotages } from '#test/support/verification/sim/sabotage/access-sabotage.js';
import { backupSabotages } from '#test/support/verification/sim/sabotage/backup-sabotage.js';
import { diskSabotages } from '#test/support/verification/sim/sabotage/disk-sabotage.js';
import { raftSabotages } from '#test/support/verification/sim/sabotage/raft-sabotage.js';
import { redisSabotages } from '#test/support/verification/sim/sabotage/redis-sabotage.js';
import { releaseSabotages } from '#test/support/verification/sim/sabotage/release-sabotage.js';
import { find, play } from '#test/support/verification/sim/sabotage/sabotage.js';
import { transactionSabotages } from '#test/support/verification/sim/sabotage/transaction-sabotage.js';
import { watchSabotages } from '#test/support/verification/sim/sabotage/watch-sabotage.js';

const sabotages = [
  ...diskSabotages,
  ...raftSabotages,
  ...watchSabotages,
  ...releaseSabotages,
  ...accessSabotages,
  ...backupSabotages,
  ...transactionSabotages,
  ...redisSabotages,
];

for (const sabotage of sabotages) {
  const { name, seedsMax } = sabotage;
  test(`detected within ${seedsMax} seeds: ${name}`, (context) => {
    const found = find(sabotage);
    assert.ok(found !== null, 'the simulator did not detect the bug');
    context.diagnostic(`seed ${found.seed}: ${found.failure}`);
    assert.equal(play(sabotage, found.seed), null, 'the same seed passes without the bug');
  });
}
