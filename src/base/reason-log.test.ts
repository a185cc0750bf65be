import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ManualClock } from '#test/support/replication/net/transport.js';
import { ReasonLog } from './reason-log.ts';

test('a reason is reported once, and again only after a different reason', () => {
  const clock = new ManualClock();
  const log = new ReasonLog(clock);
  assert.equal(log.shouldLog('a', 'x'), true);
  clock.advance(5_000);
  assert.equal(log.shouldLog('a', 'x'), false);
  assert.equal(log.shouldLog('a', 'y'), true);
  clock.advance(5_000);
  assert.equal(log.shouldLog('a', 'x'), true);
});

test('subjects are tracked independently', () => {
  const log = new ReasonLog(new ManualClock());
  assert.equal(log.shouldLog('a', 'x'), true);
  assert.equal(log.shouldLog('b', 'x'), true);
});

test('the same reason is reported again after a recovery', () => {
  const clock = new ManualClock();
  const log = new ReasonLog(clock);
  log.shouldLog('a', 'x');
  log.settle('a');
  assert.equal(log.shouldLog('a', 'x'), false);
  clock.advance(1_000);
  assert.equal(log.shouldLog('a', 'x'), true);
});

test('reasons that change on every attempt are reported once a second', () => {
  const clock = new ManualClock();
  const log = new ReasonLog(clock);
  let reported = 0;
  for (let i = 0; i < 1_000; i++) {
    if (log.shouldLog('a', `x${i}`)) reported++;
    clock.advance(10);
  }
  assert.equal(reported, 10);
});
