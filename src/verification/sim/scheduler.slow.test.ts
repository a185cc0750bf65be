import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Scheduler } from './scheduler.ts';

test('an event never runs early, even when cancelled events precede it', () => {
  const scheduler = new Scheduler();
  const ran: number[] = [];
  scheduler.schedule(5, () => ran.push(5)).cancel();
  scheduler.schedule(20, () => ran.push(20));
  scheduler.runFor(10);
  assert.deepEqual(ran, []);
  scheduler.runFor(10);
  assert.deepEqual(ran, [20]);
});
