import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Ledger } from './ledger.ts';

test('a read must return the last acknowledged write or a later one', () => {
  const ledger = new Ledger(2);
  const first = ledger.sent(0);
  const second = ledger.sent(0);
  const third = ledger.sent(0);
  ledger.acked(0, first);
  ledger.acked(0, second);
  assert.deepEqual(ledger.check(0, first), { key: 0, found: first, lastAcked: second, lastSent: third });
  assert.equal(ledger.check(0, second), null);
  assert.equal(ledger.check(0, third), null);
  assert.notEqual(ledger.check(0, null), null);
});

test('a read must not return a value that was never written to the key', () => {
  const ledger = new Ledger(2);
  const own = ledger.sent(0);
  const later = ledger.sent(1);
  ledger.acked(0, own);
  assert.notEqual(ledger.check(0, later), null);
  assert.notEqual(ledger.check(0, Number.NaN), null, 'a value without a valid stamp');
  assert.notEqual(ledger.check(1, 0), null);
  assert.equal(ledger.check(1, null), null, 'not acknowledged, so it may be missing');
});

test('a write with an unknown outcome may overwrite a later acknowledged write', () => {
  const ledger = new Ledger(1);
  const lost = ledger.sent(0);
  ledger.unknown(0, lost);
  const acked = ledger.sent(0);
  ledger.acked(0, acked);
  assert.equal(ledger.check(0, lost), null);
  assert.equal(ledger.check(0, acked), null);
  assert.notEqual(ledger.check(0, null), null);
});
