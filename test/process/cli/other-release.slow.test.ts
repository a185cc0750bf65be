import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { DRAFT, needFor, RELEASE, type ReleaseNeed } from '#dist/common/releases.js';
import { SLOTS_FILE } from '#dist/storage/wal/hard-state-slots.js';
import { kvraft, type CommandResult } from '../../support/command.ts';

/** Runs the inspection commands on a data directory whose log and state this build considers damaged. */
async function inspect(t: TestContext, identity: string): Promise<CommandResult[]> {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  t.after(() => rmSync(directory, { recursive: true, force: true }));
  const log = join(directory, 'log');
  mkdirSync(log);
  mkdirSync(join(directory, 'state'));
  writeFileSync(join(log, SLOTS_FILE), 'an unknown format');
  writeFileSync(join(directory, 'identity.json'), identity);
  return Promise.all([
    kvraft('check-store', directory),
    kvraft('wal', 'dump', directory),
    kvraft('wal', 'dump', log),
  ]);
}

const identityOf = (needs: ReleaseNeed): string =>
  JSON.stringify({
    ...{ format: 2, needs, serverId: 0, generation: 0, incarnation: '0'.repeat(16) },
    ...{ clusterId: '', foundingServers: [0], logCreated: true, pins: {} },
  });

test('check-store and wal dump refuse another draft or a newer release instead of reporting damage', async (t) => {
  for (const [needs, message] of [
    [{ ...needFor(RELEASE), draft: DRAFT + 1 }, new RegExp(`holds data of draft ${DRAFT + 1} of release`)],
    [{ release: RELEASE + 1, version: '99.0.0' }, /run version 99\.0\.0 or newer/],
  ] as const) {
    for (const { code, stdout, stderr } of await inspect(t, identityOf(needs))) {
      assert.match(stderr, message);
      assert.deepEqual({ code, stdout }, { code: 4, stdout: '' });
    }
  }
});

test('check-store and wal dump inspect a supported release, and a directory with a damaged identity', async (t) => {
  for (const identity of [identityOf(needFor(RELEASE)), '{']) {
    for (const { code, stdout, stderr } of await inspect(t, identity)) {
      assert.equal(code, 3, stdout + stderr);
      assert.doesNotMatch(stderr, /identity\.json/);
    }
  }
});
