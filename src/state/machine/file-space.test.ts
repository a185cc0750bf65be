import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkSaved, Client, expire, open, remove, set } from '#test/support/state/kv.js';
import { RELEASE } from '../../common/releases.ts';
import { decodeCommand, encodeCommand } from '../commands.ts';
import type { KvStateMachine } from './machine.ts';

function maintain(machine: KvStateMachine, nowMs: number): void {
  while ((machine.nextDeadlineMs() ?? Infinity) <= nowMs) expire(machine, nowMs);
}

test('only the log decides whether writes that add data are refused, and a restart keeps that', () => {
  const opened = open();
  const { machine } = opened;
  machine.upgrade(RELEASE, 0);
  const client = new Client(machine);
  machine.space.report('nearly-full', 'nearly-full');
  assert.equal(client.do(1, set('key', 'value')).status, 'ok');
  maintain(machine, 2);
  machine.space.report('ample', 'ample');
  const ops = [
    set('new', ''),
    set('key', 'VALUE'),
    set('key', 'less'),
    { op: 'touch', key: 'key', ttlMs: 1_000 },
    remove('key'),
  ] as const;
  const statuses = ops.map((op) => client.do(3, op).status);
  assert.deepEqual(statuses, ['no-space', 'no-space', 'ok', 'ok', 'deleted']);
  checkSaved(opened);
  const restarted = open({}, opened.storage).machine;
  assert(restarted.isNearlyFull);
  assert.equal(restarted.stateHash(), machine.stateHash());
  maintain(machine, 4);
  assert.equal(client.do(5, set('new', '')).status, 'ok');
});

test('the flag of a nearly full disk survives its encoding', () => {
  for (const more of [{}, { scans: false, oldest: 1, purges: 2, oldestRedis: 3 }] as const) {
    const command = { command: 'expire', isNearlyFull: false, ...more } as const;
    assert.deepEqual(decodeCommand(encodeCommand(command)), command);
  }
});

test('while space is short, even the history of the last change is dropped, but not at once', () => {
  const opened = open({ eagerKeysMax: 1 });
  const { machine } = opened;
  machine.upgrade(RELEASE, 0);
  const client = new Client(machine);
  const value = 'v'.repeat(256 * 1024);
  for (let at = 0; at < 32; at++) client.do(1, set(`key-${at}`, value));
  checkSaved(opened);
  machine.space.report('short', 'short');
  client.do(10, { op: 'flush' });
  maintain(machine, 500);
  assert.notEqual(machine.past.changes(machine.version, 1, Infinity, { withPrevious: true }), 'compacted');
  maintain(machine, 2_000);
  machine.space.reclaim(false);
  checkSaved(opened);
  assert(machine.space.bytesInUse < 3 * 1024 * 1024, `${machine.space.bytesInUse} bytes are in use`);
  assert.equal(machine.get('key-0', { at: machine.version }), undefined);
  const { version } = client.do(2_001, set('new', 'value'));
  assert.deepEqual(machine.past.changedKeys(version), ['new']);
});

test('a server that drops its history keeps the state of the others, also across a restart', () => {
  const [opened, other] = [open(), open()];
  for (const { machine } of [opened, other]) {
    machine.upgrade(RELEASE, 0);
    const client = new Client(machine);
    for (let at = 0; at < 8; at++) client.do(1, set('key', `${at}`));
    if (machine === opened.machine) machine.space.shed();
    client.do(2, set('key', 'last'));
  }
  assert.equal(opened.machine.past.changes(2, 1, Infinity), 'compacted');
  assert.notEqual(other.machine.past.changes(2, 1, Infinity), 'compacted');
  checkSaved(opened);
  assert.equal(open({}, opened.storage).machine.stateHash(), other.machine.stateHash());
});
