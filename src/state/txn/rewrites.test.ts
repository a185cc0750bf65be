import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeCommand } from '../commands.ts';
import { append, cas, Client, open, register, remove, set, textOf } from '#test/support/state/kv.js';
import type { Op } from '../../api/ops.ts';
import type { OpResult } from '../../api/replies.ts';

const limited = { longValueBytes: 100, rewrittenBytesMax: 1_000 };
const LONG = 'x'.repeat(400);

test('a log entry appends to large values up to its budget, and defers all later operations', () => {
  const { machine } = open(limited);
  const client = new Client(machine);
  client.batch(0, [set('long', LONG), set('short', 'x')]);
  const ops = [
    append('short', '1'),
    append('long', '1'),
    append('long', '2'),
    append('long', '3'),
    set('other', '1'),
  ];
  const statuses = client.batch(0, ops).map(({ status }) => status);
  assert.deepEqual(statuses, ['ok', 'ok', 'ok', 'deferred', 'deferred']);
  assert.equal(textOf(machine, 'long'), `${LONG}12`);
  assert.equal(textOf(machine, 'other'), undefined, 'a retry keeps the order of the operations');
  assert.equal(client.do(0, append('long', '3')).status, 'ok', 'the next entry has a new budget');
});

test('the commands of one entry share the budget, and only changes to large values use it', () => {
  const { machine } = open(limited);
  const session = register(machine);
  let number = 0;
  const statusOf = (op: Op, beginsEntry: boolean): string | undefined => {
    const batch = { session, number: ++number, lowest: number, atomic: false, ops: [op] };
    const reply = machine.apply(encodeCommand({ command: 'batch', ...batch }), 0, beginsEntry);
    return reply.status === 'ok' ? reply.results[0]?.status : reply.status;
  };
  statusOf(set('long', LONG.repeat(9)), true);
  assert.equal(statusOf(append('long', '1'), true), 'ok', 'the first operation is allowed at any size');
  assert.equal(statusOf(append('long', '2'), false), 'deferred');
  assert.equal(statusOf(append('short', '1'), false), 'ok');
  assert.equal(statusOf(set('short', LONG), false), 'ok', 'the cost is the size of the old value');
  assert.equal(statusOf(set('long', LONG), false), 'deferred');
  assert.equal(statusOf(set('long', LONG), true), 'ok');
  assert.equal(statusOf(append('long', '2'), true), 'ok');
  assert.equal(textOf(machine, 'long'), `${LONG}2`);
});

test('touch and visit use the budget, because a new expiry rewrites a large value', () => {
  const { machine } = open(limited);
  const client = new Client(machine);
  client.do(0, set('long', LONG));
  const touch: Op = { op: 'touch', key: 'long', ttlMs: 5 };
  const visit: Op = { op: 'visit', key: 'long', ttlMs: 5, vivifyTtlMs: null, recacheMs: null };
  const statuses = client.batch(0, [touch, visit, visit, touch]).map(({ status }) => status);
  assert.deepEqual(statuses, ['ok', 'ok', 'deferred', 'deferred']);
});

test('deleting or replacing a large value uses the budget, because the value must be read', () => {
  const { machine } = open(limited);
  const client = new Client(machine);
  const keys = Array.from({ length: 5 }, (_, i) => `long-${i}`);
  const statusesOf = (ops: Op[], atomic = false): string[] =>
    client.batch(0, ops, atomic).map(({ status }) => status);
  const fill = (): unknown => keys.map((key) => client.do(0, set(key, LONG)));
  fill();
  const removals = keys.map((key) => remove(key));
  assert.deepEqual(statusesOf(removals), ['deleted', 'deleted', 'deferred', 'deferred', 'deferred']);
  assert.deepEqual(statusesOf(removals.slice(2)), ['deleted', 'deleted', 'deferred']);
  fill();
  const replacements = keys.map((key, i) =>
    i === 0 ? cas(key, '', machine.get(key)?.version ?? 0) : set(key, ''),
  );
  assert.deepEqual(statusesOf(replacements), ['ok', 'ok', 'deferred', 'deferred', 'deferred']);
  fill();
  client.do(0, { op: 'flush' });
  const others = keys.map((key) => set(key, ''));
  assert.deepEqual(
    statusesOf(others),
    ['ok', 'ok', 'deferred', 'deferred', 'deferred'],
    'flushed records also count',
  );
  fill();
  const all = keys.map(() => 'deleted');
  assert.deepEqual(statusesOf(removals, true), all, 'an atomic batch is exempt, or it could never succeed');
});

test('an operation that writes nothing uses no budget', () => {
  const { machine } = open(limited);
  const client = new Client(machine);
  client.do(0, set('long', LONG));
  const visit: Op = { op: 'visit', key: 'long', ttlMs: null, vivifyTtlMs: null, recacheMs: null };
  const ops = [
    visit,
    append('long', '1', { version: 7 }),
    visit,
    append('long', '1'),
    visit,
    append('long', '2'),
  ];
  const statuses = client.batch(0, ops).map(({ status }) => status);
  assert.deepEqual(statuses, ['ok', 'version-mismatch', 'ok', 'ok', 'ok', 'ok']);
});

test('an atomic batch is deferred as a whole when its entry has no budget left', () => {
  const { machine } = open(limited);
  const session = register(machine);
  let number = 0;
  const batch = (ops: Op[], atomic: boolean, beginsEntry: boolean): readonly OpResult[] => {
    const command = { command: 'batch', session, number: ++number, lowest: number, atomic, ops } as const;
    const reply = machine.apply(encodeCommand(command), 0, beginsEntry);
    return reply.status === 'ok' ? reply.results : assert.fail(reply.status);
  };
  batch([set('long', LONG)], false, true);
  const ops = [set('short', '1'), append('long', '2'), append('long', '3')];
  batch([append('long', '1')], true, true);
  const DEFERRED = { status: 'deferred', version: 0 };
  assert.deepEqual(batch(ops, true, false), [DEFERRED, DEFERRED, DEFERRED]);
  assert.deepEqual([textOf(machine, 'long'), textOf(machine, 'short')], [`${LONG}1`, undefined]);
  const others = [append('long', 'x'), append('long', 'x'), append('long', 'x')];
  assert.equal(batch(others, false, true).at(-1)?.status, 'deferred');
  assert.deepEqual(
    batch(ops, true, false).map(({ status }) => status),
    ['ok', 'ok', 'ok'],
    'non-atomic batches use a separate budget',
  );
  assert.deepEqual([textOf(machine, 'long'), textOf(machine, 'short')], [`${LONG}1xx23`, '1']);
});

test('an atomic batch that exceeds the budget of a whole entry fails as too large', () => {
  const { machine } = open(limited);
  const client = new Client(machine);
  client.do(0, set('long', LONG));
  const ops = Array.from({ length: 4 }, () => append('long', 'x'));
  const statuses = client.batch(0, ops, true).map(({ status }) => status);
  assert.deepEqual(statuses, ['not-applied', 'not-applied', 'too-large', 'too-large']);
  assert.equal(textOf(machine, 'long'), LONG);
  // The limit also applies to a value that the batch itself wrote.
  client.do(0, set('long', 'short'));
  const own = [set('long', LONG), ...ops];
  assert.equal(client.batch(0, own, true).at(-1)?.status, 'too-large');
  assert.equal(textOf(machine, 'long'), 'short');
});
