import assert from 'node:assert/strict';
import { test } from 'node:test';
import { limits } from '../../../common/limits.ts';
import { AccessScript, known } from '#test/support/state/access/access-script.js';
import { RpcBench } from '#test/support/server/protocols/rpc/connection.js';

test('a restore is refused if its user loses the permission before it is committed', () => {
  const bench = new RpcBench();
  const { machine } = bench.replicator;
  const script = new AccessScript(machine);
  script.change(
    { action: 'set-user', user: 'ada', roles: ['admin'], password: known('secret') },
    { action: 'set-user', user: 'eve', roles: ['admin'], password: known('word') },
    { action: 'switch', on: true },
  );
  const client = bench.client();
  client.greet();
  client.ask({ type: 'login', user: 'eve', password: 'word' });
  for (let turn = 0; turn < 5; turn++) bench.answer();
  client.stream.payloads.splice(0);
  const begin = (attempt: number): void => {
    client.ask({ type: 'restore-begin', backup: 'ab'.repeat(16), attempt, version: 9, logTimeMs: 0 });
  };

  begin(1);
  script.change({ action: 'set-role', role: 'other', grants: { read: [], write: [], manage: [] } });
  bench.answer();
  bench.answer();
  assert.equal(client.takeCode(), 'ok', 'an unrelated access change does not affect the request');
  assert.equal(machine.isHalfRestored, true);
  client.ask({ type: 'restore-drop' });
  bench.answer();
  assert.equal(client.takeCode(), 'ok');

  begin(2);
  script.change({ action: 'set-user', user: 'eve', roles: [] });
  for (let turn = 0; turn < 3; turn++) bench.answer();
  assert.equal(client.takeCode(), 'PERMISSION_DENIED');
  assert.equal(machine.isHalfRestored, false);
});

test('a restore cannot raise the version so far that later changes would share one', () => {
  const bench = new RpcBench();
  bench.replicator.rise();
  const client = bench.client();
  client.greet();
  client.stream.payloads.splice(0);
  const version = limits.restoredVersionMax + 1;
  for (const [request, code] of [
    [{ type: 'raise-versions', above: version }, 'INVALID_ARGUMENT'],
    [
      { type: 'restore-begin', backup: 'ab'.repeat(16), attempt: 1, version, logTimeMs: 0 },
      'INVALID_ARGUMENT',
    ],
    [{ type: 'raise-versions', above: version - 1 }, 'ok'],
  ] as const) {
    client.ask(request);
    for (let turn = 0; turn < 3; turn++) bench.answer();
    assert.equal(client.takeCode(), code);
  }
  assert.equal(bench.replicator.machine.version, limits.restoredVersionMax);
});

test('a server accepts the highest version that kvraft 0.2.0 restores to', () => {
  const bench = new RpcBench();
  bench.replicator.rise();
  const client = bench.client();
  client.greet();
  client.stream.payloads.splice(0);
  client.ask({ type: 'raise-versions', above: Number.MAX_SAFE_INTEGER - 2 ** 40 });
  for (let turn = 0; turn < 3; turn++) bench.answer();
  assert.equal(client.takeCode(), 'ok');
});
