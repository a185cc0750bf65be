import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Command } from '../../support/command.ts';

test('soak summarizes the results of many seeds', async () => {
  using soak = new Command('soak', '--seeds', '6', '--first-seed', '4', '--workers', '2');
  const { code, stdout } = await soak.ended(300_000);
  assert.equal(code, 0, stdout);
  assert.match(stdout, /^starting at seed 4, 2 workers$/m);
  assert.match(stdout, /^6 seeds \(4 to 9\) in .* minutes, 0 failures$/m);
  assert.match(stdout, /^1 run of 1 scenario,/m);
  assert.match(stdout, /operations checked: [1-9]/);
  assert.match(stdout, /faults: .*crash \d/);
});
