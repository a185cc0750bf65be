import assert from 'node:assert/strict';
import { test } from 'node:test';
import { find, play } from '#test/support/verification/sim/sabotage/sabotage.js';
import { primaryBackupSabotages } from '#test/support/verification/sim/primary-backup/sabotages.js';

for (const sabotage of primaryBackupSabotages) {
  const { name, seedsMax } = sabotage;
  test(`detected within ${seedsMax} seeds: ${name}`, (context) => {
    const found = find(sabotage);
    assert.ok(found !== null, 'the simulator did not detect the bug');
    context.diagnostic(`seed ${found.seed}: ${found.failure}`);
    assert.equal(play(sabotage, found.seed), null, 'the same seed passes without the bug');
  });
}
