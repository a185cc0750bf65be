import assert from 'node:assert/strict';
import { test } from 'node:test';
import { accessSabotages } from './access-sabotage.test-support.ts';
import { backupSabotages } from './backup-sabotage.test-support.ts';
import { diskSabotages } from './disk-sabotage.test-support.ts';
import { raftSabotages } from './raft-sabotage.test-support.ts';
import { redisSabotages } from './redis-sabotage.test-support.ts';
import { releaseSabotages } from './release-sabotage.test-support.ts';
import { find, play } from './sabotage.test-support.ts';
import { transactionSabotages } from './transaction-sabotage.test-support.ts';
import { watchSabotages } from './watch-sabotage.test-support.ts';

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
