import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'node:test';
import { root } from '../support/root.ts';
import { programFile, programNames, whyWithout } from '../support/programs.ts';

for (const name of programNames) {
  test(`${name} is there for the tests that run it`, { skip: whyWithout(name) }, () => {
    execFileSync(programFile(name), [name === 'nginx' ? '-h' : '--help'], { stdio: 'ignore' });
  });
}

test('the installer knows the same programs', () => {
  const installer = join(root, 'test', 'programs', 'install.mjs');
  const { status, stderr } = spawnSync(process.execPath, [installer, 'nothing'], { encoding: 'utf8' });
  assert.equal(status, 2);
  const known = stderr.replace('nothing is none of ', '').trim().split(', ');
  assert.deepEqual(known.toSorted(), [...programNames].toSorted());
});
