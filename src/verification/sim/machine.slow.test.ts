import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KvraftError } from '../../common/errors.ts';
import { Stage } from './scenarios/stage.ts';

/** Returns a single-server cluster that has run out of disk space and then been given more. */
function afterFullDisk(): Stage {
  const stage = new Stage(1, { servers: 1 });
  stage.startAll();
  const server = stage.leader();
  server.disk.capacityBytes = 0;
  for (let i = 0; server.disk.counts.noSpace === 0; i++)
    stage.clients.call('c', server, { kind: 'append', key: `k${i}`, value: 'x'.repeat(1_000) });
  server.disk.capacityBytes = Infinity;
  return stage;
}

test('an exit caused by an injected disk fault does not fail the simulation', () => {
  const stage = afterFullDisk();
  const server = stage.leader();
  server.disk.faults.syncErrorChance = 1;
  stage.clients.send('c', server, { kind: 'append', key: 'k', value: 'x' }, () => undefined);
  stage.until('the server exits', () => !server.isUp);
});

test('an unrelated exit after a disk fault fails the simulation', () => {
  const stage = afterFullDisk();
  const die = (): never => {
    throw new KvraftError('STORE_DAMAGED', 'the state is not what it was');
  };
  assert.throws(
    () => stage.leader().run(die),
    /^SimFailure: server 0 died although no fault was injected: the state is not what it was$/,
  );
});
