import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RELEASE } from '../common/releases.ts';
import { bytes, checkSaved, Client, open, run, set, textOf } from '#test/support/state/kv.js';
import { table, tooNew } from './operations.ts';
import type { Op } from './ops.ts';

const getset: Op = { op: 'getset', key: 'a', value: bytes('new') };

test('an operation newer than the cluster version is rejected before it is proposed, with upgrade instructions', () => {
  assert.equal(tooNew([set('a', '1')], 1), null);
  assert.equal(tooNew([set('a', '1'), getset], 2), null);
  const refusal = tooNew([set('a', '1'), getset], 1);
  assert.deepEqual(
    [refusal?.code, refusal?.outcome, refusal?.retryable],
    ['UNSUPPORTED_VERSION', 'not-applied', false],
  );
  assert.match(
    refusal?.message ?? '',
    /cluster version is 1, .*getset.* 0\.2\.0 or newer, run kvraft upgrade/,
  );
});

test('a logged batch with an operation newer than the cluster version has no effect, as on older servers', () => {
  const opened = open({ sessionTtlMs: 1e9 });
  const { machine } = opened;
  const client = new Client(machine);
  client.do(0, set('a', 'old', { flags: 5 }));
  const before = machine.stateHash();
  const batch = { command: 'batch', session: client.session, number: 2, lowest: 1, atomic: false } as const;
  assert.deepEqual(run(machine, { ...batch, ops: [set('b', '1'), getset] }, 0), { status: 'malformed' });
  assert.equal(machine.stateHash(), before);
  machine.upgrade(RELEASE, 0);
  const reply = run(machine, { ...batch, ops: [getset] }, 0);
  assert(reply.status === 'ok');
  assert.equal(Buffer.from(reply.results[0]?.value ?? []).toString(), 'old');
  assert.equal(textOf(machine, 'a'), 'new');
  checkSaved(opened);
});

test('no operation requires a future release', () => {
  for (const { name, release } of table) assert(release >= 1 && release <= RELEASE, name);
});
