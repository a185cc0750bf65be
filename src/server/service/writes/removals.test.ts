import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Op } from '../../../api/ops.ts';
import { table } from '../../../api/operations.ts';
import { RELEASE } from '../../../common/releases.ts';
import { eventsCommand } from '../../../state/redis/commands/pubsub.ts';
import { commands } from '../../../state/redis/table.ts';
import { ManualClock } from '#test/support/server/protocols/text/connection.js';
import { TestService } from '#test/support/server/service/service.js';
import { open, remove, set } from '#test/support/state/kv.js';
import type { WriteOutcome } from '../requests.ts';
import { fullDiskError, mayUseReserve } from './removals.ts';

const redis = (...commands: string[]): Op => ({
  op: 'redis',
  request: { database: 0, resp: 2, commands: commands.map((command) => command.split(' ')) },
});

test('only operations that cannot add data count as removals', () => {
  for (const op of [remove('key'), redis('DEL a'), redis('ltrim list 0 1', 'XACK s g 1')])
    assert.ok(mayUseReserve(op));
  for (const op of [set('key', ''), redis('DEL a', 'SET a b'), redis('EVAL script 0')])
    assert.ok(!mayUseReserve(op));
});

test('a refused batch is retried whole only if no removal would wait with it', () => {
  assert.equal(fullDiskError([set('a', ''), set('b', '')]).retryable, true);
  assert.equal(fullDiskError([set('a', ''), remove('b')]).retryable, false);
});

test('every Redis command that a quota lets through counts as a removal, also beside reads in a block', () => {
  const lineOf = ({ name }: { name: string }): string => name.replace('|', ' ').toUpperCase();
  const reads = commands.filter(({ access, mayWrite }) => access === 'read' && mayWrite === undefined);
  for (const row of commands.filter(({ access, mayWrite }) => access === 'write' && mayWrite === undefined)) {
    assert.equal(mayUseReserve(redis(lineOf(row))), row.quotaRule === 'waived', row.name);
    // A command that deletes from its key and has no destination must be among them.
    if (row.keys.firstUse.includes('delete')) assert.notEqual(row.quotaRule, 'enforced', row.name);
  }
  assert.ok(mayUseReserve(redis(...reads.map(lineOf), 'DEL a')));
  const logged = commands.filter((row) => row.access === 'logged' && mayUseReserve(redis(lineOf(row))));
  assert.deepEqual(logged.map(lineOf), ['SCRIPT FLUSH']);
});

test('every operation counts as a removal, unless it can store a value, a counter or a lease', () => {
  const hasOwnTest = new Set(['redis', 'transaction', 'access']);
  for (const { name, fields } of table.filter((row) => !hasOwnTest.has(row.name))) {
    const op = { op: name, ...Object.fromEntries(fields.map((field) => [field.name, null])) } as Op;
    const stores = fields.some((field) => ['value', 'initial', 'owner'].includes(field.name));
    assert.equal(mayUseReserve(op), !stores, name);
  }
  assert.ok(!mayUseReserve({ op: 'visit', key: 'key', ttlMs: null, vivifyTtlMs: 1_000, recacheMs: null }));
});

test('users, roles, tokens, quotas and settings can be changed, and alarms only cleared', () => {
  const token = { action: 'add-token', user: 'ada', token: 'id', hash: '', ttlMs: 0 } as const;
  const alarm = { action: 'set-alarm', type: 'NOSPACE', member: 0 } as const;
  for (const [change, isAccepted] of [
    [{ action: 'remove-user', user: 'ada' }, true],
    [{ action: 'set-user', user: 'ada' }, true],
    [{ action: 'set-role', role: 'app', grants: { read: [], write: [], manage: [] } }, true],
    [{ action: 'switch', on: true }, true],
    [{ action: 'set-quota', prefix: '', bytes: 1 }, true],
    [{ action: 'set-settings', settings: { redisIdleMsMax: 0 } }, true],
    [{ ...alarm, on: false }, true],
    [{ ...alarm, on: true }, false],
    [{ ...token, isLogin: true }, true],
    [token, true],
  ] as const)
    assert.equal(mayUseReserve({ op: 'access', change }), isAccepted, JSON.stringify(change));
  assert.ok(mayUseReserve(redis(eventsCommand('KEA').join(' '))));
});

test('the removals of a pipeline are executed although its other writes are refused', () => {
  const clock = new ManualClock();
  const { machine } = open();
  machine.upgrade(RELEASE, 0);
  const reserve = { acceptsOnlyRemovals: false, refusal: '' };
  let index = 0;
  const service = new TestService(clock, machine, {
    reserve,
    propose: (command, _deadlineMs, done) =>
      clock.defer(() => done({ ok: true, result: machine.apply(command, 1, true, ++index) })),
  });
  const write = (...ops: Op[]): unknown => {
    const outcomes: WriteOutcome[] = [];
    service.write(ops, Infinity, (outcome) => outcomes.push(outcome));
    for (let turn = 0; turn < 100 && outcomes.length === 0; turn++) clock.advance(1);
    const [outcome = assert.fail('the service calls back')] = outcomes;
    if (!outcome.ok) return outcome.error.code;
    return outcome.results.map(({ status }, at) => outcome.refusals?.get(at)?.code ?? status);
  };
  write(set('a', ''), set('b', ''));
  reserve.acceptsOnlyRemovals = true;
  assert.deepEqual(write(remove('a'), set('c', ''), remove('b')), ['deleted', 'NO_SPACE', 'deleted']);
  assert.equal(write(set('c', ''), set('d', '')), 'NO_SPACE');

  reserve.refusal = 'not even removals fit';
  const messages: string[] = [];
  service.write([set('c', '')], Infinity, (outcome) => outcome.ok || messages.push(outcome.error.message));
  clock.advance(100);
  assert.deepEqual(messages, [reserve.refusal], 'the error does not advise a removal that would be refused');
});
