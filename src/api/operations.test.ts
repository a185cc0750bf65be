import assert from 'node:assert/strict';
import { test } from 'node:test';
import { OLDEST_RELEASE, RELEASE } from '../common/releases.ts';
import { checkSaved, Client, open, run, set } from '#test/support/state/kv.js';
import { tooNew } from './operations.ts';
import type { Op } from './ops.ts';

const newer: Op = { op: 'access', change: { action: 'set-settings', settings: { redisRdbVersion: 9 } } };
const older: Op = { op: 'access', change: { action: 'set-settings', settings: { redisDatabases: 9 } } };

test('an operation newer than the cluster version is rejected before it is proposed, with upgrade instructions', () => {
  assert.equal(tooNew([set('a', '1'), older], OLDEST_RELEASE), null);
  assert.equal(tooNew([set('a', '1'), newer], RELEASE), null);
  const refusal = tooNew([set('a', '1'), newer], OLDEST_RELEASE);
  assert.deepEqual(
    [refusal?.code, refusal?.outcome, refusal?.retryable],
    ['UNSUPPORTED_VERSION', 'not-applied', false],
  );
  assert.match(
    refusal?.message ?? '',
    /cluster version is 6, .*setting.* 0\.7\.0 or newer, run kvraft upgrade/,
  );
});

test('a logged batch with an operation newer than the cluster version has no effect, as on older servers', () => {
  const opened = open({ sessionTtlMs: 1e9 });
  const { machine } = opened;
  const client = new Client(machine);
  client.do(0, set('a', 'old', { flags: 5 }));
  const before = machine.stateHash();
  const batch = { command: 'batch', session: client.session, number: 2, lowest: 1, atomic: false } as const;
  assert.deepEqual(run(machine, { ...batch, ops: [set('b', '1'), newer] }, 0), { status: 'malformed' });
  assert.equal(machine.stateHash(), before);
  machine.upgrade(RELEASE, 0);
  const reply = run(machine, { ...batch, ops: [newer] }, 0);
  assert(reply.status === 'ok');
  assert.equal(machine.settings.redisRdbVersion, 9);
  checkSaved(opened);
});
