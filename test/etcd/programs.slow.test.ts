import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'node:test';
import { root } from '../support/root.ts';
import { programFile, programNames, whyWithout } from '../support/programs.ts';

for (const name of programNames) {
  test(`${name} is installed and runs`, { skip: whyWithout(name) }, () => {
    execFileSync(programFile(name), [name === 'nginx' ? '-h' : '--help'], { stdio: 'ignore' });
  });
}

test('the installer and the tests list the same programs', () => {
  const installer = join(root, 'test', 'programs', 'install.mjs');
  const { status, stderr } = spawnSync(process.execPath, [installer, 'nothing'], { encoding: 'utf8' });
  assert.equal(status, 2);
  const known = stderr.replace('unknown program nothing; expected one of ', '').trim().split(', ');
  assert.deepEqual(known.toSorted(), [...programNames].toSorted());
});
