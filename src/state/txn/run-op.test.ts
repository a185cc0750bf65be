import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fnv1a } from '../../base/fnv1a.ts';
import {
  append,
  bytes,
  cas,
  checkSaved,
  Client,
  open,
  remove,
  run,
  set,
  textOf,
} from '#test/support/state/kv.js';
import type { CheckOp, GetsetOp, IncrementOp, PutHashOp, TouchOp } from '../../api/ops.ts';
import type { OpResult } from '../../api/replies.ts';

const increment = (key: string, by: bigint, more: Partial<IncrementOp> = {}): IncrementOp => ({
  op: 'increment',
  key,
  by,
  down: false,
  initial: null,
  ttlMs: 0,
  ...more,
});
const touch = (key: string, ttlMs: number): TouchOp => ({ op: 'touch', key, ttlMs });
const putHash = (key: string, value: string): PutHashOp => ({ op: 'put-hash', key, value: bytes(value) });
const check = (key: string, version: number | null): CheckOp => ({ op: 'check', key, version });

const carried = ({ value }: OpResult): string | undefined =>
  value === undefined ? undefined : Buffer.from(value).toString('latin1');

test('prepend and append extend a value at either end, and can require that the key exists', () => {
  const { machine, storage } = open();
  const client = new Client(machine);
  const present = { when: 'present' } as const;
  assert.deepEqual(client.do(0, append('a', 'x', present)), { status: 'not-found', version: 0 });
  assert.deepEqual(client.do(0, append('a', 'x', { op: 'prepend', ...present })).status, 'not-found');
  assert.deepEqual(client.do(0, append('a', '2', { op: 'prepend' })), { status: 'ok', version: 1 });
  client.do(0, set('a', '2', { flags: 9, ttlMs: 100 }));
  client.do(1, append('a', '3', present));
  assert.deepEqual(client.do(2, append('a', '01', { op: 'prepend' })), { status: 'ok', version: 4 });
  const value = Buffer.from('0123');
  assert.deepEqual(machine.get('a'), { version: 4, flags: 9, expiresAtMs: 100, lease: 0, value });
  checkSaved({ machine, storage });
});

test('a delete can require a version', () => {
  const { machine } = open();
  const client = new Client(machine);
  client.batch(0, [set('a', '1'), set('a', '2')]);
  assert.deepEqual(client.do(0, remove('a', 1)), { status: 'version-mismatch', version: 2 });
  assert.deepEqual(client.do(0, remove('b', 1)), { status: 'not-found', version: 0 });
  assert.deepEqual(client.do(0, remove('a', 2)), { status: 'deleted', version: 3 });
});

test('increment adds to a decimal number, wraps at 64 bits, and stops at 0 when decrementing', () => {
  const { machine } = open();
  const client = new Client(machine);
  const max = 2n ** 64n - 1n;
  const down = { down: true };
  const steps: [value: string, op: IncrementOp, after: string][] = [
    ['5', increment('a', 3n), '8'],
    ['99', increment('a', 1n), '100'],
    ['0', increment('a', 0n), '0'],
    ['007', increment('a', 1n), '8'],
    [`0${max}`, increment('a', 0n), `${max}`],
    [`${'0'.repeat(40)}7${' '.repeat(23)}`, increment('a', 1n), '8'],
    ['12   ', increment('a', 1n), '13'],
    [`${max}`, increment('a', 1n), '0'],
    [`${max}`, increment('a', max), `${max - 1n}`],
    ['0', increment('a', max), `${max}`],
    ['9007199254740993', increment('a', 1n), '9007199254740994'],
    ['5', increment('a', 3n, down), '2'],
    ['5', increment('a', 6n, down), '0'],
    ['0', increment('a', max, down), '0'],
    ['100', increment('a', 1n, down), '99'],
  ];
  for (const [value, op, after] of steps) {
    client.do(0, set('a', value, { flags: 6, ttlMs: 1_000 }));
    const result = client.do(0, op);
    assert.deepEqual([result.status, result.flags, carried(result)], ['ok', 6, after], value);
    assert.equal(textOf(machine, 'a'), after);
    assert.equal(machine.get('a')?.expiresAtMs, 1_000);
    assert.equal(machine.get('a')?.version, result.version);
  }
});

test('increment rejects a value that is not an unsigned 64-bit number', () => {
  const { machine } = open();
  const client = new Client(machine);
  for (const value of [
    '',
    ' ',
    '-1',
    '+1',
    ' 1',
    '1.0',
    '1e3',
    '0x1',
    '1 2',
    '18446744073709551616',
    '100000000000000000000',
    `${'0'.repeat(64)}7`,
    '1\n',
    '\xb2',
  ]) {
    client.do(0, set('a', value));
    assert.deepEqual(client.do(0, increment('a', 1n)), { status: 'not-a-number', version: 0 }, value);
    assert.equal(textOf(machine, 'a'), value);
  }
});

test('increment creates a missing key only if it has an initial value', () => {
  const { machine } = open();
  const client = new Client(machine);
  assert.deepEqual(client.do(0, increment('a', 1n)), { status: 'not-found', version: 0 });
  const result = client.do(5, increment('a', 1n, { initial: 40n, ttlMs: 10 }));
  assert.deepEqual([result.status, result.version, carried(result)], ['ok', 1, '40']);
  assert.equal(machine.get('a')?.expiresAtMs, 15);
  assert.equal(carried(client.do(6, increment('a', 1n, { initial: 40n, ttlMs: 99 }))), '41');
  assert.equal(machine.get('a')?.expiresAtMs, 15, 'ttlMs applies only to a new key');
});

test('touch changes the TTL, keeps the version, and produces no watch event', () => {
  const { machine, storage } = open();
  const client = new Client(machine);
  assert.deepEqual(client.do(0, touch('a', 5)), { status: 'not-found', version: 0 });
  client.do(0, set('a', 'x', { flags: 3, ttlMs: 10 }));
  const before = machine.stateHash();
  const result = client.do(5, touch('a', 100));
  assert.deepEqual([result.status, result.version, result.flags, carried(result)], ['ok', 1, 3, 'x']);
  assert.notEqual(machine.stateHash(), before);
  assert.equal(machine.get('a')?.expiresAtMs, 105);
  assert.equal(machine.version, 1);
  const events = machine.past.changes(1, 10);
  assert(events !== 'compacted');
  assert.equal(events.length, 1);
  checkSaved({ machine, storage });
  assert.equal(client.do(104, touch('a', 0)).status, 'ok');
  assert.equal(machine.get('a')?.expiresAtMs, 0);
  client.do(104, touch('a', 1));
  assert.equal(client.do(105, touch('a', 1)).status, 'not-found', 'the key has expired');
});

/** The FNV-1a hash of `foobar`. */
const HASH = '3214735720';

test('put-hash stores the hash of the old and new values, and returns the old value', () => {
  assert.equal(fnv1a(bytes('')), 0x811c9dc5);
  assert.equal(fnv1a(bytes('a')), 0xe40c292c);
  assert.equal(fnv1a(bytes('foo'), bytes(''), bytes('bar')), 0xbf9cf968);
  const { machine, storage } = open();
  const client = new Client(machine);
  assert.equal(carried(client.do(0, putHash('a', 'foobar'))), '');
  assert.equal(textOf(machine, 'a'), HASH);
  assert.equal(carried(client.do(0, putHash('a', 'x'))), HASH);
  assert.equal(textOf(machine, 'a'), `${fnv1a(bytes(`${HASH}x`))}`);
  checkSaved({ machine, storage });
});

test('getset returns the old value and discards the rest of the old record', () => {
  const { machine } = open({ valueBytesMax: 5 });
  const client = new Client(machine);
  const getset = (value: string): GetsetOp => ({ op: 'getset', key: 'a', value: bytes(value) });
  assert.deepEqual(client.do(0, getset('1')), { status: 'ok', version: 1 }, 'there was no old value');
  client.do(0, set('a', '', { flags: 5, ttlMs: 100 }));
  assert.deepEqual(client.do(0, getset('2')), { status: 'ok', version: 3, value: bytes(''), flags: 5 });
  assert.deepEqual(client.do(0, getset('too long')), { status: 'too-large', version: 0 });
  assert.deepEqual(machine.get('a'), { version: 3, flags: 0, expiresAtMs: 0, lease: 0, value: bytes('2') });
});

test('a check passes or fails its atomic batch without changing anything', () => {
  const { machine } = open();
  const client = new Client(machine);
  client.do(0, set('a', '1'));
  const tries = [
    [check('a', 1), 'ok', 1],
    [check('b', null), 'ok', 0],
    [check('a', 2), 'version-mismatch', 1],
    [check('a', null), 'exists', 1],
    [check('b', 1), 'not-found', 0],
  ] as const;
  for (const [op, status, version] of tries) {
    const before = machine.version;
    const results = client.batch(0, [op, set('c', 'x')], true);
    assert.deepEqual(results[0], { status, version });
    assert.equal(results[1]?.status, status === 'ok' ? 'ok' : 'not-applied');
    assert.equal(machine.version, before + (status === 'ok' ? 1 : 0));
  }
  const both = client.batch(
    0,
    [set('n', '1'), check('n', machine.version + 1), remove('n'), check('n', null)],
    true,
  );
  assert.deepEqual(
    both.map(({ status }) => status),
    ['ok', 'ok', 'deleted', 'ok'],
    'each operation sees the effects of earlier ones',
  );
});

test('a failed atomic batch returns no values and undoes its touches', () => {
  const { machine, storage } = open();
  const client = new Client(machine);
  client.do(0, set('a', '1', { ttlMs: 50 }));
  const results = client.batch(
    0,
    [touch('a', 99), increment('a', 1n), putHash('a', 'x'), cas('b', 'x', 1)],
    true,
  );
  const undone = { status: 'not-applied', version: 0 };
  assert.deepEqual(results, [undone, undone, undone, { status: 'not-found', version: 0 }]);
  assert.equal(machine.get('a')?.expiresAtMs, 50);
  assert.equal(textOf(machine, 'a'), '1');
  assert.equal(machine.version, 1);
  const done = client.batch(0, [touch('a', 99), increment('a', 1n), touch('a', 98)], true);
  assert.deepEqual(
    done.map((result) => [result.version, carried(result)]),
    [
      [1, '1'],
      [2, '2'],
      [2, '2'],
    ],
  );
  assert.equal(machine.get('a')?.expiresAtMs, 98);
  checkSaved({ machine, storage });
});

test('a batch whose lock is not held under its token has no effect', () => {
  const { machine } = open();
  const client = new Client(machine);
  const { version: token } = client.do(0, set('lock', 'me', { when: 'absent', ttlMs: 100 }));
  const fence = { lock: 'lock', token };
  assert.deepEqual(client.batch(50, [set('a', '1')], false, fence)[0]?.status, 'ok');
  assert.deepEqual(client.batch(99, [set('a', '2'), set('b', '2')], true, fence)[0]?.status, 'ok');
  const fenced = { status: 'fenced', version: 0 };
  assert.deepEqual(client.batch(100, [set('a', '3'), set('b', '3')], false, fence), [fenced, fenced]);
  assert.equal(machine.get('lock'), undefined, 'the lock has expired');
  const { version: next } = client.do(100, set('lock', 'you', { when: 'absent' }));
  assert(next > token);
  for (const atomic of [false, true]) {
    assert.deepEqual(client.batch(100, [set('a', '3')], atomic, fence), [fenced]);
    assert.equal(client.batch(100, [set('a', '4')], atomic, { lock: 'lock', token: next })[0]?.status, 'ok');
  }
  client.do(100, remove('lock', next));
  assert.deepEqual(client.batch(100, [set('a', '5')], false, { lock: 'lock', token: next }), [fenced]);
  assert.equal(textOf(machine, 'a'), '4');
});

test('a retried request returns the same values, even after a restart', () => {
  const opened = open();
  const client = new Client(opened.machine);
  client.do(0, set('a', '41', { flags: 5 }));
  const number = 2;
  const ops = [increment('a', 1n), touch('a', 0), putHash('a', '')];
  const batch = { command: 'batch', session: 1, number, lowest: 1, atomic: false, ops } as const;
  const first = client.batch(0, ops);
  assert.deepEqual(first.map(carried), ['42', '42', '42']);
  checkSaved(opened);
  const { machine } = open({}, opened.storage.copy());
  assert.deepEqual(run(machine, batch, 1), { status: 'ok', results: first });
  assert.deepEqual(run(opened.machine, batch, 1), { status: 'ok', results: first });
  assert.equal(machine.stateHash(), opened.machine.stateHash());
});

test('the total size of the values that a batch returns is limited, but a single value is not', () => {
  const { machine } = open({ sessionReplyBytesMax: 1_000 });
  const client = new Client(machine);
  client.batch(0, [set('a', 'x'.repeat(2_000)), set('b', 'x'.repeat(600)), set('n', '1')]);
  const statuses = (ops: TouchOp[]): string[] => client.batch(0, ops).map(({ status }) => status);
  assert.deepEqual(statuses([touch('a', 0)]), ['ok']);
  assert.deepEqual(statuses([touch('b', 9), touch('b', 7), touch('n', 0), touch('a', 0)]), [
    'ok',
    'reply-too-large',
    'ok',
    'reply-too-large',
  ]);
  assert.equal(machine.get('b')?.expiresAtMs, 9, 'an operation whose reply does not fit is not applied');
  const atomic = client.batch(0, [set('c', ''), touch('b', 7), touch('b', 5)], true);
  assert.deepEqual(
    atomic.map(({ status }) => status),
    ['not-applied', 'not-applied', 'reply-too-large'],
  );
});
