import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createSocketSlots, SocketSlots } from './socket-slots.ts';

test('threads share their slots, and the slots of an exited thread are freed', () => {
  const setup = createSocketSlots(2, 3);
  const [first, second] = [new SocketSlots(setup, 0), new SocketSlots(setup, 1)];
  assert.deepEqual([first.take(), second.take(), second.take()], [true, true, true]);
  assert.deepEqual([first.take(), second.take()], [false, false]);
  first.leave();
  assert.deepEqual([second.take(), first.take()], [true, false]);
  second.leaveAll();
  assert.deepEqual([first.take(), first.take(), first.take(), first.take()], [true, true, true, false]);
});
