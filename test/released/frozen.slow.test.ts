import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { OLDEST_RELEASE } from '#dist/common/releases.js';
import { FROZEN_SHA256 } from '#dist/state/frozen/program.js';
import { finalReleases, whyNotBuildable } from '../support/released.ts';
import { root } from '../support/root.ts';

const { commit } = finalReleases.find(({ release }) => release === OLDEST_RELEASE)!;

test('the frozen state machine is what its commit builds', { skip: whyNotBuildable(commit) }, async () => {
  const { stdout } = await promisify(execFile)(process.execPath, ['scripts/freeze.mjs', '--check'], {
    cwd: root,
  });
  assert.equal(stdout.trim(), FROZEN_SHA256);
});
