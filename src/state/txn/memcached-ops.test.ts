import assert from 'node:assert/strict';
import { test } from 'node:test';
import { EXPIRED } from '../../api/fields.ts';
import { append, bytes, cas, checkSaved, Client, expire, open, set, textOf } from '#test/support/state/kv.js';
import type { IncrementOp, InvalidateOp, VisitOp } from '../../api/ops.ts';
import { mark } from '../format/records.ts';

const visit = (key: string, more: Partial<VisitOp> = {}): VisitOp => ({
  op: 'visit',
  key,
  ttlMs: null,
  vivifyTtlMs: null,
  recacheMs: 0,
  ...more,
});
const invalidate = (key: string, more: Partial<InvalidateOp> = {}): InvalidateOp => ({
  op: 'invalidate',
  key,
  version: 0,
  ttlMs: null,
  ...more,
});
const increment = (key: string, more: Partial<IncrementOp> = {}): IncrementOp => ({
  op: 'increment',
  key,
  by: 1n,
  down: false,
  initial: null,
  ttlMs: 0,
  ...more,
});

test('a key set with an elapsed TTL is stored, but is absent for the next operation', () => {
  const { machine, storage } = open();
  const client = new Client(machine);
  const over = { ttlMs: EXPIRED };
  assert.deepEqual(client.do(70, set('a', '1', over)), { status: 'ok', version: 1 });
  assert.equal(machine.nextDeadlineMs(), 70, 'the leader expires the key before serving a read');
  assert.deepEqual(client.batch(70, [set('b', '1', over), set('b', '2', { when: 'absent' })]).at(1), {
    status: 'ok',
    version: 4,
  });
  expire(machine, 70);
  assert.equal(textOf(machine, 'a'), undefined);
  assert.equal(textOf(machine, 'b'), '2');
  checkSaved({ machine, storage });
});

test('append, prepend and increment can require a version', () => {
  const { machine } = open();
  const client = new Client(machine);
  client.batch(0, [set('a', '1'), set('a', '2')]);
  const mismatch = { status: 'version-mismatch', version: 2 };
  assert.deepEqual(client.do(0, append('a', 'x', { version: 1 })), mismatch);
  assert.deepEqual(client.do(0, append('a', 'x', { op: 'prepend', version: 3 })), mismatch);
  assert.deepEqual(client.do(0, increment('a', { version: 1 })), mismatch);
  assert.equal(client.do(0, increment('a', { version: 2 })).version, 3);
  assert.equal(client.do(0, append('a', '0', { version: 3 })).version, 4);
  assert.equal(textOf(machine, 'a'), '30');
});

test("an increment keeps the key's TTL unless it specifies a new one", () => {
  const { machine } = open();
  const client = new Client(machine);
  client.do(0, set('a', '1', { ttlMs: 100 }));
  client.do(10, increment('a'));
  assert.equal(machine.get('a')?.expiresAtMs, 100);
  client.do(10, increment('a', { newTtlMs: 500 }));
  assert.equal(machine.get('a')?.expiresAtMs, 510);
  client.do(10, increment('a', { newTtlMs: 0 }));
  assert.equal(machine.get('a')?.expiresAtMs, 0);
});

test('a visit with a vivify TTL creates a missing key, and only that visit wins', () => {
  const { machine, storage } = open();
  const client = new Client(machine);
  assert.deepEqual(client.do(0, visit('a')), { status: 'not-found', version: 0 });
  assert.deepEqual(client.do(0, visit('a', { vivifyTtlMs: 50 })), {
    status: 'won',
    version: 1,
    expiresAtMs: 50,
    marks: mark.won,
  });
  assert.equal(client.do(0, visit('a', { vivifyTtlMs: 50 })).status, 'ok');
  const record = machine.get('a');
  assert.deepEqual([record?.expiresAtMs, record?.marks, record?.value.length], [50, mark.won, 0]);
  client.do(1, set('a', 'made'));
  assert.equal(machine.get('a')?.marks, undefined, 'a new value has no marks');
  checkSaved({ machine, storage });
});

test('the first visit to find a key below the recache threshold wins', () => {
  const { machine, storage } = open();
  const client = new Client(machine);
  client.do(0, set('a', '1', { ttlMs: 100 }));
  assert.equal(
    client.do(50, visit('a', { recacheMs: 50 })).status,
    'ok',
    'the remaining TTL is not below the threshold',
  );
  assert.equal(client.do(51, visit('a', { recacheMs: 50 })).status, 'won');
  assert.equal(client.do(52, visit('a', { recacheMs: 50 })).status, 'ok');
  assert.equal(machine.get('a')?.version, 1);
  client.do(53, set('b', '1'));
  assert.equal(
    client.do(54, visit('b', { recacheMs: 1e9 })).status,
    'ok',
    'a key without a TTL needs no recache',
  );
  checkSaved({ machine, storage });
});

test('a visit can change the TTL without changing the version, value or flags', () => {
  const { machine, storage } = open();
  const client = new Client(machine);
  client.do(0, set('a', '1', { flags: 7, ttlMs: 100 }));
  const { version } = machine;
  client.do(10, visit('a', { ttlMs: 1_000 }));
  assert.deepEqual(machine.get('a'), {
    version: 1,
    flags: 7,
    expiresAtMs: 1_010,
    lease: 0,
    value: bytes('1'),
  });
  client.do(10, visit('a', { ttlMs: EXPIRED }));
  expire(machine, 10);
  assert.equal(machine.get('a'), undefined);
  assert.equal(machine.version, version + 1, 'only the expiry was a change');
  checkSaved({ machine, storage });
});

test('an invalidated key keeps its value under a new version, and the first visit to it wins', () => {
  const { machine, storage } = open();
  const client = new Client(machine);
  client.do(0, set('a', 'old', { flags: 3 }));
  assert.deepEqual(client.do(0, invalidate('a', { version: 9 })), { status: 'version-mismatch', version: 1 });
  assert.deepEqual(client.do(0, invalidate('b')), { status: 'not-found', version: 0 });
  assert.deepEqual(client.do(0, invalidate('a', { version: 1, ttlMs: 30 })), { status: 'ok', version: 2 });
  const record = machine.get('a');
  assert.deepEqual([record?.flags, record?.expiresAtMs, record?.marks], [3, 30, mark.stale]);
  assert.equal(
    client.do(1, visit('a', { recacheMs: null })).status,
    'ok',
    'a visit without a recache threshold does not win',
  );
  assert.equal(client.do(1, visit('a')).status, 'won');
  assert.equal(client.do(1, visit('a')).status, 'ok');
  assert.equal(machine.get('a')?.marks, mark.stale | mark.won);
  client.do(2, invalidate('a'));
  assert.equal(client.do(2, visit('a')).status, 'won', 'it can be won again');
  checkSaved({ machine, storage });
});

test('a cas with orOlder and an outdated version stores a stale value and keeps the expiry', () => {
  const { machine } = open();
  const client = new Client(machine);
  client.do(0, set('a', '1', { ttlMs: 100 }));
  client.do(0, invalidate('a'));
  client.do(0, visit('a'));
  const older = { ...cas('a', '2', 1), orOlder: true };
  assert.deepEqual(client.do(0, { ...older, version: 3 }), { status: 'version-mismatch', version: 2 });
  assert.deepEqual(client.do(0, older), { status: 'ok', version: 3 });
  const record = machine.get('a');
  assert.deepEqual(
    [textOf(machine, 'a'), record?.expiresAtMs, record?.marks],
    ['2', 100, mark.stale | mark.won],
  );
  assert.deepEqual(client.do(0, { ...older, version: 3 }), { status: 'ok', version: 4 });
  assert.deepEqual(
    [machine.get('a')?.expiresAtMs, machine.get('a')?.marks],
    [0, undefined],
    'a matching version acts as a normal cas',
  );
});

test('a delayed flush runs at its log time, survives a restart, and replaces an earlier one', () => {
  const opened = open();
  const { machine, storage } = opened;
  const client = new Client(machine);
  client.batch(0, [set('a', '1'), { op: 'flush', delayMs: 100 }]);
  assert.equal(machine.nextDeadlineMs(), 100);
  client.do(10, { op: 'flush', delayMs: 200 });
  client.do(150, set('b', '1'));
  assert.equal(textOf(machine, 'a'), '1', 'the first flush was cancelled');
  checkSaved(opened);
  const { machine: again } = open({}, storage);
  assert.equal(again.nextDeadlineMs(), 210);
  expire(again, 210);
  assert.deepEqual([textOf(again, 'a'), textOf(again, 'b'), again.keyCount], [undefined, undefined, 0]);
});

test('a write at the time of a delayed flush runs after it, and an immediate flush cancels a delayed one', () => {
  const { machine, storage } = open();
  const client = new Client(machine);
  client.batch(0, [set('a', '1'), { op: 'flush', delayMs: 100 }]);
  assert.equal(client.do(100, set('a', '2', { when: 'absent' })).status, 'ok');
  client.batch(100, [{ op: 'flush', delayMs: 50 }, { op: 'flush' }, set('b', '1')]);
  expire(machine, 500);
  assert.equal(textOf(machine, 'b'), '1');
  checkSaved({ machine, storage });
});
