import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkHistory, type Verdict } from '../checker.ts';
import type { KeyInvocation, Operation, OperationResult } from '../history.ts';
import { history, operation, type Span } from '#test/support/verification/linearizability/handmade.js';

const verdictOf = (...operations: Operation[]): Verdict =>
  checkHistory(history(operations, { model: 'versioned', clockToleranceMs: 0 })).verdict;

const ask = (span: Span, asked: KeyInvocation, result: Partial<OperationResult> = {}): Operation =>
  operation('c', span, asked, result);
const set = (span: Span, value: string, version?: number): Operation =>
  ask(span, { kind: 'set', value }, version === undefined ? {} : { version });
const get = (span: Span, value: string | null): Operation =>
  ask(span, { kind: 'get' }, value === null ? { status: 'not-found' } : { value });

/** Asserts that after `first` and `asked`, reading `read` is legal and reading a different value is not. */
function assertUpdate(
  first: Operation,
  asked: KeyInvocation,
  right: Partial<OperationResult>,
  read: string | null,
): void {
  assert.equal(verdictOf(first, ask([2, 3], asked, right), get([4, 5], read)), 'ok');
  assert.equal(verdictOf(first, ask([2, 3], asked, right), get([4, 5], `${read}!`)), 'illegal');
}

test('append and prepend extend the existing value, whatever its bytes', () => {
  assertUpdate(set([0, 1], 'b'), { kind: 'append', value: 'c' }, {}, 'bc');
  assertUpdate(set([0, 1], 'b'), { kind: 'prepend', value: 'a' }, {}, 'ab');
  assertUpdate(get([0, 1], null), { kind: 'prepend', value: 'a' }, {}, 'a');
  const half = '\ud800\u00c3';
  const otherHalf = '\ud800\u00a9';
  assertUpdate(set([0, 1], half), { kind: 'append', value: otherHalf }, {}, 'é');
  assertUpdate(
    get([0, 1], null),
    { kind: 'append', value: 'a', when: 'present' },
    { status: 'not-found' },
    null,
  );
  assertUpdate(set([0, 1], 'b', 4), { kind: 'append', value: 'c', version: 4 }, { version: 6 }, 'bc');
  assertUpdate(
    set([0, 1], 'b', 4),
    { kind: 'append', value: 'c', version: 3 },
    { status: 'version-mismatch' },
    'b',
  );
});

test('two completed appends are both visible, in the same order for all readers', () => {
  const both = [ask([0, 9], { kind: 'append', value: 'a' }), ask([0, 9], { kind: 'append', value: 'b' })];
  assert.equal(verdictOf(...both, get([10, 11], 'ab'), get([10, 11], 'ab')), 'ok');
  assert.equal(verdictOf(...both, get([10, 11], 'ba')), 'ok');
  assert.equal(verdictOf(...both, get([10, 11], 'ab'), get([10, 11], 'ba')), 'illegal');
  assert.equal(verdictOf(...both, get([10, 11], 'a')), 'illegal');
});

test('appending to a key that may have expired can produce either value', () => {
  const short = ask([0, 1], { kind: 'set', value: 'a', ttlMs: 5 });
  const add = (span: Span): Operation => ask(span, { kind: 'append', value: 'b' });
  assert.equal(verdictOf(short, add([10, 11]), get([12, 13], 'ab')), 'ok');
  assert.equal(verdictOf(short, add([10, 11]), get([12, 13], 'b')), 'ok');
  assert.equal(verdictOf(short, add([2, 3]), get([12, 13], 'b')), 'illegal');
  // Appended data expires with the key, but an append to a missing key creates it without a TTL.
  assert.equal(verdictOf(short, add([2, 3]), get([12, 13], null)), 'ok');
  assert.equal(verdictOf(short, add([10, 11]), get([12, 13], 'b'), get([99, 100], null)), 'illegal');
});

test('increment and decrement use unsigned 64-bit integers', () => {
  assertUpdate(set([0, 1], '5'), { kind: 'increment', by: '3' }, { value: '8' }, '8');
  assertUpdate(set([0, 1], '5'), { kind: 'decrement', by: '3' }, { value: '2' }, '2');
  assertUpdate(set([0, 1], '5'), { kind: 'decrement', by: '9' }, { value: '0' }, '0');
  assertUpdate(set([0, 1], '18446744073709551615'), { kind: 'increment', by: '2' }, { value: '1' }, '1');
  assertUpdate(set([0, 1], '5  '), { kind: 'increment', by: '3' }, {}, '8');
  assertUpdate(set([0, 1], '000000000000000000005'), { kind: 'increment', by: '3' }, {}, '8');
  assertUpdate(get([0, 1], null), { kind: 'increment', by: '3', initial: '7' }, { value: '7' }, '7');
  assertUpdate(get([0, 1], null), { kind: 'decrement', by: '3' }, { status: 'not-found' }, null);
  assertUpdate(set([0, 1], 'x'), { kind: 'increment', by: '3' }, { status: 'not-a-number' }, 'x');
  assert.equal(
    verdictOf(set([0, 1], '5'), ask([2, 3], { kind: 'increment', by: '3' }, { value: '9' })),
    'illegal',
  );
  assert.equal(
    verdictOf(set([0, 1], '5'), ask([2, 3], { kind: 'increment', by: '3' }, { status: 'not-a-number' })),
    'illegal',
  );
});

test('no two increments return the same number', () => {
  const add = (value: string): Operation => ask([2, 9], { kind: 'increment', by: '1' }, { value });
  assert.equal(verdictOf(set([0, 1], '0'), add('1'), add('2')), 'ok');
  assert.equal(verdictOf(set([0, 1], '0'), add('1'), add('1')), 'illegal');
  assert.equal(verdictOf(set([0, 1], '0'), add('2')), 'illegal');
  assert.equal(verdictOf(set([0, 1], '0'), ask([2], { kind: 'increment', by: '1' }), add('2')), 'ok');
});

test('a touch changes only the TTL', () => {
  const short = ask([0, 1], { kind: 'set', value: 'a', ttlMs: 5 }, { version: 3 });
  const touch = (ttlMs: number): Operation =>
    ask([2, 3], { kind: 'touch', ttlMs }, { value: 'a', version: 3 });
  assert.equal(verdictOf(short, touch(0), get([10, 11], 'a')), 'ok');
  assert.equal(verdictOf(short, touch(0), get([10, 11], null)), 'illegal');
  assert.equal(verdictOf(short, touch(50), get([10, 11], null)), 'illegal');
  assert.equal(
    verdictOf(set([0, 1], 'a'), ask([2, 3], { kind: 'touch', ttlMs: 5 }), get([10, 11], null)),
    'ok',
  );
  assert.equal(verdictOf(short, ask([2, 3], { kind: 'touch', ttlMs: 5 }, { version: 4 })), 'illegal');
  assert.equal(verdictOf(short, ask([2, 3], { kind: 'touch' }, { status: 'not-found' })), 'illegal');
  assert.equal(verdictOf(ask([2, 3], { kind: 'touch' }, { status: 'not-found' })), 'ok');
});

test('getset returns the old value, stores the new one, and clears the TTL', () => {
  assertUpdate(get([0, 1], null), { kind: 'getset', value: 'a' }, { value: '' }, 'a');
  assertUpdate(set([0, 1], 'foo'), { kind: 'getset', value: 'bar' }, { value: 'foo' }, 'bar');
  const getset = (value: string): Operation => ask([2, 3], { kind: 'getset', value: 'b' }, { value });
  assert.equal(verdictOf(set([0, 1], 'a'), getset('')), 'illegal');
  const short = ask([0, 1], { kind: 'set', value: 'a', ttlMs: 5 });
  assert.equal(verdictOf(short, getset('a'), get([10, 11], 'b')), 'ok');
  assert.equal(verdictOf(short, getset('a'), get([10, 11], null)), 'illegal');
});

test('put-hash stores the hash of the old and the new value', () => {
  // The published FNV-1a test vectors for "a" and "foobar".
  assertUpdate(get([0, 1], null), { kind: 'put-hash', value: 'a' }, { value: '' }, String(0xe40c292c));
  assertUpdate(set([0, 1], 'foo'), { kind: 'put-hash', value: 'bar' }, { value: 'foo' }, String(0xbf9cf968));
  assert.equal(
    verdictOf(set([0, 1], 'foo'), ask([2, 3], { kind: 'put-hash', value: 'bar' }, { value: '' })),
    'illegal',
  );
});

test('a check observes the version at one instant', () => {
  const check = (asked: Omit<KeyInvocation, 'kind'>, result: Partial<OperationResult> = {}): Verdict =>
    verdictOf(set([0, 1], 'a', 4), ask([2, 3], { kind: 'check', ...asked }, result));
  assert.equal(check({ version: 4 }), 'ok');
  assert.equal(check({ version: 3 }), 'illegal');
  assert.equal(check({ version: 3 }, { status: 'version-mismatch', version: 4 }), 'ok');
  assert.equal(check({ version: 4 }, { status: 'version-mismatch' }), 'illegal');
  assert.equal(check({ version: 4 }, { status: 'not-found' }), 'illegal');
  assert.equal(check({ when: 'absent' }), 'illegal');
  assert.equal(check({ when: 'absent' }, { status: 'exists', version: 4 }), 'ok');
  assert.equal(verdictOf(ask([2, 3], { kind: 'check', when: 'absent' })), 'ok');
});

test('a conditional delete removes only the given version', () => {
  const removal = (version: number, result: Partial<OperationResult>, read: string | null): Verdict =>
    verdictOf(set([0, 1], 'a', 4), ask([2, 3], { kind: 'delete', version }, result), get([4, 5], read));
  assert.equal(removal(4, { version: 5 }, null), 'ok');
  assert.equal(removal(4, {}, 'a'), 'illegal');
  assert.equal(removal(3, { status: 'version-mismatch', version: 4 }, 'a'), 'ok');
  assert.equal(removal(4, { status: 'version-mismatch' }, 'a'), 'illegal');
  assert.equal(removal(3, {}, null), 'illegal');
});

const batch = (span: Span, ops: KeyInvocation[], results?: OperationResult[]): Operation => {
  const isDone = results?.every(({ status }) => status === 'ok') ?? true;
  return ask(
    span,
    { kind: 'batch', ops },
    { status: isDone ? 'ok' : 'not-applied', ...(results && { results }) },
  );
};

test('a batch takes effect atomically', () => {
  const both = batch(
    [0, 9],
    [
      { kind: 'set', value: 'a' },
      { kind: 'append', value: 'b' },
    ],
  );
  assert.equal(verdictOf(both, get([1, 2], null), get([3, 4], 'ab')), 'ok');
  assert.equal(verdictOf(both, get([1, 2], 'a')), 'illegal');
  assert.equal(verdictOf(both, ask([1, 9], { kind: 'append', value: 'c' }), get([10, 11], 'acb')), 'illegal');
});

test('a batch that was not applied changes nothing and must have a possible cause', () => {
  const ops: KeyInvocation[] = [
    { kind: 'append', value: 'b' },
    { kind: 'check', version: 3 },
  ];
  const undone = (result: OperationResult): Operation =>
    batch([2, 3], ops, [{ status: 'not-applied' }, result]);
  const first = set([0, 1], 'a', 4);
  assert.equal(verdictOf(first, undone({ status: 'version-mismatch' }), get([4, 5], 'a')), 'ok');
  assert.equal(verdictOf(first, undone({ status: 'version-mismatch' }), get([4, 5], 'ab')), 'illegal');
  // The key would have existed after the append.
  assert.equal(verdictOf(first, undone({ status: 'not-found' })), 'illegal');
  assert.equal(verdictOf(undone({ status: 'not-found' })), 'illegal');
});

test('only one batch conditional on a given version can succeed', () => {
  const next = (value: string, version: number): Operation =>
    batch(
      [2, 9],
      [
        { kind: 'check', version: 4 },
        { kind: 'set', value },
      ],
      [{ status: 'ok' }, { status: 'ok', version }],
    );
  assert.equal(verdictOf(set([0, 1], 'a', 4), next('b', 5), get([10, 11], 'b')), 'ok');
  assert.equal(verdictOf(set([0, 1], 'a', 4), next('b', 5), next('c', 6)), 'illegal');
});

test('a batch with an unknown outcome took effect completely or not at all', () => {
  const lost = operation('c', [2], {
    kind: 'batch',
    ops: [{ kind: 'delete' }, { kind: 'append', value: 'b' }],
  });
  assert.equal(verdictOf(set([0, 1], 'a'), lost, get([3, 4], 'a'), get([5, 6], 'b')), 'ok');
  assert.equal(verdictOf(lost, get([3, 4], 'b')), 'ok');
  assert.equal(verdictOf(set([0, 1], 'a'), lost, get([3, 4], null)), 'illegal');
});

test('a key does not expire in the middle of a batch', () => {
  const ops: KeyInvocation[] = [
    { kind: 'set', value: 'a', ttlMs: 1 },
    { kind: 'check', when: 'absent' },
  ];
  assert.equal(verdictOf(batch([0, 90], ops, [{ status: 'ok' }, { status: 'ok' }])), 'illegal');
  const before = ask([0, 1], { kind: 'set', value: 'a', ttlMs: 1 });
  const gone = batch(
    [3, 9],
    [
      { kind: 'check', when: 'absent' },
      { kind: 'set', value: 'b' },
    ],
    [{ status: 'ok' }, { status: 'ok' }],
  );
  assert.equal(verdictOf(before, gone, get([10, 11], 'b')), 'ok');
});
