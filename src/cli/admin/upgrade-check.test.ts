import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RELEASE, versionFor } from '../../common/releases.ts';
import { programVersion } from '../../common/program-version.ts';
import type { StatusRow } from './status-rows.ts';
import { outdatedLeader } from './upgrade-check.ts';

const running = (...programs: readonly string[]): StatusRow[] =>
  programs.map((program, id) => ({ id, up: true, program }) as StatusRow);

test('an upgrade is not finished while the leader runs an older version than another member', () => {
  const older = versionFor(RELEASE - 1);
  assert.ok(outdatedLeader(RELEASE - 1, running(older, programVersion)).includes(versionFor(RELEASE)));
  assert.equal(outdatedLeader(RELEASE - 1, running(older, older)), '');
  assert.equal(outdatedLeader(RELEASE, running(programVersion, programVersion)), '');
});
