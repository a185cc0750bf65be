import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fnv1a } from '../../base/fnv1a.ts';
import { CounterLog } from './counter-log.ts';
import { HashChain } from './hash-chain.ts';
import { TokenLog } from './token-log.ts';

/**
 * Logs an increment by 5 (0 to 10 ms) and one by 3 (20 to 30 ms) with these results, and one by 7 with an
 * unknown outcome.
 */
function counted(first: number, second: number): CounterLog {
  const log = new CounterLog();
  log.called(5, 0).ok(first, 10);
  log.called(7, 15);
  log.called(3, 20).ok(second, 30);
  return log;
}

test('counter results are accepted whether or not an increment with an unknown outcome took effect', () => {
  assert.equal(counted(5, 8).check(8), null);
  assert.equal(counted(5, 15).check(15), null);
  assert.equal(counted(5, 8).check(15), null, 'late, but once');
});

test('a lost, duplicated or reordered increment is detected', () => {
  assert.match(counted(5, 5).check(5) ?? '', /returned 5, but another returned 5/);
  assert.match(counted(8, 3).check(8) ?? '', /but a later one returned less/);
  assert.match(counted(5, 15).check(22) ?? '', /applied twice/);
  assert.match(counted(5, 8).check(7) ?? '', /is 7, but it had reached 8/);
});

test('an increment that definitely failed must not count', () => {
  const log = new CounterLog();
  log.called(4, 0).failed();
  assert.equal(log.check(0), null);
  assert.match(log.check(4) ?? '', /applied twice/);
});

const hash = (old: string, value: string): string => `${fnv1a(Buffer.from(old), Buffer.from(value))}`;

test('a hash chain detects lost, duplicated and swapped calls', () => {
  const one = hash('', '1');
  const two = hash(one, '2');
  const chain = new HashChain();
  assert.ok(chain.answered('1', ''));
  assert.ok(chain.answered('2', one));
  assert.ok(chain.mayBe(two));
  assert.ok(!chain.mayBe(one) && !chain.mayBe(hash(two, '2')));
  assert.ok(!chain.answered('3', one), 'the second call is lost');
});

test('a call with an unknown outcome takes effect at most once, at any later time', () => {
  const answered = (old: string, value = '2'): boolean => {
    const chain = new HashChain();
    chain.unknown('1');
    return chain.answered(value, old);
  };
  assert.ok(answered(''));
  assert.ok(answered(hash('', '1')));
  assert.ok(!answered(hash(hash('', '1'), '1')));
  const late = new HashChain();
  late.unknown('1');
  assert.ok(late.answered('2', ''));
  assert.ok(late.mayBe(hash('', '2')) && late.mayBe(hash(hash('', '2'), '1')));
});

function tokens(): TokenLog {
  const log = new TokenLog();
  for (const token of ['a.1;', 'a.2;', 'a.3;', 'a.4;']) log.called('k', 'a', token);
  for (const token of ['a.1;', 'a.2;']) log.ended('k', token, 'ok');
  log.ended('k', 'a.3;', 'not-applied');
  return log;
}

test('acknowledged tokens must appear once and in order, and unknown ones at most once', () => {
  assert.equal(tokens().check('k', 'a.1;a.2;'), null);
  assert.equal(tokens().check('k', 'a.4;a.1;a.2;'), null);
  assert.match(tokens().check('k', 'a.1;') ?? '', /a\.2; was acknowledged but has been lost/);
  assert.match(tokens().check('k', 'a.2;a.1;') ?? '', /out of order/);
  assert.match(tokens().check('k', 'a.1;a.2;a.2;') ?? '', /appended twice/);
  assert.match(tokens().check('k', 'a.1;a.2;a.3;') ?? '', /is present although its append failed/);
  assert.match(tokens().check('k', 'a.1;a.2;b.1;') ?? '', /b\.1; was never appended/);
});
